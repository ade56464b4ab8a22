// The work of the tab that holds the lock: it follows a feed, pushes the writes of all tabs, and connects again.

import { KvnodeError } from "../errors.js";
import { onAbort } from "../wait.js";
import { cacheLimit } from "./attachments.js";
import { storeAuthor } from "./author.js";
import { Connection } from "./connection.js";
import { StoredDrafts } from "./drafts.js";
import { REOPEN, UncopyableError } from "./follower.js";
import { isOwner, loginOf } from "./identity.js";
import { runLostChecks } from "./lost.js";
import { runReports } from "./overlaps.js";
import { areSame, spanOf } from "./prefixes.js";
import { Pusher } from "./pusher.js";
import { asKvnodeError, Remote } from "./remote.js";
import { runSpaceList } from "./space-list.js";
import { Offers } from "./sums.js";
import { now, pauseAfter, Wakeup } from "./tasks.js";
import { Uploader } from "./uploader.js";
import { idOf } from "./wire.js";

/** @import { Fetched } from "./downloads.js" */
/** @import { Database, Meta, Step } from "./database.js" */
/** @import { Unfinished } from "./follower.js" */
/** @import { Handler } from "./handler.js" */
/** @import { Identity } from "./identity.js" */
/** @import { Mode, OpenOptions, Status } from "./types.js" */

/**
 * `caughtUp` has the tables whose copies have caught up since the last failure.
 * @typedef {Pick<Status, "connected" | "error"> & {lacksLogin?: boolean, caughtUp?: string[]}} Link
 */

/** After a feed that has lasted this long, the pause before the next starts small again. */
const STABLE_MS = 5000;
/** So it does after one that has caught up. But it grows while such feeds keep ending sooner than this. */
const BRIEF_MS = 1000;
/** The copy of a table is deleted if no tab has listed it for this long. */
const MAX_UNLISTED_MS = 30 * 86_400_000;

/** @param {Meta} meta */
function lastConnectedAt({ listedAt }) {
  return Math.max(...listedAt?.values() ?? []);
}

/** Leader is one term of a leading tab. */
export class Leader {
  /** Is raised by anything that may give a task work, and `retry` by anything that should end a pause after a failure. */
  changed = new Wakeup();
  retry = new Wakeup();
  /** @type {Map<string, Unfinished>} */
  unfinished = new Map();
  drafts = new StoredDrafts(this);
  /** @type {Map<boolean, Fetched>} What has arrived of a large entry, in each lane. */
  interrupted = new Map();
  /** @type {Link} */
  link = { connected: false, error: null };
  /** @type {string[]} The tables of the current feed, and those that it leaves out as uncopyable. */
  tables = [];

  #controller = new AbortController();
  signal = this.#controller.signal;
  #wanted;
  #uploader;
  #offers = new Offers(this);
  /** @type {Map<string, UncopyableError>} The next term tries these tables again. */
  #uncopyable = new Map();
  #onLink;
  #number = 0;
  #round = 0;
  #grants = "";
  /** @type {string | undefined} Why a large entry keeps failing. */
  #downloadFailure;
  /** @type {Connection | undefined} */
  #connection;

  /**
   * @param {OpenOptions} options
   * @param {Database} database
   * @param {Map<string, Handler>} handlers Those that the tab has loaded.
   * @param {() => void} onLink
   */
  constructor(options, database, handlers, onLink) {
    this.database = database;
    this.handlers = handlers;
    this.remote = new Remote(options, (identity, token) => this.#checkUser(identity, token));
    this.#wanted = new Set(options.tables);
    this.#onLink = onLink;
    this.#uploader = new Uploader(this, cacheLimit(options));
  }

  /**
   * Leads until the signal aborts or another tab has taken over.
   * @param {AbortSignal} signal
   */
  async run(signal) {
    onAbort(signal, (reason) => this.#controller.abort(reason));
    const pushers = [new Pusher(this, false), new Pusher(this, true)];
    this.#onLink();
    for (let failures = 0, numBrief = 0; !this.signal.aborted; failures++) {
      const startedAt = now().elapsed, round = this.#round;
      const error = await this.#follow(pushers).catch((cause) => this.#leaveOutTable(cause)).catch(asKvnodeError);
      if (this.signal.aborted) return;
      const lifetime = this.#connection?.answeredAt ? now().elapsed - startedAt : 0, wasStable = lifetime > STABLE_MS;
      if (lifetime > BRIEF_MS) numBrief = 0;
      if (this.#connection?.answeredAt && this.#connection.isCurrent) failures = lifetime > BRIEF_MS ? 0 : numBrief++;
      this.#connection = undefined;
      // A feed ends when its token expires, and the next one gets a new token.
      const reopens = error === REOPEN || wasStable && error.code === "unauthenticated";
      // The application may have called sync() while this attempt was failing.
      const isAsked = reopens || this.#round > round && error.status !== 429;
      if (isAsked || wasStable) failures = 0;
      if (!reopens) this.#setLink(false, error);
      if (!isAsked && await this.retry.wait(this.signal, pauseAfter(failures, error)).catch(() => {})) failures = 0;
    }
  }

  /** @param {Pusher[]} pushers */
  async #follow(pushers) {
    this.#number ||= await this.database.transact("write", async (step) => {
      this.signal.throwIfAborted(); // the tab may have been frozen since it got the lock
      await this.#deleteUnlisted(step);
      return ++step.meta.leader;
    });
    const stored = await this.transact("read", async (step) => {
      const { tables, cluster, prefixes } = structuredClone(step.meta), held = new Map();
      // The tables of pages that are not open count too. Their delivered writes are shown until the copy has them, their
      // rights may end, and all copies must be from one cluster.
      const copied = [...tables.keys()].filter((table) => tables.get(table)?.copy);
      this.tables = [...new Set([...this.#wanted, ...copied, ...[...step.queue.writes.values()].map(({ table }) => table)])];
      for (const table of this.tables) {
        const copy = tables.get(table)?.copy;
        if (copy) held.set(table, { origin: copy.origin, isProtected: copy.isOnDisk && (await step.rows(table, { limit: 1 })).length > 0 });
      }
      await this.drafts.load(step);
      step.queue.deliveries.forgetConfirmations();
      return { tables, cluster, prefixes, held };
    });
    const selected = this.tables.filter((table) => !this.#uncopyable.has(table));
    if (selected.length === 0) throw new KvnodeError("unsupported", String(this.#uncopyable.get(this.tables[0])?.message));
    await this.#offers.prepare(selected, now().wall - lastConnectedAt(this.database.meta));
    const connection = this.#connection = new Connection(this, {
      ...stored,
      offers: this.#offers,
      row: (table, key) => this.database.peek(() => [idOf({ table, key })], (step) => {
        this.#checkLeader(step);
        return step.row(table, key);
      }),
      rows: (table, prefix = "") => this.transact("read", (step) => step.rows(table, spanOf(prefix))),
      sizes: (table, keys) => this.transact("read", (step) => {
        return Promise.all(keys.map(async (key) => (await step.row(table, key))?.value.length ?? 0));
      }),
    });
    this.select([]);
    const senders = [...pushers, this.#uploader].map((sender) => () => sender.run(connection));
    const checks = [runLostChecks, runSpaceList, runReports].map((run) => () => run(this, connection));
    return connection.run(selected, [...senders, ...checks]);
  }

  /**
   * Lets the next feed do without a table that has ended this one. Any other error is thrown again.
   * @param {unknown} error
   */
  async #leaveOutTable(error) {
    if (!(error instanceof UncopyableError)) throw error;
    const table = String(error.details.table);
    await this.transact("write", (step) => step.updateTable({ table, refusal: "unsupported", isNew: true, rows: new Map() }));
    this.#uncopyable.set(table, error);
    this.unfinished.delete(table);
    this.#offers.delete(table);
    return REOPEN;
  }

  /** @param {Step} step */
  async #deleteUnlisted(step) {
    const { tables, listedAt = new Map() } = step.meta, connectedAt = lastConnectedAt(step.meta);
    for (const [table, time] of listedAt) {
      const isInUse = this.#wanted.has(table) || [...step.queue.writes.values()].some((write) => write.table === table);
      if (isInUse || connectedAt - time < MAX_UNLISTED_MS) continue;
      await step.updateTable({ table, isNew: true, rows: new Map() });
      for (const map of [tables, listedAt]) map.delete(table);
    }
  }

  /** @param {Step} step */
  #noteListed({ meta, now }) {
    const listedAt = meta.listedAt ??= new Map();
    for (const table of this.tables) {
      if (this.#wanted.has(table) || !listedAt.has(table)) listedAt.set(table, now.wall);
    }
  }

  /**
   * Runs a transaction, unless another tab has become the leader since. So a tab that wakes up can change nothing.
   * @template T
   * @param {Mode} mode
   * @param {(step: Step) => T | Promise<T>} work
   */
  transact(mode, work) {
    return this.database.transact(mode, (step) => {
      this.#checkLeader(step);
      if (mode !== "read") this.#noteListed(step);
      return work(step);
    });
  }

  /** @param {Step} step */
  #checkLeader({ meta }) {
    if (meta.leader !== this.#number) this.#controller.abort();
    this.signal.throwIfAborted();
  }

  /**
   * Adds the tables of a tab to the feed.
   * @param {string[]} tables
   */
  select(tables) {
    for (const table of tables) this.#wanted.add(table);
    if ([...this.#wanted].every((table) => this.tables.includes(table))) return;
    this.#connection?.end(REOPEN);
    this.retry.raise();
  }

  /** Must be called after each change of the database. */
  noteChange() {
    const { round } = this.database.queue.header;
    if (round > this.#round) this.retry.raise();
    this.#round = round;
    this.#connection?.checkPrefixes();
    this.changed.raise();
  }

  /** Must be called when the network may have come or gone. */
  noteNetwork() {
    this.retry.raise();
    this.#connection?.requestSync();
  }

  noteAnswer() {
    if (!this.link.connected) this.#setLink(true);
  }

  noteCaughtUp() {
    if (areSame(this.link.caughtUp, this.tables)) return;
    this.link = { ...this.link, caughtUp: this.tables };
    this.#onLink();
  }

  /** @param {KvnodeError | undefined} error */
  notePush(error) {
    if (this.#connection?.signal.aborted === false) this.#setLink(true, error);
  }

  /** @param {KvnodeError | undefined} error */
  noteDownload(error) {
    const isShown = this.#downloadFailure !== undefined && this.link.error?.message === this.#downloadFailure;
    this.#downloadFailure = error && `fetch a large value: ${error.message}`;
    if (error || isShown) this.notePush(error && new KvnodeError(error.code, String(this.#downloadFailure)));
  }

  /**
   * @param {boolean} connected
   * @param {KvnodeError} [error]
   */
  #setLink(connected, error) {
    if (connected === this.link.connected && error?.message === this.link.error?.message) return;
    const lacksLogin = ["unauthenticated", "other_user"].includes(error?.code ?? "") || error?.details.lacksToken;
    const caughtUp = connected ? this.link.caughtUp ?? [] : [];
    this.link = { connected, lacksLogin, caughtUp, error: error ? { code: error.code, message: error.message } : null };
    this.#onLink();
  }

  /**
   * Keeps pending writes from travelling under another login, and the copy from mixing two users' keys.
   * @param {Identity} identity
   * @param {string} [token]
   */
  async #checkUser(identity, token) {
    const { name, grants } = identity;
    const { user: owner = name, login: known } = this.database.meta, login = loginOf(name, token);
    if (!isOwner(this.database.meta, name, token)) {
      const advice = "open the store with each user's own ID; after a move to another provider, the issuer's entry has to keep its name";
      throw new KvnodeError("other_user", `the stored data belongs to ${owner}, and the token does not: ${advice}`);
    }
    if (name && (name !== this.database.meta.user || login !== known)) {
      await this.transact("sync", ({ meta }) => Object.assign(meta, { user: name, login }));
      // The issuer has been renamed. The node has ignored the report in the feed's request, which had the old name.
      if (name !== owner) this.#connection?.requestSync();
    }
    await storeAuthor(this, identity, token);
    // A feed keeps the rights of its token. After the user has joined a team, the next feed has that team's keys.
    const before = this.#grants;
    this.#grants = JSON.stringify(grants);
    if (before !== this.#grants && this.#connection?.feed) this.#connection.end(REOPEN);
  }
}
