// The stored state of the queue, and its indexes. Every change goes through this file.

import { UnavailableError } from "../../errors.js";
import { clusterTime } from "../clock.js";
import { SortedSet } from "../sorted-set.js";
import { idOf } from "../wire.js";
import { Groups } from "./groups.js";

/** @import { Header, Kept, Seen, Time, Version, Write } from "./types.js" */

/** What a write counts for besides its texts. */
export const WRITE_OVERHEAD = 128;
export const MAX_VALUE_BYTES = 1 << 20;
const MAX_VERSIONS = 2048;
const SIZE_STEP_BYTES = 32 << 10;

/** Records holds the header, the writes and the versions, and collects their changes for the caller to store. */
export class Records {
  /** @type {Header} */
  header = { position: 0, number: 0, round: 1 };
  /** @type {Map<number, Write>} In the order of their positions. */
  writes = new Map();
  /** @type {Map<number, Version>} The latest delivered writes, from whose entries an editor may save again. */
  versions = new Map();
  /** @type {Map<number, Kept>} By position. */
  kept = new Map();
  keptBytes = 0;
  /** @type {Map<string, Write>} The retained writes by key, which are not among `writes`; see retained.js. */
  retained = new Map();
  retainedBytes = 0;
  /** @type {Map<string, Header | Write | Kept | Version | undefined>} The records to store or remove, by name. */
  changes = new Map();
  /** @type {Set<string>} The keys whose writes have changed. The caller clears it. */
  touched = new Set();
  /** @type {Set<number>} The positions whose writes have changed. The caller clears it. */
  touchedPositions = new Set();
  /** The keys of `writes`. */
  ids = new SortedSet();
  /** The size of all writes, which maxBytes limits. */
  bytes = 0;

  /** @type {Map<string, number[]>} */
  #positions = new Map();
  /** @type {Map<string, Set<number>>} */
  #keptPositions = new Map();
  /** @type {Map<number, Write>} */
  #retainedByPosition = new Map();
  /** @type {Map<number, unknown>[]} */
  #mapsByPosition = [this.writes];
  /** @type {Groups[]} */
  #allGroups = [];
  #byDelivery = this.newGroups(isUndelivered);
  #refused = this.newUndeliveredGroups(({ reason }) => reason ? true : undefined);
  #byTarget = this.newUndeliveredGroups(targetOf);
  #bySize = this.newUndeliveredGroups(roundedSizeOf);
  #newID;
  #highestPosition = 0;

  /**
   * @param {number} maxBytes
   * @param {() => string} newID
   */
  constructor(maxBytes, newID) {
    this.maxBytes = maxBytes;
    this.#newID = newID;
  }

  /**
   * Applies a stored record or its removal.
   * @param {string} name
   * @param {any} record
   */
  load(name, record) {
    const position = Number(name.slice(1));
    if (name === "h") this.header = record;
    else if (name[0] === "w") this.#loadWrite(position, record);
    else if (name[0] === "k") this.#loadKept(position, record);
    else if (record) this.versions.set(position, record);
    else this.versions.delete(position);
  }

  /**
   * Returns a map for what only this tab knows about writes. An entry is deleted when any tab removes its write.
   * @template T
   * @returns {Map<number, T>}
   */
  newMapByPosition() {
    const map = new Map();
    this.#mapsByPosition.push(map);
    return map;
  }

  /**
   * Returns an index that follows all changes of the writes. Call it before any are loaded.
   * @param {ConstructorParameters<typeof Groups>} rules
   */
  newGroups(...rules) {
    const groups = new Groups(...rules);
    this.#allGroups.push(groups);
    return groups;
  }

  /**
   * Is `newGroups` without the delivered writes.
   * @param {ConstructorParameters<typeof Groups>} rules
   */
  newUndeliveredGroups(...[nameOf, rankOf]) {
    return this.newGroups((write) => isUndelivered(write) ? nameOf(write) : undefined, rankOf);
  }

  /**
   * Returns the latest write of a key.
   * @param {string} id
   */
  last(id) {
    return this.writes.get(this.#positions.get(id)?.at(-1) ?? 0);
  }

  /** @param {string} id */
  writesOf(id) {
    return (this.#positions.get(id) ?? []).map((position) => /** @type {Write} */ (this.writes.get(position)));
  }

  /** @param {string} id */
  undeliveredOf(id) {
    return this.writesOf(id).filter(isUndelivered);
  }

  /**
   * Returns the delivered write of a key, unless that is retained.
   * @param {string} id
   */
  delivered(id) {
    const first = this.writes.get(this.#positions.get(id)?.[0] ?? 0);
    return first?.state === "delivered" ? first : undefined;
  }

  /** @param {string} id */
  firstUndelivered(id) {
    const [first, second] = this.#positions.get(id) ?? [];
    return this.writes.get(this.writes.get(first)?.state === "delivered" ? second : first);
  }

  /**
   * Returns the kept writes of a key, oldest first.
   * @param {string} id
   */
  keptOf(id) {
    return [...this.#keptPositions.get(id) ?? []].map((position) => /** @type {Kept} */ (this.kept.get(position)));
  }

  /** @param {string} id */
  firstKept(id) {
    const [position] = this.#keptPositions.get(id) ?? [];
    return this.kept.get(position);
  }

  undelivered() {
    return [...this.eachUndelivered()];
  }

  /** Is `undelivered` for a caller that may stop early, and changes no write meanwhile. */
  eachUndelivered() {
    return this.#byDelivery.of(true);
  }

  get numUndelivered() {
    return this.#byDelivery.count(true);
  }

  /** Returns the delivered writes that are not retained. */
  allDelivered() {
    return [...this.#byDelivery.of(false)];
  }

  /** Returns the undelivered writes that have a reason. */
  refused() {
    return [...this.#refused.of(true)];
  }

  /**
   * Returns the undelivered deletes of the moves to a key.
   * @param {string} id
   */
  movesTo(id) {
    return [...this.#byTarget.of(id)];
  }

  /** Returns the size of the values of the largest undelivered write, rounded up to 32 KiB. */
  largestSize() {
    return Math.max(0, ...Array.from(this.#bySize.names(), Number));
  }

  /**
   * Reports whether a write is the first undelivered one of its key.
   * @param {Write} write
   */
  isNext(write) {
    return write.position === this.firstUndelivered(idOf(write))?.position;
  }

  /** @param {Time} now */
  clusterTime(now) {
    return clusterTime(this.header.clock, now.wall);
  }

  /**
   * @param {Write} write
   * @param {Time} now
   */
  hasExpired({ expires = Infinity }, now) {
    return expires <= this.clusterTime(now);
  }

  /**
   * Returns what readers see of a write.
   * @param {Write} write
   * @param {Time} now
   * @returns {Seen}
   */
  show(write, now) {
    const { tableID, merged, mergedFrom = [] } = write;
    const isMerged = merged !== undefined;
    const positions = [...mergedFrom, ...positionsOf(write)];
    const lastRead = isMerged ? write.mergedRead : write.lastRead;
    const origin = { tableID, positions, isMerged, created: write.created, lastRead };
    if (this.hasExpired(write, now)) return { value: null, origin };
    return { value: isMerged ? merged : write.value, origin };
  }

  /** @param {number} growth */
  hasRoom(growth) {
    return growth <= 0 || this.bytes + growth <= this.maxBytes;
  }

  /** @param {number} growth */
  checkRoom(growth) {
    if (this.hasRoom(growth)) return;
    const message = `the pending writes have ${this.bytes} of at most ${this.maxBytes} bytes: connect the device`;
    throw new UnavailableError("overloaded", message);
  }

  /**
   * Returns the identity for a new write. Numbers follow the wall clock, so that a profile that is restored from a
   * backup does not use them again.
   * @param {Time} now
   */
  identify(now) {
    if (!this.header.device) this.setHeader({ device: this.#newID(), isDated: Boolean(this.header.sendTimes) });
    this.setHeader({ number: Math.max(this.header.number + 1, now.wall * 1000) });
    const { device = "", number, isDated } = this.header;
    return { device, number, isDated, sendTime: 0 };
  }

  /**
   * Adds a waiting write, and returns its position.
   * @param {Time} now
   * @param {Omit<Write, "device" | "number" | "position" | "state" | "unanswered">} fields
   */
  add(now, fields) {
    const position = this.header.position + 1;
    this.setHeader({ position });
    this.#set("w", position, { ...fields, ...this.identify(now), position, state: "waiting", unanswered: 0 });
    return position;
  }

  /**
   * @param {Write} write
   * @param {Partial<Write>} fields
   */
  update(write, fields) {
    const next = { ...write, ...fields };
    this.#set("w", write.position, next);
    return next;
  }

  /** @param {Write} write */
  remove(write) {
    this.#set("w", write.position, undefined);
  }

  /** @param {Partial<Header>} fields */
  setHeader(fields) {
    this.header = { ...this.header, ...fields };
    this.changes.set("h", this.header);
  }

  /**
   * Stores a version, and drops the oldest if there are too many.
   * @param {Version} version
   */
  setVersion(version) {
    this.#set("v", version.position, version);
    const [oldest] = this.versions.keys();
    if (this.versions.size > MAX_VERSIONS) this.#set("v", oldest, undefined);
  }

  /** @param {Version} version */
  removeVersion({ position }) {
    this.#set("v", position, undefined);
  }

  /** @param {Kept} kept */
  setKept(kept) {
    this.#set("k", kept.position, kept);
  }

  /** @param {Kept} kept */
  removeKept({ position }) {
    this.#set("k", position, undefined);
  }

  /**
   * @param {"w" | "k" | "v"} kind
   * @param {number} position
   * @param {Write | Kept | Version | undefined} record
   */
  #set(kind, position, record) {
    const name = kind + String(position).padStart(16, "0");
    this.changes.set(name, record);
    this.load(name, record);
  }

  /**
   * @param {number} position
   * @param {Write | undefined} next
   */
  #loadWrite(position, next) {
    const old = this.#retainedByPosition.get(position);
    if (old) {
      this.#retainedByPosition.delete(position);
      this.retainedBytes -= storedSizeOf(old);
      if (this.retained.get(idOf(old)) === old) this.retained.delete(idOf(old));
    }
    if (next && !next.isRetained) return this.#index(next);
    this.#unindex(position);
    if (!next) return;
    this.#retainedByPosition.set(position, next);
    this.retainedBytes += storedSizeOf(next);
    this.retained.set(idOf(next), next);
  }

  /**
   * @param {number} position
   * @param {Kept | undefined} next
   */
  #loadKept(position, next) {
    const old = this.kept.get(position), either = next ?? old;
    if (!either) return;
    this.keptBytes += keptSizeOf(next) - keptSizeOf(old);
    const id = idOf(either), positions = this.#keptPositions.get(id) ?? new Set();
    if (next) {
      this.kept.set(position, next);
      this.#keptPositions.set(id, positions.add(position));
      return;
    }
    this.kept.delete(position);
    positions.delete(position);
    if (positions.size === 0) this.#keptPositions.delete(id);
  }

  /** @param {Write} write */
  #index(write) {
    const id = idOf(write), old = this.writes.get(write.position);
    this.touched.add(id);
    this.bytes += storedSizeOf(write) - (old ? storedSizeOf(old) : 0);
    this.#regroup(write.position, old, write);
    const positions = this.#positions.get(id) ?? [];
    if (positions.length === 0) this.ids.add(id);
    if (!old) positions.push(write.position);
    this.#positions.set(id, positions);
    this.writes.set(write.position, write);
    // The parts of a folded write may come back after later writes were made.
    if (!old && write.position < this.#highestPosition) this.#sort(id);
    this.#highestPosition = Math.max(this.#highestPosition, write.position);
  }

  /** @type {(position: number, old: Write | undefined, next: Write | undefined) => void} */
  #regroup(position, old, next) {
    this.touchedPositions.add(position);
    for (const groups of this.#allGroups) groups.replace(old, next);
  }

  /** @param {string} id */
  #sort(id) {
    this.#positions.get(id)?.sort((a, b) => a - b);
    const writes = [...this.writes.values()].sort((a, b) => a.position - b.position);
    this.writes.clear();
    for (const write of writes) this.writes.set(write.position, write);
  }

  /** @param {number} position */
  #unindex(position) {
    const old = this.writes.get(position);
    if (!old) return;
    const id = idOf(old), positions = this.#positions.get(id) ?? [];
    this.touched.add(id);
    this.bytes -= storedSizeOf(old);
    this.#regroup(position, old, undefined);
    for (const map of this.#mapsByPosition) map.delete(position);
    positions.splice(positions.indexOf(position), 1);
    if (positions.length === 0) {
      this.#positions.delete(id);
      this.ids.delete(id);
    }
    if (this.writes.size === 0) this.#highestPosition = 0;
  }
}

/** @param {Write} write */
export function isUndelivered({ state }) {
  return state !== "delivered";
}

/**
 * Returns the positions by which entries name a write: its own, and those of the writes that were folded into it.
 * @param {Write} write
 */
export function positionsOf(write) {
  return (write.parts ?? [write]).map(({ position }) => position);
}

/**
 * @param {Pick<Write, "table" | "key" | "value" | "base" | "context" | "merged" | "parts">} write
 * @returns {number}
 */
export function storedSizeOf(write) {
  const ofParts = write.parts?.reduce((sum, part) => sum + storedSizeOf(part), 0) ?? 0;
  return sizeOf(write) + (write.merged?.length ?? 0) + ofParts;
}

/** @param {Pick<Write, "table" | "key" | "value" | "base" | "context">} write */
export function sizeOf({ table, key, value, base, context }) {
  return WRITE_OVERHEAD + table.length + key.length + (value?.length ?? 0) + (base?.length ?? 0) + context.length;
}

/** @param {Write} write */
function roundedSizeOf({ value, base, merged }) {
  const size = (value?.length ?? 0) + (base?.length ?? 0) + (merged?.length ?? 0);
  return Math.ceil(size / SIZE_STEP_BYTES) * SIZE_STEP_BYTES;
}

/** @param {Write} write */
function targetOf({ table, movedTo }) {
  return movedTo === undefined ? undefined : idOf({ table, key: movedTo });
}

/** @param {Kept | undefined} kept */
function keptSizeOf(kept) {
  return kept ? sizeOf(kept) + kept.answer.context.length : 0;
}
