// The sums by which a node compares a copy with its table.
//
// After a long absence, a resume token is probably too old. The request for a feed then offers the sums at once, which
// saves the round trip in which the node would ask for them.

import { END } from "./database.js";
import { bucketOf, sumOf } from "./feed-codec.js";
import { isPaused } from "./space-copy.js";
import { timeSlices } from "./tasks.js";
import { idOf } from "./wire.js";

/** @import { Step } from "./database.js" */
/** @import { Row } from "./feed-codec.js" */
/** @import { Copied } from "./follower.js" */
/** @import { Leader } from "./leader.js" */
/** @import { Key } from "./wire.js" */

/** @typedef {{rows: Map<Key, Row | undefined>, sums: bigint[], keys: Key[][]}} Buckets */
/** @typedef {{rows: number, bytes: number}} Room */

/** A node keeps its changes for ten minutes, and a connected device's token may be two minutes old. */
const LONG_ABSENCE_MS = 5 * 60_000;
/** Beyond these, reading the rows would delay the request by more than it saves if the token is still good. */
const MAX_OFFERED_ROWS = 16 << 10, MAX_OFFERED_BYTES = 16 << 20;
/** A node chooses its buckets likewise. */
const MAX_KEYS_PER_BUCKET = 16;

/**
 * @param {Copied} copy
 * @param {Buckets["rows"]} rows
 * @param {number} numBuckets
 * @returns {Promise<Buckets>}
 */
export async function sumBuckets(copy, rows, numBuckets) {
  const sums = Array(numBuckets).fill(0n), keys = Array(numBuckets), yieldToPage = timeSlices();
  for (const key of new Set([...rows.keys(), ...copy.awaited.keys()])) {
    const row = rows.get(key), sum = copy.awaited.get(key)?.sum ?? (row && sumOf(row));
    await yieldToPage();
    if (sum === undefined || isPaused(copy, key)) continue;
    const bucket = bucketOf(key, numBuckets);
    sums[bucket] = BigInt.asUintN(64, sums[bucket] + sum);
    (keys[bucket] ??= []).push(key);
  }
  return { rows, sums, keys };
}

/** Offers has the sums of stored copies, so that a page without a network computes them only once. */
export class Offers {
  #leader;
  /** @type {Map<string, Buckets | undefined>} A copy that is too large has none. */
  #byTable = new Map();

  /** @param {Leader} leader */
  constructor(leader) {
    this.#leader = leader;
  }

  /**
   * Computes what the next feed offers.
   * @param {string[]} tables
   * @param {number} absenceMs
   */
  async prepare(tables, absenceMs) {
    const leader = this.#leader;
    if (Math.abs(absenceMs) < LONG_ABSENCE_MS || this.#byTable.size > 0) return;
    const room = { rows: MAX_OFFERED_ROWS, bytes: MAX_OFFERED_BYTES };
    for (const table of tables) {
      const { copy } = leader.database.meta.tables.get(table) ?? {};
      if (!copy || copy.spacesPaused) continue;
      const rows = await leader.transact("read", (step) => readRows(step, table, room));
      this.#byTable.set(table, rows && await sumBuckets(copy, rows, bucketsFor(rows.size)));
    }
  }

  /** @param {string} table */
  get(table) {
    return this.#byTable.get(table);
  }

  /**
   * Must be called before a table's stored copy changes.
   * @param {string} table
   */
  delete(table) {
    this.#byTable.delete(table);
  }
}

/** @param {number} numKeys */
function bucketsFor(numKeys) {
  return 2 ** Math.ceil(Math.log2(Math.max(numKeys / MAX_KEYS_PER_BUCKET, 1)));
}

/**
 * Returns the rows of a table, and takes them off the room. Returns nothing once that is used up.
 * @type {(step: Step, table: string, room: Room) => Promise<Buckets["rows"] | undefined>}
 */
async function readRows(step, table, room) {
  const rows = new Map();
  for await (const page of step.pages(`r${idOf({ table, key: "" })}`, { from: "", to: END })) {
    for (const row of page) {
      rows.set(row.key, row);
      room.rows--;
      room.bytes -= row.value.length;
    }
    if (room.rows < 0 || room.bytes < 0) return undefined;
  }
  return rows;
}
