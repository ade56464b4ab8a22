// A write that a node has refused for its value is combined with the later edits of that value. So saving a shorter
// text or deleting the key ends the refusal. If a schema refuses the change from 10 to 999, and the person changes 999
// to 9, the cluster gets one write, from 10 to 9. In Go, these rules are in corrections.go.
//
// A person can correct only what is shown. Suppose that one form saves 10 as 999, and another saves 10 as 11. Neither
// the 11 nor the merge of both can take the place of the 999. So while that is refused, readers see it without the
// other save.

import { idOf, isEqual } from "../wire.js";
import { isBasedOn } from "./links.js";
import { awaitsMove } from "./moves.js";

/** @import { Records } from "./records.js" */
/** @import { Link, Write } from "./types.js" */

/** Another value may end these refusals. */
const CONTENT_REASONS = ["invalid_value", "value_too_large", "too_large", "quota_exceeded"];

/**
 * Returns the write of a key that readers see. That is the last one, unless a value needs a correction.
 * @param {Records} records
 * @param {string} id
 * @returns {Write | undefined}
 */
export function shownWrite(records, id) {
  if (!hasRefusedValue(records, id)) return records.last(id);
  const writes = shownWrites(records, id), write = writes[writes.length - 1];
  const includesOthers = write.mergedFrom?.some((source) => !writes.some(({ position }) => position === source));
  return includesOthers ? { ...write, merged: undefined, mergedFrom: [] } : write;
}

/**
 * Returns the undelivered writes of a key whose edits readers see.
 * @param {Records} records
 * @param {string} id
 */
export function shownWrites(records, id) {
  const all = records.undeliveredOf(id);
  if (!hasRefusedValue(records, id)) return all;
  // A correction stays a separate write while the outcome of an attempt is unknown.
  const writes = all.slice(0, 1), awaitsOutcome = !isCorrectable(all[0]);
  for (const later of all) {
    const write = writes[writes.length - 1];
    if (!isBasedOn(later, write.position)) continue;
    if (isEditOf(later, write) || awaitsOutcome && isEditOfMerge(later, writes)) writes.push(later);
    else if (createsKey(later)) return all;
  }
  return writes;
}

/** @type {(records: Records, id: string) => boolean} */
function hasRefusedValue(records, id) {
  return CONTENT_REASONS.includes(records.firstUndelivered(id)?.reason ?? "");
}

/**
 * Reports whether an edit starts from a merge of the copy with some writes, and with no others.
 * @param {Link} edit
 * @param {Write[]} writes
 */
export function isEditOfMerge(edit, writes) {
  const ofWrites = edit.awaited.filter(({ context }) => !context), hasCopy = ofWrites.length < edit.awaited.length;
  const awaitsNoOthers = ofWrites.every(({ position }) => writes.some((write) => write.position === position));
  return edit.base !== null && hasCopy && awaitsNoOthers && isBasedOn(edit, writes[writes.length - 1].position);
}

/**
 * Combines a key's refused write with its corrections. If nothing is left to send, it removes it.
 * @param {Records} records
 * @param {string} id
 * @returns {{undone?: Write, corrected?: Write}}
 */
export function combineRefused(records, id) {
  const refused = records.firstUndelivered(id);
  if (!refused || !isCorrectable(refused)) return {};
  const isTyped = shownWrite(records, id)?.isTyped;
  let write = refused;
  for (let next = nextEdit(records, write); next; next = nextEdit(records, write)) {
    // 10 was put as 7 and then as 999 in one write, and a save from the 7 awaits that. The correction must be sent
    // before that save.
    const mustGoFirst = next !== dependentsOf(records, write)[0];
    // That would leave the other save on the screen without the typist's last words. joins.js keeps both.
    if (mustGoFirst && isTyped && canJoin(records.undeliveredOf(id))) break;
    write = mustGoFirst ? correctInPlace(records, write, next) : moveInto(records, write, next);
  }
  if (write === refused) return {};
  const isUndone = dependentsOf(records, write).length === 0 && hasNoEffect(write);
  if (!isUndone) return { corrected: write };
  records.remove(write);
  forgetMerges(records, id);
  return { undone: write };
}

/** @param {Write} write */
export function isCorrectable({ unanswered, reason = "" }) {
  // If an answer was lost, another node may have applied the write. A correction would then count its edit again.
  return unanswered === 0 && CONTENT_REASONS.includes(reason);
}

/**
 * @param {Records} records
 * @param {Write} write
 */
function dependentsOf(records, write) {
  return records.undeliveredOf(idOf(write)).filter((other) => isBasedOn(other, write.position));
}

/**
 * Returns the oldest write that can be combined with one. There is none if the key was created again after the write
 * had deleted it or had expired.
 * @param {Records} records
 * @param {Write} write
 */
function nextEdit(records, write) {
  const next = dependentsOf(records, write).find((later) => isEditOf(later, write) || createsKey(later));
  return next && isEditOf(next, write) && !awaitsMove(records, next) ? next : undefined;
}

/** @param {Write} write */
function createsKey({ base }) {
  return base === null;
}

/**
 * Reports whether one write can stand for both. It cannot for a delete and a creation, which merge by other rules.
 * @param {Write} later
 * @param {Write} write
 */
function isEditOf(later, { position, value, base }) {
  const deletesValue = value === null && base !== null;
  const awaitsOthers = later.awaited.some((one) => one.position !== position);
  return !deletesValue && !awaitsOthers && isEqual(later.base, value);
}

/** @param {Write} write */
function hasNoEffect({ value, base, keepsExpiry, endsConflict }) {
  if (!base) return !value;
  // A key has the siblings 10 and 12, and shows 10. Correcting 999 to 10 must still replace the 12.
  return isEqual(value, base) && keepsExpiry && !endsConflict;
}

/**
 * Gives a write the value of its next edit, and removes that. Returns the combined write.
 * @param {Records} records
 * @param {Write} write
 * @param {Write} next
 */
function correctInPlace(records, write, next) {
  const { position, firstPosition = position } = write, { value, ttl, expires, editTime } = next;
  records.remove(next);
  for (const other of dependentsOf(records, write)) redirect(records, other, position, position);
  for (const other of dependentsOf(records, next)) {
    if (other.parent === next.position) records.update(other, { parent: position });
    else redirect(records, other, next.position, position);
  }
  forgetMerges(records, idOf(write));
  return records.update(write, {
    value, ttl, expires, editTime, firstPosition, keepsExpiry: write.keepsExpiry && next.keepsExpiry,
    state: "waiting", round: undefined, reason: undefined, message: undefined, merged: undefined, mergedFrom: [],
  });
}

/**
 * Stops showing the merges of a key, which may contain the refused value.
 * @param {Records} records
 * @param {string} id
 */
function forgetMerges(records, id) {
  for (const write of records.undeliveredOf(id)) {
    if (write.merged !== undefined) records.update(write, { merged: undefined, mergedFrom: [] });
  }
}

/**
 * Removes a write, and lets the next edit of its value start from its base. Returns the combined write.
 * @param {Records} records
 * @param {Write} write
 * @param {Write} next
 */
function moveInto(records, write, next) {
  const { position, firstPosition = position, device, number, isDated, sendTime } = write;
  const { tableID, base, context, awaited, lastRead, hasDiscardedBase, created, endsConflict } = write;
  const id = idOf(write), writes = records.undeliveredOf(id);
  // The old number lets a node notice if a copied profile has delivered the write. But a key's numbers must rise.
  const isAdjacent = next === writes[writes.indexOf(write) + 1];
  const identity = isAdjacent ? { device, number, isDated, sendTime } : {};
  const link = { tableID, base, context, awaited, lastRead, hasDiscardedBase, created, parent: undefined };
  const keepsExpiry = write.keepsExpiry && next.keepsExpiry;
  records.remove(write);
  const combined = records.update(next, { ...identity, ...link, endsConflict, firstPosition, keepsExpiry });
  for (const other of records.undeliveredOf(id)) redirect(records, other, position, next.position);
  return combined;
}

/**
 * Lets a write that depends on one write await another, which has taken over its edit.
 * @param {Records} records
 * @param {Write} write
 * @param {number} from
 * @param {number} to
 */
function redirect(records, write, from, to) {
  const mergedFrom = write.mergedFrom?.map((position) => position === from ? to : position);
  const awaited = [...write.awaited.filter(({ position }) => position !== from), { position: to }];
  if (isBasedOn(write, from)) records.update(write, { mergedFrom, awaited, parent: undefined });
  else if (write.mergedFrom?.includes(from)) records.update(write, { mergedFrom });
}

/**
 * Reports whether one write can stand for all the undelivered ones of a key.
 * @param {Write[]} writes
 */
export function canJoin([first, ...others]) {
  const joined = [first];
  for (const write of others) {
    const changesOnlyValue = write.value && write.keepsExpiry && (write.base || !first.base);
    const isUnsent = write.state === "waiting" && write.device === first.device;
    // A form's independent save must survive if the refused write is discarded.
    const belongs = write.isTyped || joined.some(({ position }) => isBasedOn(write, position));
    if (!changesOnlyValue || !isUnsent || !belongs) return false;
    joined.push(write);
  }
  return first.value !== null;
}
