// What a device does with the entries that its cluster has lost. Run it from the root of the repository.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Browser, command, Node, openNotes, until } from "./nodes.js";

const LIMIT = { timeout: 240_000 };
const DOCUMENTS = { documents: true, sync: "always", handlerConfig: { "/n": "sum" } };
const lostOf = (store) => Object.fromEntries(store.status().lost.map(({ key, value }) => [key, value.json()]));
const set = (fields) => (entry) => ({ ...entry.json(), ...fields });
let numBackups = 0;

function backUp(node) {
  const file = `backup${numBackups++}`;
  command("backup", file, "--addr", node.address);
  return (to = node) => command("restore", file, "--replace", "--addr", to.address);
}

function snapshot(node) {
  const putBack = node.snapshot();
  return async () => {
    await node.kill();
    putBack();
    await node.start();
  };
}

async function start(t, entries, options = DOCUMENTS) {
  t.mock.method(console, "warn", () => {});
  const node = await new Node("hub").start(), remote = () => node.client().table("notes");
  t.after(() => node.kill());
  await (await remote().create(options)).putMany(Object.entries(entries));
  const browser = new Browser([node]), [store, table] = await openNotes(t, browser);
  await store.sync();
  const whileAway = async (work) => {
    await store.sync();
    browser.goOffline();
    await work();
    browser.isOffline = false;
    await store.sync();
  };
  return { node, remote, browser, store, table, whileAway, read: async (key) => (await remote().get(key)).json() };
}

for (const save of [backUp, snapshot]) {
  test(`${save.name}: lost entries are listed, sent only on request, and count once`, LIMIT, async (t) => {
    const text = "x".repeat(40_000), entries = { edited: { n: 10 }, large: { text }, other: { n: 1 } };
    const { node, remote, browser, store, table, whileAway, read } = await start(t, entries);
    const [colleague] = await openNotes(t, new Browser([node])), restore = save(node);
    const newer = { created: { n: 5 }, edited: { n: 11 }, large: { text, n: 1 } };
    for (const [key, value] of Object.entries(newer)) await table.put(key, value);
    await whileAway(async () => {
      await colleague.sync();
      await restore();
      await remote().put("other", { n: 2 });
    });
    await colleague.sync();
    const [tab] = await openNotes(t, browser);
    for (const one of [store, colleague, tab]) assert.deepEqual(lostOf(one), newer);
    assert.deepEqual([await read("created"), (await table.get("edited")).json()], [null, { n: 10 }]);
    await assert.rejects(store.destroy(), { code: "pending_writes" });

    await Promise.all([tab, colleague].flatMap((one) => one.status().lost.map((entry) => one.recover(entry))));
    await store.sync();
    for (const [key, value] of Object.entries(newer)) assert.deepEqual(await read(key), value);
    assert.deepEqual([lostOf(store), lostOf(colleague)], [{}, {}]);
  });

  test(`${save.name}: a recovery discards no later change`, LIMIT, async (t) => {
    const entries = { merged: { a: 0, b: 0, n: 3 }, overlap: { a: 0 }, sum: { n: 10 }, deleted: { a: 0 } };
    const { node, remote, store, table, whileAway, read } = await start(t, entries), restore = save(node);
    for (const key of Object.keys(entries)) await table.modify(key, set(key === "sum" ? { n: 11 } : { a: 1 }));
    await whileAway(restore);
    await remote().modify("merged", set({ b: 2, n: 4 }));
    await remote().put("overlap", { a: 2 });
    for (const n of [11, 10]) await remote().put("sum", { n }); // it may have been recovered, and then changed
    await remote().delete("deleted");
    const [deleted, merged, overlap, sum] = store.status().lost;
    await store.recover(merged);
    assert.deepEqual(await read("merged"), { a: 1, b: 2, n: 4 });
    for (const entry of [deleted, overlap, sum]) {
      await assert.rejects(store.recover(entry), { code: "conflict" }, entry.key);
      await store.discard(entry);
    }
    assert.deepEqual([lostOf(store), await read("overlap"), await read("sum")], [{}, { a: 2 }, { n: 10 }]);
  });

  test(`${save.name}: what is erased is neither listed nor recovered`, LIMIT, async (t) => {
    const { node, remote, browser, store, table, whileAway, read } = await start(t, { k: {} }), restore = save(node);
    for (const key of ["a", "b", "c"]) await table.put(key, { secret: key });
    await whileAway(async () => {
      await restore();
      await remote().erase("a");
    });
    assert.deepEqual(Object.keys(lostOf(store)), ["b", "c"]);
    const [b] = store.status().lost;
    browser.intercept = async (path, send) => {
      if (path === "/v1/push/lost") await remote().erase("b");
      return send();
    };
    await assert.rejects(store.recover(b), { code: "erased" });
    await remote().erasePrefix("c");
    await store.sync();
    const storage = await browser.profile.storage("kvnode http://localhost ");
    assert.deepEqual([await read("b"), await storage.transact("read", ({ range }) => range("x", "y"))], [null, []]);
  });

  test(`${save.name}: a copy that is merely old has nothing to offer`, LIMIT, async (t) => {
    const { node, remote, store, whileAway } = await start(t, { edited: {}, deleted: {}, erased: {} });
    await whileAway(async () => {
      await remote().put("edited", { n: 1 });
      await remote().delete("deleted");
      await remote().erase("erased");
      await save(node)();
    });
    assert.deepEqual(lostOf(store), {});
  });
}

test("an erasure between the backup and its restore counts", LIMIT, async (t) => {
  const { node, remote, store, table, whileAway } = await start(t, { k: {} }), restore = backUp(node);
  await table.put("secret", { n: 1 });
  await whileAway(async () => {
    await remote().erase("secret");
    restore();
  });
  assert.deepEqual(lostOf(store), {});
});

test("an edit from before the backup that was delivered after it is lost too, in a new cluster", LIMIT, async (t) => {
  const { node, browser, store, table, whileAway } = await start(t, { k: { a: 0, b: 0 } });
  const other = await new Node("hub").start();
  t.after(() => other.kill());
  await whileAway(async () => {
    await table.modify("k", set({ a: 1 }));
    backUp(node)(other);
  });
  await whileAway(async () => {
    await table.modify("k", set({ b: 1 }));
    browser.nodes = [other];
  });
  await store.recover(store.status().lost[0]);
  assert.deepEqual((await other.client().table("notes").get("k")).json(), { a: 1, b: 1 });
});

test("a delivered write that the copy never had is kept", LIMIT, async (t) => {
  const { node, browser, store, table } = await start(t, { k: {} }), restore = backUp(node);
  let isDeaf = false;
  browser.intercept = async (path, send) => {
    const response = await send(), transform = (chunk, out) => isDeaf || out.enqueue(chunk);
    if (path !== "/v1/feed") return response;
    return new Response(response.body.pipeThrough(new TransformStream({ transform })), response);
  };
  browser.cut();
  await store.sync();
  isDeaf = true;
  await table.put("new", { n: 1 });
  await until(() => store.status().pending.length === 0);
  restore();
  browser.cut();
  isDeaf = false;
  await store.sync();
  assert.deepEqual(lostOf(store), { new: { n: 1 } });
});

test("a handler that lets the newest win does not make an entry look recovered", LIMIT, async (t) => {
  const options = { handler: "lww", merge: "three-way", storage: "disk" };
  const { node, remote, store, table, whileAway } = await start(t, { k: 1 }, options), restore = backUp(node);
  await table.put("k", 2);
  await whileAway(restore);
  await remote().put("k", 3);
  await assert.rejects(store.recover(store.status().lost[0]), { code: "conflict" });
});

test("a table that is created again has lost nothing", LIMIT, async (t) => {
  const { node, remote, store, table, whileAway } = await start(t, { k: {} });
  await whileAway(backUp(node));
  await table.put("new", {});
  await whileAway(async () => {
    await remote().drop();
    await remote().create(DOCUMENTS);
  });
  assert.deepEqual(lostOf(store), {});
});

test("a node that cannot tell deletes nothing, and a drop deletes all", LIMIT, async (t) => {
  const UNDECIDED = { answers: [{ verdict: "undecided" }] };
  const { node, remote, browser, store, table, whileAway } = await start(t, { k: {} }), restore = backUp(node);
  await table.put("k", { n: 1 });
  browser.intercept = (path, send) => path === "/v1/push/lost" ? Response.json(UNDECIDED) : send();
  await whileAway(restore);
  assert.equal(store.status().undecided, 1);
  await assert.rejects(store.destroy(), { code: "pending_writes" });
  browser.intercept = (_, send) => send();
  await store.sync();
  assert.deepEqual(lostOf(store), { k: { n: 1 } });
  await whileAway(() => remote().drop());
  await store.destroy();
});

test("the values of a backup that was restored by mistake are not lost", LIMIT, async (t) => {
  const { node, remote, store, table, whileAway } = await start(t, { k: { n: 1 }, deleted: {} }), older = backUp(node);
  await remote().put("k", { n: 2 });
  await remote().delete("deleted");
  await table.put("own", {});
  let newer;
  await whileAway(() => {
    newer = backUp(node); // after the last update of the copy
    older();
  });
  assert.deepEqual(lostOf(store), { k: { n: 2 }, own: {} });
  await table.put("between", {});
  await whileAway(newer);
  assert.deepEqual(lostOf(store), { between: {} });
});

test("another sale with the same result does not hide a lost one", LIMIT, async (t) => {
  const { node, remote, store, table, whileAway } = await start(t, { k: { n: 10 } }), restore = backUp(node);
  await table.put("k", { n: 9 });
  await whileAway(async () => {
    restore();
    await remote().put("k", { n: 9 });
  });
  await assert.rejects(store.recover(store.status().lost[0]), { code: "conflict" });
});

test("a pending edit merges with a lost one, unless both change a sum", LIMIT, async (t) => {
  const { node, store, table, whileAway, read } = await start(t, { fields: {}, sum: { n: 10 } });
  const restore = backUp(node);
  await table.put("fields", { a: 1 });
  await table.put("sum", { n: 7 });
  await whileAway(async () => {
    await table.modify("fields", set({ b: 1 }));
    await table.modify("sum", set({ n: 6 }));
    restore();
  });
  const [fields, sum] = store.status().lost;
  await store.recover(fields);
  assert.deepEqual([await read("fields"), await read("sum")], [{ a: 1, b: 1 }, { n: 9 }]);
  await assert.rejects(store.recover(sum), { code: "conflict", message: /pending write.*save the value.*discard/ });
  await table.modify("sum", set({ n: 6 }));
  await store.discard(sum);
  await store.sync();
  assert.deepEqual([lostOf(store), await read("sum")], [{}, { n: 6 }]);
});

function goOfflineAtNextAnswer(browser) {
  browser.intercept = async (path, send) => {
    const response = await send();
    if (path !== "/v1/push") return response;
    browser.goOffline();
    throw new TypeError("the answer is lost");
  };
}

for (const [order, isInBackup] of [[[0, 1, 2], true], [[2, 1, 0], true], [[1, 0, 2], false]]) {
  test(`with a history, each click counts once when browsers recover in the order ${order}`, LIMIT, async (t) => {
    const { node, remote } = await start(t, { other: {} }, { ...DOCUMENTS, history: "30d" });
    const next = await new Node("hub").start(), people = [];
    t.after(() => next.kill());
    if (isInBackup) await remote().put("k", { n: 0 });
    command("backup", `clicks${order[0]}`, "--addr", node.address);
    if (!isInBackup) await remote().put("k", { n: 0 });
    let total = 0;
    const click = ({ table }) => {
      const amount = total + 1; // a power of two
      total += amount;
      return table.modify("k", (entry) => ({ n: entry.json().n + amount }));
    };
    while (people.length < order.length) {
      const browser = new Browser([node]), [store, table] = await openNotes(t, browser);
      people.push({ browser, store, table });
      await store.sync();
      await click({ table });
      await store.sync();
      browser.goOffline();
    }
    // Anna has an old entry and a pending click. Ben's click gets no answer, but is in Carl's entry.
    const [anna, ben, carl] = people;
    await click(anna);
    await click(ben);
    goOfflineAtNextAnswer(ben.browser);
    ben.browser.isOffline = carl.browser.isOffline = false;
    await until(() => ben.browser.isOffline);
    await carl.store.sync();
    carl.browser.goOffline();

    command("restore", `clicks${order[0]}`, "--addr", next.address);
    for (const { browser, store } of people) {
      Object.assign(browser, { nodes: [next], isOffline: false, intercept: (_, send) => send() });
      await store.sync();
    }
    for (const person of order.map((i) => people[i])) {
      await click(person);
      await person.store.sync();
      for (const entry of person.store.status().lost) await person.store.recover(entry);
    }
    assert.deepEqual((await next.client().table("notes").get("k")).json(), { n: total });
  });
}

test("a write that another device has recovered is not repeated", LIMIT, async (t) => {
  const { node, store, whileAway, read } = await start(t, { k: { n: 10 } }), restore = backUp(node);
  const browser = new Browser([node]), [writer, table] = await openNotes(t, browser);
  browser.intercept = async (path, send) => {
    const response = await send();
    if (path !== "/v1/push") return response;
    browser.goOffline();
    throw new TypeError("the answer is lost");
  };
  await table.put("k", { n: 11 });
  await until(() => browser.isOffline);
  await whileAway(restore);
  await store.recover(store.status().lost[0]);
  Object.assign(browser, { isOffline: false, intercept: (_, send) => send() });
  await assert.rejects(writer.sync(), { details: { reason: "diverged" } });
  assert.deepEqual(await read("k"), { n: 11 });
});

test("a write that another device's edit has brought back is not repeated", LIMIT, async (t) => {
  const { node, remote, browser: reader, store, table: read } = await start(t, { other: {} }), restore = backUp(node);
  await remote().put("k", { n: 100 });
  const browser = new Browser([node]), [writer, table] = await openNotes(t, browser);
  await writer.sync();
  goOfflineAtNextAnswer(browser);
  await table.put("k", { n: 99 });
  await until(() => browser.isOffline);
  await store.sync();
  reader.goOffline();
  await read.modify("k", (entry) => ({ n: entry.json().n - 10 }));
  restore();
  reader.isOffline = false;
  await store.sync();
  Object.assign(browser, { isOffline: false, intercept: (_, send) => send() });
  await assert.rejects(writer.sync(), { details: { reason: "diverged" } });
  assert.deepEqual((await remote().get("k")).json(), { n: 89 });
});

test("a row that awaits a large value is not lost", LIMIT, async (t) => {
  const { node, remote, browser, store, table } = await start(t, { k: {} });
  browser.intercept = (path, send) => path.endsWith("/entry") ? Promise.reject(new TypeError("too slow")) : send();
  await remote().put("k", { text: "x".repeat(100_000) });
  const restore = backUp(node);
  await remote().put("later", {});
  await until(async () => (await table.get("later")).exists);
  browser.goOffline();
  restore();
  Object.assign(browser, { isOffline: false, intercept: (_, send) => send() });
  await store.sync();
  assert.deepEqual(lostOf(store), { later: {} });
});

test("a late adoption keeps what the cluster at the new URL has lost", LIMIT, async (t) => {
  const { node, browser, store, table } = await start(t, { k: {} }), restore = backUp(node);
  const url = "http://localhost:81";
  await table.put("k", { n: 1 });
  await store.sync();
  await store.close();
  restore();
  await (await openNotes(t, browser, { url }))[0].sync();
  const [moved] = await openNotes(t, browser, { url, formerUrls: ["http://localhost"] });
  await moved.sync();
  assert.deepEqual(lostOf(moved), { k: { n: 1 } });
});

test("nothing is recovered while a member is out of reach", LIMIT, async (t) => {
  const { node, remote, store, table, whileAway } = await start(t, { k: { n: 10 } }), restore = backUp(node);
  await table.put("k", { n: 11 });
  await whileAway(restore);
  const other = await new Node("b", "--join", node.route).start();
  await other.client().table("notes").put("other", {}, { ack: "all" });
  await other.kill();
  await until(() => remote().put("other", {}, { ack: "quorum" }).then(() => false, ({ code }) => code === "no_quorum"));
  await assert.rejects(store.recover(store.status().lost[0]), /absent members/);
});

// These wait for a minute, until the nodes have agreed on which writes of their earlier runs exist.
test("after a start from snapshots", { ...LIMIT, concurrency: true }, (t) => Promise.all([
  t.test("a pending edit of a recovered entry counts once", editLostEntry),
  t.test("several nodes agree on what is lost", restoreSeveralNodes),
]));

async function editLostEntry(t) {
  const { node, browser, store, table, read } = await start(t, { k: { n: 10 } }), restore = snapshot(node);
  await table.put("k", { n: 11 });
  await store.sync();
  browser.goOffline();
  await table.put("k", { n: 111 });
  await restore();
  browser.intercept = (path, send) => path === "/v1/push" ? Promise.reject(new TypeError("not yet")) : send();
  browser.isOffline = false;
  await store.recover(await until(() => store.status().lost[0]));
  browser.intercept = (_, send) => send();
  await store.sync();
  assert.deepEqual(await read("k"), { n: 111 });
}

async function restoreSeveralNodes(t) {
  const { node, store, table, whileAway, read } = await start(t, { k: { n: 10 } });
  const nodes = [node, await new Node("b", "--join", node.route).start()];
  t.after(() => nodes[1].kill());
  await node.client().table("notes").put("other", {}, { ack: "all" });
  const snapshots = nodes.map((one) => one.snapshot());
  await table.put("k", { n: 11 });
  await whileAway(async () => {
    await Promise.all(nodes.map((one) => one.kill()));
    for (const putBack of snapshots) putBack();
    await Promise.all(nodes.map((one) => one.start()));
  });
  await store.recover(await until(() => store.status().lost[0]));
  assert.deepEqual(await read("k"), { n: 11 });
}
