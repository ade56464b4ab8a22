// Rules of the feed that depend on time or on the order of answers. These tests need no node.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { deflateRawSync } from "node:zlib";

const internal = (name) => import(new URL(name, import.meta.resolve("kvnode")));
const { KvnodeError } = await internal("errors.js");
const {
  BEGIN, DELIVERY, joinFrames, LIVE, makePatch, readBlocks, RESUME, SYNCED,
} = await internal("offline/feed-codec.js");
const { Writer } = await internal("offline/wire.js");
const { Follower } = await internal("offline/follower.js");
const { openFeed } = await internal("offline/open-feed.js");
const { sleep } = await internal("wait.js");

const refusal = (status) => new KvnodeError("unreachable", "refused", { status });

/** Returns the chunks of a feed and its error's status, after 20 seconds of simulated time. */
async function read(t, stream) {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const got = [], controller = new AbortController();
  (async () => {
    for await (const chunk of openFeed({ stream }, { login: {} }, controller.signal)) got.push(chunk);
  })().catch(({ status }) => got.push(status));
  for (let i = 0; i < 40; i++) t.mock.timers.tick(await setImmediate(500));
  const result = [...got];
  controller.abort(); // a timer that is cleared during the next test would remove one of that test's
  await setImmediate();
  return result;
}

for (const [latency, expected] of [[5000, "frame"], [3_600_000, 502]]) {
  test(`repetitions fail while the first attempt takes ${latency} ms`, async (t) => {
    let attempts = 0;
    assert.deepEqual(await read(t, async function* (_path, _request, signal) {
      if (attempts++ > 0) throw refusal(502);
      await sleep(latency, signal);
      yield "frame";
    }), [expected]);
  });
}

test("only a throttled poll is repeated, at its offset", async (t) => {
  const answers = ["ab", refusal(429), "c", refusal(503)], offsets = [];
  assert.deepEqual(await read(t, async function* (_, { headers, onHeaders }) {
    onHeaders?.(new Headers({ "Replica-Poll-Id": "id" }));
    offsets.push(headers["Replica-Offset"]);
    const answer = answers.shift();
    if (answer instanceof Error) throw answer;
    yield answer;
  }), ["ab", "c", 503]);
  assert.deepEqual(offsets, [undefined, "2", "2", "3"]);
});

test("an erased value does not stay behind an unrelated download", async (t) => {
  let time = 0, follower;
  t.mock.method(performance, "now", () => time);
  const tables = new Map([["t", { copy: { id: 1n, read: [""], awaited: new Map() } }]]), deleted = [];
  const stored = { tables, held: new Map(), row: () => undefined, sizes: (_, keys) => keys.map(() => 600) };
  const announcement = { access: { read: { All: true } } };
  const receive = async (kinds, items = []) => {
    const sections = kinds.map((kind) => ({ kind, table: "t", id: 1n, announcement, items }));
    const update = await follower.receive({ cluster: { origins: [] }, sections, answered: follower.nextSync([]).id });
    deleted.push(...update.tables.flatMap(({ rows }) => [...rows.keys()]));
  };
  const connect = async () => {
    follower = new Follower(stored, new Map());
    await receive([BEGIN, RESUME, SYNCED]);
    await receive([]);
  };
  await connect();
  await receive([LIVE], [{ key: "huge", reference: { bytes: 300_000, sum: 1n } }, { key: "a" }]);
  await receive([LIVE], [{ key: "similar", reference: { bytes: 700, sum: 1n } }, { key: "b" }]);
  for (let i = 0; i < 2; i++) {
    time += 3_600_000;
    await connect();
    assert.deepEqual(deleted, ["a"], "time without a connection does not count");
    time += 31_000;
    await receive([]);
  }
  assert.deepEqual(deleted, ["a", "b"]);
});

function seeded(seed) {
  return (limit) => (seed = seed * 48271 % 0x7fffffff) % limit;
}

/** Returns live frames for two keys. Most have patches, of which some do not fit. */
function randomFrames(random) {
  const values = new Map();
  const itemOf = (n) => {
    const key = "ab"[random(2)], reference = { bytes: 600, sum: BigInt(n) };
    if (random(12) === 0) return random(2) ? { key } : { key, reference };
    const old = values.get(key), value = (old ?? new Uint8Array(600)).with(random(600), n);
    const row = { key, value, context: `c${n}`, siblings: [], sum: 0n, ...random(8) === 0 && { overlaps: ["/a"] } };
    values.set(key, value);
    if (!old || random(4) === 0) return { key, row, reference };
    return { key, row: { ...row, value: makePatch(old, value) }, reference, forms: [1] };
  };
  return Array.from({ length: 40 }, (_, n) => {
    const delivery = { kind: DELIVERY, table: "t", key: "ab"[random(2)], token: `c${n}`, items: [] };
    const live = { kind: LIVE, table: "t", token: `t${n}`, items: [itemOf(n + 1)] };
    return { sections: [[delivery], [live, delivery]][random(10)] ?? [live] };
  });
}

/** Returns the copy after some frames, with the deletes, and the rows that it had when writes were confirmed. */
async function follow(frames) {
  const tables = new Map([["t", { copy: { id: 1n, read: [""], awaited: new Map() } }]]), rows = new Map(), used = [];
  // No delete is held. Whether a held one is shown before its key's next put depends on timing in any case.
  const sizes = (_, keys) => keys.map(() => 0);
  const follower = new Follower({ tables, held: new Map(), row: (_, key) => rows.get(key), sizes }, new Map());
  const announcement = { access: { read: { All: true } } };
  for (const kinds of [[BEGIN, RESUME, SYNCED], []]) {
    const sections = kinds.map((kind) => ({ kind, table: "t", id: 1n, announcement, items: [] }));
    await follower.receive({ cluster: { origins: [] }, sections, answered: follower.nextSync([]).id });
  }
  for (const frame of frames) {
    const update = await follower.receive(frame);
    for (const [key, row] of update.tables.flatMap((table) => [...table.rows])) {
      rows.set(key, row);
      if (!row) used.push([key, row]);
    }
    used.push(...update.confirmed.map(({ key, context }) => [context, rows.get(key)]));
  }
  const { token, awaited } = tables.get("t").copy;
  return { rows, used, token, awaited: [...awaited] };
}

test("frames that are joined give the same copy, deletes and confirmations", async () => {
  let numJoined = 0;
  for (let seed = 1; seed <= 200; seed++) {
    const joined = joinFrames(randomFrames(seeded(seed)));
    numJoined += joined.length;
    assert.deepEqual(await follow(joined), await follow(randomFrames(seeded(seed))), `seed ${seed}`);
  }
  assert.ok(numJoined < 200 * 40 / 2);
});

test("blocks are read wherever the chunks end, and an incomplete one is left out", async () => {
  const random = seeded(7);
  for (let i = 0; i < 100; i++) {
    const contents = Array.from({ length: 8 }, (_, n) => Buffer.alloc([0, 1, 300, 65_536][random(4)], n));
    const blocks = contents.map((content) => {
      const isCompressed = random(2), data = isCompressed ? deflateRawSync(content) : content;
      return new Writer().number(2 * data.length + isCompressed).raw(data).finish();
    });
    const all = Buffer.concat([...blocks, Uint8Array.of(10, 1)]), chunks = [], parts = [];
    for (let at = 0; at < all.length; at += chunks.at(-1).length) {
      chunks.push(all.subarray(at, at + 1 + random(random(2) ? 3 : 100_000)));
    }
    for await (const part of readBlocks(chunks.values())) parts.push(part);
    assert.ok(Buffer.concat(parts).equals(Buffer.concat(contents)));
    assert.ok(parts.every(({ length }) => length <= 2 * 65_536));
  }
});
