// The only words for health that the console shows. The servers decide which one applies.
import type { App } from "./api/wire";

export type Level = App["level"];

/** From the most harmful to the least, with the class that colors each. */
const tones = {
  down: "error",
  failed: "error",
  degraded: "warning",
  "at-risk": "warning",
  progressing: "accent",
  healthy: "healthy",
  asleep: "healthy",
  finished: "muted",
  idle: "muted",
} as const satisfies Record<Level, string>;

const levels = Object.keys(tones);

/** Is 0 for the most harmful level. The level of a newer server comes last. */
export const rank = (level: Level) => (levels.includes(level) ? levels.indexOf(level) : levels.length);

export const toneOf = (level: Level) => tones[level] ?? "muted";

export const wordsOf = (level: Level) => level.replaceAll("-", " ");

/** The words for an app's state. An app that is idle because it is suspended says so. */
export const stateOf = ({ level, suspended }: Pick<App, "level" | "suspended">) =>
  suspended && level === "idle" ? "suspended" : wordsOf(level);

export const isHarmful = (level: Level) => rank(level) < rank("progressing");

/** Whether a problem needs attention, as opposed to being advice or a normal step of a rollout. */
export const isPressing = ({ level, advisory }: { level: Level; advisory?: boolean }) => !advisory && level !== "progressing";
