// The tab with a table's trash, or with the edits of one key.

import { client, may } from "../lib/api.js";
import { printable } from "../lib/bytes.js";
import { plural } from "../lib/format.js";
import { command } from "../ui/command.js";
import { announce, button, openDialog } from "../ui/controls.js";
import { h } from "../ui/dom.js";
import { live } from "../ui/live.js";
import { region, url, urlWith } from "../ui/router.js";
import { badge, card, dataTable, empty, notice, timeAgo } from "../ui/widgets.js";
import { withinPrefix } from "./prefixes.js";
import { PAGE_SIZE, queryOfRow, revisionCard } from "./revision.js";
import { undoGroupButton, undoUserButton } from "./undo.js";

/** @import { Edit, Table } from "../clients/javascript/src/index.js" */
/** @import { Scope } from "./revision.js" */

/** Each request asks all members. */
const RARELY = { every: 10_000 };

/**
 * @param {AbortSignal} signal
 * @param {TableInfo} info
 * @param {User} user
 */
export function historyTab(signal, { name }, user) {
  return region(signal, ({ query }) => query, (signal, { query }) => {
    const { key, id, after, each } = query;
    const canWrite = may(user, "write", key);
    const scope = { signal, table: client.table(name), canWrite, after: after && String(after) };
    if (!key) return withinPrefix(signal, user, (signal, prefix) => trashCard({ ...scope, signal }, user, prefix));
    return [id && revisionCard(scope, key, query), editsCard(scope, key, !each)];
  });
}

/** @type {(scope: Scope, user: User, prefix?: Data) => Child} */
function trashCard({ signal, table, after }, user, prefix) {
  const row = (/** @type {Edit} */ edit) => [
    h("a", { href: urlWith({ ...queryOfRow(edit), key: edit.key, after: "" }) }, h("code", printable(edit.key))),
    timeAgo(edit.time),
    authorOf(edit),
    may(user, "write", edit.key) && h("div.row", undoButton("Restore", table, edit), undoUserButton(table, edit)),
  ];
  const list = live(signal, () => table.trash({ prefix: prefix ?? "", after, limit: PAGE_SIZE, signal }), (page) => [
    page.edits.length > 0 ? dataTable(["Key", "Deleted", "By", ""], page.edits.map(row)) : empty("The trash is empty"),
    pageEnd(page),
  ], RARELY);
  return [h("p.muted", "To see the edits of a key that exists, open it and choose History."),
    card("Trash", list, command("trash", [table.name], { prefix }))];
}

/** @type {(scope: Scope, key: Data, group: boolean) => Child} */
function editsCard({ signal, table, canWrite, after }, key, group) {
  const row = (/** @type {Edit} */ edit) => [
    h("a", { href: urlWith(queryOfRow(edit)), onclick: () => scrollTo(0, 0) }, nameOf(edit)),
    timeAgo(edit.time),
    authorOf(edit),
    h("p.mono.wrap", printable(edit.places.join(", "))),
    edit.undoneBy ? badge("neutral", "undone") : canWrite && h("div.row",
      edit.group ? undoGroupButton(table, edit) : undoButton("Undo", table, edit), undoUserButton(table, edit)),
  ];
  const columns = ["Change", "When", "By", "Places", ""];
  const list = live(signal, () => table.history(key, { group, after, limit: PAGE_SIZE, signal }), (page) => [
    page.edits.length > 0 ? dataTable(columns, page.edits.map(row)) : empty("No edits of this key are kept"),
    pageEnd(page),
  ], RARELY);
  return card(`History of ${printable(key)}`, list,
    h("a", { href: url(["tables", table.name], { key }) }, "Current value"),
    h("a", { href: urlWith({ each: group ? "true" : "" }) }, group ? "List each edit" : "Group the edits"),
    command("history", [table.name, key], { each: !group }));
}

/** @type {(label: string, table: Table, edit: Edit) => Child} */
function undoButton(label, table, { key, id, kind }) {
  const undo = async () => {
    await table.undo(key, id);
    return { create: "The key is deleted.", edit: "The edit is undone.", delete: "The key is restored." }[kind];
  };
  if (kind !== "create") return button(label, async () => announce(await undo()));
  const text = "This edit has created the key, so undoing it deletes the key. You can restore it from the trash.";
  return button(`${label}…`, () => openDialog(`Delete ${printable(key)}?`, h("p", text), "Delete", undo));
}

/** @param {{next?: string, missing: string[]}} page */
function pageEnd({ next, missing }) {
  return [
    missing.length > 0 && notice("warn", `The list may be incomplete, because ${missing.join(", ")} did not answer.`),
    next && h("div.padded", h("a", { href: urlWith({ after: next, id: "" }) }, "Next page")),
  ];
}

/** @param {Edit} edit */
function nameOf({ kind, group, undoes }) {
  if (group) return plural(group.count, "edit");
  return undoes ? "An undo" : { create: "Created", edit: "1 edit", delete: "Deleted" }[kind];
}

/** @param {Edit} edit */
function authorOf({ user, device }) {
  return [printable(user ?? "no user"), device && h("span.muted", ` on device ${device.slice(0, 8)}`)];
}
