import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { test } from "node:test";
import { MAX_SHOWN_BYTES, printable, toLines } from "../static/lib/bytes.js";
import { align } from "../static/lib/diff.js";
import { explainReason, shellQuote } from "../static/lib/format.js";
import { dataPercent, shownHealth, summarize } from "../static/lib/health.js";
import { indentJSON, sortFields } from "../static/lib/json.js";
import { parseMetrics, trafficBetween } from "../static/lib/metrics.js";
import { hideRuns } from "../static/lib/runs.js";

test("indenting JSON keeps large numbers and the inside of strings", () => {
  assert.equal(indentJSON('{"a": 9007199254740993,"b":"\\", {"}'), '{\n  "a": 9007199254740993,\n  "b": "\\", {"\n}');
});

test("fields are sorted, and elements are not", () => {
  assert.equal(sortFields('{"b": [2, 1.0, {"z":"}", "y":{}}], "a":[]}'), '{"a":[],"b":[2,1.0,{"y":{},"z":"}"}]}');
});

test("runs are hidden, and return to the strings that are unchanged", () => {
  const runs = '"5f0c91d2.0.1.0123abcd"', other = '{"c":"\\"a\\":\\"x","c~":"data"}';
  const document = `[{"a":"x"},{"a": "x", "a~": ${runs},"b":"y","b~":${runs}},${other}]`;
  const { text, restore } = hideRuns(document);
  assert.equal(text, `[{"a":"x"},{"a": "x","b":"y"},${other}]`);
  assert.equal(restore(text), document);
  assert.equal(restore(text.replace('"y"', '"z"')), `[{"a":"x"},{"a": "x", "a~": ${runs},"b":"z"},${other}]`);
});

test("an alignment has all lines of the version and of the reference, in order", () => {
  const lines = ["x", '"a": 1', '"a": 2'];
  const texts = Array.from({ length: 81 }, (_, n) => [...n.toString(3).slice(1)].map((digit) => lines[digit]));
  for (const [base, version] of texts.flatMap((a) => texts.map((b) => [a, b]))) {
    for (const isJSON of [false, true]) {
      const cells = align(base, [version], isJSON).flat();
      assert.deepEqual(cells.filter(({ kind }) => kind !== "removed").map(({ text }) => text), version);
      assert.deepEqual(cells.filter(({ kind }) => kind !== "added").map(({ was, text }) => was ?? text), base);
    }
  }
});

test("traffic counts requests on data between two readings", () => {
  const route = 'route="PUT /v1/tables/{table}/keys"';
  const reading = (n) => parseMetrics([
    `kvnode_requests_total{route="GET /metrics",status="2xx"} ${n}`,
    `kvnode_requests_total{${route},status="2xx"} ${n}`,
    `kvnode_request_duration_seconds_bucket{${route},le="0.001"} 0`,
    `kvnode_request_duration_seconds_bucket{${route},le="0.002"} ${n}`,
    `kvnode_request_duration_seconds_bucket{${route},le="+Inf"} ${n}`,
  ].join("\n"));
  const traffic = trafficBetween(reading(100), reading(300), 2);
  assert.deepEqual(traffic, { reads: 0, writes: 100, errors: 0, median: 1.5, p99: 1.99 });
});

for (const [shell, ...flags] of [["sh"], ["bash"], ["zsh", "-f"], ["fish", "--no-config"]]) {
  const skip = Boolean(spawnSync(shell, [...flags, "-c", "true"]).error);
  test(`a quoted key is one literal argument in ${shell}`, { skip }, () => {
    const keys = ["\\'; echo ran; #", "a\\\\b\\", "$(echo ran) `echo ran` (echo ran)", "~ * {a,b} !! é"];
    const output = execFileSync(shell, [...flags, "-c", `printf '%s|' ${keys.map(shellQuote).join(" ")}`]);
    assert.equal(String(output), `${keys.join("|")}|`);
  });
}

test("invisible characters are shown, and long values are cut by bytes", () => {
  assert.equal(printable("a\u200bb"), "a\\xe2\\x80\\x8bb");
  assert.equal(toLines("€".repeat(100_000), "Text")[0].length, Math.floor(MAX_SHOWN_BYTES / 3));
});

test("every warning of the health check is in the summary, and a note is not", () => {
  const noted = { name: "a", http: "", health: "healthy", notes: ["the only member"] };
  const warned = { ...noted, name: "b", warnings: ["table t has 1 key that its handler has failed to resolve"] };
  assert.equal(summarize([noted]).tone, "good");
  assert.deepEqual(summarize([noted, warned]), {
    tone: "warn",
    title: "Node b has a warning.",
    next: "Node b: table t has 1 key that its handler has failed to resolve.",
  });
  assert.deepEqual([noted, warned, { ...warned, health: "degraded" }].map(shownHealth),
    ["healthy", "warning", "degraded"]);
});

test("a full cache does not count as full memory", () => {
  /** @param {MemoryStatus} memory */
  const percentOf = (memory) =>
    dataPercent({ name: "a", cluster: "c", ready: true, uptime_ns: 1, restarts: 0, members: [], conflicts: 0, memory });
  assert.equal(percentOf({ limit: 200, data_limit: 100, data_bytes: 99, evictable_bytes: 50 }), 49);
  assert.equal(percentOf({ limit: 0, data_limit: 0, data_bytes: 99 }), undefined);
});

test("a trap is explained, and keeps its location", () => {
  assert.equal(explainReason("unreachable: panic: no (at src/lib.rs:7)"), "panic: no (at src/lib.rs:7)");
  assert.match(explainReason("unreachable (in merge)"), /^The handler panicked .* \(in merge\)$/);
});
