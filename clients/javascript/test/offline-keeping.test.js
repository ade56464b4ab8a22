// Digits, moves, former URLs and attachments, as an end user. Run it from the root of the repository.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Browser, command, directory, Node, openNotes, until } from "./nodes.js";

const LIMIT = { timeout: 120_000 };
const users = ["--users", "users.yaml"], root = command("user", "add", "root", "--admin", "*", "--token", ...users);
command("user", "issuer", "add", "dev", "--dev", "--write", "notes:{sub}/", "--write", "photos:{sub}/", ...users);
const file = join(directory, "users.yaml");
const limits = "limits: {stored_bytes: 256KiB, content_stored_bytes: 256KiB}";
const withQuota = (line, indent) => `${line}\n${" ".repeat(indent.length)}${limits}`;
writeFileSync(file, readFileSync(file, "utf8").replace(/^( *-? *)name: "dev"$/m, withQuota));
const node = await new Node("a", ...users).start(), admin = node.client({ token: root });
const notes = await admin.table("notes").create({ documents: true, handlerConfig: { "/n": "sum" } });
const files = await admin.table("photos").create({ copies: 1 });

const tokenOf = (name) => command("user", "issuer", "sign", "dev", name, ...users);
const add = (n) => (entry) => ({ n: (entry.json()?.n ?? 0) + n });
const photo = (letter, size = 20_000) => new Blob([letter.repeat(size)], { type: "image/svg+xml" });
const MOVED = { url: "http://localhost:81", formerUrls: ["http://localhost/"] };

async function logIn(t, name, options) {
  const browser = new Browser([node], { token: tokenOf(name), ...options });
  const [store, table] = await openNotes(t, browser);
  await store.sync();
  return { browser, store, table, photos: store.attachments("photos") };
}

test("every way to edit keeps the digits of an ID", LIMIT, async (t) => {
  const { store, table } = await logIn(t, "digits"), key = "digits/k";
  const retitle = (entry) => ({ ...entry.json(), title: "b" });
  const edits = [notes, table].flatMap((one) => [
    () => one.get(key).then((seen) => one.save(seen, retitle(seen))), () => one.modify(key, retitle),
  ]);
  edits.push(() => notes.update(key, retitle), async () => {
    const editor = await table.edit(key);
    for (const title of ["c", "b"]) editor.change((note) => note.title = title);
    await editor.close();
  });
  for (const edit of edits) {
    await notes.put(key, '{"id":1895131128281567233,"title":"a"}');
    await store.sync();
    await edit();
    await store.sync();
    assert.equal((await notes.get(key)).text(), '{"id":1895131128281567233,"title":"b"}');
  }
});

test("a blocked move keeps the old key, until another delete frees the quota", LIMIT, async (t) => {
  const value = ["x".repeat(100_000)];
  await notes.putMany([["move/old", value], ["move/junk", value]], { ttl: "1h" });
  const { browser, store, table } = await logIn(t, "move"), { expires } = await table.get("move/old");
  browser.goOffline();
  await assert.rejects(table.move("move/old", "move/junk"), { code: "conflict" });
  await assert.rejects(table.move("move/none", "move/new"), { code: "not_found" });
  await table.move("move/old", "move/new");
  assert.equal((await table.get("move/old")).exists, false);
  browser.isOffline = false;
  await assert.rejects(store.sync(), { details: { reason: "quota_exceeded" } });
  assert.ok((await notes.get("move/old")).exists);
  await table.delete("move/junk");
  await until(() => store.status().pending.length === 0);
  const { entries } = await notes.page({ prefix: "move/" });
  const found = entries.map((one) => [one.key, one.json(), Date.parse(one.expires)]);
  assert.deepEqual(found, [["move/new", value, Date.parse(expires)]]);
});

test("a former URL's copy, edits and uploads are adopted offline, and count once", LIMIT, async (t) => {
  await notes.put("url/copied", { n: 5 });
  const { browser, table, photos } = await logIn(t, "url");
  browser.intercept = async (path, send) => {
    const response = await send();
    if (path !== "/v1/push") return response;
    browser.goOffline();
    throw new TypeError("the answer is lost");
  };
  await table.modify("url/k", add(1));
  await until(() => browser.isOffline);
  await table.modify("url/k", add(10));
  await photos.put("url/p", photo("a"));
  const [[store, moved]] = await Promise.all([openNotes(t, browser, MOVED), openNotes(t, browser, MOVED)]);
  assert.deepEqual([store.status().pending.length, (await moved.get("url/copied")).json()], [3, { n: 5 }]);
  await assert.rejects(table.modify("url/k", add(100)), { code: "closed" });
  Object.assign(browser, { isOffline: false, intercept: (_, send) => send() });
  await store.sync();
  assert.deepEqual([(await notes.get("url/k")).json(), (await files.get("url/p")).content.size], [{ n: 11 }, 20_000]);
});

test("both URLs have edits of one key, and the adoption is interrupted", LIMIT, async (t) => {
  await notes.put("both/k", { n: 1 });
  const { browser, table } = await logIn(t, "both"), [present, other] = await openNotes(t, browser, { url: MOVED.url });
  await present.sync();
  browser.goOffline();
  const seen = await table.get("both/k");
  await table.save(seen, { n: 11 });
  await table.save(seen, { n: 101 });
  await table.modify("both/k", add(1000));
  await other.modify("both/k", add(10_000));
  const storage = async (name) => {
    const real = await browser.profile.storage(name), crash = () => Promise.reject(new Error("crash"));
    return { ...real, transact: (mode, work) => mode === "delete" ? crash() : real.transact(mode, work) };
  };
  await assert.rejects(openNotes(t, browser, { ...MOVED, storage }), /crash/);
  await assert.rejects(table.put("both/late", {}), /load the page again/);
  const [store] = await openNotes(t, browser, MOVED);
  browser.isOffline = false;
  await store.sync();
  assert.deepEqual((await notes.get("both/k")).json(), { n: 11_111 });
});

test("another user's database is not adopted, and one that is left out is reported", LIMIT, async (t) => {
  const { browser } = await logIn(t, "owner"), warn = t.mock.method(console, "warn", () => {});
  const names = ["kvnode http://localhost ", "kvnode http://localhost:82 ben", `kvnode ${MOVED.url} `, "other"];
  globalThis.indexedDB = { databases: async () => names.map((name) => ({ name })) };
  t.after(() => delete globalThis.indexedDB);
  await (await openNotes(t, browser, { url: MOVED.url, token: tokenOf("guest") }))[0].sync();
  assert.equal(warn.mock.callCount(), 1);
  assert.match(warn.mock.calls[0].arguments[0], /formerUrls: \["http:\/\/localhost"\]/);
  await assert.rejects(openNotes(t, browser, MOVED), { code: "other_user" });
});

test("a photo is added offline, shown after a reload, and uploaded later", LIMIT, async (t) => {
  const { browser, store: first, photos } = await logIn(t, "up", { maxUploadBytes: 30_000 });
  browser.goOffline();
  await photos.put("up/p", photo("a"));
  await assert.rejects(photos.put("up/q", photo("b")), { code: "overloaded" });
  await assert.rejects(first.destroy(), { code: "pending_writes" });
  await first.close();
  const [store] = await openNotes(t, browser), shown = await store.attachments("photos").get("up/p");
  assert.deepEqual([await shown.text(), shown.type], [await photo("a").text(), "application/octet-stream"]);
  assert.deepEqual(store.status().pending.map(({ key, value }) => [key, value.content.size]), [["up/p", 20_000]]);
  browser.isOffline = false;
  await store.sync();
  assert.deepEqual([(await files.get("up/p")).content.type, store.status().pending], ["image/svg+xml", []]);
  const before = browser.bytes;
  assert.equal((await store.attachments("photos").get("up/p")).size, 20_000);
  assert.ok(browser.bytes - before < 5000, "it is not downloaded");
  await store.attachments("photos").delete("up/p");
  await store.sync();
  assert.equal((await files.get("up/p")).exists, false);
});

test("a refused upload is blocked, and holds back no other", LIMIT, async (t) => {
  const { store, photos } = await logIn(t, "full");
  await photos.put("other/p", photo("a"));
  await photos.put("full/large", photo("a", 300_000));
  await photos.put("full/small", photo("a"));
  await until(() => store.status().pending.length === 2);
  await assert.rejects(store.sync(), { code: "blocked" });
  assert.deepEqual(store.status().blocked.map(({ reason }) => reason), ["forbidden", "quota_exceeded"]);
  await store.discard(store.status().blocked[0]);
  await photos.put("full/large", photo("b"));
  await store.sync();
  assert.equal(await files.count({ prefix: "full/" }), 2);
});

test("the cache keeps the photos that were seen last, and follows the cluster", LIMIT, async (t) => {
  const { browser, store, photos } = await logIn(t, "cache", { maxCacheBytes: 50_000 });
  const read = (name) => photos.get(`cache/${name}`).then((blob) => blob?.slice(0, 1).text(), ({ code }) => code);
  for (const name of "abc") await files.putStream(`cache/${name}`, photo(name));
  for (const name of "abac") assert.equal(await read(name), name);
  browser.goOffline();
  assert.deepEqual(await Promise.all([..."abc"].map(read)), ["a", "unreachable", "c"]);
  await files.erase("cache/a");
  await files.putStream("cache/c", photo("d"));
  browser.isOffline = false;
  await store.sync();
  await until(async () => await read("a") === undefined && await read("c") === "d");
  await read("b");
  browser.goOffline();
  await photos.retain(["cache/a", "cache/b"]);
  assert.deepEqual(await Promise.all([..."abc"].map(read)), ["unreachable", "b", "unreachable"]);
});

test("an end user recovers their own entries, and learns nothing of others", LIMIT, async (t) => {
  t.mock.method(console, "warn", () => {});
  const { store, table } = await logIn(t, "lost"), asRoot = ["--addr", node.address, "--token-file", "root.token"];
  writeFileSync(join(directory, "root.token"), root);
  command("backup", "backup", ...asRoot);
  await table.put("lost/k", { n: 1 });
  await store.sync();
  command("restore", "backup", "--replace", ...asRoot);
  await store.recover(await until(() => store.status().lost[0]));
  assert.deepEqual((await notes.get("lost/k")).json(), { n: 1 });
  const guest = node.client({ token: tokenOf("guest") }), entries = [{ table: "notes", key_base64: btoa("lost/k") }];
  const ask = (json) => guest.request("POST", "/v1/push/lost", { json });
  assert.deepEqual(await (await ask({ entries })).json(), { answers: [{ verdict: "gone" }] });
  await assert.rejects(ask({ entries, recover: true }), { code: "forbidden" });
  await assert.rejects(ask({ entries: [], recover: true }), { code: "bad_request" });
});

test("a move copies no erased value, also by way of a third key", LIMIT, async (t) => {
  await notes.putMany([["erase/a", { n: 1 }], ["erase/again", {}]]);
  await notes.erase("erase/again");
  await notes.put("erase/again", { n: 2 });
  const { browser, store, table } = await logIn(t, "erase");
  browser.goOffline();
  for (const [from, to] of [["again", "kept"], ["a", "b"], ["b", "c"]]) {
    await table.move(`erase/${from}`, `erase/${to}`);
  }
  await notes.erase("erase/a");
  browser.isOffline = false;
  await assert.rejects(store.sync(), { details: { reason: "erased" } });
  const exists = async (key) => (await notes.get(`erase/${key}`)).exists;
  assert.deepEqual(await Promise.all(["b", "c", "kept"].map(exists)), [false, false, true]);
});

test("a move that two people make counts once, and locks out version 0.2.0", LIMIT, async (t) => {
  await notes.put("twice/a", { n: 5 });
  const first = await logIn(t, "twice"), { browser, store, table } = await logIn(t, "twice");
  browser.goOffline();
  assert.equal(store.database.meta.format, 1);
  for (const one of [table, first.table]) await one.move("twice/a", "twice/b");
  assert.equal(store.database.meta.format, 2);
  await first.store.sync();
  browser.isOffline = false;
  await assert.rejects(store.sync(), { details: { reason: "conflict" } });
  await store.discard(store.status().blocked[0]);
  await store.sync();
  assert.deepEqual((await notes.get("twice/b")).json(), { n: 5 });
});

for (const removal of ["erase", "delete"]) {
  test(`an upload whose answer was lost does not bring a file back: ${removal}`, LIMIT, async (t) => {
    const prefix = `repeat-${removal}/`, { browser, store, photos } = await logIn(t, `repeat-${removal}`);
    browser.intercept = async (_, send, { method }) => {
      const response = await send();
      if (method !== "PUT" || !response.ok) return response;
      await files[removal](`${prefix}removed`);
      throw new TypeError("the answer is lost");
    };
    await photos.put(`${prefix}kept`, photo("a"));
    await store.sync();
    await photos.put(`${prefix}removed`, photo("b"));
    await assert.rejects(store.sync(), { details: { reason: "diverged" } });
    assert.equal(await files.count({ prefix }), 1);
    browser.intercept = (_, send) => send();
    await assert.rejects(store.replace(store.status().blocked[0], null), /put or delete/);
    await store.retry(store.status().blocked[0]);
    await store.sync();
    assert.equal(await files.count({ prefix }), 2);
  });
}

test("later uploads do not make a node forget one whose answer was lost", LIMIT, async (t) => {
  const { browser, store, photos } = await logIn(t, "held");
  let isHeld = true, numSent = 0;
  browser.intercept = async (_, send, { method, body }) => {
    if (method !== "PUT" || body.length !== 20_000 || !isHeld) return send();
    if (numSent++ === 0) await send().then(() => files.delete("held/first"));
    throw new TypeError("the connection is cut");
  };
  await photos.put("held/first", photo("a"));
  await until(() => numSent > 1);
  for (const key of ["held/second", "held/third"]) await photos.put(key, photo("b", 100));
  await until(() => store.status().pending.length === 1);
  isHeld = false;
  await assert.rejects(store.sync(), { details: { reason: "diverged" } });
  assert.equal(await files.count({ prefix: "held/" }), 2);
});

test("the error of a cut upload ends when the upload is refused, diverges or is replaced", LIMIT, async (t) => {
  const { browser, store, photos } = await logIn(t, "stale");
  const endings = {
    quota_exceeded: () => {},
    diverged: (key) => files.put(key, "another file"),
    replaced: (key) => photos.put(key, photo("b")),
  };
  for (const [ending, cause] of Object.entries(endings)) {
    const key = `stale/${ending}`, cut = () => Promise.reject(new TypeError("the connection is cut"));
    browser.intercept = (_, send, { method }) => method === "PUT" ? cut() : send();
    await photos.put(key, photo("a", 300_000));
    await until(() => store.status().error?.code === "unreachable");
    await cause(key);
    browser.intercept = (_, send) => send();
    assert.equal(await store.sync().then(() => "replaced", ({ details }) => details.reason), ending);
    assert.deepEqual([store.status().connected, store.status().error], [true, null], ending);
    for (const write of store.status().blocked) await store.discard(write);
  }
});

test("sync waits through a refused token, until its signal aborts or the token is accepted", LIMIT, async (t) => {
  let token = "expired";
  const [store] = await openNotes(t, new Browser([node], { token: () => token })), synced = store.sync();
  await until(() => store.status().error?.code === "unauthenticated");
  await assert.rejects(store.sync({ signal: AbortSignal.timeout(100) }), { name: "TimeoutError" });
  token = tokenOf("waits");
  await Promise.all([synced, store.sync()]);
});

test("an upload that is cut, or meets a login page, is repeated without asking", LIMIT, async (t) => {
  const { browser, store, photos } = await logIn(t, "cut");
  const page = () => new Response("Log in", { headers: { "Content-Type": "text/html" } });
  const faults = [() => Promise.reject(new TypeError("the connection is cut")), page];
  browser.intercept = (_, send, { method }) => (method === "PUT" && faults.shift() || send)();
  await photos.put("cut/p", photo("a"));
  await store.sync();
  assert.equal(await files.count({ prefix: "cut/" }), 1);
  browser.intercept = (path, send) => path.startsWith("/v1/tables/") ? page() : send();
  await assert.rejects(photos.get("cut/other"), { code: "bad_answer" });
});

for (const [removals, atOldKey] of [["lose", { n: 99 }], ["win", null]]) {
  test(`a value that is moved away, edited and moved back does not count twice: ${removals}`, LIMIT, async (t) => {
    const [a, b] = [`${removals}/a`, `${removals}/b`];
    await notes.alter({ removals });
    t.after(() => notes.alter({ removals: "win" }));
    await notes.put(a, { n: 100 });
    const { browser, store, table } = await logIn(t, removals);
    browser.goOffline();
    await table.move(a, b);
    await table.put(b, { n: 100, note: "x" });
    await table.move(b, a);
    await notes.put(a, { n: 99 });
    browser.isOffline = false;
    await assert.rejects(store.sync(), { details: { reason: "conflict" } });
    assert.deepEqual((await notes.get(a)).json(), atOldKey);
    assert.deepEqual((await notes.get(b)).json(), { n: 100, note: "x" });
  });
}

test("an attachment is not read under another user's cookie", LIMIT, async (t) => {
  let cookie = tokenOf("anna");
  const browser = new Browser([node]);
  browser.intercept = (_, send, { headers }) => {
    return send({ headers: [...new Headers(headers), ["Authorization", `Bearer ${cookie}`]] });
  };
  const [store] = await openNotes(t, browser), photos = store.attachments("photos");
  await store.sync();
  await photos.get("anna/p");
  cookie = tokenOf("ben");
  await assert.rejects(photos.get("ben/p"), { code: "other_user" });
});

test("an adoption without room for the copy takes the edits", LIMIT, async (t) => {
  await notes.put("room/copied", {});
  const { browser, table } = await logIn(t, "room");
  browser.goOffline();
  await table.put("room/k", {});
  const withoutRoom = (records) => ({ ...records, put(name, record) {
    if (name.startsWith("rnotes")) throw new DOMException("", "QuotaExceededError");
    records.put(name, record);
  } });
  const storage = async (name) => {
    const real = await browser.profile.storage(name);
    return { ...real, transact: (mode, work) => real.transact(mode, (records) => work(withoutRoom(records))) };
  };
  const [store] = await openNotes(t, browser, { ...MOVED, storage });
  assert.equal(store.status().pending.length, 1);
});

test("a recovery has the limits of a push", LIMIT, async () => {
  const user = node.client({ token: tokenOf("limit") });
  const entry = { table: "notes", key_base64: btoa("limit/k"), value_base64: btoa("{}") };
  const json = { entries: [{ ...entry, base_base64: btoa(" ".repeat(5 << 20)) }], recover: true };
  await assert.rejects(user.request("POST", "/v1/push/lost", { json }), { code: "value_too_large" });
});
