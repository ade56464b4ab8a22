// Tests the history of a key, and the trash.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { confirm, connect, press, section, see, shell, startNode, stopAll, visit } from "./harness.js";

const MARKUP = "<img src=x>";
const node = await startNode("a", ["--data", "a"]);
after(stopAll);
const table = await node.client.table("stock").create({ documents: true, history: "30d" });

test("edits are grouped and compared, one is undone, and a save goes back", async (t) => {
  for (const [price, note] of [[1, "a"], [2, "a"], [2, "b"], [2, MARKUP]]) await table.put("k", { price, note });
  const page = await visit(t, `${node.url}/ui/#/tables/stock?key=k`);
  await page.getByRole("link", { name: "History", exact: true }).click();
  await page.getByRole("link", { name: "3 edits" }).click();
  await see(section(page, "Before"), '"price": 1');
  await see(section(page, "After"), MARKUP);

  await page.getByRole("link", { name: "List each edit" }).click();
  await press(page.getByRole("row", { name: "/price" }), "Undo");
  await see(page, "An undo");
  assert.deepEqual((await table.get("k")).json(), { price: 1, note: MARKUP });
  await press(page.getByRole("row", { name: "/note" }).last(), "Undo");
  await see(page.getByRole("alert"), "/note");

  await press(page, "Go back to before it…");
  await see(section(page, "That version"), '"note": "a"');
  await confirm(page, "Save");
  assert.deepEqual((await table.get("k")).json(), { price: 1, note: "a" });
});

test("going back to a version keeps what was added beside its edit", async (t) => {
  await table.put("board", { cards: [], votes: 0 });
  const [bens, annas] = [await table.get("board"), await table.get("board")];
  await table.save(bens, { cards: ["Ben's"], votes: 0 });
  await table.save(annas, { cards: [], votes: 1 });
  await table.save(await table.get("board"), { cards: ["Ben's"], votes: 7 });
  const page = await visit(t, `${node.url}/ui/#/tables/stock/history?each=true&key=board`);
  await page.getByRole("link", { name: "1 edit" }).nth(1).click();
  await press(page, "Go back to this version…");
  await see(section(page, "That version"), "Ben's");
  await table.modify("board", (entry) => ({ ...entry.json(), late: true }));
  await confirm(page, "Save");
  assert.deepEqual((await table.get("board")).json(), { cards: ["Ben's"], votes: 1, late: true });
});

test("a group of edits is undone after a preview", async (t) => {
  for (const note of ["a", "ab", "abc"]) await table.put("typed", { note });
  const page = await visit(t, `${node.url}/ui/#/tables/stock?key=typed`);
  await page.getByRole("link", { name: "History", exact: true }).click();
  await press(page, "Undo all…");
  await see(page, "Change /note");
  assert.deepEqual((await table.get("typed")).json(), { note: "abc" });
  await confirm(page, "Undo");
  assert.deepEqual((await table.get("typed")).json(), { note: "a" });
});

test("two people who type at once get one row each, which shows and undoes only their own letters", async (t) => {
  const token = await shell("kvnode user add anna --admin '*' --token --users users.yaml");
  const bensToken = await shell("kvnode user add ben --write '*' --token --users users.yaml");
  const shared = await startNode("b", ["--data", "b", "--users", "users.yaml"], { token });
  const ofAnna = await shared.client.table("notes").create({ documents: true, history: "30d" });
  const ofBen = connect(shared.http, { token: bensToken }).table("notes");
  await ofAnna.put("k", { a: "", b: "" });
  for (let n = 1; n <= 7; n++) {
    await ofAnna.put("k", { a: "a".repeat(n), b: "b".repeat(n - 1) });
    await ofBen.put("k", { a: "a".repeat(n), b: "b".repeat(n) });
  }
  const [bensRow] = (await shell(`KVNODE_TOKEN=${token} kvnode history notes k --addr ${shared.http}`)).split("anna");
  assert.match(bensRow, /ben +7 edits +\/b: "" -> "bbbbbbb"/);
  assert.doesNotMatch(bensRow, /\/a/);

  const page = await visit(t, `${shared.url}/ui/#/tables/notes?key=k`);
  await page.getByLabel("Password").fill(token);
  await press(page, "Log in");
  await page.getByRole("link", { name: "History", exact: true }).click();
  const row = page.getByRole("row", { name: "ben" });
  await row.getByRole("link", { name: "7 edits" }).click();
  await see(page, "Their changes are left out");
  const changed = await section(page, "Difference").getByRole("cell").allTextContents();
  assert.deepEqual(changed, ["/b", '""', '"bbbbbbb"']);
  await press(row, "Undo all…");
  await confirm(page, "Undo");
  assert.deepEqual((await ofAnna.get("k")).json(), { a: "aaaaaaa", b: "" });
});

test("a deleted key comes back from the trash", async (t) => {
  await table.put(MARKUP, { n: 1 });
  const page = await visit(t, `${node.url}/ui/#/tables/stock?key=${encodeURIComponent(MARKUP)}`);
  await press(page, "Delete");
  await see(page, "stay in the trash");
  await confirm(page, "Delete");
  await page.getByRole("link", { name: "History and trash" }).click();
  await see(section(page, "Trash"), MARKUP);
  await press(page, "Restore");
  await see(page, "The trash is empty");
  assert.deepEqual((await table.get(MARKUP)).json(), { n: 1 });
});
