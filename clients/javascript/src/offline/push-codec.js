// The messages of a push. internal/sync/feed/README.md describes them.

import { MIN_PATCHED_BYTES } from "../patch.js";
import { checksum, makePatch } from "./feed-codec.js";
import { deflate, keyBytes, need, Reader, Writer } from "./wire.js";

/** @import { Bytes, Key } from "./wire.js" */

/**
 * Pushed is a write as it travels. Times and durations are in milliseconds.
 * @typedef {object} Pushed
 * @property {string} device In hexadecimal.
 * @property {number} number
 * @property {number} mark
 * @property {string} table
 * @property {bigint} tableID
 * @property {Key} key
 * @property {string} context
 * @property {Bytes} value
 * @property {Bytes} base
 * @property {number} [encoding] What value and base contain.
 * @property {number} [ttl] Infinity for a key that must not expire.
 * @property {number} [expires]
 * @property {number} [editTime]
 * @property {number} [sendTime]
 */
/** @typedef {{outcome: number, context?: string, tableID?: bigint, reason?: string, message?: string}} Answer */

export const DELIVERED = 1, LATER = 2, BLOCKED = 3, UNEXPANDED = 4;
/** The reasons that an answer may have with DELIVERED and with LATER. */
export const NO_MAJORITY = "no_majority", RECEIPTS_FULL = "receipts_full";

const PATCHED_BASE = 1, NAMED_BASE = 2, PATCHED_VALUE = 3;
const HAS_SEND_TIME = 128;
const VERSION = 1;
const MIN_COMPRESSED_BYTES = 512;
const FOREVER_NANOS = 2n ** 63n - 1n;
const EMPTY = new Uint8Array();

/** @type {Pushed} The write to which the first of a push is relative. */
export const NO_WRITE = { device: "0".repeat(32), number: 0, mark: 0, table: "", tableID: 0n, key: "", context: "", value: null, base: null };

/** @param {Pushed[]} writes */
export async function encodePush(writes) {
  const out = new Writer();
  let last = NO_WRITE, editSeconds = 0, lastSendTime = 0;
  const time = (/** @type {number} */ ms, /** @type {number} */ since) => {
    const seconds = Math.floor(ms / 1000);
    out.signed(seconds - since).number((ms - seconds * 1000) * 1e6);
    return seconds;
  };
  out.list(writes, (write) => {
    const { device, table, tableID, value, base, ttl, editTime, expires, sendTime, encoding = 0 } = write;
    const hasDevice = device !== last.device, hasTable = table !== last.table || tableID !== last.tableID;
    out.flags(!value, !base, hasDevice, hasTable, ttl, editTime, expires, encoding || sendTime);
    if (encoding || sendTime) out.raw(Uint8Array.of(encoding | (sendTime ? HAS_SEND_TIME : 0)));
    if (hasDevice) out.fixed(BigInt(`0x${device.slice(0, 16)}`)).fixed(BigInt(`0x${device.slice(16)}`));
    if (hasTable) out.text(table).number(tableID);
    out.signed(write.number - last.number).signed(write.mark - last.mark);
    writeBase(out.text(keyBytes(write.key)).text(write.context).text(value ?? EMPTY), base ?? EMPTY, value ?? EMPTY);
    if (ttl) out.signed(ttl === Infinity ? FOREVER_NANOS : BigInt(ttl) * 1_000_000n);
    if (editTime) editSeconds = time(editTime, editSeconds);
    if (expires) time(expires, 0);
    if (sendTime) out.signed(sendTime - lastSendTime);
    lastSendTime = sendTime || lastSendTime;
    last = write;
  });
  const payload = out.finish();
  const compressed = payload.length < MIN_COMPRESSED_BYTES ? payload : await deflate(payload, CompressionStream);
  const saves = compressed.length < payload.length;
  return new Writer().number(VERSION, saves ? payload.length : 0).raw(saves ? compressed : payload).finish();
}

/**
 * Leaves out what the base shares with the value at both ends.
 * @param {Writer} out
 * @param {Uint8Array} base
 * @param {Uint8Array} value
 */
function writeBase(out, base, value) {
  const shortest = Math.min(base.length, value.length);
  let prefix = 0, suffix = 0;
  while (prefix < shortest && base[prefix] === value[prefix]) prefix++;
  while (prefix + suffix < shortest && base[base.length - 1 - suffix] === value[value.length - 1 - suffix]) suffix++;
  out.number(prefix, suffix).text(base.subarray(prefix, base.length - suffix));
}

/**
 * @param {Uint8Array} message
 * @returns {Promise<Answer[]>}
 */
export async function decodeAnswers(message) {
  const envelope = new Reader(message);
  need(envelope.byte() === VERSION);
  const from = envelope.number() ? new Reader(await deflate(envelope.take(), DecompressionStream)) : envelope;
  return from.list(() => ({ outcome: from.byte(), context: from.text(), tableID: from.id(), reason: from.text(), message: from.text() }));
}

/**
 * Returns a write in the shortest encoding that is left. At first it only names its base. If the node could not expand
 * that, the base is a patch against the value, and after that both are whole.
 * @template {Pushed} T
 * @param {T} write
 * @param {number} numUnexpanded
 * @returns {T}
 */
export function withPatches(write, numUnexpanded) {
  const { value, base } = write;
  if (!base || base.length < MIN_PATCHED_BYTES || numUnexpanded > 1) return write;
  if (numUnexpanded === 1) {
    const patch = value && makePatch(value, base);
    return patch ? { ...write, encoding: PATCHED_BASE, base: patch } : write;
  }
  const patch = value && makePatch(base, value);
  const name = new Writer().raw(checksum(base)).number(base.length).finish();
  return { ...write, encoding: patch ? PATCHED_VALUE : NAMED_BASE, value: patch ?? value, base: name };
}
