// kvnode/yjs against a real node.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { KvnodeProvider, toField } from "kvnode/yjs";
import * as Y from "yjs";
import { Browser, command, Node, pageEvents, until } from "./nodes.js";

const { compact, dueForCompaction, newMember } = await import(new URL("members.js", import.meta.resolve("kvnode/yjs")));
const LIMIT = { timeout: 120_000 };

const node = await new Node("a").start();
const schema = { properties: { body: { additionalProperties: { maxLength: 500_000 } } } };
const remote = await node.client().table("pages").create({ documents: true, schema });
await node.client().table("here").create({ storage: "memory" });

/** Opens the test's own key on a new device. */
async function join(t, doc = new Y.Doc()) {
  const browser = new Browser([node], { tables: ["pages", "here"] }), store = await browser.open();
  const key = t.name, reports = [], report = ({ code }) => reports.push(code);
  const presence = store.presence("here", key);
  const provider = new KvnodeProvider(doc, {
    table: store.table("pages"), key, pointer: "/body", presence, onError: report, onWarning: report,
  });
  const unlessDeleted = (error) => assert.equal(error.code, "not_found");
  t.after(() => provider.destroy().catch(unlessDeleted).finally(() => store.close()));
  await provider.ready;
  const deliver = () => provider.flush().then(() => store.sync());
  return { browser, store, provider, presence, reports, deliver, text: doc.getText() };
}

function docWith(text) {
  const doc = new Y.Doc();
  doc.getText().insert(0, text);
  return doc;
}

const storedText = async (t) => String((await join(t)).text);

test("three people create a key, and type and compact at one spot, partly offline", LIMIT, async (t) => {
  let seed = 1;
  t.mock.method(Math, "random", () => (seed = seed * 48271 % 0x7fffffff) / 0x7fffffff);
  const people = [await join(t), await join(t), await join(t)];
  await Promise.all(people.map(async ({ browser, provider, text, deliver }, i) => {
    for (let n = 0; n < 300; n++) {
      if (n === 50) browser.goOffline();
      if (n === 150) browser.isOffline = false;
      text.insert(0, "abc"[i]);
      await (n % 10 === 9 && !browser.isOffline ? deliver() : provider.flush());
    }
  }));
  const result = await storedText(t);
  assert.equal([...result].sort().join(""), [..."abc"].map((letter) => letter.repeat(300)).join(""));
  await until(() => people.every(({ text }) => String(text) === result));
  assert.deepEqual(people.flatMap(({ store, reports }) => [...store.status().overlaps, ...reports]), []);
  assert.ok(Object.keys((await remote.get(t.name)).json().body).length < 200);
});

test("opening writes nothing, and typing leaves the other fields alone", LIMIT, async (t) => {
  const value = { title: "Plan", body: toField(docWith("Agenda")) };
  await remote.put(t.name, value);
  const { text, deliver } = await join(t);
  await deliver();
  assert.deepEqual((await remote.get(t.name)).json(), value);
  await remote.put(t.name, { ...value, title: "Launch" });
  text.insert(6, ":");
  await deliver();
  assert.deepEqual([await storedText(t), (await remote.get(t.name)).json().title], ["Agenda:", "Launch"]);
});

test("a field that 0.3.0 has stored opens", LIMIT, async (t) => {
  await remote.put(t.name, readFileSync(new URL("testdata/yjs-field.json", import.meta.url)));
  assert.equal(await storedText(t), "Hello, world");
});

test("what a Y.Doc had before it was connected is saved", LIMIT, async (t) => {
  await (await join(t, docWith("draft"))).deliver();
  assert.equal(await storedText(t), "draft");
});

test("a compaction keeps a large member, and the updates that depend on it", LIMIT, async (t) => {
  const doc = docWith("x".repeat(10_000)), members = toField(doc), [large] = Object.keys(members);
  doc.on("update", (update) => Object.assign(members, newMember(update)));
  for (let i = 0; i < 48; i++) doc.getText().insert(7 * i, "y");
  assert.deepEqual(dueForCompaction(members, 0), []);
  doc.getText().delete(100, 5000);
  assert.deepEqual(dueForCompaction(members, 0.1), []);
  const body = compact(members, dueForCompaction(members, 0.09));
  assert.deepEqual([Object.keys(body).length, body[large]], [2, members[large]]);
  await remote.put(t.name, { body });
  assert.equal(await storedText(t), String(doc.getText()));
  doc.getText().insert(0, "z".repeat(5000));
  assert.ok(dueForCompaction(members, 0).includes(large));
});

async function storesSecret(t) {
  return Object.values((await remote.get(t.name)).json().body).some((member) => atob(member).includes("secret"));
}

for (const [kind, [add, remove]] of Object.entries({
  text: [(doc) => doc.getText().insert(1, "a secret"), (doc) => doc.getText().delete(3, 6)],
  link: [(doc) => doc.getText().format(0, 2, { href: "secret" }), (doc) => doc.getText().format(0, 2, { href: null })],
  image: [(doc) => doc.getText().insertEmbed(0, { src: "secret" }), (doc) => doc.getText().delete(0, 1)],
  value: [(doc) => doc.getMap("m").set("k", "secret"), (doc) => doc.getMap("m").set("k", "")],
  paragraph: [
    (doc) => doc.getXmlFragment("x").insert(0, [new Y.XmlText("secret")]), (doc) => doc.getXmlFragment("x").delete(0),
  ],
})) {
  test(`a deleted ${kind} leaves the value when the editor closes, and a large member stays`, LIMIT, async (t) => {
    const body = toField(docWith("x".repeat(1000)));
    await remote.put(t.name, { body });
    const { provider, store, text, deliver } = await join(t);
    add(provider.doc);
    await deliver();
    assert.ok(await storesSecret(t));
    remove(provider.doc);
    await provider.destroy();
    await store.sync();
    assert.deepEqual([await storesSecret(t), await storedText(t)], [false, String(text)]);
    assert.ok(Object.keys(body)[0] in (await remote.get(t.name)).json().body);
  });
}

test("deleted text leaves the value while the editor is open, and can still be undone there", LIMIT, async (t) => {
  await remote.put(t.name, { body: toField(docWith("a secret")) });
  const { text, deliver } = await join(t), undo = new Y.UndoManager(text);
  text.delete(1, 7);
  await until(async () => !await storesSecret(t));
  undo.undo();
  await deliver();
  assert.equal(await storedText(t), "a secret");
});

test("deleted text that an offline compaction has brought back leaves when the page is hidden", LIMIT, async (t) => {
  await remote.put(t.name, { body: toField(docWith("ab secret")) });
  const send = pageEvents(t), anna = await join(t), ben = await join(t);
  ben.browser.goOffline();
  ben.text.delete(0, 1);
  await ben.provider.destroy();
  anna.text.delete(2, 7);
  await until(async () => !await storesSecret(t));
  ben.browser.isOffline = false;
  await ben.store.sync();
  await anna.store.sync();
  send("visibilitychange");
  await anna.deliver();
  assert.deepEqual([await storesSecret(t), await storedText(t)], [false, "b"]);
});

test("a malformed update is reported once, and stops nothing else", LIMIT, async (t) => {
  const truncated = newMember(Y.encodeStateAsUpdate(docWith("bad")).slice(0, -1));
  const body = { a: "%%", b: 7, c: "", ...truncated, ...toField(docWith("good")) };
  await remote.put(t.name, { body });
  const { text, deliver, reports } = await join(t);
  text.insert(4, "!");
  await deliver();
  assert.deepEqual([await storedText(t), reports], ["good!", Array(4).fill("malformed_update")]);
  assert.equal(compact(body, Object.keys(body)).a, "%%");
});

test("a large document warns, and one that is too large is saved once it has been shortened", LIMIT, async (t) => {
  const { text, provider, deliver, reports } = await join(t);
  text.insert(0, "x".repeat(200_000));
  await deliver();
  text.insert(0, `kept${"y".repeat(700_000)}`);
  await assert.rejects(deliver(), { code: "value_too_large" });
  assert.deepEqual([provider.unsaved, reports], [true, ["large_document", "value_too_large"]]);
  text.delete(4, 900_000);
  await deliver();
  assert.deepEqual([provider.unsaved, await storedText(t)], [false, "kept"]);
  assert.ok((await remote.get(t.name)).value.length < 1000);
});

test("what is typed after a discarded write is readable", LIMIT, async (t) => {
  await remote.put(t.name, {});
  const { store, text, provider, deliver } = await join(t);
  text.insert(0, `one${"x".repeat(400_000)}`);
  await assert.rejects(deliver(), { code: "blocked" });
  await store.discard(store.status().blocked[0]);
  text.delete(3, 400_000);
  await provider.flush();
  text.insert(3, " two");
  await deliver();
  assert.equal(await storedText(t), "one two");
});

test("typing does not replace a field of another type", LIMIT, async (t) => {
  await remote.put(t.name, { body: toField(docWith("one")) });
  const { store, text, deliver } = await join(t), pages = store.table("pages");
  await pages.put(t.name, { body: "plain" });
  text.insert(3, " two");
  await assert.rejects(deliver(), { code: "invalid_value" });
  await pages.put(t.name, {});
  await deliver();
  assert.equal(await storedText(t), "one two");
});

test("an open Y.Doc does not write erased text into the key's next document", LIMIT, async (t) => {
  await remote.put(t.name, { body: toField(docWith("secret")) });
  const online = await join(t), offline = await join(t);
  offline.browser.goOffline();
  await remote.erase(t.name);
  await until(() => online.reports.includes("not_found"));
  const next = await join(t);
  for (const word of ["text", "new "]) {
    next.text.insert(0, word);
    await next.deliver();
  }
  offline.browser.isOffline = false;
  for (const { store, text, deliver } of [online, offline]) {
    await store.sync();
    text.insert(0, "!");
    await assert.rejects(deliver(), { code: "not_found", message: /start with a new Y.Doc/ });
  }
  assert.equal(await storedText(t), "new text");
});

const TEMPLATE = { body: toField(docWith("Agenda")) };
for (const [name, initial] of [["no field", {}], ["a template", TEMPLATE]]) {
  for (const wasDelivered of [false, true]) {
    const typing = wasDelivered ? "delivered" : "discarded";
    test(`${typing} typing stays out of an erased key that starts with ${name} again`, LIMIT, async (t) => {
      await remote.put(t.name, initial);
      const { browser, store, provider, text, deliver } = await join(t);
      if (!wasDelivered) browser.goOffline();
      text.insert(0, "secret");
      await (wasDelivered ? deliver() : provider.flush());
      // The text is first removed in the ordinary way.
      await remote.put(t.name, initial);
      if (wasDelivered) await store.sync();
      await remote.erase(t.name);
      await remote.put(t.name, initial);
      browser.isOffline = false;
      if (!wasDelivered) {
        await assert.rejects(deliver(), { details: { reason: "erased" } });
        await store.discard(store.status().blocked[0]);
      }
      await store.sync();
      text.insert(0, "!");
      await assert.rejects(deliver(), { code: "not_found" });
      assert.deepEqual((await remote.get(t.name)).json(), initial);
    });
  }
}

test("a letter in a plain field does not let the Y.Doc refill a key whose prefix was erased", LIMIT, async (t) => {
  await remote.put(t.name, { note: "secret", body: toField(docWith("secret")) });
  const { store, text, deliver } = await join(t), editor = await store.table("pages").edit(t.name);
  await remote.erasePrefix(t.name);
  await until(() => editor.value === null);
  editor.change((page) => page.note = "a");
  await editor.flush();
  for (const letter of "bc") {
    text.insert(0, letter);
    await assert.rejects(deliver(), { code: "not_found" });
    await store.sync();
  }
  assert.deepEqual((await remote.get(t.name)).json(), { note: "a" });
});

test("an empty Y.Doc goes on after an erasure", LIMIT, async (t) => {
  await remote.put(t.name, {});
  const { store, text, deliver } = await join(t);
  await remote.erase(t.name);
  await store.sync();
  text.insert(0, "new");
  await deliver();
  assert.equal(await storedText(t), "new");
});

test("leaving the page asks first while an update is unsaved", LIMIT, async (t) => {
  const send = pageEvents(t), { text, provider } = await join(t);
  text.insert(0, "a");
  assert.equal(send("beforeunload").defaultPrevented, true);
  await provider.flush();
  assert.equal(send("beforeunload").defaultPrevented, false);
});

test("one presence carries both the awareness and the application's state", LIMIT, async (t) => {
  const anna = await join(t), ben = await join(t);
  const caret = () => ben.provider.awareness.getStates().get(anna.provider.doc.clientID)?.caret;
  anna.presence.set({ name: "Anna" });
  anna.provider.awareness.setLocalState({ caret: 7 });
  await until(() => caret() === 7 && ben.presence.others.length > 0);
  assert.deepEqual(ben.presence.others.map(({ state }) => state), [{ name: "Anna" }]);
  await anna.presence.leave();
  await ben.store.sync();
  await until(() => caret() === undefined);
});

test("the awareness has the others while they are connected", LIMIT, async (t) => {
  const anna = await join(t), ben = await join(t);
  const seenByBen = () => ben.provider.awareness.getStates().get(anna.provider.doc.clientID)?.name;
  anna.provider.awareness.setLocalState({ name: "Anna" });
  await until(() => seenByBen() === "Anna");
  ben.browser.goOffline();
  await until(() => !ben.store.status().connected);
  assert.equal(seenByBen(), undefined);
  ben.browser.isOffline = false;
  await until(() => ben.store.status().connected);
  assert.equal(seenByBen(), "Anna");
  anna.provider.doc.destroy();
  await until(() => seenByBen() === undefined);
});

test("a second provider for the same Y.Doc and presence is seen at once", LIMIT, async (t) => {
  const { browser, provider, presence, store } = await join(t), ben = await join(t), { doc } = provider;
  const caret = () => ben.provider.awareness.getStates().get(doc.clientID)?.caret;
  for (let i = 1; i <= 100; i++) provider.awareness.setLocalState({ caret: i });
  await until(() => caret() === 100);
  browser.intercept = (_, send, { method }) => method === "DELETE" ? Promise.reject(new TypeError("lost")) : send();
  provider.destroy();
  const second = new KvnodeProvider(doc, { table: store.table("pages"), key: t.name, pointer: "/body", presence });
  t.after(() => second.destroy());
  second.awareness.setLocalState({ caret: 0 });
  const channel = ben.presence.channel("yjs");
  await until(() => caret() === 0 || channel.others.filter(({ state }) => state.client === doc.clientID).length === 2);
  assert.equal(caret(), 0);
});

test("two people who create a key from one template get it once, and different ones both stay", LIMIT, async (t) => {
  const people = [await join(t), await join(t), await join(t)];
  for (const [i, { browser, store, text }] of people.entries()) {
    browser.goOffline();
    await store.table("pages").put(t.name, { body: toField((doc) => doc.getText().insert(0, "AAB"[i])) });
    await until(() => text.length > 0);
    text.insert(1, String(i));
  }
  for (const { browser, deliver } of people) {
    browser.isOffline = false;
    await deliver();
  }
  assert.equal([...await storedText(t)].sort().join(""), "012AB");
});

test("typing that follows text which is gone is reported with its words", LIMIT, async (t) => {
  const backup = { body: toField(docWith("Agenda.")) };
  await remote.put(t.name, backup);
  const { browser, store, provider, text, deliver } = await join(t);
  text.insert(7, " Monday.");
  await deliver();
  browser.goOffline();
  for (const letter of " On the train.") text.insert(text.length, letter);
  await provider.destroy();
  await remote.put(t.name, backup);
  browser.isOffline = false;
  await store.sync();
  const warnings = [], onWarning = ({ code, details }) => warnings.push([code, details.text]);
  const options = { table: store.table("pages"), key: t.name, pointer: "/body", onWarning };
  const next = new KvnodeProvider(new Y.Doc(), options);
  await next.ready;
  next.doc.getText().insert(0, "!");
  await next.destroy();
  assert.deepEqual(warnings, [["missing_update", " On the train."]]);
});

test("subdocuments are reported once", LIMIT, async (t) => {
  const { provider, reports, deliver } = await join(t);
  for (const name of "ab") {
    provider.doc.getMap("parts").set(name, docWith(name));
    await deliver();
  }
  assert.deepEqual(reports, ["subdocument"]);
});

for (const when of ["before", "after"]) {
  test(`lost typing is recovered, although somebody has typed ${when} its device noticed`, LIMIT, async (t) => {
    t.mock.method(console, "warn", () => {});
    const anna = await join(t, docWith("one"));
    await anna.deliver();
    command("backup", when, "--addr", node.address);
    anna.text.insert(3, " two");
    await anna.deliver();
    await anna.provider.destroy();
    if (when === "before") anna.browser.goOffline();
    command("restore", when, "--replace", "--addr", node.address);
    if (when === "after") await until(() => anna.store.status().lost.length > 0);
    const ben = await join(t);
    ben.text.insert(0, "zero ");
    await ben.deliver();
    anna.browser.isOffline = false;
    await anna.store.sync();
    assert.equal(await storedText(t), "zero one");
    await anna.store.recover(anna.store.status().lost[0]);
    assert.equal(await storedText(t), "zero one two");
  });
}
