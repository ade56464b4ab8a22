// A dialog with the edits of a board, or with the deleted boards. The nodes keep both, so it needs a network.

import { describeChanges } from "./board.js";
import { $, element } from "./dom.js";

/** @import { Edit } from "kvnode" */
/** @import { Table } from "kvnode/offline" */
/** @typedef {(after?: string) => Promise<{edits: Edit[], next?: string}>} ListPage */

const PAGE_SIZE = 10;

/**
 * @param {Table} boards
 * @param {string} key
 */
export function showHistory(boards, key, group = true) {
  const options = { group, changes: group, limit: PAGE_SIZE };
  return show("History", boards, [(after) => boards.history(key, { ...options, after })]);
}

/**
 * @param {Table} boards
 * @param {string[]} prefixes
 */
export function showTrash(boards, prefixes) {
  return show("Trash", boards, prefixes.map((prefix) => (after) => boards.trash({ prefix, after, limit: PAGE_SIZE })));
}

/** @type {(title: string, boards: Table, lists: ListPage[]) => Promise<void>} */
async function show(title, boards, lists) {
  const items = await Promise.all(lists.map((list) => itemsOf(boards, list)));
  $("#history h2").textContent = title;
  $("#edits").replaceChildren(...items.flat());
  $("#history").showModal();
}

/** @type {(boards: Table, list: ListPage, after?: string) => Promise<HTMLElement[]>} */
async function itemsOf(boards, list, after) {
  const { edits, next } = await list(after);
  const items = await Promise.all(edits.map((edit) => itemOf(boards, edit)));
  const more = element("button", { textContent: "More" });
  more.onclick = async () => more.replaceWith(...await itemsOf(boards, list, next));
  return next ? [...items, more] : items;
}

/** @type {(boards: Table, edit: Edit) => Promise<HTMLElement>} */
async function itemOf(boards, { key, id, user, time, kind, group, undoneBy }) {
  const last = await boards.revision(key, id);
  const first = group && !group.interleaved ? await boards.revision(key, group.firstId) : last;
  const item = element("article", {}), board = last.after.json();
  // If others have edited in between, the difference from the first edit would show their changes too.
  const lines = group?.interleaved ? group.changes.map(describeChange) : describeChanges(first.before.json(), board);
  item.append(element("small", { textContent: `${user ?? "Somebody"}, ${new Date(time).toLocaleString()}` }),
    ...lines.map((textContent) => element("p", { textContent })));
  if (group) item.append(action(`List the ${group.count} edits`, () => showHistory(boards, String(key), false)));
  else if (!undoneBy) item.append(action(kind === "delete" ? "Restore" : "Undo", () => boards.undo(key, id)));
  if (board) item.append(action("Go back to this version", () => boards.goBack(key, id)));
  return item;
}

/** @param {{place: string, before?: string, after?: string}} change */
function describeChange({ place, before, after }) {
  const [, member = "", index] = /([^/]*?)(\/\d+)?$/.exec(place) ?? [];
  if (member === "photo") return "Changed the photo";
  if (member === "cards" && !index) return "Reordered the cards";
  if (member === "cards") return `${after ? "Added" : "Removed"} a card`;
  return `Changed the ${member} from ${before ?? "nothing"} to ${after ?? "nothing"}`;
}

/** @type {(textContent: string, act: () => Promise<unknown>) => HTMLElement} */
function action(textContent, act) {
  const onclick = () => {
    $("#history").close(); // the page shows the result, or the error
    return act();
  };
  return element("button", { textContent, onclick });
}
