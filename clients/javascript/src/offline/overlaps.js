// Finds the overlaps of a device's own edits.

import { hashOfSibling } from "./feed-codec.js";
import { withoutNeeds } from "./queue/retained.js";
import { isSameAt } from "./queue/joins.js";
import { idOf, isEqual } from "./wire.js";

/** @import { Meta, Step } from "./database.js" */
/** @import { Row } from "./feed-codec.js" */
/** @import { Named } from "./queue/deliveries.js" */

const MAX_OVERLAPS = 100;

/**
 * Stops showing the delivered writes that the copy has, and lists their overlaps.
 * @param {Step} step
 * @param {Named[]} writes
 */
export async function confirmWrites(step, writes) {
  const rows = await Promise.all(writes.map(({ table, key }) => step.row(table, key)));
  for (const [i, write] of writes.entries()) {
    noteOverlaps(step, write.table, rows[i], withoutNeeds(write.context));
    step.queue.deliveries.confirm(write);
  }
}

/**
 * Lists a row's overlaps if one of its siblings is a write of this device, once for each write. Without such a sibling,
 * it lists those of the writes in flight.
 * @param {Step} step
 * @param {string} table
 * @param {Row | undefined} row
 * @param {string} [confirmed] The context of a write that has just arrived. A rebased one cannot be told by its value.
 */
export function noteOverlaps({ meta, queue }, table, row, confirmed) {
  if (!row?.overlaps) return;
  const { key, overlaps: places, siblings } = row, id = idOf({ table, key });
  const versions = [...queue.versions.values()].filter((version) => version.id === id);
  const digests = versions.length > 0 ? siblings.map(hashOfSibling) : [];
  const own = versions.filter(({ digest, context }) => {
    return digest === undefined ? context === confirmed : digests.includes(digest);
  }).at(-1);
  if (!own) return noteOverlapsInFlight({ meta, queue }, table, row);
  if (own.isReported) return;
  queue.setVersion({ ...own, isReported: true });
  listOverlap(meta, { id: own.position, table, key, places });
}

/**
 * Lists the overlaps at the fields that an unconfirmed write has changed. Ben's title loses against Anna's, who keeps
 * typing. The row may reach him before the answer to his write, or only after the node has merged his sibling into
 * another. Anna's next write then ends the overlap, so no later row would tell him.
 * @param {Pick<Step, "meta" | "queue">} step
 * @param {string} table
 * @param {Row} row
 */
function noteOverlapsInFlight({ meta, queue }, table, { key, value: merged, overlaps = [] }) {
  for (const { position, base, value } of queue.deliveries.inFlight(idOf({ table, key }))) {
    // A write that is based on the merged value follows the overlap, and is not a part of it.
    if (isEqual(base, merged)) continue;
    const places = overlaps.filter((place) => !isSameAt(place, [base, value]) && !isSameAt(place, [base, merged]));
    if (places.length > 0) listOverlap(meta, { id: position, table, key, places });
  }
}

/**
 * Adds an overlap to the status, in place of an earlier one of the same write or at the same places.
 * @param {Meta} meta
 * @param {Meta["overlaps"][number]} added
 */
export function listOverlap(meta, added) {
  const others = meta.overlaps.filter((overlap) => {
    const hasSamePlaces = idOf(overlap) === idOf(added) && String(overlap.places) === String(added.places);
    return overlap.id !== added.id && !hasSamePlaces;
  });
  meta.overlaps = [...others, added].slice(-MAX_OVERLAPS);
}
