// The deletes that wait for large entries. It follows held_deletes.go in internal/sync/feed/follower.
//
// A document is renamed by a put and a delete. If the put is a reference, a device that showed the delete at once would
// have neither key until the entry arrives. So the deleted key keeps its row, and gets a note of no bytes and the sum 0
// at the end of the awaited keys. It is deleted when all entries before that note have arrived.
//
// The feed does not say which deletes belong to renames, and one may be an erasure. So a delete is held only if an
// entry of a similar size is awaited, and only for MAX_HOLD_MS.

import { now } from "./tasks.js";

/** @import { Draft, Stored } from "./follower.js" */

/** A smaller value cannot have become a reference, even in a comparison. */
const MIN_HELD_BYTES = 512;
/** How long a table may have held deletes. Only time with a connection counts. */
const MAX_HOLD_MS = 60_000;

/**
 * Takes the deletes that have to wait out of a draft that is about to be published, and adds those that are due.
 * @param {Draft} draft
 * @param {Stored} stored
 */
export async function updateHeldDeletes(draft, stored) {
  const { elapsed } = now(), { table, isNew, copy, publishedAt = elapsed } = draft;
  const old = stored.tables.get(table)?.copy;
  [draft.publishedAt, copy.heldMs] = [elapsed, undefined];
  if (isNew || copy.awaited.size === 0) return;
  const heldMs = old?.heldMs === undefined ? 0 : old.heldMs + elapsed - publishedAt;
  // No comparison would remove a held key that the user may no longer read.
  const hasSameRights = JSON.stringify(copy.read) === JSON.stringify(old?.read);
  await holdDeletes(draft, stored);
  releaseDeletes(draft, hasSameRights && heldMs < MAX_HOLD_MS);
  if ([...copy.awaited.values()].some(({ bytes }) => bytes === 0)) copy.heldMs = heldMs;
}

/**
 * @param {Draft} draft
 * @param {Stored} stored
 */
async function holdDeletes({ table, rows, copy: { awaited } }, stored) {
  const deleted = [...rows.keys()].filter((key) => !rows.get(key) && !awaited.has(key));
  if (deleted.length === 0) return;
  const sizes = await stored.sizes(table, deleted);
  // Half and twice a size are similar, because a renamed document may also have been edited.
  const similar = new Set([...awaited.values()].flatMap(({ bytes }) => [bytes / 2, bytes, bytes * 2].map(Math.clz32)));
  for (const key of deleted.filter((_, i) => sizes[i] >= MIN_HELD_BYTES && similar.has(Math.clz32(sizes[i])))) {
    rows.delete(key);
    awaited.set(key, { bytes: 0, sum: 0n });
  }
}

/**
 * @param {Draft} draft
 * @param {boolean} mayWait Without it, all held deletes are applied.
 */
function releaseDeletes({ rows, copy: { awaited } }, mayWait) {
  for (const [key, { bytes }] of awaited) {
    if (bytes > 0 && mayWait) return;
    if (bytes > 0) continue;
    awaited.delete(key);
    rows.set(key, undefined);
  }
}
