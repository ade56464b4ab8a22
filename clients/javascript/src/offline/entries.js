// What readers see of a key: a pending write, or else its row in the copy.
//
// The context of such an entry says where it was read, which is all that a later save needs. Nodes refuse it.

import { dataField, toBytes, toText } from "../encoding.js";
import { Entry, newReadID } from "../entry.js";
import { KvnodeError, StaleContextError } from "../errors.js";
import { creationOf, narrow } from "./feed-codec.js";
import { idOf, isASCII, keyBytes } from "./wire.js";

/** @import { Encoded } from "../entry.js" */
/** @import { Step } from "./database.js" */
/** @import { Row, Version } from "./feed-codec.js" */
/** @import { Copy, Origin, Seen } from "./queue/types.js" */
/** @import { Bytes, Key } from "./wire.js" */

/**
 * Use says who gets an entry.
 * @typedef {object} Use
 * @property {boolean} [isInternal] Only an editor or a provider gets it. It then has no siblings, and shares the bytes
 *   of the row or the write, so their text and their hash are known.
 * @property {boolean} [isTyped] The rules of queue/joins.js apply.
 * @property {boolean} [isRead] It gets a read ID. Those of a live view have none, since they follow the key.
 */

const CONTEXT = /^pending\.(\w+)\.(\d+)\.([\d-]*)(m?)\.(?<context>[\w-]*)(?:~(?<created>\d+))?(?:\.([\w-]+))?$/;
const MIN_REMEMBERED_BYTES = 1024;
/** @type {WeakMap<Uint8Array, Record<string, string>>} */
const valueFields = new WeakMap();

/**
 * Returns a key's entry in the copy, as the base of an edit.
 * @param {Step} step
 * @param {string} table
 * @param {Key} key
 * @returns {Promise<Copy>}
 */
export async function copyOf(step, table, key) {
  const row = unlessExpired(step, await step.row(table, key));
  const tableID = step.meta.tables.get(table)?.copy?.id ?? 0n;
  if (!row) return { tableID, value: null, context: "" };
  const { value, context, state, siblings, expires, persistent } = row;
  const isUnresolved = siblings.length > 1 && state !== "single" && state !== "resolved";
  return { tableID, value, context, isUnresolved, expires: Math.floor(expires / 1000) || undefined, ttl: persistent ? Infinity : undefined };
}

/**
 * @param {Step} step
 * @param {string} table
 * @param {Key} key
 * @param {Row | undefined} stored
 * @param {Use} [use]
 */
export function entryOf(step, table, key, stored, { isTyped, isInternal, isRead } = {}) {
  const { queue, meta, now } = step, write = queue.shown(idOf({ table, key }), isTyped);
  const newEntry = isInternal ? internalEntry : plainEntry, ofRead = isRead && { read_id: newReadID() };
  if (write) {
    const { value, origin } = queue.show(write, now), expires = timestamp(write.expires);
    return newEntry(key, value, { context: contextOf(meta.issuer, origin), pending: true, expires, ...ofRead });
  }
  const row = unlessExpired(step, stored);
  const context = contextOf(meta.issuer, { tableID: meta.tables.get(table)?.copy?.id ?? 0n, positions: [], context: row?.context });
  if (!row) return newEntry(key, null, { context, ...ofRead });
  const { state, reason, conflict, overlaps, numOverlaps, persistent, base } = row;
  const expires = timestamp(row.expires / 1000);
  if (isInternal) return internalEntry(key, row.value, { context, state, expires });
  /** @type {Encoded} */
  const encoded = new Map();
  const sibling = (/** @type {Version} */ { value, deleted, dot, time }) => {
    const [actor] = dot.split(":");
    const json = { ...value && valueField(value), deleted, dot, actor, time: timestamp(time / 1000) };
    if (value) encoded.set(json, value.slice());
    return json;
  };
  return plainEntry(key, row.value, {
    context, state, reason: reason || undefined, conflict, overlaps, num_overlaps: numOverlaps, persistent,
    expires, siblings: row.siblings.map(sibling), base: base && sibling(base), ...ofRead,
  }, encoded);
}

/**
 * Returns the entry with a writer's own value, for its next save. Two saves that cancel each other leave no write, so
 * only its read ID may tell it from an earlier entry. A repetition passes the ID of the first answer.
 * @param {Step} step
 * @param {{table: string, key: Key, value: Bytes, readID?: string}} saved
 * @param {Origin} origin
 * @param {Use} [use]
 */
export function savedEntry({ meta, queue }, saved, origin, { isInternal } = {}) {
  const last = queue.last(idOf(saved)), lost = last?.merged === null && { key_deleted: true };
  const fields = { context: contextOf(meta.issuer, origin), pending: Boolean(last), ...lost };
  if (isInternal) return internalEntry(saved.key, saved.value, fields);
  return plainEntry(saved.key, saved.value, { ...fields, read_id: saved.readID ?? newReadID() });
}

/**
 * Returns an entry for the application, which may change its bytes.
 * @param {Key} key
 * @param {Bytes} value
 * @param {Record<string, unknown>} [fields]
 * @param {Encoded} [encoded] The values of the siblings among the fields.
 */
export function plainEntry(key, value, fields, encoded = new Map()) {
  const json = jsonOf(key, value, fields);
  return new Entry(json, value ? encoded.set(json, value.slice()) : encoded);
}

/** @type {(key: Key, value: Bytes, fields: Record<string, unknown>) => Entry} */
function internalEntry(key, value, fields) {
  const json = jsonOf(key, value, fields);
  return new Entry(json, value ? new Map().set(json, value) : undefined);
}

/** @type {(key: Key, value: Bytes, fields?: Record<string, unknown>) => Record<string, unknown>} */
function jsonOf(key, value, fields) {
  const json = dataField("key", isASCII(key) ? key : keyBytes(key));
  if (!value) return Object.assign(json, { absent: true }, fields);
  return Object.assign(json, valueField(value), { state: "single" }, fields);
}

/**
 * Returns a value as a field of JSON. The value of a row or a write never changes, and is read many times.
 * @param {Uint8Array} value
 */
function valueField(value) {
  const field = valueFields.get(value) ?? dataField("value", value);
  if (value.length >= MIN_REMEMBERED_BYTES) valueFields.set(value, field);
  return field;
}

/**
 * Returns the text of a row's or a write's value, and throws if it is not UTF-8.
 * @param {Uint8Array} value
 */
export function textOfValue(value) {
  return valueField(value).value ?? toText(value);
}

/**
 * Returns the value for a write, which then need not be decoded again.
 * @param {string} text
 */
export function valueOfText(text) {
  const value = toBytes(text);
  if (value.length >= MIN_REMEMBERED_BYTES) valueFields.set(value, { value: text });
  return value;
}

/**
 * Compares the values of two entries of this store. Their texts are much faster to compare than their bytes.
 * @type {(a: Entry, b: Entry) => boolean}
 */
export function hasSameValue({ raw: a }, { raw: b }) {
  return a.value === b.value && a.value_base64 === b.value_base64;
}

/**
 * Is `text` for an entry of this store that the application has not had.
 * @param {Entry} entry
 * @returns {string | null}
 */
export function textOfEntry(entry) {
  return entry.raw.value ?? entry.text();
}

/**
 * @param {string} issuer
 * @param {Origin} origin
 */
function contextOf(issuer, { tableID, positions, isMerged, context = "", created, lastRead }) {
  const suffix = (created ? `~${created}` : "") + (lastRead ? `.${lastRead}` : "");
  return `pending.${issuer}.${tableID}.${positions.join("-")}${isMerged ? "m" : ""}.${context}${suffix}`;
}

/**
 * Returns the value and the origin of an entry that this device has issued.
 * @param {string} issuer
 * @param {Entry} entry
 * @returns {Seen}
 */
export function seenOf(issuer, { context: text, value }) {
  const [, from, tableID, positions, merged, context, created, lastRead] = CONTEXT.exec(text) ?? [];
  if (!from) throw new KvnodeError("bad_context", "the entry was not read from this store: read the key here, and pass that entry");
  // Only the database that had a pending write can tell what has become of it.
  if (positions && from !== issuer) throw new StaleContextError("stale_context", "the entry is from another device, or from deleted data: read the key again");
  const origin = { tableID: BigInt(tableID), positions: positions ? positions.split("-").map(Number) : [], isMerged: Boolean(merged) };
  return { value, origin: { ...origin, context: narrow(context), created: Number(created ?? 0), lastRead } };
}

/**
 * Returns the creation time of an entry's value, or 0. It rises when the key is erased and created again.
 * @param {Entry} entry
 */
export function creationOfEntry(entry) {
  const { context = "", created } = CONTEXT.exec(entry.context)?.groups ?? {};
  return created ? Number(created) : creationOf(context);
}

/**
 * @param {Step} step
 * @param {Row | undefined} row
 */
function unlessExpired({ queue, now }, row) {
  return row?.expires && row.expires / 1000 <= queue.clusterTime(now) ? undefined : row;
}

/** @param {number | undefined} ms */
function timestamp(ms) {
  return ms ? new Date(ms).toISOString() : undefined;
}
