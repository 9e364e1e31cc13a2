import { useMemo } from "preact/hooks";
import { hasHistory, notable, useChanges } from "../api/history";
import { apps, kindOf, machines, nameOf, namespaceOf, now } from "../api/live";
import type { Change, HistoryPage } from "../api/wire";
import { byText, clock, count, date, day, hour, matches, minute } from "../format";
import { here, namespace, parameter, selection, toApp, toMachine } from "../frame/route";
import { rank, toneOf } from "../levels";
import { ChangeList, markOf, toChange } from "../parts/ChangeList";
import { SelectedTime } from "../parts/Chart";
import { Choice, Filter, Section, Title } from "../parts/Layout";
import { NoHistory } from "../parts/States";
import { usePages } from "../parts/Table";
import { bands } from "./bands";

const limit = 2000;

export function Timeline() {
  const span = parameter("range") === "week" ? 7 * day : parameter("range") === "hour" ? hour : day;
  const since = useMemo(() => new Date(now.peek() - span).toISOString(), [span]);
  const time = selection.value?.query ?? { since };
  const query = useChanges({ namespace: namespace.value, type: !parameter("show") && notable.join(), limit, ...time });
  const keep = (c: Change) => matches(parameter("filter"), [c.namespace, c.kind, c.name, c.summary, c.author, c.user, c.type].join(" "));
  const page = query.data;
  if (!hasHistory())
    return (
      <>
        <Title text="Timeline" />
        <NoHistory />
      </>
    );
  return (
    <>
      <Title text="Timeline" below={page ? `History since ${date(page.begins)}` : "\u00a0"}>
        <Filter />
        {selection.value ? <SelectedTime /> : <Choice name="range" labels={{ hour: "Hour", "": "Day", week: "Week" }} />}
      </Title>
      {page && <Lanes page={page} changes={page.changes.filter(keep)} span={span} />}
      <Section title="Changes" beside={<Choice name="show" labels={{ "": "Notable", all: "Include pods and Events" }} />}>
        <ChangeList query={query} size={50} keep={keep} />
        {page?.gaps?.slice(-10).map(({ from, until, namespace, types, reason }) => (
          <small key={`${from}${namespace}${types}${reason}`}>
            Changes{namespace && ` in ${namespace}`} may be missing from {date(from)} to {date(until)}: {reason}
          </small>
        ))}
        {page?.more && (
          <small>
            Showing the latest {count(page.changes.length, "change")} in this time range.{" "}
            <a class="link" href={here({ since: time.since, until: page.changes.at(-1)?.time })}>
              Show older changes
            </a>
          </small>
        )}
      </Section>
    </>
  );
}

/** The ID of an app, /node/NAME for a machine, or "" for all other objects. */
const laneOf = (change: Change) => change.app ?? (/^(node|server)$/.test(change.kind) && !change.namespace ? `/node/${change.name}` : "");

function severityNow(lane: string): string | undefined {
  const level = (kindOf(lane) === "node" ? machines.value.get(nameOf(lane)) : apps.value.get(lane))?.level;
  return level && rank(level) <= rank("degraded") ? toneOf(level) : undefined;
}

function Lanes({ page, changes, span }: { page: HistoryPage; changes: Change[]; span: number }) {
  const to = selection.value?.to ?? now.value;

  const known = Date.parse((page.more && page.changes.at(-1)?.time) || page.begins);
  const from = Math.min(Math.max(selection.value?.from ?? to - span, known), to - 4 * minute);
  const x = (time: number) => Math.min(Math.max((time - from) / (to - from), 0), 1) * 100;
  const between = (start: number, end: number) => ({ left: `${x(start)}%`, right: `${100 - x(end)}%` });
  const all = Map.groupBy(page.changes, laneOf);
  // The first page has the lanes that are faulty now, and then the lanes with the newest changes.
  const faulty = [...[...machines.value.keys()].map((name) => `/node/${name}`), ...apps.value.keys()].filter(
    (lane) => !selection.value && severityNow(lane) && matches(parameter("filter"), lane),
  );
  const [shown, more] = usePages(
    [...new Map([...faulty.map((lane): [string, Change[]] => [lane, []]), ...Map.groupBy(changes, laneOf)])],
    24,
  );
  const bandsOf = (lane: string) =>
    bands(all.get(lane)?.filter(({ name }) => name === nameOf(lane)) ?? [], known, to, selection.value ? undefined : severityNow(lane));
  if (!shown.length) return null;
  return (
    <section class="stack" aria-label="Lanes">
      <div class="lanes card">
        <small class="axis">
          {[0, 1, 2, 3, 4].map((i) => (
            <span key={i} class={i % 2 ? "wide" : undefined}>
              {(to - from > day ? date : clock)(from + ((to - from) * i) / 4)}
            </span>
          ))}
        </small>
        {shown
          .sort(([a], [b]) => Number(!a) - Number(!b) || byText(a, b))
          .map(([lane, own]) => (
            <div key={lane} class="lane">
              <span>
                {lane ? <a href={kindOf(lane) === "node" ? toMachine(nameOf(lane)) : toApp(lane)}>{nameOf(lane)}</a> : "Other objects"}{" "}
                <small class="wide">{lane && (namespaceOf(lane) || "machine")}</small>
              </span>
              {/* The list below has the same links, for the keyboard and for screen readers. */}
              <div aria-hidden="true">
                {page.gaps?.map(
                  (gap) =>
                    (!gap.namespace || gap.namespace === namespaceOf(lane)) && (
                      <s key={JSON.stringify(gap)} title={gap.reason} style={between(Date.parse(gap.from), Date.parse(gap.until))} />
                    ),
                )}
                {bandsOf(lane).map((band) => (
                  <b key={band.from} class={band.severity} style={between(band.from, band.to)} />
                ))}
                {own
                  .filter(({ type, time }) => !type.endsWith("healthy") && Date.parse(time) >= from)
                  .map((change) => (
                    <a
                      key={change.id}
                      href={toChange(change)}
                      tabIndex={-1}
                      title={`${clock(change.time)} ${change.name}: ${change.summary}`}
                      style={{ left: `${x(Date.parse(change.time))}%` }}
                    >
                      <i class={markOf(change)} />
                    </a>
                  ))}
              </div>
            </div>
          ))}
      </div>
      {more}
    </section>
  );
}
