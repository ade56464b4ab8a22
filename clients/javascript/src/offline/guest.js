// Calls one WebAssembly module of a handler. plugins/abi in kvnode's repository describes the frame that it gets.
//
// This host cannot interrupt a module. A metered one stops by itself, at the limits that handler-limits.js sets.

import { toBytes } from "../encoding.js";
import { keyBytes } from "./wire.js";

/** @import { Field } from "./json-changes.js" */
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

/**
 * @typedef {object} CheckedWrite
 * @property {Uint8Array} key
 * @property {Bytes} before
 * @property {Bytes} after
 * @property {number} expires The expiry time that the writer has chosen, or 0. It is in Unix milliseconds, like `now`.
 * @property {number} now
 * @property {{name: string, role: string, claims: string, isEndUser: boolean}} user The claims have one character for
 *   each byte.
 * @property {string} [config]
 * @property {Field[]} changes
 * @property {Field[]} members
 */

/**
 * Layout has the size of a frame's records, and what they point to. `field` is the offset of a pointer, which the
 * length follows, unless that is fixed.
 * @typedef {{recordBytes: number, blobs: {field: number, bytes: Uint8Array, hasFixedLength?: boolean}[]}} Layout
 */

export const Status = { KEEP: 0, SET: 1, DELETE: 2, PICK: 3 };
export const MAX_VALUE_BYTES = 8 << 20, MAX_OVERLAP_BYTES = 4 << 10;
/** @type {Metadata} Only the cluster knows the real times. */
const USUAL_METADATA = { times: [1n, 2n], origins: [1, 2], seed: 0 };

const HEADER_BYTES = 64, VERSION_BYTES = 32, PLACE_BYTES = 24, WRITE_BYTES = 40, FIELD_BYTES = 24;
const MIN_BUFFER_BYTES = 64 << 10, MAX_FRAME_BYTES = 32 << 20;
const PAGE_BYTES = 64 << 10;

const Frame = { SIZE: 0, VERSIONS: 4, KEY: 8, CONFIG: 16, NOW: 24, SEED: 32, OUT: 40, REPLY: 48, AUX: 56, FLAGS: 60 };
const Version = { TIME: 0, ORIGIN: 8, VALUE: 16, FLAGS: 24, EXPIRES: 28 };
const Write = { USER: 0, ROLE: 8, CLAIMS: 16, FLAGS: 24, CHANGES: 28, MEMBERS: 32 };
const Offsets = { BEFORE: 8, AFTER: 16 };
const Flag = { DELETE: 1, END_USER: 1, BASE: 1, NEW: 2, PLACE: 8, WRITE: 16, REMOVALS_WIN: 32 };
const WALL_CLOCK = 0;
const Errno = { SUCCESS: 0, BAD_FILE: 8, NOT_SUPPORTED: 52 };

/** @typedef {{memory: Uint8Array, globals: [string, unknown][], random: bigint}} Snapshot */

/** Guest is one initialised instance. Its methods throw if the module traps. */
export class Guest {
  /** @type {Record<string, any>} */
  exports;
  /** The state of random_get. */
  #random = 0n;
  /** The wall clock in Unix milliseconds. It is 0 unless a check is running. */
  #now = 0;

  /**
   * @param {WebAssembly.Module} module
   * @param {Snapshot} [snapshot] It takes the place of the initialisation.
   */
  constructor(module, snapshot) {
    const system = systemCalls(() => new DataView(this.#buffer), () => this.#nextRandom(), () => this.#now);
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
   * Calls check_write, and returns the message of a refusal.
   * @param {CheckedWrite} write
   */
  checkWrite(write) {
    const frame = this.#writeCheckFrame(write);
    this.#now = write.now;
    try {
      if (this.exports.check_write(frame) >= 0) return undefined;
    } finally {
      this.#now = 0;
    }
    return readOut(new DataView(this.#buffer, frame, HEADER_BYTES), Frame.REPLY);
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
    const { older, newer, base, place } = conflict, recordBytes = recordOf(base ? 3 : 2) + (place ? PLACE_BYTES : 0);
    const { address, view, put } = this.#layOut({ recordBytes, blobs: blobsOf(conflict) });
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
    return address;
  }

  /** @param {CheckedWrite} write */
  #writeCheckFrame(write) {
    const { before, after, changes, members } = write, record = recordOf(before ? 2 : 1);
    const { address, view, put } = this.#layOut(layoutOfCheck(write));
    put(Frame.VERSIONS, 1);
    view.setBigUint64(Frame.NOW, BigInt(write.now), true);
    put(Frame.FLAGS, Flag.WRITE | (before ? Flag.BASE : Flag.NEW));
    put(recordOf(0) + Version.FLAGS, after ? 0 : Flag.DELETE);
    put(record + Write.FLAGS, write.user.isEndUser ? Flag.END_USER : 0);
    put(record + Write.CHANGES, changes.length);
    put(record + Write.MEMBERS, members.length);
    /** @type {(at: number, value: Field["before"]) => void} */
    const putSpan = (at, value) => {
      put(at, value?.offset ?? 0);
      put(at + 4, value?.text.length ?? 0);
    };
    for (const [i, field] of [...changes, ...members].entries()) {
      putSpan(record + WRITE_BYTES + FIELD_BYTES * i + Offsets.BEFORE, field.before);
      putSpan(record + WRITE_BYTES + FIELD_BYTES * i + Offsets.AFTER, field.after);
    }
    return address;
  }

  /**
   * Allocates a frame, and writes its size and its blobs.
   * @param {Layout} layout
   */
  #layOut(layout) {
    const size = sizeOf(layout), address = this.#allocate(size);
    const frame = new Uint8Array(this.#buffer, address, size), view = new DataView(frame.buffer, address, size);
    const put = (/** @type {number} */ at, /** @type {number} */ number) => view.setUint32(at, number, true);
    put(Frame.SIZE, size);
    let offset = layout.recordBytes;
    for (const { field, bytes, hasFixedLength } of layout.blobs) {
      frame.set(bytes, offset);
      put(field, address + offset);
      if (!hasFixedLength) put(field + 4, bytes.length);
      offset += aligned(bytes.length);
    }
    return { address, view, put };
  }
}

/** @param {CheckedWrite} write */
export function frameBytesOfCheck(write) {
  return sizeOf(layoutOfCheck(write));
}

/**
 * @param {CheckedWrite} write
 * @returns {Layout}
 */
function layoutOfCheck({ key, before, after, expires, user, config, changes, members }) {
  const versions = before ? [after, before] : [after], record = recordOf(versions.length);
  const fields = [...changes, ...members], expiry = new Uint8Array(8);
  new DataView(expiry.buffer).setBigUint64(0, BigInt(expires), true);
  const blobs = [
    { field: Frame.KEY, bytes: key },
    ...versions.map((bytes, i) => ({ field: recordOf(i) + Version.VALUE, bytes: bytes ?? new Uint8Array() })),
    { field: record + Write.USER, bytes: toBytes(user.name) },
    { field: record + Write.ROLE, bytes: toBytes(user.role) },
    { field: record + Write.CLAIMS, bytes: keyBytes(user.claims) },
    ...fields.map(({ pointer }, i) => ({ field: record + WRITE_BYTES + FIELD_BYTES * i, bytes: keyBytes(pointer) })),
    ...expires ? [{ field: recordOf(0) + Version.EXPIRES, bytes: expiry, hasFixedLength: true }] : [],
    ...config ? [{ field: Frame.CONFIG, bytes: toBytes(config) }] : [],
  ];
  return { recordBytes: record + WRITE_BYTES + FIELD_BYTES * fields.length, blobs };
}

/** @param {Layout} layout */
function sizeOf({ recordBytes, blobs }) {
  return blobs.reduce((sum, { bytes }) => sum + aligned(bytes.length), recordBytes);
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
function readOut(header, field = Frame.OUT) {
  const address = header.getUint32(field, true), length = header.getUint32(field + 4, true);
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
 * @param {() => number} now
 * @returns {Record<string, (...args: any[]) => number>}
 */
function systemCalls(memory, nextRandom, now) {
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
    clock_time_get(clock, _precision, result) {
      if (clock !== WALL_CLOCK || now() === 0) return oneNanosecond(result);
      memory().setBigUint64(result, BigInt(now()) * 1_000_000n, true);
      return Errno.SUCCESS;
    },
    "Date.now": now,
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
