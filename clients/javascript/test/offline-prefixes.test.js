// Stores that follow only some prefixes.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { Browser, command, Node, openNotes, until } from "./nodes.js";

const LIMIT = { timeout: 240_000 }, NOT_FOLLOWED = { code: "not_followed" };
const noise = (seed, bytes) => createHash("shake256", { outputLength: bytes / 2 }).update(seed).digest("hex");
const ENTRIES = { "a/1": { n: 1 }, "b/1": { n: 2 }, "b/large": { text: noise("", 40_000) }, "é/1": { n: 3 } };

async function start(t, entries = ENTRIES) {
  const node = await new Node("hub").start(), remote = node.client().table("notes");
  t.after(() => node.kill());
  await remote.create({ documents: true, handlerConfig: { "/n": "sum" } });
  await remote.putMany(Object.entries(entries));
  return { node, remote, browser: new Browser([node]) };
}

const storedKeys = (store) => store.database.transact("read", async (step) => {
  return (await step.rows("notes")).map(({ key }) => key);
});

async function scan(table, range) {
  const found = {};
  for await (const entry of table.scan(range)) found[entry.key] = entry.json();
  return found;
}

test("only followed keys can be used", LIMIT, async (t) => {
  const { remote, browser } = await start(t);
  const [store, table] = await openNotes(t, browser, { prefixes: ["a/"] });
  assert.deepEqual(await scan(table, { from: "a/", to: "a0" }), { "a/1": { n: 1 } });
  assert.equal((await storedKeys(store)).length, 1);
  const calls = [
    () => table.get("b/1"), () => table.put("b/1", {}), () => table.delete("b/1"), () => table.move("a/1", "b/1"),
    () => table.edit("b/1"), () => scan(table), () => scan(table, { from: "a/", to: "c" }),
    async () => table.subscribe({ prefix: "b/" }, () => {}),
  ];
  for (const call of calls) await assert.rejects(call, NOT_FOLLOWED, String(call));

  const [tab, ofTab] = await openNotes(t, browser);
  await Promise.all([tab.follow("b/"), tab.follow("é/"), tab.unfollow("a/")]);
  await remote.put("b/2", { n: 4 });
  await store.sync();
  browser.goOffline();
  for (const key of ["b/large", "é/1"]) assert.deepEqual((await ofTab.get(key)).json(), ENTRIES[key]);
  await assert.rejects(table.get("a/1"), NOT_FOLLOWED);
  assert.equal((await storedKeys(store)).includes("a/1"), false);
  await Promise.all([store.close(), tab.close()]);

  const [reloaded, again] = await openNotes(t, browser, { prefixes: ["c/"] });
  assert.deepEqual(reloaded.status().prefixes, ["b/", "c/", "é/"]);
  await reloaded.follow("b/");
  assert.deepEqual((await again.get("b/2")).json(), { n: 4 });
  await assert.rejects(again.get("c/1"), { code: "not_ready" });
  await assert.rejects(reloaded.unfollow("b/x/"), { code: "unsupported" });
});

test("reads, writes and subscriptions wait for a new prefix, and never see it empty", LIMIT, async (t) => {
  const logged = t.mock.method(console, "error", () => {});
  const { remote, browser } = await start(t), [store] = await openNotes(t, browser, { prefixes: [] });
  await store.sync();
  const [tab, table] = await openNotes(t, browser, { prefixes: ["a/", "b/"] }), seen = [];
  const view = table.view({ prefix: "b/" });
  view.subscribe((entries) => seen.push(entries.length));
  const [entry] = await Promise.all([table.get("a/1"), table.put("a/2", { v: 1 }), table.put("a/2", { v: 2 })]);
  await tab.sync();
  assert.deepEqual([entry.json(), (await remote.get("a/2")).json()], [{ n: 1 }, { v: 2 }]);
  await store.unfollow("b/");
  await tab.sync();
  await until(() => logged.mock.callCount() > 0);
  assert.equal(view.getSnapshot(), undefined);
  await store.follow("b/");
  await until(() => view.getSnapshot());
  assert.deepEqual(seen, [2, 2]);
  const [, third] = await openNotes(t, browser, { prefixes: ["empty/"] });
  assert.deepEqual(await new Promise((resolve) => third.subscribe({ prefix: "empty/" }, resolve)), []);
});

test("pending writes outside the prefixes count once, and leave the queue", LIMIT, async (t) => {
  const { remote, browser } = await start(t), [store, table] = await openNotes(t, browser, { prefixes: ["b/"] });
  const seen = await table.get("b/1");
  browser.goOffline();
  await table.save(seen, { n: 3 });
  await table.save(seen, { n: 12 });
  await table.modify("b/1", (entry) => ({ n: entry.json().n + 100 }));
  await table.move("b/large", "b/moved");
  await store.unfollow("b/");
  await remote.put("b/1", { n: 1002 });
  browser.isOffline = false;
  await store.sync();
  await until(() => store.database.queue.writes.size === 0);
  assert.deepEqual(await storedKeys(store), []);
  await store.follow("b/");
  assert.deepEqual(await scan(table, { prefix: "b/" }), { "b/1": { n: 1113 }, "b/moved": ENTRIES["b/large"] });
});

test("a restore lists only followed entries as lost, and they stay listed", LIMIT, async (t) => {
  t.mock.method(console, "warn", () => {});
  const { node, browser } = await start(t), [store, table] = await openNotes(t, browser, { prefixes: ["a/", "b/"] });
  command("backup", "backup", "--addr", node.address);
  for (const key of ["a/new", "b/new"]) await table.put(key, {});
  await store.sync();
  browser.goOffline();
  await store.unfollow("b/");
  command("restore", "backup", "--replace", "--addr", node.address);
  browser.isOffline = false;
  await store.sync();
  await store.unfollow("a/");
  await store.sync();
  assert.deepEqual([store.status().lost.map(({ key }) => key), store.status().undecided], [["a/new"], 0]);
});

test("two tabs change the prefixes at random, while keys change and the link is cut", LIMIT, async (t) => {
  const { remote, browser } = await start(t), prefixes = ["a/", "a/x/", "b/", "c/"], followed = new Set();
  const tabs = [await openNotes(t, browser, { prefixes: [] }), await openNotes(t, browser)];
  for (const prefix of prefixes) await remote.put(`${prefix}fixed`, {});
  for (let i = 0; i < 150; i++) {
    const draw = (name, n) => parseInt(noise(name + i, 4), 16) % n;
    const [store, table] = tabs[draw("tab", 2)], prefix = prefixes[draw("prefix", 4)];
    const key = prefixes[draw("of", 4)] + draw("key", 3), text = noise(key + i, draw("size", 3) ? 600 : 20_000);
    await (draw("delete", 3) ? remote.put(key, { text }) : remote.delete(key));
    if (draw("cut", 8) === 0) browser.cut();
    if (followed.delete(prefix)) await store.unfollow(prefix);
    else {
      followed.add(prefix);
      const isCopied = await store.follow(prefix, { signal: AbortSignal.timeout(draw("wait", 3) * 60) })
        .then(() => true, (error) => assert.equal(error.name, "TimeoutError"));
      if (isCopied) assert.ok((await table.get(`${prefix}fixed`)).exists);
    }
    if (i % 10 < 9) continue;
    await store.sync();
    const wanted = {};
    for (const prefix of followed) {
      const entries = await scan(remote, { prefix });
      assert.deepEqual(await scan(table, { prefix }), entries);
      Object.assign(wanted, entries);
    }
    assert.deepEqual([await storedKeys(store), store.status().lost], [Object.keys(wanted).sort(), []]);
  }
});

test("one prefix of 100 costs at most 1.2 times what it costs alone", LIMIT, async (t) => {
  const [prefix, ...others] = Array.from({ length: 100 }, (_, i) => `space/${noise(String(i), 20)}/`);
  const entriesOf = (of) => Array.from({ length: 50 }, (_, i) => [of + i, { text: noise(of + i, 4000) }]);
  const { node, remote, browser } = await start(t, Object.fromEntries(entriesOf(prefix)));
  const [whole] = await openNotes(t, browser);
  await whole.follow(prefix);
  await whole.close();
  for (const other of others) await remote.putMany(entriesOf(other).slice(0, 10));
  for (const prefixes of [[], others]) {
    const measured = new Browser([node]), [store, table] = await openNotes(t, measured, { prefixes });
    await store.sync();
    measured.bytes = 0;
    await store.follow(prefix);
    t.diagnostic(`beside ${prefixes.length} followed prefixes: ${measured.bytes} bytes; alone: ${browser.bytes}`);
    assert.ok(measured.bytes <= 1.2 * browser.bytes);
    assert.deepEqual(await scan(table, { prefix }), Object.fromEntries(entriesOf(prefix)));
  }
});
