// Carries out the edits of edits.sh and saves.sh with the JavaScript client: one for each line of input.

import { createInterface } from "node:readline";

import {
  Client, KvnodeError, OutcomeUnknownError, UnconfirmedSaveError,
} from "../../../../clients/javascript/src/index.js";

/**
 * @typedef {object} Edit
 * @property {"" | "read" | "save"} action
 * @property {string[]} nodes
 * @property {string} table
 * @property {string} key
 * @property {"local" | "one" | "quorum" | "all"} ack
 * @property {number} add
 * @property {string} field
 * @property {number} from
 * @property {number} to
 * @property {string} entry
 * @property {string} value
 * @property {string} idempotency_key
 */

/** Behind means that the read does not show the field's previous step. */
class Behind extends Error {}

/**
 * @param {Edit} edit
 * @param {string | null} text
 * @returns {string}
 */
function apply(edit, text) {
  if (!edit.field) return String(BigInt(text ?? 0) + BigInt(edit.add));
  const document = JSON.parse(text ?? "{}");
  if ((document[edit.field] ?? 0) !== edit.from) throw new Behind();
  return JSON.stringify({ ...document, [edit.field]: edit.to || undefined });
}

/**
 * @param {Client} client
 * @param {Edit} edit
 * @returns {Promise<Record<string, string>>}
 */
async function modify(client, edit) {
  try {
    await client.table(edit.table).modify(edit.key, (entry) => apply(edit, entry.text()), { ack: edit.ack });
    return { outcome: "acknowledged", node: client.address };
  } catch (error) {
    if (error instanceof Behind) return { outcome: "skipped" };
    if (error instanceof OutcomeUnknownError) return { outcome: "unknown", code: error.code };
    if (error instanceof KvnodeError) return { outcome: "refused", code: error.code, state: error.details.state };
    throw error;
  }
}

/**
 * @param {Client} client
 * @param {Edit} edit
 * @returns {Promise<Record<string, string | undefined>>}
 */
async function readOrSave(client, edit) {
  const table = client.table(edit.table);
  const options = { ack: edit.ack, idempotencyKey: edit.idempotency_key || undefined };
  try {
    const entry = await (edit.action === "read" ? table.get(edit.key) : table.save(JSON.parse(edit.entry), edit.value, options));
    const value = new TextDecoder().decode(entry.value ?? undefined);
    return { outcome: "acknowledged", entry: JSON.stringify(entry.raw), value, state: entry.state };
  } catch (error) {
    if (!(error instanceof KvnodeError)) throw error;
    const failure = { code: error.code, message: error.message };
    if (error instanceof UnconfirmedSaveError) return { outcome: "unknown", idempotency_key: error.idempotencyKey, ...failure };
    return { outcome: "refused", ...failure };
  }
}

console.log("JavaScript");
for await (const line of createInterface({ input: process.stdin })) {
  const edit = JSON.parse(line);
  const carryOut = edit.action ? readOrSave : modify;
  // A client that has failed over would stay at that node. A new one still reuses the connections of fetch.
  console.log(JSON.stringify(await carryOut(new Client(edit.nodes), edit)));
}
