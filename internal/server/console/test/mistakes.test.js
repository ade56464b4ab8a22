// Tests that a slip of the hand loses no data.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { confirm, makeConflict, press, see, startNode, stopAll, visit } from "./harness.js";

const { client, url } = await startNode("a");
const ui = `${url}/ui/#`;
after(stopAll);

/**
 * Returns a function that counts the submissions of forms since. A page counts one during the press that causes it,
 * so a test need not wait for what must not happen.
 */
async function countSubmissions(page) {
  const counter = await page.evaluateHandle(() => {
    const counted = { n: 0 };
    document.addEventListener("submit", () => counted.n++, { capture: true });
    return counted;
  });
  return () => counter.evaluate(({ n }) => n);
}

/** Sends only the second click of a double click. */
async function clickAgain(page, name) {
  await page.getByRole("dialog").getByRole("button", { name, exact: true }).hover();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
}

test("a double click or a held key on Save does not overwrite another user's change", async (t) => {
  const table = await client.table("shared").create();
  await table.put("k", "old");
  const page = await visit(t, `${ui}/tables/shared?key=k`);
  await press(page, "Edit");
  await table.put("k", "theirs");
  await page.getByLabel("Value", { exact: true }).fill("mine");
  const submissions = await countSubmissions(page);
  await page.keyboard.down("Control");
  await page.keyboard.down("Enter");
  await see(page, "Not saved");
  await page.keyboard.down("Enter");
  await page.keyboard.up("Control");
  await page.getByLabel("Time to live").focus();
  await page.keyboard.down("Enter");
  await page.keyboard.up("Enter");
  await clickAgain(page, "Overwrite");
  assert.equal(await submissions(), 1);
  await confirm(page, "Overwrite");
  assert.equal((await table.get("k")).text(), "mine");
});

test("a double click on Preview does not save the rules", async (t) => {
  const table = await client.table("ruled").create({ handler: "json-merge" });
  await makeConflict(table, "k", '{"n":1}', '{"n":2}', '{"n":3}');
  const page = await visit(t, `${ui}/tables/ruled/handler`);
  await press(page, "Edit the rules");
  await press(page, "Add a rule");
  await page.getByLabel("Path").fill("/n");
  const submissions = await countSubmissions(page);
  await press(page, "Preview");
  await clickAgain(page, "Save");
  assert.equal(await submissions(), 1);
});

test("a misspelled handler is pointed out", async (t) => {
  const page = await visit(t, `${ui}/tables`);
  await press(page, "New table");
  await page.getByLabel("Handler", { exact: true }).fill("json-merg");
  await see(page, "No plugin has this name");
  await page.keyboard.type("e");
  assert.equal(await page.getByText("No plugin has this name").count(), 0);
});

test("Escape, Back and a reload keep an edited value, and Cancel discards it", async (t) => {
  const table = await client.table("drafts").create();
  await table.putMany([["anna", "old"], ["ben", "old"]]);
  const page = await visit(t, `${ui}/tables/drafts?key=ben`);
  const [dialog, area] = [page.getByRole("dialog"), page.getByLabel("Value", { exact: true })];
  await page.getByRole("link", { name: "anna" }).click();
  await see(page.locator(".detail h2"), "anna");
  await press(page, "Edit");
  await area.press("Escape");
  await dialog.waitFor({ state: "detached" });

  await press(page, "Edit");
  await area.fill("a long letter");
  await page.goBack();
  await see(dialog, "Your edits are not saved");
  await see(page.locator(".detail h2"), "anna");
  for (let i = 0; i < 3; i++) await page.keyboard.press("Escape");
  const asked = page.waitForEvent("dialog").then((question) => question.dismiss());
  await page.evaluate("setTimeout(() => location.reload())");
  await asked;
  assert.equal(await area.inputValue(), "a long letter");
  await confirm(page, "Cancel");
  await page.goBack();
  await see(page.locator(".detail h2"), "ben");
  assert.equal((await table.get("anna")).text(), "old");
});
