// Three users edit in five tabs, against three nodes behind a load balancer, while everything fails in turn.
//
// An edit adds 1 to a mark of its own and to a total, and both have the rule "sum". So a mark is missing
// if its edit was lost, and 2 if it counted twice.

/* global store, docs */

import assert from "node:assert/strict";
import process from "node:process";
import test, { after } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { killAll } from "../../internal/server/console/test/nodes.js";
import { Browser, eventually } from "./browser.js";
import { Network, openStore, restart, startBalancer, startCluster } from "./cluster.js";
import { startSite } from "./site.js";

const EDITS = Number(process.env.EDITS ?? 1000);
const SHARED_KEYS = ["team/all/a", "team/all/b", "team/all/c"];
const PAUSE_MS = 150;
/** This is more than the longest pause between a store's attempts. */
const MAX_STALL_MS = 90_000;
/** A node accepts a token for a minute after its expiry, so a short one lasts ten seconds. */
const TOKEN_SECONDS = { short: -50, expired: -120 };

const site = await startSite();
const nodes = await startCluster(site, ["a", "b", "c"]);
const balancer = await startBalancer(nodes);
await nodes[0].client.table("docs").create({ documents: true, handlerConfig: { "/total": "sum", "/marks/*": "sum" } });

const networks = { anna: await Network.start(balancer), ben: await Network.start(balancer), mia: await Network.start(balancer) };
const browsers = [new Browser(), new Browser()];
const tabs = [["anna", 0], ["anna", 0], ["ben", 1], ["ben", 1], ["mia", 1]].map(([user, i]) => ({ user, browser: browsers[i] }));
after(() => Promise.all(browsers.map((browser) => browser.close())).finally(killAll));

/** The keys of the edits by their marks. An edit is unconfirmed if its tab went away during the save. */
const confirmed = new Map(), unconfirmed = new Map();
let numStarted = 0;

let seed = Number(process.env.SEED ?? 1) % 0x7ffffffe + 1;
const random = (n) => (seed = seed * 48271 % 0x7fffffff) % n;
const pick = (list) => list[random(list.length)];
const keysOf = (user) => [...SHARED_KEYS, `user/${user}/own`];

async function open(tab, page) {
  page ??= await tab.browser.open(site.url);
  await openStore(page, networks[tab.user].url, tab.user);
  tab.page = page;
}

/** Takes a tab away from its editor, which may be in the middle of a save. */
function interrupt(tab) {
  const { page } = tab;
  tab.page = undefined;
  return page;
}

/** Runs in the page. A form is an entry that the tab has held since an earlier edit. */
async function edit(key, mark, fromForm) {
  const forms = globalThis.forms ??= {};
  const seen = fromForm && forms[key] || await docs.get(key);
  const { total, marks } = seen.json() ?? { total: 0, marks: {} };
  try {
    const saved = await docs.save(seen, { total: total + 1, marks: { ...marks, [mark]: 1 } });
    if (fromForm) forms[key] = saved;
  } catch (error) {
    return `${error.code}: ${error.message}`;
  }
}

async function keepEditing(tab, isDone) {
  for (; !isDone(); await sleep(random(2 * PAUSE_MS))) {
    const { page } = tab;
    if (!page) continue;
    const key = pick(keysOf(tab.user)), mark = `m${numStarted++}`;
    unconfirmed.set(mark, key);
    let refusal;
    try {
      refusal = await page.evaluate(edit, key, mark, random(3) === 0);
    } catch (error) {
      if (tab.page === page && !tab.hasReloaded) throw error;
      tab.hasReloaded = false;
      continue;
    }
    if (refusal && tab.page !== page) continue;
    assert.equal(refusal ?? undefined, undefined);
    unconfirmed.delete(mark);
    confirmed.set(mark, key);
  }
}

/** Waits until the tabs have made some more edits. */
async function edits(n) {
  const goal = confirmed.size + n;
  await eventually(() => assert.ok(confirmed.size >= goal, "the tabs have stopped saving"));
}

const faults = {
  async offline() {
    const cut = [pick(Object.values(networks)), pick(Object.values(networks))];
    for (const network of cut) network.cut();
    await edits(30);
    for (const network of cut) network.heal();
  },
  async lostAnswers() {
    const count = () => Object.values(networks).reduce((sum, network) => sum + network.lostAnswers, 0), goal = count() + 5;
    for (const network of Object.values(networks)) network.losesAnswer = () => random(2) === 0;
    await eventually(() => assert.ok(count() >= goal, "no pushes get through"));
    for (const network of Object.values(networks)) network.losesAnswer = () => false;
  },
  async reload() {
    const tab = pick(tabs), page = interrupt(tab);
    tab.hasReloaded = true;
    await page.reload();
    await open(tab, page);
  },
  async killedBrowser() {
    const [browser] = browsers, own = tabs.filter((tab) => tab.browser === browser);
    networks.anna.losesAnswer = () => true; // so that it dies with writes of unknown outcome, and others behind them
    await edits(15);
    own.forEach(interrupt);
    await browser.kill();
    networks.anna.losesAnswer = () => false;
    for (const tab of own) await open(tab);
  },
  async closedLeader() {
    const user = pick(["anna", "ben"]), own = tabs.filter((tab) => tab.user === user);
    const times = await Promise.all(own.map(({ page }) => page.evaluate(() => globalThis.lastRequestAt ?? 0)));
    const [leader, follower] = times[0] > times[1] ? own : own.reverse();
    await interrupt(leader).close();
    await eventually(async () => assert.ok(await follower.page.evaluate(() => globalThis.lastRequestAt) > Math.max(...times)));
    await open(leader);
  },
  async expiredTokens() {
    const user = pick(Object.keys(networks)), { statuses } = networks[user], before = statuses[401] ?? 0;
    site.logins[user] = { seconds: TOKEN_SECONDS.expired };
    await eventually(() => assert.ok(statuses[401] > before, "no token was refused"));
    await edits(10);
    site.logins[user] = { seconds: TOKEN_SECONDS.short };
  },
  stoppedNode: () => restart(pick(nodes), "SIGTERM"),
  killedNode: () => restart(pick(nodes), "SIGKILL"),
};

async function injectFaults(counts) {
  do {
    for (const [name, fault] of Object.entries(faults)) {
      await fault();
      counts[name] = (counts[name] ?? 0) + 1;
      await edits(10);
      if (confirmed.size >= EDITS && counts.killedNode) return;
    }
  } while (confirmed.size < EDITS);
}

/** A key's writes travel one after another, so a backlog takes long on a busy machine. Only a stall is a failure. */
async function deliver({ user, page }) {
  const describe = () => {
    const { pending, error } = store.status();
    return pending.map(({ key, state, reason, message }) => [key, state, reason, message, error?.message].join(" "));
  };
  for (let left = await page.evaluate(describe); left.length > 0;) {
    const numBefore = left.length;
    left = await eventually(async () => {
      const pending = await page.evaluate(describe);
      assert.ok(pending.length < numBefore, `${user} has stopped delivering:\n${pending.join("\n")}`);
      return pending;
    }, MAX_STALL_MS);
  }
}

async function checkKey(key) {
  const entry = await nodes[0].client.table("docs").get(key), { total, marks } = entry.json();
  const madeHere = (mark) => confirmed.get(mark) === key || unconfirmed.get(mark) === key;
  assert.deepEqual([...confirmed].filter(([mark, at]) => at === key && !(mark in marks)), [], `edits of ${key} were lost`);
  assert.deepEqual(Object.entries(marks).filter(([mark, n]) => n !== 1 || !madeHere(mark)), [], `edits of ${key} were repeated`);
  assert.equal(total, Object.keys(marks).length, `the total of ${key}`);
  for (const { client } of nodes) assert.equal((await client.table("docs").get(key)).text(), entry.text());
  for (const { user, page } of tabs) {
    const shown = await page.evaluate((key) => docs.get(key).then((entry) => entry.text(), (error) => error.code), key);
    assert.equal(shown, keysOf(user).includes(key) ? entry.text() : "forbidden", `what ${user} has of ${key}`);
  }
}

test(`${EDITS} edits count once, and all copies end equal`, async (t) => {
  for (const user of Object.keys(networks)) site.logins[user] = { seconds: TOKEN_SECONDS.short };
  for (const tab of tabs) await open(tab);
  const counts = {};
  let isDone = false;
  const editors = tabs.map((tab) => keepEditing(tab, () => isDone));
  await Promise.all([injectFaults(counts).finally(() => isDone = true), ...editors]);

  await Promise.all(tabs.map(deliver));
  for (const key of new Set(Object.keys(networks).flatMap(keysOf))) await eventually(() => checkKey(key));
  t.diagnostic(`${confirmed.size} edits were confirmed, and ${unconfirmed.size} interrupted; faults: ${JSON.stringify(counts)}`);
  for (const [user, { lostAnswers, statuses }] of Object.entries(networks)) {
    t.diagnostic(`${user} lost ${lostAnswers} answers, and got ${JSON.stringify(statuses)}`);
  }
});
