// The lists `pending` and `blocked` of the status. A change describes only the writes that it has touched, and then
// copies the array, since an earlier status must stay as it was.

import { describeUpload } from "./attachments.js";
import { plainEntry } from "./entries.js";
import { isUndelivered } from "./queue/records.js";

/** @import { Upload } from "./attachments.js" */
/** @import { Queue } from "./queue/queue.js" */
/** @import { Write } from "./queue/types.js" */
/** @import { PendingWrite } from "./types.js" */

/** @typedef {{removed: PendingWrite[], added: PendingWrite[]}} Difference */

/** A call with many more could overflow the stack. */
const MAX_ARGUMENTS = 4096;

/** PendingList follows the queue and the uploads. Each of its lists stays the same array until it changes. */
export class PendingList {
  #pending = new SortedList();
  #blocked = new SortedList();
  /** @type {Queue | undefined} */
  #queue;
  /** @type {Map<number, {write: Write, description: PendingWrite}>} By position. */
  #writes = new Map();
  /** @type {Map<string, PendingWrite>} The descriptions of the uploads, by their JSON. */
  #uploads = new Map();

  get lists() {
    return { pending: this.#pending.snapshot, blocked: this.#blocked.snapshot };
  }

  /**
   * @param {Queue} queue
   * @param {Upload[]} [uploads]
   */
  update(queue, uploads = []) {
    this.#apply(this.#updateWrites(queue));
    this.#apply(this.#updateUploads(uploads));
    return this.lists;
  }

  clear() {
    this.#apply({ removed: Array.from(this.#writes.values(), ({ description }) => description), added: [] });
    this.#writes.clear();
    this.#apply(this.#updateUploads([]));
    return this.lists;
  }

  /** @param {Queue} queue */
  #updateWrites(queue) {
    // A queue that was loaded again has touched all its writes, but knows nothing of those that are gone.
    const isReloaded = queue !== this.#queue;
    const positions = isReloaded ? [...this.#writes.keys(), ...queue.touchedPositions] : queue.touchedPositions;
    /** @type {Difference} */
    const difference = { removed: [], added: [] };
    for (const position of positions) {
      const old = this.#writes.get(position), write = queue.writes.get(position);
      if (old?.write === write) continue;
      if (old) difference.removed.push(old.description);
      this.#writes.delete(position);
      if (!write || !isUndelivered(write)) continue;
      const description = describeWrite(write);
      this.#writes.set(position, { write, description });
      difference.added.push(description);
    }
    queue.touchedPositions.clear();
    this.#queue = queue;
    return difference;
  }

  /** @param {Upload[]} uploads */
  #updateUploads(uploads) {
    const before = this.#uploads;
    this.#uploads = new Map(uploads.map((upload) => {
      const json = JSON.stringify(upload);
      return [json, before.get(json) ?? describeUpload(upload)];
    }));
    return { removed: onlyIn(before, this.#uploads), added: onlyIn(this.#uploads, before) };
  }

  /** @param {Difference} difference */
  #apply({ removed, added }) {
    const isBlocked = (/** @type {PendingWrite} */ { state }) => state === "blocked";
    this.#pending.apply({ removed, added });
    this.#blocked.apply({ removed: removed.filter(isBlocked), added: added.filter(isBlocked) });
  }
}

/** SortedList has descriptions in the order of their IDs. */
class SortedList {
  /** @type {PendingWrite[]} It is a copy, because an application may sort it in place. */
  snapshot = [];
  /** @type {PendingWrite[]} */
  #list = [];

  /**
   * Replaces the part of the list from the first change to the last.
   * @param {Difference} difference
   */
  apply({ removed, added }) {
    const ids = [...removed, ...added].map(({ id }) => id).sort((a, b) => a - b);
    if (ids.length === 0) return;
    const start = this.#countBelow(ids[0]), end = this.#countBelow(ids[ids.length - 1] + 1), gone = new Set(removed);
    const part = this.#list.slice(start, end).filter((one) => !gone.has(one)).concat(added).sort((a, b) => a.id - b.id);
    this.#list.splice(start, end - start, ...part.slice(0, MAX_ARGUMENTS));
    for (let at = MAX_ARGUMENTS; at < part.length; at += MAX_ARGUMENTS) {
      this.#list.splice(start + at, 0, ...part.slice(at, at + MAX_ARGUMENTS));
    }
    this.snapshot = this.#list.slice();
  }

  /** @param {number} id */
  #countBelow(id) {
    let low = 0;
    for (let high = this.#list.length; low < high;) {
      const middle = (low + high) >> 1;
      if (this.#list[middle].id < id) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** @type {(map: Map<string, PendingWrite>, other: Map<string, PendingWrite>) => PendingWrite[]} */
function onlyIn(map, other) {
  return [...map].flatMap(([name, description]) => other.has(name) ? [] : description);
}

/** @param {Write} write */
function describeWrite(write) {
  const { position: id, table, key, state, reason, message, unanswered } = write;
  const mayHaveCounted = unanswered > 0 || reason === "diverged";
  return /** @type {PendingWrite} */ ({
    id, table, key: plainEntry(key, null).key, state, reason, message, mayHaveCounted,
    get value() { return plainEntry(key, write.value); },
    get base() { return plainEntry(key, write.base); },
  });
}
