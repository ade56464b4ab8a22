// kvnode/offline in an application: tabs with different logins, new rights and tables, a logout, and failing handlers.

import assert from "node:assert/strict";
import { test } from "node:test";
import { open } from "kvnode/offline";
import { Browser, command, Node, until } from "./nodes.js";

const LIMIT = { timeout: 120_000 }, USERS = ["--users", "users.yaml"];
const root = command("user", "add", "root", "--admin", "*", "--token", ...USERS);
command("user", "issuer", "add", "dev", "--dev", "--write", "*:team/{teams}/", ...USERS);
const [anna, annaInBoth, ben] = [["anna", 1], ["anna", 1, 2], ["ben", 1]].map(([name, ...teams]) => {
  return command("user", "issuer", "sign", "dev", name, "--claims", JSON.stringify({ teams }), ...USERS);
});
const node = await new Node("a", ...USERS).start(), client = node.client({ token: root });
const remote = await client.table("notes").create({ documents: true });
await client.table("texts").create({ handler: "text-merge" });
await remote.put("team/1/k", { n: 1 });

async function openTab(t, browser, options) {
  const store = await browser.open({ tables: ["notes"], token: anna, ...options });
  t.after(() => store.close());
  return [store, store.table("notes")];
}

test("a leading tab that cannot log in gives way to one that can", LIMIT, async (t) => {
  for (const failing of [() => "expired", () => ben, () => Promise.reject(new TypeError("no session"))]) {
    let token = () => anna;
    const browser = new Browser([node]), [leader, table] = await openTab(t, browser, { token: () => token() });
    await leader.sync();
    token = failing;
    await table.put("team/1/tabs", [String(failing)]);
    await until(() => leader.status().error);
    const [other] = await openTab(t, browser), errors = new Set();
    other.subscribe(({ error }) => errors.add(error));
    await other.sync();
    assert.deepEqual([(await remote.get("team/1/tabs")).json(), ...errors], [[String(failing)], null]);
  }
});

test("if no tab can log in, all say so until one can", LIMIT, async (t) => {
  let token = "expired";
  const browser = new Browser([node]), [leader] = await openTab(t, browser, { token });
  const [other] = await openTab(t, browser, { token: () => token });
  await until(() => [leader, other].every((store) => store.status().error?.code === "unauthenticated"));
  token = anna;
  await other.sync();
});

for (const leads of [true, false]) {
  test(`a token's new prefix can be written at once, and in order (the tab leads: ${leads})`, LIMIT, async (t) => {
    let token = anna, n = 0, isSaved = false;
    const browser = new Browser([node]), key = `team/2/${leads}`;
    if (!leads) await openTab(t, browser);
    const [store, table] = await openTab(t, browser, { token: () => token });
    await assert.rejects(table.put(key, {}), { code: "forbidden" });
    token = annaInBoth;
    const puts = [table.put(key, [n]).finally(() => { isSaved = true; })];
    await until(() => isSaved || void puts.push(table.put(key, [++n])));
    await Promise.all(puts);
    await store.sync();
    assert.deepEqual((await remote.get(key)).json(), [n]);
  });
}

test("a putMany that waits for a new prefix is not overtaken in its other keys", LIMIT, async (t) => {
  let token = anna;
  const [store, table] = await openTab(t, new Browser([node]), { token: () => token });
  const pairs = ["team/1/first", "team/2/batch", "team/1/last"].map((key) => [key, ["batch"]]);
  await assert.rejects(table.putMany(pairs), { code: "forbidden" });
  assert.equal((await table.get("team/1/first")).exists, false);
  token = annaInBoth;
  await Promise.all([table.putMany(pairs), table.put("team/1/first", ["put"]), table.put("team/1/last", ["put"])]);
  await store.sync();
  const values = await Promise.all(pairs.map(async ([key]) => (await remote.get(key)).json()));
  assert.deepEqual(values, [["put"], ["batch"], ["put"]]);
});

test("a version that adds a table shows the others offline", LIMIT, async (t) => {
  const browser = new Browser([node]), [old] = await openTab(t, browser);
  await old.sync();
  await old.close();
  browser.goOffline();
  const [store, table] = await openTab(t, browser, { tables: ["notes", "texts"] });
  await until(() => store.status().error);
  assert.equal(store.status().ready, true);
  assert.deepEqual(store.status().copying, [{ table: "texts", bytes: 0, fraction: 0 }]);
  assert.deepEqual((await table.get("team/1/k")).json(), { n: 1 });
  await assert.rejects(store.table("texts").get("team/1/k"), { code: "not_ready" });
  browser.isOffline = false;
  await store.sync();
  assert.equal((await store.table("texts").get("team/1/k")).exists, false);
});

test("a logout empties the views, editors and status of every tab", LIMIT, async (t) => {
  const browser = new Browser([node]), tabs = [await openTab(t, browser), await openTab(t, browser)];
  await tabs[0][0].sync();
  browser.goOffline();
  await tabs[0][1].put("team/1/k", ["secret"]);
  const editors = await Promise.all(tabs.map(([, table]) => table.edit("team/1/k", { onError() {} }))), shown = [];
  tabs.forEach(([, table], i) => table.subscribe({}, (entries) => { shown[i] = entries; }));
  await until(() => shown[0] && shown[1]);
  await tabs[0][0].destroy({ force: true });
  await until(() => tabs[1][0].status().closed);
  await tabs[1][0].destroy();
  assert.deepEqual([...shown, ...tabs.map(([store]) => store.status().pending)].flat(), []);
  assert.deepEqual(editors.map(({ value }) => value), [null, null]);
});

test("a store that is closed can still be destroyed", LIMIT, async (t) => {
  const browser = new Browser([node]), [store] = await openTab(t, browser);
  await store.sync();
  await store.close();
  await store.destroy();
  const storage = await browser.profile.storage("kvnode http://localhost ");
  assert.deepEqual(await storage.transact("read", (records) => records.range("", "~")), []);
});

test("the package's handlers are the very modules that the nodes run", LIMIT, async (t) => {
  const [store] = await openTab(t, new Browser([node]), { tables: ["notes", "texts"] });
  await until(() => store.handlers.size === 2);
  for (const { copy } of store.database.meta.tables.values()) {
    assert.equal(store.handlers.get(copy.handler).hash, copy.handlerHash);
  }
});

test("a handler that does not load is reported once", LIMIT, async (t) => {
  const { mock } = t.mock.method(console, "warn", () => {}), browser = new Browser([node]);
  const [store] = await openTab(t, browser, { handlers: { "json-merge": new TextEncoder().encode("<html>") } });
  await store.sync();
  browser.cut();
  await store.sync();
  assert.deepEqual([store.status().warnings.map(({ code }) => code), mock.callCount()], [["handler_missing"], 1]);
});

test("a subscription that cannot read says so, and recovers", LIMIT, async (t) => {
  const { mock } = t.mock.method(console, "error", () => {}), [store, table] = await openTab(t, new Browser([node]));
  await store.sync();
  t.mock.method(store.database, "transact", () => Promise.reject(new Error("disk")), { times: 1 });
  await new Promise((resolve) => table.subscribe({}, resolve));
  assert.deepEqual(mock.calls.map((call) => call.arguments[1].message), ["disk"]);
});

test("on a server, open says where to call it", async () => {
  for (const locks of [undefined, new Browser([]).profile.locks]) {
    await assert.rejects(open({ url: node.url, tables: ["notes"], locks }), /only in a browser/);
  }
});

test("with storage alone, the locks of Node.js elect a leader, and the next one when it closes", LIMIT, async (t) => {
  const browser = new Browser([node], { locks: undefined }), [leader] = await openTab(t, browser);
  await leader.sync();
  const [store, table] = await openTab(t, browser), { held, pending } = await navigator.locks.query();
  assert.deepEqual([held.length, pending.length], [1, 1]);
  await leader.close();
  await table.put("team/1/locks", { n: 1 });
  await store.sync();
  assert.deepEqual((await remote.get("team/1/locks")).json(), { n: 1 });
});
