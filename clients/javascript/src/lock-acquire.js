// Acquiring a lock; see lock-key.js for the protocol.
//
// Waiters watch the key. When it is deleted, each waits for a random time before it claims, and does not claim at all
// if it sees another's claim first. That time grows with each lost race, so a handover takes few requests.

import { toBytes } from "./encoding.js";
import { LockHeldError, UnavailableError } from "./errors.js";
import { newIdempotencyKey } from "./idempotency.js";
import { Backoff, CLEANUP_MS, isTemporary, requestMs, retry } from "./lock-key.js";
import { Lock } from "./lock.js";
import { refuseUnknown } from "./options.js";
import { durationMs } from "./time.js";
import { onAbort } from "./wait.js";

/** @import { LockKey, LockRecord } from "./lock-key.js" */
/** @import { LockOptions } from "./types.js" */

/** Leaves a holder time to renew its lock across the election of a Raft leader. It is also the time to live of a claim. */
const MIN_TTL_MS = 5000;
const MAX_TTL_MS = 100 * 365 * 86_400_000;
const MAX_NAME_BYTES = 1024;
/** How long a waiter relies on a silent watch. It exceeds the time between renewals. */
const POLL_MS = 10_000;

/**
 * @param {LockKey} key
 * @param {LockOptions} options
 */
export async function acquire(key, { ttl, wait, name, signal, ...rest }) {
  refuseUnknown(rest);
  const ttlMs = Math.ceil(durationMs(ttl ?? 15));
  const waitMs = durationMs(wait ?? 0);
  name ??= "";
  if (!(ttlMs >= MIN_TTL_MS && ttlMs <= MAX_TTL_MS)) {
    throw new TypeError('the ttl of a lock is a number of seconds or a duration such as "30s", from 5 seconds to 100 years');
  }
  if (!(waitMs >= 0)) throw new TypeError('wait is a number of seconds, a duration such as "30s", or Infinity');
  if (typeof name !== "string" || toBytes(name).length > MAX_NAME_BYTES) {
    throw new TypeError(`the name of a holder is a string of at most ${MAX_NAME_BYTES} bytes`);
  }
  signal?.throwIfAborted();
  return new Contender(key, name, ttlMs, waitMs).run(signal);
}

/** Contender is the state of one acquisition. */
class Contender {
  #key;
  #ttlMs;
  #deadline;
  #delays = new Backoff();
  /** Ends the requests and the watch. */
  #controller = new AbortController();
  /** @type {LockRecord} */
  #claim;
  /** @type {LockRecord | undefined} The claim with its token. */
  #confirmed;
  /** Whether the key may have one of these two records. */
  #mayHaveWritten = false;
  #records;
  /** @type {Promise<IteratorResult<LockRecord | null, void>> | undefined} */
  #nextRecord;

  /**
   * @param {LockKey} key
   * @param {string} name
   * @param {number} ttlMs
   * @param {number} waitMs
   */
  constructor(key, name, ttlMs, waitMs) {
    this.#key = key;
    this.#claim = { id: newIdempotencyKey(), name };
    this.#ttlMs = ttlMs;
    this.#deadline = performance.now() + waitMs;
    this.#records = key.records(this.#controller.signal); // starts to watch only when it is first read
  }

  /** @param {AbortSignal} [signal] */
  async run(signal) {
    const unlink = onAbort(signal, (reason) => this.#controller.abort(reason));
    try {
      return await this.#contend();
    } catch (error) {
      await this.#withdraw().catch(() => {}); // the key then expires
      throw error;
    } finally {
      unlink();
      this.#controller.abort();
      this.#records.return().catch(() => {});
    }
  }

  async #contend() {
    for (const { signal } = this.#controller; ; this.#delays.grow()) {
      try {
        return await retry(() => this.#try(), signal);
      } catch (error) {
        signal.throwIfAborted();
        const isHeld = error instanceof LockHeldError;
        if (!isHeld && !isTemporary(error) || performance.now() >= this.#deadline) throw error;
        await this.#awaitTurn(isHeld);
      }
    }
  }

  /** Claims the key and confirms the claim. If an earlier try has already done either, it continues from there. */
  async #try() {
    const { signal } = this.#controller;
    const { record, version } = await this.#key.claim(this.#claim, MIN_TTL_MS, requestMs(this.#ttlMs), signal).catch((error) => {
      this.#mayHaveWritten ||= signal.aborted || isTemporary(error);
      throw error;
    });
    if (record?.id !== this.#claim.id) {
      const holder = record?.name ? JSON.stringify(record.name.slice(0, 128)) : "another client";
      throw new LockHeldError("lock_held", `the lock is held by ${holder}: wait longer, or try again later`);
    }
    this.#mayHaveWritten = true;
    const confirmed = this.#confirmed = { ...this.#claim, token: record.token ?? version };
    // The condition cannot be on the value: a delayed copy of the claim may have been applied after another
    // holder's turn, and must not get the older token.
    const sent = performance.now();
    const isConfirmed = await this.#key.write(confirmed, this.#ttlMs, { version, signal });
    if (!isConfirmed || performance.now() - sent >= this.#ttlMs / 2) {
      throw new UnavailableError("deadline_exceeded", "the lock ran out while it was being acquired: try again");
    }
    return new Lock(this.#key, confirmed, this.#ttlMs, sent);
  }

  /**
   * Returns when it is time for the next try.
   * @param {boolean} isHeld Whether the last try found the lock held by another.
   */
  async #awaitTurn(isHeld) {
    for (;;) {
      const delay = Math.min(this.#delays.next() + (isHeld ? POLL_MS : 0), this.#deadline - performance.now());
      /** @type {ReturnType<typeof setTimeout> | undefined} */
      let timer;
      /** @type {Promise<undefined>} */
      const timeout = new Promise((resolve) => { timer = setTimeout(resolve, Math.max(Math.ceil(delay), 0)); });
      const next = await Promise.race([this.#nextRecord ??= this.#records.next(), timeout]).finally(() => clearTimeout(timer));
      if (!next || next.done) return;
      this.#nextRecord = undefined;
      isHeld = next.value !== null && next.value.id !== this.#claim.id;
    }
  }

  /** Removes what may have been written. The claim goes first, so that a delayed confirmation cannot follow. */
  async #withdraw() {
    if (!this.#mayHaveWritten || await this.#key.remove(this.#claim, CLEANUP_MS)) return;
    if (this.#confirmed) await this.#key.remove(this.#confirmed, CLEANUP_MS);
  }
}
