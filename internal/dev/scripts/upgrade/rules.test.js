// A page and a device of the release edit a table of today's nodes, whose plugin has rules of its own. browser.sh runs
// this file, and each test continues from the one before.
//
// Each edit adds 1 to a number, which the plugin's rule sums up, and its name to an object. So the document shows both
// a lost edit and a repeated one.

/* global store */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import test, { after } from "node:test";
import { Browser, eventually, expectIn } from "../../../../clients/browsers/browser.js";
import { Network, startCluster } from "../../../../clients/browsers/cluster.js";
import { signToken, startSite } from "../../../../clients/browsers/site.js";
import { rulesPlugin } from "../../../../clients/javascript/test/own-rules.js";
import { connect, freeAddress, killAll, launch, scratch } from "../../../server/console/test/nodes.js";
import { install, numPending, openForm, openStore, read, saveForm, sync } from "./pages.js";

const KEY = "team/all/plan", ROUNDS = 3;
const HANDLERS = { shop: "/package/shop.wasm" };

const browser = new Browser();
after(() => browser.close().finally(killAll));

install("today");
const site = await startSite();
const [node] = await startCluster(site, ["rules"]);
const module = rulesPlugin({ "/n": "own" });
writeFileSync(join(process.env.WORK, HANDLERS.shop), module);
await node.client.installPlugin("shop", module);
const table = await node.client.table("docs").create({ documents: true, handler: "shop", handlerConfig: "sum" });
const expected = { n: 0, edits: {} };
await table.put(KEY, expected);

function count(name) {
  expected.n++;
  expected.edits[name] = true;
}

function edited(entry, name) {
  const { n, edits } = entry.json();
  count(name);
  return { n: n + 1, edits: { ...edits, [name]: true } };
}

async function editAtNode(name) {
  const entry = await table.get(KEY);
  await table.save(entry, edited(entry, name));
}

async function expectAt(store) {
  await eventually(async () => assert.deepEqual((await store.get(KEY)).json(), expected));
}

/** Reconnects, and loses the answer to the first push. */
function heal(network) {
  network.lostAnswers = 0;
  network.losesAnswer = () => network.lostAnswers === 0;
  network.heal();
}

/** Saves two edits of one entry offline while the node gets a third. Returns what the page has added to the number. */
async function playRound(tab, network, name) {
  network.cut();
  await expectIn(tab, () => store.status().connected, false);
  const before = expected.n;
  await tab.evaluate(openForm, KEY);
  for (const save of [`${name} first`, `${name} second`]) {
    await tab.evaluate(saveForm, save);
    count(save);
  }
  const { n } = await tab.evaluate(read, KEY);
  await editAtNode(`${name} at the node`);
  heal(network);
  await sync(tab);
  await expectIn(tab, numPending, 0);
  await expectAt(table);
  await expectIn(tab, read, expected, KEY);
  return n - before;
}

async function openTab(version, network) {
  const tab = await browser.open(site.url);
  await tab.evaluate(openStore, version, network.url, "anna", HANDLERS);
  await sync(tab);
  return tab;
}

const network = await Network.start(node.url);

test("a page of the release merges with the plugin, and its edits count once", async () => {
  const tab = await openTab("released", network);
  await expectIn(tab, () => store.handlers.has("shop"), true);
  for (let round = 0; round < ROUNDS; round++) assert.equal(await playRound(tab, network, `old page ${round}`), 2);
  assert.deepEqual(browser.problems, []);
  await tab.close();
});

test("today's page merges with it in the same database", async () => {
  const tab = await openTab("today", network);
  const hash = createHash("sha256").update(module).digest("hex");
  await expectIn(tab, () => store.handlers.get("shop")?.hash, hash);
  assert.equal(await playRound(tab, network, "new page"), 2);
  await tab.close();
});

test("a device of the release merges with the plugin, and its saves count once", async () => {
  const link = await Network.start(node.url, 0), address = await freeAddress();
  writeFileSync(join(scratch, "till.token"), signToken("till"), { mode: 0o600 });
  install("released");
  const flags = ["--data", "till", "--tables", "docs", "--follow", link.url, "--follow-token-file", "till.token"];
  const till = launch(["start", "--name", "till", "--http", address, ...flags], ["ignore", "ignore", "pipe"]);
  let log = "";
  till.stderr.on("data", (text) => { log += text; });
  const docs = connect(address).table("docs");
  await expectAt(docs);
  const isModule = (name) => /^[0-9a-f]{64}(\.wasm)?$/.test(name);
  await eventually(() => assert.ok(readdirSync(join(scratch, "till/plugins")).some(isModule)));

  for (let round = 0; round < ROUNDS; round++) {
    link.cut();
    const form = await docs.get(KEY);
    for (const save of ["first", "second"]) await docs.save(form, edited(form, `till ${round} ${save}`));
    assert.equal((await docs.get(KEY)).json().n, form.json().n + 2, "it shows both saves");
    await editAtNode(`till ${round} at the node`);
    heal(link);
    await expectAt(table);
    await expectAt(docs);
  }
  till.kill();
  await once(till, "close");
  assert.match(log, /replica started/);
  assert.doesNotMatch(log, /ERROR|handler/);
  assert.ok(link.bodyBytes < 2 * module.length, "it has downloaded the plugin only once");
});
