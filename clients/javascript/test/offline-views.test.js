// Views and the documents of their entries, against a real node.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Entry } from "kvnode/offline";
import { Browser, Node, openNotes, until } from "./nodes.js";

const LIMIT = { timeout: 120_000 };

const node = await new Node("a").start();
const remote = await node.client().table("notes").create({ documents: true });

function randomOf(seed) {
  return (n) => (seed = seed * 48271 % 2147483647) % n;
}

const pairsOf = (entries) => JSON.stringify(entries?.map(({ key, doc }) => [key, doc]));

test("views with every order and limit equal a scan after few and many changes", LIMIT, async (t) => {
  const [store, notes] = await openNotes(t, new Browser([node])), random = randomOf(1), prefix = "random/";
  const limits = [undefined, 0, 1, 7, 150];
  const ranges = [false, true].flatMap((reverse) => limits.map((limit) => ({ prefix, reverse, limit })));
  await store.sync();
  for (const range of ranges) t.after(notes.subscribe(range, (entries) => entries.sort(() => -1).reverse()));
  for (let round = 0; round < 30; round++) {
    const keys = Array.from({ length: round % 10 === 5 ? 250 : 1 + random(4) }, () => prefix + random(300));
    await Promise.all([...new Set(keys)].map((key) => {
      const table = round % 2 ? remote : notes;
      return random(3) ? table.put(key, { round }) : table.delete(key);
    }));
    await store.sync();
    for (const range of ranges) {
      const scanned = pairsOf(await Array.fromAsync(notes.scan(range)));
      await until(() => pairsOf(notes.view(range).getSnapshot()) === scanned);
    }
  }
  assert.ok(notes.view({ prefix }).getSnapshot().length > 150);
});

test("a change leaves the other entries and their documents as they are", LIMIT, async (t) => {
  for (const key of ["a", "b", "c"]) await remote.put(`same/${key}`, { key });
  const [, notes] = await openNotes(t, new Browser([node])), view = notes.view({ prefix: "same/" });
  t.after(view.subscribe(() => {}));
  await until(() => view.getSnapshot()?.length === 3);
  const before = view.getSnapshot(), documents = before.map(({ doc }) => doc);
  await notes.put("same/b", { key: "changed" });
  await until(() => view.getSnapshot() !== before);
  assert.deepEqual(view.getSnapshot().map(({ doc }, i) => doc === documents[i]), [true, false, true]);
  assert.equal(before[1].doc.key, "b");
});

test("each entry leaves a view when it expires, also offline", LIMIT, async (t) => {
  const browser = new Browser([node]), [store, notes] = await openNotes(t, browser);
  await store.sync();
  browser.goOffline();
  const view = notes.view({ prefix: "ttl/" }), keys = () => String(view.getSnapshot()?.map(({ key }) => key));
  t.after(view.subscribe(() => {}));
  const put = (key, seconds) => notes.put(`ttl/${key}`, {}, { ttl: new Date(Date.now() + 1000 * seconds) });
  for (const [key, seconds] of Object.entries({ a: 3600, b: 1, c: 2, d: 1 })) await put(key, seconds);
  await notes.put("ttl/d", {}, { ttl: "none" });
  await until(() => keys() === "ttl/a,ttl/d");
  await put("a", 1);
  await until(() => keys() === "ttl/d");
});

test("doc is parsed once and deeply frozen, and is undefined for what is not JSON", () => {
  const docOf = (fields) => new Entry({ key: "k", ...fields }).doc;
  const entry = new Entry({ key: "k", value: '\ufeff{"lines":[{"n":1}]}' });
  assert.equal(entry.doc, entry.doc);
  assert.equal(new Proxy(entry, {}).doc, entry.doc);
  assert.throws(() => entry.doc.lines[0].n++, TypeError);
  assert.throws(() => entry.doc.lines.push({}), TypeError);
  assert.ok(!Object.isFrozen(entry.json()));
  assert.equal(docOf({ value: "null" }), null);
  assert.ok(Object.isFrozen(docOf({ value: "[".repeat(50_000) + "]".repeat(50_000) })[0]));
  for (const fields of [{ absent: true }, {}, { value: "" }, { value: "plain" }, { value_base64: "/w==" }]) {
    assert.equal(docOf(fields), undefined);
  }
});
