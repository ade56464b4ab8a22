// Tests that need a cluster or a configuration of their own.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { after, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import {
  confirm, connect, makeConflict, press, scratch, section, see, shell, startDemo, startNode, stopAll, visit,
} from "./harness.js";

after(stopAll);

async function awaitRestart(client) {
  for (;; await setTimeout(100)) {
    const { restarts, ready } = await (await client.request("GET", "/v1/cluster/status")).json();
    if (restarts > 0 && ready) return;
  }
}

test("the demo's story: a split, a conflict, its merge, a trap and a rollback", async (t) => {
  const demo = await startDemo();
  const page = await visit(t, demo.url);
  await see(page, "All 3 nodes are healthy.");
  await press(page, "Cut the network");
  await see(page, "The network is split: ada cannot reach bob and cyd.");
  await see(page.getByTitle("bob does not see ada"), "✕");
  await see(page.getByTitle("ada does not see bob"), "✕");
  await see(page.getByTitle("bob sees cyd"), "✓");
  await see(page, "Do not recover the cluster");
  assert.doesNotMatch(await section(page, "Problems and notes").textContent(), /cluster recover|RECOVERY/);

  await press(page, "Write on both sides");
  await see(page, '"apples": 3');
  await page.getByRole("link", { name: "bob" }).click();
  await see(page, /"apples": 1[^]*"pears": 2/);

  await press(page, "Heal the network");
  const verdict = section(page, "Verdict");
  await see(verdict.locator("ins"), '"pears": 2');
  await see(verdict.locator("del"), "SPRING");
  assert.deepEqual(await verdict.locator("mark").allTextContents(), ["3", "express"]);
  await page.getByText("has it").nth(5).waitFor();

  await press(page, "Make a handler trap");
  await see(page, "The handler crashed");
  await see(section(page, "Details"), "Node that restarted");
  const [, merger] = /Node that restarted(ada|bob|cyd)/.exec(await section(page, "Details").textContent());
  await page.goto(`${demo.url}/bob/ui/#/plugins/faulty`);
  await see(section(page, "Quarantined conflicts"), merger);
  await awaitRestart(connect(`${demo.url}/${merger}`));
  await page.goto(`${demo.url}/${merger}/ui/#/plugins/faulty`);
  await see(section(page, "Log at this node"), "tags / poison");
  await press(page, "Roll it back");
  await see(verdict, /bitter.*green.*rare/);

  demo.process.kill("SIGINT");
  assert.deepEqual(await once(demo.process, "exit"), [0, null]);
  assert.deepEqual(readdirSync(scratch).filter((name) => name.startsWith("kvnode-")), []);
});

test("the demo's steps can be repeated, and every edit counts", async (t) => {
  const demo = await startDemo();
  const page = await visit(t, demo.url);
  const step = async (name) => {
    await press(page, name);
    await page.locator(".steps [aria-busy]").waitFor({ state: "detached" });
  };
  let edits = 0;
  for (const writes of [1, 1, 2]) {
    await step("Cut the network");
    for (let i = 0; i < writes; i++, edits++) await step("Write on both sides");
    await step("Heal the network");
    await see(section(page, "Verdict"), `"apples": ${1 + 2 * edits}`);
    await see(section(page, "Verdict"), `"pears": ${2 * edits}`);
  }
  await section(page, "Calls of the handler").locator("summary").last().click();
  await see(section(page, "Result").last(), /"apples": 9[^]*"pears": 8/);
  await see(section(page, "Base of the edit").last(), '"customer"');

  for (let round = 0; round < 2; round++) {
    await step("Make a handler trap");
    await see(page, "The handler crashed");
    await step("Roll it back");
    await see(section(page, "Verdict"), /bitter.*green.*rare/);
  }
});

test("a reader sees only her tables, cannot write, and is logged out when revoked", async (t) => {
  const token = await shell("kvnode user add root --admin '*' --token --users users.yaml");
  await shell("echo 'correct horse' >secret; kvnode user add anna --read t --password-file secret --users users.yaml");
  const node = await startNode("a", ["--users", "users.yaml"], { token });
  await node.client.table("payroll").create();
  await makeConflict(await node.client.table("t").create(), "k", "base", "left", "right");

  const page = await visit(t, `${node.url}/ui/#/tables/t?key=k`);
  await page.getByLabel("Password").fill("correct horse");
  await press(page, "Log in");
  await see(page, "This is not an access token");
  await page.getByLabel("User").fill("anna");
  for (const [password, result] of [["wrong", "did not accept"], ["correct horse", "2 siblings"]]) {
    await page.getByLabel("Password").fill(password);
    await page.keyboard.press("Enter");
    await see(page, result);
  }
  const writes = page.getByRole("button", { name: /Edit|Delete|New|Pick|Settle/ });
  assert.equal(await writes.count(), 0);
  await page.getByText("Compare them").click();
  await see(section(page, "Sibling 2"), "right");
  assert.equal(await writes.count(), 0);
  const put = page.evaluate(async () => (await import("/ui/lib/api.js")).client.table("t").put("k", "x"));
  await assert.rejects(put, /not allowed/);
  assert.equal(await page.evaluate(() => sessionStorage.length + localStorage.length + document.cookie.length), 0);
  await page.goto(`${node.url}/ui/#/tables/payroll`);
  await see(page, "Not allowed");

  await shell("kvnode user rm anna --users users.yaml");
  node.process.kill("SIGHUP");
  await page.getByLabel("Password").fill(token);
  await press(page, "Log in");
  await see(page, "No keys yet");
  await page.reload();
  await press(page, "Log out root");
  assert.equal(await page.evaluate(() => sessionStorage.length), 0);
});

test("a page outlives its node, which the other nodes report", async (t) => {
  const a = await startNode("a");
  const b = await startNode("b", ["--join", a.route]);
  const [atA, atB] = await Promise.all([visit(t, a.url), visit(t, b.url)]);
  await see(atB, "All 2 nodes are healthy.");
  b.process.kill("SIGKILL");
  await see(atB, "This node is not answering.");
  await see(atB.locator(".stale"), "Members");
  await see(atA, "Node b is unavailable.");
  await b.start();
  await atB.locator(".stale, .outage .notice").first().waitFor({ state: "detached" });
  await see(atA, "All 2 nodes are healthy.");

  await (await a.client.table("t").create()).put("k", "v".repeat(2000), { ack: "local" });
  const replica = await startNode("edge", ["--follow", a.http]);
  await atB.goto(replica.url);
  await see(atB, "This read replica follows");
  await see(section(atB, "Members"), "MiB");
  await see(section(atA, "Read replicas"), /edge.*KiB/);
  await makeConflict(a.client.table("t"), "c", "base", "left", "right");
  await atB.getByRole("link", { name: "Conflicts 1" }).click();
  await see(section(atB, "Inbox"), "kept");
  const without = await startNode("bare", ["--follow", a.http, "--console=false"]);
  assert.equal((await fetch(`${without.url}/ui/`)).status, 404);
});

test("open conflicts that the journal has evicted are found, and keep their expiry when resolved", async (t) => {
  const { client, url } = await startNode("a");
  const old = await client.table("old").create();
  const { context } = await old.put("k", "base");
  for (const value of ["left", "right"]) await old.put("k", value, { context, ttl: "1h" });
  await client.table("busy").create({ type: "ordered_set" });
  const siblings = [{ value: "1" }, { value: "2" }];
  const entries = Array.from({ length: 4200 }, (_, i) => ({ key: `k${1000 + i}`, siblings }));
  await client.request("POST", "/v1/tables/busy/entries", { json: { entries } });

  const page = await visit(t, `${url}/ui/#/conflicts?show=open`);
  await page.getByText("Find all open ones").click();
  await page.getByRole("link", { name: "busy 4,200" }).click();
  await see(page, "busy / k1000");
  await page.getByRole("link", { name: "Next" }).click();
  await see(page, "busy / k1100");
  await page.getByLabel("Table").selectOption("old");
  await see(page, "old / k");
  await press(page, "Edit");
  await confirm(page, "Resolve");
  await see(page, "No open conflicts");
  assert.ok((await old.get("k")).raw.expires);
});

test("a user with a low request rate gets a whole view", async (t) => {
  const token = await shell("kvnode user add root --admin '*' --token --users rate.yaml");
  const slow = await shell("kvnode user add slow --read t --token --requests-per-second 2 --users rate.yaml");
  const { client, url } = await startNode("a", ["--users", "rate.yaml"], { token });
  await makeConflict(await client.table("t").create(), "k", "base", "left", "right");
  const page = await visit(t, `${url}/ui/#/conflicts`);
  await page.getByLabel("Password").fill(slow);
  await press(page, "Log in");
  await see(section(page, "Sibling 2"), "right");
});

test("sites show whether they are safe to lose, and a new table takes a scope and a level", async (t) => {
  const a = await startNode("a", ["--site", "eu"]);
  const b = await startNode("b", ["--site", "us", "--join", a.route]);
  const page = await visit(t, a.url);
  const us = section(page, "Sites").getByRole("row", { name: /^us/ });
  await see(us, "yes");

  await page.goto(`${a.url}/ui/#/tables`);
  await press(page, "New table");
  await page.getByLabel("Name", { exact: true }).fill("orders");
  await page.getByText("More options").click();
  await page.getByLabel("Scope").selectOption("site");
  await page.getByLabel("Acknowledgement level").selectOption("remote");
  await confirm(page, "Create");
  await see(page, "scope site");
  assert.equal((await a.client.table("orders").info()).options.ack, "remote");

  await page.goto(a.url);
  await see(us, /orders: --ack remote needs 1 member outside site eu/);
  b.process.kill("SIGKILL");
  await see(us, "b is down");
});
