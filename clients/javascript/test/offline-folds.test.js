// The rules for folding, without a network. FIRST_SEED (1) and SCENARIOS (300) select the random scenarios.
//
// A value counts how often it has each edit, as in {"e1":1,"e2":1}, and a merge adds the differences. A node is the set
// of the writes that it has. So any count other than 1 is an edit that is lost or doubled.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import process from "node:process";
import test from "node:test";
import { gunzipSync } from "node:zlib";

const internal = (name) => import(new URL(name, import.meta.resolve("kvnode/offline")));
const { loadHandler } = await internal("handler.js");
const { BLOCKED, DELIVERED, LATER } = await internal("push-codec.js");
const { originChecksOf } = await internal("queue/checks.js");
const { Queue } = await internal("queue/queue.js");
const { idOf, isEqual } = await internal("wire.js");

const FIRST_SEED = Number(process.env.FIRST_SEED ?? 1), SCENARIOS = Number(process.env.SCENARIOS ?? 300), STEPS = 120;
const KEY = { table: "notes", key: "k" };
const encode = (value) => new TextEncoder().encode(JSON.stringify(value));
const decode = (bytes) => JSON.parse(Buffer.from(bytes));
const editsOf = (bytes) => Object.keys(decode(bytes));
const EMPTY = encode({});

const countsOf = (bytes, sign = 1) => Object.entries(decode(bytes)).map(([edit, count]) => [edit, sign * count]);
const merge = (shown, value, base) => sumOf([...countsOf(shown), ...countsOf(value), ...countsOf(base, -1)]);

function sumOf(counts) {
  const sums = new Map();
  for (const [edit, count] of counts) sums.set(edit, (sums.get(edit) ?? 0) + count);
  return encode(Object.fromEntries([...sums].filter(([, sum]) => sum !== 0).sort(([a], [b]) => a < b ? -1 : 1)));
}

/** Cluster has three nodes, which learn of each other's writes only when they are told to. */
class Cluster {
  nodes = [new Set(), new Set(), new Set()];
  #writes = new Map();
  #contexts = new Map();

  read(node) {
    const value = sumOf([...node].flatMap((id) => this.#writes.get(id).change));
    return { tableID: 1n, value, context: this.#contextOf([...node], value) };
  }

  has(node, context) {
    return this.#contexts.get(context).ids.every((id) => node.has(id));
  }

  /** Asserts that a write without a context names one whose value has the same edits of others as its base. */
  checkSeen({ base }, checks) {
    const ofOthers = (value) => editsOf(value).filter((edit) => this.knows(edit));
    const [, context] = checks.split(" seen=");
    assert.deepEqual(ofOthers(this.#contexts.get(context).value), ofOthers(base), "the last read is wrong");
  }

  knows(number) {
    return this.#writes.has(number);
  }

  write(node, { number, value, base, context }) {
    if (context && !this.has(node, context)) return { outcome: LATER };
    if (context) assert.deepEqual(base, this.#contexts.get(context).value, "the base is not that of the context");
    const write = { base, change: countsOf(merge(EMPTY, value, base)) };
    assert.deepEqual(this.#writes.get(number) ?? write, write, "a sent write has changed");
    this.#writes.set(number, write);
    node.add(number);
    return { outcome: DELIVERED, context: this.#contextOf([number], value) };
  }

  replicate(from, to) {
    for (const id of from) to.add(id);
  }

  #contextOf(ids, value) {
    const context = btoa(createHash("md5").update(String(ids.sort())).update(value).digest("hex").slice(0, 30));
    this.#contexts.set(context, { ids, value });
    return context;
  }
}

/** Device is a browser with two tabs, of which the first leads. */
class Device {
  cluster = new Cluster();
  node = this.cluster.nodes[0];
  copy = this.cluster.read(this.node);
  now = { wall: 1_000_000, elapsed: 0 };
  tabs = [0, 1].map(() => new Queue(1 << 20, () => "device"));
  edits = [];
  hasOverlap = false;
  /** The write that is in flight. */
  sent;

  read(tab = 0) {
    const last = this.tabs[tab].shown(idOf(KEY)), { value, context } = this.copy;
    return last ? this.tabs[tab].show(last, this.now) : { value, origin: { tableID: 1n, positions: [], context } };
  }

  save(seen = this.read(), { tab = 0, ...fields } = {}) {
    const value = merge(seen.value, this.#newEdit(), EMPTY), shown = this.read(tab).value;
    const merged = isEqual(shown, seen.value) ? undefined : merge(shown, value, seen.value);
    const edit = { ...KEY, value, seen, merged, copy: this.copy, keepsExpiry: true, mayBeFolded: true, ...fields };
    return { value, origin: this.#transact((queue) => queue.write(this.now, edit), tab) };
  }

  editElsewhere(node = this.node) {
    const value = this.#newEdit();
    this.cluster.write(node, { number: this.edits.at(-1), value, base: EMPTY });
  }

  push() {
    const apply = (shown, { value, base }) => {
      const counts = decode(shown);
      assert.deepEqual(editsOf(base).filter((edit) => !counts[edit]), [], "the copy lacks edits of the base");
      return this.hasOverlap ? undefined : { value: merge(shown, value, base), overlaps: [] };
    };
    [this.sent] = this.#transact(({ folds, pushes }) => {
      for (const write of folds.candidates(this.now)) folds.fold(this.now, write, this.copy, apply);
      const copies = new Map(pushes.lackingContext().map(({ position }) => [position, this.copy]));
      return pushes.next(this.now, { isLarge: false, limit: 1, copies });
    });
    const lacksContext = this.sent?.base && !this.sent.context;
    if (lacksContext) this.cluster.checkSeen(this.sent, originChecksOf(this.tabs[0], this.sent));
    return this.sent;
  }

  answer({ reason, isLost } = {}) {
    const { sent } = this;
    this.sent = undefined;
    if (!sent) return;
    const isRefused = reason && !this.cluster.knows(sent.number);
    const answer = isRefused ? { outcome: BLOCKED, reason } : this.cluster.write(this.node, sent);
    if (!isLost) this.#transact(({ pushes }) => pushes.answer(this.now, sent, answer));
  }

  receiveFrame() {
    this.copy = this.cluster.read(this.node);
    this.tabs[0].deliveries.noteInCopy({ ...KEY, context: this.copy.context });
  }

  sync() {
    this.receiveFrame();
    this.#transact((queue) => {
      for (const version of queue.unconfirmed().filter(({ context }) => this.cluster.has(this.node, context))) {
        queue.deliveries.confirm(version);
        queue.deliveries.noteInCopy(version);
      }
    });
  }

  connect(node, changesLeader) {
    this.answer({ isLost: true });
    this.node = node;
    if (changesLeader) this.tabs.reverse();
    this.tabs[0].deliveries.forgetConfirmations();
  }

  wait(ms) {
    this.now = { wall: this.now.wall + ms, elapsed: this.now.elapsed + ms };
  }

  makeAllDue() {
    this.#transact((queue) => queue.makeAllDue());
  }

  /** Delivers all writes, and checks that each edit counts once. */
  drain() {
    for (const node of this.cluster.nodes) this.cluster.replicate(node, this.node);
    for (let round = 0; round === 0 || this.tabs[0].writes.size > 0; round++) {
      assert.ok(round < 2 * STEPS, "a write is never sent");
      this.answer();
      this.sync();
      this.makeAllDue();
      this.push();
    }
    assert.deepEqual(decode(this.read().value), Object.fromEntries(this.edits.map((edit) => [edit, 1])));
    assert.deepEqual(this.tabs.map(({ bytes }) => bytes), [0, 0]);
  }

  #newEdit() {
    this.edits.push(`e${this.edits.length + 1}`);
    return encode({ [this.edits.at(-1)]: 1 });
  }

  #transact(work, tab = 0) {
    const result = work(this.tabs[tab]), { changes } = this.tabs[tab];
    for (const name of [...changes.keys()].sort()) this.tabs[1 - tab].load(name, changes.get(name));
    changes.clear();
    return result;
  }
}

/** Plays a scenario, and returns how many of its pushes were folded. */
function play(seed) {
  const random = createHash("shake128", { outputLength: 8 * STEPS }).update(String(seed)).digest().values();
  const pick = (...choices) => choices[random.next().value % choices.length];
  const device = new Device(), { nodes } = device.cluster, forms = [0, 1, 2].map(() => device.read());
  let numFolded = 0;
  const save = (form) => { forms[form] = device.save(pick(forms[form], device.read()), { tab: form % 2 }); };
  const exchange = () => {
    device.hasOverlap = pick(true, false, false, false, false);
    if (device.sent) device.answer(pick({}, {}, {}, {}, { isLost: true }, { reason: "forbidden" }));
    else if (device.push()?.parts) numFolded++;
  };
  const steps = [
    save, save, exchange, exchange, exchange, exchange, exchange, exchange,
    (form) => { forms[form] = device.read(); },
    () => device.editElsewhere(pick(device.node, ...nodes)),
    () => device.cluster.replicate(pick(...nodes), device.node),
    () => device.cluster.replicate(pick(...nodes), pick(...nodes)),
    () => device.receiveFrame(),
    () => device.sync(),
    () => device.makeAllDue(),
    () => device.connect(pick(...nodes), pick(true, false)),
    () => device.wait(pick(10, 100, 100, 1000, 1000, 5000)),
  ];
  for (let i = 0; i < STEPS; i++) {
    pick(...steps)(pick(0, 1, 2));
    assert.deepEqual(device.read(1), device.read(0), "the tabs differ");
    assert.ok(Object.values(decode(device.read().value)).every((count) => count === 1), "an edit is shown twice");
  }
  device.drain();
  return numFolded;
}

test(`each edit counts once in ${SCENARIOS} random scenarios that change nodes and tabs`, () => {
  let numFolded = 0;
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SCENARIOS; seed++) {
    assert.doesNotThrow(() => { numFolded += play(seed); }, `seed ${seed}`);
  }
  assert.ok(numFolded >= SCENARIOS - 10, `only ${numFolded} pushes were folded`);
});

/** Returns a device that has saved e1, and whose copy has then got somebody else's e2. */
function behindCopy(fields) {
  const device = new Device();
  device.sync();
  const entry = device.save(undefined, fields);
  device.editElsewhere();
  device.sync();
  return { device, entry };
}

test("the writes of two tabs are shown and sent as one edit of the copy, with the first number", () => {
  const { device, entry } = behindCopy(), [{ number }] = device.tabs[0].undelivered();
  const second = device.save(entry, { tab: 1 }), sent = device.push();
  assert.deepEqual([sent.number, sent.base, sent.context], [number, device.copy.value, device.copy.context]);
  assert.deepEqual([editsOf(sent.value), device.read(1).value], [["e1", "e2", "e3"], sent.value]);

  // Neither of these is folded. The first names the folded write, and the second awaits it.
  device.save();
  device.save(second);
  device.answer();
  device.wait(5000);
  assert.deepEqual([device.push().base, Boolean(device.sent.context)], [sent.value, true]);
  device.answer();
  assert.equal(device.push(), undefined);
  device.sync();
  assert.deepEqual([device.push().base, device.sent.context], [second.value, ""]);
  device.drain();
});

test("a write is held until the current feed has its base, for at most half a second", () => {
  for (const isConfirmed of [true, false]) {
    const { device } = behindCopy();
    device.connect(device.node);
    device.wait(400);
    assert.equal(device.push(), undefined);
    assert.equal(device.tabs[0].pushes.due(device.now, false), 100);
    if (isConfirmed) device.sync();
    else device.wait(100);
    assert.deepEqual(editsOf(device.push().value), isConfirmed ? ["e1", "e2"] : ["e1"]);
  }
});

test("a write that is half a second old is folded only if its author keeps saving", () => {
  // Each step is a pause in milliseconds, or the fields of a save. The saves alternate between the tabs.
  const cases = [
    { steps: [{ price: 1 }, 499], isFolded: true },
    { steps: [{ price: 1 }, 500], isFolded: false },
    { steps: [{ price: 1 }, 200, { note: 1 }, 200], isFolded: true },
    { steps: [{ price: 1 }, 2000, { note: 1 }], isFolded: false },
    { steps: [{ price: 1 }, 2000, { note: 1 }, 2000, { price: 2 }], isFolded: true },
    { steps: [{ price: 1 }, 2500, { note: 1 }, 2500, { price: 2 }], isFolded: false },
  ];
  for (const { steps, isFolded } of cases) {
    const device = new Device();
    device.cluster.write(device.node, { number: "first", value: encode({ note: 9, price: 9 }), base: EMPTY });
    device.sync();
    let tab = 0;
    for (const step of steps) {
      if (typeof step === "number") device.wait(step);
      else device.save(undefined, { tab: tab++ % 2, value: encode({ ...decode(device.read().value), ...step }) });
    }
    device.editElsewhere();
    device.sync();
    assert.equal(isEqual(device.push().base, device.copy.value), isFolded, JSON.stringify(steps));
  }
});

test("whoever saves faster than a slow link delivers still sees the edits of others", () => {
  const device = new Device();
  device.sync();
  device.save();
  for (let trip = 0, ofOther; trip < 20; trip++) {
    const sent = device.push();
    if (trip > 0) assert.ok(editsOf(sent.value).includes(ofOther), `trip ${trip}`);
    device.editElsewhere();
    ofOther = device.edits.at(-1);
    for (const tab of [1, 0]) {
      device.save(undefined, { tab });
      device.wait(400);
    }
    device.answer();
    device.sync();
  }
  device.drain();
});

test("other writes are neither held nor folded", () => {
  const createdLater = Buffer.from([6, ...Array(8).fill(0), 0x80, 0, 0, 0, 0, 0, 1]).toString("base64url");
  const cases = {
    "an old write": { age: 500 },
    "a clock that went back": { age: -1 },
    "a table whose handler is disabled": { edit: { mayBeFolded: false } },
    "a time to live": { edit: { keepsExpiry: false, ttl: 1000 } },
    "a delete": { edit: { value: null } },
    "a creation": { edit: { seen: undefined, copy: { tableID: 1n, value: null, context: "" } } },
    "a discarded base": { edit: { seen: { value: encode({ e9: 1 }), origin: { tableID: 1n, positions: [9] } } } },
    "a deleted key": { copy: { value: null } },
    "an unresolved key": { copy: { isUnresolved: true } },
    "another table": { copy: { tableID: 2n } },
    "an erasure": { copy: { context: createdLater } },
  };
  for (const [name, { edit, copy, age = 0 }] of Object.entries(cases)) {
    const { device } = behindCopy(edit), [{ value }] = device.tabs[0].undelivered();
    Object.assign(device.copy, copy);
    device.connect(device.node);
    device.wait(age);
    assert.deepEqual(device.push()?.value, value, name);
  }
});

test("a refused fold is taken apart, unless an attempt may have counted", () => {
  for (const isLost of [false, true]) {
    const { device, entry } = behindCopy();
    device.save(entry, { tab: 1 });
    if (isLost) device.push();
    device.push();
    device.save();
    device.answer({ reason: "invalid_value" });
    const writes = device.tabs[1].undelivered().map(({ state, value }) => `${state} ${editsOf(value)}`);
    const refused = isLost ? ["blocked e1,e2,e3"] : ["waiting e1", "waiting e1,e3"];
    assert.deepEqual(writes, [...refused, "waiting e1,e2,e3,e4"]);
    device.drain();
  }
});

test("an edit of a fold that was taken apart awaits all that went into it", () => {
  const { device, entry } = behindCopy(), { nodes } = device.cluster;
  device.save(entry, { tab: 1 });
  device.push();
  const folded = device.read();
  device.answer({ reason: "invalid_value" });
  device.save(folded);
  assert.deepEqual(device.tabs[0].last(idOf(KEY)).awaited, [{ position: 1 }, { position: 2 }]);
  device.connect(nodes[1]);
  device.sync();
  assert.equal(device.push(), undefined, "this node lacks e2");
  device.drain();
});

test("a restored profile does not repeat the writes that its original may have folded", () => {
  const { device, entry } = behindCopy();
  device.wait(3000);
  device.save(entry, { tab: 1 });
  device.wait(3000);
  device.save();
  device.wait(5000);
  device.save(entry, { tab: 1 });
  device.push();
  device.answer({ reason: "diverged" });
  const reasons = device.tabs[0].undelivered().map(({ reason }) => reason);
  assert.deepEqual(reasons, ["diverged", "diverged", "diverged", undefined]);
});

test("a handler folds only if it discards nothing", async () => {
  const json = await loadHandler("json-merge"), text = await loadHandler("text-merge");
  const fold = (handler, rules, ...values) => {
    const [seen, shown, value] = values.map((one) => handler === json ? encode({ "a/b": one }) : Buffer.from(one));
    return handler.fold({ key: "k", shown, value, seen, config: JSON.stringify(rules) })?.overlaps;
  };
  assert.deepEqual(fold(json, { "/*": "sum" }, 1, 2, 3), []);
  assert.deepEqual(fold(json, { "/*": "prose" }, "cat", "cats", "catch"), ["/a~1b"]);
  assert.equal(fold(text, { "": "prose" }, "cat", "cats", "catch").length, 1);
  for (const losing of [
    [json, {}, 1, 2, 3],
    [json, { "/*": "prose", "/a~1b": "text" }, "cat", "cats", "catch"],
    [json, { "/*": ["prose", "manual"] }, "cat", "cats", "catch"],
    [json, { "/*": "prose" }, "cat", "cats", null],
    [text, {}, "cat", "cats", "catch"],
    [text, { "": "prose" }, "cat", "cats", "\x01cat"],
  ]) assert.equal(fold(...losing), undefined, JSON.stringify(losing.slice(1)));
});

test("a user's handler folds only if its result does not depend on the order of the sides", async () => {
  const module = gunzipSync(readFileSync("plugins/examples/profile/profile.wasm.gz"));
  const profile = await loadHandler("profile", { module });
  const editOf = (shown, value) => ({ key: "k", seen: encode({}), shown: encode(shown), value: encode(value) });
  assert.deepEqual(profile.fold(editOf({ visits: 1 }, { visits: 2, a: 1 })).value, encode({ a: 1, visits: 3 }));
  const prices = editOf({ price: 25 }, { price: 2 });
  assert.equal(profile.fold(prices), undefined);
  assert.deepEqual(profile.overwrite(prices), { value: prices.value, overlaps: [""] });

  const own = await loadHandler("own", { module: readFileSync("plugins/examples/jsonmerge/jsonmerge.wasm") });
  assert.deepEqual(own.fold(editOf({ a: 1 }, { b: 1 })).overlaps, []);
  const lww = await loadHandler("lww", { module: readFileSync("plugins/examples/newest/newest.wasm") });
  assert.equal(lww.fold(prices), undefined);
});

test("a result that contains a made-up time is shown, but not stored", async () => {
  const counter = await loadHandler("counter", { module: readFileSync("plugins/examples/pncounter/pncounter.wasm") });
  const edit = { key: "k", seen: encode(1), shown: encode(2), value: encode(3) };
  assert.match(Buffer.from(counter.merge(edit)).toString(), /@set\.0+2 /);
  assert.equal(counter.fold(edit), undefined);
  assert.equal(counter.overwrite(edit), undefined);
});
