// One feed of the leading tab, with its syncs and its requests for large entries. Any failure ends them all.

import { UnavailableError } from "../errors.js";
import { onAbort } from "../wait.js";
import { isStorageFull } from "./database.js";
import { Downloads } from "./downloads.js";
import { COMPARE, encodeOpening, encodeRequest, encodeSync, readBlocks, readFrames } from "./feed-codec.js";
import { Follower, REOPEN } from "./follower.js";
import { setAside } from "./lost.js";
import { openFeed } from "./open-feed.js";
import { noteAnnounced } from "./overlaps.js";
import { showRetained } from "./queue/retained.js";
import { areSame, wouldDrop } from "./prefixes.js";
import { asKvnodeError, MIN_BYTES_PER_MS, SILENCE_MS, silentError, within } from "./remote.js";
import { now, pauseAfter, serial } from "./tasks.js";
import { need } from "./wire.js";

/** @import { Step } from "./database.js" */
/** @import { Delivery, Frame } from "./feed-codec.js" */
/** @import { Arrived, Draft, Stored, TableUpdate, Update } from "./follower.js" */
/** @import { Leader } from "./leader.js" */
/** @import { Time } from "./queue/types.js" */
/** @import { Key } from "./wire.js" */

const SYNC_INTERVAL_MS = 30_000;
/** An answer that has come this soon gives the cluster's time. A later one only bounds it. */
const MAX_TIME_AGE_MS = 5000;
const MIN_ASK_DELAY_MS = 250;
/** How long after a push the next sync is sent, if the node confirms writes without one. */
const EXPECTED_WITHIN_MS = 1000;
const MAX_NOTED_ROWS = 1024;
/**
 * After these statuses, a feed is requested without an opening. A node of 0.4.0 refuses one with 400. A 403 may be for
 * another user than the database's, which only whoami then shows.
 */
const REFUSALS_OF_OPENING = [400, 403];

/** Connection is a feed. Call `run` once. */
export class Connection {
  feed = "";
  acceptsPatches = false;
  /** The wall clock's time at which the last answered sync was sent. An answer may wait while the tab is frozen. */
  answeredAt = 0;
  /** When the first answer arrived. Its request may have been stalled for as long as the device was offline. */
  firstAnsweredAt = 0;

  #leader;
  #follower;
  #prefixes;
  /** @type {{token?: string}} That of the request. */
  #login = {};
  #controller = new AbortController();
  signal = this.#controller.signal;
  #inTurn = serial();
  /** The monotonic time of the last bytes from the node, or else of the start. */
  #heardAt = now().elapsed;
  #syncedAt = now();
  /** The round of the queue when the last sync was sent. */
  #round = 0;
  /** The device's ID in the last sync. A cluster without users finds the reports of overlaps by it. */
  #device = "";
  /** @type {Set<string>} The contexts that syncs have named. Those that were not confirmed are named again later. */
  #named = new Set();
  #askDelay = 0;
  #askAgainAt = 0;
  /** @type {Set<string>} The contexts that the node is about to confirm without a sync. */
  #expected = new Set();
  #expectedUntil = Infinity;
  #hasWritten = false;
  /** @type {unknown} It is set once the storage has had no room for the copy. */
  #fullError;
  /** @type {Set<string>} The tables whose next update is the result of a comparison. */
  #compared = new Set();
  /** @type {Promise<boolean> | undefined} The idle tasks share one wait, since every frame ends it. */
  #nextChange;

  /**
   * @param {Leader} leader
   * @param {Stored} stored
   */
  constructor(leader, stored) {
    this.#leader = leader;
    this.#prefixes = stored.prefixes;
    this.#follower = new Follower(stored, leader.unfinished);
  }

  /** Reports whether the catch-up is complete. */
  get isCurrent() {
    return this.#follower.isCurrent;
  }

  /**
   * Follows the feed, and runs further tasks beside it, until something fails.
   * @param {string[]} tables
   * @param {(() => Promise<void>)[]} tasks
   * @returns {Promise<never>}
   */
  async run(tables, tasks) {
    const unlink = onAbort(this.#leader.signal, (reason) => this.end(reason));
    const lanes = new Downloads(this.#leader, this, this.#follower);
    const own = [() => this.#read(tables), () => this.#sendSyncs(), () => lanes.run(false), () => lanes.run(true)];
    await Promise.all([...own, ...tasks].map((task) => task().catch((error) => this.end(error))));
    unlink();
    throw this.signal.reason;
  }

  /** @param {unknown} reason */
  end(reason) {
    this.#controller.abort(reason);
  }

  /** Ends the feed if the store follows other prefixes by now. */
  checkPrefixes() {
    const { prefixes } = this.#leader.database.meta;
    if (areSame(prefixes, this.#prefixes)) return;
    // A page follows one prefix after another. Each interrupted catch-up would cost a comparison of its whole table.
    const wanted = new Set(prefixes), isStillWanted = this.#prefixes?.every((prefix) => wanted.has(prefix));
    if (!isStillWanted || !this.#follower.isCopying) this.end(REOPEN);
  }

  /** Asks for a sync, which also shows whether the feed still works. Returns its ID. */
  requestSync() {
    this.#follower.wantsSync = true;
    this.#leader.changed.raise();
    return this.#follower.sent + 1;
  }

  /**
   * Returns the handler and rules of a table, as this feed has announced them. There are none if the handler is
   * disabled, or if the copy can no longer be stored.
   * @param {string} table
   */
  rulesOf(table) {
    const copy = this.#follower.drafts.get(table)?.copy;
    return copy?.handlerHash && !this.#fullError ? copy : undefined;
  }

  /**
   * Delays the sync that follows a delivery, because the push has asked for its confirmation.
   * @param {string} context
   */
  expectConfirmation(context) {
    this.#expected.add(context);
    this.#expectedUntil = Math.min(this.#expectedUntil, now().elapsed + EXPECTED_WITHIN_MS);
  }

  /** @param {number} [ms] */
  wait(ms = Infinity) {
    const { changed } = this.#leader;
    if (ms < Infinity) return changed.wait(this.signal, ms);
    return this.#nextChange ??= changed.wait(this.signal).finally(() => { this.#nextChange = undefined; });
  }

  /**
   * @param {Draft} draft
   * @param {Key} key
   */
  rowOf(draft, key) {
    return this.#inTurn(() => this.#follower.rowOf(draft, key));
  }

  /** @param {Arrived[]} entries */
  async show(entries) {
    if (entries.length === 0) return;
    await this.#inTurn(async () => this.#store(await this.#follower.show(entries)));
    this.#leader.noteDownload(undefined);
  }

  /** @param {string[]} tables */
  async *#open(tables) {
    const { remote, database } = this.#leader;
    const name = `browser-${database.meta.issuer.slice(0, 8)}`, copies = this.#follower.copies(tables);
    const prefixes = this.#prefixes ?? (copies.some(({ keys }) => keys) ? [""] : undefined);
    const request = encodeRequest(name, tables, copies, prefixes);
    this.#login = await remote.uncheckedLogin(this.signal);
    const sync = this.#encodeSync(this.#follower.openingSync(), now(), true);
    const body = encodeOpening(request, { user: database.meta.user, sync, sums: copies.map(({ sums }) => sums) });
    try {
      return yield* openFeed(remote, { body, login: this.#login }, this.signal);
    } catch (error) {
      if (this.feed || !REFUSALS_OF_OPENING.includes(asKvnodeError(error).status)) throw error;
    }
    this.#follower.withdrawOpening();
    yield* openFeed(remote, { body: request, login: await remote.login("/v1/feed", this.signal) }, this.signal);
  }

  /** @param {string[]} tables */
  async #read(tables) {
    const chunks = this.#open(tables);
    const next = () => chunks.next().finally(() => { this.#heardAt = now().elapsed; });
    for await (const frame of readFrames(readBlocks({ next }))) {
      const askedAt = this.#syncedAt.wall;
      if (this.#follower.hasOpening && !this.feed) {
        need(frame.identity);
        await this.#leader.remote.check(this.#login, frame.identity);
      }
      if (frame.answered <= this.#follower.answered) frame.answered = 0; // a repeated sync may be answered twice
      await this.#inTurn(async () => this.#store(await this.#follower.receive(frame), frame));
      this.#heardAt = now().elapsed; // on a slow device, the frames of one chunk may take long to store
      if (frame.feed) [this.feed, this.acceptsPatches] = [frame.feed, frame.acceptsPatches];
      if (frame.answered) {
        this.answeredAt = askedAt;
        this.firstAnsweredAt ||= now().wall;
        this.#leader.noteAnswer();
        if (this.isCurrent) this.#leader.noteDownload(undefined);
        if (this.isCurrent && !this.#fullError) this.#leader.noteCaughtUp();
      }
      this.#leader.changed.raise();
    }
    throw new UnavailableError("unreachable", "the feed has ended");
  }

  /**
   * If the copy does not fit, it stays as it is, and the feed lasts only until the pending writes have been pushed.
   * @param {Update} update
   * @param {Frame} [frame]
   */
  async #store(update, frame) {
    try {
      if (!this.#fullError) {
        await this.#write(update, frame);
        return await this.#leader.drafts.save(this.#follower.drafts.values());
      }
    } catch (error) {
      if (!isStorageFull(error)) throw error;
      this.#fullError = error;
      await this.#leader.drafts.makeRoom();
    }
    await this.#write({ tables: [], confirmed: [] }, frame);
    const { queue } = this.#leader.database;
    if (queue.pushes.due(now(), false) === 0 || queue.pushes.due(now(), true) === 0) return;
    // The device's own writes may fill the space that their rows need. The next feed brings them back.
    await this.#leader.transact("write", (step) => {
      step.queue.deliveries.forgetShown();
      step.meta.syncedRound = 0;
    });
    throw this.#fullError;
  }

  /**
   * @param {Update} update
   * @param {Frame} [frame]
   */
  async #write({ tables, confirmed, cluster }, frame) {
    for (const { kind, table } of frame?.sections ?? []) if (kind === COMPARE) this.#compared.add(table);
    const announced = frame?.sections.filter(({ announcement }) => announcement.access?.send_time) ?? [];
    const hasNews = tables.length + announced.length + confirmed.length > 0 || frame?.reports !== undefined;
    if (!hasNews && !frame?.answered) return;
    const round = frame?.answered && this.isCurrent && !this.#fullError ? this.#round : 0;
    await this.#leader.transact("write", async (step) => {
      const { meta, queue } = step;
      const sentAt = Math.floor((frame?.time ?? 0) / 1000);
      const waited = step.now.wall - this.#syncedAt.wall, isPrompt = frame?.answered && waited < MAX_TIME_AGE_MS;
      if (frame?.time && (isPrompt || !queue.header.clock)) {
        queue.observeTime(sentAt, step.now, Math.min(waited, MAX_TIME_AGE_MS));
      } else if (frame?.time && frame.answered) {
        queue.observeLateTime(sentAt, step.now, waited);
      }
      for (const { table, announcement } of announced) queue.observeSendTime(table, announcement.access.send_time);
      if (wouldDrop(meta, this.#prefixes)) throw REOPEN;
      if (!this.#hasWritten) showRetained(queue);
      for (const update of tables) await this.#writeTable(step, update, sentAt);
      for (const write of confirmed) queue.deliveries.confirm(write);
      if (frame?.reports !== undefined) noteAnnounced(meta, frame.reports);
      meta.cluster = cluster ?? meta.cluster;
      if (areSame(meta.prefixes, this.#prefixes)) meta.syncedRound = Math.max(meta.syncedRound, round);
    });
    this.#hasWritten = true;
    for (const { table } of tables) this.#compared.delete(table);
    for (const { context } of confirmed) this.#named.delete(context);
    if (!this.signal.aborted) this.#noteInCopy({ tables, confirmed });
  }

  /**
   * @param {Step} step
   * @param {TableUpdate} update
   * @param {number} sentAt
   */
  async #writeTable(step, update, sentAt) {
    await setAside(step, update, this.#compared.has(update.table));
    if (update.copy) update.copy.seenAt = Math.max(step.queue.clusterTime(step.now), sentAt);
    // Subscriptions also wait for a new prefix that has no keys.
    if (!areSame(step.meta.tables.get(update.table)?.copy?.followed, update.copy?.followed)) step.changed = undefined;
    await step.updateTable(update);
  }

  /**
   * Tells the queue which versions a stored update has, so that it need not ask for them before it folds a write.
   * @param {Update} update
   */
  #noteInCopy({ tables, confirmed }) {
    const { deliveries } = this.#leader.database.queue;
    for (const { table, copy, rows } of tables.filter((update) => update.copy?.handlerHash)) {
      for (const [key, row] of [...rows].slice(-MAX_NOTED_ROWS)) {
        // While a key's entry is being fetched, its row may be from an earlier feed.
        if (row && !copy?.awaited.has(key)) deliveries.noteInCopy({ table, key, context: row.context });
      }
    }
    for (const delivery of confirmed.filter(({ table }) => this.rulesOf(table))) deliveries.noteInCopy(delivery);
  }

  /**
   * Returns the milliseconds until a sync that is not urgent is due.
   * @param {Time} time
   * @param {Delivery[]} deliveries Those that it would name.
   */
  #pauseBeforeSync(time, deliveries) {
    // During a catch-up or a download, a confirmation without a sync is of no use.
    if (deliveries.some(({ context }) => !this.#expected.has(context) || !this.isCurrent)) return 0;
    // Only the wall clock shows that the machine has slept, and only the other that a wall clock has gone back.
    const age = Math.max(time.wall - this.#syncedAt.wall, time.elapsed - this.#syncedAt.elapsed);
    return Math.min(SYNC_INTERVAL_MS - age, this.#expectedUntil - time.elapsed);
  }

  async #sendSyncs() {
    const follower = this.#follower, { database } = this.#leader;
    for (let allowedAt = 0; ;) {
      const time = now(), { queue } = database;
      if (!this.feed || follower.sent > follower.answered) {
        const left = Math.max(this.#heardAt, allowedAt) + SILENCE_MS - time.elapsed;
        if (left <= 0) throw silentError();
        await this.wait(left);
        continue;
      }
      if (this.#named.size === 0) this.#askDelay = 0;
      if (time.elapsed >= this.#askAgainAt) this.#named.clear();
      const deliveries = queue.unconfirmed().filter((one) => !this.#named.has(one.context) && follower.canConfirm(one));
      const hasNewID = !database.meta.user && (queue.header.device ?? "") !== this.#device;
      const isUrgent = queue.header.round > this.#round || follower.wantsSync || hasNewID;
      const pause = this.#pauseBeforeSync(time, deliveries);
      if (!isUrgent && pause > 0) {
        await this.wait(Math.min(pause, this.#named.size > 0 ? this.#askAgainAt - time.elapsed : Infinity));
        continue;
      }
      this.#expected.clear();
      this.#expectedUntil = Infinity;
      const sync = await this.#inTurn(() => follower.nextSync(deliveries));
      if (this.#named.size === 0 && sync.deliveries.length > 0) {
        this.#askDelay = Math.min(Math.max(2 * this.#askDelay, MIN_ASK_DELAY_MS), SYNC_INTERVAL_MS);
        this.#askAgainAt = time.elapsed + this.#askDelay;
      }
      for (const { context } of sync.deliveries) this.#named.add(context);
      const body = this.#encodeSync(sync, time, isUrgent);
      await this.#postSync(body);
      allowedAt = now().elapsed + body.length / MIN_BYTES_PER_MS;
    }
  }

  /**
   * Returns a sync that is about to be sent, and notes what its answer will cover.
   * @type {(sync: ReturnType<Follower["nextSync"]>, time: Time, isUrgent: boolean) => Uint8Array}
   */
  #encodeSync(sync, time, isUrgent) {
    const { queue } = this.#leader.database;
    this.#round = queue.header.round;
    this.#syncedAt = time;
    this.#device = queue.header.device ?? "";
    return encodeSync({ ...sync, isUrgent, report: queue.report(time) });
  }

  /**
   * Repeats a sync that a rate limit has refused, as after a large push. A new feed would cost the node more.
   * @param {Uint8Array} body
   */
  async #postSync(body) {
    for (let failures = 0; ; failures++) {
      try {
        return await within(this.#postUntilHeard(body), SILENCE_MS + body.length / MIN_BYTES_PER_MS, this.signal);
      } catch (error) {
        if (asKvnodeError(error).status !== 429) throw error;
        await this.#leader.retry.wait(this.signal, pauseAfter(failures, error));
      }
    }
  }

  /** @param {Uint8Array} body */
  async #postUntilHeard(body) {
    while (this.#follower.sent > this.#follower.answered) {
      try {
        return void await this.#leader.remote.call(`/v1/feed/${this.feed}/sync`, { body, series: "sync" }, this.signal);
      } catch (error) {
        if (!asKvnodeError(error).details.isSilent || this.signal.aborted) throw error;
      }
    }
  }
}
