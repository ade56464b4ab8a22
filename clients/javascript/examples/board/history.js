// A dialog with the edits of a board, or with the deleted boards. The nodes keep both, so it needs a network.

import { describeChanges, describeDifferences } from "./board.js";
import { $, element, focusBox } from "./dom.js";
import { authorName } from "./names.js";

/** @import { Edit } from "kvnode" */
/** @import { Table } from "kvnode/offline" */
/** @typedef {(after?: string) => Promise<{edits: Edit[], next?: string, asOf?: string}>} ListPage */
/** @typedef {{boards: Table, mayWrite: (key: string) => boolean, asOf?: string}} Scope */

const PAGE_SIZE = 10;

/**
 * @param {Scope} scope
 * @param {string} key
 */
export function showHistory(scope, key, group = true) {
  const options = { group, changes: group, limit: PAGE_SIZE };
  return show("History", scope, [(after) => scope.boards.history(key, { ...options, after })]);
}

/**
 * @param {Scope} scope
 * @param {string[]} prefixes
 */
export function showTrash(scope, prefixes) {
  const { boards } = scope;
  return show("Trash", scope, prefixes.map((prefix) => (after) => boards.trash({ prefix, after, limit: PAGE_SIZE })));
}

/** @type {(title: string, scope: Scope, lists: ListPage[]) => Promise<void>} */
async function show(title, scope, lists) {
  const items = await Promise.all(lists.map((list) => itemsOf(scope, list)));
  $("#history h2").textContent = title;
  $("#edits").replaceChildren(...items.flat());
  $("#history").showModal();
}

/** @type {(previous: Scope, list: ListPage, after?: string) => Promise<HTMLElement[]>} */
async function itemsOf(previous, list, after) {
  const { edits, next, asOf } = await list(after);
  const scope = { asOf, ...previous }; // going back keeps what others have done since the first page
  const items = await Promise.all(edits.map((edit) => itemOf(scope, edit)));
  const more = element("button", { textContent: "More" });
  more.onclick = async () => {
    const added = await itemsOf(scope, list, next);
    more.replaceWith(...added);
    focusBox(added[0] ?? $("#edits"));
  };
  return next ? [...items, more] : items;
}

/** @type {(scope: Scope, edit: Edit) => Promise<HTMLElement>} */
async function itemOf(scope, { key, id, user, time, kind, group, undoneBy }) {
  const { boards, mayWrite, asOf } = scope, last = await boards.revision(key, id);
  const first = group && !group.interleaved ? await boards.revision(key, group.firstId) : last;
  const item = element("article", {}), board = last.after.json();
  // If others have edited in between, the difference from the first edit would show their changes too.
  const lines = group?.interleaved ? describeDifferences(group.changes) : describeChanges(first.before.json(), board);
  item.append(element("small", { textContent: `${authorName(user)}, ${new Date(time).toLocaleString()}` }),
    ...lines.map((textContent) => element("p", { textContent })));
  const listEach = () => showHistory({ boards, mayWrite }, String(key), false);
  if (group) item.append(action(`List the ${group.count} edits`, listEach));
  if (!mayWrite(String(key))) return item;
  const undo = async () => {
    if (kind !== "create" || confirm("Undoing this deletes the board. Continue?")) await boards.undo(key, id);
  };
  if (!group && !undoneBy) item.append(action(kind === "delete" ? "Restore" : "Undo", undo));
  if (board) item.append(action("Go back to this version", () => boards.goBack(key, id, { asOf })));
  return item;
}

/** @type {(textContent: string, act: () => Promise<unknown>) => HTMLElement} */
function action(textContent, act) {
  const onclick = () => {
    $("#history").close(); // the page shows the result, or the error
    return act();
  };
  return element("button", { textContent, onclick });
}
