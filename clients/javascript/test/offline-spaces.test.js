// The spaces of a store's user, and what a change of members does to the store.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Browser, command, directory, Node, openNotes, until } from "./nodes.js";

const { fetchSpaces } = await import(new URL("space-list.js", import.meta.resolve("kvnode/offline")));
const LIMIT = { timeout: 240_000 }, USERS = ["--users", "users.yaml"];
const root = command("user", "add", "root", "--admin", "*", "--token", ...USERS);
const rootFile = join(directory, "token");
writeFileSync(rootFile, root);
const TABLES = ["--spaces", "members", "--shared", "notes", "--shared", "photos"];
command("user", "issuer", "add", "dev", "--dev", ...TABLES, "--write", "notes:user/{sub}/", ...USERS);
const node = await new Node("a", ...USERS).start(), admin = node.client({ token: root });
await admin.table("members").create({ consistency: "strong" });
await admin.table("photos").create({ copies: 1 });
const notes = await admin.table("notes").create({ documents: true });

const listed = ({ spaces }) => spaces.getSnapshot()?.map(({ name, role }) => `${name}:${role}`).join();
const noise = (seed) => createHash("shake256", { outputLength: 2000 }).update(seed).digest("hex");

async function logIn(t, name, options) {
  const browser = new Browser([node], { token: command("user", "issuer", "sign", "dev", name, ...USERS), ...options });
  const [store, table] = await openNotes(t, browser);
  await store.sync();
  return { browser, store, table, spaces: store.spaces, user: `dev:${name}` };
}

async function share(owner, member) {
  const space = await owner.spaces.create({ name: "Launch" }), key = `${space.prefix}k`;
  await owner.table.put(key, { n: 1 });
  await owner.store.sync();
  await member.spaces.join((await owner.spaces.invite(space.id, { role: "writer" })).code);
  return { id: space.id, key };
}

test("joining resolves although other users have changed their spaces since", LIMIT, async (t) => {
  const [anna, ben] = await Promise.all(["anna-again", "ben-again"].map((name) => logIn(t, name)));
  const { id } = await share(anna, ben), { code } = await anna.spaces.invite(id, { role: "writer" });
  await anna.spaces.create({ name: "Other" });
  assert.equal((await ben.spaces.join(code, { signal: AbortSignal.timeout(30_000) })).id, id);
});

for (const [kind, prefixes] of [["all", undefined], ["some", []]]) {
  test(`stores with ${kind} prefixes share a space, and list it offline`, LIMIT, async (t) => {
    const anna = await logIn(t, `anna-${kind}`, { prefixes }), ben = await logIn(t, `ben-${kind}`, { prefixes });
    const [tab] = await openNotes(t, ben.browser), seen = [];
    ben.spaces.subscribe(() => seen.push(listed(ben)));
    if (!prefixes) assert.ok((await ben.table.scan().next()).done);
    const { id, key } = await share(anna, tab);
    ben.browser.goOffline();
    await ben.table.modify(key, (entry) => ({ n: entry.json().n + 1 }));
    ben.browser.isOffline = false;
    await ben.store.sync();
    assert.deepEqual((await notes.get(key)).json(), { n: 2 });

    await anna.spaces.rename(id, "Party");
    assert.equal(listed(anna), "Party:owner");
    await until(() => listed(ben) === "Party:writer");
    await anna.spaces.setRole(id, ben.user, "reader");
    await until(() => listed(ben) === "Party:reader");
    assert.deepEqual(seen, ["", "Launch:writer", "Party:writer", "Party:reader"]);
    await assert.rejects(ben.table.put(key, {}), { code: "forbidden" });

    ben.browser.goOffline();
    await Promise.all([ben.store.close(), tab.close()]);
    const [reloaded] = await openNotes(t, ben.browser);
    assert.equal(listed(reloaded), "Party:reader");
    assert.equal(await reloaded.spaces.list(), reloaded.spaces.getSnapshot());
    await assert.rejects(reloaded.spaces.leave(id), { code: "unreachable" });
    await reloaded.destroy();
    assert.equal(listed(reloaded), "");
  });
}

test("a change whose answer is lost counts once, and an outdated list is ignored", LIMIT, async (t) => {
  const { browser, spaces } = await logIn(t, "carl");
  let attempts = 0;
  browser.intercept = async (path, send, { method }) => {
    const response = await send();
    if (path === "/v1/spaces" && method === "POST" && ++attempts < 3) throw new TypeError("the answer is lost");
    return response;
  };
  const space = await spaces.create({ name: "Once" });
  assert.deepEqual([attempts, await spaces.list()], [3, [space]]);
  await assert.rejects(spaces.join("0".repeat(32)), { code: "no_invitation" });
  browser.intercept = (path, send) => path === "/v1/spaces" ? Response.json({ spaces: [], version: 0 }) : send();
  assert.deepEqual(await spaces.list(), [space]);
});

test("one space of 100 costs at most 1.2 times what it costs alone", LIMIT, async (t) => {
  const create = async (i, length) => {
    const { id, prefix } = await admin.spaces.create({ name: `Space ${i}`, owner: `dev:owner${i}` });
    await admin.spaces.setRole(id, "dev:fay", "writer");
    await notes.putMany(Array.from({ length }, (_, n) => [prefix + n, { text: noise(`${i} ${n}`) }]));
    return prefix;
  };
  const firstLoad = async (options) => {
    const { browser, store } = await logIn(t, "fay", options);
    await until(() => listed(store));
    await store.close();
    return browser.bytes;
  };
  const prefix = await create(0, 50), alone = await firstLoad();
  for (let i = 1; i < 100; i++) await create(i, 5);
  const among = await firstLoad({ prefixes: [prefix] });
  t.diagnostic(`with the list of spaces: ${among} bytes; alone: ${alone}`);
  assert.ok(among > 100_000 && among <= 1.2 * alone);
});

test("a removed member keeps only the pending writes", LIMIT, async (t) => {
  t.mock.method(console, "warn", () => {});
  const owner = await logIn(t, "dora"), member = await logIn(t, "emil"), { browser, store, table } = member;
  const { id, key } = await share(owner, member), kept = `${(await store.spaces.create()).prefix}k`;
  const photos = store.attachments("photos"), putBack = node.snapshot();
  await table.put(`${key}/lost`, {});
  for (const name of [key, kept]) await photos.put(name, new Blob(["photo"]));
  await store.sync();
  await node.kill();
  putBack();
  await node.start();
  await store.sync();
  await until(() => store.status().lost.length > 0);

  browser.intercept = (path, send) => path === "/v1/push" ? Response.json({}, { status: 503 }) : send();
  await table.put(key, { n: 5 });
  await owner.spaces.remove(id, member.user);
  await until(() => listed(store) === ":owner" && store.status().lost.map((one) => one.key).join() === kept);
  browser.intercept = (_, send) => send();
  await assert.rejects(store.sync(), { code: "blocked" });
  const blocked = store.status().blocked.map(({ reason, value }) => [reason, value.json()]);
  assert.deepEqual(blocked, [["forbidden", { n: 5 }]]);
  assert.deepEqual(await store.database.transact("read", (step) => step.rows("notes")), []);
  browser.goOffline();
  await assert.rejects(table.get(key), { code: "forbidden" });
  await assert.rejects(photos.get(key), { code: "unreachable" });
  assert.equal(await (await photos.get(kept)).text(), "photo");
});

test("the list goes back with a restore", LIMIT, async (t) => {
  const { browser, store, spaces } = await logIn(t, "gus");
  command("backup", "backup", "--addr", node.address, "--token-file", rootFile);
  browser.intercept = (path, send) => path === "/v1/feed" ? Response.json({}, { status: 503 }) : send();
  browser.cut();
  let hasResolved = false;
  const created = spaces.create({ name: "Late" }).then(() => { hasResolved = true; });
  await until(() => listed(store) === "Late:owner");
  await spaces.list();
  assert.ok(!hasResolved, "the store cannot write there yet");
  browser.intercept = (_, send) => send();
  await Promise.all([created, store.sync()]);
  command("restore", "backup", "--replace", "--old-members", "--addr", node.address, "--token-file", rootFile);
  await until(() => listed(store) === "");
});

test("a restore keeps the entries of newer spaces, until a removal", LIMIT, async (t) => {
  t.mock.method(console, "warn", () => {});
  const owner = await logIn(t, "hana"), member = await logIn(t, "ivan"), { store, table } = member;
  const older = await share(owner, member), login = ["--addr", node.address, "--token-file", rootFile];
  command("backup", "sunday", ...login);
  const newer = await share(owner, member), photos = store.attachments("photos");
  await table.put(older.key, { n: 2 });
  await photos.put(newer.key, new Blob(["photo"]));
  await store.sync();
  member.browser.goOffline();
  command("restore", "sunday", "--replace", "--old-members", ...login);
  member.browser.isOffline = false;
  await store.sync();
  await until(() => listed(store) === "Launch:writer" && store.status().lost.length === 4); // with a space and a photo
  await owner.spaces.remove(older.id, member.user);
  await until(() => listed(store) === "" && store.status().lost.length === 3);
  for (const one of [store, owner.store]) {
    await one.sync();
    const entry = one.status().lost.find(({ key }) => key === newer.key);
    assert.deepEqual(entry.value.json(), { n: 1 });
  }
  for (const entry of store.status().lost) await assert.rejects(store.recover(entry), { code: "forbidden" });
  assert.equal(await (await photos.get(newer.key)).text(), "photo");

  member.browser.goOffline();
  await node.client({ token: root }).spaces.setRole(newer.id, owner.user, "owner");
  await owner.store.recover(owner.store.status().lost.find(({ key }) => key === newer.key));
  await owner.spaces.delete(newer.id);
  member.browser.isOffline = false;
  await until(() => store.status().lost.length === 0);
});

test("the list does not go back when the feed announces an earlier change", LIMIT, async () => {
  const stored = new Map(), records = { get: (name) => stored.get(name), put: stored.set.bind(stored) };
  const copy = {}, meta = { tables: new Map([["notes", { copy }]]) };
  const fetchAt = (announced, version, epoch) => {
    copy.spaces = announced;
    const call = () => Buffer.from(JSON.stringify({ spaces: [], version, epoch }));
    return fetchSpaces({ transact: (_, work) => work({ meta, records }) }, { call });
  };
  await fetchAt(80, 100, "first");
  await assert.rejects(fetchAt(90, 95, "first"), { code: "not_ready" });
  await fetchAt(90, 95, "restored");
  await fetchAt(70, 70, "restored");
  assert.equal(meta.spaces.version, 70);
});

test("an open editor shows its document only while the user is a member", LIMIT, async (t) => {
  const owner = await logIn(t, "editor-owner"), member = await logIn(t, "editor-member");
  const { id, key } = await share(owner, member), editor = await member.table.edit(key, { onError() {} });
  await owner.spaces.remove(id, member.user);
  await until(() => editor.error);
  assert.deepEqual([editor.value, editor.error.code], [null, "forbidden"]);
  await node.client({ token: root }).spaces.setRole(id, member.user, "writer");
  await until(() => editor.value?.n === 1 && !editor.error);
});

test("private keys sync while the members are missing, and the spaces stay", LIMIT, async (t) => {
  const owner = await logIn(t, "jan"), member = await logIn(t, "kim"), { store, table, browser } = member;
  const { key } = await share(owner, member), login = () => ["--addr", node.address, "--token-file", rootFile];
  const remote = () => node.client({ token: root }).table("notes");
  command("backup", "paused", ...login());
  command("table", "drop", "members", ...login());
  await until(() => store.status().spacesPaused);
  await remote().put(`${key}/new`, {});
  for (const n of [1, 2]) {
    await table.put("user/kim/up", { n });
    await remote().put("user/kim/down", { n });
    await store.sync();
    const entries = [await remote().get("user/kim/up"), await table.get("user/kim/down"), await table.get(key)];
    assert.deepEqual(entries.map((entry) => entry.json().n), [n, n, 1]);
    browser.goOffline();
    await node.kill(); // the next feed has to compare
    await node.start();
    browser.isOffline = false;
  }
  assert.deepEqual([listed(store), (await table.get(`${key}/new`)).exists], ["Launch:writer", false]);
  await table.put(key, { n: 2 });
  command("restore", "paused", "members", ...login());
  await until(() => !store.status().spacesPaused);
  await store.sync();
  assert.deepEqual([(await remote().get(key)).json(), (await table.get(`${key}/new`)).exists], [{ n: 2 }, true]);
  assert.deepEqual(store.status().lost, []);
});

test("a start from a snapshot keeps the entries of newer spaces, and erasing the user does not", LIMIT, async (t) => {
  t.mock.method(console, "warn", () => {});
  const owner = await logIn(t, "lea"), member = await logIn(t, "max"), erased = await logIn(t, "ned");
  await share(owner, erased);
  await node.client({ token: root }).eraseUser(erased.user);
  await until(() => listed(erased) === "");
  await erased.store.sync();
  assert.deepEqual(erased.store.status().lost, []);

  const putBack = node.snapshot(), { key } = await share(owner, member), photos = member.store.attachments("photos");
  await photos.put(key, new Blob(["photo"]));
  await member.store.sync();
  await node.kill();
  putBack();
  await node.start();
  await until(() => listed(member) === "");
  await member.store.sync();
  assert.deepEqual(member.store.status().lost.map((entry) => entry.key), [key.slice(0, -1), key, key]);
  assert.equal(await (await photos.get(key)).text(), "photo");
});

test("the members are there offline, and leaving or deleting resolves once the keys are gone", LIMIT, async (t) => {
  const owner = await logIn(t, "olga"), member = await logIn(t, "paul"), { id, key } = await share(owner, member);
  for (const [{ browser, spaces, table }, verb] of [[member, "leave"], [owner, "delete"]]) {
    const members = await spaces.members(id);
    browser.goOffline();
    assert.deepEqual(await spaces.members(id), members);
    browser.isOffline = false;
    await spaces[verb](id);
    browser.goOffline();
    await assert.rejects(table.get(key), { code: "forbidden" });
    await assert.rejects(spaces.members(id), { code: "unreachable" });
  }
});

test("the editor of a demoted member takes a refused change back", LIMIT, async (t) => {
  const owner = await logIn(t, "rita"), member = await logIn(t, "sam"), { id, key } = await share(owner, member);
  const editor = await member.table.edit(key, { onError() {} });
  await owner.spaces.setRole(id, member.user, "reader");
  await until(() => listed(member) === "Launch:reader");
  editor.change((note) => note.n = 100);
  await assert.rejects(editor.flush(), { code: "forbidden" });
  assert.deepEqual([editor.value, editor.unsaved, editor.error.details.value], [{ n: 1 }, false, { n: 100 }]);
  await owner.table.put(key, { n: 2 });
  await until(() => editor.value.n === 2);
});

test("joining costs no comparison of the keys that the store has", LIMIT, async (t) => {
  const own = Array.from({ length: 4000 }, (_, n) => [`user/uma/${n}`, { n }]);
  await node.client({ token: root }).table("notes").putMany(own);
  const owner = await logIn(t, "tom"), member = await logIn(t, "uma"), before = member.browser.bytes;
  const { key } = await share(owner, member), bytes = member.browser.bytes - before;
  t.diagnostic(`joining beside ${own.length} keys: ${bytes} bytes`);
  assert.ok(bytes < 4000, `${bytes} bytes`);
  assert.ok((await member.table.get(key)).exists && (await member.table.get("user/uma/7")).exists);
});
