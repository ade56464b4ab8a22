// A form corrects a refused value by editing it alone; see corrections.js. A person who types cannot be shown that
// value, since their later words would vanish, and they would type them again. So typists keep seeing all saves, and
// the refused write is joined with the later ones, as v = handler(v, value, base) for each. An edit of what they see
// then corrects it. Only the browser's queue does this.
//
// A paste is refused, and so would be the words that two fields have saved since, each with the paste in its value.
// The paste is removed. The cluster gets one write, with only the words.
//
// A form's edits are joined too if they all depend on the refused write. That write was shown with somebody else's
// edit, so they are not edits of its own value, and a correction among them could never take its place.

import { parseJSON, stringifyJSON, toText } from "../../encoding.js";
import { parsePointer, valueAt } from "../editing/pointer.js";
import { creationOf } from "../feed-codec.js";
import { idOf, isEqual } from "../wire.js";
import { canJoin, isCorrectable, shownWrite } from "./corrections.js";
import { applyAll, contextsOf, hasSameHistory, versionsIn } from "./folds.js";
import { linkToCopy } from "./links.js";
import { MAX_VALUE_BYTES, storedSizeOf } from "./records.js";

/** @import { Delivery } from "../feed-codec.js" */
/** @import { Deliveries } from "./deliveries.js" */
/** @import { Apply } from "./folds.js" */
/** @import { Records } from "./records.js" */
/** @import { Copy, Write } from "./types.js" */

/** Joins joins the writes of all tabs, in the leading one. */
export class Joins {
  #records;
  #deliveries;
  /** @type {Map<number, {writes: Write[], lacking: Delivery[]}>} The latest failed attempt for each refused write. */
  #attempts;

  /**
   * @param {Records} records
   * @param {Deliveries} deliveries
   */
  constructor(records, deliveries) {
    this.#records = records;
    this.#deliveries = deliveries;
    this.#attempts = records.newMapByPosition();
  }

  /** Returns the writes for which to call `join` now. */
  candidates() {
    return this.#records.refused().filter((write) => this.#isDue(write));
  }

  /** @param {Write} write */
  #isDue(write) {
    if (!needsJoin(this.#records, write)) return false;
    const writes = this.#records.undeliveredOf(idOf(write)), attempt = this.#attempts.get(write.position);
    if (!attempt || writes.some((one, i) => one !== attempt.writes[i])) return true;
    return attempt.lacking.length > 0 && attempt.lacking.every((version) => this.#deliveries.isInCopy(version));
  }

  /** Returns the versions to ask the feed about. */
  unconfirmed() {
    const versions = [...this.#attempts.values()].flatMap(({ lacking }) => lacking);
    return versions.filter((version) => !this.#deliveries.isInCopy(version));
  }

  /**
   * Replaces a refused write and the later ones of its key by one, if it can. Returns the places of the overlaps.
   * @param {Write} first
   * @param {Copy} copy
   * @param {Apply | undefined} apply
   * @returns {string[]}
   */
  join(first, copy, apply) {
    const writes = this.#records.undeliveredOf(idOf(first));
    // Somebody else's word arrived after the paste, and the typist has changed it. Only the copy has that word.
    const usesCopy = !haveOneBase(writes) && fitsCopy(writes, copy);
    const versions = usesCopy ? versionsIn(this.#records, first) : [];
    const lacking = versions.filter((version) => !this.#deliveries.isInCopy(version, copy));
    this.#attempts.set(first.position, { writes, lacking });
    if (apply && lacking.length > 0) return [];
    const overCopy = apply && usesCopy ? joinOverCopy(writes, copy, apply) : undefined;
    const joined = apply && (overCopy ?? joinOverFirst(writes, apply) ?? joinOverlapping(writes, copy, apply));
    if (joined && this.#replace(writes, joined.fields)) return joined.overlaps;
    // The attempt keeps the changed write, which would otherwise be due again.
    if (first.awaitsJoin) writes[0] = this.#records.update(first, { awaitsJoin: undefined });
    return [];
  }

  /**
   * Stores the result like a correction, with the first write's number and the last one's position. Reports whether
   * there was room for it.
   * @param {Write[]} writes
   * @param {Partial<Write> & {value: Uint8Array}} fields
   */
  #replace(writes, fields) {
    const records = this.#records, [first] = writes, { position, editTime } = writes[writes.length - 1];
    const unrefused = { round: undefined, reason: undefined, message: undefined, awaitsJoin: undefined };
    const firstPosition = first.firstPosition ?? first.position;
    const isTyped = writes.some((write) => write.isTyped);
    const joined = { ...first, ...fields, ...unrefused, parts: undefined, position, firstPosition, editTime, isTyped };
    const growth = writes.reduce((size, write) => size - storedSizeOf(write), storedSizeOf(joined));
    if (fields.value.length > MAX_VALUE_BYTES || !records.hasRoom(growth)) return false;
    for (const write of writes) records.remove(write);
    records.update(joined, { state: "waiting" });
    return true;
  }
}

/**
 * Reports whether a write is refused, and may be joined with the later ones of its key.
 * @param {Records} records
 * @param {Write} write
 */
export function needsJoin(records, write) {
  if (!isCorrectable(write) || !records.isNext(write)) return false;
  const writes = records.undeliveredOf(idOf(write));
  const isJoined = writes.length === 1 && (!write.isTyped || write.awaited.length === 0);
  return !isJoined && canJoin(writes);
}

/**
 * Reports whether a write's refusal may be obsolete, because the edits behind it have not been joined with it yet.
 * @param {Records} records
 * @param {Write} write
 */
export function awaitsJoin(records, write) {
  return Boolean(write.awaitsJoin) && needsJoin(records, write);
}

/**
 * Returns the write of a key that typists see.
 * @param {Records} records
 * @param {string} id
 */
export function shownToTypists(records, id) {
  const showsAll = records.firstUndelivered(id)?.reason && canJoin(records.undeliveredOf(id));
  return showsAll ? records.last(id) : shownWrite(records, id);
}

/**
 * Reports whether the writes have nothing from the cluster but the version that the first one has edited.
 * @param {Write[]} writes
 */
function haveOneBase(writes) {
  const [{ context, merged }] = writes;
  return merged === undefined && writes.flatMap(contextsOf).every((other) => other === context);
}

/**
 * @param {Write[]} writes
 * @param {Copy} copy
 */
function fitsCopy(writes, copy) {
  const [first] = writes, hasKnownBase = first.base !== null && contextsOf(first).length > 0;
  return hasKnownBase && !copy.isUnresolved && writes.every((write) => hasSameHistory(write, copy));
}

/**
 * @param {Write[]} writes
 * @param {Copy} copy
 * @param {Apply} apply
 */
function joinOverCopy(writes, copy, apply) {
  const result = copy.value && applyAll(copy.value, writes, apply);
  if (!result) return undefined;
  const shown = { merged: undefined, mergedFrom: [], mergedOver: undefined };
  return { overlaps: result.overlaps, fields: { value: result.value, ...linkToCopy(copy), ...shown } };
}

/**
 * Keeps the first write's base, so that the cluster decides about any overlap with other people's edits.
 * @param {Write[]} writes
 * @param {Apply} apply
 */
function joinOverFirst([first, ...others], apply) {
  const last = others.at(-1), { tableID, created = 0 } = first;
  // An edit of an erased value must not become part of an edit of the key's next one.
  const isAsNew = (/** @type {string} */ context) => first.base !== null && creationOf(context) >= created;
  const haveOneHistory = others.every((write) => write.tableID === tableID && contextsOf(write).every(isAsNew));
  const result = haveOneHistory && first.value && applyAll(first.value, others, apply);
  if (!last || !result) return undefined;
  const { value, overlaps } = result, shown = last.merged ?? last.value;
  const showsMore = first.merged !== undefined && !isEqual(shown, value);
  return { overlaps, fields: { value, merged: showsMore ? shown : undefined } };
}

/**
 * Two tabs have both changed the title behind a refused paste. The later change wins, as it does on the screen.
 * Somebody else's change must not lose here, since it may be the newest.
 * @param {Write[]} writes
 * @param {Copy} copy
 * @param {Apply} apply
 */
function joinOverlapping(writes, copy, apply) {
  /** @type {Apply} */
  const overwrite = (value, write) => apply(value, write, { mayOverwrite: true });
  if (haveOneBase(writes)) return joinOverFirst(writes, overwrite);
  if (!fitsCopy(writes, copy)) return undefined;
  /** @type {Apply} */
  const overwriteOwn = (value, write) => {
    const result = overwrite(value, write);
    return result?.overlaps.every((place) => isSameAt(place, [writes[0].base, copy.value])) ? result : undefined;
  };
  return joinOverCopy(writes, copy, (value, write) => apply(value, write) ?? overwriteOwn(value, write));
}

/**
 * Reports whether two documents agree in the whole top-level field around a place. Elements within it may have moved.
 * @param {string} place
 * @param {(Uint8Array | null)[]} documents
 */
function isSameAt(place, documents) {
  try {
    const path = parsePointer(place).slice(0, 1);
    const [one, other] = documents.map((bytes) => {
      const root = bytes && parseJSON(toText(bytes));
      return stringifyJSON({ field: Array.isArray(root) ? root : valueAt(root, path) });
    });
    return one === other;
  } catch {
    return false; // they are not JSON
  }
}
