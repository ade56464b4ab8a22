// Finds the conflicts that need a person.
//
// Every node counts them for each table. The journal has the recent ones, and is cheap to ask, but a flood of
// merged conflicts evicts them. So a table of which it lacks some is read as well, once for each change of
// its count.

import { get, listTables } from "./api.js";

/**
 * Returns a function that loads up to `limit` of them, newest first, and their number.
 * @param {AbortSignal} signal
 * @param {string | undefined} table By default all.
 * @param {number} limit
 */
export function undecidedLoader(signal, table, limit) {
  /** @type {Map<string, {version: string, conflicts: Conflict[]}>} */
  const scans = new Map();
  /** @type {(info: TableInfo, version: string) => Promise<Conflict[]>} */
  const scan = async ({ name, undecided = 0 }, version) => {
    if (scans.get(name)?.version !== version) {
      /** @type {{conflicts: Conflict[]}} */
      const { conflicts } =
        await get(signal, ["tables", name, "conflicts"], { undecided: true, limit: Math.min(undecided, limit) });
      scans.set(name, { version, conflicts: conflicts.map((conflict) => ({ ...conflict, table: name })) });
    }
    return scans.get(name)?.conflicts ?? [];
  };
  return async () => {
    /** @type {TableInfo[]} */
    const tables = table ? [await get(signal, ["tables", table])] : await listTables(signal);
    const total = tables.reduce((sum, { undecided = 0 }) => sum + undecided, 0);
    /** @type {Conflict[]} */
    const recent = total > 0 ? (await get(signal, ["conflicts"], { table, group: "undecided", limit })).conflicts : [];
    const found = new Map(recent.map((conflict) => [conflict.id, conflict]));
    for (const info of tables) {
      const known = recent.filter((conflict) => conflict.table === info.name);
      if (found.size >= limit || known.length >= (info.undecided ?? 0)) continue;
      for (const conflict of await scan(info, [info.undecided, ...known.map(({ id }) => id)].join())) {
        found.set(conflict.id, found.get(conflict.id) ?? conflict);
      }
    }
    const conflicts = [...found.values()].sort((a, b) => Date.parse(b.time) - Date.parse(a.time)).slice(0, limit);
    return { conflicts, total };
  };
}
