// The large values that a client keeps as the sources of patches, and the patches in a node's entries.
//
// A remembered value is never read instead of a node. The bound is the one that a node assumes for a watch; see
// internal/base/http/recent in Go.

import { bytesField, dataField, fromBase64, toBase64 } from "./encoding.js";
import { applyPatch, checksum, MIN_PATCHED_BYTES } from "./patch.js";

/** @import { Data } from "./types.js" */

const MAX_BYTES = 16 << 20;
const MIN_COUNTED_BYTES = 64 << 10;

/** Implies value-once. */
export const PREFER_PATCHES = { Prefer: "patches" };

/**
 * A value with the causal context of its read or write. Nobody changes its bytes.
 * @typedef {{context: string, value: Uint8Array}} Held
 */

/** Remembered maps a table and key to a copy of its last large value, and drops the oldest first. */
export class Remembered {
  /** @type {Map<string, Held>} */
  #values = new Map();
  #bytes = 0;

  /**
   * @param {string} table
   * @param {Data} key
   */
  get(table, key) {
    return this.#values.size > 0 ? this.#values.get(nameOf(table, key)) : undefined;
  }

  /**
   * Replaces what is remembered of a key.
   * @param {string} table
   * @param {Data} key
   * @param {string} context
   * @param {Uint8Array | null | undefined} value
   */
  put(table, key, context, value) {
    if (this.#values.size > 0) this.#remove(nameOf(table, key));
    if (!value || value.length < MIN_PATCHED_BYTES) return;
    this.#values.set(nameOf(table, key), { context, value: new Uint8Array(value) });
    this.#bytes += Math.max(value.length, MIN_COUNTED_BYTES);
    for (const oldest of this.#values.keys()) {
      if (this.#bytes <= MAX_BYTES) return;
      this.#remove(oldest);
    }
  }

  /** @param {string} name */
  #remove(name) {
    const held = this.#values.get(name);
    if (held) this.#bytes -= Math.max(held.value.length, MIN_COUNTED_BYTES);
    this.#values.delete(name);
  }
}

/** WatchedValues has the values that the node of a watch may use as sources. */
export class WatchedValues {
  #newest;
  #byKey = new Remembered();

  /** @param {Held | undefined} newest */
  constructor(newest) {
    this.#newest = newest;
  }

  /** Returns the headers of a new subscription. Its first event may be a patch against the value that they name. */
  async begin() {
    this.#byKey = new Remembered();
    return this.#newest ? offer(this.#newest) : PREFER_PATCHES;
  }

  /**
   * Expands the entry of an event, and remembers its value. After PatchError, the next subscription names none.
   * @param {Record<string, any>} json
   */
  async expand(json) {
    const key = json.key ?? bytesField(json, "key");
    const source = this.#byKey.get("", key) ?? this.#newest;
    this.#newest = undefined;
    await expandPatches(json, source);
    this.#byKey.put("", key, json.context ?? "", bytesField(json, "value"));
    this.#newest = this.#byKey.get("", key);
  }
}

/**
 * Returns the headers that offer a value as a source.
 * @param {Held} held
 * @returns {Promise<Record<string, string>>}
 */
export async function offer({ context, value }) {
  const digits = Array.from(await checksum(value), (byte) => byte.toString(16).padStart(2, "0")).join("");
  return { ...PREFER_PATCHES, "Kvnode-Have": `${digits} ${context}` };
}

/**
 * Replaces the patches in an entry with their values, and returns it. Throws PatchError if one does not fit.
 * The entry's own value is a patch against the held one, and each other against the first that is not empty.
 * @param {Record<string, any>} json
 * @param {Held | undefined} held
 */
export async function expandPatches(json, held) {
  /** @type {Record<string, any>[]} */
  const items = [json, ...json.siblings ?? [], ...json.base ? [json.base] : []];
  if (!items.some((item) => "value_patch" in item)) return json;
  /** @type {Uint8Array} */
  let first = new Uint8Array();
  for (const item of items) {
    if ("value_patch" in item) {
      const value = await applyPatch(held && item === json ? held.value : first, fromBase64(item.value_patch));
      Object.assign(item, dataField("value", value));
      delete item.value_patch;
    }
    if (first.length === 0) first = bytesField(item, "value") ?? first;
  }
  return json;
}

/**
 * @param {string} table
 * @param {Data} key
 */
function nameOf(table, key) {
  return `${toBase64(key)} ${table}`;
}
