// Typing in several fields of a key whose value a node refuses.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { KvnodeProvider } from "kvnode/yjs";
import * as Y from "yjs";
import { Browser, command, directory, Node, until } from "./nodes.js";

const LIMIT = { timeout: 120_000 };
const PASTE = "lorem ipsum ".repeat(2500), LONG_NAME = "n".repeat(31);

const file = join(directory, "users.yaml"), users = ["--users", file];
const root = command("user", "add", "root", "--admin", "*", "--token", ...users);
command("user", "issuer", "add", "dev", "--dev", "--write", "pages:{sub}/", ...users);
writeFileSync(file, readFileSync(file, "utf8").replace('- name: "dev"', "$&\n    limits: {stored_bytes: 128KiB}"));
const node = await new Node("a", ...users).start();
const remote = await node.client({ token: root }).table("pages").create({
  documents: true, handlerConfig: { "/note": "prose", "/n": "sum" },
  schema: { properties: { name: { maxLength: 30 } } },
});
let numUsers = 0;

/** Opens a page with an editor and a provider, for a new user who has no room for PASTE. */
async function openPage(t, initial = { name: "Pat", note: "One.", n: 0 }) {
  const user = `u${numUsers++}`, key = `${user}/page`;
  if (initial) await remote.put(key, initial);
  await remote.put(`${user}/fill`, ["x".repeat(100_000)]);
  const token = command("user", "issuer", "sign", "dev", user, ...users);
  const browser = new Browser([node], { tables: ["pages"], token }), store = await browser.open();
  t.after(() => store.close());
  const table = store.table("pages"), editor = await table.edit(key), text = new Y.Doc().getText();
  const provider = new KvnodeProvider(text.doc, { table, key, pointer: "/body" });
  t.after(() => provider.awareness.destroy());
  await provider.ready;
  const flush = () => provider.flush().then(() => editor.flush());
  return {
    browser, store, table, key, editor, text, flush,
    makeRoom: () => remote.erase(`${user}/fill`),
    refusal: (reason) => assert.rejects(flush().then(() => store.sync()), { details: { reason } }),
    /** Types in the rich text, and changes the editor's value before that has taken the typing in. */
    async editBoth(typed, change) {
      const release = editor.hold();
      text.insert(text.length, typed);
      await provider.flush();
      editor.change(change);
      release();
      await flush();
    },
    /** Returns the cluster's value. */
    async delivered() {
      await flush();
      await store.sync();
      const value = (await remote.get(key)).json(), doc = new Y.Doc();
      for (const member of Object.values(value.body ?? {})) Y.applyUpdate(doc, Buffer.from(member, "base64"));
      return { ...value, body: String(doc.getText()) };
    },
  };
}

for (const isOffline of [false, true]) {
  for (const remedy of ["making room", "removing the paste"]) {
    test(`typing ${isOffline ? "offline " : ""}over the quota stays, and counts after ${remedy}`, LIMIT, async (t) => {
      const page = await openPage(t), { browser, editor, text } = page;
      text.insert(0, PASTE);
      await page.refusal("quota_exceeded");
      if (isOffline) browser.goOffline();
      await remote.put(page.key, { name: "Pat", note: "One.", n: 100 });
      for (const letter of " later") {
        const note = editor.value.note + letter;
        await page.editBoth(letter, (value) => Object.assign(value, { note, n: value.n + 1 }));
        if (!isOffline) await page.refusal("quota_exceeded");
        await page.flush();
        assert.equal(editor.value.note, note);
      }
      assert.equal((await page.table.edit(page.key)).value.note, "One. later");
      if (remedy === "making room") await page.makeRoom();
      else text.delete(0, PASTE.length);
      browser.isOffline = false;
      assert.deepEqual(await page.delivered(), { name: "Pat", note: "One. later", n: 106, body: String(text) });
    });
  }
}

for (const situation of ["an old key", "a new key", "a name that somebody else has changed"]) {
  test(`an editor corrects a refused value after typing in both fields, with ${situation}`, LIMIT, async (t) => {
    const page = await openPage(t, situation === "a new key" ? null : undefined), { browser, editor } = page;
    browser.goOffline();
    if (situation.includes("somebody")) await remote.put(page.key, { name: "Kim", note: "One.", n: 0 });
    editor.change((value) => Object.assign(value, { name: LONG_NAME, note: "One.", n: 1 }));
    await editor.flush();
    for (const letter of "abc") await page.editBoth(letter, (value) => value.n++);
    browser.isOffline = false;
    await page.refusal("invalid_value");
    await page.flush();
    assert.deepEqual([editor.value.name, editor.value.n], [LONG_NAME, 4]);
    await page.editBoth("d", (value) => value.name = "Sam");
    assert.deepEqual(await page.delivered(), { name: "Sam", note: "One.", n: 4, body: "abcd" });
  });
}

/** Saves a long name and a state offline. Two editors then both set the color, and one corrects the rest. */
async function overlapBehindLongName({ browser, store, table, key, editor }, others) {
  const release = editor.hold();
  if (others) await remote.put(key, { name: "Pat", state: "open", n: others });
  await store.sync();
  browser.goOffline();
  await until(() => !store.status().connected); // a write whose answer is lost cannot be corrected
  editor.change((value) => Object.assign(value, { name: LONG_NAME, state: "closed" }));
  release();
  await editor.flush();
  const editors = [await table.edit(key), editor], releases = editors.map((one) => one.hold());
  for (const [i, one] of editors.entries()) {
    one.change((value) => Object.assign(value, { color: i, n: value.n + 1, state: i ? "open" : "closed" }));
    releases[i]();
    await one.flush();
  }
  await until(() => editor.value.n === 2 + others);
  editor.change((value) => value.name = "Sam");
  await editor.flush();
}

for (const others of [0, 100]) {
  test(`a correction counts after an overlap of two editors, while others add ${others}`, LIMIT, async (t) => {
    const page = await openPage(t, { name: "Pat", state: "open", n: 0 });
    await overlapBehindLongName(page, others);
    page.browser.isOffline = false;
    assert.deepEqual(await page.delivered(), { name: "Sam", state: "open", n: 2 + others, color: 1, body: "" });
    assert.deepEqual(page.store.status().overlaps.map(({ places }) => places), [["/color"]]);
  });
}

test("an overlap of two editors does not let them overwrite somebody else's newer change", LIMIT, async (t) => {
  const page = await openPage(t, { name: "Pat", state: "open", n: 0 }), { browser, store, table, key } = page;
  await overlapBehindLongName(page, 100);
  await remote.put(key, { name: "Pat", state: "urgent", n: 100 });
  await remote.put(`${key}2`, {});
  const isCopied = async () => (await table.get(`${key}2`)).exists;
  browser.intercept = (path, send) => path === "/v1/push" ? until(isCopied).then(send) : send();
  browser.isOffline = false;
  for (let i = 0; i < 5; i++) await store.sync().catch(() => {});
  assert.equal((await remote.get(key)).json().state, "urgent");
});

test("the status lists the overlap of a save from a value that was corrected since", LIMIT, async (t) => {
  const { store, table, key, refusal, delivered } = await openPage(t, { name: "Pat", state: "open" });
  const form = await table.save(await table.get(key), { name: LONG_NAME, state: "open" });
  await refusal("invalid_value");
  await table.save(await table.get(key), { name: "Sam", state: "open" });
  await delivered();
  await remote.put(key, { name: "Sam", state: "urgent" });
  await table.save(form, { name: LONG_NAME, state: "closed" });
  assert.equal((await delivered()).name, "Sam");
  assert.deepEqual(store.status().overlaps.map(({ places }) => places), [["/state"]]);
});

for (const seats of [10, 8]) {
  test(`a refused write hides only its own change, while others make ${seats} of its field`, LIMIT, async (t) => {
    const { store, table, key, editor, refusal, delivered } = await openPage(t, { name: 10, room: "a", n: 0 });
    await table.modify(key, (entry) => ({ ...entry.json(), name: LONG_NAME, n: 1 }));
    await refusal("invalid_value");
    await remote.put(key, { name: seats, room: "b", n: 100 });
    await until(() => editor.value.room === "b");
    const form = await table.get(key);
    assert.deepEqual(form.json(), { name: LONG_NAME, room: "b", n: 101 });
    await table.save(form, { name: "Sam", room: "a", n: 101 });
    assert.deepEqual(store.status().blocked, []);
    assert.deepEqual(await delivered(), { name: "Sam", room: "a", n: 101, body: "" });
  });
}

test("an editor keeps its saves while a form's refused value is shown and discarded", LIMIT, async (t) => {
  const { store, table, key, editor, refusal, delivered } = await openPage(t);
  const release = editor.hold(), entry = await table.get(key);
  await table.save(entry, { ...entry.json(), name: LONG_NAME });
  await table.save(entry, { ...entry.json(), n: 5 });
  editor.change((value) => value.note += " Two.");
  await refusal("invalid_value");
  release();
  await editor.flush();
  assert.equal(editor.value.note, "One. Two.");
  await store.discard(store.status().blocked[0]);
  assert.deepEqual(await delivered(), { name: "Pat", note: "One. Two.", n: 5, body: "" });
});

test("a refused edit does not bring back what another has removed meanwhile", LIMIT, async (t) => {
  const { store, table, key, refusal } = await openPage(t, { name: "Pat", items: [{ id: 1, done: false }] });
  await table.save(await table.get(key), { name: LONG_NAME, items: [{ id: 1, done: true }] });
  await refusal("invalid_value");
  await remote.put(key, { name: "Pat", items: [], n: 1 });
  await until(async () => (await table.get(key)).json().n === 1);
  assert.deepEqual((await table.get(key)).json(), { name: LONG_NAME, items: [], n: 1 });
  await store.replace(store.status().blocked[0], { ...(await table.get(key)).json(), name: "Sam" });
  await store.sync();
  assert.deepEqual((await remote.get(key)).json(), { name: "Sam", items: [], n: 1 });
});

for (const reason of ["quota_exceeded", "too_large"]) {
  for (const when of ["before", "after"]) {
    test(`undoing a paste ${when} it is refused as ${reason} is enough`, LIMIT, async (t) => {
      const page = await openPage(t), { browser, store, text } = page, history = new Y.UndoManager(text);
      const hasPaste = () => store.status().pending[0]?.value.value.length > PASTE.length;
      if (reason === "too_large") {
        const refuse = () => new Response("", { status: 413 });
        browser.intercept = (path, send) => path === "/v1/push" && hasPaste() ? refuse() : send();
      }
      if (when === "before") browser.goOffline();
      text.insert(0, PASTE);
      await (when === "before" ? page.flush() : page.refusal(reason));
      history.undo();
      text.insert(0, "ok");
      await page.flush();
      browser.isOffline = false;
      await until(() => store.status().connected);
      assert.equal((await page.delivered()).body, "ok");
    });
  }
}

for (let seed = 1; seed <= 3; seed++) {
  test(`random typing in two tabs counts once through refusals and corrections, seed ${seed}`, LIMIT, async (t) => {
    let state = seed * 7919, others = 0;
    const random = (limit) => (state = state * 48271 % 0x7fffffff) % limit;
    const page = await openPage(t), { store, key, text } = page, tab = await page.browser.open();
    t.after(() => tab.close());
    await page.makeRoom();
    const editors = [page.editor, await tab.table("pages").edit(key)], counts = [0, 0];
    const count = (i) => editors[i].change((value) => {
      assert.equal(value[`own${i}`] ?? 0, counts[i]);
      Object.assign(value, { n: value.n + 1, [`own${i}`]: ++counts[i] });
    });
    const steps = [
      () => count(0),
      () => count(1),
      () => text.insert(0, "x"),
      () => page.editBoth("y", (value) => value.name = random(3) ? LONG_NAME : "Pat"),
      () => store.sync().catch(() => {}),
      async () => {
        const entry = await remote.get(key), value = entry.json();
        await remote.save(entry, { ...value, n: value.n + 1000 });
        others += 1000;
      },
    ];
    for (let i = 0; i < 80; i++) await steps[random(steps.length)]();
    await editors[1].flush();
    page.editor.change((value) => value.name = "Sam");
    const [own0, own1] = counts, n = own0 + own1 + others;
    assert.deepEqual(await page.delivered(), { name: "Sam", note: "One.", n, own0, own1, body: String(text) });
  });
}
