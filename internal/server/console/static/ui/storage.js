// Tells the user which tables are only in memory.

import { get } from "../lib/api.js";
import { isOnlyInMemory } from "../lib/options.js";
import { badge } from "./widgets.js";

/**
 * Reports whether some member has a data directory. A read replica that cannot ask its core assumes so.
 * @param {AbortSignal} signal
 */
export async function clusterHasDisk(signal) {
  /** @type {{members: Member[]} | undefined} */
  const listed = await get(signal, ["cluster", "members"]).catch(() => undefined);
  return listed?.members.some((member) => member.disc || member.disk_full) ?? true;
}

/**
 * Returns nothing for a table on disk. A cache and an owned table are meant to lose keys, so they get no warning.
 * @param {TableInfo} table
 * @param {boolean} [hasDisk] The result of clusterHasDisk, which matters only for a strong table.
 */
export function memoryBadge(table, hasDisk = true) {
  if (!isOnlyInMemory(table, hasDisk)) return undefined;
  const element = badge(table.options.evict || table.options.owned ? "neutral" : "warn", "only in memory");
  element.title = "This table loses its keys when all nodes stop.";
  return element;
}
