// The fields of the binary messages in internal/sync/feed/README.md, and the form in which a device holds keys.

import { concat, toBytes } from "../encoding.js";
import { KvnodeError } from "../errors.js";

export { isEqual } from "../encoding.js";

/** @import { Data } from "../types.js" */

/** @typedef {string} Key One character for each byte, so that keys sort as at a node, and need not be UTF-8. */
/** @typedef {Uint8Array | null} Bytes Null stands for an absent key or a delete. */

const decoder = new TextDecoder();
/** So much is compressed or decompressed without giving way to other tasks. */
const MAX_BLOCKING_BYTES = 16 << 10;
const MAX_ARGUMENTS = 4096;

/** @param {Data} data */
export function toKey(data) {
  if (typeof data === "string" && isASCII(data)) return data;
  const bytes = toBytes(data);
  let key = "";
  for (let at = 0; at < bytes.length; at += MAX_ARGUMENTS) {
    key += Reflect.apply(String.fromCharCode, null, bytes.subarray(at, at + MAX_ARGUMENTS));
  }
  return key;
}

/**
 * Reports whether a text and its Key are the same string.
 * @param {string} text
 */
export function isASCII(text) {
  return !/[\u0080-\uffff]/.test(text);
}

/** @param {Key} key */
export function keyBytes(key) {
  const bytes = new Uint8Array(key.length);
  for (let i = 0; i < key.length; i++) bytes[i] = key.charCodeAt(i);
  return bytes;
}

/**
 * Returns the one string that names a key of a table.
 * @param {{table: string, key: Key}} named
 */
export function idOf({ table, key }) {
  return `${table}\0${key}`;
}

/**
 * @param {unknown} condition
 * @returns {asserts condition}
 */
export function need(condition) {
  if (!condition) throw new KvnodeError("bad_answer", "malformed message: check that the URL is that of a node");
}

/**
 * @param {Uint8Array} bytes
 * @param {typeof CompressionStream | typeof DecompressionStream} Stream
 * @returns {Promise<Uint8Array>}
 */
export async function deflate(bytes, Stream) {
  // In Node.js, a stream costs much more than a small block does, and waits for another thread.
  const zlib = /** @type {any} */ (globalThis).process?.getBuiltinModule?.("node:zlib");
  if (zlib && bytes.length <= MAX_BLOCKING_BYTES) {
    return new Uint8Array(Stream === CompressionStream ? zlib.deflateRawSync(bytes) : zlib.inflateRawSync(bytes));
  }
  const { readable, writable } = new Stream("deflate-raw"), writer = writable.getWriter(), parts = [];
  writer.write(/** @type {BufferSource} */ (bytes)).then(() => writer.close()).catch(() => {}); // the reader fails too
  for (let reader = readable.getReader(), part; (part = (await reader.read()).value);) parts.push(part);
  return concat(parts);
}

/** Reader decodes the fields of one message. */
export class Reader {
  #bytes;
  #at = 0;

  /** @param {Uint8Array} bytes */
  constructor(bytes) {
    this.#bytes = bytes;
  }

  /** @returns {number | undefined} */
  peek() {
    return this.#bytes[this.#at];
  }

  take(size = this.#bytes.length - this.#at) {
    this.#at += size;
    need(this.#at <= this.#bytes.length);
    return this.#bytes.subarray(this.#at - size, this.#at);
  }

  byte() {
    need(this.#at < this.#bytes.length);
    return this.#bytes[this.#at++];
  }

  flags() {
    const bits = this.byte();
    return [1, 2, 4, 8, 16, 32, 64, 128].map((bit) => (bits & bit) > 0);
  }

  /** Reads a varint, which it rounds beyond 2^53. */
  number() {
    for (let number = 0, scale = 1; ; scale *= 128) {
      const byte = this.byte();
      number += (byte & 127) * scale;
      if (byte < 128) return number;
    }
  }

  /** Reads a varint of 64 bits. */
  id() {
    for (let id = 0n, shift = 0n; ; shift += 7n) {
      const byte = this.byte();
      id |= BigInt(byte & 127) << shift;
      if (byte < 128) return id;
    }
  }

  signed() {
    const number = this.number();
    return number % 2 ? -(number + 1) / 2 : number / 2;
  }

  /** Reads a big-endian number. */
  fixed(size = 8) {
    return this.take(size).reduce((number, byte) => number << 8n | BigInt(byte), 0n);
  }

  /** Returns a copy, because IndexedDB would store the whole buffer of a part. */
  bytes() {
    return this.take(this.number()).slice();
  }

  text() {
    return decoder.decode(this.take(this.number()));
  }

  /** Returns Unix microseconds, or 0. */
  time() {
    const nanos = this.number();
    return nanos && this.signed() * 1e6 + Math.floor((nanos - 1) / 1000);
  }

  /**
   * @template T
   * @param {() => T} read
   */
  list(read) {
    const list = [];
    for (let n = this.number(); n > 0; n--) list.push(read());
    return list;
  }
}

/** Writer encodes the fields of one message. */
export class Writer {
  /** @type {Uint8Array[]} */
  #parts = [];

  /** @param {Uint8Array} bytes */
  raw(bytes) {
    this.#parts.push(bytes);
    return this;
  }

  /** @param {...unknown} flags */
  flags(...flags) {
    return this.raw(Uint8Array.of(flags.reduce((/** @type {number} */ bits, flag, i) => flag ? bits | 1 << i : bits, 0)));
  }

  /** @param {...(number | bigint)} numbers */
  number(...numbers) {
    const bytes = [];
    for (let number of numbers.map(BigInt)) {
      for (; number > 127n; number >>= 7n) bytes.push(Number(number & 127n) | 128);
      bytes.push(Number(number));
    }
    return this.raw(Uint8Array.from(bytes));
  }

  /** @param {number | bigint} number */
  signed(number) {
    return this.number(number < 0 ? ~BigInt(number) * 2n + 1n : BigInt(number) * 2n);
  }

  /** @param {bigint} number */
  fixed(number) {
    return this.raw(new Uint8Array(8).map((_, i) => Number(number >> BigInt(56 - 8 * i) & 255n)));
  }

  /** @param {Data} data */
  text(data) {
    const bytes = toBytes(data);
    return this.number(bytes.length).raw(bytes);
  }

  /**
   * @template T
   * @param {T[]} list
   * @param {(item: T) => void} write
   */
  list(list, write) {
    this.number(list.length);
    for (const item of list) write(item);
    return this;
  }

  finish() {
    return concat(this.#parts);
  }
}
