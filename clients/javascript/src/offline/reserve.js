// Space that is set aside for delivering the pending writes.
//
// A write is stored again before it is sent, and again with its answer. If saves could fill the storage to the last byte,
// none of them could ever be delivered. So whatever adds data also keeps a record of random bytes, which any other
// transaction may delete when the storage is full.

/** @import { Records } from "./types.js" */

/** This is enough for a whole push of small writes. */
const MIN_BYTES = 256 << 10;
/** getRandomValues fills at most this much. The bytes are random because browsers compress what they store. */
const BLOCK_BYTES = 64 << 10;

/**
 * @param {Records} records
 * @param {number} largestSize That of the values of the largest undelivered write.
 */
export async function keepReserve(records, largestSize) {
  const needed = MIN_BYTES + 2 * largestSize;
  if (await records.get("spare size") >= needed) return;
  const blocks = Array.from({ length: Math.ceil(needed / BLOCK_BYTES) }, () => crypto.getRandomValues(new Uint8Array(BLOCK_BYTES)));
  records.put("spare", blocks);
  records.put("spare size", blocks.length * BLOCK_BYTES);
}

/**
 * It only deletes, which a browser allows even above the quota.
 * @param {Records} records
 */
export async function releaseReserve(records) {
  records.delete("spare");
  records.delete("spare size");
}
