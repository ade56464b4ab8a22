// Runs a table's handler, which is the same WebAssembly module as in the nodes. plugins/abi in
// kvnode's repository describes the frame that it gets.
//
// Unlike a node, this host does not meter the module, so an endless loop would freeze the page. The
// frame's times are 1 and 2, and its seed is 0, because only the cluster knows the real ones.
//
// A result that is only shown is corrected by the cluster, but a folded one is stored. So it must not depend on those
// made-up times. A user's handler need not report that the older change has lost, and may write a time into the value.
// It is therefore called again, with other times and the sides swapped, and the results must agree.

import { fromBase64, parseJSON, stringifyJSON, toBytes, toText } from "../encoding.js";
import { isContainer } from "./editing/pointer.js";
import { PACKED_HANDLERS } from "./generated/handlers.js";
import { areAllProse } from "./prose.js";
import { sha256Hex } from "./tasks.js";
import { deflate, isEqual } from "./wire.js";

/**
 * @typedef {object} Edit
 * @property {string | Uint8Array} key
 * @property {Uint8Array | null} shown What the key shows now. Null means absent or deleted, here and below.
 * @property {Uint8Array | null} value The edit, which counts as the newer side.
 * @property {Uint8Array | null} seen The value that was edited.
 * @property {string | Uint8Array} [config] The table's handler configuration.
 */

/**
 * @typedef {object} Handler
 * @property {(edit: Edit) => Uint8Array | null | undefined} merge Returns the merged value, or null for a delete.
 *   It returns undefined if the handler fails or keeps both sides.
 * @property {(edit: Edit) => {value: Uint8Array, overlaps: string[]} | undefined} fold Is like `merge`, but returns
 *   undefined unless the result is a value that has the changes of both sides.
 * @property {(edit: Edit) => {value: Uint8Array, overlaps: string[]} | undefined} overwrite Is like `fold`, but a
 *   change may lose at the listed overlaps.
 * @property {string} [hash] The module's SHA-256. That of a WebAssembly.Module is unknown.
 */

/**
 * Verdict has `overlaps` only for a new value, and only if the handler has listed them all.
 * @typedef {{value?: Uint8Array | null, overlaps?: string[]}} Verdict
 */

/** @typedef {(edit: Edit, metadata?: Metadata) => Verdict} Run */

/** @typedef {WebAssembly.Module | BufferSource | URL | string} ModuleSource A module, its bytes, or its URL. */

const ABI_VERSION = 1;
const HEADER_BYTES = 64;
const VERSION_BYTES = 32;
const MIN_BUFFER_BYTES = 64 << 10;
const MAX_FRAME_BYTES = 32 << 20;
const MAX_VALUE_BYTES = 8 << 20;
const MAX_OVERLAP_BYTES = 4 << 10;

/** @typedef {{times: bigint[], origins: number[], seed: number}} Metadata What a frame has besides the values. */
/** @type {Metadata} */
const USUAL_METADATA = { times: [1n, 2n], origins: [1, 2], seed: 0 };
/** @type {Metadata} Its times are years apart. */
const OTHER_METADATA = { times: [1600000000000n << 16n, 1700000000000n << 16n], origins: [3, 4], seed: 1 };

const Frame = { SIZE: 0, VERSIONS: 4, KEY: 8, CONFIG: 16, NOW: 24, SEED: 32, OUT: 40, REPLY: 48, AUX: 56, FLAGS: 60 };
const Version = { TIME: 0, ORIGIN: 8, VALUE: 16, FLAGS: 24 };
const Flag = { DELETE: 1, BASE: 1, NEW: 2 };
const Status = { SET: 1, DELETE: 2, PICK: 3 };
const Errno = { SUCCESS: 0, BAD_FILE: 8, NOT_SUPPORTED: 52 };

/**
 * Loads json-merge, text-merge, or else the given module. It rejects if there is no such module or it cannot be
 * fetched, and a later call tries again.
 * @param {string} name
 * @param {{module?: ModuleSource, onTrap?: (error: unknown) => void}} [options]
 * @returns {Promise<Handler>}
 */
export async function loadHandler(name, { module, onTrap } = {}) {
  const { compiled, hash } = await compile(module ?? await builtIn(name));
  const version = instantiate(compiled).kv_abi_version?.();
  if (version !== ABI_VERSION) throw new TypeError(`the module for ${name} is not a handler of ABI version ${ABI_VERSION}`);
  /** @type {Run} */
  const run = (edit, metadata = USUAL_METADATA) => {
    try {
      return merge(instantiate(compiled), edit, metadata); // a new instance, so that no call depends on an earlier one
    } catch (error) {
      onTrap?.(error);
      return {};
    }
  };
  /** @type {Run} */
  const runToStore = Object.hasOwn(PACKED_HANDLERS, name) ? run : (edit) => runChecked(run, edit);
  return {
    hash,
    merge: (edit) => run(edit).value,
    fold(edit) {
      const { value, overlaps } = runToStore(edit);
      if (!value || !overlaps) return undefined;
      const config = toText(toBytes(edit.config ?? ""));
      const hasBoth = overlaps.length === 0 || areAllProse(name, config, overlaps, [edit.shown, edit.value, edit.seen]);
      return hasBoth ? { value, overlaps } : undefined;
    },
    overwrite(edit) {
      const { value, overlaps } = runToStore(edit);
      return value && overlaps ? { value, overlaps } : undefined;
    },
  };
}

/**
 * Runs a user's handler. If it has silently chosen a side by its age, the whole value is an overlap. If its result
 * depends on the times themselves, there is none.
 * @param {Run} run
 * @param {Edit} edit
 * @returns {Verdict}
 */
function runChecked(run, edit) {
  const verdict = run(edit), { value, overlaps } = verdict;
  if (!value || !overlaps) return verdict;
  const agreesWith = (/** @type {Edit} */ other) => isSameDocument(value, run(other, OTHER_METADATA).value);
  if (agreesWith({ ...edit, shown: edit.value, value: edit.shown })) return verdict;
  return agreesWith(edit) ? { value, overlaps: overlaps.length > 0 ? overlaps : [""] } : {};
}

/**
 * Reports whether two results differ at most in the order of JSON members.
 * @param {Uint8Array} one
 * @param {Verdict["value"]} other
 */
function isSameDocument(one, other) {
  if (!other) return false;
  if (isEqual(one, other)) return true;
  try {
    return stringifyJSON(sortMembers(parseJSON(toText(one)))) === stringifyJSON(sortMembers(parseJSON(toText(other))));
  } catch {
    return false; // they are not JSON
  }
}

/** @type {(value: any) => unknown} */
function sortMembers(value) {
  if (Array.isArray(value)) return value.map(sortMembers);
  if (!isContainer(value)) return value;
  return Object.fromEntries(Object.keys(value).sort().map((name) => [name, sortMembers(value[name])]));
}

/** @param {string} name */
function builtIn(name) {
  if (Object.hasOwn(PACKED_HANDLERS, name)) return deflate(fromBase64(PACKED_HANDLERS[name]), DecompressionStream);
  throw new TypeError(`the handler ${name} does not ship with this package: pass its module in the option handlers`);
}

/** @param {ModuleSource} source */
async function compile(source) {
  if (source instanceof WebAssembly.Module) return { compiled: source };
  const isURL = typeof source === "string" || source instanceof URL;
  const bytes = isURL ? await download(source) : /** @type {BufferSource} */ (source);
  return { compiled: await WebAssembly.compile(bytes), hash: await sha256Hex(bytes).catch(() => undefined) };
}

/**
 * @param {URL | string} url
 * @returns {Promise<BufferSource>}
 */
async function download(url) {
  // Node.js cannot fetch a file, and an import of node:fs would make bundlers warn.
  const fs = /** @type {any} */ (globalThis).process?.getBuiltinModule?.("node:fs");
  if (fs && String(url).startsWith("file:")) return fs.promises.readFile(new URL(url));
  const response = await fetch(url);
  if (!response.ok) throw new Error(`fetch the handler ${url}: status ${response.status}`);
  return response.arrayBuffer();
}

/**
 * @param {WebAssembly.Module} module
 * @returns {Record<string, any>} The exports of an initialised instance.
 */
function instantiate(module) {
  const system = systemCalls(() => new DataView(exports.memory.buffer));
  /** @type {Record<string, Record<string, Function>>} */
  const imports = {};
  for (const { module: from, name } of WebAssembly.Module.imports(module)) {
    (imports[from] ??= {})[name] = system[name] ?? (() => Errno.BAD_FILE);
  }
  /** @type {Record<string, any>} */
  const exports = new WebAssembly.Instance(module, imports).exports;
  exports._initialize?.();
  return exports;
}

/**
 * Returns the imports that language runtimes need. As in a node, they give fixed results.
 * @param {() => DataView} memory
 * @returns {Record<string, (...args: any[]) => number>}
 */
function systemCalls(memory) {
  const succeed = () => Errno.SUCCESS;
  const trap = () => {
    throw new WebAssembly.RuntimeError("the handler has exited");
  };
  const put32 = (/** @type {number} */ address, /** @type {number} */ number) => {
    memory().setUint32(address, number, true);
    return Errno.SUCCESS;
  };
  const emptySizes = (/** @type {number} */ count, /** @type {number} */ bytes) => put32(count, 0) || put32(bytes, 0);
  const oneNanosecond = (/** @type {number} */ address) => put32(address, 1) || put32(address + 4, 0);
  let random = 1;
  return {
    log: succeed, args_get: succeed, environ_get: succeed, sched_yield: succeed,
    abort: trap, proc_exit: trap,
    args_sizes_get: emptySizes, environ_sizes_get: emptySizes,
    clock_res_get: (_clock, result) => oneNanosecond(result),
    clock_time_get: (_clock, _precision, result) => oneNanosecond(result),
    poll_oneoff: () => Errno.NOT_SUPPORTED,
    random_get(address, length) {
      for (let i = 0; i < length; i++) memory().setUint8(address + i, random = random * 48271 % 0x7fffffff);
      return Errno.SUCCESS;
    },
    fd_write(_file, vectors, count, result) {
      let written = 0;
      for (let i = 0; i < count; i++) written += memory().getUint32(vectors + 8 * i + 4, true);
      return put32(result, written);
    },
  };
}

/**
 * @param {Record<string, any>} guest
 * @param {Edit} edit
 * @param {Metadata} metadata
 * @returns {Verdict}
 */
function merge(guest, edit, metadata) {
  const frame = writeFrame(guest, edit, metadata);
  const status = guest.handle_conflict(frame);
  const header = new DataView(guest.memory.buffer, frame, HEADER_BYTES); // the call may have replaced the buffer
  if (status === Status.DELETE) return { value: null };
  if (status === Status.PICK) return { value: [edit.shown, edit.value][header.getUint32(Frame.AUX, true)] };
  if (status !== Status.SET) return {};
  const address = header.getUint32(Frame.OUT, true), length = header.getUint32(Frame.OUT + 4, true);
  if (length > MAX_VALUE_BYTES) return {};
  const value = new Uint8Array(guest.memory.buffer, length && address, length).slice();
  return { value, overlaps: readOverlaps(header) };
}

/** @param {DataView} header */
function readOverlaps(header) {
  const count = header.getUint32(Frame.AUX, true);
  const isOfOlderModule = header.getBigUint64(Frame.REPLY) === header.getBigUint64(Frame.OUT);
  if (count === 0 || isOfOlderModule) return [];
  const address = header.getUint32(Frame.REPLY, true), length = header.getUint32(Frame.REPLY + 4, true);
  const list = new Uint8Array(header.buffer).subarray(address, address + Math.min(length, MAX_OVERLAP_BYTES));
  const places = new TextDecoder().decode(list).split("\n").slice(0, -1);
  return places.length === count ? places : undefined;
}

/**
 * Writes the two versions and their base into the guest's memory, and returns the frame's address.
 * @param {Record<string, any>} guest
 * @param {Edit} edit
 * @param {Metadata} metadata
 */
function writeFrame(guest, { key, shown, value, seen, config }, { times, origins, seed }) {
  const versions = seen ? [shown, value, seen] : [shown, value];
  const recordOf = (/** @type {number} */ i) => HEADER_BYTES + VERSION_BYTES * i;
  const blobs = [{ field: Frame.KEY, bytes: toBytes(key) }];
  versions.forEach((bytes, i) => blobs.push({ field: recordOf(i) + Version.VALUE, bytes: bytes ?? new Uint8Array() }));
  if (config?.length) blobs.push({ field: Frame.CONFIG, bytes: toBytes(config) });
  const size = blobs.reduce((sum, { bytes }) => sum + aligned(bytes.length), recordOf(versions.length));

  const bufferBytes = 2 ** Math.ceil(Math.log2(Math.max(size, MIN_BUFFER_BYTES)));
  const address = size <= MAX_FRAME_BYTES ? guest.kv_alloc(bufferBytes) >>> 0 : 0;
  if (address === 0) throw new RangeError("the handler has no room for the values");
  const frame = new Uint8Array(guest.memory.buffer, address, size).fill(0);
  const view = new DataView(frame.buffer, address, size);
  const put = (/** @type {number} */ offset, /** @type {number} */ number) => view.setUint32(offset, number, true);

  put(Frame.SIZE, size);
  put(Frame.VERSIONS, 2);
  view.setBigUint64(Frame.NOW, times[1], true);
  put(Frame.SEED, seed);
  put(Frame.FLAGS, seen ? Flag.BASE : Flag.NEW);
  for (const i of [0, 1]) {
    view.setBigUint64(recordOf(i) + Version.TIME, times[i], true);
    put(recordOf(i) + Version.ORIGIN, origins[i]);
    put(recordOf(i) + Version.FLAGS, versions[i] ? 0 : Flag.DELETE);
  }
  let offset = recordOf(versions.length);
  for (const { field, bytes } of blobs) {
    frame.set(bytes, offset);
    put(field, address + offset);
    put(field + 4, bytes.length);
    offset += aligned(bytes.length);
  }
  return address;
}

/** @param {number} length */
function aligned(length) {
  return Math.ceil(length / 8) * 8;
}
