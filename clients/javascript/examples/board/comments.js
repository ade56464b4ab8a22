// Comments are in an authored table, under space/ID/AUTHOR/BOARD/RANDOM. Nodes let only that author write there.

import { $, clone, setChildren } from "./dom.js";
import { knownName, learnNames } from "./names.js";

/** @import { Entry, Space } from "kvnode" */
/** @import { Store, Table } from "kvnode/offline" */

/** @type {(() => void) | undefined} */
let unsubscribe;

/**
 * @param {Store} store
 * @param {string} key The board's key.
 * @param {Space | undefined} space A private board has no comments.
 */
export function showComments(store, key, space) {
  unsubscribe?.();
  $("#comments").hidden = !space;
  if (!space) return;
  const comments = store.table("comments"), board = key.slice(space.prefix.length);
  let items = new Map();
  unsubscribe = comments.subscribe({ prefix: space.prefix }, (entries) => {
    const here = entries.filter((entry) => String(entry.key).split("/").slice(3, -1).join("/") === board);
    here.sort((a, b) => a.json().time - b.json().time);
    items = new Map(here.map(({ key }) => [key, items.get(key) ?? clone("comment")]));
    setChildren($("#comments div"), here.map((entry) => showComment(items.get(entry.key), comments, entry, space)));
    showNames();
    const hasUnknownAuthor = here.some((entry) => !authorOf(String(entry.key)));
    if (hasUnknownAuthor) learnNames(store, space).then(showNames);
  });
  $("#comments form").onsubmit = async (/** @type {Event} */ event) => {
    event.preventDefault();
    const field = $("#comments input"), text = field.value;
    field.value = ""; // at once, so that a second Enter has nothing to send
    try {
      await comments.put(`${space.authorPrefix}${board}/${crypto.randomUUID()}`, { text, time: Date.now() });
    } catch (error) {
      field.value = text + field.value;
      throw error;
    }
  };
}

/** @type {(item: HTMLElement, comments: Table, entry: Entry, space: Space) => HTMLElement} */
function showComment(item, comments, entry, space) {
  const key = String(entry.key), comment = entry.json();
  $("b", item).dataset.key = key;
  $("span", item).textContent = comment.text;
  $(".edit", item).hidden = $(".remove", item).hidden = !key.startsWith(space.authorPrefix);
  $(".edit", item).onclick = async () => {
    const text = prompt("Edit your comment", comment.text);
    if (text) await comments.save(entry, { ...comment, text });
  };
  $(".remove", item).onclick = () => confirm(`Delete your comment “${comment.text}”?`) && comments.delete(key);
  return item;
}

function showNames() {
  for (const label of $("#comments").querySelectorAll("b")) {
    label.title = decodeURIComponent(label.dataset.key.split("/")[2]);
    label.textContent = authorOf(label.dataset.key) ?? label.title;
  }
}

/** @param {string} key */
function authorOf(key) {
  return knownName(`${key.split("/", 3).join("/")}/`);
}
