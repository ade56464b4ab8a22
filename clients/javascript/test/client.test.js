// What is particular to JavaScript. Needs --expose-gc, and a node at KVNODE_ADDR.

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import process from "node:process";
import test from "node:test";
import { Client } from "kvnode";

const MIB = 1 << 20;
const client = new Client(process.env.KVNODE_ADDR);
const table = await client.table("javascript").create({ copies: 1 });

test("a write with an aborted signal is not sent", async () => {
  await assert.rejects(table.put("aborted", "", { signal: AbortSignal.abort() }), { name: "AbortError" });
  assert.equal((await table.get("aborted")).exists, false);
});

test("a signal ends a waiting watch", async () => {
  const controller = new AbortController();
  const watch = await table.watch({ signal: controller.signal });
  await assert.rejects(async () => {
    for await (const { type } of watch) if (type === "synced") setTimeout(() => controller.abort());
  }, { name: "AbortError" });
});

test("requests that share a signal add one listener, and leave none behind", async () => {
  const controller = new AbortController();
  const { signal } = controller;
  const many = (start) => Promise.all(Array.from({ length: 20 }, start));
  await many(() => table.get("k", { signal }));
  assert.equal(getEventListeners(signal, "abort").length, 0);

  const [closed, ...watches] = await many(() => table.watch({ signal }));
  closed.close();
  const listeners = getEventListeners(signal, "abort").length;
  controller.abort();
  assert.equal(listeners, 1);
  for (const watch of watches) await assert.rejects(watch[Symbol.asyncIterator]().next(), { name: "AbortError" });
  assert.equal(getEventListeners(signal, "abort").length, 0);
});

test("concurrent updates lose nothing", async () => {
  await Promise.all(Array.from({ length: 12 }, () => table.update("n", (entry) => String(entry.json() + 1))));
  assert.equal((await table.get("n")).json(), 12);
});

test("input that would be altered is refused", async () => {
  await assert.rejects(table.incr("n", 2 ** 53), TypeError);
  await assert.rejects(table.put("\ud800", ""), TypeError);
  await assert.rejects(table.putMany({ key: "value" }), TypeError);
  await assert.rejects(table.count({ index: "n", equal: NaN }), TypeError);
  await assert.rejects(table.update("n", () => undefined), TypeError);
});

test("a reply keeps large integers", async () => {
  await table.putStream("json", new Blob(['[18446744073709551615,"\\":18446744073709551615",1.5]']));
  const reply = await client.request("GET", "/v1/tables/javascript/keys/json");
  assert.deepEqual(await reply.json(), ["18446744073709551615", '":18446744073709551615', 1.5]);
});

test("the source of an upload may reuse its buffer", async () => {
  function* source(buffer) {
    for (const letter of "abc") yield buffer.fill(letter.charCodeAt(0));
  }
  await table.putStream("reused", source(new Uint8Array(2)));
  assert.equal((await table.get("reused")).text(), "aabbcc");
});

test("streams do not keep the value in memory", async () => {
  function checkMemory() {
    globalThis.gc();
    globalThis.gc(); // waits until the first has freed its buffers
    assert.ok(process.memoryUsage().arrayBuffers < 32 * MIB, `${process.memoryUsage().arrayBuffers} bytes`);
  }
  function* source() {
    for (let i = 0; i < 64; i++) yield new Uint8Array(MIB);
    checkMemory();
  }
  await table.putStream("large", source());
  let size = 0;
  for await (const chunk of table.getStream("large")) if ((size += chunk.length) === 64 * MIB) checkMemory();
  assert.equal(size, 64 * MIB);
});
