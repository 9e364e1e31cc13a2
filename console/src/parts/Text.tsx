import { now } from "../api/live";
import { date, duration } from "../format";

export const Ago = ({ time }: { time: string }) => (
  <time dateTime={time} title={date(time)}>
    {duration(now.value - Date.parse(time))} ago
  </time>
);

/** A pod's name, with its generated end muted. A long name is shortened in the middle. */
export function PodName({ name, app }: { name: string; app: string }) {
  const own = name.startsWith(`${app}-`) ? app.length : name.length;
  const end = Math.max(own, name.length - 6);
  return (
    <span class="name" title={name}>
      <span>
        {name.slice(0, own)}
        <span class="muted">{name.slice(own, end)}</span>
      </span>
      <span class="muted">{name.slice(end)}</span>
    </span>
  );
}

/** A link that leaves the console. Only http and https become links. */
export const Outside = ({ url }: { url: string }) =>
  /^https?:\/\//.test(url) ? (
    <a class="link" href={url} target="_blank" rel="noreferrer">
      {url}
    </a>
  ) : (
    url
  );
