// A field does not show every string as it is. A textarea turns CRLF and CR into LF, an input leaves out line breaks,
// and one for a URL also the spaces at both ends. Saving the field's value would save those changes too, which nobody
// has typed. So each edit of the field is applied to the corresponding place in the stored string.

import { apply, invert } from "./splices.js";

/** @import { Splice } from "./splices.js" */
/**
 * Edit is a splice of the shown text. One that restores removed text also has that as it was stored, and the number of
 * hidden characters directly before it.
 * @typedef {Splice & {stored?: string, numHidden?: number}} Edit
 */

/** FieldText is a stored string together with the way in which a field shows it. It is immutable. */
export class FieldText {
  /**
   * @param {string} stored
   * @param {string} shown
   */
  constructor(stored, shown) {
    this.stored = stored;
    this.shown = shown;
  }

  /**
   * Returns the edited text, the change of the stored string, and the edits that undo it.
   * @param {Edit[]} edits
   * @returns {{text: FieldText, splices: Splice[], inverse: Edit[]}}
   */
  edit(edits, shown = apply(this.shown, edits)) {
    const isShownAsStored = this.stored === this.shown && edits.every(({ text, stored = text }) => stored === text);
    const shownInverse = invert(this.shown, edits);
    if (isShownAsStored) return { text: new FieldText(shown, shown), splices: edits, inverse: shownInverse };

    const placed = edits.map((edit) => this.#toStored(edit));
    const splices = shown.includes("\n") ? keepLineBreaksApart(this.stored, placed) : placed;
    const text = new FieldText(apply(this.stored, splices), shown), storedInverse = invert(this.stored, splices);
    const inverse = shownInverse.map((edit, i) => {
      const { from, text: stored } = storedInverse[i];
      return { ...edit, stored, numHidden: Math.max(from - text.#hiddenBefore(edit.from).from, 0) };
    });
    return { text, splices, inverse };
  }

  /**
   * Returns the position in the stored string that is directly behind a shown one's left character.
   * @param {number} index
   */
  storedPosition(index) {
    return this.stored === this.shown ? index : this.#hiddenBefore(index).from;
  }

  /**
   * Is the inverse of storedPosition.
   * @param {number} position
   */
  shownPosition(position) {
    return this.stored === this.shown ? position : this.#findHidden((_, to) => to >= position).index;
  }

  /**
   * Hidden characters are removed only with the shown ones on both their sides. Typing continues the text before them.
   * @param {Edit} edit
   * @returns {Splice}
   */
  #toStored({ from, to, text: typed, stored, numHidden = from === 0 ? Infinity : 0 }) {
    const lineBreak = /\r\n?|\n/.exec(this.stored)?.[0] ?? "\n";
    const text = stored ?? typed.replaceAll("\n", lineBreak), hidden = this.#hiddenBefore(from);
    if (from < to) return { from: hidden.to, to: this.#hiddenBefore(to).from, text };
    const position = Math.min(hidden.from + numHidden, hidden.to);
    return { from: position, to: position, text };
  }

  /**
   * Returns the part of the stored string between a shown character and the one before it. It is usually empty.
   * @param {number} index
   */
  #hiddenBefore(index) {
    return this.#findHidden((i) => i === index);
  }

  /** @param {(index: number, to: number) => boolean} isFound */
  #findHidden(isFound) {
    const { stored, shown } = this;
    for (let i = 0, from = 0; ; i++) {
      let to = from;
      while (to < stored.length && isHidden(stored[to], shown[i])) to++;
      if (isFound(i, to)) return { from, to, index: i };
      const isCRLF = stored[to] === "\r" && stored[to + 1] === "\n";
      from = to + (isCRLF ? 2 : 1);
    }
  }
}

/**
 * @param {string} stored
 * @param {string | undefined} shown The character that the field has in its place.
 */
function isHidden(stored, shown) {
  const isShown = stored === shown || stored === "\r" && shown === "\n";
  return !isShown && /\s/.test(stored);
}

/**
 * Removing the x of "\rx\n" would make one line break of two. The splices then add an LF to the CR.
 * @param {string} old
 * @param {Splice[]} splices
 */
function keepLineBreaksApart(old, splices) {
  let previous = "", end = 0;
  return splices.map(({ from, to, text }, i) => {
    const next = splices[i + 1]?.from === to ? "" : old.charAt(to);
    if (from > end) previous = old[from - 1];
    if (previous === "\r" && (text || next).startsWith("\n")) text = `\n${text}`;
    if (text.endsWith("\r") && next === "\n") text += "\n";
    previous = text.at(-1) ?? previous;
    end = to;
    return { from, to, text };
  });
}
