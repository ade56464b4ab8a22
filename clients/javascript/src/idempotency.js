// Idempotency keys, which travel in a header. The Python client follows the same rules.

import { isData, toBase64, toBytes } from "./encoding.js";

/** @import { IdempotencyKey } from "./types.js" */

/** A header's value has one character for each byte. Whitespace around it is dropped. */
const HEADER_VALUE = /^[\t -~\x80-\xff]*$/;
/** Allows for the clock of another machine. */
const KEY_AGE_MARGIN_MS = 60_000;

/**
 * The idempotency key of a save.
 * @typedef {object} SaveKey
 * @property {string} text
 * @property {boolean} [isNew] This call has made it.
 * @property {number} [ageMs] No attempt was sent longer ago than this. It is absent if that is unknown.
 */

/** Avoids crypto.randomUUID, which a page served over plain HTTP does not have. */
export function newIdempotencyKey() {
  return crypto.getRandomValues(new Uint32Array(4)).join("-");
}

/**
 * Takes the caller's idempotency key for a save, or makes one.
 *
 * The clients of all languages make keys of the form "save.SECONDS.RANDOM", with the Unix time. A repetition can then
 * tell the node how far back to look, even days later and in another process.
 * @param {IdempotencyKey | null | undefined} given
 * @returns {SaveKey}
 */
export function saveKey(given) {
  const [now, text] = [Date.now(), encodeIdempotencyKey(given)];
  if (!text) return { text: `save.${Math.floor(now / 1000)}.${newIdempotencyKey()}`, isNew: true };
  const made = 1000 * Number(/^save\.(\d+)\./.exec(text)?.[1]); // NaN for a key of another form
  return made <= now ? { text, ageMs: now - made + KEY_AGE_MARGIN_MS } : { text };
}

/**
 * Returns the value of the header for a key. Encoding that value again does not change it.
 *
 * A string that is a valid header stays as it is, and so is sent in Latin-1: another encoding would let a write count
 * twice if it is repeated across an upgrade of the client. Any other string is sent in UTF-8, as Go sends it.
 * @param {IdempotencyKey | null | undefined} key
 * @returns {string | undefined}
 */
export function encodeIdempotencyKey(key) {
  if (key === undefined || key === null) return undefined;
  const data = isData(key) ? key : textOf(key);
  if (typeof data === "string" && fitsHeader(data)) return data;
  const binary = Array.from(toBytes(data), (byte) => String.fromCharCode(byte)).join("");
  return fitsHeader(binary) ? binary : `base64:${toBase64(data)}`;
}

/**
 * Refuses what would give different writes the same key.
 * @param {unknown} key
 */
function textOf(key) {
  const text = String(key);
  if (/^(NaN$|\[object )/.test(text)) throw new TypeError(`an idempotency key is a string, bytes or a number, not ${text}`);
  return text;
}

/** @param {string} text */
function fitsHeader(text) {
  return HEADER_VALUE.test(text.replace(/^[\t\n\r ]+|[\t\n\r ]+$/g, ""));
}
