// Entries and their siblings, decoded from the JSON of the HTTP API.

import { bytesField, toText, withoutByteOrderMark } from "./encoding.js";
import { ConflictError, KvnodeError } from "./errors.js";

/** @import { Author, Data, EntryState, Page, StoredEntry, Written } from "./types.js" */

/** @typedef {Map<object, Uint8Array>} Encoded The values of some objects of the JSON, whose bytes are not copied. */

/**
 * StoredValue is what an entry, a sibling and a conflict have in common.
 * @template [D=any] The type of doc, which is not checked.
 */
export class StoredValue {
  /**
   * @param {Record<string, any>} json
   * @param {Encoded} [encoded]
   */
  constructor(json, encoded) {
    /** False for an absent key and for a delete. */
    this.exists = !json.absent && !json.deleted;
    /** @type {Uint8Array | null} Null if there is no value, or if the node left it out. */
    this.value = this.exists ? encoded?.get(json) ?? bytesField(json, "value") : null;
    /** @type {{hash: string, size: number, type?: string} | undefined} Describes a value of a content table. */
    this.content = json.content;
    /** @type {"string" | "counter" | "hash" | "set" | undefined} Only in a Redis table. */
    this.type = json.type;
    /** @type {string | undefined} The expiry time in RFC 3339. */
    this.expires = json.expires;
    /** @type {number | undefined} */
    this.ttlMs = json.ttl_ms;
    /** All fields as the node sent them. Of an entry, this is the shortest form to store as JSON. */
    this.raw = json;
  }

  /**
   * The value as json() returns it, but parsed only once, and deeply frozen. It is undefined if there is no value, or
   * if that is not JSON.
   * @returns {D | undefined}
   */
  get doc() {
    const value = this.value ? frozenDocumentOf(this) : undefined;
    Reflect.defineProperty(this, "doc", { value }); // a private field would fail behind the proxies of Vue and others
    return value;
  }

  /** Returns the value as text, or null if it does not exist. Throws if it was left out or is not UTF-8. */
  text() {
    requireValue(this);
    return this.value && toText(this.value);
  }

  /**
   * Returns text(), parsed with JSON.parse, which rounds integers beyond 2^53. It is null if the value does not exist.
   * @overload
   * @returns {any}
   */
  /**
   * Returns the same as a value of the type T, which is not checked.
   * @template T
   * @overload
   * @returns {T}
   */
  json() {
    return JSON.parse(withoutByteOrderMark(this.text() ?? "null"));
  }
}

/** @param {StoredValue} stored */
function frozenDocumentOf(stored) {
  let document;
  try {
    document = stored.json();
  } catch {
    return undefined;
  }
  // This does not recurse, since a value may nest deeper than the stack allows.
  for (const unfrozen = [document]; unfrozen.length > 0;) {
    const value = Object.freeze(unfrozen.pop());
    if (typeof value !== "object" || value === null) continue;
    for (const member of Object.values(value)) unfrozen.push(member);
  }
  return document;
}

/** Sibling is one of the concurrent versions of a key. */
export class Sibling extends StoredValue {
  /**
   * @param {Record<string, any>} json
   * @param {Encoded} [encoded]
   */
  constructor(json, encoded) {
    super(json, encoded);
    /** @type {string} Identifies the write. */
    this.dot = json.dot;
    /** @type {string} */
    this.actor = json.actor;
    /** @type {string} The time of the write in RFC 3339. */
    this.time = json.time;
    /** @type {Author | undefined} Who wrote it. Only the journal of conflicts says so. */
    this.author = json.author;
  }
}

/**
 * Entry is a key as a reader sees it.
 * @template [D=any]
 * @extends {StoredValue<D>}
 */
export class Entry extends StoredValue {
  /**
   * @param {Record<string, any>} json
   * @param {Encoded} [encoded]
   */
  constructor(json, encoded) {
    super(json, encoded);
    restoreSoleValue(json);
    /** @type {Data} A string, unless the key is not UTF-8. */
    this.key = json.key ?? bytesField(json, "key");
    /** @type {Uint8Array[]} The values of a key of a bag. */
    this.values = (json.values ?? []).map((/** @type {object} */ item) => bytesField(item, "value"));
    /** @type {string} The causal context, for a write that is based on this read. */
    this.context = json.context ?? "";
    /** @type {EntryState | undefined} How the value was determined. */
    this.state = json.state;
    /** @type {string | undefined} Why the handler has not resolved the siblings. */
    this.reason = json.reason;
    /** @type {string | undefined} The ID of the conflict, which Client.resolve and `kvnode conflict` take. */
    this.conflict = json.conflict;
    /** @type {string[]} The places where the handler had to choose between changes: JSON Pointers or line numbers. */
    this.overlaps = json.overlaps ?? [];
    /** @type {number} The number of overlaps, which is greater than the length of `overlaps` if that list was cut. */
    this.numOverlaps = json.num_overlaps ?? 0;
    /** True for the result of a save if the key has been deleted meanwhile, and stays deleted. */
    this.keyDeleted = json.key_deleted === true;
    /** True if a device shows its own put or delete, which the cluster may not have yet. */
    this.pending = json.pending === true;
    /** False if a device lacks the key, but its copy is not current. The key may then exist in the cluster. */
    this.loaded = json.loaded !== false;
    /** @type {Sibling[]} More than one means a conflict. */
    this.siblings = (json.siblings ?? []).map((/** @type {object} */ item) => new Sibling(item, encoded));
    /** The common ancestor of the siblings, if it is known. */
    this.base = json.base ? new Sibling(json.base, encoded) : undefined;
  }

  /**
   * Restores an entry, or its `raw`, that has been through JSON.stringify and JSON.parse. Given an Entry, it returns
   * a copy with the value that was read.
   * @param {Entry | StoredEntry} stored
   */
  static from(stored) {
    const json = /** @type {Record<string, any>} */ (stored)?.raw ?? stored;
    const isEntry = typeof (json?.key ?? json?.key_base64) === "string" && typeof (json.value ?? "") === "string";
    if (!isEntry) throw new TypeError("expected an entry, as get returns it even for an absent key, or its field raw");
    // A server checks the key of an entry that a browser has sent, so that must be the key that is written.
    if (typeof stored.key === "string" && stored.key !== json.key) throw new TypeError("the entry's key has been changed");
    return new Entry(json);
  }
}

/**
 * Returns the entry of a new read. Its `raw` gets a random `read_id`, by which `save` tells two people's forms from a
 * double click.
 * @param {Record<string, any>} json
 */
export function entryOfRead(json) {
  return new Entry({ ...json, read_id: newReadID() });
}

export function newReadID() {
  return Math.random().toString(36).slice(2);
}

/**
 * Gives an entry's only sibling the value that the node has sent only once.
 * @param {Record<string, any>} json
 */
function restoreSoleValue(json) {
  const sibling = json.siblings?.[0];
  if (!sibling?.same_value) return;
  delete sibling.same_value;
  const name = "value" in json ? "value" : "value_base64";
  sibling[name] = json[name];
}

/**
 * Keeps a value that was left out from being mistaken for an absent one.
 * @param {StoredValue} stored
 */
export function requireValue(stored) {
  if (!stored.exists || stored.value) return;
  if (stored.content) throw new KvnodeError("value_too_large", "the node left the value out: use getStream");
  throw new KvnodeError("unsupported", "there is no single value: it was left out, or the table is a bag");
}

/**
 * Reports whether the entry's value is only its newest sibling, and a later read would show the same.
 * @param {Entry} entry
 */
export function isUnresolved(entry) {
  return ["kept", "failed", "quarantined", "disabled"].includes(entry.state ?? "");
}

/** @param {Entry} entry */
export function unresolvedError({ state, reason, conflict }) {
  const cause = reason ? `${state}: ${reason}` : state;
  let advice = `choose a value with 'kvnode conflict resolve ${conflict}'`;
  if (state === "quarantined") advice = `activate a corrected plugin, or ${advice}`;
  if (state === "disabled") advice = "enable the table's handler with 'kvnode plugin rollback'";
  const message = `the key is unresolved (${cause}), so nothing was written: ${advice}`;
  return new ConflictError("conflict", message, { details: { state, reason, conflict } });
}

/**
 * @param {{entries: object[], next?: string}} json
 * @returns {Page}
 */
export function decodePage({ entries, next }) {
  return { entries: entries.map(entryOfRead), next };
}

/**
 * @param {Record<string, any>} json
 * @returns {Written}
 */
export function decodeWritten(json) {
  return { context: json.entries[0]?.context ?? "", acked: json.acked, pending: json.pending === true };
}
