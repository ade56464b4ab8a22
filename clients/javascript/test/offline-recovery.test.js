// What kvnode/offline does when its user, its rights or its cluster change. Run it from the root of the repository.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Browser, command, directory, Node, openNotes as openTab, until } from "./nodes.js";

const LIMIT = { timeout: 180_000 };
const DOCUMENTS = { documents: true, handlerConfig: { "/n": "sum" } };
const add = (n) => (entry) => ({ n: (entry.json()?.n ?? 0) + n });
const keysOf = async (table) => {
  const keys = [];
  for await (const { key } of table.scan()) keys.push(key);
  return keys;
};

test("end users behind round robin", LIMIT, async (t) => {
  const users = ["--users", "users.yaml"], root = command("user", "add", "root", "--admin", "*", "--token", ...users);
  command("user", "issuer", "add", "dev", "--dev", "--write", "notes:team/{teams}/", ...users);
  const sign = (name, ...teams) => command("user", "issuer", "sign", "dev", name, "--claims", JSON.stringify({ teams }), ...users);
  const first = await new Node("a", ...users).start(), nodes = [first, await new Node("b", "--join", first.route, ...users).start()];
  t.after(() => Promise.all(nodes.map((node) => node.kill())));
  const remote = await first.client({ token: root }).table("notes").create(DOCUMENTS);
  await remote.putMany([["team/1/k", { n: 10 }], ["team/2/k", { n: 20 }]]);
  let token = sign("anna", 1);
  const browser = new Browser(nodes, { token: () => token });
  const [store, table] = await openTab(t, browser, { tables: ["notes", "secrets"] });
  const editOffline = async (n) => {
    browser.goOffline();
    await table.modify("team/1/k", add(n));
    browser.isOffline = false;
  };
  const failsWith = async (code) => {
    await assert.rejects(store.sync({ signal: AbortSignal.timeout(1500) }), { name: "TimeoutError" });
    await until(() => store.status().error?.code === code);
    assert.deepEqual(store.status().pending.map(({ reason, mayHaveCounted }) => [reason, mayHaveCounted]), [[undefined, false]]);
  };

  await t.test("the copy has the user's prefixes, and follows a new token", async () => {
    assert.deepEqual(await keysOf(table), ["team/1/k"]);
    await assert.rejects(table.put("team/2/k", {}), { code: "forbidden" });
    await assert.rejects(store.table("secrets").get("k"), { code: "forbidden" });
    token = sign("anna", 1, 2);
    await store.sync();
    assert.deepEqual(await keysOf(table), ["team/1/k", "team/2/k"]);
  });

  await t.test("a write waits through a bad token, another user's, and a rate limit", async () => {
    token = "expired";
    await editOffline(1);
    await failsWith("unauthenticated");
    token = sign("ben", 1);
    await failsWith("other_user");
    const limited = () => Response.json({ code: "too_many_requests", message: "slow down" }, { status: 429, headers: { "Retry-After": "600" } });
    browser.intercept = (path, send) => path === "/v1/push" ? limited() : send();
    token = sign("anna", 1, 2);
    await failsWith("too_many_requests");
    assert.deepEqual((await remote.get("team/1/k")).json(), { n: 10 });
    browser.intercept = (_, send) => send();
    await store.sync();
    assert.deepEqual([(await remote.get("team/1/k")).json(), store.status().error], [{ n: 11 }, null]);
  });

  await t.test("a revoked prefix blocks its writes until it is granted again", async () => {
    token = sign("anna", 2);
    await editOffline(100);
    await assert.rejects(store.sync(), { details: { reason: "forbidden" }, message: /^(?!.*kvnode whoami)/ });
    token = sign("anna", 1);
    await store.sync();
    assert.deepEqual([await keysOf(table), (await table.get("team/1/k")).json()], [["team/1/k"], { n: 111 }]);
  });

  await t.test("more writes than the user's rate allows are all delivered", async () => {
    browser.goOffline();
    for (let i = 0; i < 600; i++) await table.put(`team/1/many/${i}`, { n: i });
    browser.isOffline = false;
    await store.sync();
    assert.equal(await remote.count({ prefix: "team/1/many/" }), 600);
  });

  await t.test("a node does not forward to one that has died", async () => {
    let feed;
    const other = new Browser([nodes[1]], { token });
    other.intercept = (path, send) => {
      feed ??= /feed\/(.*)\/sync/.exec(path)?.[1];
      return send();
    };
    await (await openTab(t, other))[0].sync();
    await nodes.pop().kill();
    const refusal = await until(async () => {
      const response = await fetch(`${first.url}/v1/push`, { method: "POST", headers: { "Authorization": `Bearer ${token}`, "Replica-Feed": feed } });
      const body = await response.json();
      return body.code !== "too_many_requests" && body; // the previous test has used up the user's rate
    });
    assert.match(refusal.message, /open a new feed/);
    await editOffline(1000);
    await store.sync();
    assert.deepEqual((await remote.get("team/1/k")).json(), { n: 1111 });
  });
});

test("a renamed issuer locks nobody out, and counts no write twice", LIMIT, async (t) => {
  const users = ["--users", "renamed.yaml"], root = command("user", "add", "root", "--admin", "*", "--token", ...users);
  command("user", "issuer", "add", "before", "--dev", "--write", "notes:user/{sub}/", ...users);
  const sign = (name, ttl) => command("user", "issuer", "sign", "before", name, "--claims", JSON.stringify({ ttl }), ...users);
  const tokens = [sign("anna", 1), sign("ben", 1), sign("anna", 2)], node = await new Node("a", ...users).start();
  t.after(() => node.kill());
  await node.client({ token: root }).table("notes").create(DOCUMENTS);
  const browser = new Browser([node], { token: () => tokens[0] }), [store, table] = await openTab(t, browser);
  browser.intercept = async (path, send) => {
    const response = await send();
    if (path !== "/v1/push") return response;
    browser.goOffline();
    throw new TypeError("the answer is lost");
  };
  await table.modify("user/anna/sent", add(1));
  await until(() => browser.isOffline && !store.status().connected);
  await table.modify("user/anna/waiting", add(1));
  await node.kill();
  const file = join(directory, "renamed.yaml");
  writeFileSync(file, readFileSync(file, "utf8").replace('name: "before"', 'name: "after"'));
  await node.start();
  tokens.shift();
  Object.assign(browser, { isOffline: false, intercept: (_, send) => send() });
  await until(() => store.status().error?.code === "other_user");
  assert.match(store.status().error.message, /keep its name/);
  tokens.shift();
  await store.sync();
  for (const key of ["sent", "waiting"]) assert.deepEqual((await table.get(`user/anna/${key}`)).json(), { n: 1 });
});

test("a new cluster replaces the copy only after a restore", LIMIT, async (t) => {
  const lost = await new Node("hub").start(), browser = new Browser([lost]);
  await (await lost.client().table("notes").create(DOCUMENTS)).put("k", { n: 10 });
  const [store, table] = await openTab(t, browser);
  await store.sync();
  command("backup", "backup", "--addr", lost.address);
  await lost.kill();
  await table.modify("k", add(1));

  const empty = await new Node("hub").start(), remote = await empty.client().table("notes").create(DOCUMENTS);
  t.after(() => empty.kill());
  browser.nodes = [empty];
  const synced = store.sync();
  await until(() => store.status().error?.code === "other_cluster");
  assert.deepEqual([(await table.get("k")).json(), await remote.count()], [{ n: 11 }, 0]);
  command("restore", "backup", "--replace", "--addr", empty.address);
  await Promise.all([synced, store.sync()]);
  assert.deepEqual([(await table.get("k")).json(), (await remote.get("k")).json()], [{ n: 11 }, { n: 11 }]);
});

test("the data of format 1 opens whole", LIMIT, (t) => checkFormat1(t));
test("it is also adopted whole", LIMIT, (t) => {
  return checkFormat1(t, { url: "http://localhost/new", formerUrls: ["http://localhost"] });
});

async function openSample(t, name, options) {
  const types = { BigInt, Map: (pairs) => new Map(pairs), Uint8Array: (text) => new Uint8Array(Buffer.from(text)) };
  types.Base64 = (text) => new Uint8Array(Buffer.from(text, "base64"));
  const revive = (_, json) => json?.type in types ? types[json.type](json.of) : json;
  const records = JSON.parse(readFileSync(`clients/javascript/test/testdata/${name}.json`, "utf8"), revive);
  const browser = new Browser([]);
  browser.goOffline();
  await (await browser.profile.storage("kvnode http://localhost ")).transact("write", async ({ put }) => records.forEach((record) => put(...record)));
  return openTab(t, browser, options);
}

test("its moves, attachments and lost entries open whole", LIMIT, async (t) => {
  t.mock.method(console, "warn", () => {});
  const [store] = await openSample(t, "offline-format1-attachments"), { pending, lost } = store.status();
  assert.deepEqual([pending.map(({ key }) => key), lost[0].value.json()], [["new", "old", "queued"], { n: 2 }]);
  for (const key of ["cached", "queued"]) assert.equal(await (await store.attachments("photos").get(key)).text(), key);
});

test("its held delete and its unfinished first copy open whole", LIMIT, async (t) => {
  const [store, table] = await openSample(t, "offline-format1-unfinished", { tables: ["notes", "first"] });
  assert.deepEqual([(await table.get("old")).exists, (await table.get("new")).exists], [true, false]);
  const { StoredDrafts } = await import(new URL("drafts.js", import.meta.resolve("kvnode/offline")));
  const unfinished = new Map();
  await store.database.transact("read", (step) => new StoredDrafts({ unfinished }).load(step));
  const { rows, copy } = unfinished.get("first");
  assert.deepEqual([[...rows.keys()], [...copy.awaited.keys()]], [["small"], ["large"]]);
});

test("its followed prefixes, spaces and members open whole", LIMIT, async (t) => {
  const [store, table] = await openSample(t, "offline-format1-spaces"), [{ id, prefix }] = await store.spaces.list();
  assert.deepEqual(store.status().prefixes, [prefix, "user/anna/a/"]);
  assert.deepEqual((await table.get(`${prefix}k`)).json(), { n: 1 });
  await assert.rejects(table.get("user/anna/b/k"), { code: "not_followed" });
  assert.deepEqual((await store.spaces.members(id)).map(({ user }) => user), ["app:anna"]);
});

test("the kept writes of format 3 open whole", LIMIT, async (t) => {
  const [store, table] = await openSample(t, "offline-format3-kept");
  assert.deepEqual([store.status().pending, store.database.queue.kept.size], [[], 4]);
  assert.deepEqual([(await table.get("tea")).json(), (await table.get("salt")).exists], [{ n: 8 }, false]);
});

test("the lost files and spaces of format 2 open whole", LIMIT, async (t) => {
  t.mock.method(console, "warn", () => {});
  const [store] = await openSample(t, "offline-format2-lost"), [space, file] = store.status().lost;
  assert.deepEqual([space.space, space.value.json().members], [true, { "app:anna": "owner", "app:ben": "writer" }]);
  await store.attachments("photos").retain([]);
  assert.deepEqual([file.attachment, await (await store.attachments("photos").get(file.key)).text()], [true, "photo"]);
});

async function checkFormat1(t, options) {
  const [store, table] = await openSample(t, "offline-format1", options);
  assert.deepEqual(store.status().pending.map(({ key, state, reason, base, value }) => [key, reason ?? state, base.json(), value.json()]), [
    ["invalid", "invalid_value", null, []], ["k", "waiting", { n: 11 }, { n: 21 }], ["k", "waiting", { n: 11 }, { n: 111 }],
  ]);
  await table.modify("k", add(1000));
  assert.deepEqual([(await table.get("k")).json(), (await table.get("copied")).json()], [{ n: 1121 }, { n: 5 }]);
}

test("an end user watches a prefix, and frees space for a blocked write", { timeout: 30_000 }, async (t) => {
  const users = ["--users", "quota.yaml"], root = command("user", "add", "root", "--admin", "*", "--token", ...users);
  command("user", "issuer", "add", "small", "--dev", "--write", "notes:user/{sub}/", ...users);
  const file = join(directory, "quota.yaml");
  writeFileSync(file, readFileSync(file, "utf8").replace(/^( *-? *)name: "small"$/m, (line, indent) => `${line}\n${" ".repeat(indent.length)}limits: {stored_bytes: 64KiB}`));
  const token = command("user", "issuer", "sign", "small", "anna", ...users), node = await new Node("a", ...users).start();
  t.after(() => node.kill());
  await node.client({ token: root }).table("notes").create(DOCUMENTS);
  const remote = node.client({ token }).table("notes"), value = ["x".repeat(40_000)];
  await assert.rejects(remote.watch({ prefix: "user/anna/", key: "*" }), TypeError);
  const watch = await remote.watch({ prefix: "user/anna/[é]*" });
  t.after(() => watch.close());
  const [store, table] = await openTab(t, new Browser([node], { token }));
  await table.put("user/anna/é", value);
  await store.sync();
  await table.put("user/anna/[é]*/k", value);
  await assert.rejects(store.sync(), { details: { reason: "quota_exceeded" } });
  await assert.rejects(store.destroy(), { message: /^1 write is not/ });
  await table.delete("user/anna/é");
  for await (const { entry } of watch) {
    if (entry) return assert.equal(entry.key, "user/anna/[é]*/k");
  }
  assert.fail("the watch has ended");
});
