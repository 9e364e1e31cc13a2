import { deepEqual, equal } from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { plain, unfolded } from "../src/dock/lines";
import { bytes, commandLine, cores, duration, imageTag, known, latency } from "../src/format";

test("amounts have their unit", () => {
  deepEqual([0, 1536, 2 ** 28, 2 ** 40].map(bytes), ["0 B", "1.5 KiB", "256 MiB", "1 TiB"]);
  deepEqual([0, 0.0042, 0.25, 1.5, 64].map(cores), ["0", "4.2m", "250m", "1.5 cores", "64 cores"]);
  deepEqual([-5, 59_999, 60_000, 3 * 86_400_000].map(duration), ["0 s", "59 s", "1 min", "3 days"]);
  deepEqual([known(latency, undefined), known(latency, 0.012)], ["–", "12 ms"]);
  equal(imageTag("registry.test:5000/team/shop@sha256:0123456789abcdef"), "shop@01234567");
});

test("a shell reads a command line as its words", () => {
  const words = ["role/a b", "it's", "$(echo x)", "`echo x`", "a;b", "*", "~", ""];
  equal(String(execFileSync("sh", ["-c", commandLine("printf", "%s|", ...words)])), `${words.join("|")}|`);
});

test("a log line is one line of text", () => {
  equal(plain("\x1b[1;31mred\x1b[0m\tand\r\u202e <b>"), "red\tand <b>");
});

test("JSON unfolds with all its digits", () => {
  equal(
    unfolded('{"id": 12345678901234567891,"a":["{,\\" }"],"b":{}}'),
    '{\n  "id": 12345678901234567891,\n  "a": [\n    "{,\\" }"\n  ],\n  "b": {}\n}',
  );
  equal(unfolded("{no, json}"), "{no, json}");
});
