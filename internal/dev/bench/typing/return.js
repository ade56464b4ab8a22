// Measures a page that returns with its copy, over the slow link: from `open` until `sync` has returned.
//
//   node internal/dev/bench/typing/return.js BINARY [CLIENT_FOLDER]
//
// After a long absence, the page's resume token is refused, as when others have written for ten minutes.

import { Buffer } from "node:buffer";
import { join, resolve } from "node:path";
import process from "node:process";
import { KvnodeServer } from "./kvnode-server.js";
import { openLink, ROUND_TRIP_MS } from "./link.js";
import { REPOSITORY } from "./trials.js";

const ROUNDS = 7, HOUR_MS = 3_600_000;
const [binary, client = join(REPOSITORY, "clients/javascript")] = process.argv.slice(2);
const server = new KvnodeServer({ binary: resolve(binary), client }, 100);
await server.start();
const link = await openLink(server.port), realNow = Date.now;
const { open } = await import(`${server.client}offline/index.js`);
const { inMemory } = await import(`${server.client}offline/memory.js`);

/** @param {{options: object, resumeToken?: string}} page */
async function visit(page, isLate = false) {
  let requests = 0;
  /** @type {typeof fetch} */
  const countingFetch = (url, init) => {
    requests++;
    const body = init.body && Buffer.from(init.body), at = isLate && body ? body.indexOf(page.resumeToken) : -1;
    if (at >= 0) body.write("????", at);
    return fetch(url, { ...init, body });
  };
  if (isLate) {
    const time = Date.now() + HOUR_MS;
    Date.now = () => time;
  }
  const start = performance.now(), bytesBefore = link.bytes;
  const store = await open({ ...page.options, fetch: countingFetch });
  await store.sync();
  const result = { ms: performance.now() - start, requests, bytes: link.bytes - bytesBefore };
  page.resumeToken = store.database.meta.tables.get("notes").copy.token;
  await store.close();
  return result;
}

console.log("| documents | absence | changes | median ms | round trips | requests | bytes |");
console.log("|---|---|---|---|---|---|---|");
for (const size of [100, 1000, 10_000]) {
  const write = (count, round) => server.table.putMany(Array.from({ length: count }, (_, i) => {
    return [`team/${size}/${i}`, { round, title: "x".repeat(380) }];
  }));
  await write(size, 0);
  const token = server.token(`user${size}`, String(size));
  const page = { options: { url: `http://${link.address}`, tables: ["notes"], token, ...inMemory() } };
  await visit(page);
  for (const [isLate, changes] of [[false, 0], [false, 10], [true, 0], [true, 10]]) {
    const results = [];
    for (let round = 1; round <= ROUNDS; round++) {
      if (changes > 0) await write(changes, round);
      results.push(await visit(page, isLate));
    }
    const { ms, requests, bytes } = results.sort((a, b) => a.ms - b.ms)[ROUNDS >> 1];
    const figures = [ms.toFixed(0), (ms / ROUND_TRIP_MS).toFixed(1), requests, bytes];
    console.log(`| ${[size, isLate ? "long" : "short", changes, ...figures].join(" | ")} |`);
    Date.now = realNow;
  }
}
process.exit(0); // this stops the server
