// The entries of a range of keys, kept up to date while anybody subscribes.

import { requireValues } from "../options.js";
import { makeOpaque } from "../opaque.js";
import { END } from "./database.js";
import { entryOf } from "./entries.js";
import { covers, isCopied } from "./prefixes.js";
import { SortedEntries } from "./sorted-entries.js";
import { idOf, toKey } from "./wire.js";

/** @import { Entry } from "../entry.js" */
/** @import { Changed, Database, Step } from "./database.js" */
/** @import { Use } from "./entries.js" */
/** @import { Range } from "./types.js" */
/** @import { Key } from "./wire.js" */

/** @typedef {{from: Key, to: Key, reverse: boolean, limit?: number}} Bounds */

const MAX_TIMER_MS = 2 ** 30, RETRY_MS = 1000;
/** @type {Entry[]} */
const NO_ENTRIES = [];

/**
 * @param {Range} range
 * @returns {Bounds}
 */
export function boundsOf(range) {
  requireValues(range, ["key", "prefix"]);
  const { key, prefix = "", from = "", to, reverse = false, limit, ...rest } = range;
  for (const name of Object.keys(rest)) throw new TypeError(`unknown option ${name}: a range has key, prefix, from, to, reverse and limit`);
  const starts = [prefix, from, key ?? ""].map(toKey).sort();
  const ends = [toKey(prefix) + END, to === undefined ? END : toKey(to), key === undefined ? END : `${toKey(key)}\0`].sort();
  return { from: starts[2], to: ends[0], reverse, limit };
}

/**
 * Returns the entries of a range, up to at least its limit, or those of some keys in it. They include absent ones.
 * @param {Step} step
 * @param {string} table
 * @param {Bounds} bounds
 * @param {{only?: Changed, use?: Use}} [options]
 */
export async function readRange(step, table, bounds, { only, use } = {}) {
  const prefix = idOf({ table, key: "" }), { from, to } = bounds, limit = countOf(bounds);
  const range = { ...bounds, from: prefix + from, to: prefix + to };
  if (only) return readKeys(step, table, [...only].filter((id) => id >= range.from && id < range.to), use);
  const entries = await readWritten(step, table, range, use);
  if (!hasCopy(step, table)) return entries;
  let count = 0;
  for await (const page of step.pages(`r${prefix}`, { ...bounds, limit })) {
    for (const row of page) {
      const entry = entries.get(row.key) ?? entryOf(step, table, row.key, row, use);
      entries.set(row.key, entry);
      if (entry.exists) count++;
      if (count >= limit) return entries;
    }
  }
  return entries;
}

/**
 * Returns the entries of the keys that have pending writes, up to at least a limit of existing ones.
 * @type {(step: Step, table: string, rangeOfIDs: Bounds, use?: Use) => Promise<Map<Key, Entry>>}
 */
async function readWritten(step, table, rangeOfIDs, use) {
  const wanted = countOf(rangeOfIDs);
  for (let limit = wanted; ; limit *= 2) { // some of the writes may be deletes
    const entries = await readKeys(step, table, step.queue.ids.range({ ...rangeOfIDs, limit }), use);
    if (entries.size < limit || [...entries.values()].filter(({ exists }) => exists).length >= wanted) return entries;
  }
}

/** @type {(step: Step, table: string, ids: string[], use?: Use) => Promise<Map<Key, Entry>>} */
async function readKeys(step, table, ids, use) {
  const prefix = idOf({ table, key: "" }), keys = ids.map((id) => id.slice(prefix.length));
  const rows = hasCopy(step, table) ? await Promise.all(keys.map((key) => step.row(table, key))) : [];
  return new Map(keys.map((key, i) => [key, entryOf(step, table, key, rows[i], use)]));
}

/**
 * The rows of an unfinished copy must not be shown.
 * @type {(step: Step, table: string) => boolean}
 */
function hasCopy({ meta }, table) {
  return Boolean(meta.tables.get(table)?.copy);
}

/**
 * Returns how many entries are enough for a range.
 * @param {Bounds} bounds
 */
function countOf({ limit = Infinity }) {
  return limit >= 1 ? Math.floor(limit) : Infinity;
}

/**
 * @param {Map<Key, Entry>} entries
 * @param {Bounds} bounds
 */
export function inOrder(entries, { reverse, limit }) {
  const list = [...entries.keys()].sort().flatMap((key) => entries.get(key) ?? []).filter(({ exists }) => exists);
  return (reverse ? list.reverse() : list).slice(0, limit);
}

/**
 * Calls a listener. Its error is reported like any uncaught one, and disturbs no other.
 * @template T
 * @param {(value: T) => void} listener
 * @param {T} value
 */
export function notify(listener, value) {
  try {
    listener(value);
  } catch (error) {
    queueMicrotask(() => { throw error; });
  }
}

/** LiveView is a View. */
export class LiveView {
  #database;
  #table;
  #bounds;
  /** The part of the bounds up to the last entry within the limit. Changes beyond it do not matter. */
  #window;
  #hasFailed = false;
  #active;
  #use;
  /** @type {Set<{listener: (entries: Entry[]) => void, last?: Entry[]}>} */
  #subscribers = new Set();
  #entries;
  /** @type {Entry[] | undefined} */
  #snapshot;
  /** @type {Changed} What has changed since the last read. */
  #changed;
  #isQueued = false;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;

  /**
   * @param {Database} database
   * @param {string} table
   * @param {Bounds} bounds
   * @param {Set<LiveView>} active The views that have subscribers.
   * @param {Use} use
   */
  constructor(database, table, bounds, active, use) {
    this.#database = database;
    this.#table = table;
    this.#bounds = bounds;
    this.#window = bounds;
    this.#entries = new SortedEntries(bounds.reverse);
    this.#active = active;
    this.#use = use;
  }

  getSnapshot = () => this.#database.isDeleted ? NO_ENTRIES : this.#snapshot;

  /** @param {(entries: Entry[]) => void} listener */
  subscribe = (listener) => {
    const subscriber = { listener };
    if (this.#subscribers.size === 0) this.#changed = undefined;
    this.#subscribers.add(subscriber);
    this.#active.add(this);
    this.#read();
    return () => {
      this.#subscribers.delete(subscriber);
      if (this.#subscribers.size === 0) this.stop();
    };
  };

  stop() {
    this.#active.delete(this);
    clearTimeout(this.#timer);
  }

  /** Shows that the data has been deleted. */
  clear() {
    this.#entries.truncate(0);
    this.#snapshot = NO_ENTRIES;
    for (const { listener } of this.#subscribers) notify(listener, NO_ENTRIES);
  }

  /** @param {Changed} changed */
  noteChange(changed) {
    const prefix = idOf({ table: this.#table, key: "" }), { from, to } = this.#bounds;
    const own = changed && [...changed].filter((id) => id >= prefix + from && id < prefix + to);
    if (own?.length === 0) return;
    if (!own) this.#changed = undefined;
    for (const id of own ?? []) this.#changed?.add(id);
    this.#read();
  }

  /** @param {number} time By the cluster's clock. */
  #noteExpiries(time) {
    for (const key of this.#entries.expiredAt(time)) this.#changed?.add(idOf({ table: this.#table, key }));
    this.#read();
  }

  async #read() {
    if (this.#isQueued) return;
    this.#isQueued = true;
    let pause = RETRY_MS, clusterTime = 0;
    try {
      await this.#transact(async (step) => {
        const only = this.#snapshot && this.#changed;
        [this.#changed, this.#isQueued] = [new Set(), false];
        if (!covers(step.meta.prefixes, this.#bounds)) this.#forget();
        if (isCopied(step.meta, this.#table, this.#bounds)) await this.#update(step, only);
        else this.#forget();
        clusterTime = step.queue.clusterTime(step.now);
        pause = this.#entries.nextExpiry - clusterTime;
      });
      this.#hasFailed = false;
    } catch (error) {
      this.#isQueued = false;
      this.#changed = undefined;
      const isNews = !this.#hasFailed && this.#active.has(this);
      if (isNews) console.error(`kvnode: a subscription cannot read the table ${this.#table}, and keeps trying`, error);
      this.#hasFailed = true;
    }
    clearTimeout(this.#timer);
    if (!this.#active.has(this)) return;
    const delay = Math.min(Math.max(pause, 0) + 1, MAX_TIMER_MS);
    if (pause < Infinity) this.#timer = setTimeout(() => this.#noteExpiries(clusterTime + delay), delay);
    for (const subscriber of this.#subscribers) {
      if (this.#snapshot && subscriber.last !== this.#snapshot) notify(subscriber.listener, subscriber.last = this.#snapshot);
    }
  }

  /**
   * The first read has the latest changes of all tabs. A later one follows a change, and often needs no storage.
   * @param {(step: Step) => Promise<void>} work
   */
  #transact(work) {
    if (!this.#snapshot) return this.#database.transact("read", work);
    // A view with a limit may have to read further keys.
    return this.#database.peek(() => this.#snapshot && this.#window === this.#bounds ? this.#changed : undefined, work);
  }

  /** Makes the entries unknown. No listener is called, since an empty list would say that the keys were deleted. */
  #forget() {
    this.#entries.truncate(0);
    this.#snapshot = undefined;
  }

  /**
   * @param {Step} step
   * @param {Changed} only
   */
  async #update(step, only) {
    const bounds = this.#bounds, limit = countOf(bounds), last = this.#snapshot, use = this.#use;
    if (only) this.#entries.update(await readRange(step, this.#table, this.#window, { only, use }));
    const hasGap = this.#window !== bounds && this.#entries.size < limit;
    if (!only || hasGap) this.#entries.replace(await readRange(step, this.#table, bounds, { use }));
    this.#window = this.#entries.size < limit ? bounds : this.#trim(limit);
    if (bounds.limit === undefined) {
      this.#snapshot = this.#entries.snapshot();
      return;
    }
    // An entry beyond the limit may have come and gone.
    const list = this.#entries.snapshot().slice(0, bounds.limit);
    if (last?.length !== list.length || list.some((entry, i) => entry !== last[i])) this.#snapshot = list;
  }

  /**
   * Forgets the entries beyond a limit, and returns the bounds of the others.
   * @param {number} limit
   */
  #trim(limit) {
    const bounds = this.#bounds, lastKey = this.#entries.truncate(limit);
    return bounds.reverse ? { ...bounds, from: lastKey } : { ...bounds, to: `${lastKey}\0` };
  }

  static {
    makeOpaque(this);
  }
}
