// Deletes several keys, and reports what became of each.
//
// Each key has a request of its own, because a batch takes no conditions. So a key that has changed since it was
// listed is kept, and the others are deleted all the same.

import { OutcomeUnknownError } from "../clients/javascript/src/index.js";
import { client, hasCode, KvnodeError } from "../lib/api.js";
import { keyOf, printable } from "../lib/bytes.js";
import { count, plural, sentence } from "../lib/format.js";
import { kindOf } from "../lib/kinds.js";
import { openDialog } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { refresh } from "../ui/live.js";
import { badge, notice } from "../ui/widgets.js";
import { deleteWarning, isQueued } from "./edit.js";

/** @import { Listed } from "../lib/listing.js" */
/** @typedef {{row: Listed, reason: string, isUnknown?: boolean}} Failure */

/** This leaves the page some of the browser's six connections. */
const PARALLEL_DELETES = 3;

/**
 * @param {TableInfo} table
 * @param {Listed[]} rows
 */
export function deleteKeys(table, rows) {
  const keys = plural(rows.length, "key");
  const unresolved = rows.filter(isUnresolved).length;
  const body = h("div.contents",
    keyList(rows.map((row) => [row, isUnresolved(row) && badge("warn", "unresolved")])),
    unresolved > 0 && notice("warn", `This also discards the siblings of ${plural(unresolved, "unresolved key")}.`),
    deleteWarning(table));
  const dialog = openDialog(`Delete ${keys} from ${table.name}?`, body, `Delete ${keys}`, async () => {
    const failures = await deleteEach(table, rows, () => dialog.open);
    if (failures.length === 0) return `Deleted ${keys}.`;
    refresh();
    const summary = summarize(rows.length, failures);
    if (!dialog.open) throw new Error(summary);
    dialog.ariaLabel = "Not all keys were deleted";
    dialog.querySelector("h2")?.replaceChildren(dialog.ariaLabel);
    fill(body, notice("bad", summary), keyList(failures.map(({ row, reason }) => [row, h("span.muted", reason)])));
    const [cancel, submit] = dialog.querySelectorAll("button");
    submit.remove();
    cancel.textContent = "Close";
    cancel.focus();
    return undefined;
  });
}

/** @param {Listed} row */
function isUnresolved({ preview, state }) {
  return Boolean(preview?.num_siblings) && state !== "resolved";
}

/** @param {[Listed, Child][]} items */
function keyList(items) {
  return h("ul.key-list", items.map(([row, note]) => h("li", h("code", printable(keyOf(row))), note)));
}

/**
 * @param {TableInfo} table
 * @param {Listed[]} rows
 * @param {() => boolean} isWanted Once it is false, no further delete begins.
 */
async function deleteEach(table, rows, isWanted) {
  /** @type {Failure[]} */
  const failures = [];
  const queue = rows.values();
  await Promise.all(Array.from({ length: PARALLEL_DELETES }, async () => {
    for (const row of queue) {
      try {
        if (isWanted()) await client.table(table.name).delete(keyOf(row), conditionOf(table, row));
        else failures.push({ row, reason: "Cancelled." });
      } catch (error) {
        failures.push(failureOf(row, error));
      }
    }
  }));
  return failures.sort((a, b) => rows.indexOf(a.row) - rows.indexOf(b.row));
}

/**
 * An owned table takes no conditions, and a device would have to forward one.
 * @param {TableInfo} table
 * @param {Listed} row
 */
function conditionOf(table, { context }) {
  if (!context || kindOf(table) === "owned") return {};
  return isQueued(table) ? { context } : { ifUnchanged: context };
}

/** @type {(row: Listed, error: unknown) => Failure} */
function failureOf(row, error) {
  if (hasCode(error, "conflict", "stale_context", "bad_context", "erased", "not_found")) {
    return { row, reason: "It has changed or disappeared since it was listed." };
  }
  const reason = sentence(error instanceof Error ? error.message : String(error));
  const isUnknown = error instanceof OutcomeUnknownError || !(error instanceof KvnodeError);
  return { row, reason: isUnknown ? `It may have been deleted. ${reason}` : reason, isUnknown };
}

/**
 * @param {number} total
 * @param {Failure[]} failures
 */
function summarize(total, failures) {
  const numUnknown = failures.filter(({ isUnknown }) => isUnknown).length;
  const numKept = failures.length - numUnknown;
  return [
    `Deleted ${count(total - failures.length)} of ${plural(total, "key")}.`,
    numKept > 0 && `${count(numKept)} ${numKept === 1 ? "was" : "were"} not deleted.`,
    numUnknown > 0 && `The outcome of ${count(numUnknown)} is unknown.`,
  ].filter(Boolean).join(" ");
}
