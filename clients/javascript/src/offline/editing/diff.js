// Finds what has changed in a text whose characters have no IDs.
//
// The diff keeps the longest common run, and repeats on both sides of it, as Ratcliff and Obershelp's does. A shortest
// edit script would find the letters of one's own word scattered over somebody else's new sentence.

/** @import { Splice } from "./splices.js" */
/** @typedef {{inOld: number, inNew: number, length: number}} Run */

/** A diff searches this many characters. After that, each remaining stretch counts as replaced. */
const MAX_WORK = 1 << 20;
/** Shorter runs between two replacements are chance, like the "a" in "cat" and "table". */
const MIN_RUN = 3;
const BLOCK_SIZES = [32, 4, 1], MAX_CANDIDATES = 8, MAX_PASSES = 16;
/** A long common run is compared this many characters at a time, which is much faster than one by one. */
const CHUNK_SIZE = 256;

/**
 * Returns the one splice that turns a text into another.
 * @param {string} old
 * @param {string} text
 * @param {number} [caret] Where an edit has left it. It tells which "l" of "hello" was typed.
 * @param {number} [selected] Where the selection began before that edit.
 * @returns {Splice}
 */
export function spliceBetween(old, text, caret, selected = old.length) {
  const shorter = Math.min(old.length, text.length);
  const maxSuffix = caret === undefined ? shorter - sameAfter(old, 0, text, 0) : text.length - caret;
  const sameEnd = sameBefore(old, old.length, text, text.length);
  let suffix = Math.min(sameEnd, maxSuffix);
  let from = Math.min(sameAfter(old, 0, text, 0), shorter - suffix);
  // A revised copy is pasted over a text. The unchanged words at its ends would come twice if somebody else did the
  // same. Only whole words are left out, or "Monday" and "Sunday" in place of "Friday" would merge as "MonSunday".
  while (from > selected && /\S/.test(old[from - 1])) from--;
  const unchanged = Math.min(sameEnd, shorter - from);
  const firstSpace = old.slice(old.length - unchanged, old.length - suffix).search(/\s/);
  if (firstSpace >= 0) suffix = unchanged - firstSpace;
  if (splitsPair(old, from)) from--;
  if (splitsPair(old, old.length - suffix)) suffix--;
  return { from, to: old.length - suffix, text: text.slice(from, text.length - suffix) };
}

/**
 * @param {string} old
 * @param {string} text
 * @returns {Splice[]}
 */
export function diff(old, text) {
  /** @type {Splice[]} */
  const splices = [];
  const stack = [{ from: 0, to: old.length, text }];
  for (let work = 0, stretch; (stretch = stack.pop());) {
    const inner = spliceBetween(old.slice(stretch.from, stretch.to), stretch.text);
    const from = stretch.from + inner.from, to = stretch.from + inner.to, added = inner.text;
    const run = work < MAX_WORK && longestRun(old.slice(from, to), added);
    work += to - from + added.length;
    if (run) {
      stack.push({ from: from + run.inOld + run.length, to, text: added.slice(run.inNew + run.length) });
      stack.push({ from, to: from + run.inOld, text: added.slice(0, run.inNew) });
    } else if (from < to || added) {
      splices.push(slide(old, { from, to, text: added }, splices.at(-1)?.to ?? 0));
    }
  }
  return splices;
}

/**
 * Moves an ambiguous insertion or removal back to where it starts with a line break, or else a space.
 * If "\nb" becomes "\nbuy\nb", a line was added above, and a caret behind the "b" belongs in the second line.
 * @param {string} old
 * @param {Splice} splice
 * @param {number} limit
 * @returns {Splice}
 */
function slide(old, splice, limit) {
  const { from, to, text } = splice;
  const isReplacement = from < to && text !== "";
  if (isReplacement) return splice;
  const moved = text || old.slice(from, to);
  const room = Math.min(sameBefore(old, from, moved, moved.length), from - limit);
  const stretch = old.slice(from - room, from) + moved;
  const start = ["\n", " "].map((mark) => stretch.lastIndexOf(mark, room)).find((found) => found >= 0) ?? room;
  const shift = room - start;
  return { from: from - shift, to: to - shift, text: stretch.slice(start, start + text.length) };
}

/**
 * @param {string} old
 * @param {string} text
 */
function longestRun(old, text) {
  if (!old || !text) return undefined;
  for (const size of BLOCK_SIZES) {
    const run = longestRunWithBlock(old, text, size);
    if (run.length >= Math.min(MIN_RUN, old.length, text.length)) return run;
  }
  return undefined;
}

/**
 * Cuts the old text into blocks, looks for them in the new one, and extends each match in both directions.
 * @param {string} old
 * @param {string} text
 * @param {number} size
 */
function longestRunWithBlock(old, text, size) {
  /** @type {Map<string, number[]>} */
  const blocks = new Map();
  for (let i = 0; i + size <= old.length; i += size) {
    const block = old.slice(i, i + size), starts = blocks.get(block) ?? [];
    if (starts.length < MAX_CANDIDATES) blocks.set(block, [...starts, i]);
  }
  /** @type {Map<number, number>} Where the last run has ended, for each offset between the texts. */
  const ends = new Map();
  let best = { inOld: 0, inNew: 0, length: 0 };
  // In "aaaa…", every offset has a long run.
  for (let j = 0, work = 0; j + size <= text.length && work < MAX_PASSES * text.length; j++) {
    for (const i of blocks.get(text.slice(j, j + size)) ?? []) {
      if (j < (ends.get(j - i) ?? 0)) continue;
      const run = runAround(old, i, text, j);
      ends.set(j - i, run.inNew + run.length);
      work += run.length;
      if (run.length > best.length) best = run;
    }
  }
  return best;
}

/** @type {(old: string, i: number, text: string, j: number) => Run} */
function runAround(old, i, text, j) {
  let before = sameBefore(old, i, text, j), after = sameAfter(old, i, text, j);
  if (splitsPair(old, i - before)) before--;
  if (splitsPair(old, i + after)) after--;
  return { inOld: i - before, inNew: j - before, length: before + after };
}

/** @type {(a: string, i: number, b: string, j: number) => number} */
function sameAfter(a, i, b, j) {
  const most = Math.min(a.length - i, b.length - j);
  let count = 0;
  while (count < most && a.charCodeAt(i + count) === b.charCodeAt(j + count)) {
    const isLongRun = count > 0 && count % CHUNK_SIZE === 0;
    count += isLongRun && hasSameChunk(a, i + count, b, j + count) ? CHUNK_SIZE : 1;
  }
  return Math.min(count, most);
}

/** @type {(a: string, i: number, b: string, j: number) => number} */
function sameBefore(a, i, b, j) {
  const most = Math.min(i, j);
  let count = 0;
  while (count < most && a.charCodeAt(i - count - 1) === b.charCodeAt(j - count - 1)) {
    const end = count + CHUNK_SIZE, isLongRun = count > 0 && count % CHUNK_SIZE === 0 && end <= most;
    count += isLongRun && hasSameChunk(a, i - end, b, j - end) ? CHUNK_SIZE : 1;
  }
  return count;
}

/** @type {(a: string, i: number, b: string, j: number) => boolean} */
function hasSameChunk(a, i, b, j) {
  return a.slice(i, i + CHUNK_SIZE) === b.slice(j, j + CHUNK_SIZE);
}

/**
 * Reports whether a position is between the two halves of a surrogate pair.
 * @param {string} text
 * @param {number} position
 */
function splitsPair(text, position) {
  return (text.codePointAt(position - 1) ?? 0) > 0xffff;
}
