// Keeps the runs of typed strings out of the documents that a page's code sees, and in those that are stored.

import { isContainer, valueAt, withValueAt } from "./pointer.js";
import { areRuns, TypedText } from "./runs.js";

/** @typedef {(path: string[]) => boolean} IsProse */
/**
 * Hidden is a member with runs. Its place is the ID of the nearest object that has one, and the path from there.
 * @typedef {{place: string, text: string, runs: string}} Hidden
 */

/**
 * Returns a value without its runs, and those. It shares what has none with the given value.
 * @param {unknown} value
 * @param {IsProse} isProse
 * @returns {{visible: any, hidden: Hidden[]}}
 */
export function hideRuns(value, isProse) {
  /** @type {Hidden[]} */
  const hidden = [];
  const visible = mapObjects(value, [], "", (object, path, place) => {
    const names = Object.keys(object).filter((name) => hasRuns(object, name) && isProse([...path, name]));
    for (const name of names) hidden.push({ place: `${place}/${name}`, text: object[name], runs: object[`${name}~`] });
    return names.reduce((rest, name) => withRunsAfter(rest, name, undefined), object);
  });
  return { visible, hidden };
}

/**
 * Gives the strings of a changed value the runs that they had. A string is recognized by its place, or else by its
 * text. A mistake does no harm, since runs apply only to the text that fits them.
 * @param {unknown} value
 * @param {Hidden[]} hidden
 * @param {IsProse} isProse
 */
export function restoreRuns(value, hidden, isProse) {
  if (hidden.length === 0) return value;
  const byPlace = new Map(hidden.map((one) => [one.place, one]));
  const byText = new Map(hidden.map((one) => [one.text, one]));
  return mapObjects(value, [], "", (object, path, place) => Object.keys(object).reduce((result, name) => {
    const text = object[name], here = byPlace.get(`${place}/${name}`);
    const found = here?.text === text ? here : byText.get(text) ?? here;
    const takesRuns = found && canHaveRuns(object, name) && !Object.hasOwn(object, `${name}~`);
    const keepsRuns = takesRuns && isProse([...path, name]) && anyFits(found, text);
    return keepsRuns ? withRunsAfter(result, name, found.runs) : result;
  }, object));
}

/**
 * Reports whether some of a member's runs still apply. Otherwise it would only keep hashes of a text that is gone.
 * @param {Hidden} member
 * @param {string} text
 */
function anyFits(member, text) {
  return member.text === text || TypedText.read(text, member.runs).runs.some(({ check }) => check !== undefined);
}

/**
 * Returns the runs beside the string at a path, if there are any.
 * @param {unknown} root
 * @param {string[]} path
 * @returns {string | undefined}
 */
export function runsAt(root, path) {
  const parent = valueAt(root, path.slice(0, -1)), name = path.at(-1);
  return name !== undefined && isObject(parent) && hasRuns(parent, name) ? parent[`${name}~`] : undefined;
}

/**
 * Reports whether a string at a path could have runs. There is no room in an array, or beside other data of that name.
 * @param {unknown} root
 * @param {string[]} path
 */
export function hasRoomForRuns(root, path) {
  const parent = valueAt(root, path.slice(0, -1)) ?? {}, name = path.at(-1);
  if (name === undefined || name.endsWith("~") || !isObject(parent)) return false;
  return !Object.hasOwn(parent, `${name}~`) || areRuns(parent[`${name}~`]);
}

/**
 * Returns a copy in which the string at a path has other runs, or none.
 * @param {unknown} root
 * @param {string[]} path
 * @param {string | undefined} runs
 */
export function withRunsAt(root, path, runs) {
  const parentPath = path.slice(0, -1), parent = /** @type {object} */ (valueAt(root, parentPath));
  return withValueAt(root, parentPath, withRunsAfter(parent, path[path.length - 1], runs));
}

/**
 * @param {unknown} value
 * @returns {value is Record<string, any>}
 */
function isObject(value) {
  return isContainer(value) && !Array.isArray(value) && typeof value.toJSON !== "function";
}

/** @type {(object: Record<string, any>, name: string) => boolean} */
function canHaveRuns(object, name) {
  return typeof object[name] === "string" && !name.endsWith("~");
}

/** @type {(object: Record<string, any>, name: string) => boolean} */
function hasRuns(object, name) {
  return canHaveRuns(object, name) && areRuns(object[`${name}~`]);
}

/**
 * json-merge is fastest if the runs directly follow their string.
 * @type {(object: Record<string, any>, name: string, runs: string | undefined) => Record<string, any>}
 */
function withRunsAfter(object, name, runs) {
  const members = Object.entries(object).filter(([other]) => other !== `${name}~`);
  if (runs) members.splice(members.findIndex(([other]) => other === name) + 1, 0, [`${name}~`, runs]);
  return Object.freeze(Object.fromEntries(members));
}

/**
 * Replaces each object of a value, the inner ones first. The containers around a replaced one become frozen copies.
 * @param {any} value
 * @param {string[]} path
 * @param {string} outerPlace
 * @param {(object: Record<string, any>, path: string[], place: string) => object} replace
 * @returns {any}
 */
function mapObjects(value, path, outerPlace, replace) {
  if (!isObject(value) && !Array.isArray(value)) return value;
  const id = Array.isArray(value) ? undefined : value.id ?? value._id;
  const place = id === undefined || isContainer(id) ? outerPlace : `#${id}`;
  let result = value;
  for (const [name, child] of Object.entries(value)) {
    const mapped = isContainer(child) ? mapObjects(child, [...path, name], `${place}/${name}`, replace) : child;
    if (Object.is(mapped, child)) continue;
    if (result === value) result = Array.isArray(value) ? [...value] : { ...value };
    /** @type {any} */ (result)[name] = mapped;
  }
  if (result !== value) Object.freeze(result);
  return Array.isArray(result) ? result : replace(result, path, place);
}
