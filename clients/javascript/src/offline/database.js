// What all tabs share, and the transactions in which they use it. The records are:
//
//   meta               the Meta below
//   q NAME             a record of the queue, as [NAME, record]
//   r TABLE \0 KEY     a row of the copy
//   d TABLE \0 KEY     see drafts.js
//   h SHA-256          see handler-download.js
//   l REVISION         the names of the queue's records and of the keys that one transaction has changed
//   a, b…, x…          see attachments.js and lost.js
//   user               see author.js
//   spaces, members    see space-list.js
//   overlaps           see overlaps.js
//   owned              see lost-spaces.js
//   spare, spare size  see reserve.js
//
// A tab keeps the queue in memory. Each transaction first applies the log of the others' changes, so no tab depends on a
// message having arrived.

import { KvnodeError, UnavailableError } from "../errors.js";
import { isConnectionLost } from "./indexeddb.js";
import { Queue } from "./queue/queue.js";
import { keepReserve, releaseReserve } from "./reserve.js";
import { RowCache } from "./row-cache.js";
import { now, randomHex, serial } from "./tasks.js";
import { idOf } from "./wire.js";

/** @import { Cluster, Row } from "./feed-codec.js" */
/** @import { TableState, TableUpdate } from "./follower.js" */
/** @import { Right } from "./identity.js" */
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
 * @property {Key[]} [prefixes] See prefixes.js.
 * @property {Map<string, {id: bigint, isNew: boolean, isFirst: boolean, bytes: number, fraction: number}>} [drafts]
 * @property {Map<string, number>} [listedAt] When a tab last listed each table, while the device was connected.
 * @property {import("./attachments.js").Upload[]} [uploads]
 * @property {import("./lost.js").AsideSummary} [aside]
 * @property {import("./space-list.js").ListVersion} [spaces]
 * @property {string[]} [adopted] The issuers of the former databases whose contents it has taken.
 * @property {number} syncedRound The copy has everything that its node had when this round of the queue began.
 * @property {{id: number, table: string, key: Key, places: string[]}[]} overlaps
 * @property {import("./overlaps.js").ReportState} [reports]
 */
/** @typedef {Set<string> | undefined} Changed The IDs of some keys, or undefined if any may have changed. */
/** @typedef {{step?: Step, found?: Changed, isNews?: boolean, needsReserve?: boolean}} Attempt How far a transaction has got. */

/** A database gets a later format only with what an earlier release would lose. Format 2 also has uploads and moves. */
const FIRST_FORMAT = 1, FORMAT_OF_KEPT = 3;
export const FORMAT_OF_LOST = 2, FORMAT = FORMAT_OF_KEPT;
const MAX_LOG = 64, MAX_LOGGED_KEYS = 256;
/** A transaction reads or writes about this much in one task, so that the page stays responsive. */
const PAGE_RECORDS = 250, FIRST_PAGE_RECORDS = 32, PAGE_BYTES = 1 << 20;
/** Sorts after every key. */
export const END = "\u0100";
/** A step without a transaction has these. */
const NO_RECORDS = /** @type {Records} */ ({});

/** Step is one transaction. */
export class Step {
  now = now();
  /** @type {Changed} */
  changed = new Set();
  /** It stores an edit or rows of the copy, which must leave room to deliver the pending writes. */
  addsData = false;
  /** @type {Right[]} Those that the work has checked. */
  rights = [];
  /** The share of a page that `set` has written in this task. */
  #written = 0;
  #rowCache;

  /**
   * @param {Records} records
   * @param {Meta} meta
   * @param {Queue} queue
   * @param {RowCache} [rowCache]
   */
  constructor(records, meta, queue, rowCache = new RowCache()) {
    this.#rowCache = rowCache;
    this.records = records;
    this.meta = meta;
    this.queue = queue;
  }

  /**
   * Returns a row, which the caller must not change.
   * @param {string} table
   * @param {Key} key
   * @returns {Promise<Row | undefined>}
   */
  row(table, key) {
    const name = `r${idOf({ table, key })}`;
    return this.#rowCache.get(name, () => this.records.get(name));
  }

  /**
   * @param {string} table
   * @param {{from?: Key, to?: Key, limit?: number}} [range]
   * @returns {Promise<Row[]>}
   */
  async rows(table, { from = "", to = END, limit } = {}) {
    const rows = [];
    for await (const page of this.pages(`r${idOf({ table, key: "" })}`, { from, to, limit })) {
      rows.push(...page);
      if (rows.length >= (limit ?? Infinity)) break;
    }
    return rows.slice(0, limit);
  }

  /**
   * Yields the records whose names are a prefix followed by their `key`, some at a time.
   * @param {string} prefix
   * @param {{from: Key, to: Key, reverse?: boolean, limit?: number}} range The limit is that of the first page.
   * @returns {AsyncGenerator<any[], void>}
   */
  async *pages(prefix, { from, to, reverse, limit }) {
    for (let size = Math.min(limit || Infinity, FIRST_PAGE_RECORDS); from < to;) {
      const [start, end] = [prefix + from, prefix + to];
      const page = reverse
        ? (await (this.records.last?.(start, end, size) ?? this.records.range(start, end))).reverse()
        : await this.records.range(start, end, size);
      if (page.length > 0) yield page;
      if (page.length < size) return;
      if (reverse) to = page.at(-1).key;
      else from = `${page.at(-1).key}\0`;
      size = Math.min(2 * size, Math.ceil(page.length / page.reduce((sum, record) => sum + shareOfPage(record), 0)));
    }
  }

  /**
   * Stores one of many records, or deletes it if it is undefined.
   * @param {string} name
   * @param {object | undefined} record
   */
  async set(name, record) {
    if (record) this.records.put(name, record);
    else this.records.delete(name);
    this.#rowCache.update(name, record);
    this.#written += shareOfPage(record);
    if (this.#written < 1) return;
    this.#written = 0;
    await this.records.get(""); // only a request ends the task and keeps the transaction open
  }

  /** @param {TableUpdate} update */
  async updateTable({ table, copy, refusal, isNew, rows, unsaved }) {
    const prefix = idOf({ table, key: "" }), isInPlace = unsaved && this.meta.drafts?.get(table)?.isFirst;
    this.meta.tables.set(table, { copy, refusal });
    if (this.meta.drafts?.has(table)) this.deleteDraft(table);
    if (isNew && !isInPlace) this.#deleteRows(prefix);
    if (isNew || rows.size > PAGE_RECORDS) this.changed = undefined;
    this.addsData ||= rows.size > 0;
    for (const key of (isInPlace ? unsaved : rows).keys()) {
      await this.set(`r${prefix}${key}`, rows.get(key));
      this.changed?.add(prefix + key);
    }
  }

  /** @param {string} table */
  deleteDraft(table) {
    const prefix = idOf({ table, key: "" });
    if (!this.meta.tables.get(table)?.copy) this.#deleteRows(prefix);
    this.records.delete(`d${prefix}`, `d${prefix}${END}`);
    this.meta.drafts?.delete(table);
  }

  /** Deletes all records. */
  clear() {
    this.records.delete("", END);
    this.#rowCache.clear();
    this.meta.issuer = "";
  }

  /** @param {string} prefix */
  #deleteRows(prefix) {
    this.records.delete(`r${prefix}`, `r${prefix}${END}`);
    this.#rowCache.clear();
  }
}

/** Database is one tab's access to the storage. Between transactions, `meta` and `queue` are as they were stored. */
export class Database {
  /** @type {(changed: Changed, isOwn: boolean) => void} Is called after a transaction that has made or found changes. */
  onChange = () => {};
  /** @type {(step: Step) => Promise<void>} Is called after the work of a transaction that may change something. */
  beforeStore = async () => {};
  /** @type {() => void} Is called when the data is gone. */
  onLost = () => {};
  isDeleted = false;

  #storage;
  #maxBytes;
  #inTurn = serial();
  #rowCache = new RowCache();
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
      const created = { format: FIRST_FORMAT, issuer: randomHex(8), revision: 0, leader: 0, tables: new Map(), syncedRound: 0, overlaps: [] };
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
    return this.#inTurn(() => this.#transactNow(mode, work));
  }

  /**
   * Is a read that needs no transaction if this tab has its rows in memory. It may then lack the latest changes of
   * other tabs. So it is for those who have just been told of a change, and will be told of the next.
   * @template T
   * @param {() => Iterable<string> | undefined} idsOf Returns all keys that the work will read, if they are known.
   * @param {(step: Step) => T | Promise<T>} work
   * @returns {Promise<T>}
   */
  peek(idsOf, work) {
    return this.#inTurn(() => {
      const ids = [...idsOf() ?? []], isInMemory = ids.length > 0 && ids.every((id) => this.#rowCache.has(`r${id}`));
      if (!isInMemory) return this.#transactNow("read", work);
      return work(new Step(NO_RECORDS, this.meta, this.queue, this.#rowCache));
    });
  }

  /**
   * @template T
   * @param {Mode} mode
   * @param {(step: Step) => T | Promise<T>} work
   */
  async #transactNow(mode, work) {
    /** @type {Attempt} */
    const first = {};
    try {
      return await this.#attempt(mode, work, first);
    } catch (error) {
      // A write whose work has begun may have been stored, and must not count twice.
      const mayRepeat = isConnectionLost(error) && !first.step;
      if (isStorageFull(error) && !first.needsReserve) await this.#storage.transact("delete", releaseReserve);
      else if (!mayRepeat) throw error;
      return this.#attempt(mode, work, {}).catch((cause) => this.#checkDeleted(cause));
    }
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
      if (seen.isNews) this.#rowCache.clear();
      seen.found = await this.#catchUp(records, meta.revision);
      if (seen.isNews) this.meta = structuredClone(meta); // the work may change it, and then fail
      const step = seen.step = new Step(records, meta, this.queue, this.#rowCache), result = await work(step);
      const isLogged = mode === "write" || mode === "sync";
      if (isLogged && meta.issuer) await this.beforeStore(step);
      seen.needsReserve = step.addsData && (step.queue.numUndelivered > 0 || Boolean(meta.uploads?.length));
      if (seen.needsReserve) await keepReserve(records, step.queue.largestSize());
      if (isLogged && meta.issuer) store(records, step);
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
      this.#rowCache.clear();
      if (this.queue.changes.size > 0 || !seen.step) this.#revision = -Infinity;
      else if (seen.isNews) this.onChange(seen.found, false);
      throw explain(error);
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

  /**
   * @param {any} cause Why a transaction has failed on a new connection too.
   * @returns {never}
   */
  #checkDeleted(cause) {
    if (cause?.name !== "InvalidStateError") throw cause;
    this.onLost();
    throw closedError(true);
  }

  #newQueue() {
    return new Queue(this.#maxBytes, () => randomHex(16));
  }
}

/** @param {{value?: Uint8Array, row?: Row}} [record] */
function shareOfPage(record) {
  return 1 / PAGE_RECORDS + ((record?.row ?? record)?.value?.length ?? 0) / PAGE_BYTES;
}

/** @param {any} cause */
function explain(cause) {
  if (cause?.name !== "QuotaExceededError") return cause;
  const message = "the browser's storage is full, so nothing was saved: free some space";
  return new UnavailableError("overloaded", message, { cause, details: { cause: "disk_full" } });
}

/** @param {any} error */
export function isStorageFull(error) {
  return error?.details?.cause === "disk_full";
}

export function closedError(isDeleted = false) {
  const message = "the store is closed, or its data has been deleted: open it again";
  return new UnavailableError("closed", message, { details: { isDeleted } });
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
  const hasNewMove = [...queue.changes.values()].some((record) => Object(record).movedTo !== undefined);
  if (hasNewMove || meta.uploads?.length) raiseFormat(meta, FORMAT_OF_LOST);
  if (queue.kept.size > 0) raiseFormat(meta, FORMAT_OF_KEPT);
  for (const id of queue.touched) changed?.add(id);
  const keys = changed && changed.size <= MAX_LOGGED_KEYS ? [...changed] : undefined;
  records.put(logName(++meta.revision), { names: [...queue.changes.keys()], keys });
  records.delete(logName(meta.revision - MAX_LOG));
  records.put("meta", meta);
}

/** @type {(meta: Meta, format: number) => void} */
export function raiseFormat(meta, format) {
  meta.format = Math.max(meta.format, format);
}

/** @param {number} revision */
function logName(revision) {
  return `l${String(revision).padStart(16, "0")}`;
}
