// Keeps a crash loop from burying the edit that has caused it.
import type { Change } from "../api/wire";

/** Takes the newest change first. Equal failures of one app become one row, until the app is edited or healthy. */
export function fold<T extends Pick<Change, "type" | "app" | "summary">>(changes: T[]): (T & { times: number })[] {
  const rows: (T & { times: number })[] = [];
  const open = new Map<string | undefined, Map<string, { times: number }>>();
  for (const change of changes) {
    const row = { ...change, times: 1 };
    if (change.app && (change.type === "restart" || change.type === "unhealthy")) {
      const own = open.get(change.app) ?? new Map();
      const newer = own.get(change.summary);
      if (newer) {
        newer.times++;
        continue;
      }
      open.set(change.app, own.set(change.summary, row));
    } else if (change.type !== "event" && change.type !== "pod") {
      open.delete(change.app);
    }
    rows.push(row);
  }
  return rows;
}
