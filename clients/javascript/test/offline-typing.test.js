// Folding against real nodes. FIRST_SEED (1) and SCENARIOS (3) select the random scenarios.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import process from "node:process";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Browser, command, Node, until } from "./nodes.js";

const FIRST_SEED = Number(process.env.FIRST_SEED ?? 1), SCENARIOS = Number(process.env.SCENARIOS ?? 3), KEYS = 100;
const OPTIONS = { timeout: 180_000 };

const first = await new Node("a").start();
const nodes = [first, ...await Promise.all(["b", "c"].map((name) => new Node(name, "--join", first.route).start()))];
command("cluster", "health", "--wait=1m", "--addr", nodes[2].address);
const remote = await first.client().table("notes").create({
  documents: true, handlerConfig: { "/n": "sum", "/text": "prose" }, schema: { properties: { n: { minimum: 0 } } },
});

async function openTab(t, browser, options) {
  const store = await browser.open({ tables: ["notes"], ...options });
  t.after(() => store.close());
  await store.sync();
  return store;
}

/** Saves a change from an entry that somebody else has changed since. Returns the writes that were pushed. */
async function saveBehind(t, [base, theirs, ours], options) {
  const time = Date.now(), clock = t.mock.method(Date, "now", () => time); // on a busy machine, too, the write is fresh
  await remote.put(t.name, base);
  const browser = new Browser([first]), store = await openTab(t, browser, options), pushed = [];
  const seen = await store.table("notes").get(t.name);
  await remote.put(t.name, theirs);
  await store.sync();
  browser.intercept = (path, send) => {
    if (path === "/v1/push") pushed.push(store.status().pending[0].value.json());
    return send();
  };
  await store.table("notes").save(seen, ours);
  await store.sync();
  clock.mock.restore();
  const places = store.status().overlaps.flatMap((overlap) => overlap.places);
  return { pushed, places, result: (await remote.get(t.name)).json() };
}

test("typing at one place is folded, and makes no report", OPTIONS, async (t) => {
  const { pushed, places, result } = await saveBehind(t, [{ text: "cat" }, { text: "cat a" }, { text: "cat b" }]);
  assert.deepEqual([pushed, places, result], [[result], [], { text: "cat a b" }]);
});

test("an edit that discards a value is left to the cluster", OPTIONS, async (t) => {
  const { pushed, places } = await saveBehind(t, [{ title: "a" }, { title: "b", n: 1 }, { title: "c" }]);
  assert.deepEqual([pushed, places], [[{ title: "c" }], ["/title"]]);
});

test("another module than the table's folds nothing", OPTIONS, async (t) => {
  const module = readFileSync(new URL("json-merge.wasm", import.meta.resolve("kvnode/offline")));
  const customSection = [0, 2, 1, 120], handlers = { "json-merge": Uint8Array.from([...module, ...customSection]) };
  const { pushed, result } = await saveBehind(t, [{ n: 10 }, { n: 110 }, { n: 7 }], { handlers });
  assert.deepEqual([pushed, result], [[{ n: 7 }], { n: 107 }]);
});

test("a valid edit is delivered although its fold is invalid", OPTIONS, async (t) => {
  const { pushed, result } = await saveBehind(t, [{ n: 3 }, { n: 0 }, { n: 2 }]);
  assert.deepEqual([pushed, result], [[{ n: -1 }, { n: 2 }], { n: -1 }]);
});

/** Lets each push of a browser wait until `release` is called. `held` resolves once one waits. */
function holdPushes(browser) {
  let resume;
  browser.intercept = async (path, send) => {
    if (path === "/v1/push") await new Promise((resolve) => { resume = resolve; });
    return send();
  };
  const held = () => until(() => resume !== undefined);
  const release = () => {
    const next = resume;
    resume = undefined;
    next();
  };
  const releaseAll = () => {
    browser.intercept = (_path, send) => send();
    release();
  };
  return { held, release, releaseAll };
}

test("a correction from before the refusal counts, also if it has edited a fold", OPTIONS, async (t) => {
  const time = Date.now(), key = "early correction";
  t.mock.method(Date, "now", () => time); // on a busy machine, too, the write is fresh
  await remote.put(key, { n: 5, km: 0 });
  const browser = new Browser([first]), store = await openTab(t, browser), notes = store.table("notes");
  const change = (fields) => notes.modify(key, (entry) => ({ ...entry.json(), ...fields }));
  const seen = await notes.get(key);
  await remote.put(key, { n: 5, km: 0, text: "a" });
  await store.sync();
  const { held, releaseAll } = holdPushes(browser);
  await notes.save(seen, { n: -1, km: 0 });
  await held();
  await change({ km: 1 });
  await change({ n: 4 });
  releaseAll();
  await until(() => store.status().pending.length === 0);
  assert.deepEqual((await remote.get(key)).json(), { n: 4, km: 1, text: "a" });
});

test("a refusal shows although the next edit has taken the write's place", OPTIONS, async (t) => {
  const key = "hidden refusal";
  await remote.put(key, { n: 5 });
  const browser = new Browser([first]), store = await openTab(t, browser), notes = store.table("notes");
  const { held, release, releaseAll } = holdPushes(browser);
  await notes.put(key, { n: -1 });
  await held();
  await notes.put(key, { n: -1, km: 1 });
  release();
  await held();
  assert.equal(store.status().error?.code, "invalid_value");
  await notes.put(key, { n: 4, km: 1 });
  releaseAll();
  await until(() => store.status().pending.length === 0);
  assert.equal(store.status().error, null);
});

test("an edit from a short time offline is not folded, which would make it newer", OPTIONS, async (t) => {
  await remote.put(t.name, { n: 10 });
  const browser = new Browser([first]), store = await openTab(t, browser), pushed = [];
  const seen = await store.table("notes").get(t.name);
  await remote.put(t.name, { n: 110 });
  await store.sync();
  browser.goOffline();
  await until(() => !store.status().connected);
  await store.table("notes").save(seen, { n: 7 });
  await sleep(5);
  browser.intercept = (path, send) => {
    if (path === "/v1/push") pushed.push(store.status().pending[0].value.json());
    return send();
  };
  browser.isOffline = false;
  await store.sync();
  assert.deepEqual([pushed, (await remote.get(t.name)).json()], [[{ n: 7 }], { n: 107 }]);
});

test("an edit is not folded if it was made while the request for a feed was stalled", OPTIONS, async (t) => {
  await remote.put(t.name, { n: 10 });
  const browser = new Browser([first]), store = await openTab(t, browser), pushed = [];
  const seen = await store.table("notes").get(t.name), asked = Promise.withResolvers(), saved = Promise.withResolvers();
  await remote.put(t.name, { n: 110 });
  await store.sync();
  browser.intercept = async (path, send) => {
    if (path === "/v1/push") pushed.push(store.status().pending[0].value.json());
    if (path !== "/v1/feed") return send();
    asked.resolve();
    await saved.promise;
    return send();
  };
  browser.goOffline();
  browser.isOffline = false;
  await asked.promise;
  await store.table("notes").save(seen, { n: 7 });
  await sleep(5);
  saved.resolve();
  await store.sync();
  assert.deepEqual([pushed, (await remote.get(t.name)).json()], [[{ n: 7 }], { n: 107 }]);
});

test("a wrong clock is corrected before the push, although the request for a feed was stalled", OPTIONS, async (t) => {
  const HOUR_MS = 3_600_000, STALL_MS = 6000, realNow = Date.now;
  await remote.put(t.name, { price: 1 });
  const browser = new Browser([first]), store = await openTab(t, browser);
  const seen = await store.table("notes").get(t.name);
  let ahead = HOUR_MS;
  await sleep(5);
  browser.goOffline();
  t.mock.method(Date, "now", () => realNow() + ahead);
  await store.table("notes").save(seen, { price: 2 });
  await sleep(1500);
  await remote.put(t.name, { price: 3 });
  browser.intercept = (path, send) => {
    if (path === "/v1/feed") ahead += STALL_MS;
    return send();
  };
  browser.isOffline = false;
  await until(() => store.status().pending.length === 0);
  assert.deepEqual((await remote.get(t.name)).json(), { price: 3 });
});

test("the feed confirms a write without a sync", OPTIONS, async (t) => {
  const browser = new Browser(nodes), table = (await openTab(t, browser)).table("notes");
  browser.intercept = (path, send) => path.endsWith("/sync") ? new Promise(() => {}) : send();
  await table.put("unasked", { n: 1 });
  await until(async () => !(await table.get("unasked")).pending);
  assert.deepEqual((await table.get("unasked")).json(), { n: 1 });
});

test("a small edit of a large value is stored twice before its push, as possibly applied", OPTIONS, async (t) => {
  const text = "word ".repeat(8000), browser = new Browser([first]), storage = await browser.profile.storage("spied");
  await remote.put(t.name, { text });
  const store = await openTab(t, browser, { storage: async () => storage }), table = store.table("notes");
  const seen = await table.get(t.name), transact = t.mock.method(storage, "transact"), atPush = [];
  browser.intercept = (path, send) => {
    const numDurable = transact.mock.calls.filter((call) => call.arguments[0] === "sync").length;
    if (path === "/v1/push") atPush.push([numDurable, store.status().pending[0].mayHaveCounted]);
    return send();
  };
  await table.save(seen, { text: `${text}!` });
  await until(() => store.status().pending.length === 0);
  assert.deepEqual([atPush[0], (await remote.get(t.name)).json()], [[2, true], { text: `${text}!` }]);
});

test("save warns once if it gets an entry whose save has not returned", OPTIONS, async (t) => {
  const { mock } = t.mock.method(console, "warn", () => {});
  await remote.put("warned", { n: 0 });
  const table = (await openTab(t, new Browser(nodes))).table("notes"), seen = await table.get("warned");
  for (const n of [1, 2]) await table.save(seen, { n });
  assert.equal(mock.callCount(), 0);
  await Promise.all([10, 20, 40].map((n) => table.save(seen, { n })));
  assert.deepEqual([mock.callCount(), (await table.get("warned")).json()], [1, { n: 73 }]);
});

function pickerOf(seed) {
  let count = 0;
  return (...choices) => choices[createHash("md5").update(`${seed} ${count++}`).digest()[0] % choices.length];
}

/** Returns a browser whose requests are delayed, and some of whose pushes lose their answers. */
function unreliableBrowser(pick) {
  const browser = new Browser(nodes);
  browser.intercept = async (path, send) => {
    await sleep(pick(0, 20, 60));
    const response = await send();
    await sleep(pick(0, 20, 60));
    if (path === "/v1/push" && pick(true, ...Array(15).fill(false))) throw new TypeError("the answer is lost");
    return response;
  };
  return browser;
}

/** Types on one line of a key, and counts each character in the member n. */
async function type(t, browser, key, line) {
  const pick = pickerOf(`${key} ${line}`);
  let store = await openTab(t, browser), seen = await store.table("notes").get(key);
  for (const character of charactersOf(line)) {
    const { n, text } = seen.json(), lines = text.split("\n");
    assert.equal(text.replace(/[\d\n]/g, "").length, n, `an edit is shown twice or in part: ${text}`);
    lines[line] += character;
    seen = await store.table("notes").save(seen, { n: n + 1, text: lines.join("\n") });
    await sleep(pick(5, 30, 100));
    const fault = pick("cut", "reload", ...Array(60).fill("none"));
    if (fault === "cut") browser.cut(); // the next feed is that of any node
    if (fault === "reload") store = await store.close().then(() => openTab(t, browser));
    if (pick(true, true, false)) seen = await store.table("notes").get(key);
  }
  await store.sync();
}

function charactersOf(line) {
  return Array.from({ length: KEYS }, (_, i) => String.fromCodePoint(0x4e00 + line * KEYS + i)).join("");
}

for (let seed = FIRST_SEED; seed < FIRST_SEED + SCENARIOS; seed++) {
  test(`seed ${seed}: four tabs of three browsers type while they change nodes`, OPTIONS, async (t) => {
    const key = `typed${seed}`, lines = [0, 1, 2, 3];
    const browsers = [0, 1, 2].map((i) => unreliableBrowser(pickerOf(`${seed} ${i}`)));
    await remote.put(key, { n: 0, text: lines.join("\n") });
    await Promise.all(lines.map((line) => type(t, browsers[line % browsers.length], key, line)));
    const text = lines.map((line) => line + charactersOf(line)).join("\n");
    assert.deepEqual((await remote.get(key)).json(), { n: lines.length * KEYS, text });
  });
}

test("with ten typists, differences halve what a listener gets for a key", OPTIONS, async (t) => {
  const noise = (i) => createHash("sha512").update(`${i}`).digest("hex").repeat(4);
  const lines = Array.from({ length: 10 }, (_, i) => `${i} ${noise(i)}`);
  await remote.put("ten", { text: lines.join("\n") });
  const [listener, older] = [new Browser([first]), new Browser([first])];
  older.intercept = (_, send, { headers }) => send({ headers: { ...headers, "Replica-Differences": "false" } });
  const open = (browser) => openTab(t, browser, { siblingValues: false, prefixes: ["ten"] });
  const stores = [await open(listener), await open(older)];
  const shows = async (store, text) => (await store.table("notes").get("ten")).json().text === text;
  let seen = await remote.get("ten");
  for (let key = 0; key < KEYS; key++) {
    if (key === 10) listener.bytes = older.bytes = 0;
    const latest = await remote.get("ten"), typed = seen.json().text.split("\n"); // nobody has seen the last key
    typed[key % 10] += "x";
    lines[key % 10] += "x";
    await remote.save(seen, { text: typed.join("\n") });
    seen = latest;
    for (const store of stores) await until(() => shows(store, lines.join("\n")));
  }
  t.diagnostic(`${listener.bytes} bytes with differences, and ${older.bytes} without`);
  assert.ok(listener.bytes < older.bytes / 2);
});
