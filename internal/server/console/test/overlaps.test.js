// Tests the reports of the user's own overlaps.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { confirm, connect, press, section, see, shell, startNode, stopAll, visit } from "./harness.js";

const token = await shell("kvnode user add anna --admin '*' --token --users users.yaml");
const bensToken = await shell("kvnode user add ben --write '*' --token --users users.yaml");
const node = await startNode("a", ["--data", "a", "--users", "users.yaml"], { token });
after(stopAll);
const ofAnna = await node.client.table("plans").create({ documents: true, history: "30d" });
const ofBen = connect(node.http, { token: bensToken }).table("plans");

async function open(t, path, secret = token) {
  const page = await visit(t, `${node.url}/ui/#/${path}`);
  await page.getByLabel("Password").fill(secret);
  await press(page, "Log in");
  return page;
}

/** Lets Anna, and then Ben, save an edit of one value. */
async function overlap(key, base, annas, bens) {
  await ofAnna.put(key, base);
  const seen = [await ofAnna.get(key), await ofBen.get(key)];
  await ofAnna.save(seen[0], annas);
  await ofBen.save(seen[1], bens);
}

test("both people see an overlap, and the loser restores her change or dismisses it", async (t) => {
  const cards = (due) => ({ cards: [{ id: "c7", due }] });
  await overlap("removed", cards("Monday"), cards("<b>Tuesday"), { cards: [] });
  await overlap("set", { due: "Monday" }, { due: "Tuesday" }, { due: "Friday" });
  const page = await open(t, "tables"), row = (name) => page.getByRole("row", { name: `plans ${name}` });
  await page.getByRole("link", { name: "Your overlaps 2" }).click();
  await see(row("set"), "yours lost");
  assert.match(await row("set").textContent(), /due.*"Tuesday".*"Friday"by ben/);
  assert.match(await row("removed").textContent(), /cards \/ \{"id":"c7"\}.*<b>Tuesday.*Removed it/);
  assert.match(await shell(`KVNODE_TOKEN=${token} ${await page.locator(".command code").textContent()}`), /removed/);

  await press(row("removed"), "Restore…");
  await confirm(page, "Restore");
  assert.deepEqual((await ofAnna.get("removed")).json(), cards("<b>Tuesday"));
  await row("removed").waitFor({ state: "detached" });
  await press(row("set"), "Dismiss");
  await see(page, "No new overlaps");
  assert.deepEqual([await node.client.overlaps(), (await ofAnna.get("set")).json()], [[], { due: "Friday" }]);

  const bens = await open(t, "overlaps", bensToken), won = bens.getByRole("row", { name: "plans set" });
  await see(won, "yours won");
  assert.match(await won.textContent(), /"Friday".*"Tuesday"by anna/);
  assert.equal(await bens.getByRole("button", { name: "Restore" }).count(), 0);
});

test("a table's page says whether removals win", async (t) => {
  const page = await open(t, "tables/plans/options");
  await see(section(page, "Options"), "win against a concurrent edit");
  await press(page, "Alter");
  await page.getByLabel("Removals", { exact: true }).selectOption("lose");
  await confirm(page, "Save");
  await see(section(page, "Options"), "lose against a concurrent edit");
});
