// Runs handlers in node, so that `node --test` tests them: handlers in JavaScript from their source, others as built modules,
// with the cases of a fixtures.json or with conflicts made here.
//
//     import { test } from "node:test";
//     import handler from "./newest.js";
//     import { fixtures, judge } from "path/to/plugins/sdk/javascript/testing.mjs";
//
//     for (const c of fixtures(new URL("fixtures.json", import.meta.url))) test(c.name, () => c.check(judge(handler)));
//
// For a module in another language, load(new URL("newest.wasm", import.meta.url)) takes the place of judge(handler). Fuel,
// memory and time are not limited here; `kvnode plugin test` runs a module as a node does. For commands and queries, see functions.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { Conflict, Frame, ask, changeLister, configChecker, invoke } from "./kvnode.js";
import { childrenOf, escapeName, isContainer, isEqual } from "./json.js";
import { sandboxed } from "./sandbox.mjs";
import { writeChecker } from "./write.js";

const HEADER = 64, RECORD = 32, MOMENT = 8, BUFFER = 64 << 10;
const utf8 = new TextEncoder();
const align = (n) => (n + 7) & ~7;

// judge runs the source of a handler in JavaScript. The function that it returns takes a conflict and returns its verdict:
// {verdict, value, index, message}, and if it reported overlaps, their places and their number as {overlaps, numOverlaps}.
export function judge(handler) {
  return judgeAt(0, handler);
}

/**
 * @param {number} now what the clock shows, in Unix milliseconds
 * @param {import("./kvnode.js").Handler} handler
 */
function judgeAt(now, handler) {
  return (conflict) => {
    const address = 4096, buf = new Uint8Array(frameSize(conflict));
    encode(buf, address, conflict);
    const v = { ...sandboxed(now, () => ask(handler, new Conflict(new Frame(buf, address)))) };
    if (v.verdict === "set") v.value = typeof v.value === "string" ? utf8.encode(v.value) : v.value.slice();
    return v.overlaps ? { ...v, ...overlapsOf(v.overlaps.list, v.overlaps.count) } : v;
  };
}

/**
 * @param {string} list places, each followed by a line end, which the last may lack
 * @param {number} numOverlaps
 * @returns {{overlaps: string[], numOverlaps: number}}
 */
function overlapsOf(list, numOverlaps) {
  const places = list.split("\n");
  if (places.at(-1) === "") places.pop();
  return { overlaps: places.slice(0, numOverlaps), numOverlaps };
}

/**
 * refusal returns why a plugin refuses a handler configuration, or undefined if it accepts it.
 * @param {URL | {checkConfig: (c: Conflict) => unknown}} plugin a built module, or an imported JavaScript one
 * @param {string} config
 * @returns {string | undefined}
 */
export function refusal(plugin, config) {
  const c = conflict({ key: "", versions: [], seed: 0, config });
  if (!(plugin instanceof URL)) return judge(configChecker(plugin.checkConfig))(c).message;
  const v = resolve(new WebAssembly.Module(readFileSync(plugin)), c, "check_config");
  return v.verdict === "keep" ? undefined : (v.message ?? "");
}

// load reads a module. What it returns is what judge returns.
export function load(file) {
  const module = new WebAssembly.Module(readFileSync(file));
  return (conflict) => resolve(module, conflict);
}

/**
 * pairwise wraps what judge or load returns for a three-way handler. As on a node, more than two versions with a base, or of a new key, are then
 * merged two at a time, oldest first.
 * @param {(conflict: object) => object} handler
 * @returns {(conflict: object) => object}
 */
export function pairwise(handler) {
  return (c) => {
    if (c.versions.length === 2 || !(c.base || c.new)) return handler(c);
    let result = c.versions[0], got = { verdict: "pick", index: 0 };
    const all = { overlaps: [], numOverlaps: 0 };
    for (let i = 1; i < c.versions.length; i++) {
      const versions = [result, c.versions[i]], v = handler({ ...c, versions });
      if (v.verdict === "keep" || v.verdict === "error") return v;
      all.overlaps.push(...(v.overlaps ?? []));
      all.numOverlaps += v.numOverlaps ?? 0;
      if (v.verdict !== "pick") got = v;
      else if (v.index === 1) got = { verdict: "pick", index: i };
      const { value = new Uint8Array(), deleted = v.verdict === "delete" } = v.verdict === "pick" ? versions[v.index] : v;
      result = { ...c.versions[i], value, deleted, expires: deleted ? 0 : c.versions[i].expires };
    }
    return all.numOverlaps > 0 ? { ...got, ...all } : got;
  };
}

function resolve(module, conflict, name = "handle_conflict") {
  const { exports, frame, buf } = instantiate(module, frameSize(conflict));
  encode(buf, frame, conflict);
  return verdict(exports[name](frame), new DataView(exports.memory.buffer), frame, conflict);
}

// instantiate makes a new instance for one call, so that nothing is left of earlier ones, and allocates a frame in it.
function instantiate(module, size, now = 0) {
  const env = { abort: (message, file, line, column) => { throw new Error(`abort at line ${line} column ${column}`); } };
  env["Date.now"] = () => now;
  const { exports } = new WebAssembly.Instance(module, { env, kvnode: { log() {} } });
  exports._initialize?.();
  assert.equal(exports.kv_abi_version(), 1);
  const frame = exports.kv_alloc(Math.max(size, BUFFER));
  assert.ok(frame > 0 && frame % 8 === 0, "kv_alloc refused");
  return { exports, frame, buf: new Uint8Array(exports.memory.buffer, frame, size) };
}

const records = (c) => (c.base ? [...c.versions, c.base] : c.versions);

// A conflict's extension is what follows its version records: {flag, items}. An item is a 32-bit number, a bigint of
// 64 bits, or a Uint8Array, whose address and length are written.
const itemSize = (item) => (typeof item === "number" ? 4 : 8);
const itemsOf = (c) => c.extension?.items ?? [];

function frameSize(c) {
  const extension = itemsOf(c).reduce((n, item) => n + itemSize(item) + align(item.length ?? 0), 0);
  return extension + records(c).reduce((n, v) => n + RECORD + align(v.value.length) + (v.expires ? MOMENT : 0), HEADER + align(c.key.length) + align(c.config?.length ?? 0));
}

// frameWriter begins a frame of n records. blob appends bytes to it, and writes their address and length at an offset.
function frameWriter(buf, address, n, items = []) {
  const view = new DataView(buf.buffer, buf.byteOffset, buf.length);
  buf.fill(0);
  let itemAt = HEADER + RECORD * n, at = items.reduce((sum, item) => sum + itemSize(item), itemAt);
  const blob = (off, b) => {
    view.setUint32(off, address + at, true);
    view.setUint32(off + 4, b.length, true);
    buf.set(b, at);
    at = align(at + b.length);
  };
  for (const item of items) {
    if (typeof item === "number") view.setUint32(itemAt, item, true);
    else if (typeof item === "bigint") view.setBigUint64(itemAt, item, true);
    else blob(itemAt, item);
    itemAt += itemSize(item);
  }
  view.setUint32(0, buf.length, true);
  return { view, blob, end: () => at };
}

// encode writes the frame of the contract, which plugins/abi describes.
function encode(buf, address, c) {
  const { view, blob, end } = frameWriter(buf, address, records(c).length, itemsOf(c));
  view.setUint32(4, c.versions.length, true);
  blob(8, c.key);
  view.setBigUint64(24, BigInt(c.now ?? c.versions.at(-1)?.time ?? 0), true);
  view.setBigUint64(32, BigInt(c.seed ?? 1), true);
  view.setUint32(60, (c.base ? 1 : c.new ? 2 : 0) | (c.extension?.flag ?? 0), true);
  records(c).forEach((v, i) => {
    const off = HEADER + RECORD * i;
    view.setBigUint64(off, BigInt(v.time), true);
    view.setBigUint64(off + 8, BigInt(v.origin), true);
    blob(off + 16, v.value);
    view.setUint32(off + 24, v.deleted ? 1 : 0, true);
  });
  let at = end();
  c.versions.forEach((v, i) => {
    if (!v.expires) return;
    view.setUint32(HEADER + RECORD * i + 28, address + at, true);
    view.setBigUint64(at, BigInt(v.expires), true);
    at += MOMENT;
  });
  if (!c.config?.length) return;
  view.setUint32(16, address + at, true);
  view.setUint32(20, c.config.length, true);
  buf.set(c.config, at);
}

function verdict(status, view, frame, c) {
  const bytes = (off) => new Uint8Array(view.buffer, view.getUint32(frame + off, true), view.getUint32(frame + off + 4, true)).slice();
  if (status < 0) return { verdict: "error", message: new TextDecoder().decode(bytes(48)) };
  if (status === 1) {
    // As on a node, a reply that is the value itself is not a list of overlaps.
    const count = view.getBigUint64(frame + 40) === view.getBigUint64(frame + 48) ? 0 : view.getUint32(frame + 56, true);
    return { verdict: "set", value: bytes(40), ...(count > 0 && overlapsOf(new TextDecoder().decode(bytes(48)), count)) };
  }
  if (status === 3) {
    const index = view.getUint32(frame + 56, true);
    assert.ok(index < c.versions.length, "picked version does not exist");
    return { verdict: "pick", index };
  }
  assert.ok(status === 0 || status === 2, `unknown status ${status}`);
  return { verdict: status === 0 ? "keep" : "delete" };
}

// bytes reads a key or value: text, {base64} or {json}.
function bytes(v = "") {
  if (typeof v === "string") return utf8.encode(v);
  return "base64" in v ? new Uint8Array(Buffer.from(v.base64, "base64")) : utf8.encode(JSON.stringify(v.json));
}

const version = (v, time, origin) => ({ time, origin, deleted: false, ...v, value: bytes(v.value), expires: Number(v.expires ?? 0) });

// conflict makes one of what stands in a fixture: values are text, {base64} or {json}; missing times and origins are 1, 2, 3. Without a base it is
// not known, unless new is true: then every side has made the key anew. config is the table's handler configuration, as text.
export function conflict({ key, versions, base, new: isNew = false, seed, config, stamps = [], edit = 0 }) {
  assert.ok(!(base && isNew), "new and base: a key that is new on every side has no base, leave out one of them");
  assert.ok(![base, ...versions.filter((v) => v.deleted)].some((v) => Number(v?.expires)), "expires: a base or a deleted version has none");
  return {
    key: bytes(key), new: isNew, seed, config: bytes(config),
    versions: versions.map((v, i) => version(v, i + 1, i + 1)), base: base && version(base, 0, 0),
    ...(stamps.length > 0 && { extension: { flag: 4, items: [stamps.length, edit, ...stamps.flatMap(stampItems)] } }),
  };
}

const KINDS = ["changed", "added", "removed"];

/** @param {import("./testing.mjs").StampFixture} stamp */
function stampItems({ place, value, kind = "changed", time, earliest = time }) {
  return [place, value, KINDS.indexOf(kind), time, earliest].map(BigInt);
}

/** @type {typeof import("./testing.mjs").runListChanges} */
export function runListChanges(listChanges, { key, base, value, config }) {
  const v = judge(changeLister(listChanges))(conflict({ key, config, versions: [{ value }], base: { value: base } }));
  if (v.verdict === "error") throw new Error(v.message);
  const words = new BigUint64Array(v.value.buffer);
  const change = (_, i) => ({ place: words[3 * i], value: words[3 * i + 1], kind: KINDS[words[3 * i + 2]] });
  return Array.from({ length: words.length / 3 }, change);
}

/** @type {typeof import("./testing.mjs").runRule} */
export function runRule(handler, path, { older, newer, base, merged = newer, pointer = path, key, config }) {
  const versions = [{ value: older }, { value: newer }];
  const c = conflict({ key, config, versions, base: base && { value: base }, new: !base, seed: 0 });
  const v = judge(handler)({ ...c, extension: { flag: 8, items: [path, pointer, merged].map((b) => bytes(b)) } });
  if (v.verdict === "error" || v.verdict === "delete") throw new Error(v.message ?? "a rule cannot delete");
  const text = new TextDecoder().decode(v.value ?? c.versions[v.index]?.value ?? bytes(merged));
  return { value: JSON.parse(text), text, isOffered: v.verdict === "keep", overlaps: v.overlaps ?? [] };
}

/** @type {typeof import("./testing.mjs").runUpgrade} */
export function runUpgrade({ default: handler, shape, upgrade }, document) {
  const { value, text } = runRule(handler.withUpgrade(upgrade), "upgrade", { pointer: "", merged: document });
  return { value: { ...value, shape }, text };
}

/** @type {typeof import("./testing.mjs").runCheck} */
export function runCheck(checkWrite, { key, config, before, after, user = {}, now = Date.now(), expires }) {
  const versions = [{ value: after, deleted: after === undefined, expires, time: 0, origin: 0 }];
  const base = before === undefined ? undefined : { value: before };
  const c = conflict({ key, config, versions, base, new: !base });
  const values = [before, after].map((value) => (value === undefined ? undefined : Buffer.from(bytes(value))));
  const { changes, members } = fieldsOf(values);
  const span = (text, side) => (text ? [values[side].indexOf(text), Buffer.byteLength(text)] : [0, 0]);
  const items = [
    bytes(user.name), bytes(user.role), bytes(user.claims && { json: user.claims }),
    user.end_user ? 1 : 0, changes.length, members.length, 0,
    ...[...changes, ...members].flatMap(({ pointer, texts }) => [bytes(pointer), ...texts.flatMap(span)]),
  ];
  return judgeAt(Number(now), writeChecker(checkWrite))({ ...c, now, extension: { flag: 16, items } }).message;
}

/**
 * fieldsOf lists the changes and the members of a write as a node does, but without a limit on their number.
 * @param {(Buffer | undefined)[]} values before and after
 */
function fieldsOf(values) {
  try {
    for (const value of values.filter(Boolean)) JSON.parse(value);
  } catch {
    return { changes: [{ pointer: "", texts: values }], members: [] };
  }
  const fieldsIn = ({ pointer, texts }) => {
    const [before, after] = texts.map(childrenOf);
    const field = (name) => ({ pointer: `${pointer}/${escapeName(name)}`, texts: [before.get(name), after.get(name)] });
    return Array.from(new Set([...before.keys(), ...after.keys()]), field);
  };
  const changesIn = (field) => {
    const [before, after] = field.texts;
    if (isEqual(before, after)) return [];
    return isContainer(before) && before[0] === after?.[0] ? fieldsIn(field).flatMap(changesIn) : [field];
  };
  const root = { pointer: "", texts: values.map((value) => value?.toString().trim()) };
  return { changes: changesIn(root), members: root.texts.some((text) => text?.[0] === "[") ? [] : fieldsIn(root) };
}

// textOf decodes a file: UTF-8, or UTF-16 as Windows writes it, without its byte order mark.
function textOf(file) {
  const raw = readFileSync(file);
  const encoding = { fffe: "utf-16le", feff: "utf-16be" }[raw.toString("hex", 0, 2)] ?? "utf-8";
  return new TextDecoder(encoding, { fatal: true }).decode(raw);
}

// fixtures reads the conflicts of a file, and leaves writes and calls of functions to `kvnode plugin test`;
// check asserts that a module answers as the case wants. Times and origins above 2^53 are strings.
export function fixtures(file) {
  const cases = [JSON.parse(textOf(file))].flat().filter((c) => !c.calls && !c.write);
  return cases.map((c, i) => ({ name: c.name ?? `case ${i + 1}`, check: (module) => check(module(conflict(c)), c.want, conflict(c).versions) }));
}

// check takes a picked version for its value, or for a delete: readers see the same.
function check(got, want, versions) {
  if (got.verdict === "pick" && (want.verdict === "set" || want.verdict === "delete")) {
    const { value, deleted } = versions[got.index];
    got = deleted ? { verdict: "delete" } : { ...got, verdict: "set", value };
  }
  assert.equal(got.verdict, want.verdict, got.message);
  if (want.verdict === "pick") assert.equal(got.index, want.index);
  if (want.verdict === "error") assert.ok(got.message.includes(want.message ?? ""), got.message);
  if (want.verdict !== "set") return;
  if (want.overlaps) {
    assert.deepEqual([...(got.overlaps ?? [])].sort(), [...want.overlaps].sort());
    assert.equal(got.numOverlaps ?? 0, Math.max(want.num_overlaps ?? 0, want.overlaps.length), "the number of overlaps");
  }
  const text = new TextDecoder().decode(got.value);
  if (want.value?.json === undefined) assert.deepEqual(got.value, bytes(want.value));
  else assert.deepEqual(JSON.parse(text), want.value.json);
}

// functions returns the command and the query of a plugin, which is an imported JavaScript module or the URL of a built one. Each takes an argument,
// keys as in a fixture, and optionally {now, seed}. It returns {reply, writes} or {refused}, with text for bytes:
//
//     functions(plugin).command("take 1", [{ key: "pears", value: "3" }])   // {reply: "2", writes: [{key: "pears", value: "2"}]}
export function functions(plugin) {
  const module = plugin instanceof URL && new WebAssembly.Module(readFileSync(plugin));
  const caller = (name) => (arg, keys, { now = 0, seed = 1 } = {}) => {
    const call = { arg: bytes(arg), now, seed, keys: keys.map((k) => ({ ...k, key: bytes(k.key), value: bytes(k.value), absent: k.value === undefined })) };
    const got = module ? callModule(module, name, call) : callSource(plugin[name], call);
    assert.ok(name === "command" || !got.writes?.length, "a query changed a key, which only a command may do");
    return got;
  };
  return { command: caller("command"), query: caller("query") };
}

function callSource(run, call) {
  const address = 4096, buf = new Uint8Array(callSize(call)), view = new DataView(buf.buffer);
  encodeCall(buf, address, call);
  const out = sandboxed(Number(call.now), () => invoke(run, new Frame(buf, address)));
  return outcome(view.getInt32(56, true), view, out, call);
}

function callModule(module, name, call) {
  const { exports, frame, buf } = instantiate(module, callSize(call), Number(call.now));
  encodeCall(buf, frame, call);
  const status = exports[name](frame);
  return outcome(status, new DataView(exports.memory.buffer, frame), new Uint8Array(exports.memory.buffer), call);
}

function callSize(call) {
  return call.keys.reduce((n, k) => n + RECORD + align(k.key.length) + align(k.value.length), HEADER + align(call.arg.length));
}

// encodeCall writes the frame of a function.
function encodeCall(buf, address, call) {
  const { view, blob } = frameWriter(buf, address, call.keys.length);
  view.setUint32(4, call.keys.length, true);
  blob(16, call.arg);
  view.setBigUint64(24, BigInt(call.now), true);
  view.setBigUint64(32, BigInt(call.seed), true);
  call.keys.forEach((k, i) => {
    const off = HEADER + RECORD * i;
    blob(off, k.key);
    blob(off + 8, k.value);
    view.setUint32(off + 16, k.absent ? 1 : 0, true);
    view.setBigUint64(off + 24, BigInt(k.ttl_ms ?? 0), true);
  });
}

// outcome reads a function's answer from a view of its frame, whose addresses refer to memory.
function outcome(status, view, memory, call) {
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  const text = (off) => decoder.decode(memory.subarray(view.getUint32(off, true)).subarray(0, view.getUint32(off + 4, true)));
  if (status < 0) return { refused: text(48) };
  assert.equal(status, 0, "unknown status");
  const writes = call.keys.flatMap((k, i) => {
    const off = HEADER + RECORD * i, key = decoder.decode(k.key), action = view.getUint32(off + 20, true);
    if (action === 0) return [];
    if (action === 2) return { key, deleted: true };
    if (action === 1) return { key, value: text(off + 8) };
    assert.equal(action, 3, "unknown action");
    return { key, value: text(off + 8), ttl_ms: Number(view.getBigUint64(off + 24, true)) };
  });
  return { reply: text(48), writes };
}
