// What an edit does to the queue: nothing, or it undoes a waiting write, replaces the value of one, or adds a write.
// In Go, these rules are in write.go and combine.go.

import { advance } from "../clock.js";
import { idOf, isEqual } from "../wire.js";
import { combineRefused, isCorrectable, isEditOfMerge, shownWrite } from "./corrections.js";
import { shownToTypists } from "./joins.js";
import { branchOf, MAX_MERGED_FROM, originOfBase, successorOf } from "./links.js";
import { canShareTime } from "./places.js";
import { isUndelivered, storedSizeOf } from "./records.js";

/** @import { Bytes } from "../wire.js" */
/** @import { Records } from "./records.js" */
/** @import { Edit, Expiry, Link, Origin, Seen, Time, Write } from "./types.js" */

/** @typedef {Expiry & {value: Bytes, isUnresolved?: boolean}} Current A key's last write, or else its copy. */
/** @typedef {{startedAt: number, expiryBefore: Expiry}} FirstEdit It has made a write. */
/**
 * Change is an edit together with the state of its key.
 * @typedef {object} Change
 * @property {Edit} edit
 * @property {Write | undefined} last The write that is shown.
 * @property {Current} current
 * @property {Seen | undefined} seen
 * @property {boolean} isBranch The entry that was edited is not the current one.
 * @property {Link} link
 * @property {boolean} keepsExpiry
 * @property {Bytes | undefined} merged What to show, if that is not the value.
 */

const COMBINE_WINDOW_MS = 60_000;

/** Writer queues the edits of one tab. */
export class Writer {
  #records;
  /** @type {Map<number, FirstEdit>} Of the writes that this tab has made. */
  #firstEdits;

  /** @param {Records} records */
  constructor(records) {
    this.#records = records;
    this.#firstEdits = records.newMapByPosition();
  }

  /**
   * @param {Time} now
   * @param {Edit} edit
   * @returns {Origin}
   */
  write(now, edit) {
    const change = this.#changeOf(now, edit);
    return { created: change.link.created, lastRead: change.link.lastRead, ...this.#apply(now, change) };
  }

  /**
   * @param {Time} now
   * @param {Change} change
   * @returns {Origin}
   */
  #apply(now, change) {
    if (changesNothing(change)) {
      // A form is saved as it was read. Its next save depends on the same writes as this one would have.
      return change.seen?.origin ?? { tableID: change.link.tableID, positions: [] };
    }
    const open = change.edit.movedTo === undefined && this.#openWrite(now, change);
    if (open && undoes(change, open.write, open.firstEdit)) {
      // 10 was put as 7, and now as 10 again. The cluster needs neither.
      this.#records.remove(open.write);
      return originOfBase(this.#records, open.write);
    }
    if (open && canReplaceValue(change, open.write) && !this.#keepsOwnTime(open.write, change)) {
      // 10 was put as 7, and now as 6. The cluster gets one write, from 10 to 6.
      return this.#replaceValue(now, change, open.write);
    }
    return this.#add(now, change);
  }

  /**
   * @param {Time} now
   * @param {Edit} edit
   * @returns {Change}
   */
  #changeOf(now, edit) {
    const records = this.#records, last = (edit.isTyped ? shownToTypists : shownWrite)(records, idOf(edit));
    const current = last ? { ...last, value: records.hasExpired(last, now) ? null : last.value } : edit.copy;
    // Two forms have saved 10 as 7 and as 9, and the device shows their merge, 6. A put is then an edit of 6, not of 9.
    const seen = edit.seen ?? (last?.merged === undefined ? undefined : records.show(last, now));
    const isBranch = seen !== undefined && !isCurrent(seen, current, last ? undefined : edit.copy.context);
    const link = isBranch ? branchOf(records, edit, seen) : successorOf(last, current.value, edit.copy);
    const merged = edit.merged === undefined || isEqual(edit.merged, edit.value) ? undefined : edit.merged;
    return { edit, last, current, seen, isBranch, link, merged, keepsExpiry: keepsExpiryOf(current, edit) };
  }

  /**
   * Returns the key's last write if the edit may still change it.
   * @param {Time} now
   * @param {Change} change
   */
  #openWrite(now, { last, isBranch }) {
    // 10 was saved as 7, and another form saves its 10 as 9. In place of the first write, it would lose that change.
    if (isBranch || last?.state !== "waiting") return undefined;
    // A waiting correction is shown in place of a later save, which may be based on its value.
    if (last.position !== this.#records.last(idOf(last))?.position) return undefined;
    // A write that was loaded may come from a copied profile, whose original has delivered it since. The same goes for
    // the refused write that a correction includes.
    const firstEdit = this.#firstEdits.get(last.position), isCorrection = last.firstPosition !== undefined;
    if (!firstEdit || isCorrection) return undefined;
    // A write has one time. Monday's price, combined with Friday's note, would beat the office's price of Wednesday.
    const age = now.wall - firstEdit.startedAt;
    return age >= 0 && age < COMBINE_WINDOW_MS ? { write: last, firstEdit } : undefined;
  }

  /**
   * Reports whether a write has a change that must not take the time of the next edit. A full queue combines the two
   * all the same, because the alternative is to refuse that edit.
   * @param {Write} write
   * @param {Change} change
   */
  #keepsOwnTime(write, { edit, link, merged }) {
    const hasRoom = this.#records.hasRoom(storedSizeOf({ ...edit, ...link, merged }));
    return hasRoom && !canShareTime(write.base, write.value, edit.value);
  }

  /**
   * @param {Time} now
   * @param {Change} change
   * @param {Write} write
   * @returns {Origin}
   */
  #replaceValue(now, { edit: { value, ttl, expires }, merged, keepsExpiry }, write) {
    this.#records.checkRoom(storedSizeOf({ ...write, value, merged }) - storedSizeOf(write));
    const editTime = this.#advanceClock(now);
    this.#records.update(write, {
      value, merged, ttl, expires, editTime,
      keepsExpiry: write.keepsExpiry && keepsExpiry,
      mergedFrom: merged === undefined ? [] : write.mergedFrom,
    });
    return { tableID: write.tableID, positions: [write.position] };
  }

  /**
   * @param {Time} now
   * @param {Change} change
   * @returns {Origin}
   */
  #add(now, change) {
    const { edit, last, current, isBranch, link, merged, keepsExpiry } = change;
    const records = this.#records, { table, key, value, ttl, expires, isTyped, movedTo } = edit;
    const fields = { table, key, ...link, value, merged, ttl, expires, keepsExpiry, isTyped, movedTo };
    // A correction takes the room of the refused value. A queue that is full of those could otherwise never be emptied.
    const editsLast = last !== undefined && (!isBranch || isEditOfMerge(link, [last]));
    const isCorrection = editsLast && current.value !== null && isCorrectable(last);
    records.checkRoom(isCorrection ? storedSizeOf({ ...last, value }) - storedSizeOf(last) : storedSizeOf(fields));
    const editTime = this.#advanceClock(now);
    const begunAt = edit.mayBeFolded ? now.wall : undefined, endsConflict = current.isUnresolved;
    const backlog = last && isUndelivered(last) ? (last.backlog ?? 0) + 1 : 0;
    const times = { editTime, begunAt, backlog };
    const position = records.add(now, { ...fields, ...this.#sourcesOf(now, change), ...times, endsConflict });
    const expiryBefore = { ttl: current.ttl, expires: current.expires };
    this.#firstEdits.set(position, { startedAt: now.wall, expiryBefore });
    // If a node has refused the change from 10 to 999, an edit to 9 corrects that write, and an edit to 10 undoes it.
    const { undone, corrected } = combineRefused(records, idOf(edit));
    if (undone) return originOfBase(records, undone);
    return { tableID: link.tableID, positions: [corrected?.position ?? position] };
  }

  /**
   * Returns what a change's merged value has besides the edit.
   * @param {Time} now
   * @param {Change} change
   */
  #sourcesOf(now, { edit, last, link, merged }) {
    if (merged === undefined) return { mergedFrom: [] };
    if (!last) return { mergedFrom: [], mergedOver: edit.copy.context, mergedRead: edit.copy.context };
    const shown = this.#records.show(last, now).origin;
    const mergedFrom = shown.positions.filter((earlier) => earlier !== link.parent).slice(-MAX_MERGED_FROM);
    return { mergedFrom, mergedOver: last.mergedOver, mergedRead: shown.lastRead };
  }

  /**
   * Stores the time of an edit, so that no later one is older, and returns it.
   * @param {Time} now
   */
  #advanceClock(now) {
    const { clock, position } = this.#records.header;
    if (clock) this.#records.setHeader({ clock: advance(clock, now.wall, position) });
    return this.#records.clusterTime(now);
  }
}

/**
 * Reports whether an entry is that of the key's last write, or else of the copy.
 * @param {Seen} seen
 * @param {Current} current
 * @param {string | undefined} shownContext That of the copy, unless a write hides it.
 */
function isCurrent({ value, origin: { context } }, current, shownContext) {
  // The copy may have gone from 10 to 7 and back to 10. An entry of the first 10 has not seen those versions.
  const isOfOtherVersion = Boolean(context) && context !== shownContext;
  return !isOfOtherVersion && isEqual(value, current.value);
}

/** @param {Change} change */
function changesNothing({ edit, link, current, keepsExpiry }) {
  if (!isEqual(edit.value, link.base)) return false;
  const deletesAbsentKey = edit.value === null;
  if (deletesAbsentKey) return true;
  // A heartbeat puts the same value to renew its time to live. A put of the shown sibling ends a conflict.
  return keepsExpiry && !current.isUnresolved;
}

/**
 * Reports whether an edit returns the key to what it was before a write.
 * @param {Change} change
 * @param {Write} write
 * @param {FirstEdit} firstEdit
 */
function undoes({ edit, keepsExpiry }, write, { expiryBefore }) {
  if (!isEqual(edit.value, write.base)) return false;
  const deletesNewKey = edit.value === null;
  if (deletesNewKey) return true;
  const bothKeepExpiry = write.keepsExpiry && keepsExpiry;
  const restoresExpiry = bothKeepExpiry || setsSameExpiry(edit, expiryBefore);
  // A key has the siblings 10 and 12, and shows 10. Putting 7 and then 10 must still replace the 12.
  return restoresExpiry && !write.endsConflict;
}

/**
 * Reports whether one write means the same as a write and the edit after it.
 * @param {Change} change
 * @param {Write} write
 */
function canReplaceValue({ edit, link, keepsExpiry }, write) {
  // A key is deleted and created again. The creation competes in all its fields, but a change only in those that
  // it changes.
  const areBothChanges = Boolean(write.base && link.base && edit.value);
  // One sets an hour to live and the other a minute. A key with siblings expires with the last of them, so both count.
  const bothSetExpiry = !write.keepsExpiry && !keepsExpiry;
  const repeatsExpiry = edit.ttl === write.ttl && edit.expires === write.expires;
  const setDifferentExpiries = bothSetExpiry && !repeatsExpiry;
  return areBothChanges && !setDifferentExpiries;
}

/**
 * Reports whether an edit is a put that leaves the expiry time as it is.
 * @param {Current} current
 * @param {Edit} edit
 */
function keepsExpiryOf(current, edit) {
  if (edit.value === null) return false;
  const isSame = current.value !== null && setsSameExpiry(edit, current);
  return edit.keepsExpiry || isSame;
}

/**
 * Is false for two times to live, since the second renews the first.
 * @param {Edit} edit
 * @param {Expiry} other
 */
function setsSameExpiry(edit, other) {
  /** @param {Expiry} expiry */
  const startsOnArrival = ({ ttl, expires }) => !expires && (ttl ? ttl !== Infinity : edit.hasDefaultTTL);
  return ![edit, other].some(startsOnArrival) && edit.expires === other.expires;
}
