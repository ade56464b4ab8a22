// Tests that an edit in a three-way table is merged, however long its dialog has been open.

import assert from "node:assert/strict";
import { once } from "node:events";
import { after, test } from "node:test";
import { confirm, makeConflict, press, section, see, startNode, stopAll, visit } from "./harness.js";

const node = await startNode("a", ["--data", "a"]);
after(stopAll);

/** Creates a table in which /n is a sum, and opens the editor of its key. */
async function openEditor(t, name, value, more = {}) {
  const options = { handler: "json-merge", handlerConfig: { "/n": "sum" }, storage: "disk", sync: "always" };
  const table = await node.client.table(name).create({ ...options, ...more });
  await table.put("k", value, { ttl: "1h" });
  const page = await visit(t, `${node.url}/ui/#/tables/${name}?key=k`);
  await press(page, "Edit");
  return { table, page, type: (edited) => page.getByLabel("Value", { exact: true }).fill(JSON.stringify(edited)) };
}

function onPut(page, handle) {
  return page.route(/\/keys\?/, (route) => route.request().method() === "PUT" ? handle(route) : route.fallback());
}

test("an edit is merged after other edits and a restart, and keeps the expiry time", async (t) => {
  const { table, page, type } = await openEditor(t, "late", { a: 0, b: 0 });
  for (const b of [1, 2]) await table.modify("k", () => ({ a: 0, b }));
  node.process.kill();
  await once(node.process, "exit");
  await node.start();
  await type({ a: 1, b: 0 });
  await confirm(page, "Save");
  const entry = await table.get("k");
  assert.deepEqual(entry.json(), { a: 1, b: 2 });
  assert.ok(entry.expires);
});

test("a form that is submitted twice counts once", async (t) => {
  const { table, page, type } = await openEditor(t, "twice", { n: 10 });
  await type({ n: 11 });
  await page.getByRole("dialog").locator("form").evaluate((form) => [1, 2].forEach(() => form.requestSubmit()));
  await see(page, "Saved.");
  assert.deepEqual((await table.get("k")).json(), { n: 11 });
});

test("an overlap is named, with a link to what lost", async (t) => {
  const { table, page, type } = await openEditor(t, "overlap", { title: "old" });
  await table.put("k", { title: "theirs" });
  await type({ title: "mine" });
  await confirm(page, "Save");
  await see(page, /Saved with 1 overlap.*\/title/);
  await page.getByRole("link", { name: "Compare the edits" }).click();
  await see(section(page, "Overlaps"), "theirs");
});

test("an edit that cannot be merged keeps the other siblings, and says so", async (t) => {
  const { table, page, type } = await openEditor(t, "unmerged", {}, { schema: "none" });
  await makeConflict(table, "k", '{"a":0}', "not JSON", '{"a":1}');
  await type({ b: 1 });
  await confirm(page, "Save");
  await see(page, "Saved, but not merged");
  assert.equal((await table.get("k")).siblings.length, 3);
});

test("a key that disappears during an edit does not come back without a time to live", async (t) => {
  const { table, page, type } = await openEditor(t, "brief", { a: 0 });
  await table.delete("k");
  await type({ a: 1 });
  await press(page, "Save");
  await see(page, "this key has expired or been deleted");
  await page.locator("input:invalid").fill("2h");
  await confirm(page, "Overwrite");
  assert.ok((await table.get("k")).expires);
});

test("an unconfirmed edit counts once, also if the user has typed more", async (t) => {
  const { table, page, type } = await openEditor(t, "unconfirmed", { n: 100 });
  let numPuts = 0;
  await onPut(page, async (route) => {
    if (++numPuts > 1) return route.fallback();
    await route.fetch();
    await route.abort();
  });
  await type({ n: 105 });
  await press(page, "Save");
  await see(page, "has not confirmed this edit");
  await type({ n: 106 });
  await confirm(page, "Save");
  assert.deepEqual((await table.get("k")).json(), { n: 106 });
});

test("without saves, an edit is conditional", async (t) => {
  const refusal = { code: "unsupported", message: "not a three-way table" };
  const { table, page, type } = await openEditor(t, "unsupported", { a: 0 });
  await onPut(page, (route) =>
    route.request().headers()["kvnode-save"] ? route.fulfill({ status: 400, json: refusal }) : route.fallback());
  await table.put("k", { a: "theirs" });
  await type({ a: "mine" });
  await press(page, "Save");
  await see(section(page, "Theirs"), "theirs");
  await confirm(page, "Overwrite");
  assert.deepEqual((await table.get("k")).siblings.map((one) => one.json()), [{ a: "mine" }]);
});

test("an edit keeps the digits of the other fields", async (t) => {
  const { table, page } = await openEditor(t, "digits", '{"id":1895131128281567233,"title":"a"}');
  const field = page.getByLabel("Value", { exact: true });
  await field.fill((await field.inputValue()).replace('"a"', '"b"'));
  await confirm(page, "Save");
  assert.match((await table.get("k")).text(), /1895131128281567233,\s*"title": ?"b"/);
});
