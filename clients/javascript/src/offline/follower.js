// The device's side of one feed. It reads the stored copy only through the functions that it is given.
// It follows internal/sync/feed/follower in Go, and the rules of internal/sync/feed/README.md.
//
// Frames change a private draft of each table, which holds only its differences from the stored copy. A draft is first
// published when its catch-up is complete and a later sync has been answered, and then after every frame.

import { KvnodeError } from "../errors.js";
import {
  ABSENT, ALTER, BEGIN, BUCKET, CATCH_UP, COMPARE, DELIVERY, expand, FORBIDDEN, FULL_COPY, LIVE,
  MAX_PART_BYTES, OFFERED_COMPARISON, RESUME, sumOf, SYNCED,
} from "./feed-codec.js";
import { updateHeldDeletes } from "./held-deletes.js";
import { checkCluster } from "./lineage.js";
import { areSame } from "./prefixes.js";
import { addPausedSpaces, addsSpace, canContinue, followedBy, isPaused } from "./space-copy.js";
import { sumBuckets } from "./sums.js";
import { timeSlices } from "./tasks.js";
import { need, toKey } from "./wire.js";

/** @import { Cluster, Delivery, Frame, Item, Reference, Row, Section, Sums } from "./feed-codec.js" */
/** @import { Limits } from "./handler-limits.js" */
/** @import { Held } from "./lineage.js" */
/** @import { Offers } from "./sums.js" */
/** @import { Key } from "./wire.js" */

/**
 * Awaited says that a key has a newer entry than its row, which is to be fetched beside the feed.
 * @typedef {Reference & {isRequired?: boolean, shownSync?: number}} Awaited
 */
/**
 * @typedef {ReturnType<typeof describe> & {id: bigint, token: string, awaited: Map<Key, Awaited>, origin?: bigint,
 *   seenAt?: number, heldMs?: number, followed?: Key[]}} Copied
 */
/** @typedef {{copy?: Copied, refusal?: string}} TableState The refusal is the code of the error for a table without a copy. */
/** @typedef {TableState & Pick<Unfinished, "isNew" | "rows" | "unsaved"> & {table: string}} TableUpdate */
/**
 * Unfinished is what a comparison takes over from an interrupted catch-up.
 * @typedef {object} Unfinished
 * @property {Pick<Copied, "id" | "awaited"> & {spacesPaused?: boolean}} copy
 * @property {boolean} isNew `rows` has all rows, and not only those that differ from the stored copy.
 * @property {Map<Key, Row | undefined>} rows
 * @property {number} bytes
 * @property {Map<Key, boolean>} [unsaved] The keys that have changed since drafts.js last stored the draft, if it has,
 *   and whether each was awaited then.
 */
/** @typedef {{tables: TableUpdate[], confirmed: Delivery[], cluster?: Cluster}} Update */
/**
 * @typedef {object} Stored
 * @property {Map<string, TableState>} tables
 * @property {Cluster} [cluster]
 * @property {Key[]} [prefixes] Those that this feed follows.
 * @property {Map<string, Held>} held
 * @property {Offers} [offers]
 * @property {(table: string, key: Key) => Promise<Row | undefined>} row
 * @property {(table: string, prefix?: Key) => Promise<Row[]>} rows
 * @property {(table: string, keys: Key[]) => Promise<number[]>} sizes Those of the values, or 0.
 */
/** @typedef {{draft: Draft, key: Key, awaited: Awaited, sum: bigint, covers: number}} Download */
/** @typedef {{download: Download, row: Row | undefined, sum: bigint}} Arrived */

const ANNOUNCED = 0, CATCHING_UP = 1, CAUGHT_UP = 2, FOLLOWED = 3;
const MAX_DELIVERIES = 1024, MAX_DELIVERY_BYTES = 32 << 10;
/** Larger entries are fetched in a lane of their own, so that the others do not wait for them. */
const MAX_MEDIUM_BYTES = 128 << 10;
const MAX_BATCH_ENTRIES = 256, MAX_BATCH_BYTES = 4 << 20;
const MAX_DRAFT_BYTES = 512 << 20;
/** @type {Record<string, string>} A feed has its own names for these errors of the HTTP API. */
const CODES_OF_REFUSALS = { unauthorized: "unauthenticated", overrun: "overloaded" };
export const REOPEN = new KvnodeError("not_ready", "the feed is being opened again");

/** UncopyableError ends a feed because of one table, which `details.table` names. */
export class UncopyableError extends KvnodeError {}

/** Draft is the private state of one table. */
export class Draft {
  phase = ANNOUNCED;
  /** @type {Map<Key, Row | undefined>} */
  rows = new Map();
  /** It does not build on the stored copy. */
  isNew = true;
  isChanged = true;
  /** @type {Map<Key, Item>} The latest live items. They are applied last, because those of the catch-up may be older. */
  buffered = new Map();
  /** @type {Map<Key, Row | undefined>} The rows when a comparison began. */
  compared = new Map();
  /** @type {Key[][]} */
  buckets = [];
  /** The first sync whose answer covers the catch-up. */
  sync = 0;
  bytes = 0;
  /** @type {Unfinished["unsaved"]} */
  unsaved;
  /** The share of a comparison's buckets that has arrived. */
  bucketShare = 0;
  /** @type {number | undefined} The monotonic time at which it was last published. */
  publishedAt;

  /** @param {Section} begin */
  constructor({ table, id, token, announcement }) {
    this.table = table;
    /** @type {Copied} */
    this.copy = { ...describe(announcement), id, token, awaited: new Map() };
  }

  /** Estimates how much of a first copy has arrived, from 0 to 1. */
  get fraction() {
    const known = [...this.copy.awaited.values()].reduce((sum, { bytes }) => sum + bytes, this.bytes);
    return (this.phase >= CAUGHT_UP ? 1 : this.bucketShare) * this.bytes / Math.max(known, 1);
  }

  /**
   * Must be called before a key's row or note changes.
   * @param {Key} key
   */
  touch(key) {
    if (this.unsaved && !this.unsaved.has(key)) this.unsaved.set(key, this.copy.awaited.has(key));
  }

  get isComplete() {
    return this.phase === FOLLOWED && ![...this.copy.awaited.values()].some(({ isRequired }) => isRequired);
  }
}

/** Follower turns the frames of a feed into updates of the copy. Await each call, and store its update, before the next. */
export class Follower {
  /** @type {Map<string, Draft>} */
  drafts = new Map();
  /** The IDs of the last sync that was sent, and of the last that was answered. */
  sent = 0;
  answered = 0;
  wantsSync = true;
  /** The request has included the first sync. Each answer then covers the catch-ups that precede it. */
  hasOpening = false;

  #stored;
  #unfinished;
  /** @type {Cluster | undefined} */
  #cluster;
  #isTrusted = false;
  #yieldToPage = timeSlices();
  /** @type {Sums | undefined} */
  #sums;
  /** @type {Delivery[]} */
  #named = [];
  /** @type {Map<string, number>} The first sync at which the node had a write whose key awaits an entry, by context. */
  #hadSince = new Map();

  /**
   * @param {Stored} stored
   * @param {Map<string, Unfinished>} unfinished The catch-ups of earlier feeds. This one adds its own.
   */
  constructor(stored, unfinished) {
    this.#stored = stored;
    this.#unfinished = unfinished;
  }

  /**
   * Returns the copies to name in the request. Only a comparison keeps the progress of an interrupted catch-up.
   * @param {string[]} tables
   */
  copies(tables) {
    return tables.flatMap((table) => {
      const { copy } = this.#stored.tables.get(table) ?? {};
      if (!copy) return [];
      const mustCompare = Boolean(this.#unfinished.get(table)?.rows.size);
      const mayHaveJoined = copy.spaces !== undefined && !copy.spacesPaused;
      const keys = mayHaveJoined || !areSame(copy.followed, this.#stored.prefixes) ? copy.read : undefined;
      const offer = mustCompare ? undefined : this.#stored.offers?.get(table);
      return { table, id: copy.id, token: copy.token, mustCompare, keys, sums: offer?.sums ?? [] };
    });
  }

  /** Reports whether a catch-up has begun, and is not published. */
  get isCopying() {
    return [...this.drafts.values()].some((draft) => !draft.isComplete);
  }

  /** Reports whether all tables have been announced, and have their large entries. */
  get isCurrent() {
    return this.answered > 0 && [...this.drafts.values()].every(({ phase, copy }) => phase === FOLLOWED && copy.awaited.size === 0);
  }

  /**
   * Reports whether the answer to a sync that is sent now could confirm a write.
   * @param {Delivery} delivery
   */
  canConfirm({ table }) {
    const draft = this.drafts.get(table);
    return draft ? draft.phase >= CAUGHT_UP : this.answered > 0;
  }

  /**
   * Returns the next sync. The last one must have been answered.
   * @param {Delivery[]} deliveries
   */
  nextSync(deliveries) {
    let bytes = 0;
    const fits = (/** @type {Delivery} */ { key, context }) => (bytes += key.length + context.length) < MAX_DELIVERY_BYTES;
    const sums = this.#sums;
    this.#named = deliveries.slice(0, MAX_DELIVERIES).filter(fits);
    this.#sums = undefined;
    this.wantsSync = false;
    return { id: ++this.sent, isCaughtUp: this.isCurrent, deliveries: this.#named, sums };
  }

  /** Returns the sync to include in the request. */
  openingSync() {
    this.hasOpening = true;
    return this.nextSync([]);
  }

  /** Must be called if the node has refused that request. */
  withdrawOpening() {
    this.hasOpening = false;
    this.sent = 0;
    this.wantsSync = true;
  }

  /**
   * @param {Frame} frame
   * @returns {Promise<Update>}
   */
  async receive({ cluster = this.#cluster, refusal, sections, answered, confirmed }) {
    if (refusal) throw new KvnodeError(CODES_OF_REFUSALS[refusal.code] ?? refusal.code, refusal.message);
    need(cluster);
    this.#cluster = cluster;
    const { cluster: known, held } = this.#stored;
    if (known && held.size > 0 && !this.#isTrusted) checkCluster(cluster, known, held, sections);
    this.#isTrusted ||= sections.some(({ kind, table }) => kind === BEGIN && held.has(table));

    /** @type {TableUpdate[]} */
    const refused = [];
    for (const section of sections.filter(({ kind }) => kind !== DELIVERY)) {
      const { kind, table } = section;
      if (kind >= ABSENT && kind < COMPARE) {
        const refusal = { [ABSENT]: "no_table", [FORBIDDEN]: "forbidden" }[kind] ?? "unsupported";
        refused.push({ table, refusal, isNew: true, rows: new Map() });
        for (const map of [this.drafts, this.#unfinished, this.#stored.tables, this.#stored.offers]) map?.delete(table);
      } else await this.#applySection(section);
    }
    if (answered) await this.#applyAnswer(answered);
    const update = await this.#publish();
    const inCopy = answered ? this.#named.filter((delivery, i) => this.#isInCopy(delivery, confirmed[i])) : [];
    const unasked = sections.filter(({ kind }) => kind === DELIVERY).flatMap((section) => this.#confirmedBy(section));
    return { ...update, tables: [...refused, ...update.tables], confirmed: [...inCopy, ...unasked] };
  }

  /**
   * Returns the write that a section confirms, unless the published copy may still lack it.
   * @param {Section} section
   * @returns {Delivery[]}
   */
  #confirmedBy({ table, key, token: context }) {
    const draft = this.drafts.get(table);
    return draft?.isComplete && !draft.copy.awaited.has(key) ? [{ table, tableID: draft.copy.id, key, context }] : [];
  }

  /** @param {Section} section */
  async #applySection(section) {
    const { kind, table } = section;
    if (kind === BEGIN) return this.#begin(section);
    const draft = this.drafts.get(table);
    need(draft);
    draft.isChanged = true;
    if (kind === ALTER) this.#alter(draft, section);
    else if (kind === LIVE) draft.copy.token = section.token;
    else if ([RESUME, FULL_COPY, COMPARE].includes(kind)) await this.#beginCatchUp(draft, section);
    else need(draft.phase === CATCHING_UP && [BUCKET, CATCH_UP, SYNCED].includes(kind));

    if (kind === SYNCED) this.#endCatchUp(draft);
    if (kind === BUCKET) await this.#emptyBucket(draft, section.bucket);
    await this.#applyItems(draft, section);
  }

  /** @type {(draft: Draft, section: Section) => Promise<void>} */
  async #applyItems(draft, { kind, items }) {
    for (let item of items) {
      await this.#yieldToPage();
      const { key, forms, reference } = item;
      const source = forms && (draft.buffered.get(key)?.row ?? await this.rowOf(draft, key));
      if (!expand(item, [source?.value])) item = { key, reference };
      if (kind === LIVE && draft.phase < FOLLOWED) draft.buffered.set(key, item);
      else await this.#apply(draft, item);
    }
  }

  /** @param {Draft} draft */
  #endCatchUp(draft) {
    const isCoveredByNextAnswer = this.hasOpening && this.sent > this.answered;
    draft.phase = CAUGHT_UP;
    draft.sync = isCoveredByNextAnswer ? this.sent : this.sent + 1;
    this.wantsSync ||= !isCoveredByNextAnswer;
  }

  /** @param {Section} section */
  #begin(section) {
    const { table, announcement } = section, draft = new Draft(section);
    if (announcement.consistency === "strong") throw uncopyable(table, "is strong");
    addPausedSpaces(draft.copy, this.#stored.tables.get(table)?.copy);
    if (addsSpace(draft.copy, this.drafts.get(table))) throw REOPEN;
    this.drafts.set(table, draft);
  }

  /** @type {(draft: Draft, section: Section) => void} */
  #alter({ copy }, { table, announcement }) {
    Object.assign(copy, describe(announcement));
    addPausedSpaces(copy, this.#stored.tables.get(table)?.copy);
  }

  /**
   * @param {Draft} draft
   * @param {number} bucket
   */
  async #emptyBucket(draft, bucket) {
    draft.bucketShare = (bucket + 1) / draft.buckets.length;
    for (const key of draft.buckets[bucket] ?? []) await this.#apply(draft, { key });
  }

  /**
   * @param {Draft} draft
   * @param {Section} section
   */
  async #beginCatchUp(draft, { kind, table, id, bucket: numBuckets }) {
    const { copy } = this.#stored.tables.get(table) ?? {}, unfinished = this.#unfinished.get(table);
    need(draft.phase === ANNOUNCED && (kind !== RESUME || copy?.id === draft.copy.id));
    const isOffered = kind === COMPARE && id === OFFERED_COMPARISON, needsSums = kind === COMPARE && !isOffered;
    let awaited = draft.copy.awaited;
    if (needsSums && unfinished && canContinue(draft.copy, unfinished)) {
      [draft.rows, draft.isNew, draft.bytes, awaited] = [unfinished.rows, unfinished.isNew, unfinished.bytes, unfinished.copy.awaited];
      draft.unsaved = unfinished.unsaved;
    } else if (kind !== FULL_COPY && copy?.id === draft.copy.id) [draft.isNew, awaited] = [false, copy.awaited];
    // The large entries of paused spaces cannot be fetched, and the next comparison finds them again.
    const due = [...awaited].filter(([key, { bytes }]) => bytes === 0 || !isPaused(draft.copy, key));
    draft.copy.awaited = new Map(due.map(([key, one]) => [key, { ...one, shownSync: 0 }]));
    draft.phase = CATCHING_UP;
    this.#unfinished.set(table, draft);
    await this.#dropOtherKeys(draft);
    if (isOffered) this.#useOffer(draft, numBuckets);
    if (needsSums) await this.#sumBuckets(draft, id, numBuckets);
  }

  /** @type {(draft: Draft, numBuckets: number) => void} */
  #useOffer(draft, numBuckets) {
    const offer = this.#stored.offers?.get(draft.table);
    need(offer?.sums.length === numBuckets && !draft.isNew);
    draft.compared = offer.rows;
    draft.buckets = offer.keys;
  }

  /** @type {(draft: Draft, id: Section["id"], numBuckets: number) => Promise<void>} */
  async #sumBuckets(draft, id, numBuckets) {
    const { table } = draft;
    const stored = draft.isNew ? [] : await this.#stored.rows(table);
    draft.compared = new Map([...stored.map((row) => /** @type {const} */ ([row.key, row])), ...draft.rows]);
    const { sums, keys } = await sumBuckets(draft.copy, draft.compared, numBuckets);
    draft.buckets = keys;
    this.#sums = { table, comparison: id, buckets: sums };
    this.wantsSync = true;
  }

  /**
   * Removes the stored rows that the feed no longer has.
   * @param {Draft} draft
   */
  async #dropOtherKeys(draft) {
    const { table, isNew, copy: { read, awaited } } = draft, kept = new Set(read);
    const before = isNew ? [] : this.#stored.tables.get(table)?.copy?.read ?? [];
    for (const prefix of before.filter((one) => !kept.has(one) && !hasKey(read, one))) {
      const keys = [...awaited.keys(), ...(await this.#stored.rows(table, prefix)).map(({ key }) => key)];
      for (const key of keys.filter((one) => !hasKey(read, one))) await this.#apply(draft, { key });
    }
  }

  /**
   * @param {Draft} draft
   * @param {Item} item
   */
  async #apply(draft, { key, row, reference }) {
    const { awaited } = draft.copy;
    draft.touch(key);
    if (row || !reference) {
      awaited.delete(key);
      return setRow(draft, key, row && { ...row, sum: reference?.sum });
    }
    // The key keeps showing its earlier entry, even if a comparison has just emptied its bucket.
    const earlier = await this.rowOf(draft, key) ?? draft.compared.get(key);
    if (earlier && draft.rows.has(key)) draft.rows.set(key, earlier);
    if (earlier && sumOf(earlier) === reference.sum) return void awaited.delete(key);
    // A first copy, or one with newly readable keys, would show the key as absent although it may be years old.
    const wasReadable = !draft.isNew && hasKey(this.#stored.tables.get(draft.table)?.copy?.read ?? [], key);
    awaited.set(key, Object.assign(awaited.get(key) ?? { isRequired: !wasReadable && draft.phase < FOLLOWED }, reference));
  }

  /**
   * @param {Draft} draft
   * @param {Key} key
   */
  async rowOf(draft, key) {
    return draft.isNew || draft.rows.has(key) ? draft.rows.get(key) : this.#stored.row(draft.table, key);
  }

  /** @param {number} id */
  async #applyAnswer(id) {
    need(id === this.sent);
    this.answered = id;
    for (const draft of this.drafts.values()) {
      draft.isChanged ||= draft.copy.heldMs !== undefined; // its held deletes may be due
      if (draft.phase !== CAUGHT_UP || id < draft.sync) continue;
      [draft.compared, draft.buckets] = [new Map(), []];
      for (const item of draft.buffered.values()) await this.#apply(draft, item);
      draft.buffered.clear();
      draft.phase = FOLLOWED;
    }
  }

  /** @returns {Promise<Update>} */
  async #publish() {
    const drafts = [...this.drafts.values()], due = drafts.filter((draft) => draft.isChanged && draft.isComplete);
    for (const draft of due) await updateHeldDeletes(draft, this.#stored);
    const tables = due.map((draft) => {
      const { table, isNew, rows, unsaved } = draft;
      const copy = { ...draft.copy, awaited: new Map(draft.copy.awaited), origin: this.#cluster?.origins[0] };
      const { prefixes } = this.#stored;
      if (prefixes) copy.followed = followedBy(prefixes, copy, this.#stored.tables.get(table)?.copy);
      Object.assign(draft, { isNew: false, isChanged: false, rows: new Map(), bytes: 0, unsaved: undefined });
      this.#unfinished.delete(table);
      this.#stored.offers?.delete(table);
      this.#stored.tables.set(table, { copy });
      return { table, copy, isNew, rows, unsaved };
    });
    // Until all copies are from this cluster, the next feed must be checked against the earlier one.
    const isFollowed = this.answered > 0 && drafts.every((draft) => draft.isComplete);
    this.#isTrusted ||= isFollowed;
    return { tables, confirmed: [], cluster: isFollowed || !this.#stored.cluster ? this.#cluster : undefined };
  }

  /**
   * Reports whether the published copy has a write that the answered sync has named, or never will.
   * @param {Delivery} delivery
   * @param {boolean} nodeHadIt
   */
  #isInCopy({ table, key, context }, nodeHadIt) {
    const draft = this.drafts.get(table), awaited = draft?.copy.awaited.get(key);
    if (!draft || !draft.isComplete || !nodeHadIt) return !draft;
    // The key may never stop changing. It is enough that it shows an entry that was fetched after the write.
    const since = this.#hadSince.get(context) ?? this.answered;
    const isShown = !awaited || (awaited.shownSync ?? 0) >= since;
    if (isShown) this.#hadSince.delete(context);
    else this.#hadSince.set(context, since);
    return isShown;
  }

  /**
   * Returns the entries to fetch next in one of the two lanes. They fit into one response, unless there is only one.
   * @param {boolean} isHuge
   * @param {Set<Awaited>} busy
   * @returns {Download[]}
   */
  nextDownloads(isHuge, busy) {
    for (const draft of this.drafts.values()) {
      const downloads = [];
      let bytes = 0;
      for (const [key, awaited] of draft.phase === FOLLOWED ? draft.copy.awaited : []) {
        const isInLane = isHuge ? awaited.bytes > MAX_MEDIUM_BYTES : awaited.bytes <= MAX_MEDIUM_BYTES;
        const needsRequest = awaited.bytes > 0 && !busy.has(awaited); // a held delete has no bytes
        if (!isInLane || !needsRequest) continue;
        bytes += awaited.bytes > MAX_PART_BYTES ? Infinity : awaited.bytes;
        const isFull = bytes > MAX_BATCH_BYTES || downloads.length === MAX_BATCH_ENTRIES;
        if (isFull && downloads.length > 0) break;
        downloads.push({ draft, key, awaited, sum: awaited.sum, covers: this.answered });
      }
      if (downloads.length > 0) return downloads;
    }
    return [];
  }

  /**
   * Shows fetched entries, or their absence. If a sum is not the awaited one, the entry may be ahead of the feed, and
   * the caller must first wait for the answer to a later sync.
   * @param {Arrived[]} entries
   */
  async show(entries) {
    for (const { download: { draft, key, awaited, sum: requested, covers }, row, sum } of entries) {
      const isAwaited = this.drafts.get(draft.table) === draft && draft.copy.awaited.get(key) === awaited;
      if (!isAwaited) continue;
      draft.touch(key);
      setRow(draft, key, row);
      draft.isChanged = true;
      draft.copy.awaited.delete(key);
      // The sums may differ although the feed has no news, as when the key has expired since the reference.
      const isLatest = awaited.sum === sum || awaited.sum === requested;
      if (!isLatest) draft.copy.awaited.set(key, { ...awaited, isRequired: false, shownSync: covers });
    }
    const update = await this.#publish();
    this.wantsSync ||= this.isCurrent; // somebody may be waiting for that
    return update;
  }
}

/**
 * @param {Key[]} prefixes
 * @param {Key} key
 */
export function hasKey(prefixes, key) {
  return prefixes.some((prefix) => key.startsWith(prefix));
}

/**
 * @param {Draft} draft
 * @param {Key} key
 * @param {Row | undefined} row
 */
function setRow(draft, key, row) {
  draft.bytes += (row?.value.length ?? 0) - (draft.rows.get(key)?.value.length ?? 0);
  if (draft.bytes > MAX_DRAFT_BYTES) throw uncopyable(draft.table, "has over 512 MiB");
  draft.rows.set(key, row);
}

/**
 * @param {string} table
 * @param {string} cause
 */
function uncopyable(table, cause) {
  return new UncopyableError("unsupported", `the table ${table} ${cause}: read it with the online client`, { details: { table } });
}

/**
 * Returns what a device needs to know of a table.
 * @param {Record<string, any>} announcement
 */
function describe({ access = {}, storage, schema, ttl, handler, accept_old_writes }) {
  /** @type {(keys?: {All: boolean, Prefixes: string[] | null}) => Key[]} */
  const prefixes = (keys) => keys?.All ? [""] : keys?.Prefixes?.map(toKey) ?? [];
  return {
    read: prefixes(access.read),
    write: prefixes(access.write),
    spaces: access.spaces === undefined ? undefined : Number(access.spaces),
    spacesEpoch: /** @type {string | undefined} */ (access.spaces_epoch),
    spacesProofs: /** @type {Record<Key, string> | undefined} */ (access.spaces_proofs),
    spacesPaused: Boolean(access.spaces_paused),
    allowsOfflineWrites: Boolean(access.offline),
    acceptsOldWrites: Boolean(accept_old_writes),
    hasDefaultTTL: Boolean(ttl) && ttl !== "none",
    hasSchema: Boolean(schema),
    isOnDisk: ["disk", "disc"].includes(storage),
    handler: String(access.handler ?? handler),
    handlerHash: String(access.handler_sha256 ?? ""),
    handlerHasRules: Boolean(access.handler_has_rules),
    handlerLimits: /** @type {Limits | undefined} */ (access.handler_limits),
    removalsWin: Boolean(access.removals_win),
    runRules: /** @type {string | undefined} */ (access.run_rules),
    config: String(access.handler_config ?? ""),
  };
}
