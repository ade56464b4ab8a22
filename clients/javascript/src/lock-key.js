// The key of a lock, and the requests that read and write it.
//
// A lock is one key of a strong table, with a time to live. Its value is a record with a random ID, the holder's name
// and the fencing token. Nodes know nothing of locks, so all clients must follow Go's internal/features/lock:
//
// A contender writes a claim, which is a record without a token, if the key is absent. The version of that write is
// its token. It then adds the token to the record, on condition that the key still has that version. The holder renews
// the lock by writing the same value again, and releases it by deleting the key, both on condition that the key has
// that value. Every write is conditional, so each can be repeated, or be applied late, without an idempotency key.

import { toBytes } from "./encoding.js";
import { KvnodeError, OutcomeUnknownError, UnavailableError } from "./errors.js";
import { txnRequest, txnResult } from "./txn.js";
import { onAbort, sleep } from "./wait.js";

/** @import { Entry } from "./entry.js" */
/** @import { Table } from "./table.js" */
/** @import { Transport } from "./transport.js" */
/** @import { Condition, Data, LockHolder, Step, Txn } from "./types.js" */

/** @typedef {{id: string, name: string, token?: string}} LockRecord Without a token it is a claim. */

/** Limits a request that removes a record which would otherwise have to expire. */
export const CLEANUP_MS = 1000;
/** Limits one request, so that another node is tried in time. */
const MAX_REQUEST_MS = 4000;
// Retries last long enough for the election of a Raft leader, and get past two nodes that are down.
const RETRY_MS = 5000;
const MIN_TRIES = 3;

const GLOB_BYTES = toBytes("\\*?[");

/** LockKey is the key of one lock. */
export class LockKey {
  #transport;
  #table;
  #place;

  /**
   * @param {Transport} transport
   * @param {Table} table
   * @param {Data} key
   */
  constructor(transport, table, key) {
    this.#transport = transport;
    this.#table = table;
    this.#place = { table: table.name, key: typeof key === "string" ? key : new Uint8Array(toBytes(key)) };
  }

  /**
   * Returns the condition that the key has this record.
   * @param {LockRecord} record
   * @returns {Condition}
   */
  has(record) {
    return { ...this.#place, value: encodeRecord(record) };
  }

  /**
   * Writes a claim if the key is absent, and returns the key's record and version.
   * @param {LockRecord} claim
   * @param {number} ttlMs
   * @param {number} timeoutMs
   * @param {AbortSignal} [signal]
   */
  async claim(claim, ttlMs, timeoutMs, signal) {
    const get = this.#get();
    // An absent key always meets max. It is there because a bag refuses it before anything is written.
    const txn = { if: [{ ...this.#place, exists: false, max: 0 }], then: [this.#put(claim, ttlMs), get], else: [get] };
    const [entry] = (await this.#run(txn, timeoutMs, signal)).entries;
    return { record: decodeRecord(entry), version: entry.context };
  }

  /**
   * Writes a record if the key has this version or, without one, this very record. Reports whether it had.
   * @param {LockRecord} record
   * @param {number} ttlMs
   * @param {{version?: string, signal?: AbortSignal}} options
   */
  async write(record, ttlMs, { version, signal }) {
    const condition = version === undefined ? this.has(record) : { ...this.#place, version };
    return (await this.#run({ if: [condition], then: [this.#put(record, ttlMs)] }, requestMs(ttlMs), signal)).succeeded;
  }

  /**
   * Deletes the key if it has this record, and reports whether it had.
   * @param {LockRecord} record
   * @param {number} timeoutMs
   */
  async remove(record, timeoutMs) {
    return (await this.#run({ if: [this.has(record)], then: [{ op: "del", ...this.#place }] }, timeoutMs)).succeeded;
  }

  /** @param {AbortSignal} [signal] */
  async holder(signal) {
    const { entries } = await retry(() => this.#run({ then: [this.#get()] }, MAX_REQUEST_MS, signal), signal);
    return holderOf(decodeRecord(entries[0]));
  }

  /**
   * @param {AbortSignal} [signal]
   * @returns {AsyncGenerator<LockHolder | null, void>}
   */
  async *holders(signal) {
    let last = await this.holder(signal); // a watch alone would accept an eventual table
    yield last;
    for await (const record of this.records(signal)) {
      const holder = holderOf(record);
      if (holder?.token !== last?.token) yield last = holder;
    }
  }

  /**
   * Yields the key's current record and every later one, including renewals, with null for an absent key.
   * @param {AbortSignal} [signal]
   * @returns {AsyncGenerator<LockRecord | null, void>}
   */
  async *records(signal) {
    let current = null;
    let isSynced = false;
    for await (const change of await this.#watch(signal)) {
      if (change.type === "reset") [current, isSynced] = [null, false];
      if (change.entry) current = decodeRecord(change.entry);
      isSynced ||= change.type === "synced";
      if (isSynced && change.type !== "progress") yield current;
    }
  }

  /** @param {AbortSignal} [signal] */
  async #watch(signal) {
    const quoted = [...toBytes(this.#place.key)].flatMap((byte) => GLOB_BYTES.includes(byte) ? [GLOB_BYTES[0], byte] : [byte]);
    for (const delays = new Backoff(); ; delays.grow()) {
      try {
        return await this.#table.watch({ key: new Uint8Array(quoted), since: "start", signal });
      } catch (error) {
        if (!isTemporary(error)) throw error;
      }
      await sleep(delays.next(), signal);
    }
  }

  /** @returns {Step} */
  #get() {
    return { op: "get", ...this.#place };
  }

  /**
   * @param {LockRecord} record
   * @param {number} ttlMs
   * @returns {Step}
   */
  #put(record, ttlMs) {
    return { op: "put", ...this.#place, value: encodeRecord(record), ttl: `${ttlMs}ms` };
  }

  /**
   * Sends one transaction. It does not wait behind other requests, and leaves a node that does not respond in time.
   * @param {Txn} txn
   * @param {number} timeoutMs
   * @param {AbortSignal} [signal]
   */
  async #run(txn, timeoutMs, signal) {
    const controller = new AbortController();
    const unlink = onAbort(signal, (reason) => controller.abort(reason));
    // The transport takes this error for a failure of the node, and so moves on to the next address.
    const timeout = () => new OutcomeUnknownError("deadline_exceeded", `no node responded within ${timeoutMs} ms`);
    const timer = setTimeout(() => controller.abort(timeout()), timeoutMs);
    try {
      return await txnResult(await this.#transport.sendNow("POST", "/v1/txn", txnRequest(txn, { signal: controller.signal })));
    } catch (error) {
      throw error instanceof KvnodeError && error.code === "unsupported" ? wrongTableError() : error;
    } finally {
      clearTimeout(timer);
      unlink();
    }
  }
}

/** Backoff produces random delays, which keep many clients from acting at the same time. */
export class Backoff {
  #boundMs = 50;

  next() {
    return Math.random() * this.#boundMs;
  }

  grow() {
    this.#boundMs = Math.min(4 * this.#boundMs, 1000);
  }
}

/**
 * Returns the time limit of one request for a lock with this time to live.
 * @param {number} ttlMs
 */
export function requestMs(ttlMs) {
  return Math.min(ttlMs / 4, MAX_REQUEST_MS);
}

/**
 * Repeats a call after temporary errors.
 * @template T
 * @param {() => Promise<T>} call
 * @param {AbortSignal} [signal]
 */
export async function retry(call, signal) {
  const began = performance.now();
  for (let tries = 1, delays = new Backoff(); ; tries++, delays.grow()) {
    try {
      return await call();
    } catch (error) {
      if (!isTemporary(error) || tries >= MIN_TRIES && performance.now() - began >= RETRY_MS) throw error;
    }
    await sleep(delays.next(), signal);
  }
}

/** @param {unknown} error */
export function isTemporary(error) {
  return error instanceof UnavailableError || error instanceof OutcomeUnknownError
    || error instanceof KvnodeError && ["too_many_requests", "two_groups"].includes(error.code);
}

/** @param {LockRecord} record */
function encodeRecord({ id, name, token }) {
  return JSON.stringify({ kvnode_lock: id, name, token });
}

/**
 * @param {Entry} entry
 * @returns {LockRecord | null}
 */
function decodeRecord(entry) {
  if (entry.values.length > 0) throw wrongTableError();
  if (!entry.exists) return null;
  try {
    const { kvnode_lock: id, name = "", token } = entry.json();
    if (id && typeof id === "string" && typeof name === "string" && /^\d+$/.test(token ?? "0")) return { id, name, token };
  } catch {
    // It is not a JSON object.
  }
  throw new KvnodeError("bad_lock", "the key holds other data, which was left as it is: use another key");
}

/**
 * A claim has no holder, because it may never become a lock.
 * @param {LockRecord | null} record
 * @returns {LockHolder | null}
 */
function holderOf(record) {
  return record?.token ? { name: record.name, token: BigInt(record.token) } : null;
}

function wrongTableError() {
  return new KvnodeError("unsupported", 'a lock needs a table that was created with consistency "strong", and is not '
    + "a bag or a Redis table: in an eventual table, both sides of a network split could acquire it");
}
