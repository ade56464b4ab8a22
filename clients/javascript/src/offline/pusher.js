// Sends the pending writes to the node of a feed. Small and large writes have a pusher each, so that a photo delays no
// edit. Each key has at most one write in flight.

import { toText } from "../encoding.js";
import { KvnodeError } from "../errors.js";
import { isStorageFull } from "./database.js";
import { copyOf } from "./entries.js";
import { narrow } from "./feed-codec.js";
import { exactHandlerOf, settingsOf } from "./handler.js";
import { dropResent } from "./lost.js";
import { listOverlap } from "./overlaps.js";
import {
  BLOCKED, decodeAnswers, DELIVERED, encodePush, LATER, NO_MAJORITY, NO_WRITE, UNEXPANDED, withPatches,
} from "./push-codec.js";
import { checksOf, keptChecksOf } from "./queue/checks.js";
import { MAX_WRITES } from "./queue/pushes.js";
import { sizeOf } from "./queue/records.js";
import { asKvnodeError, UnsentError } from "./remote.js";
import { now, pauseAfter, sha256Hex } from "./tasks.js";
import { idOf, keyBytes, need } from "./wire.js";

/** @import { Connection } from "./connection.js" */
/** @import { Step } from "./database.js" */
/** @import { Leader } from "./leader.js" */
/** @import { Answer } from "./push-codec.js" */
/** @import { Apply } from "./queue/folds.js" */
/** @import { Sent } from "./queue/types.js" */

/**
 * Push is the writes of one request.
 * @typedef {object} Push
 * @property {Sent[]} writes
 * @property {Sent[]} patched The same writes as they travel.
 * @property {boolean} hasBegun The storage already says that they may have been applied.
 */
/**
 * Attempt says how far a push has got.
 * @typedef {object} Attempt
 * @property {boolean} [hasProgressed] The node has more of the upload than ever before.
 * @property {boolean} [isUploaded]
 * @property {boolean} [isSent]
 */

const MIN_PART_BYTES = 4 << 10, FIRST_PART_BYTES = 32 << 10, MAX_PART_BYTES = 256 << 10, QUICK_PART_MS = 1000;
/** A write's send time comes from the feed, so that must have answered lately, and not before the machine slept. */
const MAX_ANSWER_AGE_MS = 120_000;

/**
 * @param {Connection} connection
 * @param {Sent[]} push
 */
function asksForConfirmation(connection, push) {
  return push.every(({ table }) => connection.rulesOf(table));
}

/**
 * @param {Connection} connection
 * @param {Step} step
 * @param {Sent[]} push
 * @param {Answer[]} answers
 */
async function storeAnswers(connection, step, push, answers) {
  const { pushes, deliveries } = step.queue;
  push.forEach((sent, i) => pushes.answer(step.now, sent, answers[i]));
  for (const sent of push.filter(({ isResent }, i) => isResent && answers[i]?.outcome === DELIVERED)) {
    await dropResent(step, sent);
  }
  const delivered = push.flatMap(({ table, key, isResent }, i) => {
    return answers[i]?.outcome === DELIVERED && !isResent ? { table, key, context: answers[i].context ?? "" } : [];
  });
  if (asksForConfirmation(connection, push)) delivered.forEach(({ context }) => connection.expectConfirmation(context));
  // The feed's confirmation may overtake the answer.
  for (const write of delivered.filter((one) => deliveries.isInCopy(one))) deliveries.confirm(write);
}

/**
 * Returns a refusal that no blocked write shows, because a later edit has taken its place at once. Otherwise a person who
 * keeps typing would not learn that nothing is saved.
 * @param {Step} step
 * @param {Sent[]} push
 * @param {Answer[]} answers
 */
function hiddenRefusal({ queue }, push, answers) {
  const refused = answers.find(({ outcome }, i) => {
    const next = queue.firstUndelivered(idOf(push[i]));
    return outcome === BLOCKED && next?.state === "waiting" && next.firstPosition !== undefined;
  });
  return refused?.reason ? new KvnodeError(refused.reason, refused.message ?? "") : undefined;
}

/** Pusher sends the small or the large writes of a leading tab, over one connection after another. */
export class Pusher {
  #leader;
  #isLarge;
  /** A failure halves these and a success doubles them, so that requests fit a link that is often cut. */
  #maxWrites = MAX_WRITES;
  #partBytes = FIRST_PART_BYTES;
  #failures = 0;
  /** @type {Map<number, number>} How often a node could not expand a write, by its position. */
  #unexpanded = new Map();
  /** How much the node has of the last upload, and the most that it has had. */
  #upload = { digest: "", received: 0, most: 0 };

  /**
   * @param {Leader} leader
   * @param {boolean} isLarge
   */
  constructor(leader, isLarge) {
    this.#leader = leader;
    this.#isLarge = isLarge;
  }

  /** @param {Connection} connection */
  async run(connection) {
    const leader = this.#leader;
    for (;;) {
      const time = now();
      const hasRecentAnswer = time.wall - connection.answeredAt < MAX_ANSWER_AGE_MS;
      const { joins, pushes } = leader.database.queue;
      const due = joins.candidates().length > 0 ? 0 : pushes.due(time, this.#isLarge);
      const pause = hasRecentAnswer ? due : Infinity;
      if (pause > 0) {
        await connection.wait(pause);
        continue;
      }
      const push = await leader.transact("sync", async (step) => {
        return this.#prepare(connection, step, await this.#next(connection, step));
      });
      if (push.writes.length > 0) await this.#deliver(connection, push);
    }
  }

  /**
   * @param {Connection} connection
   * @param {Step} step
   */
  async #next(connection, step) {
    const { folds, joins } = step.queue;
    for (const write of joins.candidates()) {
      const { table, key, position: id } = write;
      const places = joins.join(write, await copyOf(step, table, key), this.#applyOf(connection, table));
      if (places.length > 0) listOverlap(step.meta, { id, table, key, places });
    }
    await Promise.all(folds.candidates(step.now).map(async (write) => {
      const { table, key } = write;
      // A folded write is dated after the copy. One from a tunnel would then beat a newer edit of another device.
      const wasOffline = (write.begunAt ?? 0) < connection.firstAnsweredAt;
      const apply = wasOffline ? undefined : this.#applyOf(connection, table);
      folds.fold(step.now, write, await copyOf(step, table, key), apply);
    }));
    const copies = new Map();
    for (const { table, key, position } of step.queue.pushes.lackingContext()) {
      const copy = await copyOf(step, table, key);
      copies.set(position, { ...copy, context: copy.isUnresolved ? narrow(copy.context) : copy.context });
    }
    const limit = this.#isLarge ? 1 : this.#maxWrites;
    return step.queue.pushes.next(step.now, { isLarge: this.#isLarge, limit, copies }).map((sent) => {
      const checks = sent.isResent ? "" : checksOf(step.queue, sent);
      return { ...sent, context: sent.context + checks + keptChecksOf(step.queue, sent) };
    });
  }

  /**
   * A large write with a small patch has no upload to wait for. So its attempt is noted at once, which saves storing
   * its values a second time.
   * @param {Connection} connection
   * @param {Step} step
   * @param {Sent[]} writes
   * @returns {Push}
   */
  #prepare({ acceptsPatches }, { queue }, writes) {
    const patched = writes.map((sent) => {
      return acceptsPatches ? withPatches(sent, this.#unexpanded.get(sent.position) ?? 0) : sent;
    });
    if (!this.#isLarge || writes.length === 0) return { writes, patched, hasBegun: true };
    const needsNoUpload = sizeOf(patched[0]) < MIN_PART_BYTES / 2;
    const hasBegun = needsNoUpload && queue.pushes.beginLargePush(writes[0]);
    return { writes, patched, hasBegun };
  }

  /**
   * Returns the handler of a table with its rules, if this tab has the very module that the nodes run.
   * @param {Connection} connection
   * @param {string} table
   * @returns {Apply | undefined}
   */
  #applyOf(connection, table) {
    const rules = connection.rulesOf(table), handler = exactHandlerOf(this.#leader.handlers, rules);
    if (!handler) return undefined;
    return (shown, { key, value, base }, { mayOverwrite } = {}) => {
      const edit = { key: keyBytes(key), shown, value, seen: base, ...settingsOf(rules) };
      return mayOverwrite ? handler.overwrite(edit) : handler.fold(edit);
    };
  }

  /**
   * @param {Connection} connection
   * @param {Push} prepared
   */
  async #deliver(connection, prepared) {
    const push = prepared.writes, attempt = /** @type {Attempt} */ ({});
    /** @type {Answer[]} */
    let answers;
    try {
      answers = await this.#send(connection, prepared, attempt);
    } catch (error) {
      return this.#fail(connection, push, error, attempt);
    }
    [this.#failures, this.#maxWrites] = [0, Math.min(2 * this.#maxWrites, MAX_WRITES)];
    push.forEach(({ position }, i) => {
      const count = this.#unexpanded.get(position) ?? 0;
      if (answers[i]?.outcome !== UNEXPANDED) this.#unexpanded.delete(position);
      else if (count < 2) this.#unexpanded.set(position, count + 1);
      else answers[i] = { outcome: LATER };
    });
    await this.#store(connection, push, answers).catch((error) => {
      if (!isStorageFull(error)) throw error;
      // A full storage must not keep the pending writes from being delivered, so these are not kept.
      const plain = answers.map((answer) => answer.reason === NO_MAJORITY ? { ...answer, reason: "" } : answer);
      return this.#store(connection, push, plain);
    });
  }

  /**
   * @param {Connection} connection
   * @param {Sent[]} push
   * @param {Answer[]} answers
   */
  #store(connection, push, answers) {
    const leader = this.#leader;
    return leader.transact("write", async (step) => {
      await storeAnswers(connection, step, push, answers);
      // The status must be right by the end of this transaction, with which sync() may return.
      const { message } = step.queue.pushes.firstPostponed() ?? {};
      leader.notePush(message ? new KvnodeError("postponed", message) : hiddenRefusal(step, push, answers));
    });
  }

  /**
   * @param {Connection} connection
   * @param {Push} prepared
   * @param {Attempt} attempt
   */
  async #send(connection, { writes: push, patched, hasBegun }, attempt) {
    const { feed, signal } = connection;
    let body = await encodePush(patched), upload;
    if (this.#isLarge && body.length > Math.min(this.#partBytes, FIRST_PART_BYTES)) {
      // The upload leaves out the mark, which may change before the next attempt.
      const [{ value, base, encoding }] = patched, none = new Uint8Array();
      upload = await this.#uploadParts(connection, await encodePush([{ ...NO_WRITE, value, base, encoding }]), attempt);
      attempt.isUploaded = true;
      body = await encodePush([{ ...patched[0], value: value && none, base: base && none, encoding: 0 }]);
    }
    const headers = {
      "Replica-Feed": feed,
      "Keep-Expiry": push.map(({ keepsExpiry }) => Number(keepsExpiry)).join(""),
      ...asksForConfirmation(connection, push) && { "Replica-Confirm": "true" },
    };
    if (!hasBegun) {
      const isPending = await this.#leader.transact("sync", ({ queue }) => queue.pushes.beginLargePush(push[0]));
      if (!isPending) return [];
    }
    signal.throwIfAborted();
    attempt.isSent = true;
    return decodeAnswers(await this.#leader.remote.call("/v1/push", { body, headers, query: { upload }, series: this.#isLarge ? "large" : "small" }, signal));
  }

  /**
   * Uploads some bytes, or the rest of them, and returns their digest.
   * @param {Connection} connection
   * @param {Uint8Array} bytes
   * @param {Attempt} attempt
   */
  async #uploadParts({ feed, signal }, bytes, attempt) {
    const digest = await sha256Hex(bytes);
    if (this.#upload.digest !== digest) this.#upload = { digest, received: 0, most: 0 };
    // The last part is sent even if the node had all, because it may have dropped the upload since.
    for (let offset = Math.min(this.#upload.received, bytes.length - 1); offset < bytes.length;) {
      const request = { body: bytes.subarray(offset, offset + this.#partBytes), query: { upload: digest, size: bytes.length, offset } };
      const startedAt = now().elapsed, isFirst = offset === 0;
      const answer = await this.#leader.remote.call("/v1/push/parts", { ...request, series: "parts", headers: { "Replica-Feed": feed } }, signal);
      offset = this.#upload.received = JSON.parse(toText(answer)).received;
      need(offset > 0 || !isFirst);
      if (offset > this.#upload.most) [this.#upload.most, this.#failures, attempt.hasProgressed] = [offset, 0, true];
      if (now().elapsed - startedAt < QUICK_PART_MS) this.#partBytes = Math.min(2 * this.#partBytes, MAX_PART_BYTES);
    }
    return digest;
  }

  /**
   * @param {Connection} connection
   * @param {Sent[]} push
   * @param {unknown} cause
   * @param {Attempt} attempt
   */
  async #fail(connection, push, cause, { hasProgressed, isUploaded, isSent }) {
    const leader = this.#leader, error = asKvnodeError(cause), { status, message } = error;
    const isTemporary = error instanceof UnsentError || status === 401 || status === 429 || connection.signal.aborted;
    const wasRefused = status >= 400 && status < 500 && status !== 408 || ["not_ready", "overloaded"].includes(error.code) && status > 0;
    const hadNoEffect = !isSent || error instanceof UnsentError || wasRefused;
    const canShrink = this.#isLarge ? !isUploaded && this.#partBytes > MIN_PART_BYTES : push.length > 1;
    const countsAsFailure = !isTemporary && (isUploaded || !hasProgressed);
    // A large write pauses alone, since a proxy may refuse just this one.
    const isPostponed = countsAsFailure && this.#isLarge;
    if (status !== 429) [this.#maxWrites, this.#partBytes] = [Math.max(push.length >> 1, 1), Math.max(this.#partBytes >> 1, MIN_PART_BYTES)];
    await leader.transact("write", ({ queue, now }) => {
      if (hadNoEffect) for (const sent of push) queue.pushes.notApplied(sent);
      if (status === 413 && !canShrink) queue.pushes.answer(now, push[0], { outcome: BLOCKED, reason: "too_large", message });
      else if (isPostponed) queue.pushes.postpone(now, push[0], message);
      else if (countsAsFailure) queue.pushes.failed(now, push, message);
    });
    connection.signal.throwIfAborted();
    leader.notePush(error);
    connection.requestSync();
    if (await leader.retry.wait(connection.signal, pauseAfter(isPostponed ? 0 : this.#failures++, error))) this.#failures = 0;
  }
}
