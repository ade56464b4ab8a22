// A combined write has the time of its last edit. Suppose that a form saves a price, a colleague saves a newer one, and
// the form then saves a note. Combined with the note, the older price would win. So two edits of JSON are combined only
// if the second changes every place that the first has changed, as typing does.
//
// The updates of a Yjs field do not count. Each keystroke adds one under a random name, which nobody else changes.
// In Go, these rules are in places.go.

/** @import { Bytes } from "../wire.js" */

const YJS_UPDATE_NAME = /^[0-9a-f]{16}$/;

/**
 * Reports whether the edit from the first value to the second may take the time of that from the second to the third.
 * @param {[Bytes, Bytes, Bytes]} values
 */
export function canShareTime(...values) {
  try {
    const [base, first, second] = values.map((bytes) => bytes && JSON.parse(new TextDecoder().decode(bytes)));
    return changesAllAgain(base, first, second);
  } catch {
    return true; // it is not JSON, so the whole value is one place
  }
}

/**
 * Reports whether the third value agrees with the second, and never with the first, where those two differ.
 * @param {[Bytes, Bytes, Bytes]} values
 */
export function isEditOfSecond(...values) {
  try {
    const [first, second, edit] = values.map((bytes) => bytes && JSON.parse(new TextDecoder().decode(bytes)));
    const sides = agreeingSides(first, second, edit);
    return sides.includes("second") && !sides.includes("first");
  } catch {
    return false; // it is not JSON
  }
}

/** @type {(first: any, second: any, edit: any) => ("first" | "second")[]} */
function agreeingSides(first, second, edit) {
  if (isSame(first, second)) return [];
  if (isSame(edit, first)) return ["first"];
  if (isSame(edit, second)) return ["second"];
  if (!areSameContainers(first, second) || !areSameContainers(first, edit) || Array.isArray(first)) return [];
  return Object.keys({ ...first, ...second }).flatMap((name) => {
    return agreeingSides(memberOf(first, name), memberOf(second, name), memberOf(edit, name));
  });
}

/**
 * Reports whether `second` differs from `first` in every leaf in which `first` differs from `base`.
 * @param {any} base
 * @param {any} first
 * @param {any} second
 * @returns {boolean}
 */
function changesAllAgain(base, first, second) {
  if (!isContainer(first)) return first !== second || base === first;
  // If the container is gone, its records may only have moved, as when a column is renamed.
  if (!areSameContainers(first, second)) return isSame(base, first);
  const before = areSameContainers(base, first) ? base : undefined;
  const isNewAndEmpty = !before && Object.keys(first).length + Object.keys(second).length === 0;
  if (isNewAndEmpty || Array.isArray(first) && mayHaveMoved(first, second)) return isSame(base, first);
  return Object.entries({ ...before, ...first }).every(([name, value]) => {
    const [old, changed, next] = [before ?? {}, first, second].map((container) => memberOf(container, name));
    if (Array.isArray(first) && mayBeAnotherRecord(old, changed, next)) return false;
    const isAddedOrRemoved = old === undefined || changed === undefined;
    const isYjsUpdate = isAddedOrRemoved && typeof value === "string" && YJS_UPDATE_NAME.test(name);
    return isYjsUpdate || changesAllAgain(old, changed, next);
  });
}

/**
 * Reports whether a position may stand for different records in two arrays. A card is renamed and then moved: its old
 * position has another title now, but the card has not. Only the handler knows the IDs of records.
 * @param {unknown[]} before
 * @param {unknown[]} after
 */
function mayHaveMoved(before, after) {
  if (before.length !== after.length) return true;
  return before.filter((element, i) => areSameContainers(element, {}) && !isSame(element, after[i])).length > 1;
}

/**
 * Is for a record that the first edit has changed, and the second may have swapped with one of another array. Then a
 * member differs that the first has left alone: the ID.
 * @param {any} base
 * @param {any} first
 * @param {any} second
 */
function mayBeAnotherRecord(base, first, second) {
  if (![base, first, second].every((value) => areSameContainers(value, {})) || isSame(base, first)) return false;
  return Object.entries(first).some(([name, value]) => {
    return isSame(memberOf(base, name), value) && !isSame(value, memberOf(second, name));
  });
}

/**
 * @param {any} a
 * @param {any} b
 * @returns {boolean}
 */
function isSame(a, b) {
  if (!areSameContainers(a, b)) return a === b;
  const names = Object.keys(a);
  return names.length === Object.keys(b).length && names.every((name) => isSame(a[name], memberOf(b, name)));
}

/** @param {unknown} value */
function isContainer(value) {
  return typeof value === "object" && value !== null;
}

/**
 * Reports whether both values are objects, or both are arrays.
 * @param {unknown} a
 * @param {unknown} b
 */
function areSameContainers(a, b) {
  return isContainer(a) && isContainer(b) && Array.isArray(a) === Array.isArray(b);
}

/**
 * @param {Record<string, unknown>} container
 * @param {string} name
 */
function memberOf(container, name) {
  return Object.hasOwn(container, name) ? container[name] : undefined;
}
