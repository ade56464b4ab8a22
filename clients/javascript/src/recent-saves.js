// What a client or a store remembers of its recent saves, so that a double click counts once. It follows
// internal/recentsaves in Go.

import { toBase64 } from "./encoding.js";

/** @import { Data } from "./types.js" */

/** Within this time, every node recognizes a repetition. */
const MAX_AGE_MS = 600_000;
/** A save takes SAVE_BYTES, and two more for each character of its name. */
const MAX_BYTES = 2 << 20, SAVE_BYTES = 256;

/**
 * Returns what makes two saves the same.
 * @param {string} table
 * @param {{key: Data, context?: string, raw?: Record<string, any>}} seen
 * @param {Uint8Array} value
 * @param {unknown} ttl
 */
export function nameOfSave(table, { key, context, raw }, value, ttl) {
  return JSON.stringify([table, toBase64(key), context, raw?.read_id, ttl, value.length, ...hashOf(value)]);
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
 * RecentSaves maps the names of saves to a small note on each, and drops the oldest first.
 * @template T
 */
export class RecentSaves {
  /** @type {Map<string, {note: T, addedAt: number[]}>} */
  #saves = new Map();
  #bytes = 0;

  /** @param {string} name */
  get(name) {
    const found = this.#saves.get(name);
    if (!found) return undefined;
    // The monotonic clock stands still while a laptop sleeps, and the other one can be set back.
    const ageMs = Math.max(Date.now() - found.addedAt[0], performance.now() - found.addedAt[1]);
    return ageMs <= MAX_AGE_MS ? { note: found.note, ageMs } : undefined;
  }

  /**
   * @param {string} name
   * @param {T} note
   */
  add(name, note) {
    this.#remove(name);
    this.#saves.set(name, { note, addedAt: [Date.now(), performance.now()] });
    this.#bytes += SAVE_BYTES + 2 * name.length;
    for (const oldest of this.#saves.keys()) {
      if (this.#bytes <= MAX_BYTES) return;
      this.#remove(oldest);
    }
  }

  /**
   * Forgets a save, unless a later one has taken its name.
   * @param {string} name
   * @param {T} note
   */
  forget(name, note) {
    if (this.#saves.get(name)?.note === note) this.#remove(name);
  }

  /** @param {string} name */
  #remove(name) {
    if (this.#saves.delete(name)) this.#bytes -= SAVE_BYTES + 2 * name.length;
  }
}
