// A web application with spaces is upgraded. browser.sh runs this file, and each test continues
// from the one before.
//
// Olga owns a space, in which Anna and Ben are writers and Rita is a reader. An invitation stays open throughout.
//
// - Anna's browser is killed with pending writes of the release. She returns with today's page, after the upgrade.
//   One of her writes edits a key that Olga erases meanwhile.
// - Ben keeps a tab of the release open, which has a pending write while each node is upgraded.
// - Max is removed before the upgrade, while his browser has a pending write. He returns with today's page too.
//
// As in browser.test.js, the shared document shows both a lost edit and a repeated one.

/* global store, docs */

import assert from "node:assert/strict";
import { once } from "node:events";
import test, { after } from "node:test";
import { Browser, eventually, expectIn } from "../../../../clients/browsers/browser.js";
import { addUsers, Network, startNodes } from "../../../../clients/browsers/cluster.js";
import { signToken, startSite } from "../../../../clients/browsers/site.js";
import { connect, killAll } from "../../../server/console/test/nodes.js";
import { blocked, edit, install, numPending, openStore, pending, read, sync } from "./pages.js";

const browser = new Browser(), annasBrowser = new Browser();
after(() => Promise.all([browser.close(), annasBrowser.close()]).finally(killAll));

install("released");
const site = await startSite();
const token = await addUsers("--spaces members --shared docs --authored comments");
const nodes = await startNodes(site, ["a", "b", "c"], token);
const admin = nodes[0].client;
await admin.table("members").create({ consistency: "strong" });
await admin.table("docs").create({ documents: true, handlerConfig: { "/n": "sum" }, history: "30d" });
await admin.table("comments").create({ documents: true });

const clientOf = (name, node = nodes[0]) => connect(node.http, { token: signToken(name) });
const olga = clientOf("olga");
const space = await olga.spaces.create({ name: "Launch" });
const [SHARED, CREATED, ERASED, NOTE] = ["plan", "created", "erased", "note"].map((name) => space.prefix + name);

/** The shared document with the edits that the cluster should have. */
const expected = { n: 0, edits: {} };
/** The role that each member should have. */
const roles = { olga: "owner" };
/** The invitation that stays open. One guest uses it at each upgraded node. */
let invitation;

// Ben's node is upgraded second, so he delivers to an old and to a new node of the mixed cluster.
const anna = { name: "anna", browser: annasBrowser, network: await Network.start(nodes[0].url) };
const ben = { name: "ben", browser, network: await Network.start(nodes[1].url) };
const max = { name: "max", browser, network: await Network.start(nodes[2].url) };

// These run in the page.
const pendingKeys = () => store.status().pending.map(({ key }) => key);
const listedSpaces = () => globalThis.spaces?.map(({ name, role }) => [name, role]);

async function openTab(user, version) {
  const tab = await user.browser.open(site.url);
  await tab.evaluate(openStore, version, user.network.url, user.name);
  await tab.evaluate(() => store.spaces.subscribe((spaces) => globalThis.spaces = spaces));
  return tab;
}

async function openTabAndJoin(user) {
  const tab = await openTab(user, "released");
  const { code } = await olga.spaces.invite(space.id, { role: "writer" });
  await tab.evaluate((code) => store.spaces.join(code), code);
  roles[user.name] = "writer";
  await expectIn(tab, read, expected, SHARED);
  return tab;
}

function count(name) {
  expected.n++;
  expected.edits[name] = true;
}

async function expectAtAllNodes(key, value) {
  for (const node of nodes) {
    const table = clientOf("rita", node).table("docs");
    await eventually(async () => assert.deepEqual((await table.get(key)).json(), value));
  }
}

async function expectRights(client, name, role) {
  const table = client.table("docs"), comments = client.table("comments");
  assert.deepEqual((await table.get(SHARED)).json(), expected);
  if (role === "reader") await assert.rejects(table.put(NOTE, { name }), { code: "forbidden" });
  else await table.put(NOTE, { name });
  await comments.put(`${space.prefix}${name}/comment`, {});
  await assert.rejects(comments.put(`${space.prefix}max/comment`, {}), { code: "forbidden" });
  if (role !== "owner") await assert.rejects(client.spaces.invite(space.id, { role }), { code: "forbidden" });
}

async function expectNoAccess(client) {
  assert.deepEqual(await client.spaces.list(), []);
  await assert.rejects(client.table("docs").get(SHARED), { code: "forbidden" });
  await assert.rejects(client.table("docs").history(SHARED), { code: "forbidden" });
  await assert.rejects(client.table("docs").put(NOTE, {}), { code: "forbidden" });
}

/** A change of the members takes up to two seconds to reach a node. */
async function awaitRemoval(name) {
  for (const node of nodes) {
    await eventually(() => assert.rejects(clientOf(name, node).table("docs").get(SHARED), { code: "forbidden" }));
  }
}

async function expectSpaceAtAllNodes() {
  await expectAtAllNodes(SHARED, expected);
  for (const node of nodes) {
    const members = await clientOf("rita", node).spaces.members(space.id);
    assert.deepEqual(Object.fromEntries(members.map(({ user, role }) => [user.replace("app:", ""), role])), roles);
    for (const [name, role] of Object.entries(roles)) {
      const client = clientOf(name, node);
      await eventually(() => client.table("docs").get(SHARED)); // the member may have just joined at another node
      await expectRights(client, name, role);
    }
    await expectNoAccess(clientOf("max", node));
    await assert.rejects(clientOf("max", node).spaces.join(max.knownCode), { code: "no_invitation" });
  }
}

test("the release has a space with all roles, a removed member and an open invitation", async () => {
  await olga.table("docs").putMany([[SHARED, expected], [ERASED, expected]]);
  await admin.spaces.setRole(space.id, "app:rita", "reader");
  roles.rita = "reader";
  ben.tab = await openTabAndJoin(ben);

  const tab = await openTabAndJoin(max);
  max.network.cut();
  await edit(tab, SHARED, "max removed");
  await tab.close();
  max.knownCode = (await olga.spaces.invite(space.id, { role: "writer" })).code; // his removal revokes it
  await olga.spaces.remove(space.id, "app:max");
  delete roles.max;
  await awaitRemoval("max");

  invitation = await olga.spaces.invite(space.id, { role: "reader", uses: nodes.length });
  await expectSpaceAtAllNodes();
});

test("the release leaves writes to the space that are sent and waiting in a browser that is killed", async () => {
  const tab = await openTabAndJoin(anna);

  // The cluster applies this edit, and the browser does not learn of that.
  anna.network.losesAnswer = () => true;
  await edit(tab, SHARED, "anna sent");
  count("anna sent");
  await expectAtAllNodes(SHARED, expected);
  anna.network.cut();

  await edit(tab, SHARED, "anna waiting");
  await edit(tab, ERASED, "anna late");
  await tab.evaluate((key) => docs.put(key, { title: "New" }), CREATED);
  await expectIn(tab, pendingKeys, [SHARED, SHARED, ERASED, CREATED]);
  anna.pending = await tab.evaluate(pending);
  anna.shown = await tab.evaluate(read, SHARED);
  await annasBrowser.kill();
});

for (const [i, node] of nodes.entries()) {
  test(`node ${i + 1} is upgraded, and keeps the members, their rights and the invitation`, async () => {
    ben.network.cut();
    await edit(ben.tab, SHARED, `ben ${i}`);
    node.process.kill("SIGTERM");
    await once(node.process, "exit");
    // Anna's node is down, so it learns of this erasure from the old nodes.
    if (i === 0) await clientOf("olga", nodes[1]).table("docs").erase(ERASED);
    install("today");
    await node.start();

    const open = await clientOf("olga", node).spaces.invitations(space.id);
    const { id, expires } = invitation;
    assert.deepEqual(open, [{ id, role: "reader", uses: nodes.length - i, expires }]);
    await clientOf(`guest${i}`, node).spaces.join(invitation.code);
    roles[`guest${i}`] = "reader";

    ben.network.heal();
    count(`ben ${i}`);
    await sync(ben.tab);
    await expectIn(ben.tab, read, expected, SHARED);
    await expectSpaceAtAllNodes();
    await expectAtAllNodes(ERASED, null);
  });
}

test("the invitation is used up", async () => {
  await assert.rejects(clientOf("stranger").spaces.join(invitation.code), { code: "no_invitation" });
});

test("today's page delivers the release's writes once, apart from the edit of the erased key", async () => {
  const tab = await openTab(anna, "today");
  await expectIn(tab, listedSpaces, [["Launch", "writer"]]);
  await expectIn(tab, pending, anna.pending);
  assert.deepEqual(await tab.evaluate(read, SHARED), anna.shown);

  anna.network.losesAnswer = () => false;
  anna.network.heal();
  count("anna waiting");
  await expectIn(tab, blocked, [[ERASED, "erased"]]);
  await tab.evaluate(() => store.discard(store.status().blocked[0]));
  await sync(tab);
  await expectIn(tab, numPending, 0);
  for (const [key, value] of [[SHARED, expected], [CREATED, { title: "New" }], [ERASED, null]]) {
    await expectAtAllNodes(key, value);
    for (const page of [tab, ben.tab]) await expectIn(page, read, value, key);
  }
});

test("the removed member's page loses the space, and his pending write is blocked", async () => {
  const tab = await openTab(max, "today");
  await expectIn(tab, listedSpaces, [["Launch", "writer"]]);
  max.network.heal();
  await expectIn(tab, blocked, [[SHARED, "forbidden"]]);
  await expectIn(tab, listedSpaces, []);
  await expectAtAllNodes(SHARED, expected);
});

test("the history has each edit once, with its user", async () => {
  const { edits } = await olga.table("docs").history(SHARED);
  const users = edits.map(({ user }) => user).sort();
  assert.deepEqual(users, ["app:anna", "app:anna", "app:ben", "app:ben", "app:ben", "app:olga"]);
});

test("a member from before the upgrade is removed, and his old page loses the space", async () => {
  await olga.spaces.remove(space.id, "app:ben");
  delete roles.ben;
  await awaitRemoval("ben");
  await expectIn(ben.tab, listedSpaces, []);
  await expectSpaceAtAllNodes();
});
