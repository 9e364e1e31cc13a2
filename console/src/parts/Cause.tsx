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
      {cause} {chain && <small>{chain.join(" → ")}</small>}
    </p>
    {next && <p class="muted">{next}</p>}
    {command && <Command line={command} />}
  </div>
);
