import { deepEqual } from "node:assert/strict";
import { test } from "node:test";
import type { Change } from "../src/api/wire";
import { fold } from "../src/parts/fold";
import { ceiling, plot, sum } from "../src/parts/plot";
import { bands } from "../src/screens/bands";

test("gaps stay gaps", () => {
  deepEqual(plot([0, 2, null, null, 4], 4), { line: "M0 100h0L25 50M100 0h0", area: "M0 100L0 100L25 50V100ZM100 100L100 0V100Z" });
  deepEqual(
    sum([
      [1, null, null],
      [2, 3, null],
    ]),
    [3, 3, null],
  );
});

test("an axis ends at a round number", () => {
  deepEqual([ceiling(0, false), ceiling(33, false), ceiling(81, false), ceiling(1500, true)], [1, 40, 100, 2048]);
});

test("a band lasts until the next change of health", () => {
  const at = (time: number, type: Change["type"], severity?: Change["severity"]) => ({
    time: new Date(time).toISOString(),
    type,
    severity,
  });
  deepEqual(
    bands([at(8, "unhealthy", "error"), at(6, "deleted"), at(5, "rollout"), at(4, "unhealthy", "warning"), at(2, "healthy")], 0, 10),
    [
      { from: 8, to: 10, severity: "error" },
      { from: 4, to: 6, severity: "warning" },
      { from: 0, to: 2, severity: "warning" },
    ],
  );
  deepEqual(bands([at(5, "restart")], 0, 10, "error"), [{ from: 0, to: 10, severity: "error" }]);
  deepEqual(bands([at(5, "rollout")], 0, 10), []);
});

test("a crash loop is one row between two edits", () => {
  const of = (app: string, type: Change["type"]) => ({ app, type, summary: type });
  const rows = fold([
    of("a", "restart"),
    of("b", "restart"),
    of("b", "scaled"),
    of("a", "restart"),
    of("a", "rollout"),
    of("a", "restart"),
  ]);
  deepEqual(
    rows.map(({ app, type, times }) => `${app} ${type} ${times}`),
    ["a restart 2", "b restart 1", "b scaled 1", "a rollout 1", "a restart 1"],
  );
});
