// Keyboard shortcuts. A list is one tab stop, within which the arrows, Home and End move.

/** @type {Map<string, (current: number, length: number) => number>} `current` is -1 if there is no such item. */
const MOVES = new Map();
for (const key of ["j", "ArrowDown"]) MOVES.set(key, (current) => current + 1);
for (const key of ["k", "ArrowUp"]) MOVES.set(key, (current) => current < 0 ? 0 : current - 1);
MOVES.set("Home", () => 0).set("End", (_, length) => length - 1);

export function listenToKeyboard() {
  addEventListener("keydown", (event) => {
    const { target, key } = event;
    if (!(target instanceof Element) || target.closest("input:not([type=checkbox]), textarea, select, dialog")) return;
    if (event.ctrlKey || event.metaKey || event.altKey || key.length > 1 && !target.closest(".items")) return;
    const next = key === "/" ? searchField() : neighbour(key);
    if (!(next instanceof HTMLElement)) return;
    event.preventDefault();
    if (next instanceof HTMLInputElement) next.select();
    goTo(next);
  });
}

/**
 * Focuses an element, and opens it if it is an item with details.
 * @param {HTMLElement} element
 */
export function goTo(element) {
  element.focus();
  if (element.matches("a:not(.folder)")) element.click();
}

function searchField() {
  return document.querySelector("[type=search]");
}

/**
 * Returns the item to which a key leads from the focused one, or else from the selected one. Up from the
 * first leads to the search field.
 * @param {string} key
 */
function neighbour(key) {
  const items = [...document.querySelectorAll(".items a")];
  const current = document.querySelector(".items a:focus") ?? document.querySelector(".items [aria-current]");
  const index = MOVES.get(key)?.(current ? items.indexOf(current) : -1, items.length);
  if (index === undefined) return undefined;
  return index < 0 && key === "ArrowUp" ? searchField() : items[index];
}
