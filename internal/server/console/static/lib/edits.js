// Turns the text of an editor back into a value, and keeps what the user has not changed.
//
// An editor differs from the stored value in two ways: a text area has only line feeds, and JSON that is stored
// on one line is indented. Both are undone here. The unchanged start and end of the value keep their exact
// bytes, and what lies between them follows the style of the rest.

import { tokensOf } from "./json.js";

/**
 * Gives edited text the line ends of the original.
 * @param {string} original
 * @param {string} edited With line feeds only.
 */
export function withLineEnds(original, edited) {
  if (!original.includes("\r")) return edited;
  const [before, after] = [original.split(/\r\n?|\n/), edited.split("\n")];
  const ends = original.match(/\r\n?|\n/g) ?? [];
  const [head, tail] = commonEnds(before, after);
  const endOfLine = new Map(before.map((line, i) => [line, ends[i]]));
  const usual = mostFrequent(ends);
  const endOf = (/** @type {number} */ i) => {
    if (i >= after.length - tail) return ends[i + before.length - after.length];
    return i < head || before.length === after.length ? ends[i] : endOfLine.get(after[i]);
  };
  return after.map((line, i) => i === after.length - 1 ? line : line + (endOf(i) ?? usual)).join("");
}

/**
 * Gives edited JSON the white space of the original. It changes nothing else.
 * @param {string} original Valid JSON on one line.
 * @param {string} edited Valid JSON.
 */
export function withSpacing(original, edited) {
  const [before, after] = [tokensOf(original), tokensOf(edited).map(([token]) => token)];
  const [head, tail] = commonEnds(before.map(([token]) => token), after);
  const endOf = (/** @type {number} */ i) => before[i].index + before[i][0].length;
  const spaceAfter = (/** @type {number} */ i) => original.slice(endOf(i), before[i + 1]?.index);
  const usualAfter = (/** @type {string} */ mark) => {
    const i = before.findIndex(([token]) => token === mark);
    return i < 0 ? undefined : spaceAfter(i);
  };
  const [colon, comma] = [usualAfter(":"), usualAfter(",")];
  const usual = new Map([[":", colon ?? comma], [",", comma ?? colon]]);
  const spaced = after.map((token, i) => {
    if (i === after.length - 1) return token + spaceAfter(before.length - 1);
    if (i >= after.length - tail) return token + spaceAfter(i + before.length - after.length);
    const isKept = i < head - 1 || before.length === after.length && isLike(before, after, i);
    return token + (isKept ? spaceAfter(i) : usual.get(token) ?? "");
  });
  return original.slice(0, before[0].index) + spaced.join("");
}

/**
 * Reports whether two lists of tokens have the same punctuation on both sides of a gap.
 * @param {RegExpExecArray[]} before
 * @param {string[]} after
 * @param {number} i The index of the token before the gap.
 */
function isLike(before, after, i) {
  const punctuation = (/** @type {string} */ token) => "{}[],:".includes(token) && token;
  return [i, i + 1].every((j) => punctuation(before[j][0]) === punctuation(after[j]));
}

/**
 * Returns how many items are equal at the start of two lists, and how many of the others at their end.
 * @param {string[]} a
 * @param {string[]} b
 */
function commonEnds(a, b) {
  const length = Math.min(a.length, b.length);
  let [head, tail] = [0, 0];
  while (head < length && a[head] === b[head]) head++;
  while (head + tail < length && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  return [head, tail];
}

/** @param {string[]} ends */
function mostFrequent(ends) {
  const uses = (/** @type {string} */ end) => ends.filter((other) => other === end).length;
  return ["\r\n", "\n", "\r"].sort((a, b) => uses(b) - uses(a))[0];
}
