// The application of docs/start/business-app.md at three nodes, with 30 stores, a browser and a back end. Orders are
// reassigned during network splits and offline spells, the plugin's shape goes up, and nodes and the back end are
// killed. internal/dev/scripts/work-orders.sh runs it.
//
// SEED chooses the edits and the faults, and ROUNDS is the length.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../../../internal/server/console/test/nodes.js";
import { Browser, eventually } from "../browser.js";
import { restart } from "../cluster.js";
import { startSite } from "../site.js";
import { BackEnd, GUIDE, models, personInBrowser, personInNode, startCompany, VERSIONS } from "./company.js";

const SEED = process.env.SEED ?? "1", ROUNDS = Number(process.env.ROUNDS ?? 12), NUM_ORDERS = 300, STEPS_PER_ROUND = 25;
const SETTLE_MS = 180_000;

let numDraws = 0;
const random = () => createHash("sha256").update(`${SEED} ${numDraws++}`).digest().readUInt32BE() / 2 ** 32;
const pick = (list) => list[Math.floor(random() * list.length)];

/** Ledger has what the pages have accepted, from which the end of the story follows. */
class Ledger {
  /** For each key, the parts that were fitted, and everyone to whom it was ever assigned. */
  orders = new Map();
  completed = new Set();
  counts = {};

  note(edit, user) {
    if (!edit) return;
    const { action, refusal, key, part, version } = edit;
    const label = refusal ? `${action} refused` : `${action} in v${version + 1}`;
    this.counts[label] = (this.counts[label] ?? 0) + 1;
    assert.equal(refusal, action === "retitle" ? "invalid_value" : undefined, `${action} of ${key}`);
    if (action === "fit") this.orders.get(key).parts.push(part);
    if (action === "complete") this.completed.add(key);
    if (action === "assign" || action === "reopen") this.orders.get(key).assignees.add(user);
  }
}

async function createOrders(table, technicians, ledger) {
  const entries = Array.from({ length: NUM_ORDERS }, (_, i) => {
    const key = `co/acme/${i}/`, { user } = technicians[i % technicians.length];
    ledger.orders.set(key, { parts: [], assignees: new Set([user]) });
    const holders = { [user]: true };
    return [key, { title: `Order ${i}`, status: "open", priority: "2", minutes: 0, parts: [], holders }];
  });
  await table.putMany(entries, { ack: "all" });
}

/** Lets some people edit, while others lose or regain their network. */
async function work({ technicians, dispatchers, ledger, nodes }) {
  for (let step = 0; step < STEPS_PER_ROUND; step++) {
    pick([...technicians, ...dispatchers]).connect(random() < 0.4 ? undefined : pick(nodes));
    for (const technician of [technicians[0], ...Array.from({ length: 5 }, () => pick(technicians))]) {
      const draw = random(), action = draw < 0.06 ? "complete" : draw < 0.09 ? "retitle" : "fit";
      ledger.note(await technician.call("edit", action, random()));
    }
    for (const dispatcher of dispatchers) {
      const { user } = pick(technicians);
      ledger.note(await dispatcher.call("edit", random() < 0.1 ? "reopen" : "assign", random(), user), user);
    }
    await sleep(200);
  }
}

const FAULTS = {
  async split(story) {
    story.routes.cut();
    await work(story);
    const members = JSON.parse(await story.run("kvnode cluster members --output json"));
    assert.deepEqual(members.filter(({ connected, self }) => connected && !self), []);
    story.routes.heal();
  },
  async killNode(story) {
    await Promise.all([work(story), sleep(2000).then(() => restart(pick(story.nodes), "SIGKILL"))]);
  },
  async killBackEnd(story) {
    await Promise.all([work(story), sleep(2000).then(() => story.backEnd.kill())]);
  },
};

async function activate({ run }, version) {
  await eventually(() => run("kvnode cluster health"), SETTLE_MS);
  await run(`cd ${VERSIONS[version]} && kvnode plugin install --activate orders`);
}

async function ordersAt({ client }) {
  return Object.fromEntries((await Array.fromAsync(client.table("orders").scan())).map(({ key, doc }) => [key, doc]));
}

/** Waits until all edits are delivered, the back end has done its work, and the nodes agree. Returns the orders. */
async function settle({ technicians, dispatchers, ledger, nodes }) {
  for (const person of [...technicians, ...dispatchers]) person.connect(pick(nodes));
  for (const person of [...dispatchers, ...technicians]) await eventually(() => person.call("settle"), SETTLE_MS);
  return eventually(async () => {
    const invoices = await Array.fromAsync(nodes[0].client.table("invoices").scan());
    assert.deepEqual(new Set(invoices.map(({ key }) => key)), ledger.completed);
    const [orders, ...others] = await Promise.all(nodes.map(ordersAt));
    for (const other of others) assert.deepEqual(other, orders);
    const isUnclosed = ({ status, holders }) => status === "done" && Object.values(holders).includes(true);
    assert.deepEqual(Object.values(orders).filter(isUnclosed), []);
    return orders;
  }, SETTLE_MS);
}

function checkEdits(orders, ledger) {
  assert.deepEqual(new Set(Object.keys(orders)), new Set(ledger.orders.keys()));
  for (const [key, { parts }] of ledger.orders) {
    const { labor, minutes, priority, title, parts: stored } = models[1].read(orders[key]);
    const wanted = { labor: 5 * parts.length, minutes: undefined, priority: 2, title: `Order ${key.split("/")[2]}` };
    assert.deepEqual({ labor, minutes, priority, title }, wanted, key);
    assert.deepEqual(stored.map(({ id }) => id).sort(), parts.toSorted(), key);
  }
}

async function checkDevice(person, orders, { ledger, nodes }) {
  const own = Object.fromEntries(Object.entries(orders).filter(([, { holders }]) => holders[person.user] === true));
  const { seen } = await eventually(async () => {
    const state = await person.call("settle");
    assert.deepEqual([state.orders, state.numUnsettled], [own, 0], person.user);
    return state;
  });
  assert.deepEqual(seen.filter((key) => !ledger.orders.get(key).assignees.has(person.user)), [], person.user);
  const online = connect(pick(nodes).http, { token: person.token }).table("orders");
  for (const key of seen.filter((one) => !own[one]).slice(0, 10)) {
    await assert.rejects(online.get(key), { code: "forbidden" });
    await assert.rejects(online.history(key), { code: "forbidden" });
  }
}

test("the guide's code is that of the example", () => {
  const example = ["model.js", "orders.js", "back-end.js"].map((name) => readFileSync(join(VERSIONS[1], name), "utf8"));
  const withoutTypes = example.join("").replaceAll(/^\/\*\*.*\*\/\n/gm, "");
  const blocks = [...GUIDE.matchAll(/^```js\n(.*?)^```/gms)].map(([, code]) => code);
  assert.ok(blocks.length > 0);
  for (const paragraph of blocks.flatMap((code) => code.split("\n\n"))) {
    assert.ok(withoutTypes.includes(paragraph), paragraph);
  }
});

test("every edit counts once, each completed order has one invoice, and each device has its own orders", async (t) => {
  const site = await startSite(), company = await startCompany(site), { nodes } = company, ledger = new Ledger();
  await activate(company, 0);
  const hire = (names, claims) => Promise.all(names.map((name) => personInNode(name, claims, pick(nodes))));
  const technicians = [
    await personInBrowser("anna", { org: "acme" }, nodes[1], site, new Browser()),
    ...await hire(Array.from({ length: 28 }, (_, i) => `technician${i}`), { org: "acme" }),
  ];
  const dispatchers = await hire(["dora", "dirk"], { office: "acme" });
  // She has a technician's name, but works for another company.
  const [namesake] = await hire(["technician0"], { org: "other" });
  const everybody = [...technicians, ...dispatchers, namesake];
  const story = { ...company, technicians, dispatchers, ledger, backEnd: new BackEnd(company.login) };
  t.after(() => Promise.all([story.backEnd.stop(), ...everybody.map((person) => person.close())]));
  await createOrders(nodes[0].client.table("orders"), technicians, ledger);
  for (const person of everybody) await person.call("settle");

  for (let round = 0; round < ROUNDS; round++) {
    if (round === Math.floor(ROUNDS / 2)) {
      await activate(company, 1);
      story.backEnd.folder = VERSIONS[1];
      story.backEnd.kill();
    }
    await Object.values(FAULTS)[round % 3](story);
  }
  const orders = await settle(story);
  const backEndStarts = story.backEnd.numStarts;
  t.diagnostic(JSON.stringify({ ...ledger.counts, invoices: ledger.completed.size, backEndStarts }));
  checkEdits(orders, ledger);
  for (const technician of technicians) await checkDevice(technician, orders, story);
  assert.deepEqual((await namesake.call("settle")).seen, []);
  for (const label of ["fit in v1", "fit in v2", "retitle refused", "assign in v2"]) {
    assert.ok(ledger.counts[label], label);
  }
  await story.backEnd.stop();
  assert.ok(story.backEnd.invoiced.length > 0);
  assert.deepEqual(story.backEnd.invoiced, [...new Set(story.backEnd.invoiced)]);
});
