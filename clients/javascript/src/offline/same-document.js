// Compares the results of two merges.

import { parseJSON, stringifyJSON, toText } from "../encoding.js";
import { isContainer } from "./editing/pointer.js";
import { isEqual } from "./wire.js";

/**
 * Reports whether two results differ at most in the order of JSON members.
 * @param {Uint8Array} one
 * @param {Uint8Array | null | undefined} other
 */
export function isSameDocument(one, other) {
  if (!other) return false;
  if (isEqual(one, other)) return true;
  try {
    return isSameValue(parseJSON(toText(one)), parseJSON(toText(other)));
  } catch {
    return false; // they are not JSON
  }
}

/**
 * Is isSameDocument for parsed values.
 * @type {(one: unknown, other: unknown) => boolean}
 */
export function isSameValue(one, other) {
  return stringifyJSON(sortMembers(one ?? null)) === stringifyJSON(sortMembers(other ?? null));
}

/** @type {(value: any) => unknown} */
function sortMembers(value) {
  if (Array.isArray(value)) return value.map(sortMembers);
  if (!isContainer(value)) return value;
  return Object.fromEntries(Object.keys(value).sort().map((name) => [name, sortMembers(value[name])]));
}
