// Measures kvnode/offline beside PouchDB with CouchDB, and prints a table. internal/dev/bench/README.md has the method.

/* global db */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { Agent, get } from "node:http";
import { join } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import { build } from "vite";
import { killAll } from "../../internal/server/console/test/nodes.js";
import { open } from "../javascript/src/offline/index.js";
import { inMemory } from "../javascript/src/offline/memory.js";
import { Browser } from "./browser.js";
import { Network, restart, startCluster } from "./cluster.js";
import { startCouchDB } from "./couchdb.js";
import { signToken, startSite } from "./site.js";

const ROUNDS = 3, SAVES = 50, CONNECTED = 1000;
const POUCHDB = "node_modules/pouchdb/dist/pouchdb.min.js";
const site = await startSite();
const [node] = await startCluster(site, ["a"]);
const couch = await startCouchDB(site);
const browsers = [new Browser(), new Browser()];

const median = (numbers) => numbers.toSorted((a, b) => a - b)[numbers.length >> 1];
const kB = (bytes) => `${(bytes / 1000).toFixed(1)} kB`;
const ms = (time) => `${time.toFixed(time < 100 ? 1 : 0)} ms`;
const keyOf = (i) => `team/all/${String(i).padStart(5, "0")}`;

/** Returns about 300 bytes of JSON, with words that compress about as well as prose. */
function documentOf(i, n = 0) {
  const digest = (text, encoding) => createHash("sha256").update(text).digest(encoding);
  const text = [...digest(`${i}/${n}`)].map((byte) => digest(`word ${byte}`, "base64url").slice(0, 3 + byte % 8)).join(" ");
  return { title: `Card ${i}`, text, n, done: false };
}

const systems = {
  kvnode: {
    url: node.url,
    create: (name) => node.client.table(name).create({ documents: true }),
    write: (name, numbers, n) => node.client.table(name).putMany(numbers.map((i) => [keyOf(i), documentOf(i, n)])),
    forgetSessions: () => restart(node, "SIGTERM"),
    async moduleBytes() {
      const input = join(process.env.PACKAGE_DIR, "package/src/offline/index.js");
      const rolldownOptions = { input, preserveEntrySignatures: "strict" };
      const { output } = await build({ configFile: false, logLevel: "warn", build: { write: false, rolldownOptions } });
      return output.filter(({ code }) => code).reduce((sum, { code }) => sum + gzipSync(code).length, 0);
    },
  },
  pouchdb: {
    url: couch.url,
    async create(name) {
      await couch.send("PUT", `/${name}`);
      await couch.send("PUT", `/${name}/_security`, {}); // anyone may use it, so it checks no login
    },
    async write(name, numbers, n) {
      const { rows } = await couch.send("POST", `/${name}/_all_docs`, { keys: numbers.map(keyOf) });
      const docs = numbers.map((i, row) => ({ _id: keyOf(i), _rev: rows[row].value?.rev, ...documentOf(i, n) }));
      await couch.send("POST", `/${name}/_bulk_docs`, { docs });
    },
    forgetSessions() {}, // it has none
    moduleBytes: () => gzipSync(readFileSync(POUCHDB)).length,
  },
};

async function fill(system, name, count) {
  await systems[system].create(name);
  await systems[system].write(name, [...Array(count).keys()], 0);
}

/** Opens a copy in a new tab, as the global `db`, and measures the time until it is current. */
async function connect(system, url, user, name, browser = browsers[0]) {
  const page = await browser.open(site.url);
  await page.addScriptTag({ url: POUCHDB });
  const time = await page.evaluate(async (system, ...args) => {
    const [work] = await Promise.all([import("/bench-page.js"), import("kvnode/offline")]), start = performance.now();
    globalThis.db = await work[system](...args);
    return performance.now() - start;
  }, system, url, user, name);
  return { page, time };
}

async function firstCopy(system) {
  await fill(system, "large", 10_000);
  const times = [];
  for (let round = 0; round < ROUNDS; round++) {
    const { page, time } = await connect(system, systems[system].url, `reader${round}`, "large");
    assert.equal(await page.evaluate(() => db.count()), 10_000);
    await page.close();
    times.push(time);
  }
  return { "first copy of 10,000 documents": ms(median(times)) };
}

async function returns(system) {
  const network = await Network.start(systems[system].url, 0), changed = Array.from({ length: 100 }, (_, i) => 20 * i);
  const visit = async (expected) => {
    await systems[system].forgetSessions();
    await browsers[0].kill(); // so that it has no answers to preflight requests
    const { bytes, bodyBytes } = network, { page } = await connect(system, network.url, "traveller", "small");
    const values = await page.evaluate((keys) => Promise.all(keys.map(async (key) => db.valueOf(await db.get(key)).n)), changed.map(keyOf));
    assert.deepEqual(values, changed.map(() => expected));
    await page.close();
    return { all: network.bytes - bytes, bodies: network.bodyBytes - bodyBytes };
  };
  await fill(system, "small", 2000);
  const first = await visit(0), unchanged = await visit(0);
  await systems[system].write("small", changed, 1);
  const later = await visit(1);
  return {
    "traffic of a first copy of 2,000": kB(first.all),
    "of a return after 100 have changed": `${kB(later.all)} (${Math.round(100 * later.all / first.all)} %)`,
    "of a return after no change": kB(unchanged.all),
    "the same without HTTP headers": kB(unchanged.bodies),
  };
}

async function saves(system) {
  const { url } = systems[system], key = keyOf(1), local = [], remote = [];
  const { page: writer } = await connect(system, url, "writer", "small"), { page: reader } = await connect(system, url, "watcher", "small", browsers[1]);
  for (const page of [writer, reader]) await page.evaluate(() => db.follow());
  await reader.evaluate((key) => void db.watch(key, (n) => globalThis.arrivals?.[n].resolve(Date.now())), key);
  await reader.evaluate((count) => void (globalThis.arrivals = Array.from({ length: count + 1 }, () => Promise.withResolvers())), SAVES);
  for (let n = 1; n <= SAVES; n++) {
    await sleep(200);
    const { started, time } = await writer.evaluate(async (key, n) => {
      const seen = await db.get(key), started = Date.now(), start = performance.now();
      await db.save(seen, n);
      return { started, time: performance.now() - start };
    }, key, n);
    local.push(time);
    remote.push(await reader.evaluate((n) => globalThis.arrivals[n].promise, n) - started);
  }
  for (const page of [writer, reader]) await page.close();
  return { "a local save": ms(median(local)), "until another browser has it": ms(median(remote)) };
}

/** One browser cannot open this many connections, so the stores run here. Like a browser, each keeps a second one for its syncs. */
async function memoryPerBrowser() {
  const resident = () => 1024 * /RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${node.process.pid}/status`, "utf8"))[1];
  const addStore = async (user) => {
    const token = signToken(user), store = await open({ url: node.url, user, token, tables: ["few"], ...inMemory() });
    await store.sync();
    const request = get(`${node.url}/v1/whoami`, { agent: new Agent({ keepAlive: true }), headers: { Authorization: `Bearer ${token}` } });
    (await once(request, "response"))[0].resume();
    return store;
  };
  await fill("kvnode", "few", 20);
  await restart(node, "SIGTERM");
  const stores = [await addStore("first")], before = resident();
  for (let i = 0; i < CONNECTED; i++) stores.push(await addStore(`user${i}`));
  const bytes = (resident() - before) / CONNECTED;
  assert.ok(stores.every((store) => store.status().connected));
  await Promise.all(stores.map((store) => store.close()));
  return kB(bytes);
}

const table = {};
for (const system of Object.keys(systems)) {
  const figures = { "module, gzipped": kB(await systems[system].moduleBytes()), ...await firstCopy(system), ...await returns(system), ...await saves(system) };
  for (const [row, figure] of Object.entries(figures)) (table[row] ??= {})[system] = figure;
}
table["node's memory for each browser"] = { kvnode: await memoryPerBrowser() };
console.table(table);
await Promise.all(browsers.map((browser) => browser.close()));
killAll();
