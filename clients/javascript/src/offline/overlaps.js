// Finds the overlaps of a device's own edits.

import { digestOf } from "./queue/links.js";
import { idOf } from "./wire.js";

/** @import { Step } from "./database.js" */
/** @import { Row } from "./feed-codec.js" */

const MAX_OVERLAPS = 100;

/**
 * Lists a row's overlaps if one of its siblings is a write of this device. Each write is listed once.
 * @param {Step} step
 * @param {string} table
 * @param {Row | undefined} row
 */
export function noteOverlaps({ meta, queue }, table, row) {
  if (!row?.overlaps) return;
  const { key, overlaps: places, siblings } = row, id = idOf({ table, key });
  const versions = [...queue.versions.values()].filter((version) => version.id === id);
  const digests = versions.length > 0 ? siblings.map(({ value }) => digestOf(value)) : [];
  const own = versions.filter(({ digest = -1n }) => digests.includes(digest)).at(-1);
  if (!own || own.isReported) return;
  queue.setVersion({ ...own, isReported: true });
  const others = meta.overlaps.filter((overlap) => idOf(overlap) !== id || String(overlap.places) !== String(places));
  meta.overlaps = [...others, { id: own.position, table, key, places }].slice(-MAX_OVERLAPS);
}
