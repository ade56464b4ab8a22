// Delivers the attachments of all tabs, one at a time. It runs beside the pushers, so that a photo delays no edit.
//
// A transfer cannot be resumed, so it outlasts the feed during which it began. That feed ends whenever its token
// expires, which is every minute or two with Clerk.
//
// Each attempt has a number. By that a node refuses to store a file again that has been deleted since an attempt whose
// answer was lost; engine/api_upload.go has the rules.

import { abortable, onAbort } from "../wait.js";
import { bytesOfAttachment, download, OCTETS, originOf, pathOf, removeUpload, uploadOf } from "./attachments.js";
import { isErasedSince } from "./lost.js";
import { asKvnodeError, UnsentError } from "./remote.js";
import { now, pauseAfter, sha256Hex } from "./tasks.js";
import { idOf, keyBytes } from "./wire.js";

/** @import { KvnodeError } from "../errors.js" */
/** @import { Upload } from "./attachments.js" */
/** @import { Connection } from "./connection.js" */
/** @import { Step } from "./database.js" */
/** @import { Leader } from "./leader.js" */

const BLOCKED_PAUSE_MS = 60_000, MAX_MESSAGE = 512;
/** After this many failures in a row, an upload is shown as blocked. */
const STALL_AFTER = 12;
/** How far the device's estimate of the cluster's time may be ahead. */
const CLOCK_MARGIN_MS = 10_000;
const DIVERGED = {
  reason: "diverged",
  message: "an attempt got no answer, and the file may have been deleted or changed since: retry or discard the write",
};

/** Uploader sends the uploads of a leading tab, over one connection after another. */
export class Uploader {
  #leader;
  #maxCacheBytes;
  /** @type {Map<number, {count: number, round: number, dueAt: number}>} By position. */
  #failures = new Map();
  /** @type {{done: Promise<void>, controller: AbortController} | undefined} The delivery in progress. */
  #delivery;
  /** @type {{position: number, message: string} | undefined} The last failure that was put into the status. */
  #reported;

  /**
   * @param {Leader} leader
   * @param {number} maxCacheBytes
   */
  constructor(leader, maxCacheBytes) {
    this.#leader = leader;
    this.#maxCacheBytes = maxCacheBytes;
  }

  /** @param {Connection} connection */
  async run(connection) {
    for (;;) {
      await this.#awaitDelivery(connection);
      const { meta: { uploads = [] }, queue: { header: { round } } } = this.#leader.database;
      if (uploads.length === 0) this.#failures.clear();
      // The upload that has failed may have been discarded or replaced since.
      if (!uploads.some(({ position }) => position === this.#reported?.position)) this.#withdrawError();
      const times = uploads.map(({ position, reason }) => {
        if (reason === DIVERGED.reason) return Infinity;
        const failure = this.#failures.get(position);
        return failure?.round === round ? failure.dueAt : 0;
      });
      const dueAt = Math.min(...times), pause = connection.answeredAt ? dueAt - now().elapsed : Infinity;
      if (pause > 0) await connection.wait(pause);
      else this.#beginDelivery(uploads[times.indexOf(dueAt)], round);
    }
  }

  /**
   * @param {Upload} upload
   * @param {number} round
   */
  #beginDelivery(upload, round) {
    const controller = new AbortController(), { signal } = controller;
    const unlink = onAbort(this.#leader.signal, (reason) => controller.abort(reason));
    const done = this.#deliver(upload, round, signal).catch((error) => {
      if (!signal.aborted) throw error;
    }).finally(() => {
      unlink();
      this.#delivery = undefined;
    });
    this.#delivery = { done, controller };
  }

  /**
   * Waits for the delivery in progress, or throws when the feed ends.
   * @param {Connection} connection
   */
  async #awaitDelivery(connection) {
    const delivery = this.#delivery, { signal } = connection;
    try {
      if (delivery) await abortable(delivery.done, signal);
      signal.throwIfAborted();
    } catch (error) {
      if (isLinkDead(connection)) delivery?.controller.abort(error);
      throw error;
    }
  }

  /**
   * @param {Upload} upload
   * @param {number} round
   * @param {AbortSignal} signal
   */
  async #deliver(upload, round, signal) {
    const leader = this.#leader, { table, key, position, size, type } = upload;
    const body = await leader.transact("read", (step) => bytesOfAttachment(step, idOf(upload)));
    const cached = body && { size: body.length, hash: await sha256Hex(body) };
    const request = size === undefined ? { method: "DELETE" } : { method: "PUT", body };
    const note = (/** @type {object | undefined} */ origin) => Object.assign(cached ?? {}, origin, { type });
    const onHeaders = (/** @type {Headers} */ answered) => note(originOf(answered));
    let isAttempted = false;
    try {
      const { hash: present, origin, isHidden } = await this.#fileAtNode(upload, signal);
      const isApplied = upload.isSent && present === cached?.hash;
      if (isApplied) note(origin);
      else {
        // A former holder may not read her record's files. The node lets her replace none, and accepts a repetition.
        const maySend = isHidden || await this.#maySend(upload, present, signal);
        if (!maySend) return void await this.#blockAsDiverged(upload);
        const identity = await leader.transact("write", (step) => beginAttempt(step, upload, present));
        if (!identity) return;
        isAttempted = true;
        const headers = { "Content-Type": type || OCTETS, ...size !== undefined && { "Idempotency-Key": identity } };
        const query = { key: keyBytes(key) };
        await leader.remote.call(pathOf(table), { ...request, headers, query, onHeaders }, signal);
      }
    } catch (error) {
      signal.throwIfAborted();
      const failure = asKvnodeError(error);
      if (failure.code === "erased") return void await this.#blockAsDiverged(upload);
      return this.#fail(upload, round, failure, isAttempted);
    }
    if (this.#failures.delete(position)) leader.notePush(undefined);
    if (size === undefined) this.#failures.clear(); // it may have freed the quota
    await leader.transact("write", (step) => removeUpload(step, position, cached, this.#maxCacheBytes));
  }

  /**
   * Reports whether an upload would undo nothing that has followed an earlier attempt, as far as the key shows. A
   * new file that was stored and deleted looks like a cut upload, and only the node that gets it again can tell.
   * @param {Upload} upload
   * @param {string | undefined} present
   * @param {AbortSignal} signal
   */
  async #maySend(upload, present, signal) {
    const { isSent, replaces, sentAt = 0 } = upload;
    if (!isSent) return true;
    if (present !== replaces) return false;
    // A key that is absent as before may have got the photo, and have been erased since.
    return Boolean(present) || !await isErasedSince(this.#leader.remote, upload, sentAt - CLOCK_MARGIN_MS, signal);
  }

  /**
   * Describes the file of a key. Its content hash is undefined if it is absent, and "" if the user may not know.
   * @param {Upload} upload
   * @param {AbortSignal} signal
   * @returns {Promise<{hash?: string, origin?: object, isHidden?: boolean}>}
   */
  #fileAtNode(upload, signal) {
    return download({ remote: this.#leader.remote, signal }, "HEAD", upload).then((found) => found ?? {}, (error) => {
      if (error instanceof UnsentError || ![403, 404, 405].includes(error.status)) throw error;
      return error.status === 404 ? {} : { hash: "", isHidden: error.status === 403 };
    });
  }

  /**
   * @param {Upload} upload
   * @param {number} round
   * @param {KvnodeError} error
   * @param {boolean} isAttempted
   */
  async #fail(upload, round, error, isAttempted) {
    const { status, code } = error, count = (this.#failures.get(upload.position)?.count ?? 0) + 1;
    const isTemporary = error instanceof UnsentError || [401, 408, 429].includes(status);
    const isClientError = status >= 400 && status < 500;
    const isRefused = code === "quota_exceeded" || isClientError && !isTemporary;
    const stalled = count >= STALL_AFTER && !isTemporary ? "stalled" : undefined;
    const pause = isRefused ? BLOCKED_PAUSE_MS : pauseAfter(count, error);
    this.#failures.set(upload.position, { count, round, dueAt: now().elapsed + pause });
    if (isRefused) this.#withdrawError();
    else this.#reportError(upload, error);
    const reason = isRefused ? code : stalled, isSent = upload.isSent || isAttempted && !hadNoEffect(error);
    await this.#update(upload, { reason, isSent, round, message: error.message.slice(0, MAX_MESSAGE) });
  }

  /** @param {Upload} upload */
  #blockAsDiverged(upload) {
    this.#withdrawError();
    return this.#update(upload, DIVERGED);
  }

  /**
   * @param {Upload} upload
   * @param {KvnodeError} error
   */
  #reportError({ position }, error) {
    this.#reported = { position, message: error.message };
    this.#leader.notePush(error);
  }

  /**
   * Removes an upload's failure from the status, but no error of another task. If an attempt is cut and the next one
   * is refused for the quota, no success follows that would end "unreachable".
   */
  #withdrawError() {
    const { connected, error } = this.#leader.link, isShown = error && error.message === this.#reported?.message;
    this.#reported = undefined;
    if (connected && isShown) this.#leader.notePush(undefined);
  }

  /**
   * Changes an upload, if it is still pending.
   * @param {Upload} upload
   * @param {Partial<Upload>} fields
   */
  #update(upload, fields) {
    return this.#leader.transact("write", (step) => {
      const stored = uploadOf(step, idOf(upload));
      if (stored?.position === upload.position) Object.assign(stored, fields);
    });
  }
}

/**
 * Records that an upload is being sent, and returns the attempt's idempotency key, unless it is no longer pending.
 * @param {Step} step
 * @param {Upload} upload
 * @param {string | undefined} replaces
 */
function beginAttempt(step, upload, replaces) {
  const { queue, meta: { uploads = [] } } = step, stored = uploadOf(step, idOf(upload));
  if (stored?.position !== upload.position) return undefined;
  const { device, number } = queue.identify(now());
  const first = upload.isSent && upload.first || { device, number };
  const sentAt = upload.isSent ? upload.sentAt : queue.clusterTime(now());
  Object.assign(stored, { isSent: true, replaces, sentAt, first });
  const unanswered = uploads.filter((other) => {
    const mayBeRepeated = other.isSent && other.reason !== DIVERGED.reason;
    return mayBeRepeated && other.table === upload.table && other.first?.device === first.device;
  });
  const mark = Math.min(first.number, ...unanswered.map((other) => other.first?.number ?? Infinity));
  const earliest = Math.max(Math.floor((sentAt ?? 0) - CLOCK_MARGIN_MS), 0);
  return ["upload", first.device, mark, first.number, number, earliest].join(":");
}

/**
 * Reports whether a feed has ended in silence, or without reaching a node. A transfer may then hang for hours.
 * @param {Connection} connection
 */
function isLinkDead({ signal: { reason }, answeredAt }) {
  return reason?.code === "unreachable" && (reason.details.isSilent || !answeredAt);
}

/** @param {KvnodeError} error */
function hadNoEffect(error) {
  const { status, code } = error, isClientError = status >= 400 && status < 500;
  if (error instanceof UnsentError) return true;
  return isClientError ? status !== 408 : status > 0 && ["quota_exceeded", "not_ready", "overloaded"].includes(code);
}
