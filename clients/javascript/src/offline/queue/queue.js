// The pending writes of a device. This is a state machine without clock or I/O. It follows package queue in Go,
// which explains the rules, and both run the scenarios in that package's testdata.
//
// A write is waiting, sent, blocked or delivered. A key has at most one delivered write, which is shown until the copy
// has it, and then undelivered ones, of which only the first may be sent. Readers see the last, unless a value
// needs a correction.
//
//   records.js         what is stored, and what readers see
//   groups.js          indexes of the writes
//   write.js           what an edit does to the queue
//   links.js           which base and context a write gets
//   pushes.js          which writes are sent when, and what the answers mean
//   folds.js           how waiting writes become one edit of the copy
//   deliveries.js      delivered writes, until the feed confirms them
//   kept.js            delivered writes, until a majority of the nodes has them
//   retained.js        showing their edits whenever the copy may lack them
//   corrections.js     how an edit takes the place of a refused value
//   blocked-merges.js  how readers see the changes of others beside a blocked write
//   joins.js           how a refused write and the edits after it become one
//   moves.js           the delete of a move waits for its put
//   blocked.js         discarding, replacing and retrying
//
// The caller stores `changes` atomically, and only then acknowledges a write or sends a push.

import { errorOf, needsCorrection } from "../clock.js";
import { idOf } from "../wire.js";
import {
  blockedAt, cancelMoves, discardAlone, discardWithDependents, needsRetry, renew, replace,
} from "./blocked.js";
import { withBaseOf } from "./blocked-merges.js";
import { shownWrite } from "./corrections.js";
import { Deliveries } from "./deliveries.js";
import { Folds } from "./folds.js";
import { Joins, shownToTypists } from "./joins.js";
import { Keeping } from "./kept.js";
import { Pushes } from "./pushes.js";
import { Records } from "./records.js";
import { Writer } from "./write.js";

/** @import { Report } from "../feed-codec.js" */
/** @import { Bytes } from "../wire.js" */
/** @import { Copy, Edit, Time } from "./types.js" */

/** Queue holds the pending writes of all tabs. Each tab has its own, and loads the changes of the others. */
export class Queue extends Records {
  deliveries = new Deliveries(this);
  folds = new Folds(this, this.deliveries);
  joins = new Joins(this, this.deliveries);
  keeping = new Keeping(this);
  pushes = new Pushes(this, this.deliveries, this.folds, this.keeping);
  #writer = new Writer(this);

  /**
   * Returns the write of a key that readers see.
   * @param {string} id
   * @param {boolean} [isTyped]
   */
  shown(id, isTyped) {
    return isTyped ? shownToTypists(this, id) : shownWrite(this, id);
  }

  /**
   * Queues an edit, unless it changes nothing. Returns the origin of its value.
   * @param {Time} now
   * @param {Edit} edit
   */
  write(now, edit) {
    return this.#writer.write(now, edit);
  }

  /**
   * Removes a blocked write and the edits that are based on it. Those of a diverged write stay, and are rebased: that
   * is discarded because the cluster has it, which says nothing about later edits.
   * @param {number} position
   */
  discard(position) {
    const write = blockedAt(this, position);
    const discard = write.reason === "diverged" ? discardAlone : discardWithDependents;
    cancelMoves(this, () => discard(this, write));
  }

  /**
   * Removes a blocked write and the edits that are based on it, and queues another value as an edit of its base.
   * @param {Time} now
   * @param {number} position
   * @param {Bytes} value
   * @param {Copy} copy
   */
  replace(now, position, value, copy) {
    const write = withBaseOf(this, blockedAt(this, position), value, copy);
    return cancelMoves(this, () => replace(this, now, write, { value, tableID: copy.tableID }));
  }

  /**
   * Turns a diverged or erased write into a new one.
   * @param {Time} now
   * @param {number} position
   */
  retry(now, position) {
    const write = blockedAt(this, position);
    if (!needsRetry(write)) return;
    renew(this, now, write);
    this.pushes.makeDue(position);
  }

  /** Returns the versions to ask the feed about, each once. */
  unconfirmed() {
    const all = [...this.deliveries.unconfirmed(), ...this.folds.unconfirmed(), ...this.joins.unconfirmed()];
    return [...new Map(all.map((one) => [`${one.context} ${idOf(one)}`, one])).values()];
  }

  /** Makes all refused writes due, except for diverged and erased ones. Returns the new round. */
  makeAllDue() {
    this.setHeader({ round: this.header.round + 1 });
    return this.header.round;
  }

  /**
   * Notes the time that a node has just reported, and corrects the writes that have not been sent.
   * @param {number} reported
   * @param {Time} now
   * @param {number} [roundTrip] The milliseconds since the node was asked. The report may be that old.
   */
  observeTime(reported, now, roundTrip = 0) {
    const { clock, position } = this.header, estimate = this.clusterTime(now);
    // A browser reconnects, and the report waits for two seconds behind its catch-up. Taken for an error of the clock,
    // that would make all its offline edits two seconds older.
    const isPlausible = reported <= estimate && estimate <= reported + roundTrip;
    const at = isPlausible ? estimate : reported, error = at - estimate;
    for (const write of needsCorrection(error) ? this.writes.values() : []) {
      const shift = clock && write.state === "waiting" && errorOf(clock, error, write);
      if (shift) this.update(write, { editTime: write.editTime + shift });
    }
    this.setHeader({ clock: { at, wall: now.wall, reportedAt: reported, reportedAfter: position } });
  }

  /**
   * Corrects as much of the clock's error as a late report proves. A request stalls for ten seconds at the end of a
   * tunnel, while the clock is an hour ahead. Without this, the edits from the tunnel would be sent with that hour.
   * @param {number} reported
   * @param {Time} now
   * @param {number} roundTrip
   */
  observeLateTime(reported, now, roundTrip) {
    const estimate = this.clusterTime(now), nearest = Math.min(Math.max(estimate, reported), reported + roundTrip);
    if (needsCorrection(nearest - estimate)) this.observeTime(nearest, now);
  }

  /**
   * @param {string} table
   * @param {number} time
   */
  observeSendTime(table, time) {
    const { sendTimes } = this.header;
    if (time > (sendTimes?.[table] ?? 0)) this.setHeader({ sendTimes: { ...sendTimes, [table]: time } });
  }

  /**
   * @param {Time} now
   * @returns {Report}
   */
  report(now) {
    const [oldest] = this.eachUndelivered(), time = this.clusterTime(now);
    return {
      device: this.header.device ?? "", writes: this.numUndelivered, blocked: this.refused().length,
      bytes: this.bytes, maxBytes: this.maxBytes, ageMs: Math.max(time - (oldest?.editTime ?? time), 0),
    };
  }
}
