// A plugin with rules of its own, in the browser's device. Run it from the root of the repository.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { gunzipSync } from "node:zlib";
import { Browser, command, directory, Node, until } from "./nodes.js";
import {
  assertSameOutcomes, BUILT_IN_RULES, compareAllModes, greedyPlugin, outcomesAtDevice, outcomesAtNode, randomMerges,
  rulesPlugin, unlinkedPlugin,
} from "./own-rules.js";

const LIMIT = { timeout: 120_000 };
const FOLDER = new URL(".", import.meta.resolve("kvnode/offline")).href;
const { loadHandler } = await import(`${FOLDER}handler.js`);
const atDevice = (module, merges) => outcomesAtDevice(FOLDER, module, merges);
const node = await new Node("a").start(), client = node.client();

function editOf(config, ...documents) {
  const [seen, shown, value] = documents.map((one) => new TextEncoder().encode(JSON.stringify(one)));
  return { key: "k", seen, shown, value, config };
}

const parsed = (bytes) => bytes && JSON.parse(Buffer.from(bytes));
const members = (count, value) => Object.fromEntries(Array.from({ length: count }, (_, i) => [`member ${i}`, value]));

test("random merges have the same bytes and overlaps as in a node", LIMIT, async () => {
  const outcomes = await compareAllModes(atDevice, randomMerges(1, 120), BUILT_IN_RULES);
  const count = (mode, isCounted) => outcomes[mode].filter(isCounted).length;
  assert.ok(count("", (outcome) => outcome?.numOverlaps > 0) > 40);
  assert.ok(count("wrap", (outcome, i) => outcome && outcome.value !== outcomes[""][i]?.value) > 80);
  assert.ok(count("older", (outcome, i) => outcome && !outcomes[""][i]) > 0, "a decision satisfies the rule manual");
});

test("derived fields are computed as in a node", LIMIT, async () => {
  const module = rulesPlugin({ "/x": ["from:l", "from:o"], "/*/*/x": "from:n", "/o/s": "own" });
  const modes = ["wrap", "overlap", "fail"];
  const merges = randomMerges(2, 60).flatMap((one) => modes.map((config) => ({ ...one, config })));
  const got = await atDevice(module.toString("base64"), merges);
  assertSameOutcomes(merges, got, outcomesAtNode(module, merges));
  assert.ok(got.filter((outcome) => /"x": ?\[\{"l"/.test(outcome?.value)).length > 20);
});

test("overlaps that do not fit into a verdict are counted as in a node", LIMIT, async () => {
  const module = rulesPlugin({ "/*": "own" });
  const [base, older, newer] = [0, 1, 2].map((value) => JSON.stringify(members(600, value)));
  const merges = ["", "older", "overlap"].map((config) => ({ base, older, newer, config }));
  const got = await atDevice(module.toString("base64"), merges);
  assertSameOutcomes(merges, got, outcomesAtNode(module, merges));
  assert.deepEqual(got.map(({ overlaps, numOverlaps }) => overlaps.length < numOverlaps), [true, false, true]);
});

test("a plugin without a configuration of its own adds its rules to the table's, as in a node", LIMIT, async () => {
  const module = rulesPlugin({ "/m": "max", "/own": "own" });
  module.write("not_exported", module.indexOf("check_config"));
  const [base, older, newer] = [[10, 0], [11, 2], [11, 1]].map(([n, m]) => JSON.stringify({ n, m, own: n }));
  const merges = [{ base, older, newer, config: '{"/n":"sum","/own":"sum"}' }];
  const got = await atDevice(module.toString("base64"), merges);
  assertSameOutcomes(merges, got, outcomesAtNode(module, merges));
  assert.deepEqual(JSON.parse(got[0].value), { n: 12, m: 2, own: 12 });
});

test("a rule does not see runs, and the strings that it keeps get them back, as in a node", LIMIT, async () => {
  const { TypedText, Typist } = await import(`${FOLDER}editing/runs.js`);
  const typed = (old, from, text) => old.edit([new Typist().sign({ from, to: from, text })]);
  const first = typed(TypedText.read(""), 0, "é"), texts = [first, typed(first, 1, "b"), typed(first, 0, "c")];
  const [base, older, newer] = texts.map((one) => JSON.stringify([{ note: one.text, "note~": one.toMember() }]));
  const module = rulesPlugin({ "": "own", "/*/note": "prose", "/*/*/note": "prose" });
  const merges = ["sides", "wrap", "older"].map((config) => ({ base, older, newer, config }));
  const got = await atDevice(module.toString("base64"), merges);
  assertSameOutcomes(merges, got, outcomesAtNode(module, merges));
  assert.deepEqual(got.map(({ value }) => value.includes("note~")), [false, true, false]);
});

test("no call sees another's memory, however the module is given", async () => {
  const bytes = rulesPlugin({ "/*": "own" }), large = "x".repeat(300_000);
  for (const module of [bytes, new WebAssembly.Module(bytes)]) {
    const handler = await loadHandler("shop", { module });
    // The first place makes the memory grow.
    const edit = editOf("count", {}, { a: large, b: 5, c: 5 }, { a: large, b: 6, c: 6 });
    assert.deepEqual(parsed(handler.merge(edit)), { a: 1, b: 1, c: 1 });
  }
});

test("a trap names its place, and the rules of a module that is not metered share a time limit", async (t) => {
  const traps = [], onTrap = (error) => traps.push(error.message);
  const handler = await loadHandler("shop", { module: rulesPlugin({ "/*": "own" }), onTrap });
  assert.equal(handler.merge(editOf("trap", {}, { n: 1 }, { n: 2 })), undefined);
  assert.equal(handler.merge(editOf("fail", {}, { n: 1 }, { n: 2 })), undefined);
  let time = 0;
  t.mock.method(performance, "now", () => time += 100);
  assert.deepEqual(parsed(handler.merge(editOf("sum", {}, members(2, 1), members(2, 2)))), members(2, 3));
  assert.equal(handler.merge(editOf("sum", {}, members(100, 1), members(100, 2))), undefined);
  assert.match(traps.join("\n"), /^.*, in the rule for "\/\*", at "\/n"\nthe rules of one merge take over 2000 ms$/);
});

test("a plugin without its json-merge is refused", async () => {
  await assert.rejects(loadHandler("shop", { module: unlinkedPlugin({ "/n": "own" }) }), /kvnode plugin build/);
});

test("a result is folded only if no rule has chosen a side by its age", async () => {
  const module = rulesPlugin({ "/n": "own", "/text": "prose", "/notes/*": "prose", "/notes/own": "own" });
  const handler = await loadHandler("shop", { module });
  const numbers = [{ n: 10 }, { n: 110 }, { n: 7 }], texts = ["cat", "cat a", "cat b"];
  const notes = texts.map((own) => ({ notes: { own } }));
  for (const [mode, documents, want, overlaps, isFolded] of [
    ["sum", numbers, { n: 107 }, [], true],
    ["newer", numbers, { n: 7 }, ["/n"], false],
    ["wrap", numbers, { n: [7] }, ["/n"], false], // it depends on json-merge's choice
    ["", numbers, { n: 7 }, ["/n"], false],
    ["overlap", numbers, { n: 110 }, ["/n"], false],
    ["trap", texts.map((text) => ({ text })), { text: "cat a b" }, ["/text"], true],
    ["trap", [[], ["a"], ["b"]], ["a", "b"], [], true],
    ["", notes, { notes: { own: "cat a b" } }, ["/notes/own"], true],
    ["overlap", notes, { notes: { own: "cat a" } }, ["/notes/own"], false],
  ]) {
    const edit = editOf(mode, ...documents), result = handler.overwrite(edit);
    const got = [parsed(result.value), result.overlaps, handler.fold(edit) !== undefined];
    assert.deepEqual([mode, ...got], [mode, want, overlaps, isFolded]);
  }
});

/** Creates a table whose plugin adds up n, and a browser that counts its downloads. */
async function setUp(name) {
  await client.installPlugin(name, rulesPlugin({ "/n": "own", "/text": "prose", [`/${name}`]: "max" }));
  const remote = await client.table(name).create({ documents: true, handler: name, handlerConfig: "sum" });
  await remote.put("k", { n: 10, text: "cat" });
  const browser = Object.assign(new Browser([node]), { numDownloads: 0, download: (send) => send() });
  browser.intercept = (path, send) => {
    if (!path.endsWith("/module")) return send();
    browser.numDownloads++;
    return browser.download(send);
  };
  return { remote, browser };
}

async function openTab(t, browser, name, options) {
  const store = await browser.open({ tables: [name], ...options });
  t.after(() => store.close());
  return [store, store.table(name)];
}

/** Saves two edits of the same entry, and returns the number that is then shown. */
async function saveTwice(table, first, second) {
  const form = await table.get("k");
  for (const change of [first, second]) await table.save(form, { ...form.json(), n: form.json().n + change });
  return (await table.get("k")).json().n;
}

test("the plugin is downloaded once, serves after a reload offline, and follows the table", LIMIT, async (t) => {
  const { remote, browser } = await setUp("kept"), [first] = await openTab(t, browser, "kept");
  await first.sync();
  await first.close();
  browser.goOffline();
  const [store, table] = await openTab(t, browser, "kept");
  assert.equal(await saveTwice(table, -3, -1), 6);
  browser.isOffline = false;
  await store.sync();
  assert.deepEqual([(await remote.get("k")).json().n, browser.numDownloads, store.status().warnings], [6, 1, []]);

  const { sha256 } = await client.installPlugin("kept", rulesPlugin({ "/n": "min" }));
  await remote.setHandler(sha256);
  await until(() => store.handlers.has(sha256));
  await remote.put("k", { n: 20 });
  await store.sync();
  browser.goOffline();
  assert.equal(await saveTwice(table, -3, -1), 17);
  const stored = await store.database.transact("read", ({ records }) => records.range("h", "i"));
  assert.deepEqual(stored.map(({ hash }) => hash), [sha256]);
});

test("a plugin that the page brings is not downloaded, and folds typing", LIMIT, async (t) => {
  const time = Date.now();
  t.mock.method(Date, "now", () => time); // on a busy machine, too, the write is fresh
  const { remote, browser } = await setUp("given"), pushed = [], { intercept } = browser;
  const handlers = { given: rulesPlugin({ "/n": "own", "/text": "prose", "/given": "max" }) };
  const [store, table] = await openTab(t, browser, "given", { handlers });
  await store.sync();
  await until(() => store.handlers.has("given"));
  const seen = await table.get("k");
  await remote.put("k", { n: 110, text: "cat a" });
  await store.sync();
  browser.intercept = (path, send) => {
    if (path === "/v1/push") pushed.push(store.status().pending[0].value.json());
    return intercept(path, send);
  };
  await table.save(seen, { n: 7, text: "cat b" });
  await store.sync();
  const want = { n: 107, text: "cat a b" };
  assert.deepEqual([pushed, (await remote.get("k")).json(), browser.numDownloads], [[want], want, 0]);
});

test("a download is repeated while the node lacks the module", LIMIT, async (t) => {
  t.mock.method(console, "warn", () => {});
  const { browser } = await setUp("late");
  const notReady = () => Response.json({ code: "not_ready", message: "not yet" }, { status: 503 });
  browser.download = (send) => browser.numDownloads < 3 ? notReady() : send();
  const [store] = await openTab(t, browser, "late");
  await store.sync();
  assert.deepEqual([browser.numDownloads, store.status().warnings], [3, []]);
});

for (const [name, answer] of Object.entries({
  refused: () => Response.json({ code: "forbidden", message: "no right" }, { status: 403 }),
  replaced: () => new Response(rulesPlugin({ "/n": "max" })),
})) {
  test(`if the download is ${name}, the cluster merges the saves`, LIMIT, async (t) => {
    t.mock.method(console, "warn", () => {});
    const { remote, browser } = await setUp(name);
    browser.download = answer;
    const [store, table] = await openTab(t, browser, name);
    await until(() => store.status().warnings.length > 0);
    browser.goOffline();
    assert.equal(await saveTwice(table, -3, -1), 9);
    browser.isOffline = false;
    await assert.rejects(store.sync(), { code: "handler_missing", message: /^the writes are delivered, but/ });
    assert.equal((await remote.get("k")).json().n, 6);
    assert.deepEqual(store.status().warnings.map(({ code }) => code), ["handler_missing"]);
    assert.ok(browser.numDownloads <= 4, "at the start, and once for each connection and sync");
    browser.download = (send) => send();
    await store.sync();
    assert.deepEqual(store.status().warnings, []);
  });
}

/** Returns the form of a module that pages get. */
async function metered(module) {
  const { sha256 } = await client.installPlugin("exported", module);
  command("plugin", "export", sha256, "metered.wasm", "--metered", "--force", "--addr", node.address);
  return readFileSync(join(directory, "metered.wasm"));
}

test("a metered module gives the same bytes and overlaps as in a node", LIMIT, async () => {
  const forms = new Map();
  await compareAllModes(async (base64, merges) => {
    if (!forms.has(base64)) forms.set(base64, await metered(Buffer.from(base64, "base64")));
    return atDevice(forms.get(base64).toString("base64"), merges);
  }, randomMerges(3, 30), BUILT_IN_RULES);
});

test("a metered rule has the fuel and the memory that it has in a node", LIMIT, async () => {
  const tasks = ["loop", "allocate", "recurse", "work", "measure", "other"], module = greedyPlugin();
  const merges = [0, 200_000].flatMap((size) => tasks.map((task) => {
    const older = JSON.stringify({ task: "x".repeat(size) });
    return { base: '{"task":"none"}', older, newer: JSON.stringify({ task }) };
  }));
  const got = await atDevice((await metered(module)).toString("base64"), merges);
  assertSameOutcomes(merges, got, outcomesAtNode(module, merges));
  const succeeded = merges.filter((_, i) => got[i]).map(({ newer }) => JSON.parse(newer).task);
  assert.deepEqual(succeeded, ["measure", "other", "work", "measure", "other"]);
  assert.equal(got[4].value, '{"task":256}', "16 MiB");
});

test("a whole handler that is exported with --metered has its limits", LIMIT, async () => {
  const traps = [], onTrap = (error) => traps.push(error.message);
  const module = await metered(readFileSync("plugins/examples/jsonmerge/jsonmerge.wasm"));
  const handler = await loadHandler("own", { module, onTrap }), edit = editOf("", {}, { a: 1 }, { b: 1 });
  assert.equal(handler.merge({ ...edit, limits: { fuel: 100 } }), undefined);
  assert.deepEqual([parsed(handler.merge(edit)), traps], [{ a: 1, b: 1 }, ["out of fuel: more than 100 units"]]);
});

test("a metered module that a page of 0.5.0 has stored still runs", async () => {
  const module = gunzipSync(readFileSync(new URL("testdata/metered-0.5.0.wasm.gz", import.meta.url)));
  const handler = await loadHandler("shop", { module });
  const merge = (task) => parsed(handler.merge(editOf("", { n: 1 }, { n: 2, task: "rest" }, { n: 3, task })));
  assert.deepEqual(["loop", "measure"].map(merge), [undefined, { n: 4, task: 256 }]);
});

/** Saves two edits of a key from different forms, and returns what is then shown. */
async function saveTasks(table, key, task) {
  const form = await table.get(key);
  await table.save(form, { n: 7, task: "rest", a: 1 });
  await table.save(form, { n: 9, task, b: 1 });
  return (await table.get(key)).json();
}

async function setUpGreedy(name, keys, limits) {
  await client.installPlugin(name, greedyPlugin(), limits);
  const remote = await client.table(name).create({ documents: true, handler: name });
  await remote.putMany(keys.map((key) => [key, { n: 10, task: "none" }]));
  return { remote, browser: new Browser([node]) };
}

test("a rule that loops or allocates fails at the table's limits, and hides no save", LIMIT, async (t) => {
  t.mock.method(console, "warn", () => {});
  const results = { loop: "loop", allocate: "allocate", recurse: "recurse", work: "rest", measure: 32, other: "rest" };
  const limits = { fuel: 200e6, memoryBytes: 2 << 20 };
  const { browser } = await setUpGreedy("greedy", Object.keys(results), limits);
  const [store, table] = await openTab(t, browser, "greedy");
  await store.sync();
  browser.goOffline();
  for (const [key, task] of Object.entries(results)) {
    assert.deepEqual(await saveTasks(table, key, key), { n: 6, task, a: 1, b: 1 }, key);
  }
  const { pending, warnings } = store.status();
  assert.equal(pending.length, 2 * Object.keys(results).length);
  assert.deepEqual(warnings.map(({ code }) => code), ["handler_failed"]);
  assert.match(warnings[0].message, /out of fuel.*in the rule for "\/task"/);
});

test("a plugin that fails keeps its built-in rules, even if the node has named none", async () => {
  const { mergeToShow, STAND_IN } = await import(`${FOLDER}stand-in.js`);
  const plugin = await loadHandler("shop", { module: rulesPlugin({ "/task": "own", "/n": "sum" }) });
  const handlers = new Map([[plugin.hash, plugin], [STAND_IN, await loadHandler("json-merge")]]);
  const table = { handler: "shop", handlerHash: plugin.hash, handlerHasRules: true, config: "trap" };
  const edit = editOf("trap", { n: 10 }, { n: 7, task: "a" }, { n: 9, task: "b" });
  assert.deepEqual(parsed(mergeToShow(handlers, table, edit)), { n: 6, task: "b" });
});

test("an open page drops a setting that its table no longer has", LIMIT, async (t) => {
  const { remote, browser } = await setUpGreedy("altered", ["k"]);
  await remote.put("k", { items: [{ id: 1, n: 0 }] });
  const [store, table] = await openTab(t, browser, "altered");
  await store.sync();
  await remote.alter({ removals: "lose" });
  await store.sync();
  browser.goOffline();
  const form = await table.get("k");
  await table.save(form, { items: [] });
  await table.save(form, { items: [{ id: 1, n: 1 }] });
  assert.deepEqual((await table.get("k")).json(), { items: [{ id: 1, n: 1 }] });
});

test("a plugin's former version does not merge while the new one is missing", LIMIT, async (t) => {
  t.mock.method(console, "warn", () => {});
  const { remote, browser } = await setUp("outdated"), [store, table] = await openTab(t, browser, "outdated");
  await store.sync();
  browser.download = () => Response.json({ code: "forbidden", message: "no" }, { status: 403 });
  await remote.setHandler((await client.installPlugin("outdated", rulesPlugin({ "/n": "min" }))).sha256);
  await assert.rejects(store.sync(), { code: "handler_missing" });
  browser.goOffline();
  assert.equal(await saveTwice(table, -3, -1), 7);
});

test("a page stops waiting for a plugin that its table no longer runs", LIMIT, async (t) => {
  const { remote, browser } = await setUp("replaced"), [store] = await openTab(t, browser, "replaced");
  await store.sync();
  await remote.alter({ handler: "json-merge", handlerConfig: { "/n": "sum" } });
  await store.sync();
  assert.deepEqual([browser.numDownloads, store.status().warnings], [1, []]);
});

test("sync waits for a slow download, and no save hides another meanwhile", LIMIT, async (t) => {
  const { remote, browser } = await setUpGreedy("slow", ["early", "late"]);
  let hasSynced = false;
  const { promise: released, resolve: release } = Promise.withResolvers();
  browser.intercept = (path, send) => path.endsWith("/module") ? released.then(send) : send();
  const [store, table] = await openTab(t, browser, "slow");
  const synced = store.sync().then(() => { hasSynced = true; });
  assert.deepEqual(await saveTasks(table, "early", "other"), { n: 6, task: "other", a: 1, b: 1 });
  await until(async () => (await remote.get("early")).json().n === 6);
  assert.equal(hasSynced, false);
  release();
  await synced;
  browser.goOffline();
  assert.deepEqual(await saveTasks(table, "late", "other"), { n: 6, task: "rest", a: 1, b: 1 });
});

test("a module that was stored as it is installed serves offline, and is then replaced", LIMIT, async (t) => {
  t.mock.method(console, "warn", () => {});
  const { browser } = await setUpGreedy("earlier", ["other", "loop"]), module = greedyPlugin();
  const hash = createHash("sha256").update(module).digest("hex");
  const [first] = await openTab(t, browser, "earlier");
  await first.sync();
  await first.database.transact("write", ({ records }) => records.put(`h${hash}`, { hash, module })); // as 0.4.0 did
  await first.close();
  browser.goOffline();
  const [store, table] = await openTab(t, browser, "earlier");
  assert.equal((await saveTasks(table, "other", "other")).task, "rest");
  browser.isOffline = false;
  await store.sync();
  browser.goOffline();
  assert.equal((await saveTasks(table, "loop", "loop")).task, "loop");
});
