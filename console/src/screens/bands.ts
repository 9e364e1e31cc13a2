// The times in which an app or a machine was not healthy.
import type { Change } from "../api/wire";

export interface Band {
  from: number;
  to: number;
  severity: string;
}

/**
 * Takes the changes of one object, the newest first. A band may begin before the oldest change.
 * present is the object's severity now, which holds all the time if its health has not changed.
 */
export function bands(changes: Pick<Change, "time" | "type" | "severity">[], from: number, to: number, present?: string): Band[] {
  const turns = changes.filter(({ type }) => ["unhealthy", "healthy", "created", "deleted"].includes(type));
  const found: Band[] = [];
  for (const { time, type, severity = "warning" } of turns) {
    if (type === "unhealthy") found.push({ from: Date.parse(time), to, severity });
    to = Date.parse(time);
  }
  const earlier = turns.length ? turns.at(-1)?.type === "healthy" && "warning" : present;
  return earlier ? [...found, { from, to, severity: earlier }] : found;
}
