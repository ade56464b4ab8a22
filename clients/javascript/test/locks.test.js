// What is particular to locks in JavaScript. Needs a node at KVNODE_ADDR.

import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import process from "node:process";
import test from "node:test";
import { Client, LockLostError } from "kvnode";

const client = new Client(process.env.KVNODE_ADDR);
const table = await client.table("javascript-locks").create({ consistency: "strong" });

/** Returns the table, with requests that go through this function. */
const through = (fetch, options) => new Client(process.env.KVNODE_ADDR, { ...options, fetch }).table(table.name);

test("contenders take turns, with growing tokens", async () => {
  const { signal } = new AbortController();
  const tokens = [];
  await Promise.all(Array.from({ length: 10 }, () => table.withLock("turns", async (lock) => {
    tokens.push(lock.token);
    await table.put("count", (await table.get("count")).json() + 1);
  }, { wait: Infinity, signal })));
  assert.equal((await table.get("count")).json(), 10);
  assert.ok(tokens.every((token, i) => i === 0 || token > tokens[i - 1]), `${tokens}`);
  assert.equal(getEventListeners(signal, "abort").length, 0);
});

test("withLock releases the lock after an error, and reports a loss", async () => {
  await assert.rejects(table.withLock("with", () => Promise.reject(new RangeError())), RangeError);
  await assert.rejects(table.withLock("with", () => table.delete("with")), LockLostError);
});

test("a signal ends the wait, but not a lock that is held", async () => {
  const controller = new AbortController();
  const { signal } = controller;
  const lock = await table.lock("signal", { signal });
  const waiter = through((url, init) => {
    if (url.includes("/watch")) setTimeout(() => controller.abort());
    return fetch(url, init);
  });
  await assert.rejects(waiter.lock("signal", { wait: Infinity, signal }), { name: "AbortError" });
  assert.equal(lock.held, true);
  await lock.release();
  assert.equal(lock.signal.aborted, true);
});

test("an aborted acquisition removes its claim", async () => {
  const controller = new AbortController();
  const contender = through(async (url, init) => {
    const response = await fetch(url, init);
    if (url.endsWith("/txn")) controller.abort();
    return response;
  });
  await assert.rejects(contender.lock("aborted", { signal: controller.signal }), { name: "AbortError" });
  assert.equal((await table.get("aborted")).exists, false);
});

test("a loss aborts the requests that have the lock's signal", async () => {
  const lock = await table.lock("deleted", { ttl: 5 });
  await table.delete("deleted");
  if (!lock.signal.aborted) await once(lock.signal, "abort");
  await assert.rejects(table.put("guarded", "", { signal: lock.signal }), LockLostError);
  await assert.rejects(lock.release(), LockLostError);
});

test("after a pause, the lock counts as lost a fifth of its time to live early", async (t) => {
  let now = performance.now();
  t.mock.method(performance, "now", () => now);
  const lock = await table.lock("paused", { ttl: "1m40s" });
  now += 79_000;
  assert.equal(lock.held, true);
  now += 2000;
  assert.throws(() => lock.check(), LockLostError);
  assert.ok(lock.signal.reason instanceof LockLostError);
  await assert.rejects(lock.release(), LockLostError);
});

test("locks, watches and streams do not wait for a slot, or keep one", async () => {
  const events = new EventTarget();
  const busy = through(async (url, init) => {
    if (url.includes("key=blocked")) await once(events, "unblock");
    if (url.endsWith("/txn")) events.dispatchEvent(new Event("txn"));
    return fetch(url, init);
  }, { maxInFlight: 1 });
  const watch = await busy.watch();
  await busy.putStream("stream", async function* () { yield (await busy.get("none")).context; }());
  for await (const chunk of busy.getStream("stream")) await busy.put("copy", chunk);

  const blocked = busy.get("blocked");
  (await busy.watch()).close();
  await busy.withLock("busy", () => once(events, "txn"), { ttl: 5 }); // waits for a renewal
  events.dispatchEvent(new Event("unblock"));
  await blocked;
  watch.close();
});
