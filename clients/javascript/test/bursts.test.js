// Many requests at once, against servers that count what they get, and a node at KVNODE_ADDR.

import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import { createServer } from "node:http";
import process from "node:process";
import test from "node:test";
import { setImmediate } from "node:timers/promises";
import { Client, OutcomeUnknownError, UnavailableError } from "kvnode";

const BURST = 3000;
const DEFAULT_MAX_IN_FLIGHT = 64;
const WRITTEN = '{"entries":[],"acked":1}';
/** No health check is due because the machine is slow. */
const PATIENT = { probeInterval: 600_000 };

/** Starts a server that accepts writes, and closes all its connections once it has got `lifetime` of them. */
async function startServer(t, lifetime = Infinity) {
  const seen = { checks: 0, connections: 0, writes: [] };
  const server = createServer((request, response) => {
    if (request.url === "/healthz") seen.checks++;
    else if (seen.writes.push(request.url) >= lifetime) return stop();
    response.end(WRITTEN);
  });
  const stop = () => server.close().closeAllConnections();
  t.after(stop);
  server.keepAliveTimeout = 0;
  await once(server.on("connection", () => seen.connections++).listen(0, "127.0.0.1"), "listening");
  return Object.assign(seen, { address: `127.0.0.1:${server.address().port}` });
}

function burst(client, table = "t") {
  return Promise.allSettled(Array.from({ length: BURST }, (_, i) => client.table(table).put(`k${i}`, "v")));
}

function failures(results) {
  return results.flatMap(({ reason }) => reason ?? []);
}

/** Returns a fetch that answers health checks, and leaves each other request in `pending` for the test to answer. */
function manualFetch() {
  const pending = [];
  const fetch = async (url) => url.endsWith("/healthz") ? new Response() : new Promise((resolve) => {
    pending.push({ url, answer: (body = WRITTEN, status = 200) => resolve(new Response(body, { status })) });
  });
  async function next() {
    while (pending.length === 0) await setImmediate();
    return pending.shift();
  }
  return { fetch, pending, next };
}

test("a burst shares one health check and few connections", async (t) => {
  const server = await startServer(t);
  assert.deepEqual(failures(await burst(new Client(server.address, PATIENT))), []);
  t.diagnostic(`${server.checks} health check, ${server.connections} connections`);
  assert.deepEqual([server.writes.length, server.checks], [BURST, 1]);
  // fetch may open a connection just before it notices that another is free.
  assert.ok(server.connections <= 2 * DEFAULT_MAX_IN_FLIGHT + 1, `${server.connections} connections`);
});

test("a node stores every write of a burst", async () => {
  const client = new Client(process.env.KVNODE_ADDR);
  const table = await client.table("javascript-burst").create({ storage: "memory" });
  assert.deepEqual(failures(await burst(client, table.name)), []);
  assert.equal(await table.count(), BURST);
});

test("a node that dies during a burst fails only the writes in flight", async (t) => {
  const [first, second] = [await startServer(t, 500), await startServer(t)];
  const errors = failures(await burst(new Client([first.address, second.address], PATIENT)));
  t.diagnostic(`${errors.length} unknown, ${second.checks} health check, ${second.connections} connections`);
  assert.ok(errors.every((error) => error instanceof OutcomeUnknownError));
  assert.ok(errors.length >= 1 && errors.length <= DEFAULT_MAX_IN_FLIGHT, `${errors.length} errors`);
  const writes = [...first.writes, ...second.writes];
  assert.equal(new Set(writes).size, writes.length);
  assert.ok(writes.length >= BURST - errors.length);
  assert.deepEqual([first.checks, second.checks], [1, 1]);
  assert.ok(second.connections <= 2 * DEFAULT_MAX_IN_FLIGHT + 1, `${second.connections} connections`);
});

test("a failed health check counts for the whole queue", async () => {
  let checks = 0;
  async function fetch() {
    checks++;
    await setImmediate();
    throw new TypeError("fetch failed");
  }
  const errors = failures(await burst(new Client("node.invalid", { ...PATIENT, retryTimeout: 0, fetch })));
  assert.equal(errors.filter((error) => error instanceof UnavailableError).length, BURST);
  assert.equal(checks, 1);
});

test("requests wait in order, and leave the queue when their signal aborts", async () => {
  const { fetch, pending, next } = manualFetch();
  const table = new Client("node.invalid", { ...PATIENT, maxInFlight: 1, fetch }).table("t");
  const [controller, { signal }] = [new AbortController(), new AbortController()];
  const [a, b, c, d] = [..."abcd"].map((key) => table.put(key, "", { signal: key === "b" ? controller.signal : signal }));
  const first = await next();
  controller.abort();
  await assert.rejects(b, { name: "AbortError" });
  assert.deepEqual(pending, []);
  first.answer();
  for (const key of "cd") {
    const request = await next();
    assert.ok(request.url.endsWith(`key=${key}`), request.url);
    request.answer();
  }
  await Promise.all([a, c, d]);
  assert.equal(getEventListeners(signal, "abort").length, 0);
});

test("waiting for a slot does not use up retryTimeout", async (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  const { fetch, next } = manualFetch();
  const table = new Client("node.invalid", { ...PATIENT, maxInFlight: 1, fetch }).table("t");
  const refuse = async () => (await next()).answer('{"code":"overloaded","message":""}', 503);
  const puts = Promise.all([table.put("retried", ""), table.put("slow", "")]);
  await refuse();
  const slow = await next();
  await new Promise((resolve) => setTimeout(resolve, 21)); // fires after the timer of the first retry
  now += 60_000;
  slow.answer();
  await refuse();
  (await next()).answer();
  await puts;
});
