// Finds the characters of a typed text in a later version: by their IDs, and by a diff where they are anonymous. Two
// people's insertions at one place may have changed their order, so this is more than a list of splices can say.

import { diff } from "./diff.js";
import { indexOfCounter, isAnonymous } from "./runs.js";

/** @import { Run, TypedSplice, TypedText } from "./runs.js" */
/** @import { Splice } from "./splices.js" */
/** @typedef {{inOld: number, inNew: number, length: number}} Match */
/** @typedef {{run: Run, start: number, end: number}} PlacedRun */

/** @type {Match} */
const START = { inOld: 0, inNew: 0, length: 0 };

/** Matching has what two versions of a text have in common. */
export class Matching {
  #old;
  #now;
  #runs;
  /** @type {Match[]} In the order of the old text. */
  #matches;

  /**
   * @param {TypedText} old
   * @param {TypedText} now
   */
  constructor(old, now) {
    const oldRuns = place(old);
    this.#old = old.text;
    this.#now = now.text;
    this.#runs = place(now);
    this.#matches = matchIDs(oldRuns, this.#runs);
    const guessed = [START, ...this.#matches].flatMap((left, i) => this.#matchGap(oldRuns, left, this.#matches[i]));
    this.#matches = [...this.#matches, ...guessed].sort((a, b) => a.inOld - b.inOld);
  }

  /**
   * Returns where a caret is in the new text. Like an insertion, it stays behind its left character, and behind what
   * that character's author has added to it.
   * @param {number} caret
   */
  follow(caret) {
    const left = this.#matches.filter(({ inOld }) => inOld < caret).at(-1) ?? START, offset = caret - left.inOld;
    if (offset < left.length) return left.inNew + offset;
    const from = left.inNew + left.length, to = this.#endOfGap(from);
    if (offset > left.length) return to; // its left character has been replaced
    const before = this.#runs.find(({ start, end }) => start < from && from <= end)?.run;
    if (!before || isAnonymous(before)) return from;
    const other = this.#runs.find(({ run, end }) => end > from && run.author !== before.author);
    return Math.min(other?.start ?? to, to);
  }

  /**
   * Returns the change from the old text to the new one. What has changed its order counts as removed and inserted.
   * @returns {Splice[]}
   */
  splices() {
    const splices = [];
    let from = 0, done = 0;
    for (const match of [...this.#matches, { inOld: this.#old.length, inNew: this.#now.length, length: 0 }]) {
      if (match.inOld < from || match.inNew < done) continue;
      const text = this.#now.slice(done, match.inNew);
      if (from < match.inOld || text) splices.push({ from, to: match.inOld, text });
      from = match.inOld + match.length;
      done = match.inNew + match.length;
    }
    return splices;
  }

  /**
   * Returns an edit of the old text as one of the new text. It removes nothing that only the new text has.
   * @param {TypedSplice[]} splices
   * @returns {TypedSplice[]}
   */
  carry(splices) {
    return splices.flatMap(({ from, to, run }) => {
      const removals = this.#matches.flatMap(({ inOld, inNew, length }) => {
        const start = Math.max(from - inOld, 0), end = Math.min(to - inOld, length);
        return start < end ? { from: inNew + start, to: inNew + end } : [];
      });
      const position = removals[0]?.from ?? this.follow(from);
      return [{ from: position, to: position, run }, ...removals];
    }).sort((a, b) => a.from - b.from || a.to - b.to);
  }

  /**
   * Returns where the next match begins in the new text.
   * @param {number} from
   */
  #endOfGap(from) {
    return this.#matches.reduce((end, { inNew }) => inNew >= from ? Math.min(end, inNew) : end, this.#now.length);
  }

  /**
   * Compares what follows a match in both texts, if some of that is anonymous.
   * @param {PlacedRun[]} oldRuns
   * @param {Match} left
   * @param {Match | undefined} next
   * @returns {Match[]}
   */
  #matchGap(oldRuns, left, next) {
    const oldStart = left.inOld + left.length, oldEnd = next?.inOld ?? this.#old.length;
    if (oldStart >= oldEnd) return [];
    const start = left.inNew + left.length, end = this.#endOfGap(start), matches = [];
    if (!hasAnonymous(oldRuns, oldStart, oldEnd) && !hasAnonymous(this.#runs, start, end)) return [];
    const old = this.#old.slice(oldStart, oldEnd), last = { from: old.length, to: old.length, text: "" };
    let done = 0, inNew = start;
    for (const { from, to, text } of [...diff(old, this.#now.slice(start, end)), last]) {
      if (done < from) matches.push({ inOld: oldStart + done, inNew, length: from - done });
      inNew += from - done + text.length;
      done = to;
    }
    return matches;
  }
}

/**
 * @param {TypedText} text
 * @returns {PlacedRun[]}
 */
function place({ runs }) {
  let end = 0;
  return runs.map((run) => {
    end += run.text.length;
    return { run, start: end - run.text.length, end };
  });
}

/** @type {(runs: PlacedRun[], from: number, to: number) => boolean} */
function hasAnonymous(runs, from, to) {
  return runs.some(({ run, start, end }) => start < to && from < end && isAnonymous(run));
}

/** @type {(old: PlacedRun[], now: PlacedRun[]) => Match[]} */
function matchIDs(old, now) {
  const matches = [];
  for (const { run: a, start: inOld } of old) {
    for (const { run: b, start: inNew } of now) {
      const first = Math.max(a.first, b.first), end = Math.min(a.first + a.length, b.first + b.length);
      if (first >= end || a.author !== b.author) continue;
      const inA = indexOfCounter(a, first), inB = indexOfCounter(b, first);
      const text = a.text.slice(inA, indexOfCounter(a, end));
      const isSameText = text !== "" && b.text.startsWith(text, inB);
      if (isSameText) matches.push({ inOld: inOld + inA, inNew: inNew + inB, length: text.length });
    }
  }
  return matches.sort((a, b) => a.inOld - b.inOld);
}
