// What kvnode/offline does when a request hangs or keeps failing, and when its tabs differ.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { test } from "node:test";
import { inMemory } from "kvnode/offline/memory";
import { Browser, Node, until } from "./nodes.js";

const { Connection } = await import(new URL("connection.js", import.meta.resolve("kvnode/offline")));
const { Database } = await import(new URL("database.js", import.meta.resolve("kvnode/offline")));
const { Leader } = await import(new URL("leader.js", import.meta.resolve("kvnode/offline")));

const { Follower } = await import(new URL("follower.js", import.meta.resolve("kvnode/offline")));
const { checkCluster } = await import(new URL("lineage.js", import.meta.resolve("kvnode/offline")));
const { Remote } = await import(new URL("remote.js", import.meta.resolve("kvnode/offline")));
const { Wakeup } = await import(new URL("tasks.js", import.meta.resolve("kvnode/offline")));

const LIMIT = { timeout: 180_000 }, DOCUMENTS = { documents: true }, DAY_MS = 86_400_000;
const node = await new Node("a").start(), client = node.client();
const largeValue = (seed) => [createHash("shake128", { outputLength: 60_000 }).update(seed).digest("base64")];

async function openTab(t, browser, ...tables) {
  const store = await browser.open({ tables });
  t.after(() => store.close());
  return store;
}

/** Returns a function that moves the timers and the monotonic clock on, a second at a time. */
function mockClock(t) {
  let elapsed = performance.now();
  t.mock.method(performance, "now", () => elapsed);
  t.mock.timers.enable({ apis: ["setTimeout"] });
  return async (seconds) => {
    for (let i = 0; i < seconds; i++) {
      await new Promise(globalThis.setImmediate);
      elapsed += 1000;
      t.mock.timers.tick(1000);
    }
  };
}

test("a feed without a first frame is opened again", LIMIT, async (t) => {
  const pass = mockClock(t), browser = new Browser([]);
  let numFeeds = 0;
  browser.intercept = (path) => path === "/v1/feed" && ++numFeeds ? new Response(new ReadableStream()) : Response.json({});
  const store = await openTab(t, browser, "notes");
  await pass(35);
  assert.deepEqual([numFeeds, store.status().error?.code], [6, "unreachable"], "each time has three attempts");
});

test("a token that never comes is asked for again", LIMIT, async (t) => {
  const pass = mockClock(t), token = t.mock.fn(() => new Promise(() => {}));
  const store = await openTab(t, new Browser([], { token }), "notes");
  await pass(25);
  assert.equal(token.mock.callCount(), 2);
  assert.match(store.status().error.message, /token\(\)/);
});

test("a token that fails asks for a login, unless the network has failed, and is never quoted", LIMIT, async (t) => {
  for (const [token, code] of [
    [() => Promise.reject(new Error("login_required")), "unauthenticated"],
    [() => Promise.reject(new TypeError("Failed to fetch")), "unreachable"],
    ["ab\ncdSECRET", "unauthenticated"],
  ]) {
    const store = await openTab(t, new Browser([node], { token }), "notes"), error = await until(() => store.status().error);
    assert.deepEqual([error.code, error.message.includes("SECRET")], [code, false]);
    if (code === "unauthenticated") await assert.rejects(store.table("notes").get("k"), { code });
  }
});

test("sync() lets the pauses start small again", LIMIT, async (t) => {
  const pass = mockClock(t), browser = new Browser([]), intercept = browser.intercept = t.mock.fn(() => new Response("", { status: 502 }));
  const store = await openTab(t, browser, "notes");
  await pass(70);
  await new Promise(globalThis.setImmediate);
  intercept.mock.resetCalls();
  store.sync().catch(() => {});
  await pass(8);
  assert.ok(intercept.mock.callCount() > 2);
});

test("a request is given up early, and later on a slow link", LIMIT, async (t) => {
  const pass = mockClock(t), outcomes = [], { signal } = new AbortController();
  const fetch = (url) => new Promise((resolve) => url === "/slow" ? setTimeout(resolve, 8000, new Response("")) : resolve(Response.json({})));
  const remote = new Remote({ url: "", fetch }, async () => {});
  for (let i = 0; i < 3; i++) {
    remote.call("/slow", { series: "small" }, signal).then(() => outcomes.push("answered"), ({ code }) => outcomes.push(code));
    await pass(12);
  }
  assert.deepEqual(outcomes, ["unreachable", "answered", "answered"]);
});

test("a push and a sync that get no answer are repeated on the same feed", LIMIT, async (t) => {
  const remote = await client.table("frozen").create(DOCUMENTS), browser = new Browser([node]), paths = [];
  const store = await openTab(t, browser, "frozen");
  await store.sync();
  browser.intercept = (path, send) => {
    const isFirst = !paths.includes(path);
    paths.push(path);
    return isFirst ? new Promise(() => {}) : send();
  };
  await store.table("frozen").put("k", {});
  await store.sync();
  assert.deepEqual([await remote.count(), paths.includes("/v1/feed")], [1, false]);
});

test("the status says why a node postpones a write", LIMIT, async (t) => {
  await client.table("postponed").create(DOCUMENTS);
  const browser = new Browser([node]), later = Buffer.from("\x01\x00\x01\x02\x00\x00\x00\x09no quorum");
  browser.intercept = (path, send) => path === "/v1/push" ? new Response(later) : send();
  const store = await openTab(t, browser, "postponed");
  await store.table("postponed").put("k", {});
  await until(() => store.status().pending[0].message);
  await new Promise(globalThis.setImmediate);
  assert.deepEqual(store.status().error, { code: "postponed", message: "no quorum" });
  browser.intercept = (_, send) => send();
  await store.sync();
  assert.equal(store.status().error, null);
});

test("an expired login and a cluster of another name are reported as such", async () => {
  await assert.rejects(new Follower({}, new Map()).receive({ refusal: { code: "unauthorized" } }), { code: "unauthenticated" });
  const cluster = (name) => ({ name, origins: [] });
  assert.throws(() => checkCluster(cluster("other"), cluster("shop"), new Map(), []), { code: "other_cluster", message: /--cluster shop$/ });
});

for (const [status, state] of [[502, "sent"], [413, "too_large"]]) {
  test(`a large write whose push gets ${status} holds up no other`, LIMIT, async (t) => {
    const remote = await client.table(`large${status}`).create(DOCUMENTS), browser = new Browser([node]);
    const isRefused = (path, body) => path === "/v1/push" && Buffer.from(body).includes("refused");
    browser.intercept = (path, send, { body }) => isRefused(path, body) ? new Response("", { status }) : send();
    const store = await openTab(t, browser, remote.name);
    for (const key of ["refused", "other"]) await store.table(remote.name).put(key, largeValue(key));
    await until(() => store.status().pending.length === 1);
    assert.deepEqual(store.status().pending.map((write) => [write.key, write.reason ?? write.state]), [["refused", state]]);
    browser.intercept = (_, send) => send();
    await store.sync();
    assert.equal(await remote.count(), 2);
  });
}

test("a table that has become strong stops no other", LIMIT, async (t) => {
  const [kept, changed] = await Promise.all(["kept", "changed"].map((name) => client.table(name).create(DOCUMENTS)));
  const browser = new Browser([node]), store = await openTab(t, browser, "kept", "changed");
  await store.sync();
  browser.goOffline();
  for (const name of ["changed", "kept"]) await store.table(name).put("k", { n: 1 });
  await changed.drop();
  await changed.create({ consistency: "strong" });
  browser.isOffline = false;
  await assert.rejects(store.sync(), { code: "blocked" });
  await store.discard(store.status().blocked[0]);
  await store.sync();
  assert.deepEqual((await kept.get("k")).json(), { n: 1 });
  await assert.rejects(store.table("changed").get("k"), { code: "unsupported" });
});

test("a copy that only another page lists is kept from a new cluster", LIMIT, async (t) => {
  await (await client.table("full").create(DOCUMENTS)).put("k", {});
  const fresh = await new Node("a").start(), browser = new Browser([node]);
  t.after(() => fresh.kill());
  for (const one of [client, fresh.client()]) await one.table("empty").create(DOCUMENTS);
  const both = await openTab(t, browser, "full", "empty");
  await both.sync();
  await both.close();
  browser.nodes = [fresh];
  const store = await openTab(t, browser, "empty");
  await until(() => store.status().connected || store.status().error);
  assert.equal(store.status().error?.code, "other_cluster");
});

test("a copy that no page lists follows the cluster, and is deleted after 30 days", LIMIT, async (t) => {
  const [, unlisted] = await Promise.all(["listed", "unlisted"].map((name) => client.table(name).create(DOCUMENTS)));
  const browser = new Browser([node]), storage = await browser.profile.storage("kvnode http://localhost ");
  const visit = async (...tables) => {
    const store = await openTab(t, browser, ...tables);
    await store.sync();
    await store.close();
    return (await storage.transact("read", (records) => records.range("runlisted", "rv"))).map(({ key }) => key);
  };
  await unlisted.put("a", {});
  assert.deepEqual(await visit("listed", "unlisted"), ["a"]);
  await unlisted.put("b", {});
  assert.deepEqual(await visit("listed"), ["a", "b"]);
  const { now } = Date;
  t.mock.method(Date, "now", () => now() + 31 * DAY_MS);
  assert.deepEqual(await visit("listed"), ["a", "b"], "the browser may have been offline all that time");
  assert.deepEqual(await visit("listed"), []);
});

test("a tab that loses the lock before its first transaction does not end the next term", LIMIT, async () => {
  const database = await Database.open(await inMemory().storage(""), 1000), term = new AbortController();
  const running = new Leader({ tables: ["notes"] }, database, new Map(), () => {}).run(term.signal);
  term.abort();
  await running;
  assert.equal(database.meta.leader, 0);
});

test("a tab keeps its pending writes in view while it loads them again", LIMIT, async () => {
  const storage = await inMemory().storage(""), seen = [];
  const watch = (work) => (records) => work({ ...records, range: (...args) => seen.push(database.queue.writes.size) && records.range(...args) });
  const database = await Database.open({ transact: (mode, work) => storage.transact(mode, watch(work)) }, 1000);
  const edit = { table: "notes", key: "k", value: Uint8Array.of(1), copy: { tableID: 1n, value: null, context: "" } };
  await database.transact("write", ({ queue, now }) => queue.write(now, edit));
  await assert.rejects(database.transact("write", ({ queue }) => assert.fail(`in round ${queue.makeAllDue()}`)));
  await database.transact("read", () => {});
  assert.deepEqual(seen, [0, 1]);
});

test("what is merged here counts as pending bytes", LIMIT, async () => {
  const database = await Database.open(await inMemory().storage(""), 1000);
  const edit = { table: "notes", value: Uint8Array.of(1), merged: new Uint8Array(500), copy: { tableID: 1n, value: null, context: "" } };
  const write = (key) => database.transact("write", ({ queue, now }) => queue.write(now, { ...edit, key }));
  await write("a");
  await assert.rejects(write("b"), { code: "overloaded" });
});

test("a write fails if the link drops before the first copy", LIMIT, async (t) => {
  await client.table("first").create(DOCUMENTS);
  const browser = new Browser([node]), store = await openTab(t, browser, "first"), table = store.table("first");
  browser.goOffline();
  const outcomes = [table.put("k", {}), table.delete("k"), table.modify("k", () => ({}))].map((write) => write.catch(({ code }) => code));
  const late = once(AbortSignal.timeout(2000), "abort").then(() => "still waiting");
  assert.deepEqual(await Promise.race([Promise.all(outcomes), late]), ["not_ready", "not_ready", "not_ready"]);
  browser.isOffline = false;
  await store.sync();
  await table.put("k", {});
});

test("a feed that has caught up shortens the next pause, unless feeds keep ending at once", LIMIT, async (t) => {
  await client.table("breaks").create(DOCUMENTS);
  const browser = new Browser([node]), pauses = [];
  browser.goOffline();
  t.mock.method(Math, "random", () => 1);
  const { wait } = Wakeup.prototype, feeds = t.mock.method(Connection.prototype, "run"), leaders = t.mock.method(Leader.prototype, "run");
  // The leader's pauses are recorded and skipped. The link returns after the eighth, and after each later one.
  t.mock.method(Wakeup.prototype, "wait", function (signal, ms) {
    if (this !== leaders.mock.calls[0]?.this.retry) return wait.call(this, signal, ms);
    browser.isOffline = pauses.push(ms) < 8;
    return Promise.resolve(false);
  });
  const store = await openTab(t, browser, "breaks");
  let elapsed = performance.now();
  t.mock.method(performance, "now", () => elapsed);
  await until(() => pauses.length === 8);
  for (const lifetime of [0, 0, 0, 0, 3000, 3000]) {
    await until(() => store.status().connected && feeds.mock.calls.at(-1).this.isCurrent);
    elapsed += lifetime;
    browser.goOffline();
    await until(() => !browser.isOffline);
  }
  assert.deepEqual(pauses.slice(7), [30_000, 250, 500, 1000, 2000, 250, 250]);
});
