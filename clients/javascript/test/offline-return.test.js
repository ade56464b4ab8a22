// The requests of a page that returns with its copy, and the checks that they make.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { test } from "node:test";
import { Browser, command, Node, openNotes, until } from "./nodes.js";

const LIMIT = { timeout: 120_000 }, HOUR_MS = 3_600_000;
const users = ["--users", "users.yaml"], root = command("user", "add", "root", "--admin", "*", "--token", ...users);
command("user", "issuer", "add", "dev", "--dev", "--write", "*:user/{sub}/", "--write", "*:team/{teams}/", ...users);
const node = await new Node("a", ...users).start(), admin = node.client({ token: root });
const notes = await admin.table("notes").create({ documents: true });
const tasks = await admin.table("tasks").create({ documents: true });

const tokenOf = (name, ...teams) => {
  return command("user", "issuer", "sign", "dev", name, "--claims", JSON.stringify({ teams }), ...users);
};
const cards = (prefix, count) => Array.from({ length: count }, (_, n) => [`${prefix}${n}`, { n }]);
const contents = async (scan) => (await Array.fromAsync(scan)).map((entry) => [entry.key, entry.json()]);

/** Spoils the resume tokens in a request, as ten minutes of other people's writes would. */
function withOldTokens(body, tokens) {
  const spoiled = Buffer.from(body);
  for (const token of tokens.filter((one) => spoiled.includes(one))) spoiled.write("????", spoiled.indexOf(token));
  return spoiled;
}

/** Page is one profile. Each visit syncs, compares the copy with the tables, and returns the paths of its requests. */
class Page {
  browser = new Browser([node]);
  #tokens = [];
  #time = Date.now();

  constructor(t, name, ...teams) {
    Object.assign(this, { t, name, teams });
  }

  async visit({ isLate = false, hasOldTokens = isLate, intercept = (_path, send) => send() } = {}) {
    if (isLate) this.#time += HOUR_MS;
    const paths = [], bodies = new Set(), clock = this.t.mock.method(Date, "now", () => this.#time);
    this.browser.bytes = 0;
    this.browser.intercept = (path, send, init) => {
      // On a busy machine, an attempt is repeated after two seconds, and may end up as a feed that is polled.
      const isRepetition = init.body && bodies.has(init.body) || path.endsWith("/poll");
      bodies.add(init.body);
      if (!isRepetition) paths.push(path.split("/").at(-1));
      const changes = path === "/v1/feed" && hasOldTokens ? { body: withOldTokens(init.body, this.#tokens) } : {};
      return intercept(path, () => send(changes), init);
    };
    const { promise: token, resolve } = Promise.withResolvers(), signed = tokenOf(this.name, ...this.teams);
    const [store] = await openNotes(this.t, this.browser, { tables: ["notes", "tasks"], token: () => token });
    const synced = store.sync();
    await store.database.idle(); // a sync covers only requests that are sent after it
    resolve(signed);
    await synced;
    const requested = [...paths];
    await this.#compare(store, signed);
    this.#tokens = [...store.database.meta.tables.values()].map(({ copy }) => copy.token);
    await store.close();
    clock.mock.restore();
    return requested;
  }

  async #compare(store, token) {
    for (const table of ["notes", "tasks"]) {
      for (const prefix of [`user/${this.name}/`, ...this.teams.map((team) => `team/${team}/`)]) {
        const expected = await contents(node.client({ token }).table(table).scan({ prefix }));
        assert.deepEqual(await contents(store.table(table).scan({ prefix })), expected);
      }
    }
  }
}

for (const isLate of [false, true]) {
  test(`a page that returns ${isLate ? "after an hour" : "soon"} is current after one request`, LIMIT, async (t) => {
    const name = isLate ? "late" : "soon", page = new Page(t, name);
    await notes.putMany(cards(`user/${name}/`, 300));
    await page.visit();
    await notes.putMany([[`user/${name}/1`, { n: -1 }], [`user/${name}/new`, {}]]);
    await tasks.put(`user/${name}/first`, {});
    assert.deepEqual(await page.visit({ isLate }), ["feed"]);
    assert.ok(page.browser.bytes < 6000, `${page.browser.bytes} bytes`);

    // A comparison does not tell a delete from a loss, so the page asks about that once it is current.
    await notes.delete(`user/${name}/2`);
    assert.deepEqual(await page.visit({ isLate }), isLate ? ["feed", "lost"] : ["feed"]);
  });
}

test("a token that fails unexpectedly costs one more request for each table", LIMIT, async (t) => {
  const page = new Page(t, "unexpected");
  await page.visit();
  await notes.put("user/unexpected/k", {});
  assert.deepEqual(await page.visit({ hasOldTokens: true }), ["feed", "sync", "sync"]);
});

test("offered sums do not hide a change of the rights", LIMIT, async (t) => {
  const page = new Page(t, "mover", "old");
  await notes.putMany([...cards("team/old/", 40), ...cards("team/new/", 40), ...cards("user/mover/", 40)]);
  await page.visit();
  page.teams = ["new"];
  await page.visit({ isLate: true });
  const [store] = await openNotes(t, page.browser, { token: tokenOf("mover", "new") });
  const rows = await store.database.transact("read", (step) => step.rows("notes"));
  assert.deepEqual([rows.length, rows.filter(({ key }) => key.startsWith("team/old/"))], [80, []]);
});

test("offered sums are not used for a table that has been created again", LIMIT, async (t) => {
  const page = new Page(t, "dropped");
  await tasks.putMany(cards("user/dropped/", 3));
  await page.visit();
  await tasks.drop();
  await tasks.create({ documents: true });
  await tasks.putMany(cards("user/dropped/", 2));
  await page.visit({ isLate: true });
});

test("the feed of another user changes nothing, and carries no write", LIMIT, async (t) => {
  const page = new Page(t, "anna", "both");
  await notes.putMany([["user/anna/k", {}], ["user/ben/k", {}]]);
  await page.visit();
  const paths = new Set(), { browser } = page;
  browser.intercept = (path, send) => paths.add(path) && send();
  const [store, table] = await openNotes(t, browser, { token: tokenOf("ben", "both") });
  await table.put("team/both/k", {});
  assert.equal((await until(() => store.status().error)).code, "other_user");
  const rows = await store.database.transact("read", (step) => step.rows("notes"));
  assert.deepEqual([rows.map(({ key }) => key), [...paths]], [["user/anna/k"], ["/v1/feed"]]);
});

test("a node that does not know an opening is asked step by step", LIMIT, async (t) => {
  const page = new Page(t, "older");
  const intercept = (path, send, { body }) => {
    const isRefused = path === "/v1/feed" && body[0] > 3;
    return isRefused ? Response.json({ code: "bad_request", message: "unknown version" }, { status: 400 }) : send();
  };
  await page.visit({ intercept });
  await notes.put("user/older/k", {});
  assert.deepEqual((await page.visit({ isLate: true, intercept })).slice(0, 4), ["feed", "whoami", "feed", "sync"]);
});

test("a login that fetch adds is learned from the feed, and checked before each push", LIMIT, async (t) => {
  const browser = new Browser([node]);
  let token = tokenOf("first", "session");
  browser.intercept = (_path, send, { headers }) => send({ headers: { ...headers, Authorization: `Bearer ${token}` } });
  const [store, table] = await openNotes(t, browser);
  await store.sync();
  token = tokenOf("second", "session");
  await table.put("team/session/k", {});
  await until(() => store.status().error?.code === "other_user" || store.status().pending.length === 0);
  assert.equal(await notes.count({ prefix: "team/session/" }), 0);
});
