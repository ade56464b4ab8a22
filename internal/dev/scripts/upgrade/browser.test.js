// A web application is upgraded while three end users edit one document. browser.sh runs this file, and each test
// continues from the one before.
//
// - Anna's browser is killed with pending writes of the release. She returns with today's page, after the upgrade.
// - Ben and Cleo each keep a tab of the release open beside one of today's. The two share a database, and only the
//   leader delivers their writes. That is Ben's old tab, and Cleo's new one.
//
// Each edit adds 1 to a sum, and its name to an object. So the document shows both a lost edit and a repeated one.

/* global store, docs */

import assert from "node:assert/strict";
import test, { after } from "node:test";
import { Browser, eventually, expectIn } from "../../../../clients/browsers/browser.js";
import { Network, restart, startCluster } from "../../../../clients/browsers/cluster.js";
import { signToken, startSite } from "../../../../clients/browsers/site.js";
import { connect, killAll } from "../../../server/console/test/nodes.js";
import { blocked, edit, install, numPending, openForm, openStore, pending, read, saveForm, sync } from "./pages.js";

const SHARED = "team/all/plan";
const CREATED = "user/anna/created", DELETED = "user/anna/deleted", INVALID = "user/anna/invalid";
const LONG_TEXT = Array.from({ length: 40_000 }, (_, i) => i).join(" ");

const browser = new Browser(), annasBrowser = new Browser();
after(() => Promise.all([browser.close(), annasBrowser.close()]).finally(killAll));

install("released");
const site = await startSite();
const nodes = await startCluster(site, ["a", "b", "c"]);
const table = await nodes[0].client.table("docs").create({
  documents: true,
  handlerConfig: { "/n": "sum" },
  schema: { properties: { n: { type: "integer" }, title: { type: "string" } } },
});
/** The shared document with all edits that have been made, apart from those that wait in Anna's browser. */
const expected = { n: 0, edits: {} };
await table.putMany([[SHARED, expected], [DELETED, {}], [INVALID, { n: 0 }]]);

// While the cluster is mixed, Ben's node is new and Cleo's is old.
const ben = { name: "ben", browser, network: await Network.start(nodes[0].url) };
const anna = { name: "anna", browser: annasBrowser, network: await Network.start(nodes[1].url) };
const cleo = { name: "cleo", browser, network: await Network.start(nodes[2].url) };

// These run in the page.
const takeNumPushes = () => globalThis.requests.splice(0).filter((url) => url.includes("/push")).length;

/** A hidden tab gives up the lead, and does not take it. Headless windows are always visible. */
function hide() {
  Object.defineProperty(globalThis.document, "visibilityState", { value: "hidden" });
}

// These drive the pages and the nodes.

async function openTab(user, version, { isHidden = false } = {}) {
  const tab = await user.browser.open(site.url);
  if (isHidden) await tab.evaluate(hide);
  await tab.evaluate(openStore, version, user.network.url, user.name);
  return tab;
}

function count(...names) {
  expected.n += names.length;
  for (const name of names) expected.edits[name] = true;
}

async function expectAtAllNodes(key, value) {
  for (const { client } of nodes) {
    await eventually(async () => assert.deepEqual((await client.table("docs").get(key)).json(), value));
  }
}

/** Both tabs save an edit of the same value. Each must then show the merge, without a network. */
async function editOfflineInBothTabs(user, round) {
  const { leader, follower } = user;
  user.network.cut();
  await expectIn(leader, () => store.status().connected, false);
  const { n } = await leader.evaluate(read, SHARED);
  for (const tab of [leader, follower]) await tab.evaluate(openForm, SHARED);
  for (const [role, tab] of Object.entries({ leader, follower })) {
    const name = `${user.name} ${role} ${round}`;
    await tab.evaluate(saveForm, name);
    count(name);
  }
  for (const tab of [leader, follower]) {
    await eventually(async () => assert.equal((await tab.evaluate(read, SHARED)).n, n + 2));
  }
}

/** The answer to the first push is lost, so the leader has to repeat it. */
async function deliver({ network, leader, follower }) {
  for (const tab of [leader, follower]) await tab.evaluate(takeNumPushes);
  network.lostAnswers = 0;
  network.losesAnswer = () => network.lostAnswers === 0;
  network.heal();
  await sync(follower);
  for (const tab of [leader, follower]) await expectIn(tab, numPending, 0);
  assert.equal(network.lostAnswers, 1);
  assert.notEqual(await leader.evaluate(takeNumPushes), 0);
  assert.equal(await follower.evaluate(takeNumPushes), 0);
}

async function expectEverywhere() {
  await expectAtAllNodes(SHARED, expected);
  for (const tab of [ben.leader, ben.follower, cleo.leader, cleo.follower]) await expectIn(tab, read, expected, SHARED);
}

async function expectRightsAndSchema() {
  for (const node of nodes) {
    const asBen = connect(node.http, { token: signToken("ben") }).table("docs");
    await asBen.put("user/ben/note", { title: "valid" });
    await assert.rejects(asBen.put("user/ben/note", { title: 7 }), { code: "invalid_value" });
    await assert.rejects(asBen.get(INVALID), { code: "forbidden" });
  }
}

test("the release leaves writes that are blocked, sent and waiting in a browser that is killed", async () => {
  const tab = await openTab(anna, "released");
  await sync(tab);
  await tab.evaluate((key) => docs.modify(key, () => ({ n: 1, title: 7 })), INVALID);
  await expectIn(tab, blocked, [[INVALID, "invalid_value"]]);

  // The cluster applies this edit, and the browser does not learn of that.
  anna.network.losesAnswer = () => true;
  await edit(tab, SHARED, "anna sent");
  count("anna sent");
  await expectAtAllNodes(SHARED, expected);
  anna.network.cut();

  await edit(tab, SHARED, "anna waiting");
  await tab.evaluate((key, text) => docs.put(key, { text }), CREATED, LONG_TEXT);
  await tab.evaluate((key) => docs.delete(key), DELETED);
  await expectIn(tab, () => store.status().pending.map(({ key }) => key), [INVALID, SHARED, SHARED, CREATED, DELETED]);
  anna.pending = await tab.evaluate(pending);
  anna.shown = await tab.evaluate(read, SHARED);
  await annasBrowser.kill();
});

test("a new tab opens beside an old one that has pending writes, and both deliver to old nodes", async () => {
  ben.leader = await openTab(ben, "released");
  cleo.follower = await openTab(cleo, "released", { isHidden: true });
  for (const [user, tab] of [[ben, ben.leader], [cleo, cleo.follower]]) {
    await sync(tab);
    user.network.cut();
    await edit(tab, SHARED, `${user.name} alone`);
    count(`${user.name} alone`);
  }
  ben.follower = await openTab(ben, "today", { isHidden: true });
  cleo.leader = await openTab(cleo, "today");
  await expectIn(cleo.leader, () => globalThis.requests.length > 0, true);
  for (const user of [ben, cleo]) await editOfflineInBothTabs(user, 0);
  for (const user of [ben, cleo]) await deliver(user);
  await expectEverywhere();
  await expectRightsAndSchema();
});

for (const [i, node] of nodes.entries()) {
  test(`node ${i + 1} is upgraded while old and new tabs have pending writes`, async () => {
    for (const user of [ben, cleo]) await editOfflineInBothTabs(user, i + 1);
    install("today");
    await restart(node, "SIGTERM");
    for (const user of [ben, cleo]) await deliver(user);
    await expectEverywhere();
    await expectRightsAndSchema();
  });
}

test("today's page finds the writes in the release's database, and delivers them", async () => {
  const tab = await openTab(anna, "today");
  await expectIn(tab, pending, anna.pending);
  assert.deepEqual(await tab.evaluate(read, SHARED), anna.shown);
  await edit(tab, SHARED, "anna upgraded");
  await tab.evaluate(() => store.replace(store.status().blocked[0], { n: 1, title: "7" }));

  anna.network.losesAnswer = () => false;
  anna.network.heal();
  count("anna waiting", "anna upgraded");
  await sync(tab);
  await expectIn(tab, numPending, 0);
  await expectIn(tab, read, expected, SHARED);
  await expectAtAllNodes(INVALID, { n: 1, title: "7" });
  await expectAtAllNodes(CREATED, { text: LONG_TEXT });
  await expectAtAllNodes(DELETED, null);
  await expectEverywhere();
});

test("the other tab delivers when the leader is closed, and each edit has counted once", async (t) => {
  for (const user of [ben, cleo]) {
    await editOfflineInBothTabs(user, "last");
    await user.leader.close();
    user.network.heal();
    await sync(user.follower);
    await expectIn(user.follower, numPending, 0);
  }
  await expectAtAllNodes(SHARED, expected);
  for (const { follower } of [ben, cleo]) await expectIn(follower, read, expected, SHARED);
  t.diagnostic(`${expected.n} edits`);
});
