// Tells the overlaps that discard nothing from the others. The rule `prose` reports that two people have typed at one
// place, but keeps what both have typed.

import { parsePointer, valueAt } from "./editing/pointer.js";

/** @import { Bytes } from "./wire.js" */

/** These rules do not say how to merge a value, so a path with only them leaves that to a less specific path. */
const ADDITIONS = ["own", "delete-wins", "edit-wins"];

/**
 * Reports whether a built-in handler has merged all the places as prose.
 * @param {string} handler
 * @param {string} config
 * @param {string[]} places
 * @param {Bytes[]} values The two sides and their base.
 */
export function areAllProse(handler, config, places, values) {
  try {
    const rules = JSON.parse(config), decoder = new TextDecoder("utf-8", { fatal: true });
    const texts = values.map((value) => decoder.decode(value ?? undefined));
    if (handler === "text-merge") return hasProseRule(rules, "") && texts.every(isText);
    // If one side has replaced the text by null, the rule does not apply, and one of them loses.
    const documents = texts.map((text) => JSON.parse(text));
    /** @param {string} place */
    const hasTexts = (place) => documents.every((one) => isText(valueAt(one, parsePointer(place))));
    return handler === "json-merge" && places.every((place) => hasProseRule(rules, place) && hasTexts(place));
  } catch {
    return false; // there are no rules, or a value is binary
  }
}

/**
 * Reports whether a value is a string that the handlers do not take for a binary file, which wins or loses whole.
 * @param {unknown} value
 */
function isText(value) {
  return typeof value === "string" && !/^%PDF|[^\P{Cc}\t\n\r]/u.test(value);
}

/**
 * @param {Record<string, string | string[]>} rules
 * @param {string} place
 */
export function hasProseRule(rules, place) {
  const merges = (/** @type {string} */ path) => [rules[path]].flat().some((rule) => !ADDITIONS.includes(rule));
  const matching = pathsMatching(rules, place).filter(merges).map((path) => path.split("/"));
  // Of two paths, the one whose first * comes later applies.
  const stars = (/** @type {string[]} */ path) => path.map((name) => Number(name === "*")).join("");
  const [best] = matching.sort((a, b) => stars(a) < stars(b) ? -1 : 1);
  return best !== undefined && [rules[best.join("/")]].flat().includes("prose");
}

/**
 * Returns the paths of the rules that match a place.
 * @param {Record<string, unknown>} rules
 * @param {string} place
 */
export function pathsMatching(rules, place) {
  const names = place.split("/");
  return Object.keys(rules).filter((path) => {
    const pattern = path.split("/");
    return pattern.length === names.length && pattern.every((name, i) => name === "*" || name === names[i]);
  });
}
