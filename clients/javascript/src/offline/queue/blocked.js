// What a person can do about a blocked write. In Go, these rules are in pending.go and rebase.go.

import { StaleContextError } from "../../errors.js";
import { idOf, isEqual } from "../wire.js";
import { hashOfKey, isBasedOn, isRebased, originOfBase } from "./links.js";
import { keepRestore } from "./restores.js";
import { awaitsMove } from "./moves.js";

/** @import { Bytes } from "../wire.js" */
/** @import { Records } from "./records.js" */
/** @import { Origin, Time, Write } from "./types.js" */

const MAX_DROPPED = 64;

/**
 * Returns the write at a position, which must be blocked.
 * @param {Records} records
 * @param {number} position
 */
export function blockedAt(records, position) {
  const write = records.writes.get(position);
  if (write?.state === "blocked") return write;
  throw new StaleContextError("stale_context", "the write is no longer blocked: look at the status again");
}

/**
 * Reports whether a write is blocked, and is sent again only by `retry`.
 * @param {{reason?: string}} write
 */
export function needsRetry({ reason }) {
  return reason === "diverged" || reason === "erased";
}

/**
 * Discards writes, and then the deletes of the moves that have lost their puts. Those documents keep their old keys.
 * @template T
 * @param {Records} records
 * @param {() => T} discardWrites
 */
export function cancelMoves(records, discardWrites) {
  const held = records.undelivered().filter((write) => awaitsMove(records, write)), result = discardWrites();
  for (const { position } of held) {
    const write = records.writes.get(position);
    if (write && !awaitsMove(records, write)) discardAlone(records, write);
  }
  return result;
}

/**
 * Removes a write and the edits that are based on it. Saves from their entries are refused from now on.
 * @param {Records} records
 * @param {Write} write
 */
export function discardWithDependents(records, write) {
  const { header } = records;
  const range = [write.firstPosition ?? write.position, header.position, hashOfKey(idOf(write))];
  const dropped = [...header.dropped ?? [], range];
  if (dropped.length > MAX_DROPPED) dropped.splice(0, 2, [0, dropped[1][1]]);
  records.setHeader({ dropped });
  for (const dependent of discard(records, write)) records.remove(dependent);
}

/**
 * Removes a write, and rebases the edits that are based on it.
 * @param {Records} records
 * @param {Write} write
 */
export function discardAlone(records, write) {
  const withEdit = [write];
  for (const dependent of discard(records, write)) {
    // The key was deleted and created again after the discarded write. The new value does not contain its edit.
    if (!withEdit.some(({ position }) => isBasedOn(dependent, position))) continue;
    const parents = dependent.parent ? [{ position: dependent.parent }] : [];
    const awaited = [...dependent.awaited, ...parents].filter(({ position }) => position !== write.position);
    const updated = records.update(dependent, { parent: undefined, awaited, hasDiscardedBase: true });
    if (isRebased(updated)) withEdit.push(updated);
    else keepRestore(records, write, updated);
  }
}

/**
 * Removes a write, and returns those that are based on it, also indirectly. The others stop showing a merge with it.
 * @param {Records} records
 * @param {Write} discarded
 */
function discard(records, discarded) {
  const affected = [discarded];
  records.remove(discarded);
  for (const write of records.undeliveredOf(idOf(discarded))) {
    if (affected.some(({ position }) => isBasedOn(write, position))) affected.push(write);
    else if (write.merged !== undefined) records.update(write, { merged: undefined, mergedFrom: [] });
  }
  return affected.slice(1);
}

/**
 * @param {Records} records
 * @param {Time} now
 * @param {Write} old
 * @param {{value: Bytes, tableID: bigint}} replacement
 * @returns {Origin}
 */
export function replace(records, now, old, { value, tableID }) {
  records.checkRoom((value?.length ?? 0) - (old.value?.length ?? 0));
  discardWithDependents(records, old);
  // A key has the siblings 10 and 12, and shows 10. A replacement of 999 by 10 must still replace the 12.
  const { endsConflict, created } = old;
  if (isEqual(value, old.base) && !endsConflict) return { ...originOfBase(records, old), created };
  const { table, key, base, context, awaited, lastRead, hasDiscardedBase, ttl, expires, keepsExpiry } = old;
  const link = tableID === old.tableID ? { context, awaited, lastRead } : { context: "", awaited: [] };
  const fields = { table, tableID, key, base, ...link, hasDiscardedBase, created, value, ttl, expires, keepsExpiry };
  const position = records.add(now, { ...fields, endsConflict, editTime: records.clusterTime(now) });
  return { tableID, positions: [position], created, lastRead };
}

/**
 * Gives a write a new identity, under which no attempt has been made.
 * @param {Records} records
 * @param {Time} now
 * @param {Write} write
 */
export function renew(records, now, write) {
  // Under one ID, nodes accept a key's numbers only in rising order.
  if (records.last(idOf(write))?.device === records.header.device) records.setHeader({ device: undefined });
  const unrefused = { round: undefined, reason: undefined, message: undefined };
  records.update(write, { ...records.identify(now), ...unrefused, state: "sent", unanswered: 0 });
}
