import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { Guest } from "../src/offline/guest.js";

const module = new WebAssembly.Module(readFileSync(new URL("../../../testdata/modules/system.wasm", import.meta.url)));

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
