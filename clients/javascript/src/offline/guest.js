// Calls one WebAssembly module of a handler. plugins/abi in kvnode's repository describes the frame that it gets.
//
// This host cannot interrupt a module. A metered one stops by itself, at the limits that handler-limits.js sets.

import { toBytes } from "../encoding.js";

/** @import { Bytes } from "./wire.js" */

/** @typedef {{times: bigint[], origins: number[], seed: number}} Metadata What a frame has besides the values. */

/**
 * @typedef {object} Conflict
 * @property {string | Uint8Array} key
 * @property {Bytes} older Null means absent or deleted, here and below.
 * @property {Bytes} newer
 * @property {Bytes} base
 * @property {string | Uint8Array} [config]
 * @property {boolean} [removalsWin]
 * @property {{rule: Uint8Array, pointer: Uint8Array, merged: Uint8Array}} [place] It is set in a call for one rule.
 */

/**
 * Output is a handler's answer. Its value is that which it has set or picked. Not all overlaps may be listed.
 * @typedef {{status: number, value?: Bytes, overlaps: string[], numOverlaps: number}} Output
 */

export const Status = { KEEP: 0, SET: 1, DELETE: 2, PICK: 3 };
export const MAX_VALUE_BYTES = 8 << 20, MAX_OVERLAP_BYTES = 4 << 10;
/** @type {Metadata} Only the cluster knows the real times. */
const USUAL_METADATA = { times: [1n, 2n], origins: [1, 2], seed: 0 };

const HEADER_BYTES = 64, VERSION_BYTES = 32, PLACE_BYTES = 24;
const MIN_BUFFER_BYTES = 64 << 10, MAX_FRAME_BYTES = 32 << 20;
const PAGE_BYTES = 64 << 10;

const Frame = { SIZE: 0, VERSIONS: 4, KEY: 8, CONFIG: 16, NOW: 24, SEED: 32, OUT: 40, REPLY: 48, AUX: 56, FLAGS: 60 };
const Version = { TIME: 0, ORIGIN: 8, VALUE: 16, FLAGS: 24 };
const Flag = { DELETE: 1, BASE: 1, NEW: 2, PLACE: 8, REMOVALS_WIN: 32 };
const Errno = { SUCCESS: 0, BAD_FILE: 8, NOT_SUPPORTED: 52 };

/** @typedef {{memory: Uint8Array, globals: [string, unknown][], random: bigint}} Snapshot */

/** Guest is one initialised instance. Its methods throw if the module traps. */
export class Guest {
  /** @type {Record<string, any>} */
  exports;
  /** The state of random_get. */
  #random = 0n;

  /**
   * @param {WebAssembly.Module} module
   * @param {Snapshot} [snapshot] It takes the place of the initialisation.
   */
  constructor(module, snapshot) {
    const system = systemCalls(() => new DataView(this.#buffer), () => this.#nextRandom());
    /** @type {Record<string, Record<string, Function>>} */
    const imports = {};
    for (const { module: from, name } of WebAssembly.Module.imports(module)) {
      (imports[from] ??= {})[name] = system[name] ?? (() => Errno.BAD_FILE);
    }
    this.exports = new WebAssembly.Instance(module, imports).exports;
    if (snapshot) this.restore(snapshot);
    else this.exports._initialize?.();
  }

  /**
   * Calls handle_conflict.
   * @param {Conflict} conflict
   * @param {Metadata} [metadata]
   * @returns {Output}
   */
  resolve(conflict, metadata = USUAL_METADATA) {
    const frame = this.#writeFrame(conflict, metadata);
    const status = this.exports.handle_conflict(frame);
    const header = new DataView(this.#buffer, frame, HEADER_BYTES); // the call may have replaced the buffer
    if (status === Status.SET) return { status, value: readOut(header), ...readOverlaps(header) };
    const sides = status === Status.PICK ? [conflict.older, conflict.newer] : [];
    return { status, value: sides[header.getUint32(Frame.AUX, true)], overlaps: [], numOverlaps: 0 };
  }

  /** Calls merge_rules, and returns the configuration of json-merge. */
  mergeRules() {
    const frame = this.#allocate(HEADER_BYTES);
    new DataView(this.#buffer).setUint32(frame + Frame.SIZE, HEADER_BYTES, true);
    if (this.exports.merge_rules(frame) !== 0) throw new TypeError("the plugin's merge_rules has failed");
    return readOut(new DataView(this.#buffer, frame, HEADER_BYTES));
  }

  /**
   * Returns the instance's state, which is complete only if the module exports all its globals.
   * @returns {Snapshot}
   */
  snapshot() {
    const globals = Object.entries(this.exports).filter(([, one]) => one instanceof WebAssembly.Global);
    const memory = new Uint8Array(this.#buffer).slice();
    return { memory, globals: globals.map(([name, { value }]) => [name, value]), random: this.#random };
  }

  /**
   * Reports whether the instance can return to a snapshot. Memory cannot shrink.
   * @param {Snapshot} snapshot
   */
  fits({ memory }) {
    return this.#buffer.byteLength <= memory.length;
  }

  /** @param {Snapshot} snapshot */
  restore({ memory, globals, random }) {
    const lackingBytes = memory.length - this.#buffer.byteLength;
    if (lackingBytes > 0) this.exports.memory.grow(lackingBytes / PAGE_BYTES);
    new Uint8Array(this.#buffer).set(memory);
    for (const [name, value] of globals) {
      const global = this.exports[name];
      if (!Object.is(global.value, value)) global.value = value; // a constant refuses even its own value
    }
    this.#random = random;
  }

  /** @returns {ArrayBuffer} */
  get #buffer() {
    return this.exports.memory.buffer;
  }

  /** Steps SplitMix64, as a node does. The order of a map in Go depends on these numbers. */
  #nextRandom() {
    this.#random = BigInt.asUintN(64, this.#random + 0x9e3779b97f4a7c15n);
    let z = this.#random;
    z = BigInt.asUintN(64, (z ^ z >> 30n) * 0xbf58476d1ce4e5b9n);
    z = BigInt.asUintN(64, (z ^ z >> 27n) * 0x94d049bb133111ebn);
    return z ^ z >> 31n;
  }

  /**
   * Returns the address of that many bytes, which are zero.
   * @param {number} size
   */
  #allocate(size) {
    const bufferBytes = 2 ** Math.ceil(Math.log2(Math.max(size, MIN_BUFFER_BYTES)));
    const address = size <= MAX_FRAME_BYTES ? this.exports.kv_alloc(bufferBytes) >>> 0 : 0;
    if (address === 0) throw new RangeError("the handler has no room for the values");
    new Uint8Array(this.#buffer, address, size).fill(0);
    return address;
  }

  /**
   * Writes a conflict into the guest's memory, and returns the frame's address.
   * @param {Conflict} conflict
   * @param {Metadata} metadata
   */
  #writeFrame(conflict, { times, origins, seed }) {
    const { older, newer, base, place } = conflict, blobs = blobsOf(conflict);
    let offset = recordOf(base ? 3 : 2) + (place ? PLACE_BYTES : 0);
    const size = blobs.reduce((sum, { bytes }) => sum + aligned(bytes.length), offset), address = this.#allocate(size);
    const frame = new Uint8Array(this.#buffer, address, size), view = new DataView(frame.buffer, address, size);
    const put = (/** @type {number} */ at, /** @type {number} */ number) => view.setUint32(at, number, true);

    put(Frame.SIZE, size);
    put(Frame.VERSIONS, 2);
    view.setBigUint64(Frame.NOW, times[1], true);
    put(Frame.SEED, seed);
    const removals = conflict.removalsWin ? Flag.REMOVALS_WIN : 0;
    put(Frame.FLAGS, (base ? Flag.BASE : Flag.NEW) | (place ? Flag.PLACE : 0) | removals);
    for (const [i, value] of [older, newer].entries()) {
      view.setBigUint64(recordOf(i) + Version.TIME, times[i], true);
      put(recordOf(i) + Version.ORIGIN, origins[i]);
      put(recordOf(i) + Version.FLAGS, value ? 0 : Flag.DELETE);
    }
    for (const { field, bytes } of blobs) {
      frame.set(bytes, offset);
      put(field, address + offset);
      put(field + 4, bytes.length);
      offset += aligned(bytes.length);
    }
    return address;
  }
}

/**
 * Returns what a frame points to, each with the offset of its pointer.
 * @param {Conflict} conflict
 */
function blobsOf({ key, older, newer, base, config, place }) {
  const versions = base ? [older, newer, base] : [older, newer];
  const ofPlace = place ? [place.rule, place.pointer, place.merged] : [];
  return [
    { field: Frame.KEY, bytes: toBytes(key) },
    ...versions.map((bytes, i) => ({ field: recordOf(i) + Version.VALUE, bytes: bytes ?? new Uint8Array() })),
    ...ofPlace.map((bytes, i) => ({ field: recordOf(versions.length) + 8 * i, bytes })),
    ...config?.length ? [{ field: Frame.CONFIG, bytes: toBytes(config) }] : [],
  ];
}

/** @param {number} index */
function recordOf(index) {
  return HEADER_BYTES + VERSION_BYTES * index;
}

/** @param {number} length */
function aligned(length) {
  return Math.ceil(length / 8) * 8;
}

/** @param {DataView} header */
function readOut(header) {
  const address = header.getUint32(Frame.OUT, true), length = header.getUint32(Frame.OUT + 4, true);
  return new Uint8Array(header.buffer, length && address, length).slice();
}

/** @param {DataView} header */
function readOverlaps(header) {
  const numOverlaps = header.getUint32(Frame.AUX, true);
  const isOfOlderModule = header.getBigUint64(Frame.REPLY) === header.getBigUint64(Frame.OUT);
  if (numOverlaps === 0 || isOfOlderModule) return { overlaps: [], numOverlaps: 0 };
  const address = header.getUint32(Frame.REPLY, true), length = header.getUint32(Frame.REPLY + 4, true);
  const list = new Uint8Array(header.buffer).subarray(address, address + Math.min(length, MAX_OVERLAP_BYTES));
  const lines = new TextDecoder().decode(list).split("\n");
  // A last line without its line end counts, unless the list may have been cut.
  if (lines.at(-1) === "" || length >= MAX_OVERLAP_BYTES) lines.pop();
  return { overlaps: lines.slice(0, numOverlaps), numOverlaps };
}

/**
 * Returns the imports that language runtimes need. As in a node, they give fixed results.
 * @param {() => DataView} memory
 * @param {() => bigint} nextRandom
 * @returns {Record<string, (...args: any[]) => number>}
 */
function systemCalls(memory, nextRandom) {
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
  return {
    log: succeed, args_get: succeed, environ_get: succeed, sched_yield: succeed,
    abort: trap, proc_exit: trap,
    args_sizes_get: emptySizes, environ_sizes_get: emptySizes,
    clock_res_get: (_clock, result) => oneNanosecond(result),
    clock_time_get: (_clock, _precision, result) => oneNanosecond(result),
    "Date.now": () => 0,
    poll_oneoff: () => Errno.NOT_SUPPORTED,
    random_get(address, length) {
      for (let i = 0, word = 0n; i < length; i++, word >>= 8n) {
        if (i % 8 === 0) word = nextRandom();
        memory().setUint8(address + i, Number(word & 255n));
      }
      return Errno.SUCCESS;
    },
    fd_write(_file, vectors, count, result) {
      let written = 0;
      for (let i = 0; i < count; i++) written += memory().getUint32(vectors + 8 * i + 4, true);
      return put32(result, written);
    },
  };
}
