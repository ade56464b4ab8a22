// A blocked write may stay for days, and must not hide what others change meanwhile. So readers see its merge with the
// copy. A node refuses the change of the seats from 10 to 999, and the office then changes the room: readers see 999
// seats and the new room. The write itself is repeated as it was made. In Go, these rules are in blocked_merges.go.
//
// A correction is then an edit of that merge, and not of the write's value. So the refused write is first restated as
// the same change with the merge as its value, which corrections.js can combine with the edit. Its new base is the
// merge without its change. That is the copy, unless that has changed again, or the office has changed the seats too.

import { idOf, isEqual } from "../wire.js";
import { canJoin, combineRefused, isCorrectable, isEditOfMerge, shownWrites } from "./corrections.js";
import { hasSameHistory } from "./folds.js";
import { awaitedCopy, linkToCopy, MAX_MERGED_FROM } from "./links.js";
import { awaitsMove } from "./moves.js";
import { isEditOfSecond } from "./places.js";
import { MAX_VALUE_BYTES } from "./records.js";

/** @import { Bytes } from "../wire.js" */
/** @import { Records } from "./records.js" */
/** @import { Copy, Link, Write } from "./types.js" */

/** @typedef {{base: Uint8Array, value: Uint8Array}} Change */
/** @typedef {Copy & {value: Uint8Array}} ExistingCopy */
/**
 * Merge runs the handler, for which the change is the newer side. It returns undefined if that gives no value.
 * @typedef {(value: Uint8Array, change: Change) => {value: Uint8Array, hasOverlap: boolean} | undefined} Merge
 */

/** Limits the calls of the handler for each change of the key. */
const MAX_CHANGES = 64;

/**
 * Brings what readers see of a key up to date. Call it after the key's writes or its entry in the copy have changed.
 * @param {Records} records
 * @param {string} id
 * @param {Copy} copy
 * @param {Merge} merge
 */
export function mergeBlocked(records, id, copy, merge) {
  const first = records.firstUndelivered(id);
  // Until the copy has the key's delivered write, a merge with it would hide that edit.
  if (first?.state !== "blocked" || first.reason === "erased" || records.delivered(id)) return;
  if (!copy.value || copy.isUnresolved || !hasSameHistory(first, copy)) return;
  const existing = { ...copy, value: copy.value };
  const isCorrected = isCorrectable(first) && correct(records, first, existing, merge);
  if (!isCorrected) showMerge(records, id, existing, merge);
}

/**
 * Returns a blocked write with the base to which its replacement applies. An application may have made that from the
 * merge, and not from the write's value. As an edit of the write's base, it would count the sales of others again.
 * @param {Records} records
 * @param {Write} write
 * @param {Bytes} replacement
 * @param {Copy} copy
 * @returns {Write}
 */
export function withBaseOf(records, write, replacement, copy) {
  const { value, merged, mergedOver } = shownWrites(records, idOf(write)).at(-1) ?? write;
  const isOfMerge = merged && mergedOver === copy.context && isEditOfSecond(value, merged, replacement);
  return isOfMerge ? { ...write, ...linkToCopy(copy) } : write;
}

/**
 * @param {Records} records
 * @param {string} id
 * @param {ExistingCopy} copy
 * @param {Merge} merge
 */
function showMerge(records, id, copy, merge) {
  const all = records.undeliveredOf(id), [first] = all;
  const typistsSeeAll = all.some(({ isTyped }) => isTyped) && canJoin(all);
  const writes = typistsSeeAll ? all : shownWrites(records, id);
  const changes = changesOf(writes);
  const value = changes && mergeAll(copy.value, changes, merge);
  if (!value || value.length > MAX_VALUE_BYTES) return;
  // The copy may have the change from 10 to 7 already. As a sum, it would then be shown as 4.
  const mayHaveCounted = first.unanswered > 0 || first.reason === "diverged";
  if (mayHaveCounted && !isEqual(mergeAll(value, changes, merge) ?? null, value)) return;
  storeMerge(records, writes, value, copy.context);
}

/**
 * Lets the last of some writes show their merge with the copy, if there is room for that.
 * @param {Records} records
 * @param {Write[]} writes
 * @param {Uint8Array} merged
 * @param {string} mergedOver
 */
function storeMerge(records, writes, merged, mergedOver) {
  const last = writes[writes.length - 1];
  if (isEqual(merged, last.value)) {
    if (last.merged) records.update(last, { merged: undefined, mergedFrom: [], mergedOver: undefined });
    return;
  }
  const mergedFrom = writes.slice(0, -1).map(({ position }) => position).slice(-MAX_MERGED_FROM);
  const hasSameSources = last.mergedOver === mergedOver && String(last.mergedFrom) === String(mergedFrom);
  if (hasSameSources && isEqual(merged, last.merged ?? null)) return;
  const hasRoom = records.hasRoom(merged.length - (last.merged?.length ?? 0));
  if (hasRoom) records.update(last, { merged, mergedFrom, mergedOver });
}

/**
 * Returns the changes of some writes, with one for each sequence of edits. There are none if a write deletes or creates
 * the key, since its change is then the whole value.
 * @param {Write[]} writes
 * @returns {Change[] | undefined}
 */
function changesOf(writes) {
  /** @type {Change[]} */
  const changes = [];
  for (const { base, value } of writes) {
    if (!base || !value) return undefined;
    const previous = changes.at(-1);
    if (previous && isEqual(previous.value, base)) previous.value = value;
    else changes.push({ base, value });
  }
  return changes.length <= MAX_CHANGES ? changes : undefined;
}

/**
 * @param {Uint8Array} value
 * @param {Change[]} changes
 * @param {Merge} merge
 */
function mergeAll(value, changes, merge) {
  for (const change of changes) {
    const merged = isEqual(value, change.base) ? change.value : merge(value, change)?.value;
    if (!merged) return undefined;
    value = merged;
  }
  return value;
}

/**
 * Combines a refused write with the first edit of its merge, and reports whether there was one.
 * @param {Records} records
 * @param {Write} refused
 * @param {ExistingCopy} copy
 * @param {Merge} merge
 */
function correct(records, refused, copy, merge) {
  const id = idOf(refused), { position } = refused;
  for (const edit of records.undeliveredOf(id)) {
    if (!isEditOfMerge(edit, [refused]) || awaitsMove(records, edit)) continue;
    const link = restatedLink(refused, edit, copy, merge);
    if (!link) continue;
    records.update(refused, { ...link, value: edit.base, merged: undefined, mergedFrom: [] });
    records.update(edit, { awaited: [{ position }] });
    combineRefused(records, id);
    return true;
  }
  return false;
}

/**
 * Returns the link with which a refused write makes the same change, and has the base of an edit as its value.
 * @param {Write} refused
 * @param {Write} edit
 * @param {ExistingCopy} copy
 * @param {Merge} merge
 * @returns {Partial<Link> | undefined}
 */
function restatedLink({ base, value }, { base: seen, awaited, lastRead }, copy, merge) {
  if (!base || !value || !seen) return undefined;
  const { context } = copy, current = merge(copy.value, { base, value });
  const isCurrent = current !== undefined && isEqual(current.value, seen);
  if (isCurrent && !current.hasOverlap) return linkToCopy(copy);
  // If the office has set the seats to 8, the base must still have the 10. Only then does the cluster find the overlap.
  const undone = merge(seen, { base: value, value: base })?.value;
  const isUndone = undone && isEqual(mergeAll(undone, [{ base, value }], merge) ?? null, seen);
  if (!isUndone) return isCurrent ? linkToCopy(copy) : undefined;
  const copies = awaited.filter(({ position }) => position === 0);
  return { base: undone, context: "", awaited: [awaitedCopy(copy.tableID, context), ...copies], lastRead };
}
