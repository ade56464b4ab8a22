// Tests logins that end, rights on prefixes, and the administration of end users.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { confirm, connect, makeConflict, press, section, see, shell, startNode, stopAll, visit } from "./harness.js";

const users = (words) => shell(`kvnode user ${words} --users users.yaml`);
const token = await users("add root --admin '*' --token");
const shopsToken = await users("add shop --write '*:shop17/' --read '*:catalog/' --token");
await users("issuer add app --dev --write 'notes:user/{sub}/' --spaces members --shared notes");
const node = await startNode("a", ["--data", "a", "--users", "users.yaml"], { token });
after(stopAll);
await node.client.table("members").create({ consistency: "strong" });
const notes = await node.client.table("notes").create({ documents: true, history: "30d" });

async function logIn(page, secret) {
  await page.getByLabel("Password").fill(secret);
  await press(page, "Log in");
}

async function open(t, path, secret = token) {
  const page = await visit(t, `${node.url}/ui/#/${path}`);
  await logIn(page, secret);
  return page;
}

/** Returns a page on which a user's login has ended during an edit, and a new token of that user. */
async function interruptedEdit(t, name) {
  await notes.put(name, { text: "old" });
  const first = await users(`add ${name} --write notes --token`);
  node.process.kill("SIGHUP");
  while (!await connect(node.http, { token: first }).whoami().catch(() => false));
  const page = await open(t, `tables/notes?key=${name}`, first);
  await press(page, "Edit");
  await page.locator("textarea").fill('{"text":"typed"}');
  const next = await users(`token ${name} --replace`);
  node.process.kill("SIGHUP");
  await see(page, "Your login has ended");
  return { page, next };
}

test("an edit continues after its login has ended", async (t) => {
  const { page, next } = await interruptedEdit(t, "anna");
  for (let i = 0; i < 3; i++) await page.keyboard.press("Escape");
  await logIn(page, next);
  await page.getByRole("dialog", { name: "Log in again" }).waitFor({ state: "detached" });
  await confirm(page, "Save");
  assert.deepEqual((await notes.get("anna")).json(), { text: "typed" });
});

for (const discards of [false, true]) {
  test(`another user ${discards ? "discards" : "does not get"} that edit, and can follow links`, async (t) => {
    const { page } = await interruptedEdit(t, `ben${Number(discards)}`);
    if (discards) {
      await press(page, "Discard the edit");
      await page.locator("main.login").waitFor();
    }
    await logIn(page, token);
    await see(page, "Log out root");
    assert.equal(await page.locator("dialog").count(), 0);
    await page.getByRole("link", { name: "Cluster" }).click();
    await section(page, "Members").waitFor();
  });
}

test("logging out ends the logins of all tabs, also of one that shows another page", async (t) => {
  const page = await open(t, "tables");
  await see(page, "Log out root");
  const openTab = () => Promise.all([page.waitForEvent("popup"), page.evaluate("void open(location)")]);
  const [[other], [absent]] = [await openTab(), await openTab()];
  for (const tab of [other, absent]) await see(tab, "Log out root");
  await absent.goto(`${node.url}/healthz`);
  await press(page, "Log out root");
  await absent.goto(`${node.url}/ui/`);
  for (const tab of [page, other, absent]) await tab.getByLabel("Password").waitFor();
});

test("a user with rights on prefixes browses, edits, watches and restores those keys", async (t) => {
  for (const key of ["shop17/tea", "shop17/rice", "catalog/tea", "shop18/tea"]) await notes.put(key, { n: 1 });
  await notes.delete("shop17/rice");
  const page = await open(t, "tables", shopsToken), link = (name) => page.getByRole("link", { name, exact: true });
  await see(page.getByRole("row", { name: "notes" }), "only your prefixes");
  await link("notes").click();
  await see(page, "writes shop17/");
  assert.doesNotMatch(await page.locator(".heading").textContent(), /0 keys|read-only/);
  await link("catalog/").click();
  await link("tea").click();
  await see(page, "Version");
  assert.equal(await page.getByRole("button", { name: /Edit|Delete/ }).count(), 0);
  await link("All keys").click();
  await link("shop17/").click();
  await link("tea").click();
  await press(page, "Edit");
  await page.locator("textarea").fill('{"n":2}');
  await confirm(page, "Save");
  assert.deepEqual((await notes.get("shop17/tea")).json(), { n: 2 });

  await link("History and trash").click();
  await link("shop17/").click();
  await press(page, "Restore");
  await see(page, "The key is restored");
  await link("Live changes").click();
  await see(page, "watching");
  await notes.put("catalog/salt", {});
  await see(page, "catalog/salt");
  for (const [tab, title] of [["Handler", "Active handler"], ["Options", "Clear or drop"]]) {
    await link(tab).click();
    await section(page, title).waitFor();
    assert.equal(await page.getByRole("alert").count(), 0);
  }
});

test("a user with a right on a prefix resolves its conflicts", async (t) => {
  const table = await node.client.table("plain").create();
  const id = await makeConflict(table, "shop17/tea", "base", "left", "right");
  const page = await open(t, `conflicts?id=${id}`, shopsToken);
  await press(page, "Pick sibling 1");
  await confirm(page, "Resolve");
  assert.equal((await table.get("shop17/tea")).text(), "left");
});

test("an administrator sees the heaviest users, limits one and blocks one", async (t) => {
  const tableOf = async (user) => connect(node.http, { token: await users(`issuer sign app ${user}`) }).table("notes");
  const [eve, mia] = [await tableOf("eve"), await tableOf("mia")];
  await eve.put("user/eve/a", ["x".repeat(50_000)]);
  await mia.put("user/mia/a", []);
  const page = await open(t, "tables"), row = page.getByRole("row", { name: "app:eve" });
  await page.getByRole("link", { name: "Users" }).click();
  await row.waitFor();
  assert.deepEqual(await page.locator("tbody strong").allTextContents(), ["app:eve", "app:mia"]);
  assert.match(await shell(`KVNODE_TOKEN=${token} ${await page.locator(".command code").textContent()}`), /app:eve/);

  await press(row, "Limits");
  await page.getByLabel("value_bytes", { exact: true }).fill("1001B");
  await confirm(page, "Save");
  await see(row, "value_bytes 1001B");
  await assert.rejects(eve.put("user/eve/b", ["x".repeat(2000)]), /value_bytes/);
  await press(row, "Limits");
  await page.getByLabel("value_bytes", { exact: true }).fill("");
  await confirm(page, "Save");
  await eve.put("user/eve/b", ["x".repeat(2000)]);

  await press(row, "Block");
  await confirm(page, "Block");
  await assert.rejects(eve.get("user/eve/a"), /blocked/);
  await page.getByRole("link", { name: "Limits and blocks" }).click();
  await see(row, "blocked");
  assert.equal(await page.getByRole("row", { name: "app:mia" }).count(), 0);
  await press(row, "Unblock");
  await confirm(page, "Unblock");
  assert.ok((await eve.get("user/eve/a")).exists);
});
