// Tests what an administrator can do with spaces.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { confirm, connect, press, section, see, shell, startNode, stopAll, visit } from "./harness.js";

const MARKUP = "<img src=x>";
const users = (words) => shell(`kvnode user ${words} --users users.yaml`);
const token = await users("add root --admin '*' --token");
await users("issuer add app --dev --write 'notes:user/{sub}/' --spaces members --shared notes");
await users("issuer add other --dev --spaces others --shared pages");
const node = await startNode("a", ["--data", "a", "--users", "users.yaml"], { token });
after(stopAll);
for (const name of ["members", "others"]) await node.client.table(name).create({ consistency: "strong" });
const notes = await node.client.table("notes").create({ documents: true });
const clientOf = async (user) => connect(node.http, { token: await users(`issuer sign app ${user}`) });

async function openSpaces(t) {
  const page = await visit(t, `${node.url}/ui/`);
  await page.getByLabel("Password").fill(token);
  await press(page, "Log in");
  await page.getByRole("link", { name: "Spaces" }).click();
  return page;
}

async function fillIn(page, button, fields) {
  await press(page, button);
  for (const [label, value] of Object.entries(fields)) await page.getByLabel(label, { exact: true }).fill(value);
}

test("a space is created, shared, renamed and deleted", async (t) => {
  const page = await openSpaces(t), ben = await clientOf("ben"), row = page.getByRole("row", { name: "app:ben" });
  await fillIn(page, "New space", { Name: "Launch", Owner: "app:anna" });
  await confirm(page, "Create");
  await fillIn(page, "Invite", { Uses: "2" });
  await confirm(page, "Invite");
  const code = await page.locator(".notice code").textContent();
  const { id, role } = await ben.spaces.join(code, { memberName: MARKUP });
  assert.equal(role, "reader");
  await see(row, MARKUP);
  await press(page, "Revoke");
  await see(page, "No open invitations");

  await press(row, "Change role");
  await page.getByRole("combobox").selectOption("writer");
  await confirm(page, "Change");
  await fillIn(page, "Rename", { Name: "Harvest" });
  await confirm(page, "Rename");
  assert.deepEqual((await ben.spaces.list()).map(({ name, role }) => [name, role]), [["Harvest", "writer"]]);
  await press(row, "Remove");
  await confirm(page, "Remove");
  await assert.rejects(ben.spaces.get(id), { code: "no_space" });

  await press(page, "Delete");
  await confirm(page, "Delete");
  await see(page, "No spaces");
});

test("a user is erased once her space has another owner", async (t) => {
  const mia = await clientOf("mia"), { id } = await mia.spaces.create({ name: MARKUP });
  await mia.table("notes").put("user/mia/diary", {});
  await node.client.spaces.setRole(id, "app:ben", "reader");
  const page = await openSpaces(t);
  await fillIn(page, "Erase a user", { User: "app:mia" });
  await press(page, "Erase");
  await see(page.getByRole("alert"), id);
  await confirm(page, "Cancel");

  await page.getByRole("link", { name: MARKUP }).click();
  await fillIn(page, "Add a member", { User: "app:anna" });
  await page.getByRole("combobox").selectOption("owner");
  await confirm(page, "Add");
  await page.goBack();
  await fillIn(page, "Erase a user", { User: "app:mia" });
  await confirm(page, "Erase");
  await see(page, "Private keys: 1. Spaces left: 1.");
  assert.equal((await notes.get("user/mia/diary")).exists, false);
});

test("each issuer's spaces are listed in pages, and by member", async (t) => {
  for (let i = 0; i <= 100; i++) await node.client.spaces.create({ name: `Team ${i}`, owner: `other:u${i}` });
  const page = await openSpaces(t), last = (await node.client.spaces.ofIssuer("other").list()).at(-1);
  await page.getByRole("link", { name: "other", exact: true }).click();
  await page.getByRole("link", { name: "Next page" }).click();
  await see(page, last.prefix);
  assert.equal(await page.locator("tbody tr").count(), 1);
  await page.getByLabel("Member").fill("other:u7");
  await page.keyboard.press("Enter");
  await section(page, "Spaces of other:u7").getByRole("link").click();
  await see(section(page, "Members"), "other:u7");
});
