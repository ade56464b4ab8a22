// Shows a board, and turns what the person does into edits.

import { bindText } from "kvnode/offline";
import { findCard, moveCard, partOf, pointerToText, removeCard } from "./board.js";
import { $, clone, focusBox, setChildren } from "./dom.js";

/** @import { Editor } from "kvnode/offline" */
/** @import { Board, Card, Lane } from "./board.js" */

/** @type {Map<string, HTMLElement>} The elements of the parts and lanes that are shown. */
let shown = new Map();
/** @type {Map<HTMLTextAreaElement, {editor: Editor<Board>, unbind: () => void}>} */
const bindings = new Map();

/**
 * @param {Board} board
 * @param {Editor<Board>} editor
 * @param {{pending: string[], overlap: string[]}} marks The parts that get each class.
 */
export function showBoard(board, editor, marks) {
  const focused = /** @type {HTMLElement} */ (document.activeElement), previous = shown;
  shown = new Map(["title", "note", "photo"].map((part) => [part, $(`#${part}`)]));
  const reuse = (/** @type {string} */ id, /** @type {string} */ template) => {
    if (shown.has(id)) return clone(template); // nothing keeps a teammate from using an ID twice
    const node = previous.get(id) ?? clone(template);
    shown.set(id, node);
    return node;
  };

  bind($("#title"), editor, "/title");
  bind($("#note"), editor, "/note");
  setChildren($("#lanes"), board.lanes.map((lane, i) => {
    const cards = lane.cards.map((card) => showCard(reuse(partOf(card), "card"), card, editor));
    for (const card of cards) {
      $(".back", card).disabled = i === 0;
      $(".forward", card).disabled = i === board.lanes.length - 1;
    }
    return showLane(reuse(`lane:${lane.id}`, "lane"), lane, cards, editor);
  }));
  unbindRemovedFields();
  for (const [mark, parts] of Object.entries(marks)) {
    for (const [part, node] of shown) node.classList.toggle(mark, parts.includes(part));
  }
  // The card with the focus may have moved, even to the last lane, where its arrow is disabled.
  if (focused.matches(".card :disabled")) focusBox(focused.closest(".card"));
  else if (focused !== document.activeElement) focused.focus({ preventScroll: true });
}

/**
 * @param {string | undefined} part
 * @returns {HTMLTextAreaElement | undefined}
 */
export function fieldOf(part) {
  const node = shown.get(part ?? "");
  return node instanceof HTMLTextAreaElement ? node : node && $(":scope > textarea", node);
}

export function partWithFocus() {
  return [...shown.keys()].find((part) => fieldOf(part) === document.activeElement);
}

/**
 * @param {HTMLElement} node
 * @param {Lane} lane
 * @param {HTMLElement[]} cards
 * @param {Editor<Board>} editor
 */
function showLane(node, lane, cards, editor) {
  $("h2", node).textContent = lane.name;
  setChildren($(".cards", node), cards);
  $(".add", node).onclick = () => {
    const card = { id: crypto.randomUUID(), text: "", votes: 0 };
    editor.change((board) => board.lanes.find(({ id }) => id === lane.id)?.cards.push(card));
    $("textarea", shown.get(partOf(card))).focus();
  };
  return node;
}

/**
 * @param {HTMLElement} node
 * @param {Card} card
 * @param {Editor<Board>} editor
 */
function showCard(node, { id, votes }, editor) {
  bind($("textarea", node), editor, (board) => pointerToText(board, id));
  $(".vote", node).textContent = `▲ ${votes}`;
  $(".vote", node).onclick = () => editor.change((board) => findCard(board, id).votes++);
  $(".back", node).onclick = () => editor.change((board) => moveCard(board, id, -1));
  $(".forward", node).onclick = () => editor.change((board) => moveCard(board, id, 1));
  $(".remove", node).onclick = () => editor.change((board) => removeCard(board, id));
  return node;
}

/**
 * @param {HTMLTextAreaElement} field
 * @param {Editor<Board>} editor
 * @param {string | ((board: Board) => string | undefined)} pointer
 */
function bind(field, editor, pointer) {
  if (bindings.get(field)?.editor === editor) return;
  bindings.get(field)?.unbind();
  bindings.set(field, { editor, unbind: bindText(field, editor, pointer) });
}

function unbindRemovedFields() {
  for (const [field, { unbind }] of bindings) {
    if (field.isConnected) continue;
    unbind();
    bindings.delete(field);
  }
}
