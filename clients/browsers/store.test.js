// What happens to pending writes when a form is old, the storage fails, or the cluster changes its mind.

/* global store, docs */

import assert from "node:assert/strict";
import test, { after } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { killAll } from "../../internal/server/console/test/nodes.js";
import { Browser, eventually, expectIn, isFirefox } from "./browser.js";
import { Network, openStore, startCluster } from "./cluster.js";
import { startSite } from "./site.js";

const QUOTA_BYTES = 4 << 20;
const site = await startSite();
const [node] = await startCluster(site, ["a"]);
const browser = new Browser({ "dom.quotaManager.temporaryStorage.fixedLimit": QUOTA_BYTES >> 10 });
after(() => browser.close().finally(killAll));
if (!isFirefox) {
  const session = await (await browser.open(site.url)).createCDPSession();
  await session.send("Storage.overrideQuotaForOrigin", { origin: site.url, quotaSize: QUOTA_BYTES });
}

/** Gives a test its own table, user and tab, which has a copy of the values and is offline. */
async function setUp(t, name, values) {
  const table = await node.client.table(name).create({ documents: true, handlerConfig: { "/n": "sum" } });
  await table.putMany(Object.entries(values));
  const network = await Network.start(node.url);
  const newTab = async () => {
    const page = await browser.open(site.url);
    t.after(() => page.close());
    await openStore(page, network.url, name, name);
    return page;
  };
  const page = await newTab();
  await page.evaluate(() => store.sync());
  network.cut();
  const reopen = async () => {
    await page.reload();
    await openStore(page, network.url, name, name);
  };
  const expectInCluster = (key, value) => eventually(async () => assert.deepEqual((await table.get(key)).json(), value));
  return { table, network, page, newTab, reopen, expectInCluster };
}

// These run in the page.
const read = async (key) => docs.get(key).then((entry) => entry.json(), (error) => error.code);
const increment = (key) => docs.modify(key, (entry) => ({ ...entry.json(), n: entry.json().n + 1 }));
const numPending = () => store.status().pending.length;
const blocked = () => store.status().blocked.map(({ key, reason, base, value, mayHaveCounted }) =>
  ({ key, reason, base: base.json(), value: value.json(), mayHaveCounted }));
const trySync = () => store.sync({ signal: AbortSignal.timeout(60_000) }).catch((error) => {
  if (error.code !== "blocked") throw error;
});

test("two forms of one document, saved offline, both show at once and both count", async (t) => {
  const key = "team/all/k";
  const { table, network, page, newTab, reopen, expectInCluster } = await setUp(t, "forms", { [key]: { a: "", b: "", n: 10 } });
  const other = await newTab();
  for (const tab of [page, other]) await tab.evaluate(async (key) => void (globalThis.form = await docs.get(key)), key);
  const save = async (change) => {
    await docs.save(globalThis.form, { ...globalThis.form.json(), ...change });
    return (await docs.get(globalThis.form.key)).json();
  };
  await page.evaluate(save, { a: "first", n: 11 });
  assert.deepEqual(await other.evaluate(save, { b: "second", n: 12 }), { a: "first", b: "second", n: 13 });
  await reopen();
  assert.deepEqual(await page.evaluate(read, key), { a: "first", b: "second", n: 13 });
  await page.evaluate(increment, key); // an edit of the browser's own merge

  await table.modify(key, (entry) => ({ ...entry.json(), n: 110 }));
  network.heal();
  await page.evaluate(trySync);
  await expectIn(page, numPending, 0);
  await expectInCluster(key, { a: "first", b: "second", n: 114 });
  for (const tab of [page, other]) await expectIn(tab, read, { a: "first", b: "second", n: 114 }, key);
});

test("a revoked prefix blocks its writes, which keep their values, and others go on", async (t) => {
  const shared = "team/all/k", own = "user/revoked/k";
  const { network, page, expectInCluster } = await setUp(t, "revoked", { [shared]: { n: 1 }, "team/all/other": {}, [own]: { n: 1 } });
  for (const key of [shared, own]) await page.evaluate(increment, key);
  site.logins.revoked = { teams: [] };
  network.heal();
  await page.evaluate(trySync);
  await expectInCluster(own, { n: 2 });
  await expectIn(page, blocked, [{ key: shared, reason: "forbidden", base: { n: 1 }, value: { n: 2 }, mayHaveCounted: false }]);
  await expectIn(page, read, "forbidden", "team/all/other");
  await page.evaluate(() => store.discard(store.status().blocked[0]));
  await expectIn(page, read, "forbidden", shared);
  await expectIn(page, numPending, 0);
  await expectInCluster(shared, { n: 1 });
});

test("a changed schema blocks a write, which the application can replace", async (t) => {
  const key = "team/all/k";
  const { table, network, page, reopen, expectInCluster } = await setUp(t, "schema", { [key]: { n: 1 } });
  await page.evaluate((key) => docs.modify(key, () => ({ n: 2, title: 7 })), key);
  await table.alter({ schema: { properties: { title: { type: "string" } } } });
  network.heal();
  await page.evaluate(trySync);
  const refused = [{ key, reason: "invalid_value", base: { n: 1 }, value: { n: 2, title: 7 }, mayHaveCounted: false }];
  await expectIn(page, blocked, refused);
  await reopen();
  await expectIn(page, blocked, refused);
  assert.match(await page.evaluate(() => store.status().blocked[0].message), /\/title/);
  await page.evaluate(() => store.replace(store.status().blocked[0], { n: 2, title: "7" }));
  await expectIn(page, numPending, 0);
  await expectInCluster(key, { n: 2, title: "7" });
});

test("a logout is refused while writes are pending, unless it is forced", async (t) => {
  const key = "team/all/k";
  const { network, page, newTab, reopen, expectInCluster } = await setUp(t, "logout", { [key]: { n: 1 } });
  const other = await newTab();
  await other.evaluate(increment, key);
  assert.equal(await page.evaluate(() => store.destroy().catch((error) => error.code)), "pending_writes");
  assert.deepEqual(await page.evaluate(read, key), { n: 2 });

  await page.evaluate(() => store.destroy({ force: true }));
  await expectIn(other, () => store.status().closed, true);
  await expectIn(page, async () => (await globalThis.indexedDB.databases()).filter(({ name }) => name.includes("logout")), []);
  network.heal();
  await reopen();
  await page.evaluate(() => store.sync());
  assert.deepEqual(await page.evaluate(read, key), { n: 1 });
  await expectInCluster(key, { n: 1 });
});

test("cleared storage loses only what was not delivered, and an open tab does not pretend to save", async (t) => {
  const key = "team/all/k";
  const { network, page, reopen, expectInCluster } = await setUp(t, "cleared", { [key]: { n: 0 } });
  network.heal();
  await page.evaluate(increment, key);
  await page.evaluate(() => store.sync());
  network.cut();
  await page.evaluate(increment, key);
  assert.equal(await page.evaluate(numPending), 1);

  await page.evaluate(async () => void await fetch("/clear"));
  await expectIn(page, () => store.status().closed, true);
  await assert.rejects(page.evaluate(increment, key));
  network.heal();
  await reopen();
  assert.deepEqual(await page.evaluate(read, key), { n: 1 });
  await page.evaluate(increment, key); // the receipt of the old device's first write must not swallow it
  await page.evaluate(() => store.sync());
  await expectInCluster(key, { n: 2 });
});

test("a visible tab takes over from a hidden leader, which later sees its edits", async (t) => {
  const key = "team/all/k";
  const { network, page, newTab, expectInCluster } = await setUp(t, "hidden", { [key]: { n: 0 } });
  const other = await newTab();
  await page.evaluate(increment, key);
  // Headless windows are always visible. Chromium can also freeze one.
  await page.evaluate(() => void Object.defineProperty(globalThis.document, "visibilityState", { value: "hidden" }));
  const session = isFirefox ? undefined : await page.createCDPSession();
  await session?.send("Page.setWebLifecycleState", { state: "frozen" });
  await other.evaluate(() => void (globalThis.lastRequestAt = 0));
  await expectIn(other, () => globalThis.lastRequestAt > 0, true);

  network.heal();
  // Chromium ends a frozen tab's transaction only after a minute.
  await Promise.race([other.evaluate(increment, key), sleep(45_000, null, { ref: false }).then(() => assert.fail("the frozen tab holds up the save"))]);
  await other.evaluate(trySync);
  await expectInCluster(key, { n: 2 });
  await session?.send("Page.setWebLifecycleState", { state: "active" });
  await expectIn(page, read, { n: 2 }, key);
  await page.evaluate(increment, key);
  await expectInCluster(key, { n: 3 });
});

test("a proxy that passes on only complete answers", async (t) => {
  const key = "team/all/k";
  const { table, network, page, expectInCluster } = await setUp(t, "scanned", { [key]: { n: 0 } });
  network.holdsAnswers = true;
  network.heal();
  await page.evaluate(increment, key);
  await page.evaluate(trySync);
  await expectInCluster(key, { n: 1 });
  await table.put(key, { n: 5 });
  await expectIn(page, read, { n: 5 }, key);
});

test("a lost connection to IndexedDB is opened again", async (t) => {
  const key = "team/all/k";
  const { network, page, expectInCluster } = await setUp(t, "lost", { [key]: { n: 0 } });
  const loseConnection = (isLikeSafari) => {
    const { prototype } = globalThis.IDBDatabase, { transaction } = prototype;
    prototype.transaction = function (...args) {
      prototype.transaction = transaction;
      this.close();
      if (isLikeSafari) this.transaction = () => { throw new DOMException("the connection is lost", "UnknownError"); };
      return this.transaction(...args);
    };
  };
  for (const isLikeSafari of [false, true]) {
    await page.evaluate(loseConnection, isLikeSafari);
    await page.evaluate(increment, key);
  }
  network.heal();
  await page.evaluate(trySync);
  await expectInCluster(key, { n: 2 });
});

test("the store, its tables, entries and editors work inside Vue's ref", async (t) => {
  const key = "team/all/k", { page } = await setUp(t, "vue", { [key]: { n: 0 } });
  await page.evaluate(async (key) => {
    const { ref } = await import("/node_modules/vue/dist/vue.runtime.esm-browser.prod.js");
    const table = ref(ref(store).value.table("vue")).value;
    await table.save(ref(await table.get(key)).value, ref({ n: 1 }).value);
    const editor = ref(await table.edit(key)).value;
    editor.change((value) => value.n++);
    await editor.close();
    await new Promise(ref(table.view()).value.subscribe);
  }, key);
  assert.deepEqual(await page.evaluate(read, key), { n: 2 });
});

// It comes last, because the quota is that of the whole site.
test("a full quota fails the save, and the earlier ones are delivered", async (t) => {
  const { table, network, page } = await setUp(t, "quota", { "user/quota/first": {} });
  const { saved, code } = await page.evaluate(async () => {
    const noise = () => btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(60_000))));
    for (let saved = 0; saved < 100; saved++) {
      try {
        await docs.save(await docs.get(`user/quota/k${saved}`), [noise(), noise(), noise()]);
      } catch (error) {
        return { saved, code: `${error.code}: ${error.details?.cause}` };
      }
    }
    return { code: "the storage never fills" };
  });
  assert.equal(code, "overloaded: disk_full");
  assert.ok(saved > 0);
  assert.equal(await page.evaluate(numPending), saved);
  assert.equal(await page.evaluate(read, `user/quota/k${saved}`), null);
  network.heal();
  await page.evaluate(trySync);
  await expectIn(page, numPending, 0);
  assert.equal(await table.count({ prefix: "user/quota/k" }), saved);
  await expectIn(page, async () => (await Array.fromAsync(docs.scan({ prefix: "user/quota/k" }))).length, saved);
});
