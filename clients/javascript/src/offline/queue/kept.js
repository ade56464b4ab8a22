// Delivered writes that no majority of the nodes has. They are kept apart from the pending ones, and sent again if the
// cluster loses them. In Go, these rules are in kept.go.

import { namesOneVersion } from "../feed-codec.js";
import { BLOCKED, DELIVERED } from "../push-codec.js";
import { idOf, isEqual } from "../wire.js";
import { originChecksOf } from "./checks.js";
import { KEPT_SHARE, noteDropped } from "./retained.js";
import { contextToSend } from "./links.js";

/** @import { Answer } from "../push-codec.js" */
/** @import { Key } from "../wire.js" */
/** @import { Records } from "./records.js" */
/** @import { Kept, Time, Write } from "./types.js" */

const RESEND_PAUSE_MS = 2000;

/** Keeping decides which delivered writes are kept, and which of them the leading tab sends again. */
export class Keeping {
  #records;
  /** @type {Map<number, number>} When each lost write is due, by position. A new leader asks about them again. */
  #lost = new Map();

  /** @param {Records} records */
  constructor(records) {
    this.#records = records;
  }

  /**
   * Keeps a write that is about to be marked as delivered.
   * @param {Write} write
   * @param {Kept["answer"]} answer
   */
  add(write, answer) {
    const records = this.#records, { position, device, number, table, tableID, key, value, base } = write;
    const { ttl, expires, keepsExpiry, editTime, sendTime } = write;
    records.setKept({
      position, device, number, table, tableID, key, value, base, ttl, expires, keepsExpiry, editTime, sendTime, answer,
      context: contextToSend(write), isRepeated: write.unanswered > 1,
      sources: originChecksOf(records, write),
    });
    if (records.keptBytes <= records.maxBytes / KEPT_SHARE) return;
    for (const oldest of this.#oldestFirst()) {
      if (records.keptBytes > records.maxBytes / KEPT_SHARE) this.#drop(oldest);
    }
  }

  /**
   * Lets the mark of a write rise, because its node has no room for more receipts. Drops the older half of the kept
   * writes that hold that back.
   * @param {Write} write
   */
  dropBelow({ table, device, number }) {
    const isInSequence = (/** @type {Write | Kept} */ other) => other.table === table && other.device === device;
    const limit = this.#records.undelivered().filter(isInSequence).reduce((n, one) => Math.min(n, one.number), number);
    const below = this.#oldestFirst().filter((kept) => isInSequence(kept) && kept.number < limit);
    for (const kept of below.slice(0, Math.ceil(below.length / 2))) this.#drop(kept);
  }

  /**
   * Returns the oldest kept writes that are not known to be lost, for a node's verdicts.
   * @param {number} limit
   */
  questions(limit) {
    return this.#oldestFirst().filter(({ position }) => !this.#lost.has(position)).slice(0, limit);
  }

  /**
   * Reports whether a write of an entry's key is kept, and may bring the entry's edits back.
   * @param {{table: string, tableID: bigint, key: Key}} entry
   */
  mayResend(entry) {
    return this.#records.firstKept(idOf(entry))?.answer.tableID === entry.tableID;
  }

  /**
   * Applies a node's verdict on a write from `questions`.
   * @param {Kept} question
   * @param {string} verdict
   */
  decide({ position }, verdict) {
    const kept = this.#records.kept.get(position);
    if (!kept) return;
    if (verdict === "present") {
      // An interrupted repair may have passed on the key's last version with all its edits, but not their dots.
      const earlier = this.#records.keptOf(idOf(kept)).filter((other) => other.position < position);
      for (const other of earlier) this.#markRepeated(other);
    }
    if (verdict === "replaced") this.#markRepeated(kept); // only its receipt can tell
    if (verdict === "present") this.#drop(kept, kept.answer.context);
    if (verdict === "gone") this.#drop(kept);
    if (verdict === "lost" || verdict === "replaced") this.#lost.set(position, 0);
  }

  /**
   * Returns the lost writes that are the first of their keys, each with the milliseconds until it is due.
   * @param {Time} now
   * @returns {{write: Write, pause: number}[]}
   */
  resendable(now) {
    return [...this.#lost].sort(([a], [b]) => a - b).flatMap(([position, due]) => {
      const kept = this.#records.kept.get(position);
      if (!kept || kept !== this.#records.firstKept(idOf(kept))) return [];
      /** @type {Write} */
      const write = { ...kept, state: "sent", awaited: [], unanswered: 0, isResent: true };
      return { write, pause: Math.max(due - now.elapsed, 0) };
    });
  }

  /**
   * Applies the answer to a write from `resendable`, and reports whether that has delivered it.
   * @param {Time} now
   * @param {Write} sent
   * @param {Answer} answer
   */
  answer(now, { position }, { outcome, context, tableID, reason }) {
    const kept = this.#records.kept.get(position), isDelivered = outcome === DELIVERED && Boolean(context);
    if (!kept) return false;
    // The right to write may return, and the sale must then still be there. A removed user gets the verdict "gone".
    const mayPass = reason === "forbidden" || reason === "quota_exceeded";
    if (isDelivered) this.#redeliver(kept, { context, tableID: tableID || kept.answer.tableID });
    else if (mayPass) this.#lost.delete(position);
    else if (outcome === BLOCKED) this.#drop(kept);
    else this.#lost.set(position, now.elapsed + RESEND_PAUSE_MS);
    return isDelivered;
  }

  /**
   * Drops a write that was delivered again, and gives its new context to those that name its lost version. Otherwise a
   * delete would lose against the very value that it deletes.
   * @param {Kept} kept
   * @param {{context?: string, tableID: bigint}} answer
   */
  #redeliver(kept, { context = "", tableID }) {
    const records = this.#records, shown = records.delivered(idOf(kept));
    if (shown?.position === kept.position) records.update(shown, { context, tableID });
    this.#drop(kept, context);
    const next = records.firstKept(idOf(kept));
    if (next && hasRead(next, kept)) records.setKept({ ...next, context, tableID });
    for (const write of records.undeliveredOf(idOf(kept))) {
      if (hasRead(write, kept)) records.update(write, { context, tableID });
    }
  }

  /** @param {Kept} kept */
  #markRepeated(kept) {
    if (!kept.isRepeated) this.#records.setKept({ ...kept, isRepeated: true });
  }

  /**
   * @param {Kept} kept
   * @param {string} [context] That with which the cluster has it.
   */
  #drop(kept, context) {
    this.#lost.delete(kept.position);
    this.#records.removeKept(kept);
    noteDropped(this.#records, kept, context);
  }

  #oldestFirst() {
    return [...this.#records.kept.values()].sort((a, b) => a.position - b.position);
  }
}

/**
 * Reports whether the context of a write names only the version that a kept write has made. It may be from the feed.
 * @type {(write: Write | Kept, kept: Kept) => boolean}
 */
function hasRead({ context, base }, { answer, value }) {
  const hasItsValue = value !== null && isEqual(base, value);
  return context === answer.context || hasItsValue && namesOneVersion(context, answer.context);
}
