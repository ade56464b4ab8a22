// Gets a plugin with rules from the cluster. The module is kept in the database under its SHA-256, so that it is
// downloaded once, and is there when the page is next loaded without a network.
//
// The page asks for the metered form. A node of 0.4.0 sends the module as it was installed, and a page of 0.4.0 has
// stored it like that.

import { KvnodeError } from "../errors.js";
import { END } from "./database.js";
import { descriptionIn } from "./handler-limits.js";
import { sha256Hex } from "./tasks.js";

/** @import { Database, Step } from "./database.js" */
/** @import { Remote } from "./remote.js" */

/** @typedef {{hash: string, module: Uint8Array}} StoredModule */

const PREFIX = "h";
const ACCEPT = "application/vnd.kvnode.metered-wasm, application/wasm";

/**
 * @param {Database} database
 * @param {string} hash
 * @returns {Promise<Uint8Array | undefined>}
 */
export async function storedModule(database, hash) {
  /** @type {StoredModule | undefined} */
  const stored = await database.transact("read", ({ records }) => records.get(PREFIX + hash));
  return stored?.module;
}

/**
 * @param {{database: Database, remote: Remote, closed: AbortSignal}} device
 * @param {string} hash
 * @returns {Promise<Uint8Array>}
 */
export async function downloadModule({ database, remote, closed }, hash) {
  const module = await remote.call(`/v1/plugins/${hash}/module`, { headers: { Accept: ACCEPT } }, closed);
  if ((descriptionIn(module)?.sha256 ?? await sha256Hex(module)) !== hash) {
    throw new KvnodeError("handler_missing", "the downloaded module is not the one that the table runs");
  }
  // If the storage is full, the module still serves this page.
  await database.transact("write", (step) => keep(step, { hash, module })).catch(() => {});
  return module;
}

/**
 * Stores a module, and deletes those that no table runs any more.
 * @param {Step} step
 * @param {StoredModule} added
 */
async function keep(step, added) {
  const { records, meta } = step, used = [...meta.tables.values()].map(({ copy }) => copy?.handlerHash);
  for (const { hash } of await records.range(PREFIX, PREFIX + END)) {
    if (!used.includes(hash)) records.delete(PREFIX + hash);
  }
  records.put(PREFIX + added.hash, added);
  step.addsData = true;
}
