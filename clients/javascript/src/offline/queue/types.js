// The types of the queue. Header, Write, Kept and Version are stored, so their fields are part of the format.

/** @import { Clock } from "../clock.js" */
/** @import { Pushed } from "../push-codec.js" */
/** @import { Bytes, Key } from "../wire.js" */

/** @typedef {{wall: number, elapsed: number}} Time The wall clock and a monotonic one, in milliseconds. */
/** @typedef {{ttl?: number, expires?: number}} Expiry A time to live starts when a node applies the write. */
/**
 * Origin says where an entry was read: in the copy, or from the writes at some positions.
 * @typedef {object} Origin
 * @property {bigint} tableID
 * @property {string} [context]
 * @property {number[]} positions
 * @property {boolean} [isMerged]
 * @property {number} [created]
 * @property {string} [lastRead] As in Link, for an entry without a context.
 */
/** @typedef {{value: Bytes, origin: Origin}} Seen */
/** @typedef {Expiry & {tableID: bigint, value: Bytes, context: string, isUnresolved?: boolean}} Copy */
/**
 * @typedef {object} EditFields
 * @property {string} table
 * @property {Key} key
 * @property {Bytes} value
 * @property {Copy} copy
 * @property {Seen} [seen] The entry of a save. Other edits replace whatever is shown.
 * @property {Bytes} [merged] What to show in place of the value.
 * @property {boolean} [keepsExpiry]
 * @property {Key} [movedTo] It makes a delete the second half of a move; see moves.js.
 * @property {boolean} [hasDefaultTTL]
 * @property {boolean} [acceptsOldWrites]
 * @property {boolean} [isTyped] It comes from an editor or a provider; see joins.js.
 * @property {boolean} [mayBeFolded] The feed has announced the hash of the table's handler.
 */
/** @typedef {EditFields & Expiry} Edit */
/**
 * Link says what a write is an edit of.
 * @typedef {object} Link
 * @property {bigint} tableID
 * @property {Bytes} base
 * @property {string} context Of a delivered write, this is that of its answer.
 * @property {number} [parent] The undelivered write whose dot becomes the context.
 * @property {{position: number, tableID?: bigint, context?: string}[]} awaited The position 0 stands for an entry of
 *   the copy.
 * @property {boolean} [hasDiscardedBase]
 * @property {number} [created] The creation time of the base, if that is known; see creationOf.
 * @property {string} [lastRead] The context of the copy's last entry that has gone into the base.
 */
/**
 * @typedef {object} WriteFields
 * @property {number} position Orders the writes. Unlike the number, it never changes.
 * @property {number} [firstPosition] That of the refused write whose edit it includes.
 * @property {"waiting" | "sent" | "blocked" | "delivered"} state
 * @property {number} editTime
 * @property {boolean} keepsExpiry
 * @property {boolean} [endsConflict] Its base was read from an unresolved key.
 * @property {boolean} [isDated]
 * @property {Bytes} [merged]
 * @property {number[]} [mergedFrom] The other writes whose edits `merged` has.
 * @property {string} [mergedOver] The context of the copy's entry whose edits `merged` has.
 * @property {string} [mergedRead] Like lastRead, for `merged`.
 * @property {number} [begunAt] The wall clock's time of its first edit. A write without one is never folded.
 * @property {number} [backlog] How many writes of its key in a row, up to it, were begun behind an undelivered one.
 * @property {Write[]} [parts] The writes that were folded into it, as they were. The first has its position.
 * @property {boolean} [isTyped] That of its first edit.
 * @property {Key} [movedTo] That of its edit.
 * @property {boolean} [isUnfolded] It was part of a write that a node has refused.
 * @property {boolean} [isResent] It stands for a kept write, and is not stored.
 * @property {boolean} [isRetained] It is delivered and in the copy, but its key has kept writes.
 * @property {string[]} [formerlyKept] The contexts of earlier writes that the feed must confirm with this delivered one.
 * @property {number} unanswered Counts the attempts that may have been applied, up to two.
 * @property {boolean} [awaitsJoin] Its refusal may end with a join, which the leading tab has yet to try or finish.
 * @property {number} [round] That in which it was last refused.
 * @property {string} [reason]
 * @property {string} [message]
 */
/** @typedef {Omit<Pushed, "mark"> & Link & WriteFields} Write It is never modified, only replaced. */
/** @typedef {Write & {mark: number, round: number}} Sent */
/**
 * @typedef {object} KeptFields
 * @property {number} position
 * @property {number} editTime
 * @property {boolean} keepsExpiry
 * @property {{tableID: bigint, context: string}} answer That of its delivery.
 * @property {boolean} isRepeated The cluster may have an attempt at it, even if it calls that lost.
 * @property {string} sources The result of originChecksOf.
 */
/** @typedef {Omit<Pushed, "mark"> & KeptFields} Kept A delivered write as it was sent; see kept.js. */
/**
 * Version is what remains of a delivered write.
 * @typedef {object} Version
 * @property {number} position
 * @property {string} id
 * @property {bigint} [digest] That of its value. A rebased write has none.
 * @property {bigint} tableID
 * @property {string} context
 * @property {string} [mergedOver] That of its write.
 * @property {number} [editTime] That of its write.
 */
/**
 * @typedef {object} Header
 * @property {number} position
 * @property {number} number
 * @property {number} round Counts the calls of makeAllDue.
 * @property {string} [device] It is drawn for the first write, and again for a clone.
 * @property {boolean} [isDated] The writes with this ID get send times.
 *   A mark with one must not stand for a write without.
 * @property {Record<string, number>} [sendTimes] The highest that feeds have announced, by table.
 * @property {Clock} [clock]
 * @property {number[][]} [dropped] The first and last positions of the writes that may have had a discarded edit,
 *   and the hash of their key. A range without one applies to all keys.
 */

export {};
