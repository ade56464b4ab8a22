// How options and values reach a node. Needs a node at KVNODE_ADDR.

import assert from "node:assert/strict";
import process from "node:process";
import test from "node:test";
import { Client } from "kvnode";

let requests = [];
const client = new Client(process.env.KVNODE_ADDR, {
  fetch(url, init) {
    if (!url.endsWith("/healthz")) requests.push(init);
    return fetch(url, init);
  },
});
const table = await client.table("javascript-options").create({ consistency: "strong" });
const users = await client.table("javascript-users").create({ consistency: "strong" });
await users.putMany([["anna", { token: "a" }], ["ben", { token: "b" }], ["cleo", { token: null }]]);
await users.addIndex("token");

const place = { table: table.name, key: "k" };
const scanStep = (query) => client.txn({ then: [{ op: "scan", table: users.name, query }] });
const keysOf = (page) => page.entries.map((entry) => entry.key);

async function assertRefused(call, name) {
  requests = [];
  await assert.rejects(call, (error) => error instanceof TypeError && error.message.includes(name), `${call} with ${name}`);
  assert.deepEqual(requests, []);
}

test("a filter without a value selects nothing", async () => {
  const reads = [(q) => users.page(q), (q) => users.scan(q).next(), (q) => users.count(q), (q) => users.watch(q), scanStep];
  for (const read of reads) {
    await assertRefused(() => read({ value: { token: undefined } }), "Undefined");
    for (const missing of [undefined, null]) {
      await assertRefused(() => read({ index: "token", equal: missing }), "equal");
      for (const name of ["equal", "index", "prefix", "key", "value", "jsonKey", "content"]) {
        await assertRefused(() => read({ [name]: missing }), name);
      }
    }
  }
  await assertRefused(() => users.trash({ prefix: undefined }), "prefix");
  await assertRefused(() => users.undoUser("app:ben", { since: "1h", prefix: undefined }), "prefix");
  for (const name of ["table", "key"]) await assertRefused(() => client.conflicts({ [name]: undefined }), name);
});

test("the range to false has the nulls of an index", async () => {
  const query = { index: "token", to: false };
  assert.deepEqual(keysOf(await users.page(query)), ["cleo"]);
  assert.deepEqual(keysOf((await scanStep(query)).pages[0]), ["cleo"]);
});

test("a condition without a value writes nothing", async () => {
  const writes = [
    (o) => table.put("k", "v", o), (o) => table.putMany([["k", "v"]], o), (o) => table.putStream("k", ["v"], o),
    (o) => table.delete("k", o), (o) => table.remove("k", "v", o), (o) => table.incr("k", 1, o),
    (o) => table.expire("k", 1, o), (o) => table.persist("k", o), (o) => table.call("plugin", ["k"], "", o),
  ];
  const put = { op: "put", ...place, value: "v" };
  for (const missing of [undefined, null]) {
    for (const name of missing === null ? ["ifUnchanged"] : ["context", "ifUnchanged", "ifExists"]) {
      for (const write of writes) await assertRefused(() => write({ [name]: missing }), name);
    }
    for (const name of ["key", "value", "version", "exists", "min", "max"]) {
      await assertRefused(() => client.txn({ if: [{ ...place, exists: false, [name]: missing }], then: [put] }), name);
    }
    for (const [op, name] of [["del", "key"], ["put", "value"], ["remove", "value"], ["scan", "query"]]) {
      await assertRefused(() => client.txn({ else: [{ ...put, op, [name]: missing }] }), name);
    }
    await assertRefused(() => client.txn({ if: missing, then: [put] }), "if");
  }
});

test("other options without a value are absent", async () => {
  for (const missing of [undefined, null]) {
    const query = { after: missing, from: missing, to: missing, limit: missing };
    assert.deepEqual(keysOf(await users.page(query)), ["anna", "ben", "cleo"]);
    assert.deepEqual(keysOf((await scanStep(query)).pages[0]), ["anna", "ben", "cleo"]);
    await table.put("absent", "v", { ttl: missing, idempotencyKey: missing });
    await client.txn({ then: [{ op: "put", ...place, key: "absent", value: "v", ttl: missing }], else: undefined });
    assert.equal((await table.get("absent")).expires, undefined);
  }
  assert.equal(await users.count({ index: "token", from: "b", to: undefined }), 1);
});

test("null leaves out a context or ifExists", async () => {
  for (const value of ["created", "replaced"]) await table.put("null", value, { context: null, ifExists: null });
  assert.equal((await table.get("null")).text(), "replaced");
});

test("a step may have undefined fields that it does not need", async () => {
  const step = (op, key, value, by, query) => ({ op, table: table.name, key, value, by, query });
  const steps = [step("put", "step", "1"), step("incr", "step", undefined, 2), step("get", "step"), step("del", "step")];
  const { entries, pages } = await client.txn({ then: [...steps, step("scan", undefined, undefined, undefined, { prefix: "step" })] });
  assert.deepEqual([entries.some((entry) => entry.exists && entry.text() === "3"), keysOf(pages[0])], [true, []]);
  await assertRefused(() => client.txn({ then: [step("incr", "step", undefined, null)] }), "by");
});

test("an object is a partial JSON pattern", async () => {
  assert.deepEqual(keysOf(await users.page({ value: { token: "b" } })), ["ben"]);
  assert.deepEqual(keysOf((await scanStep({ value: { token: "b" } })).pages[0]), ["ben"]);
});

test("a value is stored as JSON only if nothing of it is lost", async () => {
  class Cart {
    items = [1n << 60n, new Date(0)];
    note = undefined;
  }
  await table.put("cart", new Cart());
  assert.equal((await table.get("cart")).text(), '{"items":[1152921504606846976,"1970-01-01T00:00:00.000Z"]}');
  const lossy = [NaN, new Map([[1, 2]]), new ArrayBuffer(1), new Date(NaN), Promise.resolve(), () => {}, undefined];
  for (const value of [...lossy, ...lossy.map((item) => [item]), { bytes: new Uint8Array(1) }, null]) {
    await assertRefused(() => table.put("cart", value), "");
  }
});

test("a Date is an expiry time", async () => {
  const dates = await client.table("javascript-dates").create(); // a strong table reports the time only approximately
  const date = new Date(Date.now() + 3_600_000);
  await dates.put("date", "v", { expires: date });
  assert.equal(Date.parse((await dates.get("date")).expires), date.getTime());
  await dates.expire("date", new Date(date.getTime() + 3_600_000));
  assert.equal(Math.round((await dates.get("date")).ttlMs / 3_600_000), 2);
});

test("each idempotency key has one form in the header", async () => {
  const long = "k".repeat(100_000);
  const forms = [
    ["plain", "plain"], ["line\n", "line"], ["é", "\xe9"], ["é€", "\xc3\xa9\xe2\x82\xac"], [0, "0"], [7n, "7"],
    [new Uint8Array([0xc3, 0xa9]), "\xc3\xa9"], ["a\nb", "base64:YQpi"], [long, long],
  ];
  for (const [i, [idempotencyKey, header]] of forms.entries()) {
    const incr = () => table.incr("once", 1, { idempotencyKey });
    assert.deepEqual([await incr(), await incr()], [BigInt(i + 1), BigInt(i + 1)]);
    assert.equal(requests.at(-1).headers.get("Idempotency-Key"), header);
  }
  await assertRefused(() => table.incr("once", 1, { idempotencyKey: { order: 1 } }), "idempotency key");
});

test("a misspelled option is refused", async () => {
  await assert.rejects(client.table("misspelled").create({ consistancy: "strong" }), { code: "bad_request" });
  const calls = [
    (o) => table.lock("k", o), (o) => table.addIndex("n", o), (o) => table.setHandler("json-merge", o),
    (o) => client.conflicts(o), (o) => client.resolve("id", o), (o) => client.installPlugin("p", new Uint8Array(), o),
  ];
  for (const call of calls) await assertRefused(() => call({ misspelled: true }), "misspelled");
});

test("a schema that checks nothing is refused, and readOnly causes a warning", async (t) => {
  const { mock } = t.mock.method(console, "warn", () => {});
  const table = client.table("javascript-schema");
  await assert.rejects(table.create({ schema: { def: { type: "object" } } }), /zod/);
  const checked = await table.create({ schema: { readOnly: true } });
  await assert.rejects(checked.alter({ schema: { requried: ["a"] } }), /requried/);
  await checked.alter({ schema: { required: ["a"] } });
  assert.deepEqual(mock.calls.map((call) => /readOnly/.exec(call.arguments[0])[0]), ["readOnly"]);
});
