// The storage of a device in a browser: one IndexedDB database with one object store.

import { KvnodeError } from "../errors.js";

/** @import { Mode, Records, Storage } from "./types.js" */

const STORE = "records";

/**
 * @param {string} name
 * @returns {Promise<Storage>}
 */
export async function openIndexedDB(name) {
  if (!globalThis.indexedDB) {
    throw new KvnodeError("unsupported", "IndexedDB is missing: call open() only in a browser, or pass storage");
  }
  return new IndexedStorage(name, await connect(name, true));
}

/**
 * Reports whether a transaction has failed with its connection, as when Safari's storage process has been stopped.
 * @param {any} error
 */
export function isConnectionLost(error) {
  return ["InvalidStateError", "UnknownError", "AbortError"].includes(error?.name);
}

/** IndexedStorage is a Storage. It opens a lost connection again, unless the database has been deleted. */
class IndexedStorage {
  #name;
  /** @type {IDBDatabase | undefined} */
  #database;
  #closed = new AbortController();
  /** @type {Promise<unknown> | undefined} */
  #resumed;
  /** @type {IDBTransaction | undefined} */
  #latest;

  /**
   * @param {string} name
   * @param {IDBDatabase} database
   */
  constructor(name, database) {
    this.#name = name;
    this.#database = database;
    const { document } = globalThis;
    // A frozen tab still gets messages, but cannot finish a transaction. That would hold up all tabs for a minute.
    document?.addEventListener("freeze", () => {
      this.#resumed = new Promise((resolve) => document.addEventListener("resume", resolve, { once: true }));
      abort(this.#latest);
    }, { signal: this.#closed.signal });
  }

  /**
   * @template T
   * @param {Mode} mode
   * @param {(records: Records) => Promise<T>} work
   */
  async transact(mode, work) {
    await this.#resumed;
    try {
      this.#database ??= await connect(this.#name, false);
      this.#latest = begin(this.#database, mode);
      return await run(this.#latest, work);
    } catch (error) {
      if (isConnectionLost(error)) this.#disconnect();
      throw error;
    } finally {
      if (this.#closed.signal.aborted) this.#disconnect(); // a closed store can still be destroyed
    }
  }

  async persist() {
    return await globalThis.navigator.storage?.persist?.() ?? false;
  }

  async persisted() {
    return await globalThis.navigator.storage?.persisted?.() ?? false;
  }

  close() {
    this.#closed.abort();
    this.#disconnect();
  }

  async destroy() {
    // A frozen tab may delay this for any time. The records are gone already.
    const request = globalThis.indexedDB.deleteDatabase(this.#name);
    await new Promise((resolve) => { request.onsuccess = request.onblocked = request.onerror = resolve; });
  }

  #disconnect() {
    this.#database?.close();
    this.#database = undefined;
  }
}

/**
 * @param {string} name
 * @param {boolean} mayCreate
 */
async function connect(name, mayCreate) {
  const opening = globalThis.indexedDB.open(name, 1);
  let isDeleted = false;
  opening.onupgradeneeded = () => {
    isDeleted = !mayCreate;
    if (isDeleted) opening.transaction?.abort();
    else opening.result.createObjectStore(STORE);
  };
  opening.addEventListener("error", (event) => event.preventDefault()); // Firefox would report it as uncaught
  const database = await resultOf(opening).catch((error) => {
    throw isDeleted ? new DOMException("the database has been deleted", "InvalidStateError") : error;
  });
  database.onversionchange = () => database.close(); // another tab deletes it
  return database;
}

/**
 * @param {IDBDatabase} database
 * @param {Mode} mode
 */
function begin(database, mode) {
  const durability = mode === "sync" ? "strict" : "relaxed";
  const create = () => database.transaction(STORE, mode === "read" ? "readonly" : "readwrite", { durability });
  const transaction = create();
  // After a full quota, Firefox gives the next transaction this mode. It may exceed the quota, but can only delete.
  return String(transaction.mode) === "cleanup" && mode !== "delete" ? create() : transaction;
}

/**
 * @template T
 * @param {IDBTransaction} transaction
 * @param {(records: Records) => Promise<T>} work
 */
async function run(transaction, work) {
  /** @type {Promise<unknown>} */
  const failure = new Promise((resolve) => {
    const aborted = () => new DOMException("the transaction was aborted", "AbortError");
    transaction.oncomplete = () => resolve(undefined);
    transaction.onabort = () => resolve(transaction.error ?? aborted());
  });
  const result = await work(recordsOf(transaction.objectStore(STORE))).catch((error) => {
    if (transaction.error) throw transaction.error; // the cause of the request's own error, such as a full quota
    abort(transaction);
    throw error;
  });
  if (await failure) throw await failure;
  return result;
}

/**
 * @param {IDBObjectStore} store
 * @returns {Records}
 */
function recordsOf(store) {
  /** @type {(from: string, to: string) => IDBKeyRange} */
  const between = (from, to) => globalThis.IDBKeyRange.bound(from, to, false, true);
  return {
    get: (name) => resultOf(store.get(name)),
    range: (from, to, limit) => resultOf(store.getAll(between(from, to), limit)),
    async last(from, to, limit) {
      const request = store.openKeyCursor(between(from, to), "prev"), cursor = await resultOf(request);
      if (!cursor) return [];
      cursor.advance(limit);
      const before = await resultOf(request);
      return resultOf(store.getAll(between(before ? `${before.key}\0` : from, to)));
    },
    put: (name, value) => void store.put(value, name),
    delete: (name, to) => void store.delete(to ? between(name, to) : name),
  };
}

/** @param {IDBTransaction | undefined} transaction */
function abort(transaction) {
  try {
    transaction?.abort();
  } catch { /* it has ended already */ }
}

/**
 * @template T
 * @param {IDBRequest<T>} request
 * @returns {Promise<T>}
 */
function resultOf(request) {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
}
