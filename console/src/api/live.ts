// The cluster as the server's stream of summaries describes it.
import { batch, computed, type Signal, signal } from "@preact/signals";
import { byText } from "../format";
import { follow, withQuery } from "./client";
import { forgetRights } from "./rights";
import type { App, Cluster, Machine, Overview, Pod, Problem, Site, UnusedData, Update, Viewer, Volume } from "./wire";

export type Item<T> = T & { id: string };
type Collection<T> = Signal<ReadonlyMap<string, Item<T>>>;

export const problems: Collection<Problem> = signal(new Map());
export const apps: Collection<App> = signal(new Map());
export const pods: Collection<Pod> = signal(new Map());
export const machines: Collection<Machine> = signal(new Map());
export const sites: Collection<Site> = signal(new Map());
export const volumes: Collection<Volume> = signal(new Map());
export const unusedData: Collection<UnusedData> = signal(new Map());
export const viewer = signal<Viewer>();
export const cluster = signal<Cluster>();
export const report = signal<Overview>();

/** Is set while the stream is lost. since is the time of the data. */
export const disconnected = signal<{ since: number; error?: Error }>();

/** The server's clock, which ticks with the stream. A laptop's own clock may be wrong. */
export const now = signal(Date.now());

export const sorted = <T>(collection: Collection<T>) => [...collection.value.values()].sort((a, b) => byText(a.id, b.id));

export const forbidden = (what: "apps" | "pods" | "machines" | "sites" | "volumes" | "report") => !!viewer.value?.forbidden?.includes(what);

function merge<T>(collection: Collection<T>, changed: Record<string, T | null> | undefined, reset?: boolean) {
  if (!changed && !reset) return;
  const next = new Map(reset ? [] : collection.value);
  for (const [id, item] of Object.entries(changed ?? {})) {
    if (item) next.set(id, { ...item, id });
    else next.delete(id);
  }
  collection.value = next;
}

function apply(update: Update) {
  const time = Date.parse(update.time);
  if (Math.abs(time - now.value) >= 900) now.value = time;
  disconnected.value = undefined;
  if (update.reset) forgetRights();
  if (update.viewer) viewer.value = update.viewer;
  if (update.cluster) cluster.value = update.cluster;
  if (update.report || update.reset) report.value = update.report;
  merge(problems, update.problems, update.reset);
  merge(apps, update.apps, update.reset);
  merge(pods, update.pods, update.reset);
  merge(machines, update.machines, update.reset);
  merge(sites, update.sites, update.reset);
  merge(volumes, update.volumes, update.reset);
  merge(unusedData, update.unusedData, update.reset);
}

/** The returned function also drops the data, which must not appear under another namespace or user. */
export function followCluster(namespace: string) {
  const stop = follow<Update>(withQuery("/holt/v1/console/live", { namespace }), {
    silence: 4000,
    message: (update) => batch(() => apply(update)),
    lost(error) {
      disconnected.value = { since: now.value, error };
    },
  });

  return () => {
    stop();
    viewer.value = cluster.value = undefined;
    apply({ time: new Date().toISOString(), reset: true });
  };
}

export const sameItems = <T>(a: T[], b: T[]) => a.length === b.length && a.every((item, i) => item === b[i]);

/** Groups the pods. An unchanged group stays the same array, so its cells are not drawn again. */
function podsBy(key: (pod: Pod) => string) {
  let last = new Map<string, Item<Pod>[]>();
  return computed(() => {
    const groups = Map.groupBy(pods.value.values(), key);
    for (const [name, group] of groups) {
      const old = last.get(name);
      if (old && sameItems(old, group)) groups.set(name, old);
    }
    last = groups;
    return groups;
  });
}

/** The pods without a node have the key "". */
export const podsByNode = podsBy((pod) => pod.node ?? "");
export const podsByApp = podsBy((pod) => pod.app);

/** Takes the IDs of all collections: the namespace comes first, and the name last. */
export const namespaceOf = (id: string) => id.slice(0, Math.max(id.indexOf("/"), 0));
export const nameOf = (id: string) => id.slice(id.lastIndexOf("/") + 1);
export const kindOf = (app: string) => app.split("/")[1] ?? "";
