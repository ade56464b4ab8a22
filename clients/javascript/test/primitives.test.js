// The functions that are written for speed, against plain versions of them.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { inflateRawSync } from "node:zlib";

const internal = (name) => import(new URL(`${name}.js`, import.meta.resolve("kvnode")));
const { fromBase64, isEqual, stringifyJSON, toBase64, toBytes } = await internal("encoding");
const { withDigits } = await internal("digits"), { xxh3 } = await internal("offline/xxh3");
const { spliceBetween } = await internal("offline/editing/diff"), { RowCache } = await internal("offline/row-cache");
const { deflate } = await internal("offline/wire"), { creationOf, narrow } = await internal("offline/feed-codec");
const { inMemory } = await internal("offline/memory");

const NOISE = new Uint8Array(createHash("shake128", { outputLength: 300_000 }).digest());
const upTo = (count) => Array.from({ length: count }, (_, i) => i);

function seeded(seed) {
  return (limit) => (seed = seed * 48271 % 0x7fffffff) % limit;
}

test("xxh3 gives the hashes of version 0.3.0, which computed them with bigints", () => {
  const all = createHash("sha256");
  // Bytes of 255 give the most carries.
  for (const bytes of [NOISE, new Uint8Array(NOISE.length), new Uint8Array(NOISE.length).fill(255)]) {
    for (const size of [...upTo(2200), 65_536, 299_001]) {
      all.update(`${xxh3(bytes.subarray(size % 7).subarray(0, size))} `);
    }
  }
  assert.equal(all.digest("hex"), "7f6b4e04084f36cc8a2e7c8af1caa21d2bb1b8c52c15c749a6acf236c8468060");
});

test("isEqual finds a difference in any byte, at any alignment", () => {
  for (const size of upTo(20)) {
    const a = NOISE.subarray(1, 1 + size), b = Uint8Array.of(0, 0, ...a, 0).subarray(2, -1);
    assert.deepEqual([isEqual(a, b), isEqual(a, NOISE.subarray(1, 2 + size)), isEqual(a, null)], [true, false, false]);
    for (const i of upTo(size)) assert.equal(isEqual(a, b.with(i, b[i] ^ 128)), false);
  }
  assert.equal(isEqual(null, null), true);
});

test("base64 is that of Node.js", () => {
  for (const size of [...upTo(8), 12_287, 12_288, 12_289, NOISE.length]) {
    const bytes = NOISE.slice(0, size), text = Buffer.from(bytes).toString("base64");
    assert.deepEqual([toBase64(bytes), fromBase64(text)], [text, bytes]);
  }
});

test("a lone surrogate is refused, also where strings lack isWellFormed", (t) => {
  const check = () => {
    assert.equal(toBytes("a😀").length, 5);
    for (const text of ["a\ud83d", "\ude00a", "\ude00\ud83d"]) assert.throws(() => toBytes(text), /lone surrogate/);
  };
  check();
  const method = Object.getOwnPropertyDescriptor(String.prototype, "isWellFormed");
  t.after(() => Reflect.defineProperty(String.prototype, "isWellFormed", method));
  delete String.prototype.isWellFormed;
  check();
});

test("numbers keep their digits among strings with escapes and digits", () => {
  const random = seeded(1), pick = (list) => list[random(list.length)];
  const string = () => JSON.stringify(upTo(random(5)).map(() => pick(['"', "\\", "1.10", ",", "\n"])).join(""));
  const exact = ["1", "-7", "1.5", "1e+21", "true", "false"], lossy = ["1.10", "-0", "1e3", "1895131128281567233"];
  for (let i = 0; i < 3000; i++) {
    const items = upTo(5).map(() => random(2) ? string() : pick(random(4) ? exact : lossy));
    const text = `{${items.map((item, j) => `"k${j}":${item}`)}}`, value = JSON.parse(text);
    const restored = withDigits(value, text);
    assert.deepEqual([stringifyJSON(restored), restored !== value], [text, items.some((one) => lossy.includes(one))]);
  }
});

test("a splice leaves out the whole common start and end of long texts", () => {
  const random = seeded(2), length = () => random(2) ? random(1100) : 256 * random(5) + random(2);
  for (let i = 0; i < 1000; i++) {
    const head = "ab".repeat(600).slice(0, length()), tail = "c".repeat(length());
    const [removed, text] = [["x", "yz"], ["", "y"], ["x", ""]][i % 3], from = head.length;
    const splice = spliceBetween(head + removed + tail, head + text + tail);
    assert.deepEqual(splice, { from, to: from + removed.length, text });
    assert.deepEqual(spliceBetween(head, head), { from, to: from, text: "" });
  }
});

test("a paste over a text leaves out only the whole words that both begin or end with", () => {
  for (const [old, text, expected] of [
    ["Shop on Friday.", "Shop for cake on Friday.", { from: 5, to: 7, text: "for cake on" }],
    ["one\ntwo\nthree", "1\ntwo\nthree", { from: 0, to: 3, text: "1" }],
    ["on Friday", "on Monday", { from: 3, to: 9, text: "Monday" }],
    ["on Friday", "on Friday morning", { from: 3, to: 9, text: "Friday morning" }],
    ["Shop", "S", { from: 0, to: 4, text: "S" }],
  ]) {
    assert.deepEqual(spliceBetween(old, text, text.length, 0), expected);
  }
});

test("the cache of rows is bounded, and keeps no row that was replaced while it was loaded", async () => {
  const cache = new RowCache(), row = () => ({ value: new Uint8Array(1 << 20), siblings: [] });
  const isCached = async (name) => await cache.get(name, async () => undefined) !== undefined;
  for (const i of upTo(20)) await cache.get(`r${i}`, async () => row());
  assert.deepEqual([await isCached("r19"), await isCached("r11")], [true, false]);
  const loading = cache.get("late", async () => row());
  cache.update("late", undefined);
  await loading;
  assert.equal(await isCached("late"), false);
});

test("small and large data is compressed, and a damaged stream is refused", async () => {
  for (const size of [1, 600, 16_384, 16_385, NOISE.length]) {
    const bytes = NOISE.subarray(0, size).map((byte) => byte & 15), packed = await deflate(bytes, CompressionStream);
    assert.deepEqual(new Uint8Array(inflateRawSync(packed)), bytes);
    assert.deepEqual(await deflate(packed, DecompressionStream), bytes);
    await assert.rejects(deflate(packed.subarray(0, -2), DecompressionStream));
    await assert.rejects(deflate(packed.with(0, 7), DecompressionStream));
  }
});

test("a context is narrowed and dated as if it were decoded", () => {
  const random = seeded(3), encode = (bytes) => Buffer.from(bytes).toString("base64url");
  for (let i = 0; i < 5000; i++) {
    const noise = (size) => upTo(size).map(() => random(256));
    const tag = noise(random(40)), head = random(3) ? [3, tag.length, ...tag] : [];
    const token = [[1, 4, 4, 5][random(4)], ...noise(random(30))], context = encode([...head, ...token]);
    assert.equal(narrow(context), token[0] === 4 ? encode([...head, 5, ...token.slice(1)]) : context);
    const isDated = context.length >= 22 && token[0] !== 1 && token[9] >= 0x80;
    assert.equal(creationOf(context), isDated ? token.slice(10, 16).reduce((time, byte) => time * 256 + byte, 0) : 0);
  }
  for (const context of ["", encode([3]), encode([3, 9, 4])]) {
    assert.deepEqual([narrow(context), creationOf(context)], [context, 0]);
  }
});

test("the storage in memory copies a record as structuredClone does", async () => {
  const random = seeded(4), storage = await inMemory().storage("test");
  const leaves = [() => null, () => undefined, () => -0, () => 7n, () => "a", () => new Date(5), () => new Set([{}])];
  const objectsOf = (value) => {
    if (typeof value !== "object" || value === null) return [];
    return [value, ...(value instanceof Map ? [...value].flat() : Object.values(value)).flatMap(objectsOf)];
  };
  const sharing = (value) => objectsOf(value).map((object, _, all) => all.indexOf(object));
  for (let i = 0; i < 300; i++) {
    const bytes = NOISE.subarray(i, i + 3);
    const generate = (depth) => {
      if (depth === 0) return random(3) ? leaves[random(leaves.length)]() : bytes;
      const pairs = ["a", "__proto__", "1"].slice(random(4)).map((name) => [name, generate(random(depth))]);
      return [pairs, new Map(pairs), Object.fromEntries(pairs)][random(3)];
    };
    const record = generate(4), expected = structuredClone(record);
    await storage.transact("write", async (records) => records.put("r", record));
    const read = () => storage.transact("read", (records) => records.get("r"));
    const first = await read(), second = await read();
    assert.deepEqual([first, sharing(first)], [expected, sharing(expected)]);
    assert.ok(!objectsOf([record, second]).some((object) => objectsOf(first).includes(object)));
  }
  await assert.rejects(storage.transact("write", async (records) => records.put("r", { f() {} })), /be cloned/);
});
