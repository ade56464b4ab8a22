// Runs the README's page, with the table that the README creates for it.

/* global document, window */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import test, { after } from "node:test";
import { connect, killAll, repositoryFile, shell } from "../../internal/server/console/test/nodes.js";
import { expectValue, typeAfter } from "./board.js";
import { Browser, eventually, expectIn } from "./browser.js";
import { addUsers, Network, startNodes } from "./cluster.js";
import { signToken, startSite } from "./site.js";

const readme = readFileSync(repositoryFile("README.md"), "utf8");
const [createTable] = /^kvnode table create boards .*/m.exec(readme), [, snippet] = /```js\n([^]*?)```/.exec(readme);

const site = await startSite(), browser = new Browser();
after(() => browser.close().finally(killAll));
const token = await addUsers("--spaces members --shared boards"), [node] = await startNodes(site, ["a"], token);
await node.client.table("members").create({ consistency: "strong" });
await shell(`export KVNODE_ADDR=${node.http} KVNODE_TOKEN=${token}; ${createTable}`);
const owner = connect(node.http, { token: signToken("mia") }), space = await owner.spaces.create({ name: "Launch" });

async function openPage(user) {
  const network = await Network.start(node.url), page = await browser.open(site.url);
  const { code } = await owner.spaces.invite(space.id, { role: "writer" });
  await page.evaluate((source, code, id, accessToken) => {
    const [textarea, button] = ["textarea", "button"].map((tag) => document.createElement(tag));
    document.body.append(textarea, button);
    const render = (board) => button.textContent = `${board?.votes ?? 0} votes`;
    Object.assign(window, { textarea, button, render, code, me: { id }, auth: { accessToken: () => accessToken } });
    document.head.append(Object.assign(document.createElement("script"), { type: "module", textContent: source }));
  }, snippet.replace("https://kv.example.com", network.url), code, user, signToken(user));
  await expectVotes(page, 0);
  return { page, network };
}

function expectVotes(page, n) {
  return expectIn(page, () => document.querySelector("button").textContent, `${n} votes`);
}

const [anna, ben] = [await openPage("anna"), await openPage("ben")];

async function offline(act) {
  for (const { network } of [anna, ben]) network.cut();
  await act();
  for (const { network } of [anna, ben]) network.heal();
}

test("each click counts once, from the very first", async () => {
  for (const total of [2, 4]) {
    await offline(async () => {
      for (const { page } of [anna, ben]) await page.click("button");
    });
    for (const { page } of [anna, ben]) await expectVotes(page, total);
  }
});

test("people type together, also offline", async () => {
  await anna.page.type("textarea", "We open on Monday.");
  await expectValue(ben.page, "textarea", "We open on Monday.");
  await offline(async () => {
    await typeAfter(anna.page, "textarea", "Monday", " at nine");
    await typeAfter(ben.page, "textarea", "open", " the shop");
  });
  const note = "We open the shop on Monday at nine.";
  for (const { page } of [anna, ben]) await expectValue(page, "textarea", note);
  await eventually(async () => {
    const stored = (await owner.table("boards").get(`${space.prefix}plan`)).json();
    assert.deepEqual([stored.note, stored.votes], [note, 4]);
  });
});
