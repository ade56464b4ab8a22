// kvnode/offline with the libraries of identity providers, whose errors are imitated, and with tokens that expire.

import assert from "node:assert/strict";
import { test } from "node:test";
import { LOGOUTS, NETWORK_FAILURES } from "./login-errors.js";
import { Browser, command, Node, openNotes, until } from "./nodes.js";

const LIMIT = { timeout: 120_000 };
const users = ["--users", "users.yaml"], root = command("user", "add", "root", "--admin", "*", "--token", ...users);
command("user", "issuer", "add", "dev", "--dev", "--write", "notes:{sub}/", "--write", "photos:{sub}/", ...users);
const node = await new Node("a", ...users).start(), admin = node.client({ token: root });
await admin.table("notes").create({ documents: true });
const photos = await admin.table("photos").create({ copies: 1 });

const tokenOf = (name, ...flags) => command("user", "issuer", "sign", "dev", name, ...users, ...flags);

async function codeAfter(t, failure, browser = new Browser([node])) {
  const [store] = await openNotes(t, browser, { token: () => Promise.reject(failure) });
  const { code } = await until(() => store.status().error);
  await store.close();
  return code;
}

test("a provider that is not reached is not a logout", LIMIT, async (t) => {
  for (const failure of NETWORK_FAILURES) assert.equal(await codeAfter(t, failure), "unreachable", failure.message);
  for (const failure of LOGOUTS) assert.equal(await codeAfter(t, failure), "unauthenticated", failure.message);
});

test("without a network, the error of an unknown library is not a logout", LIMIT, async (t) => {
  const browser = new Browser([node]);
  browser.goOffline();
  assert.equal(await codeAfter(t, new Error("could not refresh"), browser), "unreachable");
});

/** Starts an upload that waits until `finish` is called. Returns once it is on its way. */
async function beginUpload(t, name, feedToken = () => tokenOf(name)) {
  const browser = new Browser([node], { token: tokenOf(name) }), { promise, resolve: finish } = Promise.withResolvers();
  const sent = { uploads: [], numFeeds: 0 };
  browser.intercept = async (path, send, init) => {
    if (path === "/v1/feed") {
      sent.numFeeds++;
      return send({ headers: { ...init.headers, Authorization: `Bearer ${feedToken()}` } });
    }
    if (init.method !== "PUT") return send();
    sent.uploads.push(init.signal);
    await promise;
    return send();
  };
  const [store] = await openNotes(t, browser);
  await until(() => store.status().ready);
  await store.attachments("photos").put(`${name}/photo`, new Blob(["picture"]));
  await until(() => sent.uploads.length > 0);
  return { browser, store, sent, finish };
}

test("an upload continues when the token of the feed expires", LIMIT, async (t) => {
  // A node accepts a token for a minute after its expiry. Only the feeds get one that is about to be refused.
  let seconds = 2;
  const brief = () => tokenOf("anna", "--claims", JSON.stringify({ exp: Date.now() / 1000 - 60 + seconds++ }));
  const { store, sent, finish } = await beginUpload(t, "anna", brief), before = sent.numFeeds;
  await until(() => sent.numFeeds >= before + 2);
  finish();
  await until(() => store.status().pending.length === 0);
  assert.equal((await photos.get("anna/photo")).text(), "picture");
  assert.equal(sent.uploads.length, 1);
});

test("an upload starts again when the network is lost", LIMIT, async (t) => {
  const { browser, store, sent, finish } = await beginUpload(t, "ben");
  browser.goOffline();
  await until(() => sent.uploads[0].aborted);
  browser.isOffline = false;
  finish();
  await store.sync();
  assert.equal((await photos.get("ben/photo")).text(), "picture");
});

test("the browser is asked to keep the data only once the person has written", LIMIT, async (t) => {
  const browser = new Browser([node], { token: tokenOf("mia") }), persist = t.mock.fn(async () => true);
  const withPermission = (isGranted) => async (name) => {
    return Object.assign(await browser.profile.storage(name), { persist, persisted: async () => isGranted });
  };
  const [store, notes] = await openNotes(t, browser, { storage: withPermission(false) });
  await store.sync();
  await notes.get("mia/k");
  assert.deepEqual([persist.mock.callCount(), store.status().persistent], [0, false]);
  for (const n of [1, 2]) await notes.put("mia/k", { n });
  await until(() => store.status().persistent);
  await store.sync();
  await store.close();

  const [later] = await openNotes(t, browser, { storage: withPermission(true) });
  await until(() => later.status().persistent);
  assert.equal(persist.mock.callCount(), 1);
});
