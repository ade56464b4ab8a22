// Editors, bound fields and presence, against a real node. clients/browsers has the tests with real fields.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";
import { bindText } from "kvnode/offline";
import { Field } from "./field.js";
import { Browser, Node, pageEvents, until } from "./nodes.js";

const internal = (name) => import(new URL(`editing/${name}.js`, import.meta.resolve("kvnode/offline")));
const { diff } = await internal("diff"), { apply, follow, invert, transform } = await internal("splices");
const { TypedText } = await internal("runs");
const LIMIT = { timeout: 120_000 };

const node = await new Node("a").start(), client = node.client();
const prose = Object.fromEntries(["/note", "/title", "/a~1b/c", "/cards/*/text", "/list/*"].map((at) => [at, "prose"]));
const remote = await client.table("docs").create({ documents: true, handlerConfig: { ...prose, "/n": "sum" } });
await client.table("texts").create({ documents: true, handler: "text-merge", handlerConfig: { "": "prose" } });
await client.table("lines").create({ handler: "set-union", merge: "three-way" });
await client.table("here").create({ storage: "memory" });
const browsers = [0, 1].map(() => new Browser([node], { tables: ["docs", "texts", "lines", "here"] }));
const [store, otherStore] = await Promise.all(browsers.map((browser) => browser.open()));
const docs = store.table("docs");
after(() => Promise.all([store.close(), otherStore.close()]));

class Input extends Field {
  sanitize(text) {
    return text.replace(/[\r\n]/g, "");
  }
}

class URLInput extends Input {
  sanitize(text) {
    return super.sanitize(text).trim();
  }
}

let numKeys = 0;
const unmarked = (text) => text.replace(/[[\]]/g, "");
const settle = () => new Promise(globalThis.setImmediate);

async function edit(value, options) {
  const key = `k${numKeys++}`;
  await docs.put(key, value);
  return docs.edit(key, options);
}

async function bind(marked, options, field = new Field()) {
  const editor = await edit({ note: unmarked(marked) }, options), shown = field.sanitize(marked);
  const unbind = bindText(field, editor, "/note");
  field.setSelectionRange(shown.indexOf("["), shown.indexOf("]") - 1);
  const receive = async (note) => {
    await editor.flush();
    await docs.put(editor.key, { note });
    await editor.flush();
  };
  const stored = async () => {
    await settle();
    return (await docs.get(editor.key)).json().note;
  };
  return { editor, field, unbind, receive, stored };
}

function seeded(seed) {
  return (limit) => (seed = seed * 48271 % 0x7fffffff) % limit;
}

test("each change counts once, at whatever point of a save or read it is made", LIMIT, async () => {
  await remote.put("sum", { n: 0 });
  await Promise.all([store.sync(), otherStore.sync()]);
  const editors = await Promise.all([store, store, otherStore].map((one) => one.table("docs").edit("sum")));
  await Promise.all(editors.map(async (editor, i) => {
    for (let n = 0, random = seeded(i + 1); n < 60; n++) {
      editor.change((value) => value.n++);
      for (let ticks = random(150); ticks > 0; ticks--) await null;
      if (n % 20 === 0) await store.sync();
    }
    await editor.flush();
  }));
  for (const one of [store, otherStore, store]) await one.sync();
  assert.deepEqual((await remote.get("sum")).json(), { n: 180 });
  await until(() => editors.every(({ value }) => value.n === 180));
});

test("a person who types faster than the store saves still sees other people's changes", LIMIT, async (t) => {
  const table = docs.forTyping(), { save } = table, titles = [];
  t.mock.method(docs, "forTyping", () => table);
  const editor = await edit({ n: 0, title: "old" });
  await store.sync();
  t.mock.method(table, "save", async (seen, value) => {
    const saved = await save(seen, value);
    titles.push(editor.value.title);
    if (titles.length === 1) await docs.put(editor.key, { n: 101, title: "new" });
    if (titles.length < 10) editor.change((draft) => draft.n++);
    return saved;
  });
  editor.change((draft) => draft.n++);
  await until(() => !editor.unsaved);
  await store.sync();
  assert.deepEqual([titles.at(-1), (await remote.get(editor.key)).json()], ["new", { n: 110, title: "new" }]);
});

test("a change is saved exactly if it changes the printed document", LIMIT, async () => {
  const editor = await edit({ a: 1, b: [] });
  let seed = 5;
  const random = (limit) => (seed = seed * 48271 % 0x7fffffff) % limit;
  const values = [1, "1", null, undefined, NaN, [], {}, [1], { 0: 1 }, { x: 1, y: 2 }, { y: 2, x: 1 }];
  for (let i = 0; i < 1000; i++) {
    const before = editor.value, name = "ab"[random(2)], member = values[random(values.length)];
    const moves = random(3) === 0;
    const change = (draft) => {
      if (moves) delete draft[name];
      draft[name] = member;
    };
    const expected = { ...before };
    change(expected);
    editor.change(change);
    assert.equal(JSON.stringify(editor.value), JSON.stringify(expected));
    assert.equal(editor.value === before, JSON.stringify(before) === JSON.stringify(expected));
  }
  await editor.close();
});

test("a change that cannot be saved is reported, and stays until it is corrected or discarded", LIMIT, async () => {
  const errors = [], editor = await edit({ n: 1 }, { onError: ({ code }) => errors.push(code) });
  const overfill = async () => {
    editor.change((value) => Object.assign(value, { n: value.n + 1, note: "x".repeat(2 << 20) }));
    await assert.rejects(editor.flush(), { code: "value_too_large" });
    assert.deepEqual([editor.unsaved, editor.error.code], [true, "value_too_large"]);
  };
  await overfill();
  await editor.discard();
  assert.deepEqual([editor.unsaved, editor.value, editor.error], [false, { n: 1 }, undefined]);
  await overfill();
  editor.change((value) => delete value.note);
  await editor.close();
  assert.deepEqual([(await docs.get(editor.key)).json(), errors.length], [{ n: 2 }, 2]);
});

test("an editor does not read its own writes back, and sees those of another tab", LIMIT, async (t) => {
  const browser = new Browser([node], { tables: ["docs"] }), modes = [];
  const storage = async (name) => {
    const shared = await browser.profile.storage(name);
    const transact = (mode, work) => {
      modes.push(mode);
      return shared.transact(mode, work);
    };
    return { ...shared, transact };
  };
  const tabs = [await browser.open({ storage }), await browser.open()];
  t.after(() => Promise.all(tabs.map((tab) => tab.close())));
  await remote.put(t.name, { n: 0 });
  await tabs[0].sync();
  const editor = await tabs[0].table("docs").edit(t.name);
  browser.goOffline();
  await settle();
  modes.length = 0;
  for (let i = 0; i < 20; i++) {
    editor.change((value) => value.n++);
    await editor.flush();
  }
  assert.ok(modes.filter((mode) => mode === "read").length < 5, String(modes));
  await tabs[1].table("docs").put(t.name, { n: 100 });
  await editor.flush();
  assert.deepEqual(editor.value, { n: 100 });
});

test("a misuse throws, and changes nothing", LIMIT, async () => {
  const editor = await edit({ list: [1], owner: { id: 1 } }), { value } = editor;
  assert.throws(() => editor.value.list.push(2), TypeError);
  assert.throws(() => editor.change((old) => ({ ...old, n: 1 })), /in place/);
  assert.throws(() => editor.change(async (draft) => draft.list.pop()), /async/);
  assert.throws(() => editor.change((draft) => draft.list.pop().no.such), TypeError);
  assert.throws(() => bindText(new Field(), editor, "note"), /JSON Pointer/);
  assert.throws(() => bindText(new Field(), editor, "/owner/name"), /add {"\/owner\/name":"prose"}/);
  assert.throws(() => bindText(new Field(), Promise.resolve(editor), "/note"), /await/);
  for (const replace of [() => ({}), () => null, () => [], () => ({ id: 1 }), ({ no }) => ({ ...no })]) {
    assert.throws(() => editor.change(replace), /in place/, String(replace));
  }
  editor.change((draft) => draft.owner = { id: 1 });
  editor.change((draft) => draft.list.splice(5, 1));
  editor.change((draft) => draft.no ? draft.no++ : null);
  await editor.close();
  assert.throws(() => editor.change(() => {}), /closed/);
  assert.equal(editor.value, value);
});

test("typing creates an absent key, also in a table of texts", LIMIT, async () => {
  for (const [table, pointer, expected] of [
    ["docs", "/a~1b/c", /^{"a\/b":{"c":"hello","c~":"\w{8}\.0\.5\.\w{8}"}}$/],
    ["texts", "", /^hello$/],
  ]) {
    const editor = await store.table(table).edit("absent"), field = new Field();
    bindText(field, editor, pointer);
    assert.equal(editor.value, null);
    field.type("hello");
    await editor.close();
    await store.sync();
    assert.match((await client.table(table).get("absent")).text(), expected);
  }
});

test("a field follows its element, and is read-only without a string", LIMIT, async () => {
  const editor = await edit({ cards: [{ id: 1 }, { id: 2, text: "" }] }), field = new Field();
  bindText(field, editor, ({ cards }) => `/cards/${cards.findIndex(({ id }) => id === 2)}/text`);
  editor.change(({ cards }) => cards.reverse());
  field.type("b");
  assert.deepEqual(editor.value.cards, [{ id: 2, text: "b" }, { id: 1 }]);
  for (const [cards, readOnly] of [[[], true], [[{ id: 2 }], false], [[{ id: 2, text: 7 }], true]]) {
    editor.change((value) => value.cards = cards);
    assert.equal(field.readOnly, readOnly);
  }
});

test("the selection stays at its words", LIMIT, async () => {
  for (const [before, expected] of [
    ["one [two] three", "zero one [two] three four"],
    ["one [two] three", "one (([two])) three"],
    ["one tw[]o three", "one[] three"],
    ["Notes:\nbuy\nb[]ook", "Notes:\nb[]ook"],
    ["Notes:[]", "Notes:[]\nsend"],
    ["Notes:\nb[]", "Notes:\nbuy\nb[]"],
    ["Notes:\n[]sale", "Notes:\nsend\n[]sale"],
    ["Agenda\nbook[]\nEnd", "Agenda!\nbig oak ok\nbook[]\nEnd."],
    ["the cat. the cat[]. the end", "So the cat. the cat[]. the end!"],
    ["😀[]😀", "😁😀[]😀😂"],
  ]) {
    const { field, receive } = await bind(before);
    await receive(unmarked(expected));
    assert.equal(field.marked, expected);
  }
});

test("the caret stays in its place while others type the same words on both sides", () => {
  const random = seeded(3), words = "the cat and the hat sat on a mat".split(" ");
  const phrase = (max) => Array.from({ length: random(max) }, () => ` ${words[random(words.length)]}`).join("");
  for (let i = 0; i < 3000; i++) {
    const [first, own, last] = ["anna:", ". ben:", ". mia:"].map((name) => name + phrase(40));
    const head = first + phrase(20) + own, old = `${first}${own}${last}.`, text = `${head}${last}${phrase(20)}.`;
    assert.equal(follow(first.length + own.length, diff(old, text), "before"), head.length, `${old}\n${text}`);
  }
});

test("undo and redo change only one's own typing", LIMIT, async (t) => {
  const { field, receive, stored } = await bind("We meet [today].");
  const start = Date.now(), now = t.mock.method(Date, "now", () => start);
  field.type("on Monday");
  now.mock.restore();
  await receive("Note: We meet on Easter Monday. Yes.");
  field.send("keydown", { key: "z", ctrlKey: true });
  assert.equal(await stored(), "Note: We meet today Easter. Yes.");
  await receive("We meet today Easter. Yes.");
  field.send("beforeinput", { inputType: "historyRedo" });
  assert.equal(field.marked, "We meet on Easter Monday[]. Yes.");
});

const storedOf = async (editor) => editor.flush().then(() => docs.get(editor.key)).then((entry) => entry.json());

test("an editor hides runs, and keeps them with their string through any change", LIMIT, async () => {
  const editor = await edit({ cards: [{ text: "" }, { id: 2, text: "" }] });
  for (const [i, text] of ["one", "two"].entries()) {
    const field = new Field(), unbind = bindText(field, editor, `/cards/${i}/text`);
    field.type(text);
    unbind();
  }
  const [one, two] = (await storedOf(editor)).cards, visible = [{ text: "one" }, { id: 2, text: "two" }];
  assert.deepEqual([Object.keys(one), editor.value.cards], [["text", "text~"], visible]);
  editor.change((draft) => assert.deepEqual(draft.cards, visible));
  assert.equal(editor.unsaved, false);
  editor.change((draft) => draft.cards = draft.cards.map((card) => ({ ...card })).reverse());
  assert.deepEqual((await storedOf(editor)).cards, [two, one]);
  editor.change(({ cards }) => {
    cards[0].text += "!";
    cards[1].text = null;
  });
  assert.deepEqual((await storedOf(editor)).cards, [{ ...two, text: "two!" }, { text: null }]);
  assert.ok(Object.isFrozen(editor.value.cards[0]));
  editor.change(({ cards }) => cards[0].text = "three");
  assert.deepEqual((await storedOf(editor)).cards[0], { id: 2, text: "three" });
});

test("a member that is only named like runs stays, and an array has none", LIMIT, async () => {
  const runs = "5f0c91d2.0.1.0123abcd", others = { "note~": "mine", other: "a", "other~": runs, "title~": runs };
  const editor = await edit({ note: "", list: [""], ...others });
  for (const pointer of ["/note", "/list/0"]) {
    const field = new Field();
    bindText(field, editor, pointer);
    field.type("a");
  }
  const expected = { note: "a", list: ["a"], ...others };
  assert.deepEqual([editor.value, await storedOf(editor)], [expected, expected]);
});

test("typing in the stored sample keeps its runs", LIMIT, async () => {
  const sample = readFileSync(new URL("testdata/runs.jsonl", import.meta.url), "utf8");
  const merged = JSON.parse(sample.split("\n")[3]), editor = await edit(merged), field = new Field();
  bindText(field, editor, "/note");
  field.replace(field.value.length, field.value.length, "!", "insertText");
  assert.deepEqual(editor.value, { note: "To do: Buy milk 🥛Call the café!" });
  assert.deepEqual((await storedOf(editor))["note~"].split(" ").slice(0, -1), merged["note~"].split(" "));
});

test("text that is typed over a selection is one run, also if it begins with the same letter", LIMIT, async () => {
  const { editor, field } = await bind("[Shop on Friday.]");
  field.type("Sleep");
  const stored = await storedOf(editor);
  assert.deepEqual(TypedText.read(stored.note, stored["note~"]).runs.map((run) => run.text), ["Sleep"]);
});

test("a page writes no runs until its node announces them", LIMIT, async (t) => {
  const { FieldRules } = await internal("field-rules"), { of } = FieldRules;
  t.mock.method(FieldRules, "of", (table) => of({ ...table, runRules: undefined }));
  const { editor, field } = await bind("[]");
  field.type("a");
  assert.deepEqual(await storedOf(editor), { note: "a" });
});

test("many runs are dropped after a rest, and too many at once", LIMIT, async (t) => {
  const { editor, field } = await bind("[]"), start = Date.now(), clock = t.mock.method(Date, "now", () => start);
  const numRunsAfter = async (numKeys) => {
    for (let i = 0; i < numKeys; i++) field.replace(0, 0, "a", "insertText");
    return (await storedOf(editor))["note~"].split(" ").length;
  };
  assert.equal(await numRunsAfter(300), 300);
  clock.mock.mockImplementation(() => start + 5000);
  assert.deepEqual([await numRunsAfter(1), await numRunsAfter(1022), await numRunsAfter(1)], [2, 1024, 2]);
  assert.equal(editor.value.note, "a".repeat(1324));
});

test("a hold can keep one's own changes from being saved", LIMIT, async () => {
  const { editor, field, stored } = await bind("[]"), release = editor.hold({ saves: true });
  field.type("a");
  assert.deepEqual([await stored(), editor.unsaved], ["", true]);
  release();
  assert.equal(await stored(), "a");
});

test("other people's changes wait for the end of a composition", LIMIT, async () => {
  const { editor, field, receive } = await bind("one two []");
  field.send("compositionstart");
  field.type("に");
  await receive("zero one two に");
  field.type("ほ");
  assert.equal(field.value, "one two にほ");
  field.send("compositionend");
  await editor.flush();
  assert.equal(field.marked, "zero one two にほ[]");
});

test("a composition holds only its own string, and is saved meanwhile", LIMIT, async () => {
  const editor = await edit({ note: "one\r\ntwo .", title: "old", n: 0 }), [note, title] = [new Field(), new Input()];
  bindText(note, editor, "/note");
  bindText(title, editor, "/title");
  const receive = async (change) => {
    await editor.flush();
    await docs.modify(editor.key, (entry) => ({ ...entry.json(), ...change(entry.json()) }));
    await editor.flush();
  };
  note.setSelectionRange(8, 8);
  note.send("compositionstart");
  note.type("に");
  await receive((old) => ({ note: `zero\r\n${old.note} three`, title: "new", n: 1 }));
  assert.deepEqual([note.marked, title.value, editor.value.n], ["one\ntwo に[].", "new", 1]);
  note.type("ほん");
  editor.change((draft) => draft.n++);
  await receive((old) => ({ note: old.note.replace("one", "1") }));
  note.replace(8, 11, "日本", "insertCompositionText");
  note.send("compositionend");
  note.send("compositionstart");
  await editor.flush();
  assert.equal(note.marked, "one\ntwo 日本[].");
  const expected = { note: "zero\r\n1\r\ntwo 日本. three", title: "new", n: 2 };
  assert.deepEqual(editor.value, expected);
  assert.equal((await docs.get(editor.key)).json().note, expected.note);
  note.send("compositionend");
  await editor.flush();
  assert.equal(note.marked, "zero\n1\ntwo 日本[]. three");
});

test("the page's own change, a delete and a value that is not a string end a composition", LIMIT, async () => {
  for (const change of [
    (editor) => editor.change((draft) => draft.note = ""),
    (editor) => docs.delete(editor.key),
    (editor) => docs.put(editor.key, { note: 7 }),
  ]) {
    const { editor, field, receive } = await bind("one []");
    field.send("compositionstart");
    field.type("に");
    await receive("zero one に");
    await change(editor);
    await editor.flush();
    assert.equal(field.value, "");
    await receive("again");
    assert.equal(field.value, "again");
  }
});

test("two people type in a text with CRLF", LIMIT, async () => {
  await remote.put("crlf", { note: "milk\r\neggs\r\ntea" });
  const stores = [store, otherStore];
  await Promise.all(stores.map((one) => one.sync()));
  const editors = await Promise.all(stores.map((one) => one.table("docs").edit("crlf")));
  for (const [i, [caret, text]] of [[4, " 2l"], [9, " x6"]].entries()) {
    const field = new Field();
    bindText(field, editors[i], "/note");
    field.setSelectionRange(caret, caret);
    field.type(text);
  }
  await Promise.all(editors.map((editor) => editor.close()));
  await Promise.all(stores.map((one) => one.sync()));
  assert.equal((await remote.get("crlf")).json().note, "milk 2l\r\neggs x6\r\ntea");
});

test("only what was typed is saved, however a field shows the string, and undo restores that", LIMIT, async () => {
  for (const [Kind, before, typed, expected] of [
    [Field, "a\r\nb[]\nc\rd", "x", "a\r\nbx\nc\rd"],
    [Field, "a\r\n[]b", "x\ny", "a\r\nx\r\nyb"],
    [Field, "a\r[]b", "\n", "a\r\rb"],
    [Field, "a\nb[\r\n]c", "", "a\nbc"],
    [Field, "a[\r\nb\rc]\r\n", "x", "ax\r\n"],
    [Input, "milk[]\r\neggs\n", " 2l", "milk 2l\r\neggs\n"],
    [Input, "a\n[b]\nc", "", "a\n\nc"],
    [Input, "a\r[b]\nc", "x", "a\rx\nc"],
    [Input, "[a\nb]\n", "x", "x\n"],
    [URLInput, " []a.org\n ", "www.", " www.a.org\n "],
  ]) {
    const { editor, field, unbind } = await bind(before, {}, new Kind());
    field.replace(field.selectionStart, field.selectionEnd, typed, "insertFromPaste");
    const notes = [editor.value.note];
    for (const inputType of ["historyUndo", "historyRedo"]) {
      field.send("beforeinput", { inputType });
      notes.push(editor.value.note);
    }
    unbind();
    assert.deepEqual(notes, [expected, unmarked(before), expected]);
  }
});

test("the selection and undo survive a change of the line ends", LIMIT, async () => {
  const { field, receive, stored } = await bind("one\ntwo[]\nthree");
  field.type("\nnew ");
  await receive("zero\r\none\r\ntwo\r\nnew \r\nthree");
  assert.equal(field.marked, "zero\none\ntwo\nnew []\nthree");
  field.send("beforeinput", { inputType: "historyUndo" });
  assert.deepEqual([field.marked, await stored()], ["zero\none\ntwo[]\nthree", "zero\r\none\r\ntwo\r\nthree"]);
});

test("after random edits, undos and changes of others, a field shows the stored string", LIMIT, async () => {
  const random = seeded(11), word = (letters) => Array.from({ length: random(5) }, () => letters[random(5)]).join("");
  for (let i = 0; i < 60; i++) {
    const { editor, field, unbind } = await bind(`[]${word("ab\r\r\n")}c`, {}, i % 2 ? new Field() : new Input());
    for (let step = 0; step < 30; step++) {
      const from = random(field.value.length + 1), to = from + random(Math.min(field.value.length - from, 2) + 1);
      const action = random(5), added = word("ab\r\r\n");
      if (action === 0) editor.change((draft) => draft.note = draft.note.slice(0, from) + added + draft.note.slice(to));
      else if (action < 3) field.replace(from, to, field.sanitize(added), `type ${random(2)}`);
      else field.send("beforeinput", { inputType: random(3) ? "historyUndo" : "historyRedo" });
      assert.equal(field.sanitize(editor.value.note), field.value);
    }
    unbind();
    await editor.close();
  }
});

test("random diffs apply, invert and commute, and split no character", () => {
  const random = seeded(7), letters = [..."ab \n😀😁"];
  const word = (max) => Array.from({ length: random(max) }, () => letters[random(letters.length)]).join("");
  for (let i = 0; i < 3000; i++) {
    const old = word(60), vary = () => [...old].map((letter) => random(8) ? letter : word(4)).join("");
    const ours = vary(), theirs = vary(), a = diff(old, ours), b = diff(old, theirs);
    assert.deepEqual([apply(old, a), apply(ours, invert(old, a))], [ours, old]);
    const merged = apply(theirs, transform(a, b, "before"));
    assert.equal(apply(ours, transform(b, a, "after")), merged);
    assert.ok(merged.isWellFormed());
  }
});

test("presence shows the others in a room, and queues nothing offline", LIMIT, async () => {
  const anna = store.presence("here", "room"), ben = otherStore.presence("here", "room"), here = client.table("here");
  const sees = (one, states) => until(() => one.others.map(({ state }) => state).join() === states);
  await here.putMany([["room/garbage", "{"], ["room/inner/id", "1"]]);
  anna.set("anna");
  ben.set("ben");
  await Promise.all([sees(anna, "ben"), sees(ben, "anna")]);
  assert.ok((await here.get(`room/${ben.id}`)).ttlMs <= 30_000);
  assert.throws(() => ben.set("x".repeat(20_000)), { code: "value_too_large" });

  browsers[1].goOffline();
  await sees(ben, "");
  const sent = new Set();
  browsers[1].intercept = (_, send, { method, body }) => {
    if (method === "PUT") sent.add(new TextDecoder().decode(body));
    return send();
  };
  for (const state of [1, 2, 3]) {
    ben.set(state);
    await settle();
  }
  assert.deepEqual(otherStore.status().pending, []);
  browsers[1].isOffline = false;
  await Promise.all([otherStore.sync(), sees(anna, "3"), sees(ben, "anna")]);
  assert.deepEqual([...sent], ["3"]);
  await ben.leave();
  assert.equal((await here.get(`room/${ben.id}`)).exists, false);
  await here.put("room/crashed", "1", { ttl: "1s" });
  await store.sync();
  await sees(anna, "");
});

test("presence with an author's prefix writes only there, and keeps rooms and channels apart", LIMIT, async (t) => {
  const enter = (own, user) => own.presence("here", "space/s/plan", { authorPrefix: `space/s/${user}/` });
  const anna = enter(store, "anna"), ben = enter(otherStore, "ben"), here = client.table("here");
  t.after(() => Promise.all([anna.leave(), ben.leave()]));
  await here.put("space/s/mia/memo/id", "1");
  const sending = ben.channel("c"), receiving = anna.channel("c");
  ben.set("ben");
  sending.set("caret");
  await until(() => receiving.others.length > 0 && anna.others.some(({ id }) => id === ben.id));
  assert.deepEqual(anna.others, [{ id: ben.id, state: "ben", authorPrefix: "space/s/ben/" }]);
  assert.equal((await here.get(`space/s/ben/plan/c/${sending.id}`)).json(), "caret");
  assert.throws(() => store.presence("here", "space/t/plan", { authorPrefix: "space/s/anna/" }), TypeError);
});

test("presence reports a missing table, and works once that is created", LIMIT, async (t) => {
  const own = await new Browser([node], { tables: ["docs", "late"] }).open();
  t.after(() => own.close());
  const error = await new Promise((onError) => own.presence("late", "room", { onError }).set(1));
  assert.equal(error.code, "no_table");
  await client.table("late").create({ storage: "memory" });
  const second = own.presence("late", "room");
  await until(() => second.others.length === 1);
});

test("neither undo nor pending typing brings an erased text back", LIMIT, async () => {
  const { editor, field } = await bind("hi [secret]", { onError() {} }), undo = { inputType: "historyUndo" };
  field.type("x");
  await editor.flush();
  await store.sync();
  const release = editor.hold();
  await remote.erase(editor.key);
  await remote.put(editor.key, { note: "hi x!" });
  await store.sync(); // if the copy had only the delete, that would win, and the field would be empty
  field.type("y");
  release();
  await until(() => store.status().pending.some(({ reason }) => reason === "erased"));
  field.type("z");
  await assert.rejects(editor.flush(), { code: "erased", message: /discard its blocked write/ });

  await store.discard(store.status().pending.find(({ reason }) => reason === "erased"));
  await store.sync();
  await editor.discard();
  for (let i = 0; i < 3; i++) field.send("beforeinput", undo);
  field.setSelectionRange(0, 0);
  field.type("o");
  await editor.flush();
  await store.sync();
  assert.equal((await remote.get(editor.key)).json().note, "ohi x!");
});

test("undo brings nothing back if an erased key is created again with the same text", LIMIT, async () => {
  const { editor, field } = await bind("hi [secret]");
  const deliver = () => editor.flush().then(() => store.sync()).then(() => editor.flush());
  field.type("x");
  await deliver();
  assert.equal(editor.generation, 0);
  const release = editor.hold();
  await remote.erase(editor.key);
  await remote.put(editor.key, editor.value);
  await store.sync();
  release();
  await deliver();
  field.send("beforeinput", { inputType: "historyUndo" });
  assert.equal(field.value, "hi x");
});

test("leaving the page asks first while typing is unsaved", LIMIT, async (t) => {
  const send = pageEvents(t), { editor, field, stored } = await bind("Notes:[]");
  field.type("\nbook");
  assert.equal(send("beforeunload").defaultPrevented, true);
  assert.equal(await stored(), "Notes:\nbook");
  await editor.flush();
  assert.equal(send("beforeunload").defaultPrevented, false);
});

test("a participant leaves with its page, which can no longer fetch a token, and returns with it", LIMIT, async (t) => {
  let token = Promise.resolve("");
  const send = pageEvents(t), own = await new Browser([node], { tables: ["here"], token: () => token }).open();
  t.after(() => own.close());
  const anna = own.presence("here", "hall"), isHere = () => client.table("here").get(`hall/${anna.id}`);
  anna.set("anna");
  await until(async () => (await isHere()).exists);
  token = new Promise(() => {});
  const requests = t.mock.method(globalThis, "fetch");
  send("pagehide");
  const sent = requests.mock.calls.map(({ arguments: [, one] }) => [one.method, one.keepalive]);
  assert.deepEqual(sent, [["DELETE", true]]);
  await until(async () => !(await isHere()).exists);
  token = Promise.resolve("");
  send("pageshow");
  await until(async () => (await isHere()).exists);
});

test("an editor opens with the changes of one that is still closing", LIMIT, async () => {
  await docs.put("reopened", { note: "" });
  for (const note of ["", "a", "aa", "aaa"]) {
    const editor = await docs.edit("reopened");
    assert.equal(editor.value.note, note);
    editor.change((value) => value.note += "a");
    editor.close();
  }
  await (await docs.edit("reopened")).close();
});

test("two people who start an empty text with the same letter keep their words", LIMIT, async () => {
  for (const initial of [undefined, { note: "" }]) {
    const key = `k${numKeys++}`, stores = [store, otherStore];
    if (initial) await remote.put(key, initial);
    await Promise.all(stores.map((one) => one.sync()));
    const editors = await Promise.all(stores.map((one) => one.table("docs").edit(key)));
    const fields = editors.map((editor) => {
      const field = new Field();
      editor.hold();
      bindText(field, editor, "/note");
      return field;
    });
    for (const parts of [["t", "t"], ["he ", "ell "]]) {
      fields.forEach((field, i) => field.type(parts[i]));
      await settle();
      for (const one of stores) await one.sync();
    }
    await Promise.all(editors.map((editor) => editor.close()));
    for (const one of stores) await one.sync();
    assert.deepEqual((await remote.get(key)).json().note.trim().split(/\s+/).sort(), ["tell", "the"]);
  }
});

test("an editor takes text under any handler", async () => {
  await store.table("lines").put("list", "milk");
  const editor = await store.table("lines").edit("list", { text: true });
  editor.change((list) => `${list}\ntea`);
  await editor.close();
  await store.sync();
  assert.equal((await client.table("lines").get("list")).text(), "milk\ntea");
});
