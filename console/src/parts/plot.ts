// The geometry of charts, in a box of 100 by 100.

/** A round upper bound whose half is round too. Bytes are round in powers of two. */
export function ceiling(value: number, binary: boolean): number {
  if (!(value > 0)) return binary ? 2 : 1;
  if (binary) return 2 ** Math.ceil(Math.log2(value));
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 4, 6, 8].find((step) => step * power >= value) ?? 10);
}

/** The SVG paths of a line and of the area below it. A missing value is a gap, and a lone value a dot. */
export function plot(values: (number | null)[], top: number): { line: string; area: string } {
  let [line, area] = ["", ""];
  for (const [i, value] of values.entries()) {
    if (value === null) continue;
    const x = Number(((i / Math.max(values.length - 1, 1)) * 100).toFixed(2));
    const point = `${x} ${Number((100 - (value / top) * 100).toFixed(2))}`;
    const first = typeof values[i - 1] !== "number";
    line += first ? `M${point}h0` : `L${point}`;
    area += `${first ? `M${x} 100` : ""}L${point}${typeof values[i + 1] === "number" ? "" : "V100Z"}`;
  }
  return { line, area };
}

/** Adds lines up. Only a gap in all lines stays a gap. */
export const sum = (lines: (number | null)[][]) =>
  (lines[0] ?? []).map((_, i) =>
    lines.every((line) => line[i] === null) ? null : lines.reduce((total, line) => total + (line[i] ?? 0), 0),
  );
