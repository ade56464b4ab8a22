// One tab's use of a device: its tables, its status, and the decisions about blocked writes.

import { ConflictError, nodeError, UnavailableError } from "../errors.js";
import { makeOpaque } from "../opaque.js";
import { abortable, sleep } from "../wait.js";
import { DeviceAttachments, removeUpload, retryUpload } from "./attachments.js";
import { mergeBlockedKeys, mergeChangedKeys } from "./blocked-keys.js";
import { CaughtUp } from "./caught-up.js";
import { closedError } from "./database.js";
import { Presence } from "./editing/presence.js";
import { copyOf, savedEntry } from "./entries.js";
import { forwarderOf } from "./forward.js";
import { HandlerLoads } from "./handler-loads.js";
import { isOwner } from "./identity.js";
import { LostList } from "./lost.js";
import { OverlapList } from "./overlaps.js";
import { PendingList } from "./pending-list.js";
import { addPrefixes, areSame, fromPrefix, isCopied, removePrefix, spanOf, toPrefix } from "./prefixes.js";
import { needsRetry } from "./queue/blocked.js";
import { awaitsJoin } from "./queue/joins.js";
import { Remote } from "./remote.js";
import { NewRights } from "./rights.js";
import { SpaceList, StoreSpaces } from "./spaces.js";
import { bytesOf, checkSize, checkWrite, DeviceTable } from "./table.js";
import { Tabs } from "./tabs.js";
import { Wakeup } from "./tasks.js";
import { notify } from "./view.js";

/** @import { Abortable, Value } from "../types.js" */
/** @import { Changed, Database, Step } from "./database.js" */
/** @import { Handler } from "./handler.js" */
/** @import { Identity, Right } from "./identity.js" */
/** @import { Followed, Span } from "./prefixes.js" */
/** @import { Write } from "./queue/types.js" */
/** @import { Locks, LostEntry, OpenOptions, Overlap, PendingWrite, Status, Storage } from "./types.js" */
/** @import { LiveView } from "./view.js" */

/** With these errors, no first copy will arrive until a person acts. */
const LASTING_CODES = ["unauthenticated", "forbidden", "other_user", "unsupported", "cross_origin"];
/** How long a decision about a blocked write waits for the answer to its repetition. */
const REPETITION_WAIT_MS = 2000;
/** How long a refused call waits to hear whether its right is new, and then for the copy that has it. */
const IDENTITY_WAIT_MS = 3000, RIGHT_WAIT_MS = 30_000;

/** DeviceStore is a Store. */
export class DeviceStore {
  /** @type {Set<LiveView>} */
  views = new Set();
  /** @type {Map<string, Handler>} */
  handlers = new Map();
  /** @type {NewRights} */
  rights = new NewRights(this);
  /** @type {Identity} What a node has said before this tab's own requests. */
  identity = {};
  /** @type {StoreSpaces} */
  spaces;
  /** @type {CaughtUp} */
  caughtUp;

  #options;
  #storage;
  #tables;
  #tabs;
  #lost;
  #overlaps;
  /** @type {SpaceList} */
  #spaceList;
  /** It is for the requests that any tab makes by itself. */
  #remote;
  #pending = new PendingList();
  #controller = new AbortController();
  #changed = new Wakeup();
  /** @type {Set<{listener: (status: Status) => void}>} */
  #subscribers = new Set();
  /** @type {Status} */
  #status = {
    ready: false, connected: false, error: null, ...this.#pending.lists, overlaps: [], persistent: false,
    closed: false, copying: [], lost: [], undecided: 0, omitted: 0, warnings: [], prefixes: null,
    spacesPaused: false, current: false,
  };
  /** @type {Followed} Those of the status. */
  #prefixes;
  /** Some table had a copy when the store was opened. */
  #hadCopy;
  #hasAskedToPersist = false;
  #loads;

  /**
   * @param {OpenOptions & {locks: Locks}} options
   * @param {Storage} storage
   * @param {Database} database
   */
  constructor(options, storage, database) {
    this.#options = options;
    this.#storage = storage;
    this.database = database;
    this.#hadCopy = options.tables.some((name) => database.meta.tables.get(name)?.copy);
    this.caughtUp = new CaughtUp(database, options.tables, (hasAll) => {
      this.#setStatus({ current: hasAll && !this.#status.closed });
    });
    this.#lost = new LostList(database);
    this.#overlaps = new OverlapList(database);
    this.#remote = new Remote(options, async (identity, token) => {
      this.#checkUser(identity.name, token);
      this.identity = identity;
    });
    const device = { store: this, remote: this.#remote, closed: this.#controller.signal };
    this.#loads = new HandlerLoads({
      ...device, database, given: options.handlers, status: this.status,
      setWarnings: (warnings) => this.#setStatus({ warnings }), onLoaded: () => this.#mergeBlocked(),
    }, this.handlers);
    this.#spaceList = new SpaceList(device);
    this.spaces = new StoreSpaces(device, this.#spaceList);
    this.#tables = new Map(options.tables.map((name) => [name, new DeviceTable(this, name)]));
    this.#tabs = new Tabs(options, database, this.handlers, this.#controller.signal, () => this.#noteLink());
    database.onChange = (changed, isOwn) => this.#noteChange(changed, isOwn);
    database.beforeStore = (step) => mergeChangedKeys(step, this.handlers);
    database.onLost = () => void this.#closeDeleted();
    this.#noteChange(undefined, options.prefixes !== undefined); // the leading tab may have to follow them
    this.#notePersistence(storage.persisted?.());
  }

  /** @param {string} name */
  table(name) {
    const table = this.#tables.get(name);
    if (!table) throw new TypeError(`the store has no table ${name}: add it to the option tables`);
    return table;
  }

  /**
   * @param {string} table
   * @param {string} room
   * @param {{authorPrefix?: string, onError?: (error: Error) => void}} [options]
   * @returns {Presence}
   */
  presence(table, room, { authorPrefix, onError } = {}) {
    return new Presence(this, this.#options, { table, room, authorPrefix, onError });
  }

  /** @param {string} table */
  forwarder(table) {
    return forwarderOf(this, this.#options, table);
  }

  /** @param {string} table */
  attachments(table) {
    const { database, status } = this, { signal } = this.#controller;
    return new DeviceAttachments({ database, status, signal, remote: this.#remote }, this.#options, table);
  }

  status = () => this.#status;

  /** @param {(status: Status) => void} listener */
  subscribe = (listener) => {
    const subscriber = { listener };
    this.#subscribers.add(subscriber);
    notify(listener, this.#status);
    return () => void this.#subscribers.delete(subscriber);
  };

  /** @param {Abortable} [options] */
  async sync({ signal } = {}) {
    this.#tabs.noteLogin();
    const [round, position] = await this.#transact(({ queue }) => [queue.makeAllDue(), queue.header.position]);
    const isDone = () => {
      const isCurrent = this.database.meta.syncedRound >= round && this.#lost.isCheckedSince(round);
      return isCurrent && this.#overlaps.isSettled && !this.#hasUndeliveredUpTo(position);
    };
    for (;;) {
      await this.until(() => isDone() || Boolean(this.#refusedIn(round, position)), signal);
      if (isDone()) break;
      // A listener may correct the value as soon as it hears of the refusal, as a Yjs provider does.
      await sleep(0, signal);
      await this.database.idle();
      const { reason, message } = this.#refusedIn(round, position) ?? {};
      if (!reason) continue;
      throw new ConflictError("blocked", `a write is blocked as ${reason}: ${message}`, { details: { reason } });
    }
    await this.caughtUp.add(this.#options.tables);
    this.#loadHandlers(true);
    await this.until(() => this.#loads.isComplete(this.#options.tables), signal); // the person may go offline next
  }

  /** @param {number} position */
  #hasUndeliveredUpTo(position) {
    const { queue, meta } = this.database;
    for (const write of queue.writes.values()) {
      if (startsBy(write, position)) return true;
    }
    return Boolean(meta.uploads?.some((upload) => startsBy(upload, position)));
  }

  /**
   * Returns a write or an upload up to a position that needs a person, although it was repeated in a round.
   * @param {number} round
   * @param {number} position
   */
  #refusedIn(round, position) {
    const { queue, meta: { uploads = [] } } = this.database;
    return [...queue.refused(), ...uploads].filter((write) => startsBy(write, position)).find((write) => {
      const isRefused = write.reason && (needsRetry(write) || (write.round ?? 0) >= round);
      return isRefused && !("awaitsJoin" in write && awaitsJoin(queue, write));
    });
  }

  /**
   * @param {string} given
   * @param {Abortable} [options]
   */
  async follow(given, { signal } = {}) {
    const prefix = toPrefix(given);
    await this.#transact(({ meta, queue }) => {
      if (!meta.prefixes || meta.prefixes.includes(prefix)) return;
      addPrefixes(meta, [prefix]);
      queue.makeAllDue(); // the leading tab connects at once
    });
    await this.until(() => {
      if (this.#options.tables.every((table) => isCopied(this.database.meta, table, spanOf(prefix)))) return true;
      this.#checkLink();
      return false;
    }, signal);
  }

  /** @param {string} given */
  async unfollow(given) {
    await this.#transact(({ meta }) => removePrefix(meta, toPrefix(given)));
  }

  /** @param {PendingWrite | LostEntry} write */
  async discard(write) {
    if (!("state" in write)) await this.#lost.discard(write.id);
    else if (write.attachment) await this.#transact((step) => removeUpload(step, write.id));
    else await this.#decide(write, ({ queue }) => queue.discard(write.id));
    await this.#loadLost();
  }

  /**
   * @param {LostEntry} entry
   * @param {{memberName?: string}} [options]
   */
  async recover({ id }, { memberName } = {}) {
    await this.#lost.recover(id, this.#remote, this.#controller.signal, memberName).finally(() => this.#loadLost());
  }

  /** Brings the lost entries in the status up to date. */
  async #loadLost() {
    const lost = this.#lost;
    if (lost.isStale) await lost.load(() => this.#setStatus({ lost: lost.entries, ...lost.counts }));
  }

  /**
   * @param {PendingWrite} write
   * @param {Value | null} value
   */
  async replace(write, value) {
    if (write.attachment) throw new TypeError("to replace an attachment, put or delete its key again");
    const bytes = value === null ? null : bytesOf(value, this.database.queue.writes.get(write.id)?.value);
    return this.#decide(write, async (step, { table, key }) => {
      checkSize(bytes, step.queue.writes.get(write.id)?.value);
      checkWrite(step, table, key, bytes);
      const origin = step.queue.replace(step.now, write.id, bytes, await copyOf(step, table, key));
      return savedEntry(step, { table, key, value: bytes }, origin);
    });
  }

  /** @param {PendingWrite} write */
  async retry(write) {
    if (write.attachment) await this.#transact((step) => retryUpload(step, write.id));
    else await this.#decide(write, ({ queue, now }) => queue.retry(now, write.id));
  }

  /** @param {Overlap} overlap */
  async dismiss({ id }) {
    await this.#transact((step) => this.#overlaps.dismiss(step, id));
  }

  /**
   * @param {Overlap} overlap
   * @param {Abortable} [options]
   */
  async restore(overlap, options) {
    const result = await this.table(overlap.table).restoreEdit(overlap, options);
    await this.dismiss(overlap);
    return result;
  }

  /** Brings the overlaps in the status up to date. */
  async #loadOverlaps() {
    if (!this.#overlaps.isStale) return;
    await this.#overlaps.load();
    if (!this.#status.closed) this.#setStatus({ overlaps: this.#overlaps.shown() });
  }

  async close() {
    this.#controller.abort(closedError(this.database.isDeleted));
    for (const view of this.views) view.stop();
    this.#setStatus({ closed: true, connected: false, current: false });
    await this.#tabs.done;
    await this.database.idle();
    this.#storage.close();
  }

  async destroy({ force = false } = {}) {
    const isCleared = await this.database.transact("sync", (step) => {
      if (step.meta.aside?.count && !force) {
        throw new ConflictError("pending_writes", "the cluster may have lost entries that this device has: " +
          "wait until none is undecided in the status, and recover or discard the lost ones, or pass force");
      }
      const count = step.queue.numUndelivered + (step.meta.uploads?.length ?? 0);
      const subject = count === 1 ? "1 write is" : `${count} writes are`;
      if (count > 0 && !force) throw new ConflictError("pending_writes", `${subject} not delivered yet: wait for sync(), or pass force`);
      step.clear();
      return true;
    }).catch((error) => {
      if (!this.database.isDeleted) throw error;
    });
    await this.#closeDeleted();
    // Otherwise another tab has logged out first, and a database of this name would be that of the next login.
    if (isCleared) await this.#storage.destroy();
  }

  /** Closes the store, and takes the data out of its views and its status. */
  #closeDeleted() {
    const views = [...this.views];
    this.database.isDeleted = true;
    const closing = this.close();
    this.#setStatus({ ...this.#pending.clear(), overlaps: [], lost: [], undecided: 0, omitted: 0 });
    for (const view of views) view.clear();
    this.#spaceList.show([]);
    return closing;
  }

  /**
   * Asks a node for a right that the copy lacks, since the token may have gained it. If so, waits for the new copy.
   * @param {Right} right
   * @param {AbortSignal} [signal]
   */
  async awaitRight(right, signal) {
    if (this.isOffline) return;
    const isGranted = await abortable(this.#tabs.leadIfGranted(right, AbortSignal.timeout(IDENTITY_WAIT_MS)), signal);
    if (!isGranted) return;
    const late = AbortSignal.timeout(RIGHT_WAIT_MS);
    try {
      await abortable(this.until(() => Boolean(this.#tabs.leader), late), signal);
      const round = await this.#transact(({ queue }) => queue.makeAllDue());
      await abortable(this.until(() => this.database.meta.syncedRound >= round || this.isOffline, late), signal);
    } catch (error) {
      if (error !== late.reason) throw error;
      throw new UnavailableError("not_ready", `new keys of the table ${right.table} are still being copied: try again`);
    }
  }

  get isOffline() {
    return !this.#status.connected && this.#status.error !== null;
  }

  /** Fails if nothing will be copied until a person acts. */
  #checkLink() {
    const { error } = this.#status;
    if (error && LASTING_CODES.includes(error.code)) throw nodeError(error);
  }

  /**
   * Waits until the copy of a table has some followed keys, or the connection fails.
   * @param {string} table
   * @param {Span} span
   * @param {AbortSignal} [signal]
   */
  awaitKeys(table, span, signal) {
    return this.until(() => isCopied(this.database.meta, table, span) || this.isOffline, signal);
  }

  /**
   * Waits until a table has its first copy or is known to have none and, for a write, briefly for its handler. A write
   * stops waiting when the connection fails, because it is not saved yet, and a reload would lose it.
   * @param {string} name
   * @param {boolean} isWrite
   * @param {AbortSignal} [signal]
   */
  async awaitTable(name, isWrite, signal) {
    await this.until(() => {
      const { connected, error } = this.#status;
      if (this.database.meta.tables.has(name)) return true;
      this.#checkLink();
      const givesUp = error && !connected && (isWrite || this.#hadCopy);
      if (givesUp) {
        const advice = `the table ${name} has no copy here yet: connect, and try again`;
        const message = isWrite ? `nothing was saved, because ${advice}` : advice;
        throw new UnavailableError("not_ready", message, { cause: error });
      }
      return false;
    }, signal);
    if (isWrite) await this.#loads.awaitBriefly(name);
  }

  /**
   * Changes a blocked write. If it is just being repeated, the person has not seen that it may count, so this waits.
   * @template T
   * @param {PendingWrite} seen
   * @param {(step: Step, write: Write) => T} change
   */
  async #decide({ id, mayHaveCounted }, change) {
    const isAsSeen = () => mayHaveCounted || this.database.queue.writes.get(id)?.unanswered !== 1;
    await this.until(isAsSeen, AbortSignal.timeout(REPETITION_WAIT_MS)).catch(() => {});
    return this.#transact((step) => {
      const write = step.queue.writes.get(id);
      if (write?.state === "blocked" && (mayHaveCounted || !write.unanswered)) return change(step, write);
      throw nodeError({ code: "stale_context", message: "the write has been sent again or removed: look at the status again" });
    });
  }

  /**
   * @template T
   * @param {(step: Step) => T} work
   */
  async #transact(work) {
    this.#controller.signal.throwIfAborted();
    return this.database.transact("sync", work);
  }

  /**
   * @param {() => boolean} isDone
   * @param {AbortSignal} [signal]
   */
  async until(isDone, signal) {
    for (const closed = this.#controller.signal; ; await this.#changed.wait(signal)) {
      closed.throwIfAborted();
      signal?.throwIfAborted();
      if (isDone()) return;
    }
  }

  /**
   * @param {Changed} changed
   * @param {boolean} isOwn
   */
  #noteChange(changed, isOwn) {
    const { meta, queue } = this.database;
    if (isOwn) this.#tabs.post({ isChange: true });
    if (this.#status.closed) return;
    this.#tabs.leader?.noteChange();
    this.#loadHandlers();
    const hasSamePrefixes = areSame(meta.prefixes, this.#prefixes);
    const prefixes = hasSamePrefixes ? this.#status.prefixes : meta.prefixes?.map(fromPrefix);
    this.#prefixes = meta.prefixes;
    for (const view of this.views) view.noteChange(hasSamePrefixes ? changed : undefined);
    this.caughtUp.noteChange();
    this.#loadLost().catch((error) => this.#status.closed || console.error(error));
    const { pending, blocked } = this.#pending.update(queue, meta.uploads);
    this.#loadOverlaps().catch((error) => this.#status.closed || console.error(error));
    const overlaps = this.#overlaps.shown();
    const copying = this.#options.tables.filter((name) => !meta.tables.has(name)).map((name) => this.#progressOf(name));
    const ready = this.#status.ready || copying.length === 0;
    const spacesPaused = [...meta.tables.values()].some(({ copy }) => copy?.spacesPaused);
    this.#setStatus({ ready, copying, pending, blocked, overlaps, prefixes, spacesPaused });
    this.#loadSpaces().catch((error) => this.#status.closed || console.error(error));
    if (isOwn && pending.length > 0) this.#askToPersist();
  }

  /** Firefox asks the person, so this waits until there is a write to lose. The person need not ever answer. */
  #askToPersist() {
    if (this.#hasAskedToPersist) return;
    this.#hasAskedToPersist = true;
    this.#notePersistence(this.#storage.persist());
  }

  /** @param {Promise<boolean> | undefined} answer */
  #notePersistence(answer) {
    answer?.then((persistent) => persistent && this.#setStatus({ persistent }), () => {});
  }

  async #loadSpaces() {
    if (await this.#spaceList.load()) this.#changed.raise();
  }

  /** @param {string} table */
  #progressOf(table) {
    const { bytes = 0, fraction = 0 } = this.database.meta.drafts?.get(table) ?? {};
    return this.#status.copying.find((one) => one.table === table && one.bytes === bytes) ?? { table, bytes, fraction };
  }

  /** @type {(name?: string, token?: string) => void} */
  #checkUser(name, token) {
    const { meta } = this.database;
    if (isOwner(meta, name, token)) return;
    const message = `the stored data belongs to ${meta.user}, and the token does not: open each user's own store`;
    throw nodeError({ code: "other_user", message });
  }

  #noteLink() {
    if (this.#status.closed) return;
    const { connected, error } = this.#tabs.link;
    if (connected && !this.#status.connected) this.#loadHandlers(true);
    // A new version of the application has added a table, and is first loaded offline. It can still show the others.
    const ready = this.#status.ready || this.#hadCopy && error !== null;
    const isSameError = error?.message === this.#status.error?.message;
    this.caughtUp.noteLink(this.#tabs.link);
    this.#setStatus({ ready, connected, error: isSameError ? this.#status.error : error });
  }

  /** The leading tab needs the handlers of the other tabs' tables too. */
  #loadHandlers(triesAgain = false) {
    this.#loads.start([...this.#options.tables, ...this.#tabs.leader?.tables ?? []], triesAgain);
  }

  /** Catches up on the changes that the copy has gained while a handler was being loaded. */
  async #mergeBlocked() {
    if (this.#status.blocked.length > 0) await this.#transact((step) => mergeBlockedKeys(step, this.handlers));
  }

  /** @param {Partial<Status>} fields */
  #setStatus(fields) {
    /** @type {Record<string, any>} */
    const before = this.#status;
    const isSame = (/** @type {any} */ a, /** @type {any} */ b) => Array.isArray(a) ? areSame(a, b) : a === b;
    const news = Object.entries(fields).filter(([name, value]) => {
      // These two may be long, and are new arrays only if they have changed.
      return name === "pending" || name === "blocked" ? value !== before[name] : !isSame(value, before[name]);
    });
    this.#changed.raise();
    if (news.length === 0) return;
    this.#status = { ...this.#status, ...Object.fromEntries(news) };
    for (const { listener } of [...this.#subscribers]) notify(listener, this.#status);
  }

  static {
    makeOpaque(this);
  }
}

/**
 * Reports whether a write or an upload has an edit from up to a position.
 * @param {{position: number, firstPosition?: number}} write
 * @param {number} limit
 */
function startsBy({ position, firstPosition = position }, limit) {
  return firstPosition <= limit;
}
