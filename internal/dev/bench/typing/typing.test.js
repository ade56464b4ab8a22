// Tests the checks of a round and the publishing, with made-up figures.

import assert from "node:assert/strict";
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryFolder } from "./processes.js";
import { capacity, publish } from "./publish.js";
import { twinTable } from "./report.js";
import { Script } from "./script.js";
import { FULL_RUN, KINDS, REPOSITORY, ROWS } from "./trials.js";

/** @import { Report, Result } from "./report.js" */

const PAGES = ["README.md", "docs/reference/performance.md", "internal/dev/bench/RESULTS.md"];

/**
 * @param {Record<string, Partial<Result>>} changes By row and system.
 * @returns {Report}
 */
function madeUpRun(changes = {}) {
  const usual = {
    outcome: "kept up", serverMsPerKey: 2, clientMsPerKey: 3, medianMs: 200, p95Ms: 300, bytesPerKey: 400,
    keysPerWrite: 1, typistsPerCore: 100,
  };
  const samples = ROWS.flatMap(({ name: row }) => [...KINDS, "kvnode@former"].flatMap((system) => {
    return [1, 2, 3].map((round) => ({ row, system, round, ...usual, ...changes[`${row} ${system}`] }));
  }));
  return { commit: "0123abcd", machine: "2 cores", versions: [], ...FULL_RUN, samples };
}

function copyOfPages() {
  const root = temporaryFolder();
  for (const name of PAGES) cpSync(join(REPOSITORY, name), join(root, name));
  return { root, read: () => PAGES.map((name) => readFileSync(join(root, name), "utf8")).join("") };
}

test("a text may lack the last keys, and nothing else", () => {
  const script = new Script({ seed: "1", typists: 30, kB: 5, keys: 9 });
  assert.equal(Math.round(script.initial.length / 1000), 5);
  assert.equal(script.final.length - script.initial.length, 30 * 9);
  assert.equal(script.mistakeIn(script.final.replace("book the ", "book")), undefined);
  for (const wrong of ["bok the ", "book the the ", "book eht ", "book\nthe "]) {
    assert.ok(script.mistakeIn(script.final.replace("book the ", wrong)), wrong);
  }
  assert.match(script.mistakeIn(script.final.replace("Item 1:", "Item 2:")), /^line 1 is "Item 2:/);
});

test("a row vouches for no more typists than it has", () => {
  const report = madeUpRun({
    "shared-10-5k kvnode": { typistsPerCore: 40 },
    "shared-30-5k kvnode": { typistsPerCore: 22.5, outcome: "did not keep up" },
  });
  assert.deepEqual(capacity(report, 5), { served: 22, keptUp: 10 });
  assert.deepEqual(capacity(report, 100), { served: 30, keptUp: 30 });
});

test("the pages keep the rows in which kvnode is behind, and have no twins", () => {
  const { root, read } = copyOfPages(), report = madeUpRun({
    "shared-15-100k kvnode": { outcome: "did not keep up", p95Ms: 4000 },
    "shared-30-100k kvnode": { outcome: "did not finish", typistsPerCore: undefined, medianMs: undefined },
    "shared-10-5k kvnode": { serverMsPerKey: 9 },
  });
  publish(report, root);
  const pages = read();
  assert.match(pages, /\| 15 in 100 kB \| kvnode \| 2 \| 3 \| 400 \| 200 \/ 4,000, did not keep up \|/);
  assert.match(pages, /\| 30 in 100 kB \| kvnode .*\| did not finish \|/);
  assert.match(pages, /serves 30 typists in one document of 5 kB, and 15 at 100 kB[^]*30 and 10 kept up[^]* 4.5 times/);
  assert.doesNotMatch(pages, /@former/);
  assert.match(twinTable(report), /`shared-10-5k` \| kvnode \/ kvnode@former \| 4.5 \|/);
  publish(report, root);
  assert.equal(read(), pages);
});

test("a run with gaps is not published", () => {
  const { root, read } = copyOfPages(), before = read(), full = madeUpRun();
  for (const [report, reason] of [
    [{ ...full, keys: 5 }, /fewer than 25 keys/],
    [{ ...full, rounds: 1 }, /fewer than 3 rounds/],
    [{ ...full, cpuPercent: 10 }, /cpu-percent/],
    [{ ...full, samples: full.samples.filter(({ system }) => system !== "hocuspocus") }, /on hocuspocus is missing/],
    [madeUpRun({ "own-100-5k kvnode": { outcome: "failed" } }), /own-100-5k on kvnode has failed/],
  ]) assert.throws(() => publish(report, root), reason);
  assert.equal(read(), before);
});
