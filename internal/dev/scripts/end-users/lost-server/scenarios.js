// The operator of a server that is lost in every test. lost-server.sh runs this. Each test continues with the
// restored server of the last one, and with the same bucket and browsers.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import test from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "../../../../../clients/javascript/src/index.js";
import { cwd, env, kill, kvnode, launch, start, until, writeToken } from "../harness.js";
import { BUCKET, KEY_ID, SECRET, startS3 } from "../s3.js";
import { People, photoOf } from "./people.js";
import { FaultyBucket, Site } from "./proxies.js";

const DESTINATION = `s3://${BUCKET}/shop`, MAX_LOSS_MS = 15_000, USERS = "--users=users.yaml";
const PRUNING = ["--interval=100ms", "--full-every=2s", "--keep=2s"];

const bucket = await new FaultyBucket().start(await startS3()), site = await new Site().start();
execFileSync("age-keygen", ["-o", "backup.key"], { cwd, stdio: "pipe" });
const rootToken = await kvnode("user", "add", "root", "--admin=*", "--token", USERS);
writeToken("root", rootToken);
writeToken("backup", await kvnode("user", "add", "backup", "--read=*", "--token", USERS));
await kvnode("user", "issuer", "add", "app", "--dev", "--spaces=members", "--shared=lists", "--shared=photos", USERS);
Object.assign(env, {
  AWS_ENDPOINT_URL: bucket.url, AWS_ACCESS_KEY_ID: KEY_ID, AWS_SECRET_ACCESS_KEY: SECRET,
  KVNODE_BACKUP_KEY_FILE: "backup.key", KVNODE_TOKEN_FILE: "root.token",
});

let numServers = 0, numDraws = 0, hasFailed = false;
let server = await startServer();
await server.client.table("members").create({ consistency: "strong" });
await server.client.table("photos").create({ copies: 1 });
await server.client.table("lists").create({ documents: true, history: "30d", handlerConfig: { "/count": "sum" } });
site.nodePort = server.port;
const people = await new People().start(site.url);

/** Returns a number below n that follows from SEED. */
function draw(n) {
  return createHash("sha256").update(`${process.env.SEED} ${numDraws++}`).digest().readUInt32BE() % n;
}

/** Keeps a program's log where internal/dev/scripts/lib.sh shows it after a failure. */
function logged(name, child) {
  child.stderr.on("data", (text) => writeFileSync(join(process.env.WORK, `${name}.log`), text, { flag: "a" }));
  return child;
}

async function startServer() {
  const name = `server${numServers++}`, node = logged("servers", await start(name, "--cluster=lost-server"));
  const url = `http://${node.address}`;
  await until(async () => (await fetch(`${url}/readyz`)).ok);
  return Object.assign(node, { name, port: new URL(url).port, client: new Client(url, { token: rootToken }) });
}

function follow(...flags) {
  const login = ["--addr", server.address, "--token-file=backup.token"];
  return logged("followers", launch(process.env.KVNODE, "backup", "--follow", DESTINATION, ...login, ...flags));
}

async function periods() {
  return JSON.parse(await kvnode("backup", "ls", DESTINATION, "--output=json")).periods;
}

const latestState = async () => Date.parse((await periods()).at(-1).to);
const verify = async () => JSON.parse(await kvnode("backup", "verify", DESTINATION, "--output=json"));

function untilMore(kind, number = 1) {
  const wanted = bucket.count(kind) + number;
  return until(() => bucket.count(kind) >= wanted, () => `${number} more of ${kind}`);
}

/** Waits until the follower's log gains a text. */
function untilLogged(follower, text) {
  const from = follower.log.length;
  return until(() => follower.log.includes(text, from), () => `"${text}" in ${follower.log}`);
}

/**
 * Lets people work during a story, which returns the running follower. Then it loses the server, and replaces it.
 * The server outlives the follower for a moment, so that only browsers have some edits and a new space.
 * They all have the same lost edits of the sum, except for an earlyLeaver, who misses the last ones.
 */
async function loseServerAfter(t, story, { hasPendingEdits = false, earlyLeaver } = {}) {
  const newcomer = await people.logIn(`newcomer${numServers}`), exited = once(server, "exit");
  let killedAt;
  await people.work(async (finishEdits) => {
    await kill(await story());
    killedAt = Date.now();
    await people.signUp(newcomer);
    await people.untilEdited();
    if (earlyLeaver) {
      await earlyLeaver("sync");
      await earlyLeaver("close");
      await people.untilEdited();
    }
    await finishEdits();
    site.nodePort = undefined;
    server.kill("SIGKILL");
  });
  await exited;
  if (hasPendingEdits) await people.editOffline();
  await earlyLeaver?.("reopen");
  rmSync(join(cwd, server.name), { recursive: true });

  server = await startServer();
  await kvnode("restore", DESTINATION, "--addr", server.address);
  const state = await latestState();
  assert.ok(killedAt - state < MAX_LOSS_MS, `the backup was ${killedAt - state} ms behind`);
  await people.check(server.client, state);
  await assert.rejects(people.check(server.client, Infinity), assert.AssertionError, "the check misses a loss");

  site.nodePort = server.port;
  const numRecovered = await people.recover(server.client, state);
  await checkUndo();
  const { files } = await verify(), { edits, photos, erasures } = people;
  t.diagnostic(`lost ${killedAt - state} ms, recovered ${numRecovered} entries, and verified ${files} files`);
  t.diagnostic(`so far ${edits.length} edits, ${photos.length} photos and ${erasures.length} erasures`);
}

/** Undoes one of the oldest edits, which the first server has received, and redoes it. */
async function checkUndo() {
  const lists = server.client.table("lists"), key = `${people.space.prefix}list`;
  const count = async () => (await lists.get(key)).json().count, before = await count();
  const edits = [];
  for (let page; !page || page.next; edits.push(...page.edits)) page = await lists.history(key, { after: page?.next });
  assert.equal(edits.at(-1).kind, "create");
  const old = edits.at(-numServers);
  assert.match(old.user, /^app:(anna|ben)$/);
  await lists.undo(key, old.id);
  assert.equal(await count(), before - 1);
  await lists.undo(key, (await lists.history(key)).edits[0].id);
  assert.equal(await count(), before);
}

function scenario(name, play) {
  test(name, async (t) => {
    if (hasFailed) return t.skip("an earlier test has failed");
    hasFailed = true;
    await play(t);
    hasFailed = false;
  });
}

scenario("with the default settings, a server that dies just before an increment loses under 15 seconds", async (t) => {
  const erase = await people.addSecret();
  await loseServerAfter(t, async () => {
    const follower = follow();
    await untilMore("PUT log");
    await erase();
    await untilMore("PUT log", 2);
    await sleep(Math.max(await latestState() + 9500 - Date.now(), 0));
    return follower;
  });

  // The first state has the secret, which was erased only afterwards.
  const rehearsal = await startServer(), [{ from, to }] = await periods();
  await kvnode("restore", DESTINATION, "--at", from, "--addr", rehearsal.address);
  await people.check(rehearsal.client, Date.parse(from));
  await people.checkErasures(rehearsal.client, Date.parse(to));
  await kill(rehearsal);
});

scenario("the follower is killed at each kind of upload and removal", (t) => loseServerAfter(t, async () => {
  const folders = ["log", "data", "uses", "erasures", "chunks"];
  const points = folders.flatMap((folder) => [`PUT ${folder}`, `DELETE ${folder}`]);
  while (points.length > 0) {
    const [point] = points.splice(draw(points.length), 1), follower = follow(...PRUNING);
    let numToPass = draw(3);
    bucket.fault = (kind) => {
      if (kind !== point || numToPass-- !== 0) return undefined;
      follower.kill("SIGKILL");
      return ["lost request", "lost answer"][draw(2)];
    };
    await until(() => follower.signalCode, () => point);
    await verify();
  }
  const follower = follow(...PRUNING);
  await untilMore("PUT log", 2 + draw(10));
  return follower;
}));

scenario("a second follower stands by, and takes over", (t) => loseServerAfter(t, async () => {
  const first = follow(...PRUNING);
  await untilLogged(first, "the backup is current");
  const second = follow(...PRUNING);
  await until(() => (first.log + second.log).includes("stands by"));
  await untilMore("PUT log", 20);
  const isStandby = ({ log }) => log.lastIndexOf("stands by") > log.lastIndexOf("the backup is current");
  const [active, standby] = isStandby(first) ? [second, first] : [first, second];
  await kill(active);
  await untilMore("PUT log", 5);
  return standby;
}));

scenario("the bucket is unreachable, full, and then unreliable", (t) => loseServerAfter(t, async () => {
  const follower = follow(...PRUNING);
  await untilLogged(follower, "the backup is current");
  const outages = {
    "has a problem": () => "lost request",
    "check the bucket's quota": (kind) => kind.startsWith("PUT") ? "QuotaExceeded" : undefined,
  };
  for (const [warning, fault] of Object.entries(outages)) {
    bucket.fault = fault;
    await untilLogged(follower, warning);
    const numEdits = people.edits.length;
    await until(() => people.edits.length > numEdits + 10);
    bucket.fault = undefined;
    await untilLogged(follower, "the backup is current");
  }
  // One request in 25 fails, also during the restore.
  bucket.fault = () => ["InternalError", "SlowDown", "lost request", "lost answer"][draw(100)];
  await untilMore("PUT log", 20);
  return follower;
}));

scenario("a restore reads more than 1,000 increments, and each chunk was uploaded once", async (t) => {
  bucket.fault = undefined;
  const follower = follow("--interval=10ms");
  await untilLogged(follower, "the backup is current");
  const numChunks = bucket.count("PUT chunks"), numPhotos = 1010;
  for (let i = 0; i < numPhotos; i++) {
    const key = `archive/${i}`, stored = once(bucket, "PUT uses", { signal: AbortSignal.timeout(60_000) });
    await server.client.table("photos").put(key, photoOf(key));
    people.photos.push({ key, at: Date.now() });
    await stored;
  }
  assert.equal(bucket.count("PUT chunks") - numChunks, numPhotos);
  await loseServerAfter(t, () => untilMore("PUT log", 5).then(() => follower));
  assert.ok((await periods()).at(-1).states > numPhotos);
});

scenario("pruning those 1,000 takes listings of several pages, and spares the chunks in use", async (t) => {
  const began = Date.now(), numChunks = bucket.count("PUT chunks");
  await loseServerAfter(t, async () => {
    const follower = follow(...PRUNING);
    do await untilLogged(follower, "removed old backups");
    while (Date.parse((await periods())[0].from) < began || bucket.count("DELETE uses") < 1000);
    return follower;
  });
  assert.ok(bucket.count("next page") > 0);
  assert.ok(bucket.count("PUT chunks") - numChunks < 1000, "the new server has uploaded the old chunks again");
});

async function followBriefly() {
  const follower = follow("--interval=1s");
  await untilMore("PUT log", 4);
  return follower;
}

scenario("a sum has both lost and pending edits", (t) => loseServerAfter(t, followBriefly, { hasPendingEdits: true }));

scenario("browsers have different lost values of a sum", async (t) => {
  await loseServerAfter(t, followBriefly, { earlyLeaver: await people.logIn("ben") });
});
