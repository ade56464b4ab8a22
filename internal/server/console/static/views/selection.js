// The keys of a page that the user has selected, and what can be done with them.
//
// Only keys that the page shows can be selected, so a question never includes one that the user cannot see.

import { keyOf, printable } from "../lib/bytes.js";
import { count, plural } from "../lib/format.js";
import { idOf } from "../lib/listing.js";
import { button } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { deleteKeys } from "./delete.js";

/** @import { Listed } from "../lib/listing.js" */

export class Selection {
  /** The bar with the actions, which is empty unless a key is selected. */
  bar = h("div.row.selection");
  /** The checkbox for all keys of the page. */
  all = h("input", { "type": "checkbox", "aria-label": "Select all on this page" });
  #table;
  /** @type {Map<string, {row: Listed, box: HTMLInputElement}>} */
  #shown = new Map();
  /** The key from which Shift extends the selection. */
  #anchor = "";

  /** @param {TableInfo} table */
  constructor(table) {
    this.#table = table;
    this.all.addEventListener("change", () => this.#setAll(this.all.checked));
  }

  /**
   * Replaces the rows, and returns a checkbox for each that is a key. Those that remain stay selected.
   * @param {Listed[]} rows
   */
  show(rows) {
    const before = this.#shown;
    this.#shown = new Map();
    const boxes = rows.map((row) => {
      if (row.folder) return undefined;
      const [id, label] = [idOf(row), `Select ${printable(keyOf(row))}`];
      const box = h("input", { "type": "checkbox", "tabindex": -1, "aria-label": label });
      box.checked = before.get(id)?.box.checked ?? false;
      box.addEventListener("click", ({ shiftKey }) => this.#onClick(id, box, shiftKey));
      this.#shown.set(id, { row, box });
      return h("label", box);
    });
    this.#update();
    return boxes;
  }

  /**
   * Handles a key that is pressed in the list, and reports whether it had a meaning.
   * @param {KeyboardEvent} event
   */
  onKey({ key, target, ctrlKey, metaKey, shiftKey }) {
    const box = target instanceof Element && target.closest(".key-row")?.querySelector("input");
    const hasSelection = this.#selected().length > 0;
    if (key === "a" && (ctrlKey || metaKey)) this.#setAll(true);
    else if (key === " " && box) box.dispatchEvent(new MouseEvent("click", { shiftKey }));
    else if (key === "Escape" && hasSelection) this.#setAll(false);
    else if (key === "Delete" && hasSelection) this.bar.querySelector("button")?.click();
    else return false;
    return true;
  }

  /**
   * @param {string} id
   * @param {HTMLInputElement} box
   * @param {boolean} isRange
   */
  #onClick(id, box, isRange) {
    if (isRange && this.#shown.has(this.#anchor)) {
      const ids = [...this.#shown.keys()];
      const [first, last] = [ids.indexOf(id), ids.indexOf(this.#anchor)].sort((a, b) => a - b);
      for (const other of [...this.#shown.values()].slice(first, last + 1)) other.box.checked = box.checked;
    }
    this.#anchor = id;
    box.closest(".key-row")?.querySelector("a")?.focus({ preventScroll: true });
    this.#update();
  }

  /** @param {boolean} isSelected */
  #setAll(isSelected) {
    for (const { box } of this.#shown.values()) box.checked = isSelected;
    this.#update();
  }

  #selected() {
    return [...this.#shown.values()].filter(({ box }) => box.checked).map(({ row }) => row);
  }

  #update() {
    const rows = this.#selected();
    this.all.disabled = this.#shown.size === 0;
    this.all.checked = rows.length > 0 && rows.length === this.#shown.size;
    this.all.indeterminate = rows.length > 0 && !this.all.checked;
    fill(this.bar, rows.length > 0 && [
      h("strong.grow", `${count(rows.length)} selected`),
      button(`Delete ${plural(rows.length, "key")}`, () => deleteKeys(this.#table, rows), "danger"),
      button("Deselect", () => this.#setAll(false), "quiet"),
    ]);
  }
}
