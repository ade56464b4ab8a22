// Tests that a button does only what the page has said, and only once.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { confirm, makeConflict, press, section, see, startNode, stopAll, visit } from "./harness.js";

const node = await startNode("a", ["--data", "a"]);
after(stopAll);
const create = (name) => node.client.table(name).create({ documents: true, history: "30d" });
const stock = await create("stock");
const trashOf = async (table) => (await table.trash()).edits.map(({ key }) => key);

/** Clicks twice at one point, and lets the page change in between. */
async function doubleClick(page, button, between) {
  const { x, y, width, height } = await button.boundingBox();
  await page.mouse.move(x + width / 2, y + height / 2);
  for (const clickCount of [1, 2]) {
    await page.mouse.down({ clickCount });
    await page.mouse.up({ clickCount });
    if (clickCount === 1) await between();
  }
}

for (const how of ["a double click on", "a second Enter after"]) {
  test(`${how} Undo does not undo the row that takes its place`, async (t) => {
    for (const value of [{ a: 0, b: 0 }, { a: 1, b: 0 }, { a: 1, b: 1 }]) await stock.put(how, value);
    const page = await visit(t, `${node.url}/ui/#/tables/stock/history?each=true&key=${encodeURIComponent(how)}`);
    const undo = page.getByRole("row", { name: "/a" }).getByRole("button", { name: "Undo", exact: true }).first();
    let numUndos = 0;
    page.on("request", (request) => numUndos += request.url().includes("/undo"));
    if (how.includes("click")) await doubleClick(page, undo, () => see(page, "An undo"));
    else {
      await undo.press("Enter");
      await see(page, "An undo");
      await page.keyboard.press("Enter");
    }
    await page.getByRole("link", { name: "Current value" }).click();
    await see(page, "Version");
    assert.deepEqual([numUndos, (await stock.get(how)).json()], [1, { a: 0, b: 1 }]);
  });
}

test("a double click on Restore restores one key", async (t) => {
  const table = await create("trashed");
  for (const key of ["a", "b"]) await table.put(key, {}).then(() => table.delete(key));
  const page = await visit(t, `${node.url}/ui/#/tables/trashed/history`);
  const restore = page.getByRole("button", { name: "Restore" });
  await doubleClick(page, restore.first(), () => restore.nth(1).waitFor({ state: "detached" }));
  await page.getByRole("link", { name: "Options" }).click();
  await section(page, "Options").waitFor();
  assert.equal((await trashOf(table)).length, 1);
});

test("undoing a creation asks before it deletes the key", async (t) => {
  await stock.put("new", {});
  const page = await visit(t, `${node.url}/ui/#/tables/stock/history?key=new`);
  await press(page.getByRole("row", { name: "Created" }), "Undo…");
  await see(page, "undoing it deletes the key");
  assert.ok((await stock.get("new")).exists);
  await confirm(page, "Delete");
  await see(page, "The key is deleted");
  assert.ok((await trashOf(stock)).includes("new"));
});

test("a duration needs a unit, and a shorter history needs an answer", async (t) => {
  const table = await create("kept"), page = await visit(t, `${node.url}/ui/#/tables/kept/options`);
  const history = async () => (await (await node.client.request("GET", "/v1/tables/kept")).json()).options.history;
  await table.put("k", {}).then(() => table.delete("k"));
  await press(page, "Alter");
  for (const label of ["Time to live", "History"]) {
    const field = page.getByLabel(label, { exact: true });
    await field.fill("30");
    assert.equal(await field.evaluate((input) => input.checkValidity()), false);
    await field.fill("none");
  }
  for (const [value, loss] of [["none", "deletes all edits"], ["30s", "older than 30s"]]) {
    await page.getByLabel("History", { exact: true }).fill(value);
    await press(page, "Save");
    await see(page, loss);
    await press(page.getByRole("dialog", { name: "Shorten" }), "Cancel");
  }
  assert.deepEqual([await history(), await trashOf(table)], ["30d", ["k"]]);
  await page.getByLabel("History", { exact: true }).fill("7d");
  await press(page, "Save");
  await press(page, "Delete these edits");
  await see(page, "has its new options");
  assert.equal(await history(), "7d");

  await press(page, "Alter");
  await page.getByLabel("History", { exact: true }).fill("90d");
  await confirm(page, "Save");
  await table.put("cleared", {});
  await press(page, "Clear");
  await see(page, "stay in the trash for up to 90d");
  await confirm(page, "Clear the table");
  assert.deepEqual((await trashOf(table)).sort(), ["cleared", "k"]);
});

test("a conflict that gains a sibling is still shown as open", async (t) => {
  const table = await node.client.table("plain").create(), { context } = await table.put("k", "base");
  for (const value of ["one", "two"]) await table.put("k", value, { context });
  const page = await visit(t, `${node.url}/ui/#/conflicts?id=${(await table.get("k")).raw.conflict}`);
  await see(section(page, "Sibling 2"), "two");
  await table.put("k", "three", { context });
  await press(page, "Pick sibling 3");
  await confirm(page, "Resolve");
  await see(page, "resolved by hand");
  assert.equal((await table.get("k")).text(), "three");
});

test("deleting a conflict's key names the trash, which then has the key", async (t) => {
  const id = await makeConflict(stock, "both", { a: 0 }, { a: 1 }, { a: 2 });
  const page = await visit(t, `${node.url}/ui/#/conflicts?id=${id}`);
  await press(page, "Delete");
  await see(page, "stay in the trash");
  assert.doesNotMatch(await page.getByRole("dialog").textContent(), /cannot be undone/);
  await confirm(page, "Delete");
  assert.ok((await trashOf(stock)).includes("both"));
});
