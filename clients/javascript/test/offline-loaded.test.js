// Telling an empty document from one that has not arrived, against a real node.

import assert from "node:assert/strict";
import { test } from "node:test";
import { KvnodeProvider, toField } from "kvnode/yjs";
import * as Y from "yjs";
import { Browser, Node, openNotes, until } from "./nodes.js";

const LIMIT = { timeout: 120_000 };

const node = await new Node("a").start();
const remote = await node.client().table("notes").create({ documents: true });

/** Returns a browser that has visited before the test's key was created. */
async function returningBrowser(t, text = "Agenda") {
  const browser = new Browser([node]), store = await browser.open({ tables: ["notes"] });
  await store.sync();
  await store.close();
  await remote.put(t.name, { title: "Plan", body: toField((doc) => doc.getText().insert(0, text)) });
  return browser;
}

/** Lets the requests whose paths have an ending wait until the returned function is called. */
function holdRequests(browser, ending = "") {
  const { promise: released, resolve: release } = Promise.withResolvers();
  browser.intercept = (path, send) => path.endsWith(ending) ? released.then(send) : send();
  return release;
}

async function openKey(t, table, key) {
  const editor = await table.edit(key), provider = new KvnodeProvider(new Y.Doc(), { table, key, pointer: "/body" });
  t.after(() => provider.awareness.destroy());
  await provider.ready;
  const loaded = async () => [(await table.get(key)).loaded, editor.loaded, provider.loaded];
  // Each is taken at the very time at which it counts as loaded.
  const value = new Promise((resolve) => editor.subscribe((shown) => editor.loaded && resolve(shown)));
  const text = provider.whenLoaded.then(() => String(provider.doc.getText()));
  return { editor, provider, loaded, value, text };
}

for (const role of ["leading", "following"]) {
  test(`in a ${role} tab, a key that is new to a returning visitor is not loaded at first`, LIMIT, async (t) => {
    const browser = await returningBrowser(t), release = holdRequests(browser);
    if (role === "following") await openNotes(t, browser);
    const [store, notes] = await openNotes(t, browser), view = notes.view({ key: t.name });
    t.after(view.subscribe(() => {}));
    const listed = new Promise((resolve) => store.subscribe(({ current }) => current && resolve(view.getSnapshot())));
    const [added, absent] = [await openKey(t, notes, t.name), await openKey(t, notes, "absent")];
    for (const one of [added, absent]) assert.deepEqual(await one.loaded(), [false, false, false]);
    assert.deepEqual([store.status().ready, store.status().current], [true, false]);
    release();
    assert.deepEqual([(await added.value).title, await added.text, (await listed).length], ["Plan", "Agenda", 1]);
    assert.deepEqual([await absent.value, await absent.text], [null, ""]);
    for (const one of [added, absent]) assert.deepEqual(await one.loaded(), [true, true, true]);
  });
}

test("offline, nothing waits, and only the keys that the device has are loaded", LIMIT, async (t) => {
  await remote.put("old", { title: "Old" });
  const browser = await returningBrowser(t);
  browser.goOffline();
  const [store, notes] = await openNotes(t, browser);
  await notes.put("own", {});
  for (const key of ["old", "own"]) assert.deepEqual(await (await openKey(t, notes, key)).loaded(), [true, true, true]);
  const { editor, provider, value, text } = await openKey(t, notes, t.name);
  editor.change((draft) => draft.votes = 1);
  provider.doc.getMap("other").set("a", 1);
  await Promise.all([editor.flush(), provider.flush()]);
  assert.deepEqual([editor.loaded, provider.loaded, store.status().current], [false, false, false]);
  browser.isOffline = false;
  await store.sync();
  assert.deepEqual([(await value).title, await text], ["Plan", "Agenda"]);
});

test("an absent key is loaded on a first visit, and no longer once the connection has failed", LIMIT, async (t) => {
  const browser = new Browser([node]), [store, notes] = await openNotes(t, browser);
  const { loaded } = await openKey(t, notes, "absent");
  assert.deepEqual(await loaded(), [true, true, true]);
  browser.goOffline();
  await until(() => !store.status().current && store.status().error);
  assert.deepEqual(await loaded(), [false, true, true]);
  browser.isOffline = false;
  await store.sync();
  assert.deepEqual([store.status().current, await loaded()], [true, [true, true, true]]);
});

test("a large key is not loaded while it is being fetched", LIMIT, async (t) => {
  const content = "x".repeat(150_000), browser = await returningBrowser(t, content);
  const release = holdRequests(browser, "/entry"), [store, notes] = await openNotes(t, browser);
  await until(() => store.status().connected);
  const { loaded, text } = await openKey(t, notes, t.name);
  assert.deepEqual([store.status().current, await loaded()], [false, [false, false, false]]);
  release();
  assert.equal(await text, content);
});

test("whenLoaded rejects if the key cannot be read", LIMIT, async (t) => {
  const [, table] = await openNotes(t, new Browser([node]));
  const provider = new KvnodeProvider(new Y.Doc(), { table, key: "", pointer: "/body", onError() {} });
  t.after(() => provider.destroy());
  await assert.rejects(provider.whenLoaded, { code: "bad_key" });
});
