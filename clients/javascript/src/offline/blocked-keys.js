// Keeps the keys with blocked writes up to date with the copy, by the rules of queue/blocked-merges.js.

import { copyOf } from "./entries.js";
import { handlerOf, settingsOf } from "./handler.js";
import { mergeBlocked } from "./queue/blocked-merges.js";
import { idOf, keyBytes } from "./wire.js";

/** @import { Changed, Step } from "./database.js" */
/** @import { Handler } from "./handler.js" */

/**
 * Merges the blocked writes whose keys a transaction has changed.
 * @param {Step} step
 * @param {Map<string, Handler>} handlers
 */
export function mergeChangedKeys(step, handlers) {
  return mergeBlockedKeys(step, handlers, step.changed && new Set([...step.changed, ...step.queue.touched]));
}

/**
 * @param {Step} step
 * @param {Map<string, Handler>} handlers
 * @param {Changed} [ids] Without them, it merges all.
 */
export async function mergeBlockedKeys(step, handlers, ids) {
  const { queue, meta } = step;
  const writes = ids ? [...ids].flatMap((id) => queue.firstUndelivered(id) ?? []) : queue.refused();
  for (const { table, key } of writes.filter(({ state }) => state === "blocked")) {
    const description = meta.tables.get(table)?.copy, handler = handlerOf(handlers, description);
    if (!handler) continue;
    mergeBlocked(queue, idOf({ table, key }), await copyOf(step, table, key), (shown, { base, value }) => {
      const edit = { key: keyBytes(key), shown, value, seen: base, ...settingsOf(description) };
      const folded = handler.fold(edit), merged = folded?.value ?? handler.merge(edit);
      return merged ? { value: merged, hasOverlap: !folded } : undefined;
    });
  }
}
