// The files, spaces and members that a restore has lost. Run it from the root of the repository.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Browser, command, directory, Node, openNotes, until } from "./nodes.js";

const { readOwned } = await import(new URL("lost-spaces.js", import.meta.resolve("kvnode/offline")));
const { fetchSpaces } = await import(new URL("space-list.js", import.meta.resolve("kvnode/offline")));

const LIMIT = { timeout: 240_000 }, USERS = ["--users", "users.yaml"];
const root = command("user", "add", "root", "--admin", "*", "--token", ...USERS);
writeFileSync(join(directory, "token"), root);
const TABLES = ["--spaces", "members", "--shared", "notes", "--shared", "photos"];
command("user", "issuer", "add", "dev", "--dev", ...TABLES, ...USERS);
const tokenOf = (name) => command("user", "issuer", "sign", "dev", name, ...USERS);
const photo = (text) => new Blob([text.padEnd(1000)], { type: "image/png" });
let numBackups = 0;

function inPlace({ run }) {
  const file = `backup${numBackups++}`;
  run("backup", file);
  return (...tables) => run("restore", file, ...tables, "--replace", "--old-members");
}

function newServer(app) {
  const restore = inPlace(app);
  return async () => {
    await app.nodes[0].kill();
    app.nodes[0] = await new Node("a", ...USERS).start();
    restore();
  };
}

function snapshot({ nodes: [node] }) {
  const putBack = node.snapshot();
  return async () => {
    await node.kill();
    putBack();
    await node.start();
  };
}

async function start(t) {
  t.mock.method(console, "warn", () => {});
  const nodes = [await new Node("a", ...USERS).start()], admin = () => nodes[0].client({ token: root });
  t.after(() => nodes[0].kill());
  await admin().table("members").create({ consistency: "strong" });
  await admin().table("photos").create({ copies: 1 });
  await admin().table("notes").create({ documents: true, handlerConfig: { "/n": "sum" } });
  return {
    nodes, admin,
    run: (...args) => command(...args, "--addr", nodes[0].address, "--token-file", "token"),
    logIn: (name, options) => person(t, new Browser(nodes, { token: tokenOf(name), ...options })),
    stored: async (key) => (await admin().table("photos").get(key)).text()?.trim(),
    members: async ({ id }) => (await admin().spaces.members(id)).map(({ user, role }) => `${user} ${role}`),
  };
}

async function person(t, browser, options) {
  const [store, notes] = await openNotes(t, browser, options), photos = store.attachments("photos");
  await store.sync();
  const lost = async () => {
    browser.isOffline = false;
    await until(() => store.sync().then(() => !store.status().undecided && !store.status().spacesPaused));
    return store.status().lost.map(({ table, key, space }) => space ? "space" : `${table} ${key.split("/").at(-1)}`);
  };
  const recoverAll = async () => {
    for (const entry of store.status().lost) await store.recover(entry);
  };
  const upload = (key, text) => photos.put(key, photo(text)).then(() => store.sync());
  const show = async (key) => (await (await photos.get(key))?.text())?.trim();
  return { browser, store, notes, photos, spaces: store.spaces, lost, recoverAll, upload, show };
}

/** Waits until an owner's store has learned of a member by itself. */
function untilKnown({ store }, { id }, member) {
  const read = () => store.database.transact("read", ({ records }) => records.get("owned"));
  return until(async () => (await read())?.[id]?.members[member.store.identity.name]);
}

async function admit(owner, space, member, role = "writer") {
  await member.spaces.join((await owner.spaces.invite(space.id, { role })).code);
  await untilKnown(owner, space, member);
}

async function startShared(t) {
  const app = await start(t), anna = await app.logIn("anna"), ben = await app.logIn("ben");
  const space = await anna.spaces.create({ name: "Home" });
  await admit(anna, space, ben);
  return { app, anna, ben, space, key: (name) => space.prefix + name };
}

for (const save of [inPlace, newServer, snapshot]) {
  test(`${save.name}: new and replaced files are kept, and recovered once`, LIMIT, async (t) => {
    const { app, anna, ben, key } = await startShared(t);
    for (const name of ["kept", "replaced", "deleted", "deleted later"]) await anna.upload(key(name), "1");
    for (const name of ["kept", "deleted", "deleted later"]) await ben.show(key(name));
    await app.admin().table("photos").delete(key("deleted"));
    const restore = save(app);
    for (const name of ["new", "replaced", "superseded", "erased"]) {
      await anna.upload(key(name), "2");
      await ben.show(key(name));
    }
    await anna.upload(key("replaced"), "3");
    for (const { browser } of [anna, ben]) browser.goOffline();
    await restore();
    await app.admin().table("photos").delete(key("deleted later"));
    await app.admin().table("photos").put(key("superseded"), "4");
    app.run("del", "--erase", "photos", key("erased"));
    for (const one of [anna, ben]) {
      await one.lost();
      assert.equal(await one.show(key("new")), "2");
      await until(async () => (await one.lost()).length > 0);
      assert.deepEqual(await one.lost(), ["photos new", "photos replaced"]);
      await one.photos.retain([]);
    }
    assert.equal(await app.stored(key("new")), undefined);
    await assert.rejects(ben.recoverAll(), { code: "forbidden", message: /replaced.* not its author/ });
    const first = await app.admin().table("photos").get(key("new"));
    await anna.recoverAll();
    assert.deepEqual((await app.admin().table("photos").get(key("new"))).siblings, first.siblings);
    assert.deepEqual([first.text().trim(), first.content.type], ["2", "image/png"]);
    await ben.store.discard(ben.store.status().lost[0]);
    assert.deepEqual([await app.stored(key("replaced")), await anna.lost(), await ben.lost()], ["3", [], []]);
  });

  test(`${save.name}: the first space of a server comes back with all that it had`, LIMIT, async (t) => {
    const app = await start(t), restore = save(app);
    const [anna, phone, ben, eve] = await Promise.all(["anna", "anna", "ben", "eve"].map((name) => app.logIn(name)));
    const space = await anna.spaces.create({ name: "Home" }), key = `${space.prefix}k`;
    await anna.notes.put(key, { n: 1 });
    await anna.upload(key, "1");
    await admit(anna, space, ben);
    await admit(anna, space, eve, "owner");
    await untilKnown(phone, space, eve);
    for (const { browser } of [phone, eve]) browser.goOffline();
    await anna.spaces.remove(space.id, "dev:eve");
    await restore();
    assert.deepEqual(await anna.lost(), ["space", "notes k", "photos k"]);
    for (const one of [phone, ben, eve]) assert.deepEqual(await one.lost(), ["space", "notes k"]);
    for (const one of [ben, eve]) await assert.rejects(one.recoverAll(), { code: "forbidden", message: /owner/ });

    await anna.store.recover(anna.store.status().lost.at(-1));
    assert.deepEqual([await anna.spaces.list(), await app.members(space)], [[space], ["dev:anna owner"]]);
    await Promise.all([anna, phone, ben].map((one) => one.recoverAll()));
    await assert.rejects(eve.recoverAll(), { code: "forbidden" });
    assert.deepEqual(await app.members(space), ["dev:anna owner", "dev:ben writer"]);
    for (const one of [anna, phone, ben]) {
      assert.deepEqual(await one.lost(), []);
      await until(() => one.notes.get(key).then(({ exists }) => exists));
      assert.deepEqual([(await one.notes.get(key)).json(), await one.show(key)], [{ n: 1 }, "1"]);
    }
  });

  test(`${save.name}: a newer member returns with his role, and not after a removal`, LIMIT, async (t) => {
    const { app, anna, ben, space } = await startShared(t), restore = save(app);
    const [phone, carl, dora] = await Promise.all(["anna", "carl", "dora"].map((name) => app.logIn(name)));
    await admit(anna, space, carl, "reader");
    await admit(anna, space, dora);
    await untilKnown(phone, space, dora);
    await restore();
    assert.deepEqual(await ben.lost(), []);
    for (const one of [anna, phone, carl, dora]) assert.deepEqual(await one.lost(), ["space"]);
    phone.browser.goOffline();
    for (const one of [anna, carl]) await one.recoverAll();
    await anna.spaces.remove(space.id, "dev:dora");
    phone.browser.isOffline = false;
    await phone.recoverAll();
    await assert.rejects(dora.recoverAll(), { code: "forbidden" });
    assert.deepEqual(await app.members(space), ["dev:anna owner", "dev:ben writer", "dev:carl reader"]);
  });
}

test("a failed request for the members keeps those that another has just stored", LIMIT, async (t) => {
  const { browser, store: { database } } = await (await start(t)).logIn("anna");
  browser.goOffline();
  const fetchWith = (changedAt, members) => {
    const list = { spaces: [], version: Number.MAX_SAFE_INTEGER, changed_at_ms: { home: changedAt } };
    const call = async (path) => Buffer.from(JSON.stringify(path === "/v1/spaces" ? list : await members()));
    return fetchSpaces(database, { call }, t.signal);
  };
  await fetchWith(1, async () => {
    await fetchWith(1, () => ({ members: [{ user: "dev:ben", role: "writer" }] }));
    throw new Error("a restore has removed the space");
  });
  const owned = () => database.transact("read", readOwned);
  assert.deepEqual(await owned(), { home: { changedAt: 1, members: { "dev:ben": "writer" } } });
  await fetchWith(2, () => Promise.reject(new Error("no answer")));
  assert.deepEqual(await owned(), {}, "the later change may have removed Ben");
});

test("a file that is deleted after its recovery does not return, also after a restart", LIMIT, async (t) => {
  const { app, anna, ben, key } = await startShared(t), restore = newServer(app);
  await anna.upload(key("k"), "1");
  await ben.show(key("k"));
  await restore();
  for (const one of [anna, ben]) assert.deepEqual(await one.lost(), ["photos k"]);
  ben.browser.goOffline();
  await anna.recoverAll();
  await app.admin().table("photos").delete(key("k"));
  await app.nodes[0].kill();
  await app.nodes[0].start();
  assert.deepEqual([await ben.lost(), await ben.show(key("k")), await anna.lost()], [[], undefined, []]);
});

test("a file that is erased during its recovery does not return", LIMIT, async (t) => {
  const { app, anna, key } = await startShared(t), restore = inPlace(app);
  await anna.upload(key("k"), "1");
  restore();
  await until(async () => (await anna.lost()).length > 0);
  anna.browser.intercept = (_, send, { method }) => {
    if (method === "PUT") app.run("del", "--erase", "photos", key("k"));
    return send();
  };
  await assert.rejects(anna.recoverAll(), { code: "erased" });
  assert.deepEqual([await app.stored(key("k")), await anna.show(key("k"))], [undefined, undefined]);
});

test("a lost file outlasts a full cache and a second restore, until it is discarded", LIMIT, async (t) => {
  const { app, anna, key } = await startShared(t), small = await app.logIn("ben", { maxCacheBytes: 16 << 10 });
  await anna.upload(key("old"), "0");
  const restore = inPlace(app);
  await small.upload(key("k"), "1");
  restore("photos");
  assert.equal(await small.show(key("k")), "1");
  await until(async () => (await small.lost()).length > 0);
  inPlace(app)();
  assert.deepEqual([await small.lost(), await small.show(key("old"))], [["photos k"], "0"]);
  assert.equal(await small.show(key("k")), "1");
  await small.store.discard(small.store.status().lost[0]);
  assert.deepEqual([await small.show(key("k")), await small.lost()], [undefined, []]);
});

test("a space that was deleted before the restore does not return", LIMIT, async (t) => {
  const { app, anna, ben } = await startShared(t), restore = inPlace(app), space = await anna.spaces.create();
  await anna.upload(`${space.prefix}k`, "1");
  await admit(anna, space, ben);
  for (const { browser } of [anna, ben]) browser.goOffline();
  await app.admin().spaces.delete(space.id);
  await until(async () => await app.admin().table("members").count({ prefix: "deleted/" }) === 0);
  restore();
  assert.deepEqual([await anna.lost(), await ben.lost()], [[], []]);
});

for (const isLate of [false, true]) {
  test(`a new URL keeps what is lost${isLate ? ", also if it is named late" : ""}`, LIMIT, async (t) => {
    const app = await start(t), restore = newServer(app), anna = await app.logIn("anna"), url = "http://localhost:1";
    const key = `${(await anna.spaces.create()).prefix}k`;
    await anna.upload(key, "1");
    await anna.store.close();
    await restore();
    if (isLate) await (await person(t, anna.browser, { url })).store.close();
    const moved = await person(t, anna.browser, { url, formerUrls: ["http://localhost"] });
    assert.deepEqual(await moved.lost(), ["space", "photos k"]);
    await moved.recoverAll();
    assert.equal(await app.stored(key), "1");
  });
}

/** Runs store.js of the manual. `loaded` resolves with what the script exports. */
function loadPage(t, browser, { hash = "", confirm = assert.fail, stored = new Map() } = {}) {
  const [, script] = /`store\.js`:\s+```js\n(.*?)```/s.exec(readFileSync("docs/start/going-live.md", "utf8"));
  const body = script.replace(/^import .*|^export /gm, "").replace(`table("lists")`, `table("notes")`), buttons = [];
  const globals = {
    open: async () => (await openNotes(t, browser))[0], user: "", token: "", memberName: "Mia Moor",
    onhashchange: null, confirm,
    location: { hash, reload() {} }, history: { replaceState() {} }, prompt: () => "Party",
    localStorage: { getItem: (name) => stored.get(name), setItem: (name, value) => stored.set(name, value) },
    Option: function (text, value) { return { text, value }; },
    document: {
      createElement: () => ({ append(...options) { this.options = options; } }),
      body: { appendChild: (button) => buttons[buttons.push(button) - 1] },
    },
  };
  const run = new Function(...Object.keys(globals), `return (async () => { ${body}; return { store, lists, key } })()`);
  return { buttons, loaded: run(...Object.values(globals)) };
}

test("the manual's page offers someone who has signed up since the backup her list", LIMIT, async (t) => {
  const app = await start(t), restore = newServer(app), browser = new Browser(app.nodes, { token: tokenOf("mia") });
  const before = await loadPage(t, browser).loaded, list = { note: "Friday", items: [] };
  await before.lists.put(before.key, list);
  await before.store.sync();
  await before.store.close();
  await restore();
  const { buttons, loaded } = loadPage(t, browser);
  await until(() => buttons[0]?.hidden === false);
  await buttons[0].onclick();
  await (await loaded).store.close();
  const { store, lists, key } = await loadPage(t, browser).loaded;
  await store.sync();
  assert.deepEqual([key, (await lists.get(key)).json(), buttons[0].hidden], [before.key, list, true]);
  assert.equal((await store.spaces.list()).length, 1);
  const [space] = await store.spaces.list();
  assert.deepEqual((await store.spaces.members(space.id)).map(({ name }) => name), ["Mia Moor"]);
});

test("the manual's page asks before it joins, and keeps a person's own list reachable", LIMIT, async (t) => {
  const app = await start(t), anna = await app.logIn("anna");
  for (const role of ["reader", "writer", "owner"]) {
    const browser = new Browser(app.nodes, { token: tokenOf(role) }), stored = new Map();
    const visit = async ({ choice, ...options } = {}) => {
      const { buttons, loaded } = loadPage(t, browser, { ...options, stored }), { store, key } = await loaded;
      const menu = buttons[1], option = menu.options.find(({ text }) => text === choice);
      if (choice) await Object.assign(menu, { value: option.value }).onchange();
      await store.close();
      return key;
    };
    const own = await visit(), space = await anna.spaces.create({ name: "Anna's" }), shared = `${space.prefix}list`;
    const hash = `#join=${(await anna.spaces.invite(space.id, { role })).code}`;
    assert.equal(await visit({ hash, confirm: () => false }), own);
    assert.deepEqual(await app.members(space), ["dev:anna owner"]);
    assert.equal(await visit({ hash, confirm: () => true }), shared);
    assert.equal(await visit({ choice: "Home (owner)" }), shared);
    assert.equal(await visit({ choice: "New list" }), own);
    assert.ok(![own, shared].includes(await visit()));
  }
});
