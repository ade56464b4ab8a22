// Long queues: the work of a write and of a delivery, the indexes that bound it, and putMany.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Browser, Node, until } from "./nodes.js";
import { seeded } from "./own-rules.js";

const internal = (name) => import(new URL(name, import.meta.resolve("kvnode/offline")));
const { Groups } = await internal("queue/groups.js");

const LIMIT = { timeout: 240_000 }, SHORT = 500, LONG = 4000;
const node = await new Node("a").start();
let numTables = 0;

const pairsOf = (count) => Array.from({ length: count }, (_, n) => [`k${n}`, { n }]);
const pendingKeys = (store) => store.status().pending.map(({ key }) => key);

async function openTab(t, browser, options) {
  const store = await browser.open(options);
  t.after(() => store.close());
  return { store, table: store.table(browser.options.tables[0]) };
}

/** Opens a store that has a copy of a new table, and is offline. */
async function setUp(t, options) {
  const name = `t${numTables++}`, remote = await node.client().table(name).create({ documents: true });
  const browser = new Browser([node], { tables: [name], ...options }), tab = await openTab(t, browser);
  await tab.store.sync();
  browser.goOffline();
  return { ...tab, browser, remote };
}

/** Opens a store with some pending writes. `readsOf` counts how often some work reads a field of any of them. */
async function openCounting(t, size) {
  const { store, table, browser, remote } = await setUp(t);
  await table.putMany(pairsOf(size));
  await store.close();
  let numReads = 0;
  const get = (write, field) => {
    numReads++;
    return write[field];
  };
  const counting = (records) => ({
    ...records,
    async range(from, ...rest) {
      const found = await records.range(from, ...rest);
      return from === "q" ? found.map(([name, one]) => [name, name[0] === "w" ? new Proxy(one, { get }) : one]) : found;
    },
  });
  const storage = async (name) => {
    const inner = await browser.profile.storage(name);
    return { ...inner, transact: (mode, work) => inner.transact(mode, (records) => work(counting(records))) };
  };
  const tab = await openTab(t, browser, { storage });
  await until(() => tab.store.status().error);
  assert.ok(numReads > size);
  const readsOf = async (work) => {
    const before = numReads;
    await work();
    return numReads - before;
  };
  return { ...tab, browser, remote, readsOf };
}

async function useEachVerb(table) {
  await table.put("new", { n: 1 });
  await table.save(await table.get(`k${LONG - 1}`), { n: -1 });
  await table.modify(`k${LONG - 2}`, ({ doc }) => ({ n: doc.n + 1 }));
  await table.delete(`k${LONG - 3}`);
  await table.putMany([["one", {}], ["other", {}]]);
}

test("an offline write does not read the other pending writes", LIMIT, async (t) => {
  const { store, table, readsOf } = await openCounting(t, LONG);
  let count;
  store.subscribe(({ pending }) => { count = pending.length; });
  const numReads = await readsOf(() => useEachVerb(table));
  assert.ok(numReads < LONG / 4, `${numReads} reads`);
  assert.equal(count, LONG + 6);
});

test("neither does a write while a push is under way", LIMIT, async (t) => {
  const { store, table, browser, readsOf } = await openCounting(t, LONG);
  const pushed = Promise.withResolvers(), released = Promise.withResolvers();
  browser.intercept = (path, send) => {
    if (path !== "/v1/push") return send();
    pushed.resolve();
    return released.promise.then(() => send());
  };
  browser.isOffline = false;
  store.sync().catch(() => {}); // the store is closed first
  await pushed.promise;
  await until(() => store.status().current);
  const numReads = await readsOf(() => useEachVerb(table));
  released.resolve();
  assert.ok(numReads < LONG / 4, `${numReads} reads`);
});

test("a read of a few keys does not read the other pending writes", LIMIT, async (t) => {
  const { table, readsOf } = await openCounting(t, LONG);
  const numReads = await readsOf(async () => {
    for (const range of [{ prefix: "k399" }, { limit: 11 }, { limit: 11, reverse: true }]) {
      assert.equal((await Array.fromAsync(table.scan(range))).length, 11);
    }
    await (await table.edit("k1")).close();
  });
  assert.ok(numReads < LONG / 4, `${numReads} reads`);
});

test("a range has the keys of the copy and of the pending writes, without the deleted ones", LIMIT, async (t) => {
  const { store, table, browser, remote } = await setUp(t), below = seeded(2);
  const keys = new Set(pairsOf(100).map(([key]) => key)), anyKey = () => `k${below(400)}`;
  await remote.putMany(pairsOf(100));
  for (let round = 0; round < 40; round++) {
    if (round % 10 === 0) {
      browser.isOffline = false;
      await store.sync();
      browser.goOffline();
    }
    for (let left = [1, 5, 150][below(3)]; left > 0; left--) {
      const key = anyKey();
      if (keys.delete(key)) await table.delete(key);
      else if (keys.add(key)) await table.put(key, {});
    }
    const [from, to] = [anyKey(), anyKey()], reverse = below(2) > 0, limit = [1, 7, undefined][below(3)];
    const inRange = [...keys].sort().filter((key) => key >= from && key < to);
    const scanned = (await Array.fromAsync(table.scan({ from, to, reverse, limit }))).map(({ key }) => key);
    assert.deepEqual(scanned, (reverse ? inRange.reverse() : inRange).slice(0, limit));
  }
});

test("the work of a delivery follows the length of the queue", LIMIT, async (t) => {
  const perWrite = [];
  for (const size of [SHORT, LONG]) {
    const { store, browser, remote, readsOf } = await openCounting(t, size);
    browser.isOffline = false;
    perWrite.push(await readsOf(() => store.sync()) / size);
    assert.equal((await Array.fromAsync(remote.scan())).length, size);
  }
  t.diagnostic(`reads for each write: ${perWrite.map(Math.round).join(" and ")}`);
  assert.ok(perWrite[1] < 2.5 * perWrite[0], String(perWrite));
});

test("groups have the same writes as a filter and a sort", () => {
  const below = seeded(1);
  const writes = new Map(), groups = new Groups(({ name }) => name, ({ rank }) => rank);
  for (let i = 0; i < 5000; i++) {
    const position = below(30), name = [undefined, false, 0, "a"][below(4)], rank = 30 * below(3) + position;
    const next = below(4) > 0 ? { position, name, rank } : undefined;
    groups.replace(writes.get(position), next);
    writes.set(position, next);
    const asked = [false, 0, "a"][below(3)];
    const wanted = [...writes.values()].filter((one) => one?.name === asked).sort((a, b) => a.rank - b.rank);
    assert.deepEqual([[...groups.of(asked)], groups.first(asked)], [wanted, wanted[0]]);
    assert.equal(groups.count(asked), wanted.length);
  }
});

test("an earlier status stays as it was, and sorting it changes no later one", LIMIT, async (t) => {
  const { store, table } = await setUp(t);
  await table.putMany(pairsOf(3));
  const { pending, blocked } = store.status(), [first] = pending;
  pending.reverse();
  await table.delete("k1");
  await table.put("k3", {});
  assert.deepEqual(pending.map(({ key }) => key), ["k2", "k1", "k0"]);
  assert.deepEqual(pendingKeys(store), ["k0", "k2", "k3"]);
  assert.equal(store.status().pending[0], first);
  assert.equal(store.status().blocked, blocked);
});

test("putMany takes any iterable of pairs, and acts like a put of each", LIMIT, async (t) => {
  const { store, table, browser, remote } = await setUp(t), sizes = [];
  store.subscribe(({ pending }) => pending.length !== sizes.at(-1) && sizes.push(pending.length));
  await table.putMany([]);
  await table.putMany(new Map([["a", { n: 1 }], [new TextEncoder().encode("b"), "[2]"]]));
  await table.putMany([["c", { n: 3 }], ["d", { n: 0 }], ["c", { n: 4 }]].values(), { ttl: "1h" });
  assert.deepEqual(sizes.slice(0, 2), [0, 2]);
  assert.equal(sizes.length, 3);
  browser.isOffline = false;
  await store.sync();
  const stored = (await Array.fromAsync(remote.scan())).map(({ key, doc, expires }) => [key, doc, Boolean(expires)]);
  const wanted = [["a", { n: 1 }, false], ["b", [2], false], ["c", { n: 4 }, true], ["d", { n: 0 }, true]];
  assert.deepEqual(stored.sort(), wanted);
});

test("a putMany that is refused saves nothing", LIMIT, async (t) => {
  const { store, table, browser, remote } = await setUp(t, { maxPendingBytes: 100_000 });
  await table.put("k0", { n: "before" });
  const refusals = [
    [{ k0: {} }, TypeError], [["ab"], TypeError], [[...pairsOf(2), ["k2"]], TypeError],
    [[...pairsOf(100), ["", {}]], { code: "bad_key" }],
    [[...pairsOf(100), ["large", ["x".repeat(1 << 20)]]], { code: "value_too_large" }],
    [[...pairsOf(100), ["text", "not JSON"]], { code: "invalid_value" }],
    [pairsOf(1000), { code: "overloaded" }],
    [pairsOf(10_001), { code: "request_too_large" }],
  ];
  for (const [pairs, error] of refusals) {
    await assert.rejects(table.putMany(pairs), error);
    assert.deepEqual((await Array.fromAsync(table.scan())).map(({ doc }) => doc), [{ n: "before" }]);
    assert.deepEqual(pendingKeys(store), ["k0"]);
  }
  browser.isOffline = false;
  await store.sync();
  assert.deepEqual((await Array.fromAsync(remote.scan())).map(({ doc }) => doc), [{ n: "before" }]);
});

test("another tab sees the largest putMany, in order", LIMIT, async (t) => {
  const { store, table, browser } = await setUp(t), other = await openTab(t, browser), pairs = pairsOf(10_000);
  await table.putMany(pairs);
  assert.deepEqual((await other.table.get("k9999")).doc, { n: 9999 });
  for (const one of [store, other.store]) assert.deepEqual(pendingKeys(one), pairs.map(([key]) => key));
});
