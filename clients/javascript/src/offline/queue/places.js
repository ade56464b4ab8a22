// A combined write has the time of its last edit. Suppose that a form saves a price, a colleague saves a newer one, and
// the form then saves a note. Combined with the note, the older price would win. So two edits of JSON are combined only
// if the second changes every place that the first has changed, as typing does.
//
// Edits that only add members are combined too, because each keystroke in a Yjs field adds one. In Go, these rules are
// in places.go.

/** @import { Bytes } from "../wire.js" */

/**
 * Reports whether the edit from the first value to the second may take the time of that from the second to the third.
 * @param {[Bytes, Bytes, Bytes]} values
 */
export function canShareTime(...values) {
  try {
    const [base, first, second] = values.map((bytes) => bytes && JSON.parse(new TextDecoder().decode(bytes)));
    return changesAllAgain(base, first, second) || onlyAddsMembers(base, first) && onlyAddsMembers(first, second);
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
 * Reports whether `second` differs from `first` in every leaf in which `first` differs from `base`. A member that
 * `first` has added is exempt if `second` adds another to the same object.
 * @param {any} base
 * @param {any} first
 * @param {any} second
 * @returns {boolean}
 */
function changesAllAgain(base, first, second) {
  if (!areSameContainers(first, second)) return first !== second || base === first;
  const before = areSameContainers(base, first) ? base : {};
  const areEmpty = Object.keys(first).length + Object.keys(second).length === 0;
  if (areEmpty || Array.isArray(first) && mayHaveMoved(first, second)) return isSame(base, first);
  const addsAnother = Object.keys(second).some((name) => !Object.hasOwn(first, name));
  return Object.keys({ ...before, ...first }).every((name) => {
    // Each save adds a member to a Yjs field, and also sets the time of the last change.
    if (addsAnother && !Object.hasOwn(before, name)) return true;
    return changesAllAgain(memberOf(before, name), memberOf(first, name), memberOf(second, name));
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
 * @param {any} before
 * @param {any} after
 * @returns {boolean}
 */
function onlyAddsMembers(before, after) {
  if (!areSameContainers(before, after)) return before === after;
  if (Array.isArray(before) && before.length !== after.length) return false;
  return Object.keys(before).every((name) => onlyAddsMembers(before[name], memberOf(after, name)));
}

/**
 * @param {unknown} a
 * @param {unknown} b
 */
function isSame(a, b) {
  return onlyAddsMembers(a, b) && onlyAddsMembers(b, a);
}

/**
 * Reports whether both values are objects, or both are arrays.
 * @param {unknown} a
 * @param {unknown} b
 */
function areSameContainers(a, b) {
  return [a, b].every((value) => typeof value === "object" && value !== null) && Array.isArray(a) === Array.isArray(b);
}

/**
 * @param {Record<string, unknown>} container
 * @param {string} name
 */
function memberOf(container, name) {
  return Object.hasOwn(container, name) ? container[name] : undefined;
}
