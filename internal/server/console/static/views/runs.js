// Reads what one row of a history has changed, without the changes that others have made meanwhile.

import { toBase64, toData } from "../lib/bytes.js";

/** @import { Edit, Table } from "../clients/javascript/src/index.js" */
/** @typedef {{before?: Data, after?: Data}} Run Edits of which each begins with the value of the one before. */

/** How many of a row's first edits are read, apart from its last. Each takes a request. */
const MAX_READ = 24;
const MAX_PAGE_SIZE = 1000;

/**
 * Returns the parameters of the URL that shows a row.
 * @param {Edit} edit
 * @returns {Query}
 */
export function queryOfRow({ id, group }) {
  const interleaved = group?.interleaved ? "true" : "";
  return { id, first: group?.firstId, rest: group?.after, count: group && String(group.count), interleaved };
}

/**
 * Joins the edits of a row, oldest first. If Ben's letters have reached Anna between two of her saves, they lie between
 * two runs. The edits that are not read count as one run, unless the edits of others lie between them.
 * @type {(table: Table, key: Data, row: Query, signal: AbortSignal) => Promise<{runs: Run[], numLeftOut: number}>}
 */
export async function readRuns(table, key, row, signal) {
  const ids = [...await firstIDs(table, key, row, signal), String(row.id)];
  const numSkipped = Math.max(Number(row.count ?? 0) - ids.length, 0);
  /** @type {Run[]} */
  const runs = [];
  for (const id of ids) {
    const revision = await table.revision(key, id, { signal }), last = runs.at(-1);
    const [before, after] = [revision.before, revision.after].map(({ value }) => value ? toData(value) : undefined);
    const followsSkipped = id === ids.at(-1) && numSkipped > 0 && !row.interleaved;
    if (last && (followsSkipped || toBase64(last.after ?? "") === toBase64(before ?? ""))) last.after = after;
    else runs.push({ before, after });
  }
  return { runs, numLeftOut: row.interleaved ? numSkipped : 0 };
}

/** @type {(table: Table, key: Data, row: Query, signal: AbortSignal) => Promise<string[]>} */
async function firstIDs(table, key, { first, rest, count }, signal) {
  const limit = Number(count) - 1;
  if (!rest || limit > MAX_PAGE_SIZE) return first ? [String(first)] : [];
  const { edits } = await table.history(key, { after: String(rest), limit, signal });
  return edits.map(({ id }) => id).reverse().slice(0, MAX_READ);
}
