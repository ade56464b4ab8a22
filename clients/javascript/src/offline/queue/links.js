// A link says what a write is an edit of. In Go, these rules are in save.go and rebase.go.
//
// A node prefers its own value of a version to the base that is sent. So a write names a version only if its base is
// exactly that version's value:
//
//   The entry that was edited                  The write has
//   was in the copy                            the context that came with it
//   is a write that still has that value       that write's dot, once it is delivered
//   is a write whose value was then replaced   no context, and it awaits that write
//   is a write that was then folded            no context, and it awaits the result
//   was merged here from writes and the copy   no context, and it awaits them all
//   is a forgotten, undone or diverged write   no context, and it is rebased
//
// A save from any other write that was discarded or replaced is refused, since it would lose that write's edit.
//
// A write that awaits others is sent only to a node whose feed has confirmed them.
//
// A write without a context also says what its author has last read, so that whoever loses against it can be told. The
// writes that it awaits may have been folded over newer entries since.

import { KvnodeError, StaleContextError } from "../../errors.js";
import { creationOf } from "../feed-codec.js";
import { idOf, isEqual } from "../wire.js";
import { hashOfValue, xxh3 } from "../xxh3.js";
import { isUndelivered, positionsOf } from "./records.js";

/** @import { Bytes } from "../wire.js" */
/** @import { Records } from "./records.js" */
/** @import { Copy, Edit, Link, Origin, Seen, Version, Write } from "./types.js" */

export const MAX_MERGED_FROM = 16;
const REBASE_CONTEXT = "(rebase)";
// The last read of a form that has created its key. It has seen no edit of anybody else.
const ABSENT_CONTEXT = "absent";

/**
 * Returns the link of an edit of the key's last write, or else of the copy.
 * @param {Write | undefined} last
 * @param {Bytes} base
 * @param {Copy} copy
 * @returns {Link}
 */
export function successorOf(last, base, copy) {
  const { tableID, context } = last ?? copy;
  const created = last ? last.created : creationOf(context);
  const lastRead = lastReadOf(base, last ? last.lastRead : context);
  const link = { tableID, base, context: "", awaited: [], created: base ? created : 0, lastRead };
  if (last && isRebased(last)) {
    // The version that the node makes has another value than the write, so no later one may name it.
    const { position } = last;
    const awaited = [isUndelivered(last) ? { position } : { position, tableID, context }];
    return { ...link, hasDiscardedBase: true, awaited };
  }
  return last && isUndelivered(last) ? { ...link, parent: last.position } : { ...link, context };
}

/**
 * @param {Bytes} base
 * @param {string | undefined} ofEntry
 */
function lastReadOf(base, ofEntry) {
  return base ? ofEntry : ABSENT_CONTEXT;
}

/**
 * Returns the link of a write that becomes an edit of the copy.
 * @param {Copy} copy
 */
export function linkToCopy({ value, context }) {
  const created = creationOf(context);
  return { base: value, context, awaited: [], hasDiscardedBase: false, created, lastRead: context };
}

/**
 * Returns the link of an edit whose entry is not the one that the key's last write, or else the copy, has now.
 * @param {Records} records
 * @param {Edit} edit
 * @param {Seen} seen
 */
export function branchOf(records, edit, { value: base, origin }) {
  const id = idOf(edit);
  const { tableID, context = "" } = origin;
  /** @type {Link} */
  const link = { tableID, base, context, awaited: [], lastRead: lastReadOf(base, context || origin.lastRead) };
  if (base) link.created = origin.created || creationOf(link.context);
  for (const position of origin.positions) {
    const pending = records.undeliveredOf(id).find((write) => positionsOf(write).includes(position));
    const version = records.versions.get(position);
    if (pending) linkToPending(link, pending, origin);
    // A profile that was restored from a backup uses its positions again, perhaps for other keys.
    else if (version?.id === id) linkToVersion(link, version, origin);
    else {
      checkNotDropped(records, id, position);
      linkToForgotten(link, records.undeliveredOf(id), position);
    }
  }
  // The write that was read may have been delivered to a new table, of which the device has no copy yet.
  const awaitsCopy = records.writesOf(id).some((write) => !isUndelivered(write) && write.tableID === link.tableID);
  const isOfOldTable = ![link.tableID, origin.tableID].includes(edit.copy.tableID) && !awaitsCopy;
  if (isOfOldTable && !edit.acceptsOldWrites) {
    throw new KvnodeError("bad_context",
      "the entry was read from another table, or before this one was restored or created again: read the key again");
  }
  return link;
}

/**
 * @param {Link} link
 * @param {Write} read
 * @param {Origin} origin
 */
function linkToPending(link, read, { isMerged }) {
  link.tableID = read.tableID;
  link.hasDiscardedBase ||= isRebased(read);
  const versionWillHaveBase = !isMerged && !isRebased(read) && isEqual(read.value, link.base);
  if (versionWillHaveBase) link.parent = read.position;
  else if (!isBasedOn(link, read.position)) link.awaited.push({ position: read.position });
  if (isMerged && read.mergedOver) link.awaited.push(awaitedCopy(read.tableID, read.mergedOver));
}

/**
 * @param {Link} link
 * @param {Version} read
 * @param {Origin} origin
 */
function linkToVersion(link, { position, tableID, context, digest, mergedOver }, { isMerged }) {
  link.tableID = tableID;
  link.hasDiscardedBase ||= digest === undefined;
  if (!isMerged && digest === digestOf(link.base)) link.context = context;
  else link.awaited.push({ position, tableID, context });
  if (isMerged && mergedOver) link.awaited.push(awaitedCopy(tableID, mergedOver));
}

/**
 * Returns what a write awaits if an entry of the copy went into its base. The next feed's node may lack that entry.
 * @param {bigint} tableID
 * @param {string} context
 */
export function awaitedCopy(tableID, context) {
  return { position: 0, tableID, context };
}

/**
 * @param {Link} link
 * @param {Write[]} pending
 * @param {number} read
 */
function linkToForgotten(link, pending, read) {
  link.hasDiscardedBase = true;
  // 999 was refused and corrected to 9, and a form still has the 999. Its change applies to the 9.
  const corrections = pending.filter(({ position, firstPosition = position }) => {
    return firstPosition <= read && read < position;
  });
  // Otherwise it may have been an edit of the write before it, and was undone.
  const source = corrections.at(-1) ?? pending.filter(({ position }) => position < read).at(-1);
  if (source) link.awaited.push({ position: source.position });
}

/**
 * @param {Records} records
 * @param {string} id
 * @param {number} position
 */
function checkNotDropped({ header }, id, position) {
  const ranges = header.dropped?.filter(([, , hash]) => hash === undefined || hash === hashOfKey(id));
  if (!ranges?.some(([first, last]) => first <= position && position <= last)) return;
  throw new StaleContextError("stale_context",
    "the entry has an edit that was discarded or replaced, so nothing was saved: get the key again");
}

/**
 * Returns where the base of an undone write was read, so that an edit of that value depends on the same writes.
 * @param {Records} records
 * @param {Write} write
 * @returns {Origin}
 */
export function originOfBase({ versions }, write) {
  const { tableID, position, parent, awaited, context, hasDiscardedBase } = write, id = idOf(write);
  const source = parent ?? [...versions.values()].find((one) => one.id === id && one.context === context)?.position;
  const positions = source ? [source] : awaited.flatMap((one) => one.position || []);
  // The write itself is gone, so naming it gets the edit rebased.
  return { tableID, positions: hasDiscardedBase ? [...positions, position] : positions, isMerged: awaited.length > 0 };
}

/**
 * Returns the context with which a write is sent. One that names no version says when its base was created, by which
 * the node tells whether that has been erased. A merge is as old as its oldest part.
 * @param {Write} write
 */
export function contextToSend(write) {
  if (write.context && !isRebased(write)) return write.context;
  const times = write.awaited.map(({ context = "" }) => creationOf(context));
  const created = times.length > 0 ? Math.min(...times) : write.created;
  return (isRebased(write) ? REBASE_CONTEXT : "") + (created ? `@${created}` : "");
}

/**
 * Reports whether the node stores the write's change, and not its value.
 * @param {Write} write
 */
export function isRebased({ hasDiscardedBase, value, base }) {
  return Boolean(hasDiscardedBase && value && base);
}

/**
 * @param {Link} link
 * @param {number} position
 */
export function isBasedOn({ parent, awaited }, position) {
  return parent === position || awaited.some((one) => one.position === position);
}

/**
 * Reports whether an entry lacks the edit of a save that is still undelivered.
 * @param {Records} records
 * @param {string} id
 * @param {Origin} shown That of the entry.
 * @param {Origin} saved That of the save's result.
 */
export function lacksSave(records, id, shown, saved) {
  // A long list has lost its oldest positions.
  if (shown.positions.length > MAX_MERGED_FROM) return false;
  const included = new Set(shown.positions);
  for (const write of records.undeliveredOf(id).reverse()) {
    const positions = positionsOf(write);
    if (positions.some((position) => included.has(position))) {
      if (write.awaited.length >= MAX_MERGED_FROM) return false;
      if (write.parent) included.add(write.parent);
      for (const { position } of write.awaited) included.add(position);
    } else if (positions.some((position) => saved.positions.includes(position))) {
      return true;
    }
  }
  return false;
}

/** @param {Bytes} value */
export function digestOf(value) {
  return value ? hashOfValue(value) : 0n;
}

/** @param {string} id */
export function hashOfKey(id) {
  return Number(BigInt.asUintN(32, xxh3(new TextEncoder().encode(id))));
}
