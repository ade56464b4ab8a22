// Builds the module, and runs it in a node's own host with `kvnode plugin test`. It needs Go, and `npm ci` in this folder.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { before, test } from "node:test";
import { fileURLToPath } from "node:url";
import * as Y from "yjs";
import { maxBytes } from "./handler.js";

/** @typedef {(Uint8Array | null)[]} Versions oldest first; null is a delete */
/** @typedef {{verdict: string, value?: Uint8Array, message?: string, fuel: number}} Outcome */

process.chdir(fileURLToPath(new URL(".", import.meta.url)));
// The limits with which README.md installs the module.
const limits = /plugin install \S+ dist\/yjs\.wasm (.*)/.exec(readFileSync("README.md", "utf8"))[1].split(" ");

before(() => {
  execFileSync("npm", ["run", "--silent", "build"]);
  execFileSync("go", ["build", "-o", "dist/kvnode", "../../../cmd/kvnode"]);
});

/**
 * resolve runs the module on some conflicts. A trap fails the test.
 * @param {Versions[]} conflicts
 * @returns {Outcome[]}
 */
function resolve(conflicts) {
  const version = (update) => (update ? { value: { base64: Buffer.from(update).toString("base64") } } : { deleted: true });
  writeFileSync("dist/cases.json", JSON.stringify(conflicts.map((versions) => ({ key: "doc", versions: versions.map(version) }))));
  const args = ["plugin", "test", "dist/yjs.wasm", "--fixtures", "dist/cases.json", "--output", "json", ...limits];
  const { stdout, stderr } = spawnSync("dist/kvnode", args, { encoding: "utf8", maxBuffer: 64 << 20 });
  assert.ok(stdout, stderr);
  const results = JSON.parse(stdout).cases;
  assert.equal(results.length, conflicts.length);
  return results.map(({ got, trap, fuel }, i) => {
    assert.equal(trap, undefined, `conflict ${i}`);
    const value = typeof got.value === "string" ? Buffer.from(got.value) : got.value && Buffer.from(got.value.base64, "base64");
    return { ...got, value, fuel };
  });
}

/**
 * @param {number} seed
 * @returns {(n: number) => number} a generator of whole numbers below n
 */
function randomFrom(seed) {
  return (n) => (seed = (seed * 48271) % 2147483647) % n;
}

/**
 * @param {number} id
 * @param {Uint8Array[]} updates
 * @returns {Y.Doc} a client that has applied the updates
 */
function client(id, ...updates) {
  const doc = new Y.Doc();
  for (const update of updates) Y.applyUpdate(doc, update);
  doc.clientID = id;
  return doc;
}

/**
 * edit makes one random change.
 * @param {Y.Doc} doc
 * @param {(n: number) => number} random
 */
function edit(doc, random) {
  const text = doc.getText("text"), list = doc.getArray("list"), map = doc.getMap("map");
  const edits = [
    () => text.insert(random(text.length + 1), ["a few words ", "käse ", "\ufeff日本語"][random(3)]),
    () => text.length > 3 && text.delete(random(text.length - 3), 3),
    () => text.length > 3 && text.format(random(text.length - 3), 3, { bold: true }),
    () => list.insert(random(list.length + 1), [new Y.Map([["title", `🧀 ${random(100)}`], ["done", false]])]),
    () => list.length > 0 && list.get(random(list.length)).set("done", true),
    () => list.length > 0 && list.delete(random(list.length)),
    () => map.set(`field ${random(3)}`, [random(1000) / 7, { nested: [null, 2 ** 40] }, new Uint8Array([0, 255])][random(3)]),
  ];
  edits[random(edits.length)]();
}

/**
 * @param {Y.Doc} doc
 * @returns {unknown[]} what a user sees of it, and which changes it has
 */
function contents(doc) {
  return [doc.getText("text").toDelta(), doc.getArray("list").toJSON(), doc.getMap("map").toJSON(), Y.encodeStateVector(doc)];
}

test("clients that edit at once converge to what Yjs itself gives, round after round", () => {
  const random = randomFrom(1);
  // Each group has clients that only see what the handler returns, and a reference that gets every edit directly.
  const groups = [2, 2, 3, 3, 5, 8].map((n) => ({ docs: Array.from({ length: n }, (_, i) => client(4e9 + i)), reference: client(1) }));
  for (const { docs, reference } of groups) {
    for (const doc of docs) doc.on("update", (update, origin) => origin === "store" || Y.applyUpdate(reference, update));
  }
  for (let round = 0; round < 3; round++) {
    for (const doc of groups.flatMap((g) => g.docs)) for (let i = 0; i < 10; i++) edit(doc, random);
    resolve(groups.map((g) => g.docs.map((doc) => Y.encodeStateAsUpdate(doc)))).forEach(({ verdict, value, message }, i) => {
      const { docs, reference } = groups[i];
      assert.equal(verdict, "set", message);
      assert.deepEqual(contents(client(2, value)), contents(reference));
      // The first client misses this result, and so writes from an older state in the next round.
      for (const doc of docs.slice(1)) Y.applyUpdate(doc, value, "store");
    });
  }
});

/**
 * @param {number} n
 * @returns {number[]} its bytes in an update
 */
const varint = (n) => (n < 128 ? [n] : [(n & 127) | 128, ...varint(n >>> 7)]);

/**
 * repeated makes an update of one client, of at most size bytes, with one item over and over.
 * @param {number} id
 * @param {number} size
 * @param {number[]} item
 * @returns {Uint8Array}
 */
function repeated(id, size, item) {
  const n = Math.floor((size - 8) / item.length);
  return Uint8Array.from([1, ...varint(n), ...varint(id), 0, ...Array(n).fill(item).flat(), 0]);
}

test("a delete adds nothing, and damaged input is an error", () => {
  const random = randomFrom(2), doc = client(7);
  for (let i = 0; i < 20; i++) edit(doc, random);
  const good = Y.encodeStateAsUpdate(doc);
  const bad = [
    new Uint8Array(), Buffer.from('{"not":"Yjs"}'), good.subarray(0, good.length >> 1),
    Uint8Array.from([1, 1, ...Array(200).fill(128), 0, 0, 0, 1, 0]), // a client that is NaN
    Uint8Array.from([1, 1, 1, 0, 8, 1, 0, 1, ...Array(1000).fill([117, 1]).flat(), 126, 0]), // arrays nested a thousand deep
    Uint8Array.from([1, 1, 1, 0, 4, 1, 0, 100, 97]), // a string that goes on past the end
  ];
  const damaged = Array.from({ length: 200 }, () => good.with(random(good.length), random(256)));
  const [one, none, ...rest] = resolve([[good, null], [null, null], ...[...bad, ...damaged].map((update) => [update, good])]);
  assert.deepEqual([new Uint8Array(one.value), none.verdict], [good, "delete"]);
  for (const { message } of rest.slice(0, bad.length)) assert.match(message, /^version 0 is not a Yjs update: /);
});

test("the limits last for the costliest input that is taken, and more is refused", (t) => {
  const subdocument = [9, 1, 0, 0, 120];
  const conflictOf = (n, size) => Array.from({ length: n }, (_, i) => repeated(i, size / n, subdocument));
  const outcomes = resolve([conflictOf(2, maxBytes(2)), conflictOf(256, maxBytes(256)), conflictOf(2, maxBytes(2) + 100)]);
  assert.deepEqual(outcomes.map((o) => o.verdict), ["set", "set", "error"]);
  assert.match(outcomes[2].message, /^2 updates have \d+ bytes, at most 98304 are merged/);
  t.diagnostic(`fuel: ${outcomes.map((o) => o.fuel)}`);
});
