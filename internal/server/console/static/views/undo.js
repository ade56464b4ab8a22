// Undoing many edits at once, after a preview.

import { printable } from "../lib/bytes.js";
import { plural } from "../lib/format.js";
import { button, labelled, openDialog } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { dataTable, empty, notice } from "../ui/widgets.js";

/** @import { Edit, Table } from "../clients/javascript/src/index.js" */
/** @typedef {Awaited<ReturnType<Table["undoUser"]>>} Report */

const MAX_ROWS = 200;

/** @type {(table: Table, edit: Edit) => Child} */
export function undoGroupButton(table, { key, id }) {
  return button("Undo all…", () => confirmUndo((preview) => table.undoGroup(key, id, { preview })));
}

/** @type {(table: Table, edit: Edit) => Child} */
export function undoUserButton(table, { key, user, time, group }) {
  return user && button("Undo this user…", () => {
    const prefix = h("input", { value: typeof key === "string" ? key.slice(0, key.lastIndexOf("/") + 1) : "" });
    const since = h("input", { value: group?.firstTime ?? time, required: true });
    const fields = [labelled("Keys that start with", prefix), labelled("Since", since)];
    const dialog = openDialog(`Undo what ${printable(user)} has done`, fields, "Preview", async () => {
      const selection = { prefix: prefix.value, since: since.value };
      const undo = (/** @type {boolean} */ preview) => table.undoUser(user, { ...selection, preview });
      await confirmUndo(undo, () => dialog.close());
      return undefined;
    });
  });
}

/** @type {(undo: (preview: boolean) => Promise<Report>, onDone?: () => void) => Promise<void>} */
async function confirmUndo(undo, onDone) {
  const list = h("div.stack", reportOf(await undo(true)));
  openDialog("Undo these edits?", list, "Undo", async () => {
    const { keys, missing } = await undo(false);
    const failed = keys.filter(({ error }) => error);
    const done = `${plural(keys.length - failed.length, "key")} went back.`;
    if (failed.length > 0) {
      fill(list, notice("warn", `${done} These could not:`), reportOf({ keys: failed, missing }));
      return undefined;
    }
    onDone?.();
    return done;
  });
}

/** @type {(report: Report) => Child} */
function reportOf({ keys, missing }) {
  const rows = keys.slice(0, MAX_ROWS).map((one) => [h("code", printable(one.key)), String(one.edits), resultOf(one)]);
  return [
    keys.length > 0 ? dataTable(["Key", "Edits", "Result"], rows) : empty("Nothing is left to undo"),
    keys.length > MAX_ROWS && h("p.muted", `And ${plural(keys.length - MAX_ROWS, "other key")}.`),
    missing.length > 0 && notice("warn", `The list may be incomplete, because ${missing.join(", ")} did not answer.`),
  ];
}

/** @param {Report["keys"][number]} key */
function resultOf({ error, kind = "edit", places, overlaps, unchanged }) {
  const edit = unchanged ? "No change of the value" : `Change ${places.join(", ")}`;
  const change = { create: "Restore", edit, delete: "Delete" }[kind];
  const kept = overlaps.length > 0 ? `. Some changes stay in ${overlaps.join(", ") || "the value"}` : "";
  return h("p.wrap", printable(error ?? change + kept));
}
