// Past changes and metrics.
import { useRef } from "preact/hooks";
import { json, type Parameters, withQuery } from "./client";
import { cluster } from "./live";
import { useQuery } from "./query";
import type { Charts, HistoryPage } from "./wire";

/** What people and programs have written. */
const edits = ["created", "edited", "deleted", "rollout", "scaled"];
/** The changes that lists show, unless the user asks for more. */
export const notable = [...edits, "restart", "unhealthy", "healthy"];

export const hasHistory = () => !!cluster.value?.history;

/** Follows the newest changes. Most requests ask only for newer ones; a server that catches up adds older ones too. */
export function useChanges(filter: Parameters & { limit: number }) {
  const path = "/holt/v1/history/changes";
  const polls = useRef(0);
  return useQuery<HistoryPage>(
    hasHistory() ? withQuery(path, filter) : "",
    async (signal, known) => {
      const last = ++polls.current % 15 ? known : undefined;
      const page = await json<HistoryPage>(withQuery(path, { ...filter, since: last?.changes[0]?.time ?? filter.since }), { signal });
      if (!last) return page;
      const all = [...new Map([...page.changes, ...last.changes].map((change) => [change.id, change])).values()];
      return all.length === last.changes.length
        ? last
        : { ...last, changes: all.slice(0, filter.limit), more: last.more || all.length > filter.limit };
    },
    { every: 2000 },
  );
}

/** The most subjects that the server takes in one request. */
export const maxSubjects = 200;

export function useCharts(subjects: string[], range = "hour") {
  const path = withQuery("/holt/v1/history/metrics", { range, subject: subjects.slice(0, maxSubjects) });
  return useQuery(subjects.length && hasHistory() ? path : "", (signal) => json<Charts>(path, { signal }), { every: 10_000 });
}

export const seriesOf = (charts: Charts | undefined, subject: string, metric: string) =>
  charts?.series.find((series) => series.subject === subject && series.metric === metric);

/** The newest value, unless it is older than three steps. */
export const latest = (charts: Charts | undefined, subject: string, metric: string) =>
  seriesOf(charts, subject, metric)
    ?.values.slice(-3)
    .findLast((value) => value !== null) ?? undefined;
