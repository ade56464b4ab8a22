// Measures writes beside a queue of pending ones, and its delivery. Several packages take turns, and each is compared
// with the first. A package is a folder like clients/javascript, after pack-handlers.js has run in it.
//
// Usage: KVNODE=bin/kvnode node clients/browsers/queue-bench.js PACKAGE...
//
// With BROWSER, the stores use that browser's IndexedDB, and otherwise the memory of Node.js. SIZES (200 2000 20000)
// has the lengths of the queues.

import { readFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import process from "node:process";
import { Node } from "../javascript/test/nodes.js";
import { openQueue } from "./queue-bench-page.js";
import { serve } from "./site.js";

const SIZES = (process.env.SIZES ?? "200 2000 20000").split(" ").map(Number), NUM_ROUNDS = 5, WRITES_PER_ROUND = 10;
const CASES = [["put", false], ["put", true], ["save", true], ["modify", true], ["delete", true]];
const PAGE_SCRIPT = new URL("queue-bench-page.js", import.meta.url);
const sources = process.argv.slice(2).map((folder) => resolve(folder, "src"));
const median = (values) => values.toSorted((a, b) => a - b)[values.length >> 1];

const site = await serve(async ({ url }, response) => {
  const [, first, ...path] = new URL(url, "http://site").pathname.split("/");
  if (!first) return response.setHeader("Content-Type", "text/html").end("<!doctype html>");
  const file = first === "page.js" ? PAGE_SCRIPT : join(sources[first] ?? "", ...path);
  const content = await readFile(file).catch(() => null);
  response.writeHead(content ? 200 : 404, { "Content-Type": "text/javascript" }).end(content);
});
const node = await new Node("a", "--allow-origin", site).start();
const browser = process.env.BROWSER && new (await import("./browser.js")).Browser();

/** Returns a function that calls one of those of `openQueue`. */
async function openWith(number, size) {
  const options = { url: node.url, name: `orders-${number}-${size}`, size, isInMemory: !browser };
  await node.client().table(options.name).create({ documents: true });
  if (!browser) {
    const queue = await openQueue(sources[number], options);
    return (name, argument) => queue[name](argument);
  }
  const page = await browser.open(site);
  await page.evaluate(async (source, options) => {
    globalThis.queue = await (await import("/page.js")).openQueue(source, options);
  }, `/${number}`, options);
  return (name, argument) => page.evaluate((name, argument) => globalThis.queue[name](argument), name, argument);
}

/** Lets the packages take turns, and prints their medians and those of their ratios to the first. */
async function compare(title, queues, numRounds, measure) {
  const times = queues.map(() => []);
  for (let round = 0; round < numRounds; round++) {
    for (const [i, queue] of queues.entries()) times[i].push(await measure(queue, round));
  }
  const ratioOf = (own) => median(own.map((ms, round) => ms / times[0][round])).toFixed(3);
  console.log(title.padEnd(28), times.map((own) => `${median(own).toFixed(3)} ms (${ratioOf(own)})`).join("\t"));
}

async function openAll(size) {
  const queues = [];
  for (const number of sources.keys()) queues.push(await openWith(number, size));
  return queues;
}

try {
  const empty = await openAll(0);
  await compare("putMany of 200", empty, NUM_ROUNDS, (queue, i) => queue("putMany", { from: 200 * i, count: 200 }));
  for (const queue of empty) await queue("close");
  for (const size of SIZES) {
    const queues = await openAll(size);
    for (const [i, [verb, isSubscribed]] of CASES.entries()) {
      await compare(`${size} ${verb}${isSubscribed ? ", subscribed" : ""}`, queues, NUM_ROUNDS, (queue, round) => {
        const from = (i * NUM_ROUNDS + round) * WRITES_PER_ROUND % size;
        return queue("write", { verb, from, count: WRITES_PER_ROUND, isSubscribed });
      });
    }
    await compare(`${size} delivery`, queues, 1, (queue) => queue("deliver"));
    for (const queue of queues) await queue("close");
  }
} finally {
  await browser?.close();
  await node.kill();
}
