// What all tabs share, and the transactions in which they use it. The records are:
//
//   meta               the Meta below
//   q NAME             a record of the queue, as [NAME, record]
//   r TABLE \0 KEY     a row of the copy
//   l REVISION         the names of the queue's records and of the keys that one transaction has changed
//   spare, spare size  see reserve.js
//
// A tab keeps the queue in memory. Each transaction first applies the log of the others' changes, so no tab depends on a
// message having arrived.

import { KvnodeError, UnavailableError } from "../errors.js";
import { Queue } from "./queue/queue.js";
import { keepReserve, releaseReserve } from "./reserve.js";
import { now, randomHex, serial } from "./tasks.js";
import { idOf } from "./wire.js";

/** @import { Cluster, Row } from "./feed-codec.js" */
/** @import { TableState, TableUpdate } from "./follower.js" */
/** @import { Mode, Records, Storage } from "./types.js" */
/** @import { Key } from "./wire.js" */

/**
 * @typedef {object} Meta
 * @property {number} format
 * @property {string} issuer Identifies the database. One that is created again has another.
 * @property {number} revision
 * @property {number} leader Each leading tab raises it.
 * @property {string} [user] The name that a node has given for the token.
 * @property {string} [login] Identifies that user also after their issuer has been renamed.
 * @property {Cluster} [cluster]
 * @property {Map<string, TableState>} tables
 * @property {Map<string, number>} [listedAt] When a tab last listed each table, while the device was connected.
 * @property {number} syncedRound The copy has everything that its node had when this round of the queue began.
 * @property {{id: number, table: string, key: Key, places: string[]}[]} overlaps
 */
/** @typedef {Set<string> | undefined} Changed The IDs of some keys, or undefined if any may have changed. */
/** @typedef {{step?: Step, found?: Changed, isNews?: boolean, needsReserve?: boolean}} Attempt How far a transaction has got. */

const FORMAT = 1;
const MAX_LOG = 64, MAX_LOGGED_KEYS = 256;
/** Sorts after every key. */
export const END = "\u0100";

/** Step is one transaction. */
export class Step {
  now = now();
  /** @type {Changed} */
  changed = new Set();
  /** It stores an edit or rows of the copy, which must leave room to deliver the pending writes. */
  addsData = false;
  #records;

  /**
   * @param {Records} records
   * @param {Meta} meta
   * @param {Queue} queue
   */
  constructor(records, meta, queue) {
    this.#records = records;
    this.meta = meta;
    this.queue = queue;
  }

  /**
   * @param {string} table
   * @param {Key} key
   * @returns {Promise<Row | undefined>}
   */
  row(table, key) {
    return this.#records.get(`r${idOf({ table, key })}`);
  }

  /**
   * @param {string} table
   * @param {{from?: Key, to?: Key, limit?: number}} [range]
   * @returns {Promise<Row[]>}
   */
  async rows(table, { from = "", to = END, limit } = {}) {
    return from < to ? this.#records.range(`r${idOf({ table, key: from })}`, `r${idOf({ table, key: to })}`, limit) : [];
  }

  /** @param {TableUpdate} update */
  updateTable({ table, copy, refusal, isNew, rows }) {
    const prefix = idOf({ table, key: "" });
    if (isNew) {
      this.#records.delete(`r${prefix}`, `r${prefix}${END}`);
      this.changed = undefined;
    }
    this.addsData ||= rows.size > 0;
    for (const [key, row] of rows) {
      if (row) this.#records.put(`r${prefix}${key}`, row);
      else if (!isNew) this.#records.delete(`r${prefix}${key}`);
      this.changed?.add(prefix + key);
    }
    this.meta.tables.set(table, { copy, refusal });
  }

  /** Deletes all records. */
  clear() {
    this.#records.delete("", END);
    this.meta.issuer = "";
  }
}

/** Database is one tab's access to the storage. Between transactions, `meta` and `queue` are as they were stored. */
export class Database {
  /** @type {(changed: Changed, isOwn: boolean) => void} Is called after a transaction that has made or found changes. */
  onChange = () => {};
  /** @type {() => void} Is called when the data is gone. */
  onLost = () => {};

  #storage;
  #maxBytes;
  #inTurn = serial();
  /** That of the queue in memory, or -Infinity if that must be loaded again. */
  #revision = -Infinity;

  /**
   * @param {Storage} storage
   * @param {number} maxBytes
   */
  static async open(storage, maxBytes) {
    /** @type {Meta} */
    const meta = await storage.transact("write", async (records) => {
      const stored = await records.get("meta");
      const created = { format: FORMAT, issuer: randomHex(8), revision: 0, leader: 0, tables: new Map(), syncedRound: 0, overlaps: [] };
      if (!stored) records.put("meta", created);
      return stored ?? created;
    });
    return new Database(storage, maxBytes, meta);
  }

  /**
   * @param {Storage} storage
   * @param {number} maxBytes
   * @param {Meta} meta
   */
  constructor(storage, maxBytes, meta) {
    this.#storage = storage;
    this.#maxBytes = maxBytes;
    this.meta = meta;
    this.queue = this.#newQueue();
  }

  /**
   * Runs a function in a transaction, after this tab's earlier ones. It may await only the step, and runs again if
   * the storage was full.
   * @template T
   * @param {Mode} mode
   * @param {(step: Step) => T | Promise<T>} work
   * @returns {Promise<T>}
   */
  transact(mode, work) {
    return this.#inTurn(async () => {
      /** @type {Attempt} */
      const first = {};
      try {
        return await this.#attempt(mode, work, first);
      } catch (error) {
        if (!isStorageFull(error) || first.needsReserve) throw error;
        await this.#storage.transact("delete", releaseReserve);
        return this.#attempt(mode, work, {});
      }
    });
  }

  /**
   * @template T
   * @param {Mode} mode
   * @param {(step: Step) => T | Promise<T>} work
   * @param {Attempt} seen
   * @returns {Promise<T>}
   */
  async #attempt(mode, work, seen) {
    const run = async (/** @type {Records} */ records) => {
      const meta = this.#check(await records.get("meta"));
      seen.isNews = meta.revision !== this.#revision;
      seen.found = await this.#catchUp(records, meta.revision);
      if (seen.isNews) this.meta = structuredClone(meta); // the work may change it, and then fail
      const step = seen.step = new Step(records, meta, this.queue), result = await work(step);
      const undelivered = step.addsData ? step.queue.undelivered() : [];
      seen.needsReserve = undelivered.length > 0;
      if (seen.needsReserve) await keepReserve(records, undelivered);
      if (mode !== "read" && meta.issuer) store(records, step);
      return result;
    };
    try {
      const result = await this.#storage.transact(mode, run);
      const { meta, changed } = /** @type {Step} */ (seen.step);
      [this.meta, this.#revision] = [meta, meta.revision];
      this.queue.changes.clear();
      if (seen.isNews || mode !== "read") this.onChange(seen.found && changed && new Set([...seen.found, ...changed]), mode !== "read");
      return result;
    } catch (error) {
      if (this.queue.changes.size > 0 || !seen.step) this.#revision = -Infinity;
      else if (seen.isNews) this.onChange(seen.found, false);
      throw this.#explain(error);
    }
  }

  /** Waits for the transactions that have been asked for. */
  async idle() {
    await this.#inTurn(() => {});
  }

  /** @param {Meta | undefined} meta */
  #check(meta) {
    if (meta?.issuer !== this.meta.issuer) throw new DOMException("", "InvalidStateError");
    if (meta.format > FORMAT) throw new KvnodeError("unsupported", "a later release of kvnode has stored the data: load the page again");
    return meta;
  }

  /**
   * @param {Records} records
   * @param {number} revision
   * @returns {Promise<Changed>}
   */
  async #catchUp(records, revision) {
    const missed = revision - this.#revision;
    /** @type {Changed} */
    let changed = new Set();
    if (missed > MAX_LOG) {
      const stored = await records.range("q", "r"); // first, since sync() may look at the queue meanwhile
      this.queue = this.#newQueue();
      for (const [name, record] of stored) this.queue.load(name, record);
      changed = undefined;
    } else if (missed > 0) {
      /** @type {{names: string[], keys?: string[]}[]} */
      const log = await records.range(logName(this.#revision + 1), logName(revision + 1));
      const names = [...new Set(log.flatMap((entry) => entry.names))].sort();
      const loaded = await Promise.all(names.map((name) => records.get(`q${name}`)));
      names.forEach((name, i) => this.queue.load(name, loaded[i]?.[1]));
      changed = log.every(({ keys }) => keys) ? new Set(log.flatMap(({ keys = [] }) => keys)) : undefined;
    }
    this.queue.touched.clear();
    this.#revision = revision;
    return changed;
  }

  /** @param {any} cause */
  #explain(cause) {
    if (cause?.name === "QuotaExceededError") {
      return new UnavailableError("overloaded", "the browser's storage is full, so nothing was saved: free some space", { cause, details: { cause: "disk_full" } });
    }
    if (cause?.name !== "InvalidStateError") return cause;
    this.onLost();
    return closedError();
  }

  #newQueue() {
    return new Queue(this.#maxBytes, () => randomHex(16));
  }
}

/** @param {any} error */
export function isStorageFull(error) {
  return error?.details?.cause === "disk_full";
}

export function closedError() {
  return new UnavailableError("closed", "the store is closed, or its data has been deleted: open it again");
}

/**
 * @param {Records} records
 * @param {Step} step
 */
function store(records, { meta, queue, changed }) {
  for (const [name, record] of queue.changes) {
    if (record) records.put(`q${name}`, [name, record]);
    else records.delete(`q${name}`);
  }
  for (const id of queue.touched) changed?.add(id);
  const keys = changed && changed.size <= MAX_LOGGED_KEYS ? [...changed] : undefined;
  records.put(logName(++meta.revision), { names: [...queue.changes.keys()], keys });
  records.delete(logName(meta.revision - MAX_LOG));
  records.put("meta", meta);
}

/** @param {number} revision */
function logName(revision) {
  return `l${String(revision).padStart(16, "0")}`;
}
