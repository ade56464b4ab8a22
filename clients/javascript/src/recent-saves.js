// What a client or a store remembers of its recent saves, so that a double click counts once. It follows
// internal/model/recentsaves in Go.

import { toBase64 } from "./encoding.js";

/** @import { Data } from "./types.js" */
/** @typedef {{entry: string, edit: string}} SaveName */

/** Within this time, every node recognizes a repetition. */
const MAX_AGE_MS = 600_000;
/** A save takes SAVE_BYTES, and two more for each character of its entry's name. */
const MAX_BYTES = 2 << 20, SAVE_BYTES = 256;

/**
 * Returns what makes two saves the same.
 * @param {string} table
 * @param {{key: Data, context?: string, raw?: Record<string, any>, pending?: boolean, value?: Uint8Array | null}} seen
 * @param {Uint8Array} value
 * @param {unknown} ttl
 * @returns {SaveName}
 */
export function nameOfSave(table, { key, context, raw, pending, value: base }, value, ttl) {
  const entry = JSON.stringify([table, toBase64(key), context, raw?.read_id]);
  // The entries of a live view have no read ID, and a waiting write may have had several values with one context.
  const ofBase = !raw?.read_id && pending && base ? hashOf(base) : [];
  return { entry, edit: JSON.stringify([ttl, value.length, ...hashOf(value), ...ofBase]) };
}

/**
 * Returns 64 bits that tell the edits of one entry apart. SHA-256 would be asynchronous, and so reorder saves.
 * @param {Uint8Array} bytes
 */
function hashOf(bytes) {
  let first = 0, second = 0;
  for (let i = 0; i < bytes.length; i++) {
    first = Math.imul(first ^ bytes[i], 0x9e3779b1);
    first ^= first >>> 15;
    second = Math.imul(second + bytes[i] + 1, 0x85ebca77);
    second ^= second >>> 13;
  }
  return [first, second];
}

/**
 * RecentSaves has a small note on the last save of each entry, and drops the oldest first. Earlier saves do not count,
 * since a person who saves red, blue and red again means red.
 * @template T
 */
export class RecentSaves {
  /** @type {Map<string, {edit: string, note: T, addedAt: number[]}>} */
  #saves = new Map();
  #bytes = 0;

  /** @param {SaveName} name */
  get({ entry, edit }) {
    const found = this.#saves.get(entry);
    if (found?.edit !== edit) return undefined;
    // The monotonic clock stands still while a laptop sleeps, and the other one can be set back.
    const ageMs = Math.max(Date.now() - found.addedAt[0], performance.now() - found.addedAt[1]);
    return ageMs <= MAX_AGE_MS ? { note: found.note, ageMs } : undefined;
  }

  /**
   * @param {SaveName} name
   * @param {T} note
   */
  add({ entry, edit }, note) {
    this.#remove(entry);
    this.#saves.set(entry, { edit, note, addedAt: [Date.now(), performance.now()] });
    this.#bytes += SAVE_BYTES + 2 * entry.length;
    for (const oldest of this.#saves.keys()) {
      if (this.#bytes <= MAX_BYTES) return;
      this.#remove(oldest);
    }
  }

  /**
   * Forgets a save, unless a later one has taken its name.
   * @param {SaveName} name
   * @param {T} note
   */
  forget({ entry }, note) {
    if (this.#saves.get(entry)?.note === note) this.#remove(entry);
  }

  /** @param {string} entry */
  #remove(entry) {
    if (this.#saves.delete(entry)) this.#bytes -= SAVE_BYTES + 2 * entry.length;
  }
}
