// Hides the runs of typed text from a plugin's own rules, as plugins/rules.go does in a node.

import { editedJSON } from "../../digits.js";
import { toBytes, toText } from "../../encoding.js";
import { pointerOf } from "../own-places.js";
import { hasProseRule } from "../prose.js";
import { toPointer } from "./pointer.js";
import { hideRuns, restoreRuns } from "./run-members.js";

/** @import { Place } from "../own-places.js" */

const TILDE = 0x7e;

/**
 * Returns the inputs of a rule without their runs, and a function that puts those of the merged value into its answer.
 * @param {Place} place
 * @param {Uint8Array} merged
 * @param {string} config That of json-merge.
 * @returns {{place: Place, merged: Uint8Array, restore: (answer: Uint8Array) => Uint8Array}}
 */
export function withoutRuns(place, merged, config) {
  const { older, newer, base } = place;
  if (![older, newer, base].some((value) => value.includes(TILDE))) return { place, merged, restore: (same) => same };
  const rules = JSON.parse(config), pointer = pointerOf(place);
  const isProse = (/** @type {string[]} */ path) => hasProseRule(rules, pointer + toPointer(path));
  const strip = (/** @type {Uint8Array} */ bytes) => edited(bytes, (value) => hideRuns(value, isProse).visible);
  // A node, too, recognizes a string only by its text.
  const hidden = hideRuns(parse(merged), isProse).hidden.map((one) => ({ ...one, place: "" }));
  return {
    place: { ...place, older: strip(older), newer: strip(newer), base: strip(base) },
    merged: strip(merged),
    restore: (answer) => edited(answer, (value) => restoreRuns(value, hidden, isProse)),
  };
}

/**
 * Returns a whole document without its runs, for a check.
 * @param {Uint8Array} document
 * @param {string} config That of json-merge.
 */
export function documentWithoutRuns(document, config) {
  if (!config || !document.includes(TILDE)) return document;
  const rules = JSON.parse(config);
  return edited(document, (value) => hideRuns(value, (path) => hasProseRule(rules, toPointer(path))).visible);
}

/**
 * Keeps the bytes of a value that a change returns as it is.
 * @param {Uint8Array} bytes
 * @param {(value: unknown) => unknown} change
 */
function edited(bytes, change) {
  const value = parse(bytes), changed = change(value);
  return changed === value ? bytes : toBytes(editedJSON(changed, toText(bytes)));
}

/** @param {Uint8Array} bytes */
function parse(bytes) {
  try {
    return JSON.parse(toText(bytes));
  } catch {
    return undefined; // an absent base, or an answer that the caller refuses
  }
}
