// A table's history together with spaces, schemas, restores and fields of Yjs.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { KvnodeProvider } from "kvnode/yjs";
import { encodeAwarenessUpdate } from "y-protocols/awareness";
import * as Y from "yjs";
import { Browser, command, directory, Node, openNotes, until } from "./nodes.js";

const LIMIT = { timeout: 120_000 }, USERS = ["--users", "users.yaml"], FORBIDDEN = { code: "forbidden" };
const root = command("user", "add", "root", "--admin", "*", "--token", ...USERS);
writeFileSync(join(directory, "token"), root);
const TABLES = ["--spaces", "members", "--shared", "notes", "--authored", "comments", "--authored", "here"];
command("user", "issuer", "add", "dev", "--dev", ...TABLES, ...USERS);
const node = await new Node("a", ...USERS).start(), admin = node.client({ token: root });
await admin.table("members").create({ consistency: "strong" });
await admin.table("here").create({ storage: "memory" });
await admin.table("comments").create({ documents: true, history: "1d" });
const notes = await admin.table("notes").create({ documents: true, history: "1d" });

const administer = (...args) => command(...args, "--addr", node.address, "--token-file", "token");
const lastEdit = async (table, key) => (await table.history(key)).edits[0].id;
let numUsers = 0;

async function logIn(t) {
  const name = `user${numUsers++}`, token = command("user", "issuer", "sign", "dev", name, ...USERS);
  const [store, table] = await openNotes(t, new Browser([node], { token }), { tables: ["notes", "comments", "here"] });
  await store.sync();
  return { store, table, user: `dev:${name}`, client: node.client({ token }) };
}

async function share(t, role = "writer") {
  const owner = await logIn(t), member = await logIn(t);
  owner.space = await owner.store.spaces.create();
  member.space = await member.store.spaces.join((await owner.store.spaces.invite(owner.space.id, { role })).code);
  return { owner, member, key: `${owner.space.prefix}k` };
}

async function openPage(t, { store, table }, key) {
  await store.sync();
  const doc = new Y.Doc(), text = doc.getText(), reports = [], report = (error) => reports.push(error);
  const provider = new KvnodeProvider(doc, { table, key, pointer: "/body", onError: report, onWarning: report });
  t.after(() => provider.destroy());
  await provider.ready;
  const deliver = () => provider.flush().then(() => store.sync()).then(() => lastEdit(table, key));
  const type = (words) => {
    text.insert(text.length, words);
    return deliver();
  };
  return { doc, text, provider, reports, deliver, type };
}

test("a removed member loses the history and the room, and is told why", LIMIT, async (t) => {
  const { owner, member, key } = await share(t), { table } = member, codes = [];
  const page = await openPage(t, member, key), id = await page.type("mine");
  const [ofOwner, ofMember] = [owner, member].map(({ store, space: { authorPrefix } }) => {
    return store.presence("here", key, { authorPrefix, onError: ({ code }) => codes.push(code) });
  });
  ofOwner.set("owner");
  await until(() => ofMember.others.length === 1);

  await owner.store.spaces.remove(owner.space.id, member.user);
  await until(() => ofMember.others.length === 0 && page.reports.length > 0);
  ofMember.set("member");
  await until(() => codes.length > 0);
  assert.deepEqual([codes, page.reports[0].code, ofOwner.others], [["forbidden"], "forbidden", []]);
  await assert.rejects(table.history(key), FORBIDDEN);
  await assert.rejects(table.revision(key, id), FORBIDDEN);
  await assert.rejects(table.undo(key, id), FORBIDDEN);
  await assert.rejects(table.trash({ prefix: owner.space.prefix }), FORBIDDEN);
  assert.equal((await owner.table.revision(key, id)).user, member.user);
});

test("only its author undoes a comment, and only an owner erases it from the trash", LIMIT, async (t) => {
  const { owner, member } = await share(t, "reader"), key = `${member.space.authorPrefix}c`;
  const [ofOwner, ofAuthor] = [owner, member].map(({ client }) => client.table("comments"));
  const trash = async () => (await ofOwner.trash({ prefix: owner.space.prefix })).edits;
  await ofAuthor.put(key, { text: "Good" });
  await ofAuthor.delete(key);
  const [{ id }] = await trash();
  await assert.rejects(ofOwner.undo(key, id), FORBIDDEN);
  await ofAuthor.undo(key, id);
  assert.deepEqual((await ofOwner.get(key)).json(), { text: "Good" });

  await ofAuthor.delete(key);
  const [again] = await trash();
  await assert.rejects(ofAuthor.erase(key), FORBIDDEN);
  await ofOwner.erase(key);
  assert.deepEqual([await trash(), (await ofAuthor.history(key)).edits], [[], []]);
  await assert.rejects(ofAuthor.undo(key, again.id), { code: "erased" });
});

test("an undo obeys a newer schema, and the old value can be corrected and saved", LIMIT, async () => {
  const table = await admin.table("checked").create({ documents: true, history: "1d" }), keys = ["edited", "deleted"];
  for (const key of keys) await table.put(key, { title: "Plan", seats: 1 });
  await table.put("edited", { title: "Launch", seats: 9 });
  await table.delete("deleted");
  administer("table", "alter", "checked", "--schema", '{"properties":{"seats":{"minimum":5}}}');
  for (const key of keys) {
    const id = await lastEdit(table, key);
    await assert.rejects(table.undo(key, id), { code: "invalid_value", message: /\/seats/ });
    await table.put(key, { ...(await table.revision(key, id)).before.json(), seats: 5 });
    assert.deepEqual((await table.get(key)).json(), { title: "Plan", seats: 5 });
  }
});

test("an open Y.Doc reports each delete, and continues once that is undone", LIMIT, async (t) => {
  const { owner, member, key } = await share(t), page = await openPage(t, member, key);
  await page.type("one");
  for (const count of [1, 2]) {
    await notes.delete(key);
    await until(() => page.reports.length === count);
    await notes.undo(key, await lastEdit(notes, key));
    await member.store.sync();
  }
  await page.type(" two");
  assert.deepEqual(page.reports.map(({ code }) => code), ["not_found", "not_found"]);
  assert.equal(String((await openPage(t, owner, key)).text), "one two");
});

test("an undo of typing is refused, since it would hide what follows", LIMIT, async (t) => {
  const { owner, member, key } = await share(t), { type } = await openPage(t, member, key);
  await type("one");
  const id = await type(" two");
  await type(" three");
  await assert.rejects(notes.undo(key, id), { code: "conflict", message: /revertTo/ });
  const { text } = await openPage(t, owner, key);
  await until(() => String(text) === "one two three");
});

test("going back to a revision reaches open pages, and survives their typing", LIMIT, async (t) => {
  const { owner, member, key } = await share(t), typist = await openPage(t, member, key);
  const contentOf = ({ doc, text }) => [text.toDelta(), String(doc.getXmlFragment("rich")), doc.getMap("new").size];
  const rich = typist.doc.getXmlFragment("rich"), heading = new Y.XmlElement("heading");
  rich.push([heading]);
  heading.setAttribute("level", "1");
  heading.push([new Y.XmlText("Plan")]);
  const id = await typist.type("one two"), wanted = contentOf(typist);
  rich.delete(0);
  typist.doc.getMap("new").set("a", 1);
  typist.text.delete(0, 4);
  typist.text.format(0, 3, { bold: true });
  await typist.type(" three");

  const page = await openPage(t, owner, key), { version } = await owner.table.revision(key, id, { version: true });
  assert.throws(() => page.provider.revertTo(version), { code: "invalid_value" });
  page.provider.revertTo(version.json());
  page.provider.revertTo(version.json());
  await page.deliver();
  await until(() => !String(typist.text).includes("three"));
  assert.deepEqual(contentOf(typist), wanted);
  await typist.type("!");
  assert.equal(String((await openPage(t, owner, key)).text), "one two!");
});

test("a store restores a vote that has lost against a removal, with the card's other edits", LIMIT, async (t) => {
  administer("table", "alter", "notes", "--handler-config", '{"/cards/*/votes":"sum"}');
  const { owner, member: { store, table }, key } = await share(t), ofOwner = owner.client.table("notes");
  const boardWith = (votes, text) => `{"cards":[{"id":12345678901234567891,"votes":${votes},"text":"${text}"}]}`;
  await ofOwner.put(key, boardWith(3, "milk"));
  await store.sync();
  const seen = await table.get(key);
  await ofOwner.put(key, boardWith(8, "milk and eggs"));
  await ofOwner.put(key, { cards: [] });
  await table.save(seen, boardWith(4, "milk"));
  await until(() => store.status().overlaps.length === 1);
  const [report] = store.status().overlaps;
  const clicks = await Promise.all([store.restore(report), store.restore(report)]);
  assert.deepEqual(clicks.map(({ changed }) => changed).sort(), [false, true]);
  await store.sync();
  assert.deepEqual([(await table.get(key)).text(), store.status().overlaps], [boardWith(9, "milk and eggs"), []]);
});

test("a save of a deleted document says so, and a client restores it", LIMIT, async (t) => {
  const { owner, member: { store, table, client }, key } = await share(t), ofMember = client.table("notes");
  await notes.put(key, { stock: 100, secret: "s" });
  await store.sync();
  const [form, page] = [await ofMember.get(key), await table.get(key)];
  await notes.put(key, { stock: 60 });
  await owner.client.table("notes").delete(key);
  assert.equal((await ofMember.save(form, { ...form.json(), note: "form" })).keyDeleted, true);
  const [report] = await client.overlaps();
  await store.sync();
  assert.equal((await table.save(page, { ...page.json(), tag: "page" })).keyDeleted, true);
  await store.sync();
  assert.deepEqual(await ofMember.restoreEdit(report), { changed: true });
  assert.deepEqual(await ofMember.restoreEdit(report), { changed: false });
  assert.deepEqual((await notes.get(key)).json(), { stock: 60, note: "form", tag: "page" });
});

test("a restore has the old history, and a lost entry enters it unless an owner erases it", LIMIT, async (t) => {
  t.mock.method(console, "warn", () => {});
  const { owner, member: { store, user }, key } = await share(t), secret = `${key}/secret`;
  const usersOf = async (name) => (await notes.history(name)).edits.map((edit) => edit.user);
  await notes.put(key, { n: 1 });
  administer("backup", "backup", "notes");
  const saved = await usersOf(key);
  for (const name of [key, secret]) await notes.put(name, { n: 2 });
  await store.sync();
  administer("restore", "backup", "notes", "--replace");
  await until(() => store.status().lost.length === 2);
  await owner.client.table("notes").erase(secret);
  await store.sync();
  assert.deepEqual(store.status().lost.map((entry) => entry.key), [key]);
  await store.recover(store.status().lost[0]);
  assert.deepEqual([await usersOf(key), await usersOf(secret)], [[user, ...saved], []]);
});

test("a reader cannot replace or remove the owner's awareness", LIMIT, async (t) => {
  const { owner, member, key } = await share(t);
  await owner.store.spaces.setRole(owner.space.id, member.user, "reader");
  const enter = ({ store, space: { authorPrefix } }) => store.presence("here", key, { authorPrefix });
  const openAwareness = () => {
    const doc = new Y.Doc();
    t.after(() => doc.destroy());
    return new KvnodeProvider(doc, { table: owner.table, key, pointer: "/body", presence: enter(owner) }).awareness;
  };
  const anna = openAwareness(), witness = openAwareness(), id = anna.clientID;
  const nameAt = (awareness) => awareness.getStates().get(id)?.name;
  const reader = enter(member).channel("yjs"), room = enter(owner).channel("yjs");
  anna.setLocalState({ name: "Anna" });
  await until(() => nameAt(witness) === "Anna");
  for (const forged of [null, { name: "Forged" }]) {
    for (const [client, named] of [[7, [id]], [7, [7, id]], [String(id), [id]], [id, [id]]]) {
      const source = { states: { get: () => forged }, meta: { get: () => ({ clock: 1000 }) } };
      const update = btoa(String.fromCharCode(...encodeAwarenessUpdate(source, named)));
      reader.set({ client, update });
      await until(() => room.others.some(({ state }) => state.update === update && state.client === client));
      assert.deepEqual([anna, witness].map(nameAt), ["Anna", "Anna"]);
    }
  }
  assert.equal(room.others.find((other) => other.id === reader.id).authorPrefix, member.space.authorPrefix);
  const late = openAwareness();
  anna.setLocalState({ name: "Ann" });
  await until(() => nameAt(witness) === "Ann" && [...late.getStates().values()].some(({ name }) => name === "Ann"));
  assert.notEqual(nameAt(late), "Forged");
});
