// Lossless encodings of bytes and 64-bit integers in URLs and JSON.

import { toTimestamp } from "./time.js";

/** @import { Data, Params, Value } from "./types.js" */

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const BASE64_BLOCK_BYTES = 3 * 4096;

/**
 * @param {Data} data
 * @returns {Uint8Array}
 */
export function toBytes(data) {
  if (data instanceof Uint8Array) return data;
  if (typeof data !== "string") throw new TypeError(`expected a string or Uint8Array, got ${typeof data}`);
  if (!isWellFormed(data)) throw new TypeError("a string with a lone surrogate has no UTF-8 encoding");
  return encoder.encode(data);
}

/** @param {string & {isWellFormed?: () => boolean}} text Older browsers lack that method, which is much faster. */
function isWellFormed(text) {
  return text.isWellFormed?.() ?? !/\p{Surrogate}/u.test(text);
}

/**
 * Returns a string or bytes as they are, and any other value as JSON.
 * @param {Value} value
 */
export function valueBytes(value) {
  if (value === undefined || value === null) {
    throw new TypeError(`${value} is not a value: delete the key, or pass the text "null" for the JSON null`);
  }
  return toBytes(isData(value) ? value : stringifyJSON(value));
}

/**
 * @param {unknown} value
 * @returns {value is Data}
 */
export function isData(value) {
  return typeof value === "string" || value instanceof Uint8Array;
}

/** @param {Uint8Array} bytes */
export function toText(bytes) {
  return decoder.decode(bytes);
}

/**
 * A value keeps its byte order mark, so that it is written back unchanged. A parser of JSON must not get it.
 * @param {string} text
 */
export function withoutByteOrderMark(text) {
  return text.replace(/^\uFEFF/, "");
}

/**
 * @param {Uint8Array | null} a
 * @param {Uint8Array | null} b
 */
export function isEqual(a, b) {
  if (!a || !b || a === b) return a === b;
  if (a.length !== b.length) return false;
  const size = a.length, x = new DataView(a.buffer, a.byteOffset, size), y = new DataView(b.buffer, b.byteOffset, size);
  let i = 0;
  while (i + 4 <= size && x.getInt32(i, true) === y.getInt32(i, true)) i += 4;
  while (i < size && a[i] === b[i]) i++;
  return i === size;
}

/**
 * @param {Uint8Array[]} chunks
 * @returns {Uint8Array}
 */
export function concat(chunks) {
  const bytes = new Uint8Array(chunks.reduce((size, chunk) => size + chunk.length, 0));
  let offset = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, offset);
    offset += chunk.length;
  }
  return bytes;
}

/** @param {Data} data */
export function toBase64(data) {
  const bytes = toBytes(data);
  let text = "";
  for (let i = 0; i < bytes.length; i += BASE64_BLOCK_BYTES) {
    // Spreading the bytes would run an iterator over them.
    text += btoa(Reflect.apply(String.fromCharCode, null, bytes.subarray(i, i + BASE64_BLOCK_BYTES)));
  }
  return text;
}

/**
 * Returns the bytes of the field NAME or NAME_base64, or null if there is neither.
 * @param {Record<string, any>} json
 * @param {string} name
 * @returns {Uint8Array | null}
 */
export function bytesField(json, name) {
  if (name in json) return encoder.encode(json[name]);
  return `${name}_base64` in json ? fromBase64(json[`${name}_base64`]) : null;
}

/** @param {string} text */
export function fromBase64(text) {
  const binary = atob(text), bytes = new Uint8Array(binary.length);
  for (let i = 0; i < bytes.length; i++) bytes[i] = binary.charCodeAt(i);
  return bytes;
}

/**
 * Returns the field NAME, or NAME_base64 if the data is not UTF-8. It is the inverse of bytesField.
 * @param {string} name
 * @param {Data} data
 * @returns {Record<string, string>}
 */
export function dataField(name, data) {
  if (typeof data === "string") return { [name]: data };
  try {
    return { [name]: toText(data) };
  } catch {
    return { [`${name}_base64`]: toBase64(data) };
  }
}

/** @param {Data} data */
export function percentEncode(data) {
  return Array.from(toBytes(data), (byte) => {
    const char = String.fromCharCode(byte);
    return /[\w.~-]/.test(char) ? char : `%${byte.toString(16).padStart(2, "0")}`;
  }).join("");
}

/**
 * Encodes a name for a path, and refuses one that would lead to another route.
 * @param {string} name
 * @param {string} what
 */
export function pathSegment(name, what) {
  if (["", ".", ".."].includes(name)) throw new TypeError(`"${name}" is not ${what}`);
  return percentEncode(name);
}

/** @param {Params} params */
export function queryString(params = {}) {
  const pairs = definedEntries(params).map(([name, value]) =>
    `${percentEncode(name)}=${percentEncode(value instanceof Uint8Array ? value : String(value))}`);
  return pairs.length > 0 ? `?${pairs.join("&")}` : "";
}

/**
 * @param {object} object
 * @returns {[string, any][]}
 */
export function definedEntries(object) {
  return Object.entries(object).filter(([, value]) => value !== undefined);
}

/**
 * Refuses a number that may already have been rounded.
 * @param {number | bigint} number
 */
export function toInteger(number) {
  if (typeof number === "bigint" || Number.isSafeInteger(number)) return BigInt(number);
  throw new TypeError(`${number} is not a safe integer: use a bigint`);
}

/** Digits is a number that stringifyJSON writes with exactly this text. */
export class Digits {
  /** @param {string} text */
  constructor(text) {
    this.text = text;
  }
}

/**
 * Works like JSON.stringify, but writes bigints as numbers, and refuses what would silently become null or {}.
 * @param {any} value
 * @param {(object: object) => [string, unknown][]} [membersOf] With Object.entries, an undefined member is refused.
 * @returns {string}
 */
export function stringifyJSON(value, membersOf = definedEntries) {
  if (value instanceof Digits) return value.text;
  if (value instanceof Date) value = toTimestamp(value);
  else if (typeof value?.toJSON === "function" && !isData(value)) value = value.toJSON();
  if (typeof value === "bigint") return String(value);
  if (typeof value === "number" && !Number.isFinite(value)) throw new TypeError(`${value} is not a JSON number`);
  if (value === null || ["string", "number", "boolean"].includes(typeof value)) return JSON.stringify(value);
  if (Array.isArray(value)) return `[${Array.from(value, (item) => stringifyJSON(item, membersOf)).join(",")}]`;
  const kind = Object.prototype.toString.call(value).slice("[object ".length, -1);
  if (kind !== "Object") throw new TypeError(`JSON has no ${kind}: use objects, arrays, strings, numbers and booleans`);
  const members = membersOf(value).map(([name, item]) => `${JSON.stringify(name)}:${stringifyJSON(item, membersOf)}`);
  return `{${members.join(",")}}`;
}

/**
 * Works like JSON.parse, but returns an integer beyond 2^53 as a decimal string instead of rounding it.
 * @param {string} text
 */
export function parseJSON(text) {
  if (!/[:,[]\s*-?\d{16}/.test(text)) return JSON.parse(text);
  let inString = false;
  return JSON.parse(text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') inString = !inString;
    return !inString && /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${token}"` : token;
  }));
}
