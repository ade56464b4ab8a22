import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

const { Guest } = await import(new URL("guest.js", import.meta.resolve("kvnode/offline")));
const module = new WebAssembly.Module(readFileSync("testdata/modules/system.wasm"));

/** @param {string} key */
function resolve(key) {
  const value = Uint8Array.of(1);
  return new Guest(module).resolve({ key, older: value, newer: value, base: value }).value ?? new Uint8Array();
}

test("files and sockets fail with EBADF, as in a node", () => {
  assert.deepEqual([...resolve("files")], Array(15).fill(8));
});

test("the clocks of a merge stand still, as in a node", () => {
  assert.deepEqual([...new BigUint64Array(resolve("time").buffer)], [1n, 1n, 0n]);
});
