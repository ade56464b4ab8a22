// That the newer change wins, and that taking a delete back doubles nothing: with real nodes, a Go device and a store.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Browser, command, Node, until } from "./nodes.js";

const DOCUMENTS = { documents: true, handlerConfig: { "/stock": "sum", "/cards/*/votes": "sum" } };
const LAMP = { price: "old", note: "old", stock: 100 };

const node = await new Node("a").start();
// Only where edits win can a copy of a deleted value survive, which a put might double.
const office = await node.client().table("stock").create({ ...DOCUMENTS, removals: "lose" });
const archive = await node.client().table("archive").create({ ...DOCUMENTS, history: "30d" });

const save = (table, seen, fields) => table.save(seen, { ...seen.json(), ...fields });
const change = async (table, key, fields) => save(table, await table.get(key), fields);
const read = async (table, key) => (await table.get(key)).json();
/** Lets more time pass than a device's estimate of it can be wrong. */
const nextDay = () => sleep(1000);

class InBrowser {
  #browser = new Browser([node], { tables: ["stock"] });
  #store;

  async restart({ isOffline }) {
    await this.close();
    this.#browser.isOffline = isOffline;
    this.#store = await this.#browser.open();
    this.table = this.#store.table("stock");
  }

  sync = () => this.#store.sync();
  close = () => this.#store?.close();
}

class InGo {
  #isOffline = false;
  #process;
  #link = createServer((socket) => {
    if (this.#isOffline) socket.destroy();
    else pipeline(socket, connect(new URL(node.url).port, "127.0.0.1"), socket, () => {});
  }).unref();

  async restart({ isOffline }) {
    await this.close();
    this.#isOffline = isOffline;
    if (!this.#process) {
      await once(this.#link.listen(0, "127.0.0.1"), "listening");
      const address = `127.0.0.1:${this.#link.address().port}`;
      this.#process = new Node("d", "--follow", address, "--dial", `${node.address}=${address}`);
    }
    this.table = (await this.#process.start()).client().table("stock");
  }

  sync = () => this.#process.client().request("POST", "/v1/pending/wait");
  close = () => this.#process?.kill();
}

async function reconnect(device) {
  await device.restart({ isOffline: false });
  await device.sync();
}

for (const [name, Device] of [["a Go device", InGo], ["a browser", InBrowser]]) {
  /** Returns a device that has gone offline with a copy of a new key. */
  const offlineWith = async (t, key) => {
    const device = new Device();
    t.after(device.close);
    await office.put(key, LAMP);
    await reconnect(device);
    await device.restart({ isOffline: true });
    return device;
  };

  test(`Tuesday's price from ${name} beats Monday's, despite Wednesday's note`, async (t) => {
    const key = t.name, device = await offlineWith(t, key);
    await change(office, key, { price: "Monday" });
    await nextDay();
    await change(device.table, key, { price: "Tuesday" });
    await nextDay();
    await change(office, key, { note: "Wednesday" });
    await reconnect(device);
    assert.deepEqual(await read(office, key), { ...LAMP, price: "Tuesday", note: "Wednesday" });
  });

  test(`a note that ${name} saves within the minute does not renew its price`, async (t) => {
    const key = t.name, device = await offlineWith(t, key);
    const form = await change(device.table, key, { price: "older" });
    await nextDay();
    await change(office, key, { price: "newer" });
    await save(device.table, form, { note: "new" });
    await reconnect(device);
    assert.deepEqual(await read(office, key), { ...LAMP, price: "newer", note: "new" });
  });

  // A device drops two saves that cancel each other, and combines others, so different entries can have one context.
  test(`a form at ${name} ends with its last value, whatever it changes back and forth`, async (t) => {
    t.mock.method(console, "warn", () => {});
    const toggle = ({ note }) => ({ note: note === "old" ? "new" : "old" });
    const count = ({ stock }) => ({ stock: stock === 102 ? 100 : stock + 1 });
    const clicks = { t: toggle, c: count, d: ({ stock }) => ({ stock: stock - 1 }) };
    const stories = ["ttttt", "ttttttt", "cdttt", "cttttt", "ccdcdc", "cccc", "cdcdcd", "ttcdcc", "tcctdtdtt"];
    const forms = stories.flatMap((story) => ["passes", "reads", "doubles"].map((way) => ({ story, way })));
    const keyOf = ({ story, way }) => `${name} ${story} ${way}`;
    for (const form of forms) await office.put(keyOf(form), LAMP);
    const device = await offlineWith(t, t.name), want = {}, got = {};
    for (const form of forms) {
      let entry = await device.table.get(keyOf(form)), value = LAMP;
      for (const click of form.story) {
        value = { ...value, ...clicks[click](value) };
        if (form.way === "doubles") await device.table.save(entry, value);
        entry = await device.table.save(entry, value);
        if (form.way === "reads") entry = await device.table.get(keyOf(form));
      }
      want[keyOf(form)] = value;
    }
    await reconnect(device);
    for (const key of Object.keys(want)) got[key] = await read(office, key);
    assert.deepEqual(got, want);
  });

  for (const state of ["pending", "delivered"]) {
    test(`a stock is not doubled if ${name} puts it back while its delete is ${state}`, async (t) => {
      const key = t.name, device = await offlineWith(t, key), till = await office.get(key);
      await device.table.delete(key);
      if (state === "delivered") await reconnect(device);
      await device.restart({ isOffline: true }); // as after a minute, the put no longer cancels the delete
      await device.table.put(key, LAMP);
      await save(office, till, { stock: 99 });
      await reconnect(device);
      assert.deepEqual(await read(office, key), { ...LAMP, stock: 99 });
    });
  }
}

test("Tuesday's price from a node that is cut off beats Monday's, despite Wednesday's note", async () => {
  const a = await new Node("a").start(), b = await new Node("b", "--join", a.route, "--ready-wait=1s").start();
  const at = (one) => one.client().table("stock");
  for (const one of [b, a]) command("cluster", "health", "--wait=1m", "--addr", one.address);
  await (await at(a).create({ ...DOCUMENTS, ack: "local" })).put("lamp", LAMP, { ack: "all" });
  await Promise.all([a.kill(), b.kill()]);
  for (const [one, fields] of [[a, { price: "Monday" }], [b, { price: "Tuesday" }], [a, { note: "Wednesday" }]]) {
    await change(at(await one.start()), "lamp", fields);
    await one.kill();
  }
  for (const one of await Promise.all([a.start(), b.start()])) {
    await until(async () => (await at(one).get("lamp")).state === "resolved");
    assert.deepEqual(await read(at(one), "lamp"), { ...LAMP, price: "Tuesday", note: "Wednesday" });
  }
  await Promise.all([a.kill(), b.kill()]);
});

test("a modify that writes only the note leaves the price that an older form has saved meanwhile", async ({ name }) => {
  await office.put(name, LAMP);
  const form = await office.get(name);
  await change(office, name, { price: "earlier" });
  await office.modify(name, async (entry) => {
    await save(office, form, { price: "new" });
    return { ...entry.json(), note: "new" };
  });
  assert.deepEqual(await read(office, name), { ...LAMP, price: "new", note: "new" });
});

const cardWith = (votes) => ({ cards: [{ id: "c", votes }] });

test("a card that is removed and put back while somebody votes is an overlap", async ({ name }) => {
  await office.put(name, cardWith(5));
  const form = await office.get(name);
  await change(office, name, cardWith(6));
  await save(office, await save(office, form, { cards: [] }), cardWith(5));
  const entry = await office.get(name);
  assert.ok(entry.overlaps.some((place) => place.startsWith("/cards/0")), JSON.stringify(entry.raw));
});

for (const when of ["before", "after"]) {
  test(`the undo of a card's removal does not double it, with a vote that arrives ${when} it`, async ({ name }) => {
    await archive.put(name, cardWith(5));
    const voter = await archive.get(name);
    await change(archive, name, { cards: [] });
    const { edits: [removal] } = await archive.history(name);
    if (when === "before") {
      await save(archive, voter, cardWith(6));
      await archive.undo(name, removal.id);
    } else {
      await archive.undo(name, removal.id);
      await save(archive, voter, cardWith(6));
    }
    assert.deepEqual(await read(archive, name), cardWith(6));
  });
}

test("with a history, an old form that wins revives a document as others have left it", async ({ name }) => {
  const archive = await node.client().table("old").create({ ...DOCUMENTS, history: "30d", removals: "lose" });
  await archive.put(name, LAMP);
  const form = await archive.get(name);
  await change(archive, name, { stock: 60 });
  await change(archive, name, { price: undefined });
  await archive.delete(name);
  await save(archive, form, { note: "new" });
  assert.deepEqual(await read(archive, name), { note: "new", stock: 60 });
});

test("any tab of a store forwards the history, the trash and an undo while it is connected", async (t) => {
  const browser = new Browser([node], { tables: ["archive"] }), tabs = [await browser.open(), await browser.open()];
  t.after(() => Promise.all(tabs.map((tab) => tab.close())));
  const [, store] = tabs, table = store.table("archive"), key = "tab/lamp";
  await archive.put(key, LAMP);
  await store.sync();
  await table.delete(key);
  await store.sync();
  const { edits: [{ id, device }] } = await table.trash({ prefix: "tab/" });
  assert.ok(device);
  assert.deepEqual((await table.revision(key, id)).before.json(), LAMP);

  browser.intercept = async (path, send) => {
    const response = await send();
    if (path.endsWith("/undo")) throw new TypeError("the answer is lost");
    return response;
  };
  await assert.rejects(table.undo(key, id), { code: "outcome_unknown" });
  browser.intercept = (_, send) => send();
  await assert.rejects(table.undo(key, id), { code: "conflict" });
  await store.sync();
  assert.deepEqual(await read(table, key), LAMP);
  assert.equal((await table.history(key)).edits[0].undoes, id);

  browser.goOffline();
  await until(() => store.status().error && !store.status().connected);
  await assert.rejects(table.history(key), { code: "unreachable" });
  await assert.rejects(table.undo(key, id), { code: "unreachable" });
});
