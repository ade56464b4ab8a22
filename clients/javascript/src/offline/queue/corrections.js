// A write that a node has refused for its value is combined with the later edits of that value. So saving a shorter
// text or deleting the key ends the refusal. If a schema refuses the change from 10 to 999, and the person changes 999
// to 9, the cluster gets one write, from 10 to 9. In Go, these rules are in corrections.go.

import { idOf, isEqual } from "../wire.js";
import { isBasedOn } from "./links.js";

/** @import { Records } from "./records.js" */
/** @import { Write } from "./types.js" */

/** Another value may end these refusals. */
const CONTENT_REASONS = ["invalid_value", "value_too_large", "too_large", "quota_exceeded"];

/**
 * Combines a key's refused write with its corrections. If nothing is left to send, it returns the removed write.
 * @param {Records} records
 * @param {string} id
 */
export function combineRefused(records, id) {
  const [refused] = records.undeliveredOf(id);
  if (!refused || !isCorrectable(refused)) return undefined;
  let write = refused, next = firstDependent(records, write);
  while (next && isEditOf(next, write)) {
    write = moveInto(records, write, next);
    next = firstDependent(records, write);
  }
  const isUndone = write !== refused && !next && hasNoEffect(write);
  if (!isUndone) return undefined;
  records.remove(write);
  return write;
}

/** @param {Write} write */
function isCorrectable({ unanswered, reason = "" }) {
  // If an answer was lost, another node may have applied the write. A correction would then count its edit again.
  return unanswered === 0 && CONTENT_REASONS.includes(reason);
}

/**
 * @param {Records} records
 * @param {Write} write
 */
function firstDependent(records, write) {
  return records.undeliveredOf(idOf(write)).find((other) => isBasedOn(other, write.position));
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
function hasNoEffect({ value, base, keepsExpiry }) {
  return isEqual(value, base) && (!base || keepsExpiry);
}

/**
 * Removes a write, and lets the next edit of its value start from its base. Returns the combined write.
 * @param {Records} records
 * @param {Write} write
 * @param {Write} next
 */
function moveInto(records, write, next) {
  const { position, firstPosition = position, device, number, isDated, sendTime } = write;
  const { tableID, base, context, awaited, hasDiscardedBase } = write;
  const id = idOf(write), writes = records.undeliveredOf(id);
  // The old number lets a node notice if a copied profile has delivered the write. But a key's numbers must rise.
  const isAdjacent = next === writes[writes.indexOf(write) + 1];
  const identity = isAdjacent ? { device, number, isDated, sendTime } : {};
  const link = { tableID, base, context, awaited, hasDiscardedBase, parent: undefined };
  const keepsExpiry = write.keepsExpiry && next.keepsExpiry;
  records.remove(write);
  const combined = records.update(next, { ...identity, ...link, firstPosition, keepsExpiry });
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
