// The codec of patches, and the bound on remembered values. Run it from the root of the repository.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import test from "node:test";

const internal = (name) => import(new URL(name, import.meta.resolve("kvnode")));
const { applyPatch, makePatch, PatchError } = await internal("patch.js");
const { Remembered } = await internal("remembered.js");
const { sha256 } = await internal("sha256.js");

const bytes = (base64) => new Uint8Array(Buffer.from(base64, "base64"));
const noise = (size, seed) => createHash("shake128", { outputLength: size }).update(String(seed)).digest();
const style = { strokeColor: "#1e1e1e", backgroundColor: "transparent", fillStyle: "solid", locked: false };
const shapes = (length, seed) => Array.from({ length }, (_, i) => ({ id: noise(8, `${seed}/${i}`).toString("hex"), x: i * 37 % 2000, ...style }));

async function checkVectors() {
  for (const vector of JSON.parse(readFileSync("internal/base/format/patch/testdata/vectors.json", "utf8"))) {
    const source = bytes(vector.source), applied = applyPatch(source, bytes(vector.patch));
    if (!vector.result) {
      await assert.rejects(applied, PatchError, vector.name);
      continue;
    }
    const result = bytes(vector.result);
    assert.deepEqual(await applied, result, vector.name);
    assert.deepEqual(await applyPatch(source, await makePatch(source, result)), result, vector.name);
  }
}

test("the vectors of all languages", checkVectors);

test("without crypto.subtle", async (t) => {
  t.mock.getter(globalThis, "crypto", () => ({}));
  for (let size = 0; size < 200; size++) {
    const value = noise(size + 3, size).subarray(3);
    assert.deepEqual(Buffer.from(await sha256(value)), createHash("sha256").update(value).digest());
  }
  await checkVectors();
});

test("a patch costs what has changed", async () => {
  const old = shapes(7000, 1), source = Buffer.from(JSON.stringify(old));
  const moved = (isMoved) => old.map((shape, i) => isMoved(i) ? { ...shape, x: 12345 } : shape);
  for (const [edited, most] of [
    [moved((i) => i % 3500 === 9), 80],
    [moved((i) => i % 70 === 0), 2000],
    [[...shapes(1, 2), ...old.slice(0, 3000), ...shapes(3, 3), ...old.slice(3000, -1)], 700],
    [[...old.slice(1, 2000), ...old.slice(4000, -1)], 100],
    [[...old.slice(5000), ...old.slice(2000, 5000), ...old.slice(0, 2000)], 150],
  ]) {
    const result = Buffer.from(JSON.stringify(edited)), patch = await makePatch(source, result);
    assert.ok(patch.length < most, `${patch.length} bytes`);
    assert.ok(result.equals(await applyPatch(source, patch)));
  }
});

test("random edits", async () => {
  for (let seed = 0; seed < 300; seed++) {
    const source = noise(4000 + seed, seed).map((byte) => byte % [1, 2, 256][seed % 3]);
    let result = source;
    for (const n of noise(seed % 6, -seed)) {
      const inserted = [noise(9, n), source.subarray(7 * n, 7 * n + 300), Buffer.of()][n % 3];
      result = Buffer.concat([result.subarray(0, 15 * n), inserted, result.subarray(15 * n + n % 200)]);
    }
    assert.ok(result.equals(await applyPatch(source, await makePatch(source, result))));
  }
});

test("no patch unless it saves half", async () => {
  assert.equal(await makePatch(noise(100_000, 1), noise(100_000, 2)), null);
  assert.equal(await makePatch(new Uint8Array(511), new Uint8Array(511)), null);
});

test("remembered values are bounded", () => {
  const keys = Array.from({ length: 300 }, (_, i) => String(i));
  for (const [size, kept] of [[512, 256], [1 << 20, 16]]) {
    const remembered = new Remembered(), value = new Uint8Array(size);
    for (const key of keys) remembered.put("t", key, "", value);
    assert.deepEqual(keys.filter((key) => remembered.get("t", key)), keys.slice(-kept));
  }
});
