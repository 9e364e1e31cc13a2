// What the server knows about one app, beyond its summary.
import { json, withQuery } from "./client";
import { apps, podsByApp, problems } from "./live";
import { useQuery } from "./query";
import type { Detail } from "./wire";

export const readDetail = (id: string, signal?: AbortSignal) => json<Detail>(withQuery("/holt/v1/console/app", { id }), { signal });

/** Loads again whenever the stream tells of a change of the app. */
export function useDetail(id: string) {
  const causes = [...problems.value.values()].flatMap((problem) => (problem.app === id ? problem.cause : []));
  return useQuery(id, (signal) => readDetail(id, signal), {
    every: 10_000,
    on: [apps.value.get(id), podsByApp.value.get(id), causes.join()],
  });
}
