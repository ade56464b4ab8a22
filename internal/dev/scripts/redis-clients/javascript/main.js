// Uses the Redis libraries for Node.js. See internal/dev/scripts/redis-clients.sh.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout } from "node:timers/promises";

import KeyvRedis from "@keyv/redis";
import { createAdapter, createShardedAdapter } from "@socket.io/redis-adapter";
import { RedisStore as SessionStore } from "connect-redis";
import Redis from "ioredis";
import Keyv from "keyv";
import { RedisStore as LimitStore } from "rate-limit-redis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { createClient, createSentinel } from "redis";
import Redlock from "redlock";
import { Server } from "socket.io";
import { io } from "socket.io-client";

const HOUR = 3_600_000;
const logError = (error) => console.error(String(error));
const ioredis = (url) => new Redis(url).on("error", logError);
const nodeRedis = (url) => createClient({ url }).on("error", logError).connect();

// Each library is opened at two nodes, and then checked again and again with a new key.
const libraries = {
  "ioredis": {
    open: ioredis,
    async check(a, b, key) {
      const replies = await a.multi().sadd(key, "x", "y").srem(key, "x").pexpire(key, HOUR).exec();
      assert.deepEqual(replies, [[null, 2], [null, 1], [null, 1]]);
      assert.deepEqual(await b.smembers(key), ["y"]);
      assert.deepEqual((await b.scanStream({ match: key, count: 500 }).toArray()).flat(), [key]);
    },
  },
  "node-redis": {
    open: nodeRedis,
    async check(a, b, key) {
      await a.watch(key);
      assert.deepEqual(await a.multi().hSet(key, "name", "Ada").hIncrBy(key, "visits", 2).exec(), [1, 2]);
      assert.deepEqual({ ...await b.hGetAll(key) }, { name: "Ada", visits: "2" });
    },
  },
  "connect-redis": {
    open: async (url) => new SessionStore({ client: await nodeRedis(url) }),
    async check(a, b, key) {
      const session = { cookie: {}, user: "Ada" };
      await a.set(key, session);
      await b.touch(key, session);
      assert.deepEqual(await b.get(key), session);
      assert.ok((await b.ids()).includes(key));
      await b.destroy(key);
      assert.equal(await a.get(key), null);
    },
  },
  "keyv": {
    // Without a namespace, clear deletes the keys of all the other libraries.
    open: (url) => new Keyv(new KeyvRedis(url), { namespace: "keyv" }).on("error", logError),
    async check(a, b, key) {
      await a.set(key, { n: 1 }, HOUR);
      assert.deepEqual(await b.getMany([key, "absent"]), [{ n: 1 }, undefined]);
      await b.clear();
      assert.equal(await a.has(key), false);
    },
  },
  "rate-limit-redis": {
    async open(url) {
      const client = await nodeRedis(url);
      const store = new LimitStore({ sendCommand: (...args) => client.sendCommand(args) });
      await store.init({ windowMs: HOUR });
      return store;
    },
    async check(a, b, key) {
      await a.increment(key);
      assert.equal((await b.increment(key)).totalHits, 2);
      await a.decrement(key);
      assert.equal((await b.get(key)).totalHits, 1);
      await a.resetKey(key);
    },
  },
  "rate-limiter-flexible": {
    open: (url) => new RateLimiterRedis({ storeClient: ioredis(url), points: 2, duration: 3600 }),
    async check(a, b, key) {
      await a.consume(key);
      await b.consume(key);
      await assert.rejects(a.consume(key), { consumedPoints: 3 });
      assert.equal((await b.get(key)).remainingPoints, 0);
    },
  },
  "redlock": {
    open: (url) => new Redlock([ioredis(url)], { retryCount: 0 }),
    async check(a, b, key) {
      const lock = await a.lock(key, HOUR);
      await assert.rejects(b.lock(key, HOUR), { name: "LockError" });
      await lock.extend(HOUR);
      await lock.unlock();
      await b.lock(key, HOUR);
    },
  },
  "socket.io": {
    open: (url) => socketServer(createAdapter(ioredis(url), ioredis(url))),
    check: checkSockets,
  },
  "socket.io/sharded/ioredis": {
    open: (url) => socketServer(createShardedAdapter(ioredis(url), ioredis(url), { channelPrefix: "ioredis" })),
    check: checkSockets,
  },
  "socket.io/sharded/node-redis": {
    open: async (url) => socketServer(createShardedAdapter(await nodeRedis(url), await nodeRedis(url))),
    check: checkSockets,
  },
  // These are told of one node, and must learn of the others from it.
  "sentinel/ioredis": {
    open: (url) => new Redis({ name: "mymaster", sentinels: [hostAndPort(url)], failoverDetector: true }).on("error", logError),
    check: checkValue,
  },
  "sentinel/node-redis": {
    open: (url) => createSentinel({ name: "mymaster", sentinelRootNodes: [hostAndPort(url)] }).on("error", logError).connect(),
    check: checkValue,
  },
};

function hostAndPort(url) {
  const { hostname, port } = new URL(url);
  return { host: hostname, port: Number(port) };
}

async function checkValue(a, b, key) {
  await a.set(key, "value");
  assert.equal(await b.get(key), "value");
  assert.equal(await b.del(key), 1);
}

// Starts a Socket.IO server with one client, which is in a room.
async function socketServer(adapter) {
  const http = createServer().listen(0, "127.0.0.1");
  const server = new Server(http, { adapter }).on("connection", (socket) => socket.join("room"));
  await once(http, "listening");
  const browser = io(`http://127.0.0.1:${http.address().port}`).on("echo", (text, answer) => answer(text));
  await once(browser, "connect");
  return { server, browser };
}

async function checkSockets(a, b, key) {
  assert.deepEqual(await a.server.timeout(5000).emitWithAck("echo", key), [key, key]);
  assert.equal((await b.server.fetchSockets()).length, 2);
  const arrival = once(b.browser, key, { signal: AbortSignal.timeout(5000) });
  a.server.to("room").emit(key, "hello");
  assert.deepEqual(await arrival, ["hello"]);
}

// Socket.IO's adapter does not handle a failed PUBLISH, which ioredis reports if a restart takes long.
process.on("unhandledRejection", logError);

await Promise.all(Object.entries(libraries).map(async ([name, { open, check }]) => {
  const [a, b] = await Promise.all(process.argv.slice(2, 4).map((address) => open(`redis://${address}`)));
  for (;;) {
    const began = Date.now();
    const outcome = await check(a, b, randomUUID()).then(() => "ok", (error) => JSON.stringify(String(error)));
    console.log(`${name}\t${Date.now() - began}\t${outcome}`);
    await setTimeout(100);
  }
}));
