// Times the views of a node with a million keys, of which 100,000 are in conflict.

import { openPage, startNode, stopAll } from "./harness.js";

const KEYS = 1_000_000;
const BATCH = 10_000;
const ROUNDS = 3;

function entry(i) {
  const key = `user:${Math.floor(i / 1000)}:${i}`;
  return i % 10 ? { key, value: String(i) } : { key, siblings: [{ value: "1" }, { value: "2" }] };
}

/** Returns the milliseconds from a change of the URL to the first frame that has the element. */
async function timeInPage([route, selector]) {
  const frame = () => new Promise(requestAnimationFrame);
  location.hash = "#/replay";
  while (!document.querySelector(".drop-zone")) await frame();
  const start = performance.now();
  location.hash = `#/${route}`;
  while (!document.querySelector(selector)) await frame();
  return Math.round(performance.now() - start);
}

const node = await startNode("a");
const table = await node.client.table("big").create({ handler: "max" });
for (let first = 0; first < KEYS; first += BATCH) {
  const entries = Array.from({ length: BATCH }, (_, i) => entry(first + i));
  await node.client.request("POST", "/v1/tables/big/entries", { json: { entries } });
}
const { keys, conflicts } = await table.info();
console.log(`${keys} keys, ${conflicts} conflicts; the median of ${ROUNDS} in milliseconds:`);

const page = await openPage(node.url);
for (const [name, ...view] of [
  ["cluster", "cluster", ".health"],
  ["tables", "tables", "tbody tr"],
  ["page of keys", "tables/big", ".items a"],
  ["one key", "tables/big?key=user:500:500001", ".value"],
  ["filter with one match", "tables/big?filter=999999", ".items a"],
  ["tree, level with all keys", "tables/big?view=tree&prefix=user:", ".items a"],
  ["tree, level with 1000 keys", "tables/big?view=tree&prefix=user:500:", ".items a"],
  ["inbox and first conflict", "conflicts?show=other", ".column"],
  ["40th page of the inbox", "conflicts?show=open&page=39", ".column"],
  ["page of all open conflicts", "conflicts?show=open&scan=true&table=big", ".column"],
]) {
  const times = [];
  for (let i = 0; i < ROUNDS; i++) times.push(await page.evaluate(timeInPage, view));
  console.log(name.padEnd(30), times.sort((a, b) => a - b)[ROUNDS >> 1]);
}
await page.finish();
await stopAll();
