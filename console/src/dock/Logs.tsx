import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { codeOf, follow, withQuery } from "../api/client";
import { apps, kindOf, nameOf, namespaceOf, pods, viewer } from "../api/live";
import type { Batch, Line } from "../api/wire";
import { clockWithSeconds, commandLine, count, date, matches } from "../format";
import { Command } from "../parts/Command";
import { Dialog, show } from "../parts/Dialog";
import { Facts } from "../parts/Layout";
import { Empty, Loaded } from "../parts/States";
import { plain, unfolded } from "./lines";

const maxLines = 20_000;
/** In pixels, as in dock.css. */
const lineHeight = 18;

/** number stays with a line while older lines are dropped. */
type Numbered = Line & { number: number };

function useLines(path: string, finite: boolean) {
  const [state, setState] = useState<{ data?: Numbered[]; notes?: string[]; error?: Error }>({});
  useEffect(() => {
    let number = 0;
    setState({});
    return follow<Batch>(path, {
      silence: 15_000,
      finite,
      message({ lines = [], notes = [] }, first) {
        const added = lines.map((line) => ({ ...line, text: plain(line.text), number: number++ }));
        setState((old) => ({
          // After a reconnect, the new backlog replaces only the lines that it repeats.
          data: ((first ? old.data?.filter(({ time }) => !(Date.parse(time) >= Date.parse(lines[0]?.time ?? ""))) : old.data) ?? [])
            .concat(added)
            .slice(-maxLines),
          notes: [...new Set([...((!first && (old.data?.length || !added.length) && old.notes) || []), ...notes])].slice(-3),
        }));
      },
      lost: (error) => setState((old) => ({ ...old, error: codeOf(error) ? error : old.error, notes: ["Reconnecting…"] })),
    });
  }, [path, finite]);
  return state;
}

/** The merged logs of an app's pods, also of deleted ones. Without until, new lines follow. */
export function Logs({ app, label, since, until }: { app: string; label: string; since?: string; until?: string }) {
  const [tail, setTail] = useState(1000);
  const [filter, setFilter] = useState("");
  const query = useLines(withQuery("/holt/v1/history/logs", { app, since, until, tail, follow: !until }), !!until);
  const notes = query.notes?.join("; ");
  const all = query.data;
  const lines = useMemo(
    () => (filter ? all?.filter((line) => matches(filter, `${line.pod} ${line.container} ${line.text}`)) : all) ?? [],
    [all, filter],
  );
  return (
    <div class="pane">
      <div class="row tools">
        <input
          type="search"
          aria-label="Filter log lines"
          placeholder="Filter"
          aria-keyshortcuts="/"
          value={filter}
          onInput={(event) => setFilter(event.currentTarget.value)}
        />
        <small class="grow">
          {count(lines.length, "line")} {lines.length > 0 && notes && <span class="warning">· {notes}</span>}
        </small>
        {tail < maxLines && (all?.length ?? 0) >= tail && (
          <button type="button" onClick={() => setTail(maxLines)}>
            Load older lines
          </button>
        )}
        <Command line={commandLine("holt", "tail", `${kindOf(app)}/${nameOf(app)}`, "-n", namespaceOf(app), ...(until ? [] : ["-f"]))} />
      </div>
      <Loaded query={query}>
        {() =>
          lines.length ? (
            <Lines key={filter} app={app} label={label} lines={lines} />
          ) : (
            <Empty title={filter ? "No lines match the filter." : until ? "No logs in this time range." : "No logs yet."}>
              <p>{notes}</p>
            </Empty>
          )
        }
      </Loaded>
    </div>
  );
}

/** Draws only the lines in sight. The view follows the end, unless the user has scrolled up to a line. */
function Lines({ app, label, lines }: { app: string; label: string; lines: Numbered[] }) {
  const box = useRef<HTMLElement>(null);
  const [held, hold] = useState<number>();
  const page = Math.ceil(innerHeight / lineHeight);
  const top = Math.max(held === undefined ? lines.length - page : lines.findIndex((line) => line.number >= held), 0);
  const start = Math.max(top - 20, 0);
  const oldest = useRef(lines[0]);
  useLayoutEffect(() => {
    if (held === undefined) box.current?.scrollTo({ top: lines.length * lineHeight });
    else if (oldest.current !== lines[0]) box.current?.scrollTo({ top: top * lineHeight });
    oldest.current = lines[0];
  });
  const onScroll = (event: Event) => {
    const { scrollTop, scrollHeight, clientHeight } = event.currentTarget as Element;
    hold(scrollHeight - scrollTop - clientHeight < 2 ? undefined : lines[Math.floor(scrollTop / lineHeight)]?.number);
  };
  const containers = lines.some((line) => line.container !== lines[0]?.container);
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the lines
    <section class="lines" ref={box} aria-label={label} tabIndex={0} onScroll={onScroll}>
      <div style={{ height: `${lines.length * lineHeight}px`, paddingTop: `${start * lineHeight}px` }}>
        {lines.slice(start, top + page).map((line) => (
          <Row key={line.number} app={app} line={line} container={containers} />
        ))}
      </div>
    </section>
  );
}

const hue = (name: string) => [...name].reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0) * 67) % 360, 0);

function Row({ app, line, container }: { app: string; line: Line; container: boolean }) {
  const complete = viewer.value && !viewer.value.podsOmitted && !viewer.value.forbidden?.includes("pods") && apps.value.has(app);
  const deleted = line.deleted || (complete && !pods.value.has(`${namespaceOf(app)}/${line.pod}`));
  const unfold = () =>
    show(
      <Dialog title="Log line">
        <Facts of={{ Time: line.time, Pod: line.pod, Container: line.container }} />
        <pre class="card padded">{unfolded(line.text)}</pre>
      </Dialog>,
    );
  return (
    <div style={{ "--hue": hue(line.pod) }}>
      <time class="wide" title={date(line.time)}>
        {clockWithSeconds(line.time)}
      </time>{" "}
      <span class={deleted ? "pod deleted" : "pod"} title={line.pod + (deleted ? " (deleted)" : "")}>
        {line.pod.slice(line.pod.lastIndexOf("-") + 1)}
        {container && `/${line.container}`}
      </span>{" "}
      {(line.text.startsWith("{") || line.text.length > 160) && (
        <button type="button" onClick={unfold}>
          expand
        </button>
      )}
      {line.text}
    </div>
  );
}
