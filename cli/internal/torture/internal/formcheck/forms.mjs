// Carries out the reads and saves of an editcheck.Program with the browser's store, in a page or in Node.js.

import { open } from "./src/offline/index.js";

/** @typedef {{action: "read" | "save" | "sync" | "take-reports", key: string, entry: string, value: string}} Edit */

/**
 * Opens a store with one table.
 * @param {string} url
 * @param {string} name The table's name.
 * @param {object} [options] Further options of the store.
 * @returns {Promise<{answer: (edit: Edit) => Promise<object>, close: () => Promise<void>}>}
 */
export async function openForms(url, name, options = {}) {
  const store = await open({ url, tables: [name], ...options }), table = store.table(name);

  async function takeReports() {
    const { overlaps } = store.status();
    await Promise.all(overlaps.map((overlap) => store.dismiss(overlap)));
    /** @type {(side: import("./src/overlaps.js").OverlapSide) => object} */
    const sideOf = (side) => ({ ...side, moved_to: side.movedTo });
    return overlaps.map(({ id, ...rest }) => {
      return { ...rest, order: id, loser: sideOf(rest.loser), winner: sideOf(rest.winner) };
    });
  }

  /** @param {Edit} edit */
  async function carryOut({ action, key, entry: seen, value }) {
    if (action === "sync") return store.sync();
    if (action === "take-reports") return { value: JSON.stringify(await takeReports()) };
    const entry = await (action === "read" ? table.get(key) : table.save(JSON.parse(seen), value));
    return { entry: JSON.stringify(entry.raw), value: entry.text(), state: entry.state };
  }

  return {
    answer: (edit) => carryOut(edit).then(
      (result) => ({ outcome: "acknowledged", ...result }),
      ({ message }) => ({ outcome: "refused", message }),
    ),
    close: () => store.close(),
  };
}
