// Carries out the reads and saves of an editcheck.Program with the browser's store, in a page or in Node.js.

import { open } from "./src/offline/index.js";

/** @typedef {{action: "read" | "save" | "sync", key: string, entry: string, value: string}} Edit */

/**
 * Opens a store with one table.
 * @param {string} url
 * @param {string} name The table's name.
 * @param {object} [options] Further options of the store.
 * @returns {Promise<{answer: (edit: Edit) => Promise<object>, close: () => Promise<void>}>}
 */
export async function openForms(url, name, options = {}) {
  const store = await open({ url, tables: [name], ...options }), table = store.table(name);

  /** @param {Edit} edit */
  async function carryOut({ action, key, entry: seen, value }) {
    if (action === "sync") return store.sync();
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
