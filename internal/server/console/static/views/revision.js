// What one row of a history has changed, and the way back to the versions around it.

import { get } from "../lib/api.js";
import { field, printable, toData } from "../lib/bytes.js";
import { NONE } from "../lib/format.js";
import { comparison } from "../ui/comparison.js";
import { button, openDialog } from "../ui/controls.js";
import { h } from "../ui/dom.js";
import { live } from "../ui/live.js";
import { card, dataTable, notice } from "../ui/widgets.js";

/** @import { Edit, Table } from "../clients/javascript/src/index.js" */
/** @typedef {{signal: AbortSignal, table: Table, canWrite: boolean, after?: string}} Scope */

export const PAGE_SIZE = 25;
/** A node lists no more changes of a group. */
const MAX_CHANGES = 100;

/**
 * Returns the parameters of the URL that shows a row.
 * @param {Edit} edit
 * @returns {Query}
 */
export function queryOfRow({ id, group }) {
  return { id, first: group?.firstId, interleaved: group?.interleaved ? "true" : "" };
}

/** @type {(scope: Scope, key: Data, row: Query) => Child} */
export function revisionCard(scope, key, row) {
  const [first, last] = [String(row.first ?? row.id), String(row.id)];
  const body = row.interleaved
    ? live(scope.signal, () => readChanges(scope, key, first), changeTable, { once: true })
    : live(scope.signal, () => readValues(scope, key, first, last), valueColumns, { once: true });
  return card("Difference", body, scope.canWrite && [
    button("Go back to before it…", () => goBack(scope, key, { id: first, before: true })),
    button("Go back to this version…", () => goBack(scope, key, { id: last })),
  ]);
}

/** @type {(scope: Scope, key: Data, first: string, last: string) => Promise<(Data | undefined)[]>} */
async function readValues({ signal, table }, key, first, last) {
  const newest = await table.revision(key, last, { signal });
  const oldest = first === last ? newest : await table.revision(key, first, { signal });
  return [oldest.before, newest.after].map(({ value }) => value ? toData(value) : undefined);
}

/** @param {(Data | undefined)[]} values */
function valueColumns([before, after]) {
  return h("div.padded", comparison([column("Before", before), column("After", after)]));
}

/** @type {(title: string, value?: Data) => import("../ui/comparison.js").Column} */
function column(title, value) {
  return { title, value, placeholder: "No value" };
}

/**
 * Returns the changes of the group that begins with an edit. Newer edits may have pushed it to a later page.
 * @param {Scope} scope
 * @param {Data} key
 * @param {string} first
 */
async function readChanges({ signal, table, after }, key, first) {
  do {
    const page = await table.history(key, { group: true, changes: true, after, limit: PAGE_SIZE, signal });
    const found = page.edits.find(({ group }) => group?.firstId === first);
    if (found) return found.group?.changes;
    after = page.next;
  } while (after);
  return undefined;
}

/** @param {Awaited<ReturnType<typeof readChanges>>} changes */
function changeTable(changes) {
  if (!changes) return notice("warn", "These edits are grouped differently by now. Choose a row again.");
  const rows = changes.map(({ place, before, after }) =>
    [place, before, after].map((text) => h("p.mono.wrap", text ? printable(text) : NONE)));
  return [
    h("p.muted.padded", "Others have edited at the same time. Their changes are left out."),
    dataTable(["Place", "Before", "After"], rows),
    changes.length === MAX_CHANGES && notice("warn", "There may be more changes. To see them, choose List each edit."),
  ];
}

/**
 * Goes back from the value that the dialog shows, so that a change made meanwhile survives.
 * @type {(scope: Scope, key: Data, edit: {id: string, before?: boolean}) => Promise<void>}
 */
async function goBack({ signal, table }, key, { id, before }) {
  const { asOf } = await table.history(key, { limit: 1, signal });
  const seen = await table.get(key, { signal });
  const revision = await get(signal, ["tables", table.name, "history", id], { key, version: true, before });
  const version = field(revision, "version");
  if (version === undefined) throw new Error("the key did not exist then, so there is no value to go back to");
  const text = [
    h("p", "The version is saved as a new edit, in place of the current value. The history keeps the later edits."),
    comparison([column("Now", seen.value ? toData(seen.value) : undefined), column("That version", version)]),
  ];
  openDialog("Go back to this version?", text, "Save", async () => {
    await table.goBack(key, id, { before, asOf });
    return "The earlier version is saved.";
  });
}
