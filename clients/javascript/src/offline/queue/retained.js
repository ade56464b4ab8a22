// The copy may lose an edit that no majority has. So while a key has kept writes, its last delivered write is confirmed
// only together with them. Readers then see the copy, but the write is retained, and shown again with each new feed.
// In Go, these rules are in retained.go.

import { idOf } from "../wire.js";
import { storedSizeOf } from "./records.js";

/** @import { Records } from "./records.js" */
/** @import { Kept, Write } from "./types.js" */

/** The kept writes may take the limit of the pending ones divided by this, and so may the retained ones. */
export const KEPT_SHARE = 4;
/** Limits each kind of need. */
const MAX_NEEDS = 16;

/**
 * Returns the context that the feed must confirm before readers may see the copy in place of a delivered write.
 * @type {(records: Records, write: Write) => string}
 */
export function contextWithNeeds(records, write) {
  const kept = records.keptOf(idOf(write)).slice(0, MAX_NEEDS).map(({ answer }) => `kept=${answer.context}`);
  const formerlyKept = write.formerlyKept?.map((context) => `with=${context}`) ?? [];
  return [write.context, ...kept, ...formerlyKept].join(" ");
}

/** @type {(context: string) => string} */
export function withoutNeeds(context) {
  return context.split(" ", 1)[0];
}

/**
 * Stops showing a delivered write that the copy has.
 * @type {(records: Records, write: Write) => void}
 */
export function retainOrRemove(records, write) {
  const hasRoom = records.retainedBytes + storedSizeOf(write) <= records.maxBytes / KEPT_SHARE;
  if (hasRoom && records.firstKept(idOf(write))) records.update(write, { isRetained: true, formerlyKept: undefined });
  else records.remove(write);
}

/** @type {(records: Records, id: string) => void} */
export function removeRetained(records, id) {
  const write = records.retained.get(id);
  if (write) records.remove(write);
}

/**
 * Shows the retained writes again. Call it in the first transaction in which a new feed changes the copy.
 * @type {(records: Records) => void}
 */
export function showRetained(records) {
  for (const write of [...records.retained.values()].sort((a, b) => a.position - b.position)) {
    if (records.delivered(idOf(write))) records.remove(write); // that one was adopted from a former URL
    else records.update(write, { isRetained: undefined });
  }
}

/**
 * Follows the removal of a kept write. The context is that with which the cluster has it, if that is known.
 * @type {(records: Records, kept: Kept, context?: string) => void}
 */
export function noteDropped(records, kept, context) {
  const id = idOf(kept), shown = records.delivered(id);
  if (!records.firstKept(id)) removeRetained(records, id);
  if (!shown || !context || context === shown.context) return;
  // The first of two sales was lost, and has been sent again. The device may now move to a node with only the second.
  records.update(shown, { formerlyKept: [...shown.formerlyKept ?? [], context].slice(-MAX_NEEDS) });
}
