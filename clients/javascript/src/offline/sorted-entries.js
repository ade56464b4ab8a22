// The entries that a view shows, in its order. A change takes a binary search, and does not visit the other entries.

import { hasSameValue } from "./entries.js";

/** @import { Entry } from "../entry.js" */
/** @import { Key } from "./wire.js" */

/** Each insertion moves the entries behind it, so beyond this many, one sort is faster. */
const MAX_INSERTIONS = 100;

export class SortedEntries {
  #isReversed;
  /** @type {Map<Key, Entry>} */
  #byKey = new Map();
  /** @type {Key[]} */
  #keys = [];
  /** @type {Entry[]} The entry of each of those keys. */
  #list = [];
  /** @type {Map<Key, number>} The expiry times of the entries that have one. */
  #expiries = new Map();
  /** @type {Entry[] | undefined} The last result of snapshot, until an entry changes. */
  #snapshot;
  /** No entry expires before this time. */
  nextExpiry = Infinity;

  /** @param {boolean} isReversed */
  constructor(isReversed) {
    this.#isReversed = isReversed;
  }

  get size() {
    return this.#keys.length;
  }

  /** Returns the same array until an entry changes. It is a copy, which the application may sort in place. */
  snapshot() {
    return this.#snapshot ??= this.#list.slice();
  }

  /**
   * Takes the entries of some keys, including absent ones. An entry that has not changed keeps its identity.
   * @param {Map<Key, Entry>} read
   */
  update(read) {
    const sortsAll = read.size > MAX_INSERTIONS;
    for (const [key, entry] of read) {
      const old = this.#byKey.get(key), kept = old && isSame(old, entry) ? old : entry;
      if (!old && !entry.exists) continue;
      this.#index(key, entry.exists ? kept : undefined);
      if (!sortsAll) this.#place(key, kept, old !== undefined);
    }
    if (sortsAll) this.#sort();
  }

  /**
   * Is update, and also removes all other keys.
   * @param {Map<Key, Entry>} read
   */
  replace(read) {
    for (const key of this.#keys) {
      if (!read.has(key)) this.#index(key, undefined);
    }
    this.#sort();
    this.update(read);
  }

  /**
   * Keeps only the first entries, and returns the key of the last of those.
   * @param {number} count
   */
  truncate(count) {
    for (const key of this.#keys.splice(count)) this.#index(key, undefined);
    this.#list.splice(count);
    return this.#keys[count - 1];
  }

  /**
   * Returns the keys that have expired at a time, which the caller must update. Until then, they do not count for
   * nextExpiry.
   * @param {number} time
   */
  expiredAt(time) {
    const expired = [];
    this.nextExpiry = Infinity;
    for (const [key, expires] of this.#expiries) {
      if (expires <= time) expired.push(key);
      else this.nextExpiry = Math.min(this.nextExpiry, expires);
    }
    return expired;
  }

  /**
   * @param {Key} key
   * @param {Entry | undefined} entry
   */
  #index(key, entry) {
    if (entry !== this.#byKey.get(key)) this.#snapshot = undefined;
    if (entry) this.#byKey.set(key, entry);
    else this.#byKey.delete(key);
    if (!entry?.expires) return void this.#expiries.delete(key);
    const expires = Date.parse(entry.expires);
    this.#expiries.set(key, expires);
    this.nextExpiry = Math.min(this.nextExpiry, expires);
  }

  /**
   * @param {Key} key
   * @param {Entry} entry
   * @param {boolean} isListed
   */
  #place(key, entry, isListed) {
    const at = this.#positionOf(key);
    if (!entry.exists) {
      this.#keys.splice(at, 1);
      this.#list.splice(at, 1);
    } else if (isListed) {
      this.#list[at] = entry;
    } else {
      this.#keys.splice(at, 0, key);
      this.#list.splice(at, 0, entry);
    }
  }

  /**
   * Returns the number of keys before a key.
   * @param {Key} key
   */
  #positionOf(key) {
    let low = 0, high = this.#keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1, other = this.#keys[middle];
      const isBefore = this.#isReversed ? other > key : other < key;
      if (isBefore) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #sort() {
    this.#keys = [...this.#byKey.keys()].sort();
    if (this.#isReversed) this.#keys.reverse();
    this.#list = this.#keys.map((key) => /** @type {Entry} */ (this.#byKey.get(key)));
  }
}

/** @type {(a: Entry, b: Entry) => boolean} */
function isSame(a, b) {
  const isSameVersion = a.context === b.context && a.state === b.state;
  return b.exists && isSameVersion && a.expires === b.expires && hasSameValue(a, b);
}
