// What only JavaScript can do to a save: stringify an entry, change bytes in place, and abort. Needs a node at KVNODE_ADDR.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import process from "node:process";
import test from "node:test";
import { Client, Entry, UnconfirmedSaveError } from "kvnode";

const table = await new Client(process.env.KVNODE_ADDR).table("javascript-save").create({ handler: "lww", merge: "three-way" });
const restored = (entry) => JSON.parse(JSON.stringify(entry));

/** Returns the table for a client whose puts go to `put`, together with a function that sends them. */
function intercepted(put) {
  const intercept = (url, init) => init.method === "PUT" ? put(init, () => fetch(url, init)) : fetch(url, init);
  return new Client(process.env.KVNODE_ADDR, { fetch: intercept }).table(table.name);
}

test("saves of one entry and value at the same time count once", async () => {
  const options = { handler: "json-merge", handlerConfig: { "/n": "sum" } };
  const stock = await new Client(process.env.KVNODE_ADDR).table("javascript-clicks").create(options);
  await stock.put("k", { n: 10 });
  const seen = await stock.get("k");
  await Promise.all([seen, seen, restored(seen)].map((entry) => stock.save(entry, { n: 11 })));
  assert.deepEqual((await stock.get("k")).json(), { n: 11 });
});

test("a whole entry survives JSON", async () => {
  for (const key of ["text", Buffer.from("bytes"), Uint8Array.of(255)]) {
    let seen = await table.get(key);
    for (const value of [Uint8Array.of(254, 0), Uint8Array.of(97)]) {
      seen = await table.save(restored(seen), value);
      const read = await table.get(key);
      assert.deepEqual(Entry.from(restored(read)), read);
      assert.deepEqual([Entry.from(restored(seen)).value, ...read.siblings.map((one) => one.value)], [value, value]);
    }
  }
});

test("a stored entry cannot show one key and write another", async () => {
  const stored = { ...restored(await table.get("theirs")), key: "mine" };
  await assert.rejects(table.save(stored, "v"), /key has been changed/);
});

test("bytes that are changed in place alter neither the base nor a repetition", async () => {
  await table.put("in place", "a");
  const seen = await table.get("in place");
  seen.value.set(Buffer.from("b"));
  const bodies = [];
  const saved = await intercepted(({ body }) => {
    seen.value.set(Buffer.from("c"));
    const isFirst = bodies.push(Buffer.from(body).toString()) === 1;
    return isFirst ? Response.json({ code: "stale_context" }, { status: 409 }) : Response.json({ entries: [{ context: "next" }] });
  }).save(seen, seen.value);
  assert.deepEqual([...bodies, saved.text()], ["b", "ab", "b"]);
});

test("an abort reports the idempotency key only if the save may count", async () => {
  const [seen, controller, reason] = [await table.get("aborted"), new AbortController(), new Error("closed")];
  const aborting = intercepted(async (_, send) => {
    const response = await send();
    controller.abort(reason);
    return response;
  });
  const error = await aborting.save(seen, "v", { signal: controller.signal }).catch((error) => error);
  assert.ok(error instanceof UnconfirmedSaveError);
  assert.equal(error.cause, reason);
  await table.save(seen, "v", { idempotencyKey: error.idempotencyKey });
  assert.equal((await table.get("aborted")).siblings.length, 1);
  await assert.rejects(aborting.save(seen, "w", { signal: controller.signal }), (thrown) => thrown === reason);
});
