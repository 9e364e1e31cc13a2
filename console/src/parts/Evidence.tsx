// What a diagnosis shows besides the cause: the changes that came just before, and the last lines of a log.
import type { LogExcerpt, RecentChange } from "../api/wire";
import { toObject } from "../frame/route";
import { Ago } from "./Text";

interface Props {
  changes?: RecentChange[];
  namespace?: string;
  /** The kind/name that the reader is looking at, which needs no repeating. */
  subject: string;
}

export const RecentChanges = ({ changes = [], namespace = "", subject }: Props) => (
  <>
    {changes.map(({ object, time, summary, user, rollout }) => (
      <a key={`${object} ${time} ${summary}`} class="change" href={toObject(`${namespace}/${object}`)}>
        <i class={`mark ${rollout ? "rollout" : "edited"}`} />
        <span>
          {object !== subject && `${object}: `}
          {summary}{" "}
          <small>
            <Ago time={time} />
            {user && ` by ${user}`}
          </small>
        </span>
      </a>
    ))}
  </>
);

export const LastLines = ({ log }: { log?: LogExcerpt }) =>
  log?.lines?.length ? (
    <figure class="last-lines">
      <figcaption>
        <small>
          Last log lines of {log.container} in {log.pod}
          {log.previous && ", before it restarted"}
        </small>
      </figcaption>
      <pre>{log.lines.join("\n")}</pre>
    </figure>
  ) : null;
