// Records that change hands while their holders are offline.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Browser, command, directory, Node, until } from "./nodes.js";

const LIMIT = { timeout: 240_000 }, USERS = ["--users", "users.yaml"], LATER = "2999-01-01T00:00:00Z";
const root = command("user", "add", "root", "--admin", "*", "--token", ...USERS);
command("user", "issuer", "add", "dev", "--dev", "--held", "orders:co/acme/", "--held-with", "photos", ...USERS);
const node = await new Node("a", ...USERS).start(), admin = node.client({ token: root });
const photos = await admin.table("photos").create({ copies: 1 });
const office = await admin.table("orders").create({ documents: true, handlerConfig: { "/parts": "sum" } });

async function logIn(t, name) {
  const token = command("user", "issuer", "sign", "dev", name, ...USERS);
  const browser = new Browser([node], { token, tables: ["orders"] }), store = await browser.open();
  t.after(() => store.close());
  await store.sync();
  const orders = store.table("orders");
  const keys = async () => (await Array.fromAsync(orders.scan())).map(({ key }) => key).join();
  const awaitKeys = (...wanted) => until(async () => await keys() === wanted.join());
  return { browser, store, orders, keys, awaitKeys, user: `dev:${name}` };
}

const setHolders = (key, holders) => office.modify(key, (entry) => ({ ...entry.json(), holders }));
const addParts = (n) => (entry) => ({ ...entry.json(), parts: entry.json().parts + n });

function assertSettled({ store }) {
  const { pending, blocked, lost } = store.status();
  assert.deepEqual({ pending, blocked, lost }, { pending: [], blocked: [], lost: [] });
}

test("a former holder's edits and photos arrive once, and the record leaves her device", LIMIT, async (t) => {
  const anna = await logIn(t, "anna"), ben = await logIn(t, "ben"), key = "co/acme/1/";
  assert.equal(await anna.keys(), "");
  await office.put(key, { holders: { [anna.user]: true }, parts: 10 });
  await anna.awaitKeys(key);
  const { held } = await node.client({ token: anna.browser.options.token }).whoami();
  const ofOrders = { table: "orders", prefix: "co/acme/", records: 1 };
  assert.deepEqual(held, [ofOrders, { ...ofOrders, table: "photos", with: true }]);

  anna.browser.goOffline();
  for (const n of [1, 2]) await anna.orders.modify(key, addParts(n));
  await anna.orders.put(`${key}note`, { text: "done" });
  await anna.store.attachments("photos").put(`${key}photo`, new Blob([new Uint8Array(5000)]));
  await setHolders(key, { [anna.user]: LATER, [ben.user]: true });
  await ben.awaitKeys(key);
  await ben.orders.modify(key, addParts(100));
  await ben.store.sync();

  const lost = new Set();
  anna.browser.intercept = async (path, send, { method }) => {
    const isFirstWrite = (path === "/v1/push" || method === "PUT") && !lost.has(path);
    if (!isFirstWrite) return send();
    await (await send()).arrayBuffer();
    lost.add(path);
    throw new TypeError("the answer is lost");
  };
  anna.browser.isOffline = false;
  await anna.store.sync();
  assert.equal(lost.size, 2);
  assert.deepEqual((await office.get(key)).json(), { holders: { [anna.user]: LATER, [ben.user]: true }, parts: 113 });
  assert.equal((await photos.get(`${key}photo`)).value.length, 5000);
  await anna.awaitKeys();
  assertSettled(anna);
  await ben.awaitKeys(key, `${key}note`);
});

test("a former holder's repeated upload does not bring a removed photo back", LIMIT, async (t) => {
  const gina = await logIn(t, "gina"), key = "co/acme/6/";
  await office.put(key, { holders: { [gina.user]: true } });
  await gina.awaitKeys(key);
  await setHolders(key, { [gina.user]: LATER });
  await gina.awaitKeys();
  for (const removal of ["delete", "erase"]) {
    gina.browser.intercept = async (_, send, { method }) => {
      if (method !== "PUT") return send();
      gina.browser.intercept = (_, next) => next();
      assert.ok((await send()).ok);
      await photos[removal](key + removal);
      throw new TypeError("the answer is lost");
    };
    await gina.store.attachments("photos").put(key + removal, new Blob([new Uint8Array(5000)]));
    await assert.rejects(gina.store.sync(), { details: { reason: "diverged" } });
    assert.equal((await photos.get(key + removal)).exists, false);
    await gina.store.discard(gina.store.status().blocked[0]);
  }
  assertSettled(gina);
});

test("an open form can still save after its record has changed hands", LIMIT, async (t) => {
  const carl = await logIn(t, "carl"), key = "co/acme/2/";
  await office.put(key, { holders: { [carl.user]: true }, parts: 10, title: "Boiler" });
  await carl.awaitKeys(key);
  let form = await carl.orders.get(key);
  await office.modify(key, (entry) => ({ ...addParts(100)(entry), holders: { [carl.user]: LATER } }));
  await carl.awaitKeys();
  for (const n of [1, 2]) {
    form = await carl.orders.save(form, addParts(n)(form));
    await carl.store.sync();
  }
  assert.deepEqual((await office.get(key)).json(), { holders: { [carl.user]: LATER }, parts: 113, title: "Boiler" });
  await carl.awaitKeys();
  assertSettled(carl);
});

test("an open editor saves what was typed when its record changes hands", LIMIT, async (t) => {
  const dave = await logIn(t, "dave"), key = "co/acme/3/", errors = [];
  await office.put(key, { holders: { [dave.user]: true }, parts: 10, title: "Boiler" });
  await dave.awaitKeys(key);
  const editor = await dave.orders.edit(key, { onError: (error) => errors.push(error.code) });
  await setHolders(key, { [dave.user]: LATER });
  await dave.awaitKeys();
  for (const title of ["Boiler room", "Boiler room 2"]) {
    editor.change((doc) => {
      Object.assign(doc, { title, parts: doc.parts + 1 });
    });
    await until(async () => (await office.get(key)).json().title === title);
  }
  await editor.close();
  await dave.store.sync();
  assert.equal((await office.get(key)).json().parts, 12);
  assertSettled(dave);
  assert.deepEqual(errors, []);
});

test("edits that come too late keep their values, and count once she holds the record again", LIMIT, async (t) => {
  const erin = await logIn(t, "erin"), key = "co/acme/4/";
  await office.put(key, { holders: { [erin.user]: true }, parts: 10 });
  await erin.awaitKeys(key);
  erin.browser.goOffline();
  await erin.orders.modify(key, addParts(1));
  await setHolders(key, {});
  const online = node.client({ token: erin.browser.options.token }).table("orders");
  await until(() => online.get(key).then(() => false, ({ code }) => code === "forbidden"));
  erin.browser.isOffline = false;
  await assert.rejects(erin.store.sync(), { code: "blocked" });
  const [blocked] = erin.store.status().blocked;
  assert.deepEqual([blocked.reason, blocked.value.json().parts], ["forbidden", 11]);

  await setHolders(key, { [erin.user]: true });
  await until(() => online.get(key).catch(() => false));
  await erin.store.sync();
  assert.equal((await office.get(key)).json().parts, 11);
  assertSettled(erin);
});

test("a page refuses at once what a holder may not do to her record", LIMIT, async (t) => {
  const gina = await logIn(t, "gina"), key = "co/acme/6/", holders = { [gina.user]: true, "dev:old": LATER };
  await office.put(key, { holders, parts: 1 });
  await gina.awaitKeys(key);
  gina.browser.goOffline();
  for (const value of [{ holders: { ...holders, "dev:ben": true }, parts: 1 }, { parts: 1 }]) {
    await assert.rejects(gina.orders.put(key, value), { code: "forbidden", message: /cannot change/ });
  }
  await assert.rejects(gina.orders.delete(key), { code: "forbidden", message: /cannot delete/ });
  assertSettled(gina);
  await gina.orders.put(key, { parts: 2, holders: { "dev:old": LATER, [gina.user]: true } });
  for (const value of [{ holders }, {}]) await gina.orders.put(`${key}room/`, value);
  gina.browser.isOffline = false;
  await gina.store.sync();
});

test("a change of hands does not send a device its other records again", LIMIT, async (t) => {
  const fred = await logIn(t, "fred"), holders = { [fred.user]: true };
  const keys = Array.from({ length: 200 }, (_, i) => `co/acme/5${String(i).padStart(3, "0")}/`);
  const noise = () => crypto.getRandomValues(new Uint8Array(2000)).toBase64();
  await office.putMany(keys.map((key) => [key, { holders, text: noise() }]));
  await fred.awaitKeys(...keys);
  await fred.store.sync();
  const before = fred.browser.bytes;
  await setHolders(keys[0], { [fred.user]: LATER });
  await fred.awaitKeys(...keys.slice(1));
  await setHolders(keys[0], holders);
  await fred.awaitKeys(...keys);
  await fred.store.sync();
  assert.ok(fred.browser.bytes - before < 40_000, `${fred.browser.bytes - before} bytes, of 400,000 in all records`);
  assertSettled(fred);
});

test("after a restore, a holder's device lists her newer work as lost", LIMIT, async (t) => {
  const hugo = await logIn(t, "hugo"), keys = ["co/acme/7/", "co/acme/8/"];
  const order = { holders: { [hugo.user]: true }, parts: 1 };
  writeFileSync(join(directory, "token"), root);
  const asAdmin = (...args) => command(...args, "--addr", node.address, "--token-file", "token");
  await office.put(keys[0], order);
  asAdmin("backup", "backup.kv", "orders");
  await office.put(keys[1], order);
  await hugo.awaitKeys(...keys);
  for (const key of keys) await hugo.orders.modify(key, addParts(1));
  await hugo.store.sync();

  asAdmin("restore", "backup.kv", "orders", "--replace", "--yes");
  await until(() => hugo.store.status().lost.length === 2);
  const lost = hugo.store.status().lost.map(({ key, value }) => [key, value.json().parts]).sort();
  assert.deepEqual(lost, keys.map((key) => [key, 2]));
  await hugo.awaitKeys(keys[0]);
});
