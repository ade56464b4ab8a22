// A plugin's check of writes, in the page. Run it from the root of the repository.
//
// SHOP_PLUGINS may name modules that were built from testdata/shop, separated by spaces.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { test } from "node:test";
import { Browser, command, directory, Node, until } from "./nodes.js";
import { checkingPlugin, linked, shapedPlugin } from "./own-rules.js";

const internal = (name) => import(new URL(name, import.meta.resolve("kvnode/offline")));
const { findChanges } = await internal("json-changes.js"), { authorOf, roleInRecord } = await internal("author.js");

const LIMIT = { timeout: 120_000 }, USERS = ["--users", "users.yaml"];
const root = command("user", "add", "root", "--admin", "*", "--token", ...USERS);
writeFileSync(join(directory, "token"), root);
const GRANTS = ["--write", "t*", "--write", "notes:user/{sub}/", "--spaces", "members", "--shared", "notes"];
command("user", "issuer", "add", "dev", "--dev", ...GRANTS, ...USERS);
const node = await new Node("a", ...USERS).start(), admin = node.client({ token: root });
const asAdmin = (...args) => command(...args, "--addr", node.address, "--token-file", "token");
const tokenOf = (name, claims = {}) => {
  return command("user", "issuer", "sign", "dev", name, "--claims", JSON.stringify(claims), ...USERS);
};
const CHECKING = checkingPlugin({ "/n": "sum", "/note": "prose" });
await admin.table("members").create({ consistency: "strong" });
let numTables = 0;

async function newTable(module = CHECKING, { name = `t${numTables++}`, ttl } = {}) {
  await admin.table(name).create({ documents: true, ttl });
  writeFileSync(join(directory, "plugin.wasm"), module);
  asAdmin("plugin", "install", name, "plugin.wasm", "--activate", name);
  return name;
}

async function logIn(t, name, token = tokenOf("anna"), browser = new Browser([node], { token, tables: [name] })) {
  const store = await browser.open();
  t.after(() => store.close());
  if (!browser.isOffline) await store.sync();
  return { browser, store, table: store.table(name) };
}

/** Returns the page's refusal of a write, or null, after making sure that the node gives the same. */
async function verdictOf(store, write, mask = (message) => message) {
  const ofPage = await write({}).then(() => null, (error) => {
    assert.equal(error.code, "invalid_value", error.stack);
    assert.deepEqual(store.status().pending, []);
    return mask(error.message);
  });
  if (ofPage) await write({ check: false });
  await store.sync().catch((error) => assert.equal(error.code, "blocked"));
  const [blocked] = store.status().blocked;
  if (blocked) await store.discard(blocked);
  assert.equal(ofPage, blocked ? mask(blocked.message) : null);
  return ofPage;
}

test("the changed places are those of Go", () => {
  const lines = readFileSync("internal/base/format/jsonchanges/testdata/vectors.jsonl", "utf8").trim().split("\n");
  const bytes = (text) => text === null ? null : new Uint8Array(Buffer.from(text, "latin1"));
  const span = (value) => [value?.offset ?? 0, value?.text.length ?? 0];
  const rows = (fields) => fields.map(({ pointer, before, after }) => [pointer, ...span(before), ...span(after)]);
  assert.ok(lines.length > 200);
  for (const want of lines.map((line) => JSON.parse(line))) {
    const { changes, members, repeated = null } = findChanges(bytes(want.before), bytes(want.after));
    assert.deepEqual({ ...want, changes: rows(changes), members: rows(members), repeated }, want);
  }
});

for (const language of ["c", "cpp", "zig", "assemblyscript"]) {
  test(`a check in ${language} is told the same as in a node`, LIMIT, async (t) => {
    // The probe takes the key as a pointer. If that place has changed, its refusal lists all that it was told.
    const name = await newTable(linked(readFileSync(`plugins/abitest/probe/${language}/rules.wasm`)));
    const before = '{"n": 1, "ab": [{"c": 2}]}', after = '{"n":1.0,"ab":[{"c":30}],"é/":null}';
    for (const key of ["/ab", "/n"]) asAdmin("put", name, key, before, "--skip-check");
    asAdmin("put", name, "expiring", before, "--skip-check", "--ttl", "1h");
    const { store, table } = await logIn(t, name, tokenOf("zoë", { plan: "größer" }));
    const mask = (message) => message.replace(/\|1\|(\d+)\|(\d+)\|/, (_, now, expires) => {
      assert.ok(Math.abs(now - Date.now()) < 60_000);
      return `|1|now|${expires > 0 && expires < 2 ** 47 ? `${Math.round((expires - now) / 3_600_000)}h` : expires}|`;
    });
    const verdict = (write) => verdictOf(store, write, mask);
    assert.match(await verdict((o) => table.put("/ab", after, o)), /größer.*\|\/ab\/0\/c\|2\|30\|\/é~1\|-\|null\|/);
    assert.match(await verdict((o) => table.put("/ab", after, { ...o, ttl: "2h" })), /\|now\|2h\|/);
    assert.match(await verdict((o) => table.put("expiring", after, o)), /\|now\|281474976710655\|/);
    assert.match(await verdict((o) => table.modify("expiring", () => after, o)), /\|now\|0\|/);
    assert.match(await verdict((o) => table.delete("/ab", o)), /\|-\|\/n\|1\|-\|/);
    assert.match(await verdict((o) => table.put("/ab", '{"é":1,"\\u00e9":2}', o)), /the member "é" twice/);
    for (const key of ['a"\\\n\x01é\u00a0😀\u{e0001}', "ä".repeat(70), Uint8Array.of(0xff, 0xe0, 0x80, 0x80, 0x41)]) {
      assert.ok(await verdict((o) => table.put(key, after, o)));
    }
    assert.equal(await verdict((o) => table.put("/n", after, o)), null);
  });
}

for (const path of process.env.SHOP_PLUGINS?.split(" ") ?? []) {
  test(`the shop ${path} decides its fixtures as in a node`, LIMIT, async (t) => {
    const name = await newTable(readFileSync(path)), { store, table } = await logIn(t, name);
    const writes = JSON.parse(readFileSync("testdata/shop/fixtures.json", "utf8")).flatMap(({ write }) => write ?? []);
    const verdicts = new Set();
    // A table of documents takes only JSON.
    for (const [i, { before, after }] of writes.filter((write) => write.after !== "paid").entries()) {
      if (before) asAdmin("put", name, `k${i}`, JSON.stringify(before.json), "--skip-check");
      await store.sync();
      const write = (o) => after ? table.put(`k${i}`, after.json ?? after, o) : table.delete(`k${i}`, o);
      verdicts.add((await verdictOf(store, write))?.replace(/.*?: /, ""));
    }
    for (const want of [undefined, "only staff can change the payment", "the order has been shipped"]) {
      assert.ok(verdicts.has(want), want);
    }
  });
}

test("a check gets both values in the plugin's shape", LIMIT, async (t) => {
  const name = await newTable(shapedPlugin({ "/quantity": "sum" }));
  asAdmin("put", name, "k", '{"settled":true,"parts":1}');
  const { store, table } = await logIn(t, name);
  assert.match(await verdictOf(store, (o) => table.put("k", { settled: false, parts: 1 }, o)), /only staff/);
  assert.equal(await verdictOf(store, (o) => table.put("k", { paid: true, quantity: 2, shape: 2 }, o)), null);
});

test("a refusal queues nothing, also after a reload without a network", LIMIT, async (t) => {
  const name = await newTable(), first = await logIn(t, name, tokenOf("anna", { team: "red" }));
  await first.table.put("k", { paid: false });
  await first.store.sync();
  first.browser.goOffline();
  await first.store.close();
  const { store, table } = await logIn(t, name, "", first.browser), seen = await table.get("k"), paid = { paid: true };
  const refusal = { code: "invalid_value", message: 'invalid value for key "k": only staff can change the payment' };
  await assert.rejects(table.save(seen, paid), refusal);
  await assert.rejects(table.put("k", paid), refusal);
  await assert.rejects(table.putMany([["other", { paid: false }], ["k", paid]]), refusal);
  await assert.rejects(table.modify("k", () => paid), refusal);
  await assert.rejects(table.apply("k", { paid: false }, paid), refusal);
  await assert.rejects(table.delete("k"), refusal);
  await assert.rejects(table.put("j", { describe: 1 }), /end user dev:anna, role , claims .*"team":"red"/);
  assert.deepEqual(store.status().pending, []);
  await table.save(seen, paid, { check: false });
  assert.equal(store.status().pending.length, 1);
});

test("a check gets the claims of the last token, and those of nobody for an administrator", LIMIT, async (t) => {
  let token = tokenOf("anna", { team: "red" });
  const name = await newTable(), { store, table } = await logIn(t, name, () => token);
  token = tokenOf("anna", { team: "blue" });
  await store.sync();
  assert.match(await verdictOf(store, (o) => table.put("k", { describe: 1 }, o)), /"team":"blue"/);
  const office = await logIn(t, name, root);
  assert.match(await verdictOf(office.store, (o) => office.table.put("k", { describe: 1 }, o)), /: user root, role ,/);
});

test("a check gets the user's role in a space", LIMIT, async (t) => {
  const name = await newTable(CHECKING, { name: "notes" });
  const anna = await logIn(t, name), ben = await logIn(t, name, tokenOf("ben"));
  const { id, prefix } = await anna.store.spaces.create({ name: "Shop" });
  await ben.store.spaces.join((await anna.store.spaces.invite(id, { role: "writer" })).code);
  const describe = ({ store, table }, key) => verdictOf(store, (o) => table.put(key, { describe: 1 }, o));
  assert.match(await describe(anna, `${prefix}k`), /role owner,/);
  assert.match(await describe(ben, `${prefix}k`), /role writer,/);
  assert.match(await describe(ben, "user/ben/k"), /role ,/);
});

test("a user whose only right is a record is its holder, or a former one", async () => {
  const grants = [
    { role: "write", table: "ord?r[a-z]", prefix: "co/acme/own/" }, { role: "read", table: "*" },
    { role: "write", table: "o.*" },
  ];
  const copy = {
    "orders co/acme/1/": { holders: { "app:anna": true } },
    "orders co/acme/2/": { holders: { "app:anna": "2027-02-01T00:00:00Z", "app:ben": true } },
    "orders co/acme/own/": { holders: { "app:anna": "2027-02-01T00:00:00Z" } },
  };
  const author = authorOf({ name: "app:anna", grants, held: [{ table: "orders", prefix: "co/acme/", records: 1 }] });
  const roleOf = (table, key, isReadable = true) => {
    return roleInRecord(author, { table, key, isReadable }, async (...record) => copy[record.join(" ")]);
  };
  for (const [key, want] of Object.entries({
    "co/acme/1/": "holder", "co/acme/1/part/7": "holder", "co/acme/3/": "holder", "co/acme/2/": "former",
    "co/acme/2/part": "former", "co/acme/own/": "", "co/acme/1": "", "co/acme//": "", "co/other/1/": "",
  })) assert.equal(await roleOf("orders", key), want, key);
  assert.equal(await roleOf("photos", "co/acme/2/front"), "former");
  assert.equal(await roleOf("orders", "co/acme/3/", false), "former");
});

test("a late save is also checked as the change that it makes to the key", LIMIT, async (t) => {
  const name = await newTable(), { store, table } = await logIn(t, name);
  await admin.table(name).put("k", { n: 1, max: 3 });
  await store.sync();
  const seen = await table.get("k");
  await admin.table(name).put("k", { n: 3, max: 3 });
  await store.sync();
  const refusal = await verdictOf(store, (o) => table.save(seen, { n: 2, max: 3 }, o));
  assert.match(refusal, /too many \(after a merge/);
});

test("a check does not see the runs of typed text", LIMIT, async (t) => {
  const { TypedText, Typist } = await internal("editing/runs.js");
  const runs = TypedText.read("").edit([new Typist().sign({ from: 0, to: 0, text: "a" })]).toMember();
  const name = await newTable(linked(readFileSync("plugins/abitest/probe/c/rules.wasm")));
  asAdmin("table", "alter", name, "--handler-config", '{"/note":"prose"}');
  const { store, table } = await logIn(t, name), withoutTime = (message) => message.replace(/\|\d{13}\|/, "");
  const refusal = await verdictOf(store, (o) => table.put("k", { "note": "a", "note~": runs }, o), withoutTime);
  assert.match(refusal, /\|\{"note":"a"\}\|/);
});

test("an editor, a correction and a write on which the check traps are left to the node", LIMIT, async (t) => {
  const name = await newTable(), { store, table } = await logIn(t, name);
  await table.put("k", { paid: false, n: 0 });
  await store.sync();
  const editor = await table.edit("k");
  editor.change((order) => Object.assign(order, { paid: true, n: 1 }));
  await editor.close();
  await until(() => store.status().blocked.length === 1);
  await table.modify("k", ({ doc }) => ({ ...doc, paid: false }));
  await store.sync();
  assert.deepEqual((await admin.table(name).get("k")).json(), { paid: false, n: 1 });

  await table.put("k", { trap: 1 });
  await assert.rejects(store.sync(), /crashed/);
});

test("a table's default time to live is no chosen expiry", LIMIT, async (t) => {
  const { store, table } = await logIn(t, await newTable(CHECKING, { ttl: "1h" }));
  const describe = (ttl) => verdictOf(store, (o) => table.put("k", { describe: 1 }, { ...o, ttl }));
  assert.doesNotMatch(await describe(undefined), /new expiry/);
  assert.match(await describe("none"), /new expiry/);
});

test("apply merges a change into what the key has, and each call counts", LIMIT, async (t) => {
  const name = await newTable(), { browser, store, table } = await logIn(t, name, root);
  await table.save(await table.apply("k", null, { n: 9, title: "a" }), { n: 10, title: "a" });
  await store.sync();
  await admin.table(name).put("k", { n: 20, title: "b" });
  await store.sync();
  browser.goOffline();
  for (let i = 0; i < 2; i++) await table.apply("k", { n: 10, title: "a" }, { n: 11, title: "a" });
  assert.deepEqual((await table.get("k")).doc, { n: 22, title: "b" });
  await admin.table(name).put("k", { n: 30, title: "c" });
  browser.isOffline = false;
  await store.sync();
  assert.deepEqual((await admin.table(name).get("k")).json(), { n: 32, title: "c" });
  for (let i = 0; i < 2; i++) await table.apply("k", { n: 32, title: "c" }, { n: 33, title: "c" });
  await store.sync();
  assert.deepEqual((await admin.table(name).get("k")).json(), { n: 34, title: "c" });
  await table.apply("k", { n: 34, title: "c" }, null);
  await store.sync();
  assert.equal((await table.get("k")).exists, false);
});

test("the manual's recipe hands blocked work to the office", LIMIT, async (t) => {
  const manual = readFileSync("docs/guides/browser.md", "utf8").split("### Hand refused work to the office")[1];
  const blocks = [...manual.matchAll(/```js\n(.*?)```/gs)].slice(0, 2).map(([, code]) => code);
  const AsyncFunction = (async () => {}).constructor;
  const [handOver, settle] = blocks.map((code) => new AsyncFunction("store", "me", "entry", code));
  const name = await newTable(), orders = admin.table(name);
  await admin.table("refused").create({ documents: true });
  command("user", "issuer", "add", "app", "--dev", "--write", name, "--write", "refused:{sub}/", ...USERS);
  node.signal("SIGHUP");
  const token = command("user", "issuer", "sign", "app", "anna", ...USERS), tables = [name, "refused"];
  await until(() => node.client({ token }).whoami().catch(() => false));
  await orders.put("k", { n: 1 });
  const { browser, store, table } = await logIn(t, name, token, new Browser([node], { token, tables }));
  const [first, second] = [await table.get("k"), await table.get("k")];
  await orders.put("k", { n: 11 });
  await store.sync();
  browser.goOffline();
  await table.save(first, { n: 3, paid: true }, { check: false });
  await table.modify("k", ({ doc }) => ({ ...doc, n: doc.n + 100 }));
  await table.save(second, { n: 1001 }); // it is not based on the refused write, so the device still delivers it
  browser.isOffline = false;
  await assert.rejects(store.sync(), /only staff/);
  await handOver(store, { id: "anna" });
  await store.sync();

  const office = await logIn(t, name, root, new Browser([node], { token: root, tables }));
  const [entry, ...others] = await Array.fromAsync(office.store.table("refused").scan());
  assert.deepEqual([others, entry.doc.key], [[], "k"]);
  assert.match(entry.doc.message, /only staff/);
  await settle(office.store, undefined, entry);
  await office.store.sync();
  assert.deepEqual((await orders.get("k")).json(), { n: 1113, paid: true });
  assert.deepEqual(await Array.fromAsync(office.store.table("refused").scan()), []);
});
