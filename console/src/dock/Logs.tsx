import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { codeOf, follow, type Parameters, withQuery } from "../api/client";
import { apps, kindOf, nameOf, namespaceOf, pods, viewer } from "../api/live";
import type { Query } from "../api/query";
import type { LogBatch, LogLine } from "../api/wire";
import { bytes, commandLine, count, date } from "../format";
import { Command } from "../parts/Command";
import { Dialog, show } from "../parts/Dialog";
import { Facts } from "../parts/Layout";
import { Alert, Empty, Loaded } from "../parts/States";
import { around, isToday, plain, stamp, unfolded } from "./lines";
import { download, type Outcome, readWhole } from "./whole";

const maxLines = 20_000;
/** The server accepts so many bytes. */
const maxSearchLength = 256;
/** In milliseconds. */
const typingPause = 300;
const searchTimeout = 60_000;
/** In pixels, as in dock.css. */
const lineHeight = 18;

/** number stays with a line while older lines are dropped. */
type Numbered = LogLine & { number: number };

function useLines(path: string, finite: boolean) {
  const [state, setState] = useState<{ data?: Numbered[]; notes?: string[]; error?: Error }>({});
  useEffect(() => {
    let number = 0;
    setState({});
    return follow<LogBatch>(path, {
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

type Found = Outcome & { lines: Numbered[] };

/** Asks the server once the user has stopped typing. A new value of attempt repeats the search. */
function useSearch(path: string, attempt: number): Query<Found> {
  const key = `${attempt} ${path}`;
  const [state, setState] = useState<Query<Found> & { key?: string }>({});
  useEffect(() => {
    if (!path) return;
    const abort = new AbortController();
    const finish = (result: Query<Found>) => abort.signal.aborted || setState({ ...result, key });
    const timer = setTimeout(() => {
      const lines: Numbered[] = [];
      readWhole(path, AbortSignal.any([abort.signal, AbortSignal.timeout(searchTimeout)]), (added) => {
        for (const line of added) lines.push({ ...line, text: plain(line.text), number: lines.length });
      }).then(
        (outcome) => finish({ data: { ...outcome, lines } }),
        (error) => finish({ error }),
      );
    }, typingPause);
    return () => {
      clearTimeout(timer);
      abort.abort();
      setState({});
    };
  }, [path, key]);
  return state.key === key ? state : {}; // the result of an earlier text says nothing about this one
}

function Download({ path, name, report }: { path: string; name: string; report(problem: string): void }) {
  const [running, setRunning] = useState<AbortController>();
  const [size, setSize] = useState(0);
  useEffect(() => () => running?.abort(), [running]);
  const start = async () => {
    const abort = new AbortController();
    setRunning(abort);
    setSize(0);
    report("");
    report(await download(path, name, abort.signal, setSize));
    setRunning(undefined);
  };
  return (
    <button type="button" onClick={running ? () => running.abort() : start}>
      {running ? `Cancel download (${bytes(size)})` : "Download"}
    </button>
  );
}

/** The merged logs of an app's pods, also of deleted ones. Without until, new lines follow. */
export function Logs({ app, label, since, until }: { app: string; label: string; since?: string; until?: string }) {
  const [tail, setTail] = useState(1000);
  const [typed, setTyped] = useState("");
  const [attempt, setAttempt] = useState(0);
  const [downloadProblem, setDownloadProblem] = useState("");
  const search = typed.trim();
  const pathWith = (more: Parameters) => withQuery("/holt/v1/history/logs", { app, since, until, ...more });
  const newest = useLines(pathWith({ tail, follow: !until }), !!until);
  const found = useSearch(search && pathWith({ tail, search }), attempt);
  const lines = (search ? found.data?.lines : newest.data) ?? [];
  const notes = (search ? found.data?.notes : newest.notes)?.join("; ");
  const hasOlder = lines.length >= tail;
  const scope = since || until ? "this time range" : "the whole log";
  const flags = search ? ["--search", search] : until ? [] : ["-f"];

  const summary = () => {
    if (!search) return count(lines.length, "line");
    if (!found.data) return found.error ? "" : `Searching ${scope}…`;
    const matches = count(lines.length, "matching line");
    if (!found.data.complete) return `${matches}, but the search is incomplete`;
    return hasOlder ? `The newest ${matches}` : `${matches} in ${scope}`;
  };
  const emptyTitle = () => {
    if (!search) return until ? "No logs in this time range." : "No logs yet.";
    return found.data?.complete ? `No line matches in ${scope}.` : "The search is incomplete, and has found nothing.";
  };
  return (
    <div class="pane">
      <div class="row tools">
        <input
          type="search"
          aria-label={`Search ${scope}`}
          placeholder="Search"
          aria-keyshortcuts="/"
          maxLength={maxSearchLength}
          value={typed}
          onInput={(event) => setTyped(event.currentTarget.value)}
          onKeyDown={(event) => event.key === "Enter" && setAttempt(attempt + 1)}
        />
        <small class="grow" role={search ? "status" : undefined}>
          {summary()} {lines.length > 0 && notes && <span class="warning">· {notes}</span>}
        </small>
        {tail < maxLines && hasOlder && (
          <button type="button" onClick={() => setTail(maxLines)}>
            Load older lines
          </button>
        )}
        <Download path={pathWith({ all: true })} name={`${namespaceOf(app)}_${nameOf(app)}`} report={setDownloadProblem} />
        <Command line={commandLine("holt", "tail", `${kindOf(app)}/${nameOf(app)}`, "-n", namespaceOf(app), ...flags)} />
      </div>
      {downloadProblem && <Alert>{downloadProblem}</Alert>}
      <Loaded<unknown> query={search ? found : newest}>
        {() =>
          lines.length ? (
            <Lines key={search} app={app} label={label} lines={lines} search={search} />
          ) : (
            <Empty title={emptyTitle()}>
              <p>{notes}</p>
            </Empty>
          )
        }
      </Loaded>
    </div>
  );
}

/** Draws only the lines in sight. The view follows the end, unless the user has scrolled up to a line. */
function Lines({ app, label, lines, search }: { app: string; label: string; lines: Numbered[]; search: string }) {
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
          <Row key={line.number} app={app} line={line} container={containers} search={search} />
        ))}
      </div>
    </section>
  );
}

const hue = (name: string) => [...name].reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0) * 67) % 360, 0);

function Row({ app, line, container, search }: { app: string; line: LogLine; container: boolean; search: string }) {
  const [before, match, after] = around(line.text, search);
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
      <time class={isToday(line.time) ? "wide" : undefined} title={date(line.time)}>
        {stamp(line.time)}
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
      {before}
      {match && <mark>{match}</mark>}
      {after}
    </div>
  );
}
