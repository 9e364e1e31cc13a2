import { Command } from "./Command";

interface Props {
  chain?: string[];
  cause: string;
  next?: string;
  command?: string;
}

/** One finding of a diagnosis: what is wrong, where, and what to do. */
export const Cause = ({ chain, cause, next, command }: Props) => (
  <div class="cause">
    <p>
      {chain && (
        <span class="muted" title={chain.join(" → ")}>
          {chain.at(-1)}:{" "}
        </span>
      )}
      {cause}
    </p>
    {next && <p class="next">{next}</p>}
    {command && <Command line={command} />}
  </div>
);
