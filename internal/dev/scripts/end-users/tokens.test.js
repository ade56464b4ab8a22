// Keys that rotate, and tokens that expire. The tests share a cluster of two nodes, and run in order.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, request } from "node:http";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import test from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "../../../../clients/javascript/src/index.js";
import { cwd, expiryOf, kill, kvnode, launch, provider, setUpUsers, start, until, writeToken } from "./harness.js";
import { newKey } from "./provider.js";

const firstKey = await setUpUsers();
const a = await start("a");
const joinA = ["--join", a.route, "--cluster-secret-file=a/cluster.secret"];
let b = await start("b", ...joinA);
const asRoot = (...args) => kvnode(...args, "--addr", a.address, "--token-file=root.token");
await asRoot("cluster", "health", "--wait=1m");
await asRoot("table", "create", "notes", "--documents", '--handler-config={"/n":"sum"}');
const root = new Client(a.address, { token: readFileSync(join(cwd, "root.token"), "utf8") });
const nameAt = async (node, token) => (await new Client(node.address, { token }).whoami()).name;

test("nodes follow a rotation of keys, and keep them through an outage", async () => {
  await until(() => provider.numFetches === 2);
  const old = await provider.logIn("anna");
  assert.equal(await nameAt(b, old), "app:anna");

  const secondKey = newKey();
  provider.useKeys(newKey());
  const unknown = await provider.logIn("anna");
  provider.useKeys(secondKey, firstKey);
  const rotated = await provider.logIn("anna");
  for (const node of [a, b]) for (const token of [rotated, old]) assert.equal(await nameAt(node, token), "app:anna");
  for (let i = 0; i < 5; i++) await assert.rejects(nameAt(b, unknown), { code: "not_ready" });
  assert.equal(provider.numFetches, 4, "an unknown key is fetched at most once a minute");

  const unseen = await provider.logIn("ben");
  provider.stop();
  await kill(b);
  b = await start("b", "--http", b.address, "--route", b.route, ...joinA);
  await new Client(b.address, { token: unseen }).table("notes").put("ben/note", {});
  assert.equal(await nameAt(b, old), "app:anna");
  await provider.start();
});

test("whoami gives the name and the prefixes", async () => {
  writeToken("anna", await provider.logIn("anna"));
  assert.match(await kvnode("whoami", "--addr", a.address, "--token-file=anna.token"), /user +app:anna\n.*\nwrite +\*:anna\/$/);
});

test("the watches of all clients yield each write once while their tokens expire", async () => {
  let token;
  const renew = async (seconds) => writeToken("anna", token = await provider.logIn("anna", seconds));
  await renew(8);
  const script = new URL("watch.py", import.meta.url).pathname;
  const watchers = {
    command: launch(process.env.KVNODE, "watch", "notes", "--prefix=anna/w", "--addr", b.address, "--token-file=anna.token"),
    blocking: launch(process.env.PYTHON, script, "blocking", b.address, "notes", "anna/w", "anna.token"),
    asyncio: launch(process.env.PYTHON, script, "asyncio", b.address, "notes", "anna/w", "anna.token"),
    javascript: { out: "", log: "watching" },
  };
  const refusals = [];
  const watch = await new Client(b.address, { token: async () => token }).table("notes")
    .watch({ prefix: "anna/w", onRetry: (error) => refusals.push(error.code) });
  const following = (async () => {
    for await (const { type, entry } of watch) if (entry || type === "reset") watchers.javascript.out += `${entry?.text() ?? type}\n`;
  })();
  for (const watcher of Object.values(watchers)) await until(() => watcher.log.includes("watching"), () => watcher.log);

  const written = [];
  let isWriting = true;
  const writing = (async () => {
    for (; isWriting; await sleep(20)) await root.table("notes").put(`anna/w${written.length}`, String(written.push(written.length) - 1));
  })();
  for (const isLate of [false, true, false]) {
    const previous = token;
    if (isLate) await expiryOf(previous).then(() => sleep(2000));
    await renew(isLate ? 6 : 10);
    await expiryOf(previous);
  }
  await renew(3600);
  isWriting = false;
  await writing;

  for (const [name, watcher] of Object.entries(watchers)) {
    const values = () => watcher.out.trim().split("\n").map((line) => Number(line.split(" ").at(-1))).sort((x, y) => x - y);
    await until(() => new Set(values()).size >= written.length, () => `${name}: ${watcher.log}`);
    assert.deepEqual(values(), written, name);
  }
  watch.close();
  await following;
  assert.deepEqual([...new Set(refusals)], ["unauthenticated"]);
  assert.ok(refusals.length >= 3 && refusals.length < 15, `${refusals.length} refusals`);
});

test("each edit at a device counts once while its tokens expire during pushes", async (t) => {
  // Each fault waits until the push's token has expired. The token is renewed only after the device has met a 401.
  const faults = ["before", "during the body", "before the lost response"];
  let numRefused = 0;
  const link = createServer(async (incoming, outgoing) => {
    const fault = incoming.url === "/v1/push" && isArmed ? faults.shift() : undefined;
    const expiry = () => expiryOf(incoming.headers.authorization);
    if (fault) isArmed = false;
    const body = await buffer(incoming);
    if (fault === "before") await expiry();
    const forwarded = request(`http://${a.address}${incoming.url}`, { method: incoming.method, headers: incoming.headers });
    forwarded.on("error", () => outgoing.destroy()).on("response", async (response) => {
      if (response.statusCode === 401) numRefused++;
      if (fault === "before the lost response") return expiry().then(() => outgoing.destroy());
      outgoing.writeHead(response.statusCode, { "Content-Type": response.headers["content-type"] ?? "" });
      response.on("error", () => outgoing.destroy()).pipe(outgoing);
    });
    if (body.length > 0) forwarded.write(body.subarray(0, 1));
    if (fault === "during the body") await expiry();
    forwarded.end(body.subarray(1));
  });
  let isArmed = false;
  await once(link.listen(0, "127.0.0.1"), "listening");
  t.after(() => link.close().closeAllConnections());

  await root.table("notes").put("cleo/count", { n: 0 });
  writeToken("cleo", await provider.logIn("cleo", 8));
  const device = await start("laptop", "--follow", `127.0.0.1:${link.address().port}`, "--follow-token-file=cleo.token", "--insecure");
  const laptop = new Client(device.address, { retryTimeout: 60_000 });
  const add = (client) => client.table("notes").modify("cleo/count", (entry) => ({ n: entry.json().n + 1 }));
  const pending = async () => JSON.parse(await kvnode("pending", "ls", "--output=json", "--addr", device.address));
  let numEdits = 0;
  async function edit() {
    for (const client of [laptop, laptop, root]) await add(client).then(() => numEdits++);
  }
  await until(() => laptop.table("notes").get("cleo/count").then((entry) => entry.exists, () => false), () => device.log);

  while (faults.length > 0) {
    isArmed = true;
    await until(async () => { await edit(); return !isArmed; }, () => device.log);
    const before = numRefused;
    await until(async () => { await edit(); await sleep(200); return numRefused > before; }, () => device.log);
    assert.doesNotMatch(JSON.stringify(await pending()), /"state":"blocked"/);
    writeToken("cleo", await provider.logIn("cleo", faults.length > 0 ? 12 : 3600));
  }
  await until(() => kvnode("pending", "wait", "--addr", device.address).then(() => true, () => false), () => device.log);
  for (const client of [root, new Client(b.address, { token: await provider.logIn("cleo") }), laptop]) {
    let n;
    await until(async () => (n = (await client.table("notes").get("cleo/count")).json().n) === numEdits, () => `${n} of ${numEdits} edits`);
  }
  t.diagnostic(`${numEdits} edits, ${numRefused} requests refused`);
});
