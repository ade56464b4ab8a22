// Which writes to send and when, and what their answers mean. In Go, these rules are in push.go.

import { BLOCKED, DELIVERED, LATER, NO_MAJORITY, RECEIPTS_FULL, UNEXPANDED } from "../push-codec.js";
import { idOf, isEqual } from "../wire.js";
import { needsRetry } from "./blocked.js";
import { combineRefused } from "./corrections.js";
import { possibleParts, unfold } from "./folds.js";
import { needsJoin } from "./joins.js";
import { contextToSend, isRebased } from "./links.js";
import { awaitsMove } from "./moves.js";
import { sizeOf, WRITE_OVERHEAD } from "./records.js";
import { forgetOwnDelete, nameOwnDelete } from "./restores.js";

/** @import { Answer } from "../push-codec.js" */
/** @import { Deliveries } from "./deliveries.js" */
/** @import { Folds } from "./folds.js" */
/** @import { Keeping } from "./kept.js" */
/** @import { Records } from "./records.js" */
/** @import { Copy, Sent, Time, Write } from "./types.js" */

/** @typedef {{count: number, since: number}} Streak It counts consecutive failures. */
/** @typedef {{count: number, round: number, due: number, postponed?: Streak}} Refusal When to repeat a write. */

export const MAX_WRITES = 256;
const MAX_BATCH_BYTES = 64 << 10, MAX_SMALL_BYTES = 16 << 10, MAX_MESSAGE = 512;
const FIRST_PAUSE_MS = 250, MAX_PAUSE_MS = 16_000, BLOCKED_PAUSE_MS = 60_000;
const STALL_AFTER_MS = 180_000, MIN_STALL_ATTEMPTS = 12;
/** Sorts before the round of any refusal. */
const NEVER_REFUSED = -1;

/** Pushes schedules the attempts of the leading tab. */
export class Pushes {
  #records;
  #deliveries;
  #folds;
  #keeping;
  /** @type {Map<number, Refusal>} They are not stored, so a new leader repeats every write at once. */
  #refusals;
  /** @type {Streak | undefined} */
  #failures;
  #byIsLarge;
  /** The undelivered writes of each device ID and table, in the order of their numbers. */
  #bySequence;
  #postponed;

  /**
   * @param {Records} records
   * @param {Deliveries} deliveries
   * @param {Folds} folds
   * @param {Keeping} keeping
   */
  constructor(records, deliveries, folds, keeping) {
    this.#records = records;
    this.#deliveries = deliveries;
    this.#folds = folds;
    this.#keeping = keeping;
    this.#refusals = records.newMapByPosition();
    this.#byIsLarge = records.newUndeliveredGroups(isLargeWrite);
    this.#bySequence = records.newUndeliveredGroups(sequenceOf, ({ number }) => number);
    this.#postponed = records.newGroups(({ state, message }) => state === "sent" && message ? true : undefined);
  }

  /**
   * Returns the milliseconds until `next` has a write, or Infinity if time alone will not give it one.
   * @param {Time} now
   * @param {boolean} isLarge
   */
  due(now, isLarge) {
    let least = this.#resendable(now, isLarge).reduce((ms, { pause }) => Math.min(ms, pause), Infinity);
    for (const write of this.#sendable(isLarge)) {
      least = Math.min(least, this.#pauseOf(write, now));
      if (least === 0) break;
    }
    return least;
  }

  /** Returns the oldest write that a node has postponed. */
  firstPostponed() {
    return this.#postponed.first(true);
  }

  /** Returns the writes for which `next` needs the key's entry in the copy. */
  lackingContext() {
    return this.#deliveries.awaiting().filter((write) => write.state === "waiting" && this.#isSendable(write));
  }

  /**
   * Returns the next push: lost kept writes, the oldest small ones and then refused ones, or else one large write.
   * Call it only while a node is connected, because a write that has been sent can no longer absorb later ones.
   * @param {Time} now
   * @param {{isLarge: boolean, limit: number, copies: Map<number, Copy>}} options The copies are by position.
   * @returns {Sent[]}
   */
  next(now, { isLarge, limit, copies }) {
    const { header: { round }, kept } = this.#records;
    const lowest = [...this.#bySequence.names()].flatMap((name) => this.#bySequence.first(name) ?? []);
    const marks = marksOf([...lowest, ...kept.values()]);
    return this.#choose(now, isLarge, limit).map((write) => {
      const marked = write.isResent ? write : this.#markSent(write, copies.get(write.position));
      const sent = write.state === "waiting" ? nameOwnDelete(this.#records, marked) : marked;
      return { ...sent, context: contextToSend(sent), mark: marks.get(sequenceOf(sent)) ?? 0, round };
    });
  }

  /**
   * Notes that a large write from `next` is about to be pushed, after any upload. Returns false if it has been
   * corrected or discarded since, and must not be pushed.
   * @param {Sent} sent
   */
  beginLargePush(sent) {
    if (sent.isResent) return this.#records.kept.has(sent.position);
    const write = this.#awaitingAnswer(sent);
    if (write?.unanswered === 0) this.#records.update(write, { unanswered: 1 });
    return write !== undefined;
  }

  /** @param {number} position */
  makeDue(position) {
    this.#refusals.delete(position);
  }

  /**
   * Applies the answer to a write from `next`. One that is missing counts as "later".
   * @param {Time} now
   * @param {Sent} sent
   * @param {Answer | undefined} answer
   */
  answer(now, sent, answer = { outcome: LATER }) {
    this.#failures = undefined;
    if (sent.isResent) this.#answerResent(now, sent, answer);
    else this.#answerPending(now, sent, answer);
  }

  /**
   * @param {Time} now
   * @param {Sent} sent
   * @param {Answer} answer
   */
  #answerResent(now, sent, answer) {
    if (!this.#keeping.answer(now, sent, answer)) return;
    for (const { position } of this.#records.undeliveredOf(idOf(sent))) {
      const refusal = this.#refusals.get(position);
      if (refusal) refusal.due = 0; // it may have waited for this write
    }
  }

  /**
   * @param {Time} now
   * @param {Sent} sent
   * @param {Answer} answer
   */
  #answerPending(now, sent, { outcome, context, tableID, reason, message = "" }) {
    const write = this.#awaitingAnswer(sent);
    if (!write) return;
    if (reason === RECEIPTS_FULL) this.#keeping.dropBelow(write);
    if (outcome === DELIVERED && context) this.#deliver(write, { tableID: tableID || write.tableID, context }, reason);
    else if (outcome === BLOCKED && reason) this.#block(now, write, { round: sent.round, reason, message });
    else if (outcome !== UNEXPANDED) this.postpone(now, sent, message);
    // This comes last, since the new reason decides about a correction: an invalid write may now be a diverged one.
    if (outcome === BLOCKED || outcome === UNEXPANDED) this.notApplied(sent);
    const refused = this.#awaitingAnswer(sent);
    if (refused && needsJoin(this.#records, refused)) this.#records.update(refused, { awaitsJoin: true });
  }

  /**
   * Pauses a write that may or may not have been applied. If that keeps happening, it is blocked.
   * @param {Time} now
   * @param {Sent} sent
   * @param {string} message
   */
  postpone(now, sent, message) {
    if (sent.isResent) this.#keeping.answer(now, sent, { outcome: LATER });
    const write = this.#awaitingAnswer(sent);
    if (!write) return;
    const { count = 0, postponed: earlier } = this.#refusals.get(write.position) ?? {};
    const postponed = withFailure(earlier, now);
    const reason = isStalled(postponed, now) ? "stalled" : undefined;
    const pause = reason ? MAX_PAUSE_MS : Math.min(FIRST_PAUSE_MS * 2 ** count, MAX_PAUSE_MS);
    this.#refuse(write, { round: sent.round, due: now.elapsed + pause, reason, message, postponed });
  }

  /**
   * Notes that an attempt has certainly had no effect.
   * @param {Sent} sent
   */
  notApplied(sent) {
    const write = this.#awaitingAnswer(sent);
    if (write?.unanswered === 1) this.#records.update(write, { unanswered: 0 });
    combineRefused(this.#records, idOf(sent));
  }

  /**
   * Notes that a push got no answer. Its writes stay due, so the caller must pause. If pushes keep failing, their
   * writes are blocked.
   * @param {Time} now
   * @param {Sent[]} push
   * @param {string} message
   */
  failed(now, push, message) {
    this.#failures = withFailure(this.#failures, now);
    if (!isStalled(this.#failures, now)) return;
    for (const sent of push) {
      const write = this.#awaitingAnswer(sent), { round } = sent;
      if (!write) continue;
      this.#refusals.set(write.position, { count: MIN_STALL_ATTEMPTS, round, due: now.elapsed + MAX_PAUSE_MS });
      this.#records.update(write, { state: "blocked", reason: "stalled", message, round });
    }
  }

  /**
   * @param {Time} now
   * @param {boolean} isLarge
   * @param {number} limit
   */
  #choose(now, isLarge, limit) {
    /** @param {Write} write */
    const refusalOf = (write) => this.#refusalOf(write) ?? { round: write.reason ? 0 : NEVER_REFUSED, due: 0 };
    const resent = this.#resendable(now, isLarge).flatMap(({ write, pause }) => pause === 0 ? write : []);
    const resentKeys = new Set(resent.map(idOf)); // a push has at most one write of each key
    const due = [];
    let numUnrefused = 0, bytes = 0;
    for (const write of this.#sendable(isLarge)) {
      if (this.#pauseOf(write, now) !== 0 || resentKeys.has(idOf(write))) continue;
      due.push(write);
      if (refusalOf(write).round === NEVER_REFUSED) numUnrefused++;
      if (numUnrefused >= limit) break; // no later write would go before these
    }
    due.sort((a, b) => refusalOf(a).round - refusalOf(b).round || refusalOf(a).due - refusalOf(b).due);
    return [...resent, ...due].slice(0, limit).filter((write, i) => {
      bytes += sizeOf(write);
      return i === 0 || bytes <= MAX_BATCH_BYTES;
    });
  }

  /**
   * Stores what must be on disk before an attempt.
   * @param {Write} write
   * @param {Copy | undefined} copy
   */
  #markSent(write, copy) {
    if (write.state === "waiting") this.makeDue(write.position);
    const { sendTimes, clock } = this.#records.header;
    const sendTime = write.isDated ? Math.max(sendTimes?.[write.table] ?? 0, clock?.reportedAt ?? 1) : 0;
    // A delete without a context would lose against the very versions that the person has deleted.
    const isOfCopy = copy?.tableID === write.tableID && isEqual(copy.value, write.base) && !isRebased(write);
    // The parts of an upload apply nothing, so a large write counts from beginLargePush on.
    const firstCount = isLargeWrite(write) ? 0 : 1;
    return this.#records.update(write, {
      ...isOfCopy && { context: copy.context, awaited: [] },
      state: write.state === "blocked" ? "blocked" : "sent",
      unanswered: write.unanswered > 0 ? 2 : firstCount,
      sendTime: write.sendTime || sendTime,
    });
  }

  /**
   * @param {Write} write
   * @param {{tableID: bigint, context: string}} answer
   * @param {string | undefined} reason
   */
  #deliver(write, answer, reason) {
    if (reason === NO_MAJORITY) this.#keeping.add(write, answer);
    this.#deliveries.add(write, answer.tableID, answer.context);
    const freesSpace = (write.value?.length ?? -1) < (write.base?.length ?? -1);
    if (!freesSpace) return;
    for (const position of this.#refusals.keys()) {
      if (this.#records.writes.get(position)?.reason === "quota_exceeded") this.makeDue(position);
    }
  }

  /**
   * @param {Time} now
   * @param {Write} write
   * @param {{round: number, reason: string, message: string}} refusal
   */
  #block(now, write, refusal) {
    if (unfold(this.#records, write)) return;
    // The profile was copied, and the other copy has used this ID for other writes. New writes need a new ID.
    const isClone = refusal.reason === "diverged" && write.device === this.#records.header.device;
    if (isClone) this.#records.setHeader({ device: undefined });
    if (refusal.reason === "erased") forgetOwnDelete(this.#records, idOf(write));
    this.#refuse(write, { ...refusal, due: now.elapsed + BLOCKED_PAUSE_MS });
    const suspects = refusal.reason === "diverged" ? possibleParts(this.#records, write) : [];
    for (const suspect of suspects) this.#refuse(suspect, { ...refusal, due: Infinity });
  }

  /**
   * @param {Write} write
   * @param {Omit<Refusal, "count"> & {reason?: string, message: string}} refusal A reason blocks the write.
   */
  #refuse(write, { round, due, postponed, reason, message }) {
    const count = (this.#refusals.get(write.position)?.count ?? 0) + 1, state = reason ? "blocked" : "sent";
    this.#refusals.set(write.position, { count, round, due, postponed });
    this.#records.update(write, { state, reason, message: message.slice(0, MAX_MESSAGE), round });
  }

  /**
   * @param {Time} now
   * @param {boolean} wantsLarge
   */
  #resendable(now, wantsLarge) {
    return this.#keeping.resendable(now).filter(({ write }) => isLargeWrite(write) === wantsLarge);
  }

  /** @param {boolean} wantsLarge */
  *#sendable(wantsLarge) {
    for (const write of this.#byIsLarge.of(wantsLarge)) {
      if (this.#isSendable(write)) yield write;
    }
  }

  /** @param {Write} write */
  #isSendable(write) {
    if (awaitsMove(this.#records, write)) return false;
    return this.#records.isNext(write) && !needsRetry(write) && this.#deliveries.awaitedBy(write).length === 0;
  }

  /**
   * @param {Write} write
   * @param {Time} now
   */
  #pauseOf(write, now) {
    if (write.state === "waiting") return this.#folds.pauseOf(now, write);
    const refusal = this.#refusalOf(write);
    return refusal?.round === this.#records.header.round ? Math.max(refusal.due - now.elapsed, 0) : 0;
  }

  /** @param {Write} write */
  #refusalOf({ state, position }) {
    // Any tab may correct a refused write in place, which makes it a waiting one again.
    return state === "waiting" ? undefined : this.#refusals.get(position);
  }

  /** @param {Sent} sent */
  #awaitingAnswer({ position, number, value }) {
    const write = this.#records.writes.get(position);
    const isSent = write?.state === "sent" || write?.state === "blocked";
    // A correction may have the position and the number of a large write, and be sent during that one's upload.
    const isSame = write?.number === number && isEqual(write.value, value);
    return isSent && isSame ? write : undefined;
  }
}

/**
 * Returns the lowest number for each device ID and table.
 * @param {Pick<Write, "table" | "device" | "number">[]} writes
 */
function marksOf(writes) {
  /** @type {Map<string, number>} */
  const marks = new Map();
  for (const write of writes) {
    const sequence = sequenceOf(write);
    marks.set(sequence, Math.min(write.number, marks.get(sequence) ?? Infinity));
  }
  return marks;
}

/** @param {Pick<Write, "table" | "device">} write */
function sequenceOf({ table, device }) {
  return device + table;
}

/** @param {Write} write */
function isLargeWrite(write) {
  return sizeOf(write) - WRITE_OVERHEAD > MAX_SMALL_BYTES;
}

/**
 * @param {Streak | undefined} streak
 * @param {Time} now
 * @returns {Streak}
 */
function withFailure(streak, now) {
  return streak ? { ...streak, count: streak.count + 1 } : { count: 1, since: now.elapsed };
}

/**
 * @param {Streak} streak
 * @param {Time} now
 */
function isStalled({ count, since }, now) {
  return count >= MIN_STALL_ATTEMPTS && now.elapsed - since >= STALL_AFTER_MS;
}
