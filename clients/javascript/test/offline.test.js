// kvnode/offline against three nodes behind round robin.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import process from "node:process";
import { test } from "node:test";
import { serialize } from "node:v8";
import { Browser, command, Node, until } from "./nodes.js";

const first = await new Node("a").start();
const nodes = [first, ...await Promise.all(["b", "c"].map((name) => new Node(name, "--join", first.route).start()))];
command("cluster", "health", "--wait=1m", "--addr", nodes[2].address);
const client = first.client();

const noise = (size, seed) => new Uint8Array(createHash("shake128", { outputLength: size }).update(String(seed)).digest());
const add = (n) => (entry) => ({ ...entry.json(), n: (entry.json()?.n ?? 0) + n });
const all = async (entries) => {
  const list = [];
  for await (const entry of entries) list.push([entry.key, entry.text()]);
  return list;
};
const lose = async (send) => {
  await (await send()).arrayBuffer();
  throw new TypeError("the answer is lost");
};

/** Refuses a transaction whose new records do not fit beside all old ones, as Chromium does. */
function withQuota(storage, quota) {
  let used = 0;
  const sizes = new Map();
  const limit = (work) => async (records) => {
    const changes = new Map();
    const put = (name, value) => {
      changes.set(name, serialize(value).length);
      records.put(name, value);
    };
    const remove = (name, to) => {
      for (const one of to ? [...sizes.keys()].filter((one) => one >= name && one < to) : [name]) changes.set(one, 0);
      records.delete(name, to);
    };
    const result = await work({ ...records, put, delete: remove });
    const added = [...changes.values()].reduce((sum, size) => sum + size, 0);
    if (added > 0 && used + added > quota) throw new DOMException("", "QuotaExceededError");
    for (const [name, size] of changes) {
      used += size - (sizes.get(name) ?? 0);
      sizes.set(name, size);
    }
    return result;
  };
  return { ...storage, transact: (mode, work) => storage.transact(mode, limit(work)) };
}

let numTables = 0;
/** Runs a test with a new table, and a browser with one open tab. */
function scenario(name, run, options = { documents: true, handlerConfig: { "/n": "sum" } }) {
  test(name, { timeout: 180_000 }, async (t) => {
    const remote = await client.table(`t${numTables++}`).create(options);
    await remote.put("k", { n: 10 });
    const browser = new Browser(nodes, { tables: [remote.name] });
    const openTab = async (from = browser, more = {}) => {
      const store = await from.open(more);
      t.after(() => store.close());
      return [store, store.table(remote.name)];
    };
    const [store, table] = await openTab();
    await store.sync();
    const reconnect = (tab = store) => {
      browser.isOffline = false;
      return tab.sync();
    };
    await run({ remote, browser, store, table, openTab, reconnect });
  });
}

scenario("a store finds its overlaps without the values of siblings", async ({ remote, table, openTab, store }) => {
  const sparing = new Browser(nodes, { tables: [remote.name], siblingValues: false });
  const [other, otherTable] = await openTab(sparing);
  for (const [key, padding] of [["small", ""], ["large", "x".repeat(20_000)]]) {
    await remote.put(key, { title: "old", padding });
    await Promise.all([store.sync(), other.sync()]);
    const seen = await otherTable.get(key);
    await table.modify(key, () => ({ title: "one", padding }));
    await store.sync();
    sparing.isOffline = true;
    await otherTable.save(seen, { title: "two", padding });
    sparing.isOffline = false;
    await other.sync();
    await store.sync();
    const [whole, hashed] = await Promise.all([table.get(key), otherTable.get(key)]);
    assert.deepEqual(whole.siblings.map((sibling) => sibling.json().title), ["one", "two"]);
    const withoutValues = whole.siblings.map(({ dot }) => [dot, null]);
    assert.deepEqual(hashed.siblings.map(({ dot, value }) => [dot, value]), withoutValues);
    assert.throws(() => hashed.siblings[0].text(), /left out/);
    assert.deepEqual([hashed.text(), hashed.overlaps], [whole.text(), ["/title"]]);
    await until(() => other.status().overlaps.some((overlap) => overlap.key === key));
  }
});

scenario("an edit that is made offline survives a reload, and merges with the cluster's", async ({ remote, browser, store, table, openTab, reconnect }) => {
  browser.goOffline();
  await table.modify("k", add(-3));
  await remote.modify("k", add(100));
  await store.close();
  const [again, reloaded] = await openTab();
  const [entry, [write]] = [await reloaded.get("k"), again.status().pending];
  assert.deepEqual([entry.json(), entry.pending], [{ n: 7 }, true]);
  assert.deepEqual([write.key, write.base.json(), write.value.json(), write.mayHaveCounted], ["k", { n: 10 }, { n: 7 }, false]);
  await reconnect(again);
  assert.deepEqual([(await reloaded.get("k")).json(), (await remote.get("k")).json(), again.status().pending], [{ n: 107 }, { n: 107 }, []]);
  await assert.rejects(remote.save(entry, { n: 1 }), "a node must refuse a device's entry");
});

scenario("two forms of a document both show at once, and an edit of their merge counts once", async ({ remote, browser, table, reconnect }) => {
  browser.goOffline();
  const seen = await table.get("k");
  const one = await table.save(seen, { n: 11, title: "t" });
  const other = await table.save(JSON.parse(JSON.stringify(seen)), { n: 12, note: "x" });
  assert.deepEqual([other.json(), (await table.get("k")).json()], [{ n: 12, note: "x" }, { n: 13, title: "t", note: "x" }]);
  await table.modify("k", add(100));
  await table.save(one, { n: 1011, title: "u" });
  const expected = { n: 1113, title: "u", note: "x" };
  assert.deepEqual((await table.get("k")).json(), expected);
  await reconnect();
  assert.deepEqual([(await table.get("k")).json(), (await remote.get("k")).json()], [expected, expected]);
});

scenario("a delete of what was merged here deletes it", async ({ remote, browser, table, reconnect }) => {
  browser.goOffline();
  const seen = await table.get("k");
  for (const n of [11, 12]) await table.save(seen, { n });
  await table.delete("k");
  await reconnect();
  assert.equal((await remote.get("k")).exists, false);
});

scenario("a view keeps unchanged entries, and follows other tabs, the cluster and expiry", async ({ remote, store, table, openTab }) => {
  const [, other] = await openTab();
  const view = other.view({ prefix: "k" }), keys = () => String(view.getSnapshot()?.map(({ key }) => key));
  assert.equal(other.view({ prefix: "k" }), view);
  const unsubscribe = view.subscribe(() => {});
  const [kept] = await until(view.getSnapshot);
  await table.put("k2", {}, { ttl: "2s" });
  await until(() => keys() === "k,k2");
  await remote.putMany([["k1", {}], ["l", {}]]);
  await until(() => keys() === "k,k1");
  assert.equal(view.getSnapshot()[0], kept);
  unsubscribe();
  await store.sync();
  assert.deepEqual(await all(table.scan({ from: "k1", reverse: true, limit: 2 })), [["l", "{}"], ["k1", "{}"]]);
});

scenario("a save keeps the expiry time that its key has on arrival", async ({ remote, browser, table, reconnect }) => {
  browser.goOffline();
  await table.save(await table.get("k"), { n: 11 });
  await remote.expire("k", "1h");
  const { expires } = await remote.get("k");
  await reconnect();
  assert.equal(Date.parse((await table.get("k")).expires), Date.parse(expires));
});

scenario("an older offline edit loses an overlap, and is told so", async ({ remote, browser, store, table, reconnect }) => {
  browser.goOffline();
  const edited = Date.now();
  await table.put("k", { n: 10, title: "old" });
  await until(() => Date.now() > edited + 1000);
  await remote.modify("k", () => ({ n: 10, title: "new" }));
  await reconnect();
  const overlap = await until(() => store.status().overlaps[0]); // the feed's node may get the report after the key
  assert.deepEqual([(await table.get("k")).json().title, overlap.key, overlap.places], ["new", "k", ["/title"]]);
  await store.dismiss(overlap);
  assert.deepEqual(store.status().overlaps, []);
});

for (const [field, places] of [["title", [["/title"]]], ["note", []]]) {
  scenario(`an overlap of titles ends before a save of the ${field} is answered`, async (context) => {
    const { remote, browser, store, table } = context, seen = await remote.get("k");
    const awaitFeed = async (marker) => {
      await remote.put(marker, {});
      await until(async () => (await table.get(marker)).exists);
    };
    const own = await table.get("k");
    await remote.save(seen, { n: 10, title: "one" });
    browser.intercept = async (path, send) => {
      if (path !== "/v1/push") return send();
      browser.intercept = (_, next) => next();
      const response = await send();
      await remote.save(seen, { n: 10, title: "two" });
      await awaitFeed("overlapping");
      await remote.modify("k", add(1));
      await awaitFeed("ended");
      return response;
    };
    await table.save(own, { n: 10, [field]: "mine" });
    await store.sync();
    assert.equal((await table.get("k")).json().title, "two");
    // The list may have come from a node that does not have the report yet. It is then fetched again.
    await until(() => store.status().overlaps.length >= places.length);
    assert.deepEqual(store.status().overlaps.map((overlap) => overlap.places), places);
  });
}

scenario("large values pass a link that cuts every response, and small edits of them travel as patches", async ({ remote, browser, store, table, openTab }) => {
  const photo = noise(700_000, 1), key = Uint8Array.of(255, 0);
  await table.put(key, photo);
  await store.sync();
  assert.deepEqual((await remote.get(key)).value, photo);
  assert.ok(browser.bytes < 800_000, `${browser.bytes} bytes: it must not come back`);

  const other = new Browser(nodes, browser.options);
  other.intercept = async (path, send) => {
    const response = await send();
    return path.endsWith("/entry") ? new Response((await response.arrayBuffer()).slice(0, 100_000), response) : response;
  };
  const [otherStore, otherTable] = await openTab(other);
  assert.deepEqual((await otherTable.get(key)).value, photo);
  other.intercept = (_, send) => send();
  browser.bytes = other.bytes = 0;
  for (const at of [5, 500_000]) {
    photo[at]++;
    await table.put(key, photo);
    await store.sync();
    await otherStore.sync();
    assert.deepEqual((await otherTable.get(key)).value, photo);
  }
  assert.ok(browser.bytes + other.bytes < 20_000, `${browser.bytes} and ${other.bytes} bytes`);
}, { handler: "lww", merge: "three-way" });

scenario("a return after a long absence costs what has changed", async ({ remote, browser, store, table, reconnect }) => {
  const documents = (seed) => Array.from({ length: 2000 }, (_, i) => [`card/${i}`, { lane: i % 5, text: noise(60, `${seed}/${i}`).join("") }]);
  // The fourth byte from the end of the opening's request asks for a comparison, as an old token would.
  const withComparison = (body) => body.with(2 + body[1] - 4, 1);
  browser.intercept = (path, send, { body }) => send(path === "/v1/feed" && { body: withComparison(body) });
  const cost = async (change) => {
    browser.goOffline();
    await until(() => !store.status().connected);
    await change();
    browser.bytes = 0;
    await reconnect();
    assert.deepEqual(await all(table.scan()), await all(remote.scan()));
    return browser.bytes;
  };
  const firstCopy = await cost(() => remote.putMany(documents(1)));
  const unchanged = await cost(() => {});
  const changed = await cost(async () => {
    await remote.putMany(documents(2).filter((_, i) => i % 20 === 0));
    await remote.delete("card/1");
  });
  console.log(`first copy: ${firstCopy} bytes; nothing changed: ${unchanged}; 100 keys changed: ${changed}`);
  assert.ok(unchanged > 1000 && unchanged < 5000 && changed < 0.6 * firstCopy);
});

scenario("a blocked write keeps its value, and is replaced together with the edits that are based on it", async ({ remote, browser, store, table, reconnect }) => {
  await assert.rejects(table.put("k", "{"), { code: "invalid_value" });
  await remote.alter({ schema: { properties: { title: { type: "string" } } } });
  const seen = await table.get("k");
  browser.goOffline();
  await table.save(seen, { n: 11, title: 1 });
  await table.save(seen, { n: 1010 });
  await table.modify("k", add(100));
  await assert.rejects(reconnect(), { code: "blocked" });
  browser.goOffline();
  const [write] = store.status().blocked;
  assert.deepEqual([write.reason, write.mayHaveCounted, write.value.json()], ["invalid_value", false, { n: 11, title: 1 }]);
  await assert.rejects(store.destroy(), { code: "pending_writes" });
  await store.replace(write, { n: 11, title: "1" });
  await reconnect();
  assert.deepEqual((await remote.get("k")).json(), { n: 1011, title: "1" });
});

const invalidSale = ({ table }) => table.modify("k", (entry) => ({ ...add(-10)(entry), title: 1 }));
const validSale = ({ table }) => table.modify("k", add(-1));
const formSale = ({ table }, form) => table.save(form, { n: 6 });
const invalidFormSale = ({ table }, form) => table.save(form, { n: 6, title: 2 });
const withValidTitle = (entry) => ({ ...entry.json(), title: "ok" });
const modifyShown = ({ table }) => table.modify("k", withValidTitle);
const replaceByShown = async ({ table, store }) => {
  await store.replace(store.status().blocked[0], withValidTitle(await table.get("k")));
};

for (const [sales, correct, n] of [
  [[invalidSale, formSale], modifyShown, -4],
  [[invalidSale, formSale], replaceByShown, -4],
  [[invalidSale, formSale, validSale], modifyShown, -5],
  [[invalidSale, invalidFormSale], modifyShown, -4],
  [[validSale, invalidFormSale], modifyShown, 5],
  [[validSale, invalidFormSale], replaceByShown, 5],
  [[validSale, invalidFormSale, validSale], modifyShown, 4],
]) {
  scenario(`each sale counts once: ${[...sales, correct].map(({ name }) => name).join(", ")}`, async (tab) => {
    const { remote, browser, table, reconnect } = tab, form = await table.get("k");
    browser.goOffline();
    await remote.alter({ schema: { properties: { title: { type: "string" } } } });
    for (const sell of sales) await sell(tab, form);
    for (let round = 0; await reconnect().catch(({ code }) => code) === "blocked"; round++) {
      assert.ok(round < 2, "the key stays blocked");
      await correct(tab);
    }
    assert.deepEqual((await remote.get("k")).json(), { n, title: "ok" });
  });
}

for (const isKnown of [true, false]) {
  scenario(`a correction or a delete ${isKnown ? "after" : "before"} the refusal takes the place of a refused value`, async ({ remote, browser, store, table, openTab, reconnect }) => {
    await remote.put("gone", { n: 1 });
    await remote.alter({ schema: { properties: { title: { type: "string" } } } });
    await store.sync();
    browser.goOffline();
    const invalid = await table.save(await table.get("k"), { n: 11, title: 1 });
    for (const key of ["gone", "new", "never"]) await table.put(key, { title: 1 });
    if (isKnown) await assert.rejects(reconnect(), { code: "blocked" });
    browser.goOffline();
    const [, other] = await openTab(); // whose edits are not combined with the waiting ones
    const corrected = await other.save(invalid, { n: 12, title: "1" });
    await table.save(invalid, { n: 111, title: "1" });
    await other.save(corrected, { n: 1012, title: "1" });
    await other.put("new", { title: "1" });
    for (const key of ["gone", "never"]) await other.delete(key);
    assert.deepEqual(store.status().blocked.filter(({ key }) => key === "k"), []);
    await remote.modify("k", add(10_000));
    await reconnect();
    const values = (await all(remote.scan())).map(([key, text]) => [key, JSON.parse(text)]);
    assert.deepEqual(values, [["k", { n: 11_112, title: "1" }], ["new", { title: "1" }]]);
  });
}

scenario("a form cannot save from a write that was discarded or replaced", async ({ remote, browser, store, table, openTab, reconnect }) => {
  await remote.alter({ schema: { properties: { title: { type: "string" } } } });
  const [, other] = await openTab();
  const refuse = async (seen, title) => {
    const saved = await table.save(seen, { n: 11, title, note: "plum" });
    await assert.rejects(reconnect(), { code: "blocked" });
    return saved;
  };
  const assertStale = async (seen) => {
    for (const value of [seen.json(), { n: 12, title: "", note: "plum" }]) {
      await assert.rejects(other.save(JSON.parse(JSON.stringify(seen)), value), { code: "stale_context", message: /get the key again/ });
    }
  };
  const first = await refuse(await table.get("k"), 1), second = await refuse(first, 2);
  await store.discard(store.status().blocked[0]);
  for (const seen of [first, second]) await assertStale(seen);

  const third = await refuse(await table.get("k"), 3);
  browser.goOffline();
  const replaced = await store.replace(store.status().blocked[0], { n: 20, title: "3" });
  await assertStale(third);
  await table.save(replaced, { ...replaced.json(), n: 21 });
  await reconnect();
  assert.deepEqual((await remote.get("k")).json(), { n: 21, title: "3" });
});

scenario("a large write may have counted only once it is pushed", async ({ browser, store, table }) => {
  const seen = new Set();
  browser.intercept = async (path, send) => {
    if (!path.startsWith("/v1/push")) return send();
    const response = await send();
    seen.add(`${path} ${store.status().pending[0].mayHaveCounted}`);
    return response;
  };
  await table.put("k", { photo: noise(50_000, 1).join() });
  await store.sync();
  assert.deepEqual([...seen], ["/v1/push/parts false", "/v1/push true"]);
});

scenario("a refused write that may have counted is not combined with its correction", async ({ remote, browser, store, table }) => {
  await remote.alter({ schema: { properties: { title: { type: "string" } } } });
  let numPushes = 0;
  browser.intercept = (path, send) => path === "/v1/push" && ++numPushes === 1 ? lose(send) : send();
  await table.put("k", { title: 1 });
  await assert.rejects(store.sync(), { code: "blocked" });
  await table.put("k", { title: "1" });
  assert.deepEqual(store.status().pending.map(({ mayHaveCounted }) => mayHaveCounted), [true, false]);
});

scenario("a table that is created again blocks old writes until it accepts them", async ({ remote, browser, table, reconnect }) => {
  browser.goOffline();
  await table.modify("k", add(1));
  await remote.drop();
  await remote.create({ documents: true, handlerConfig: { "/n": "sum" } });
  await remote.put("k", { n: 50 });
  await assert.rejects(reconnect(), { details: { reason: "table_replaced" }, message: /, or discard the write$/ });
  await remote.alter({ acceptOldWrites: true });
  await until(() => reconnect().then(() => true, () => false));
  assert.deepEqual((await table.get("k")).json(), { n: 51 });
});

scenario("a copied profile does not repeat a write that its original has delivered", async ({ remote, browser, store, table, openTab, reconnect }) => {
  browser.goOffline();
  await table.modify("k", add(1));
  const clone = new Browser(nodes, browser.options), name = "kvnode http://localhost ";
  const read = async (records) => [await records.get("meta"), await records.range("q", "r")];
  const [meta, queued] = await (await browser.profile.storage(name)).transact("read", read);
  await (await clone.profile.storage(name)).transact("write", async (records) => {
    records.put("meta", { ...meta, issuer: "clone", tables: new Map() });
    for (const record of queued) records.put(`q${record[0]}`, record);
  });
  await reconnect();
  for (let i = 0; i < 2; i++) await table.modify("k", add(10)).then(() => store.sync());
  // Once the first receipt has been dropped, only the mark is left of that write.
  const [cloned, clonedTable] = await openTab(clone);
  await cloned.sync().catch(() => cloned.discard(cloned.status().blocked[0]));
  await clonedTable.modify("k", add(100));
  await cloned.sync().catch(async () => {
    await cloned.retry(cloned.status().blocked[0]);
    await cloned.sync();
  });
  assert.deepEqual((await remote.get("k")).json(), { n: 131 });
});

scenario("a full storage fails the save, and a destroyed store closes in every tab", async ({ remote, browser, store, openTab }) => {
  let isFull = false;
  const storage = async (name) => {
    const real = await browser.profile.storage(name);
    const failing = (mode, work) => async (records) => {
      const result = await work(records);
      if (isFull && mode !== "read") throw new DOMException("", "QuotaExceededError");
      return result;
    };
    return { ...real, transact: (mode, work) => real.transact(mode, failing(mode, work)) };
  };
  const [other, table] = await openTab(browser, { storage });
  isFull = true;
  await assert.rejects(table.modify("k", add(1)), { code: "overloaded", details: { cause: "disk_full" } });
  isFull = false;
  await table.modify("k", add(100));
  await other.sync();
  assert.deepEqual((await remote.get("k")).json(), { n: 110 });
  await store.destroy();
  await until(() => other.status().closed);
  await assert.rejects(table.get("k"), { code: "closed" });
});

for (const size of [2000, 100_000]) {
  scenario(`writes of ${size} bytes that have filled the storage are delivered, and copied`, async ({ remote, browser, store, openTab, reconnect }) => {
    await store.close();
    const [full, table] = await openTab(browser, { storage: async (name) => withQuota(await browser.profile.storage(name), 1_200_000) });
    browser.goOffline();
    const value = ["x".repeat(size)];
    let saved = 0;
    await assert.rejects(async () => {
      for (; ; saved++) await table.put(`new/${saved}`, value);
    }, { code: "overloaded", details: { cause: "disk_full" } });
    assert.ok(saved > 3);
    await reconnect(full);
    assert.equal(await remote.count({ prefix: "new/" }), saved);
    assert.equal((await all(table.scan({ prefix: "new/" }))).length, saved);
  });
}

scenario("a write is delivered although the copy no longer fits", async ({ remote, browser, store, openTab }) => {
  await store.close();
  const [full, table] = await openTab(browser, { storage: async (name) => withQuota(await browser.profile.storage(name), 400_000) });
  browser.goOffline();
  await table.modify("k", add(1));
  await remote.putMany(Array.from({ length: 500 }, (_, i) => [`new/${i}`, ["x".repeat(1000)]]));
  browser.isOffline = false;
  await until(() => full.status().pending.length === 0 && full.status().error?.code === "overloaded");
  assert.deepEqual((await remote.get("k")).json(), { n: 11 });
});

scenario("a leader that wakes after another has taken over stores nothing", async ({ remote, browser, store, table }) => {
  const storage = await browser.profile.storage("kvnode http://localhost ");
  const takeOver = async (records) => {
    const meta = await records.get("meta");
    records.put("meta", { ...meta, leader: meta.leader + 1 });
  };
  let numPushes = 0;
  browser.intercept = async (path, send) => {
    const response = await send();
    if (path === "/v1/push" && ++numPushes === 1) await storage.transact("write", takeOver);
    return response;
  };
  await table.modify("k", add(1));
  await store.sync();
  assert.deepEqual([numPushes, (await remote.get("k")).json()], [2, { n: 11 }]);
});

for (const seed of (process.env.SEEDS ?? "1 2").split(" ")) {
  scenario(`every edit counts once through lost answers, reloads and a killed node (seed ${seed})`, async ({ remote, browser, store, openTab }) => {
    let draws = 0;
    const random = (n) => new DataView(noise(4, `${seed}/${draws++}`).buffer).getUint32(0) % n;
    const browsers = [browser, new Browser(nodes, browser.options)], keys = ["k", "l", "m"], expected = { k: 10, l: 0, m: 0 };
    await store.close();
    const tabs = await Promise.all([0, 0, 1].map(async (i) => ({ browser: browsers[i], opened: await openTab(browsers[i]), forms: [] })));
    for (const { opened } of tabs) await opened[0].sync();
    let numPushes = 0;
    for (const one of browsers) one.intercept = (path, send) => path === "/v1/push" && ++numPushes % 4 === 0 ? lose(send) : send();

    for (let i = 0; i < 400; i++) {
      const tab = tabs[random(3)], [tabStore, table] = tab.opened, key = keys[random(3)], n = 1 + random(1000), action = random(40);
      if (i === 150) await nodes[1].kill();
      if (i === 250) await nodes[1].start();
      if (action < 12) await table.modify(key, add(n)).then(() => { expected[key] += n; });
      else if (action < 17) tab.forms[random(4)] = await table.get(key);
      else if (action < 32) {
        const at = random(4), seen = tab.forms[at] ?? await table.get(key), saved = await table.save(seen, add(n)(seen));
        expected[seen.key] += n;
        if (random(4) > 0) tab.forms[at] = saved;
      } else if (action < 33) tab.browser.goOffline();
      else if (action < 34) tab.browser.cut();
      else if (action < 36) tab.opened = await tabStore.close().then(() => openTab(tab.browser));
      else if (action < 37) await remote.modify(key, add(n)).then(() => { expected[key] += n; });
      else {
        tab.browser.isOffline = false;
        await tabStore.sync({ signal: AbortSignal.timeout(500) }).catch((error) => assert.equal(error.name, "TimeoutError"));
      }
    }
    assert.ok(numPushes > 20, `${numPushes} pushes`);
    for (const one of browsers) Object.assign(one, { isOffline: false, intercept: (_, send) => send() });
    for (const { opened } of [...tabs, ...tabs]) await opened[0].sync();
    for (const table of [remote, ...tabs.map(({ opened }) => opened[1])]) {
      assert.deepEqual(Object.fromEntries((await all(table.scan())).map(([key, text]) => [key, JSON.parse(text).n])), expected);
    }
  });
}
