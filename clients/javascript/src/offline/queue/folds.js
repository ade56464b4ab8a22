// A pending write hides the copy, so a person who keeps typing would never see what others type. Therefore a key's
// waiting writes are folded over the copy just before they are sent, as v = handler(v, value, base) for each in turn.
// The result is shown and sent as one write, which is an edit of the copy. Only the browser's queue does this.
//
// 10 was saved as 7, and meanwhile the copy has become 110. The cluster gets one write, from 110 to 107.
//
// That counts each edit once if the copy has everything in the writes' bases, and nothing of the writes themselves.
// The second is true because they were never sent. For the first, they are held until the current feed has shown or
// confirmed the versions in their bases. An earlier feed proves nothing, since this node may lag behind that one's.
//
// Writes that cannot be folded are sent as they were made, and the cluster merges them.

import { creationOf } from "../feed-codec.js";
import { idOf, isEqual } from "../wire.js";
import { awaitedCopy, isBasedOn } from "./links.js";
import { MAX_VALUE_BYTES, sizeOf } from "./records.js";

/** @import { Delivery } from "../feed-codec.js" */
/** @import { Deliveries } from "./deliveries.js" */
/** @import { Records } from "./records.js" */
/** @import { Copy, Time, Write } from "./types.js" */

/** @typedef {{value: Uint8Array, overlaps: string[]}} Folded */
/**
 * Apply adds a write's change to a value, as the nodes would. It returns undefined if that fails, or discards anything
 * without `mayOverwrite`.
 * @typedef {(value: Uint8Array, write: Write, options?: {mayOverwrite?: boolean}) => Folded | undefined} Apply
 */

// A node dates a folded write after the copy, which makes its changes newer. Anna saves a price in a tunnel, and Ben
// saves another two seconds later. If she then folds hers over a copy that lacks his, hers wins. So a write is folded,
// or held for that, only while it is about as young as a device's estimate of the time is wrong.
const MAX_AGE_MS = 500;
// Without folds, a key's writes take one round trip each. Whoever keeps saving faster would never catch up.
const MAX_BACKLOG_AGE_MS = 5000, MIN_BACKLOG = 2;
const MAX_PARTS = 32;

/** Folds holds and folds the writes of all tabs, in the leading one. */
export class Folds {
  #records;
  #deliveries;
  /** @type {Map<number, Delivery[]>} What the first waiting write of a key is held for. */
  #held;
  /** The writes that may be foldable, by the period in which they were begun. */
  #byPeriod;

  /**
   * @param {Records} records
   * @param {Deliveries} deliveries
   */
  constructor(records, deliveries) {
    this.#records = records;
    this.#deliveries = deliveries;
    this.#held = records.newMapByPosition();
    this.#byPeriod = records.newGroups((write) => {
      const mayBeFoldable = write.state === "waiting" && changesOnlyValue(write);
      return mayBeFoldable && write.begunAt !== undefined ? periodOf(write.begunAt) : undefined;
    });
  }

  /**
   * Returns the writes for which to call `fold` before each push. Each is the first undelivered one of its key.
   * @param {Time} now
   */
  candidates(now) {
    const period = periodOf(now.wall), recent = [...this.#byPeriod.of(period - 1), ...this.#byPeriod.of(period)];
    return recent.filter((write) => this.#isCandidate(now, write)).sort((a, b) => a.position - b.position);
  }

  /**
   * Folds the waiting writes of a key and marks the result as sent, or holds them, or leaves them to be sent as they
   * are.
   * @param {Time} now
   * @param {Write} first
   * @param {Copy} copy
   * @param {Apply | undefined} apply It is missing if the device does not have the table's handler.
   */
  fold(now, first, copy, apply) {
    const parts = this.#records.undeliveredOf(idOf(first));
    this.#held.delete(first.position);
    const fitsCopy = !copy.isUnresolved && parts.every((write) => hasSameHistory(write, copy));
    if (!apply || !copy.value || !fitsCopy) return;

    const lacking = versionsIn(this.#records, first).filter((version) => !this.#deliveries.isInCopy(version, copy));
    if (lacking.length > 0) {
      this.#held.set(first.position, lacking);
      return;
    }
    const isEditOfCopy = parts.length === 1 && isEqual(first.base, copy.value);
    const folded = isEditOfCopy ? undefined : applyAll(copy.value, parts, apply);
    if (folded) this.#combine(parts, copy, folded.value);
  }

  /**
   * Returns the milliseconds for which a write is still held, unless the feed releases it.
   * @param {Time} now
   * @param {Write} write
   */
  pauseOf(now, write) {
    const isHeld = this.#awaitedBy(write).length > 0 && this.#isCandidate(now, write);
    return isHeld ? maxAgeOf(this.#records.undeliveredOf(idOf(write))) - ageOf(now, write) : 0;
  }

  /** Returns the versions to ask the feed about. */
  unconfirmed() {
    return [...this.#held.keys()].flatMap((position) => this.#awaitedBy(this.#records.writes.get(position)));
  }

  /** @param {Write | undefined} write */
  #awaitedBy(write) {
    const versions = write?.state === "waiting" ? this.#held.get(write.position) : undefined;
    return versions?.filter((version) => !this.#deliveries.isInCopy(version)) ?? [];
  }

  /**
   * @param {Time} now
   * @param {Write} first
   */
  #isCandidate(now, first) {
    if (!isFoldable(now, first) || !this.#records.isNext(first)) return false;
    const parts = this.#records.undeliveredOf(idOf(first));
    if (parts.length > MAX_PARTS || ageOf(now, first) >= maxAgeOf(parts)) return false;
    return parts.every((write) => isFoldable(now, write) && write.device === first.device);
  }

  /**
   * Replaces writes by one, and reports whether there was room for that.
   * @param {Write[]} parts
   * @param {Copy} copy
   * @param {Uint8Array} value
   */
  #combine(parts, { value: base, context }, value) {
    const records = this.#records, [first, ...others] = parts;
    const link = { base, context, awaited: [], lastRead: context };
    const fields = { value, ...link, merged: undefined, mergedFrom: [], mergedOver: undefined };
    if (value.length > MAX_VALUE_BYTES || !records.hasRoom(sizeOf({ ...first, ...fields }))) return;
    for (const write of others) records.remove(write);
    const editTime = Math.max(...parts.map((write) => write.editTime));
    records.update(first, { ...fields, editTime, backlog: parts.at(-1)?.backlog, parts, state: "sent" });
  }
}

/**
 * Returns the versions in the bases of a key's writes. That of its delivered write is among them, or its edit would
 * disappear from what is shown.
 * @param {Records} records
 * @param {Write} first
 * @returns {Delivery[]}
 */
export function versionsIn(records, { table, tableID, key }) {
  const contexts = new Set(records.writesOf(idOf({ table, key })).flatMap(contextsOf));
  return [...contexts].map((context) => ({ table, tableID, key, context }));
}

/**
 * Reports whether a write and the copy are of the same table, with no erasure of the key between them. Otherwise a
 * node may have to refuse the write, and could not tell once that had the copy's context.
 * @param {Write} write
 * @param {Copy} copy
 */
export function hasSameHistory(write, copy) {
  // Two people have created the key at once. The copy then has the earlier of their creation times.
  const createdAt = creationOf(copy.context);
  return write.tableID === copy.tableID && contextsOf(write).every((context) => creationOf(context) >= createdAt);
}

/** @param {Write} write */
export function contextsOf(write) {
  return [write, ...write.awaited].flatMap(({ context }) => context || []);
}

/**
 * @param {Time} now
 * @param {Write} write
 */
function isFoldable(now, write) {
  const age = ageOf(now, write), isFresh = write.state === "waiting" && age >= 0 && age < MAX_BACKLOG_AGE_MS;
  return isFresh && changesOnlyValue(write) && hasKnownBase(write) && !wasRefused(write);
}

/** @param {Write[]} parts */
function maxAgeOf(parts) {
  return parts.some(({ backlog = 0 }) => backlog >= MIN_BACKLOG) ? MAX_BACKLOG_AGE_MS : MAX_AGE_MS;
}

/** @param {Write} write */
function changesOnlyValue({ value, base, keepsExpiry, endsConflict }) {
  return Boolean(value && base) && keepsExpiry && !endsConflict;
}

/** @param {Write} write */
function hasKnownBase({ context, parent, awaited, hasDiscardedBase }) {
  return Boolean(context || parent || awaited.length) && !hasDiscardedBase;
}

/** @param {Write} write */
function wasRefused({ isUnfolded, firstPosition }) {
  return isUnfolded || firstPosition !== undefined;
}

/**
 * A write that is young enough to be folded was begun in the current period or in the one before.
 * @param {number} wall
 */
function periodOf(wall) {
  return Math.floor(wall / MAX_BACKLOG_AGE_MS);
}

/**
 * @param {Time} now
 * @param {Write} write
 */
function ageOf(now, { begunAt = -Infinity }) {
  return now.wall - begunAt;
}

/**
 * @param {Uint8Array} value
 * @param {Write[]} writes
 * @param {Apply} apply
 * @returns {Folded | undefined}
 */
export function applyAll(value, writes, apply) {
  const overlaps = [];
  for (const write of writes) {
    const result = isEqual(write.base, value) ? { value: write.value, overlaps: [] } : apply(value, write);
    if (!result?.value) return undefined;
    value = result.value;
    overlaps.push(...result.overlaps);
  }
  return { value, overlaps: [...new Set(overlaps)] };
}

/**
 * Replaces a folded write that a node has just refused by its parts, and reports whether it could. Two tills each sell
 * the last packet. A schema refuses the folded stock of -1, but accepts both sales.
 * @param {Records} records
 * @param {Write} folded
 */
export function unfold(records, folded) {
  const { parts, position } = folded;
  if (!parts) return false;
  const mayHaveCounted = folded.unanswered > 1;
  const isRetriedOrCorrected = folded.number !== parts[0].number || folded.firstPosition !== undefined;
  if (mayHaveCounted || isRetriedOrCorrected) return false;

  for (const later of records.undeliveredOf(idOf(folded)).filter((write) => isBasedOn(write, position))) {
    const others = later.awaited.filter((one) => one.position !== position);
    const parent = others.length === 0 ? parts.find(({ value }) => isEqual(value, later.base))?.position : undefined;
    const awaited = parent ? [] : [...others, ...parts.map((part) => ({ position: part.position }))];
    records.update(later, { parent, awaited });
  }
  for (const part of parts) {
    // Edits of the folded value have the copy's versions in their base, and await only the parts.
    const awaited = part === parts[0] ? [...part.awaited, awaitedCopy(folded.tableID, folded.context)] : part.awaited;
    records.update(part, { awaited, isUnfolded: true });
  }
  return true;
}

/**
 * Returns the writes that another copy of the profile may have folded into a diverged one, or into each other. No node
 * has seen their numbers, so none could tell that they count already.
 * @param {Records} records
 * @param {Write} diverged
 */
export function possibleParts(records, diverged) {
  const found = [];
  let previous = diverged;
  for (const write of records.undeliveredOf(idOf(diverged)).filter(({ state }) => state === "waiting")) {
    const gap = (write.begunAt ?? Infinity) - (previous.begunAt ?? -Infinity);
    if (write.device !== diverged.device || gap >= MAX_BACKLOG_AGE_MS) break;
    found.push(write);
    previous = write;
  }
  return found;
}
