// Numbers, times and commands as people read them.

export type Unit = (value: number) => string;

const grouped = new Intl.NumberFormat("en").format;

/** Two significant digits, but all digits before the point. */
const short: Unit = (n) => (n >= 10 ? grouped(Math.round(n)) : String(Number(n.toPrecision(2))));

export const bytes: Unit = (n) => {
  const power = Math.min(Math.floor(Math.log2(Math.max(n, 1)) / 10), 5);
  return `${short(n / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB", "PiB"][power]}`;
};
export const cores: Unit = (n) =>
  n === 0 ? "0" : n < 1 ? `${short(Math.max(n * 1000, 0.1))}m` : `${short(n)} ${n === 1 ? "core" : "cores"}`;
export const rate: Unit = (n) => `${short(n)}/s`;
export const latency: Unit = (seconds) => (seconds < 1 ? `${short(seconds * 1000)} ms` : `${short(seconds)} s`);
/** Latencies are counted in buckets, and the first ends at 5 ms. */
export const quantile: Unit = (seconds) => (seconds < 0.005 ? "< 5 ms" : latency(seconds));
export const percent: Unit = (part) => `${short(part * 100)} %`;

/** An unknown value is a dash, never a zero. */
export const known = (unit: Unit, n: number | undefined) => (n === undefined ? "–" : unit(n));

export const count = (n: number, noun: string) => `${grouped(n)} ${noun}${n === 1 ? "" : "s"}`;

export const minute = 60_000;
export const hour = 60 * minute;
export const day = 24 * hour;

export function duration(ms: number): string {
  if (ms < minute) return `${Math.max(Math.floor(ms / 1000), 0)} s`;
  if (ms < 2 * hour) return `${Math.floor(ms / minute)} min`;
  return ms < 2 * day ? `${Math.floor(ms / hour)} h` : `${Math.floor(ms / day)} days`;
}

const timeFormat = (options: Intl.DateTimeFormatOptions) => {
  const format = new Intl.DateTimeFormat("en-GB", { hour: "2-digit", minute: "2-digit", ...options });
  return (time: number | string) => format.format(new Date(time));
};
export const clock = timeFormat({});
export const clockWithSeconds = timeFormat({ second: "2-digit" });
export const date = timeFormat({ day: "numeric", month: "short" });

/** The image without its registry, and with the start of its digest. */
export const imageTag = (image: string) => image.replace(/^.*\//, "").replace(/@sha256:(.{8}).*/, "@$1");

/** Quotes each word that a shell would not take as it is. The names of some kinds may hold any character. */
export const commandLine = (...words: string[]) =>
  words.map((word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`)).join(" ");

export const byText = new Intl.Collator("en", { numeric: true }).compare;

export function matches(filter: string, text: string): boolean {
  const lower = text.toLowerCase();
  return filter
    .toLowerCase()
    .split(" ")
    .every((word) => lower.includes(word));
}
