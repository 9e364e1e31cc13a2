import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";
import type { App } from "../src/api/wire";
import { verdict } from "../src/screens/verdict";

const apps = (...healths: App["health"][]) => healths.map((health, i) => ({ name: `app${i}`, health, hasProblem: false }));
const quiet = { apps: apps("healthy", "progressing", "idle"), machines: [], problems: [] };

test("a rollout is all right", () => {
  equal(verdict(quiet).tone, "healthy");
});

test("the verdict names few, and counts many", () => {
  deepEqual(verdict({ ...quiet, apps: apps("down", "healthy") }), { tone: "error", text: "app0 is down.", rest: "1 app is fine." });
  equal(
    verdict({ ...quiet, apps: apps("down", "down", "down"), machines: [{ id: "m", state: "lost" }] }).text,
    "m is lost. 3 apps are down.",
  );
});

test("a problem without an app counts too", () => {
  equal(verdict({ ...quiet, problems: [{ severity: "error" }] }).tone, "error");
  equal(verdict({ ...quiet, problems: [{ severity: "warning" }] }).tone, "warning");
});
