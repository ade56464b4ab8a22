// What forms do with a browser's store: they save twice on a double click, and ask for values that are missing.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Browser, Node, openNotes } from "./nodes.js";

const { nameOfSave, RecentSaves } = await import(new URL("recent-saves.js", import.meta.resolve("kvnode")));
const LIMIT = { timeout: 60_000 };
const node = await new Node("a").start();
const remote = await node.client().table("notes").create({ handler: "json-merge", handlerConfig: { "/n": "sum" } });

/** Returns a form that shows {n: 10}, and a function that delivers its saves and reads n at the node. */
async function openForm(t, key = t.name) {
  await remote.put(key, { n: 10 });
  const browser = new Browser([node]), [store, table] = await openNotes(t, browser);
  await store.sync();
  const count = async (of = key) => {
    browser.isOffline = false;
    await store.sync();
    return (await remote.get(of)).json()?.n;
  };
  return { browser, store, table, count, seen: await table.get(key) };
}

test("a double click counts once, before and after its delivery", LIMIT, async (t) => {
  const { mock } = t.mock.method(console, "warn", () => {});
  const { browser, table, seen, count } = await openForm(t);
  browser.goOffline();
  await Promise.all([table.save(seen, { n: 11 }), table.save(seen, { n: 11 })]);
  await table.save(JSON.parse(JSON.stringify(seen)), { n: 11 });
  assert.deepEqual([(await table.get(seen.key)).json(), mock.callCount(), await count()], [{ n: 11 }, 0, 11]);
  const saved = await table.save(seen, { n: 11 });
  assert.equal(await count(), 11);
  await table.save(saved, { n: 12 });
  assert.equal(await count(), 12);
});

test("a double click counts once although another edit makes the sum what the form has shown", LIMIT, async (t) => {
  const { browser, store, table, seen, count } = await openForm(t);
  await remote.put(seen.key, { n: 9 });
  await store.sync();
  browser.goOffline();
  for (let click = 0; click < 2; click++) await table.save(seen, { n: 11 });
  assert.equal(await count(), 10);
});

test("a save that a later one has cancelled can be made again", LIMIT, async (t) => {
  const { browser, table, seen, count } = await openForm(t);
  browser.goOffline();
  const form = await table.save(await table.save(seen, { n: 11 }), { n: 10 });
  await table.save(await table.save(form, { n: 11 }), { n: 10 });
  await table.save(form, { n: 11 });
  assert.equal(await count(), 11);
});

test("two saves in a row count once if both are repeated", LIMIT, async (t) => {
  const { table, seen, count } = await openForm(t);
  for (let click = 0; click < 2; click++) {
    await table.save(await table.save(seen, { n: 10, paid: true }), { n: 11, paid: true });
    assert.equal(await count(), 11);
  }
});

test("a save that has cancelled a waiting one counts once if it is repeated", LIMIT, async (t) => {
  const { browser, table, seen, count } = await openForm(t);
  browser.goOffline();
  const form = await table.save(seen, { n: 11 });
  await table.save(form, { n: 10 });
  await remote.put(seen.key, { n: 11 });
  await count();
  await table.save(form, { n: 10 });
  assert.equal(await count(), 11);
});

test("the save of a new read is no repetition, although that has an earlier context and value", LIMIT, async (t) => {
  const { browser, table, seen, count } = await openForm(t);
  browser.goOffline();
  const add = (n) => table.modify(seen.key, (entry) => ({ n: entry.json().n + n }));
  await table.save(seen, { n: 11 });
  await table.save(await table.get(seen.key), { n: 12 });
  await add(-1);
  const form = await table.get(seen.key);
  await add(5);
  await table.save(form, { n: 12 });
  assert.equal(await count(), 17);
});

test("going back to an earlier value is a new edit", LIMIT, async (t) => {
  const { table, seen, count } = await openForm(t);
  for (const n of [11, 12, 11]) await table.save(seen, { n });
  assert.equal(await count(), 14);
});

test("other values, stores and calls of modify all count", LIMIT, async (t) => {
  const { table, seen, count } = await openForm(t), [otherStore, other] = await openNotes(t, new Browser([node]));
  await otherStore.sync();
  const seenByOther = await other.get(seen.key);
  for (const n of [11, 12]) await table.save(seen, { n });
  await other.save(seenByOther, { n: 11 });
  await otherStore.sync();
  for (let i = 0; i < 2; i++) await table.modify(seen.key, (entry) => ({ n: entry.json().n + 1 }));
  assert.equal(await count(), 16);
});

test("a save that was discarded can be made again", LIMIT, async (t) => {
  const { browser, store, table, seen, count } = await openForm(t);
  t.mock.method(console, "warn", () => {});
  browser.goOffline();
  await table.save(seen, { n: 11 });
  await remote.alter({ schema: { properties: { n: { maximum: 10 } } } });
  await assert.rejects(count());
  await store.discard(store.status().blocked[0]);
  await remote.alter({ schema: { type: "object" } });
  await remote.put(seen.key, { n: 100 });
  assert.equal(await count(), 100);
  await table.save(seen, { n: 11 });
  assert.equal(await count(), 101);
});

test("a deleted key is created again with the same value", LIMIT, async (t) => {
  const { table, count } = await openForm(t);
  for (let round = 0; round < 2; round++) {
    const absent = await table.get("again");
    for (let click = 0; click < 2; click++) await table.save(absent, { n: 1 });
    assert.equal(await count("again"), 1);
    await table.delete("again");
    assert.equal(await count("again"), undefined);
  }
});

test("a missing key or prefix does not select all entries", LIMIT, async (t) => {
  const { table } = await openForm(t);
  for (const range of [{ key: undefined }, { key: null }, { prefix: undefined }, { prefix: null }]) {
    await assert.rejects(table.scan(range).next(), TypeError);
    assert.throws(() => table.subscribe(range, () => {}), TypeError);
    assert.throws(() => table.view(range), TypeError);
  }
});

test("the recent saves are bounded", () => {
  const saves = new RecentSaves(), nameOf = (i) => nameOfSave("t", { key: "k".repeat(1000) }, Uint8Array.of(i, i >> 8));
  for (let i = 0; i < 1000; i++) saves.add(nameOf(i), i);
  assert.deepEqual([saves.get(nameOf(0)), saves.get(nameOf(999)).note], [undefined, 999]);
});
