// Copies of ordinary sizes. The tests bound requests, bytes and the work of one task, and only report times.

/* global store, docs, IDBObjectStore */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import test, { after } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { killAll } from "../../internal/server/console/test/nodes.js";
import { Browser, eventually, expectIn } from "./browser.js";
import { Network, openStore, startCluster } from "./cluster.js";
import { startSite } from "./site.js";

const site = await startSite(), [node] = await startCluster(site, ["a"]), browser = new Browser();
after(() => browser.close().finally(killAll));
const keyOf = (i) => `team/all/${String(i).padStart(5, "0")}`;
const isReady = () => store.status().ready;

async function setUp(t, name, count, size) {
  const table = await node.client.table(name).create({ documents: true });
  const text = (i) => createHash("shake128", { outputLength: size * 3 / 4 }).update(String(i)).digest("base64");
  await table.putMany(Array.from({ length: count }, (_, i) => [keyOf(i), { text: text(i) }]));
  const network = await Network.start(node.url), page = await browser.open(site.url);
  t.after(() => page.close());
  return { network, page, open: () => openStore(page, network.url, name, name) };
}

for (const [count, size] of [[400, 15_000], [300, 20_000]]) {
  test(`${count} notes of ${size} bytes, and again at 2 Mbit/s with a page load every 12 seconds`, async (t) => {
    const { network, page, open } = await setUp(t, `notes${size}`, count, size), began = Date.now();
    await open();
    await expectIn(page, isReady, true);
    const requests = Object.values(network.statuses).reduce((a, b) => a + b), whole = network.bodyBytes;
    t.diagnostic(`${Date.now() - began} ms, ${requests} requests with the preflights, ${whole} bytes`);
    assert.ok(requests <= 20);
    await page.evaluate(() => store.destroy());

    Object.assign(network, { bodyBytes: 0, bytesPerMs: 250 });
    do {
      await page.reload();
      await open();
      await sleep(12_000);
      assert.ok(network.bodyBytes < 1.3 * whole, `${network.bodyBytes} bytes`);
    } while (!await page.evaluate(isReady));
    t.diagnostic(`${network.bodyBytes} bytes with the page loads`);
    assert.equal(await page.evaluate(async () => (await Array.fromAsync(docs.scan())).length), count);
  });
}

/** Runs in the page. It records the long tasks, and the most puts without a request's result between them. */
function observeTasks() {
  const seen = globalThis.seen = { puts: 0, longTasks: [], fractions: [] }, { put } = IDBObjectStore.prototype;
  let puts = 0;
  IDBObjectStore.prototype.put = function (...args) {
    const request = put.apply(this, args);
    if (puts === 0) request.addEventListener("success", () => { puts = 0; });
    seen.puts = Math.max(seen.puts, ++puts);
    return request;
  };
  const note = (list) => seen.longTasks.push(...list.getEntries().map(({ duration }) => duration));
  new PerformanceObserver(note).observe({ type: "longtask" }); // only Chromium reports them
  store.subscribe(({ copying }) => seen.fractions.push(copying[0]?.fraction ?? 1));
}

/** Runs in the page. */
async function readNewest(to) {
  const times = [];
  for (;;) {
    const began = performance.now(), entries = await Array.fromAsync(docs.scan({ to, reverse: true, limit: 20 }));
    times.push(performance.now() - began);
    if (times.length === 51) return { keys: entries.map(({ key }) => key), ms: times.sort((a, b) => a - b)[25] };
  }
}

test("30,000 documents arrive in small tasks with their progress, and the newest are read alone", async (t) => {
  const { page, open } = await setUp(t, "many", 30_000, 200);
  await open();
  await page.evaluate(observeTasks);
  await eventually(async () => assert.ok(await page.evaluate(isReady)), 600_000);
  const { puts, longTasks, fractions } = await page.evaluate(() => globalThis.seen);
  t.diagnostic(`at most ${puts} puts in a task; tasks over 50 ms: ${longTasks}`);
  assert.ok(puts <= 300);
  assert.ok(new Set(fractions).size > 20);
  for (const count of [7, 200, 18_000]) {
    const { keys, ms } = await page.evaluate(readNewest, keyOf(count));
    assert.deepEqual(keys, Array.from({ length: Math.min(count, 20) }, (_, i) => keyOf(count - 1 - i)));
    t.diagnostic(`the newest 20 of ${count}: ${ms.toFixed(1)} ms`);
  }
});
