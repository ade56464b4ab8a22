// What is typed, and when. All of it follows from a few numbers, so each process knows when every key is due.

import { createHash } from "node:crypto";
import process from "node:process";

const MIN_PAUSE_MS = 100, MAX_PAUSE_MS = 300, PARAGRAPH_BYTES = 150;
const SENTENCES = ["book the room for Monday ", "send our offer to the client ", "ask who has the key "];
const WORDS = ("the a of to and in for with we they will has was not about after before team client offer budget " +
  "meeting release schedule review design contract invoice question answer report agreed discussed postponed sent " +
  "needs expects next last first week month quarter Monday Friday office supplier price delivery test plan").split(" ");

export const KEYS_PER_SECOND = 2000 / (MIN_PAUSE_MS + MAX_PAUSE_MS);

/** Returns milliseconds on a clock that all processes of the machine share. */
export const now = () => Number(process.hrtime.bigint()) / 1e6;

/** @type {(seed: string, length: number) => Buffer} */
const randomBytes = (seed, length) => createHash("shake128", { outputLength: length }).update(seed).digest();

/** @typedef {{seed: string, typists: number, kB: number, keys: number}} Shape */

/** Script is the typing in one document. Each typist has a line, and those lines are spread evenly over the text. */
export class Script {
  /** @type {string[]} */
  #lines;

  /** @param {Shape} shape */
  constructor({ seed, typists, kB, keys }) {
    this.#lines = Array.from({ length: Math.round(1000 * kB / PARAGRAPH_BYTES) }, (_, i) => paragraph(i));
    if (typists > this.#lines.length) throw new RangeError(`${kB} kB have too few lines for ${typists} typists`);
    const spacing = this.#lines.length / typists;
    this.typists = Array.from({ length: typists }, (_, i) => {
      const line = Math.floor((i + 0.5) * spacing);
      let time = 0;
      const times = [...randomBytes(`${seed} ${i}`, keys)].map((byte) => {
        return time += MIN_PAUSE_MS + (MAX_PAUSE_MS - MIN_PAUSE_MS) * byte / 255;
      });
      const offset = this.#lines.slice(0, line + 1).join("\n").length;
      return { line, offset, keys: "".padEnd(keys, SENTENCES[i % SENTENCES.length]), times };
    });
    this.initial = this.#textAfter(this.typists.map(() => 0));
    this.final = this.#textAfter(this.typists.map(() => keys));
    this.durationMs = Math.max(...this.typists.map(({ times }) => times.at(-1)));
  }

  /**
   * Returns how many keys of each typist a text has.
   * @param {string} text
   */
  progress(text) {
    let numBefore = 0;
    return this.typists.map(({ offset }) => {
      const start = offset + numBefore, end = text.indexOf("\n", start);
      const count = Math.max((end < 0 ? text.length : end) - start, 0);
      numBefore += count;
      return count;
    });
  }

  /**
   * Describes the first wrong line of a text, if it has one. The text may lack the last keys of some typists.
   * @param {string} text
   */
  mistakeIn(text) {
    const lines = text.split("\n"), expected = this.#textAfter(this.progress(text)).split("\n");
    for (let i = 0; i < Math.max(lines.length, expected.length); i++) {
      if (lines[i] !== expected[i]) return `line ${i + 1} is "${lines[i] ?? ""}" instead of "${expected[i] ?? ""}"`;
    }
    return undefined;
  }

  /**
   * Returns the index at which a typist continues.
   * @param {number[]} progress
   * @param {number} typist
   */
  caret(progress, typist) {
    return progress.slice(0, typist + 1).reduce((sum, count) => sum + count, this.typists[typist].offset);
  }

  /** @param {number[]} counts */
  #textAfter(counts) {
    const lines = [...this.#lines];
    this.typists.forEach(({ line, keys }, i) => lines[line] += keys.slice(0, counts[i]));
    return lines.join("\n");
  }
}

/** @param {number} number */
function paragraph(number) {
  const words = [...randomBytes(`paragraph ${number}`, PARAGRAPH_BYTES / 2)].map((byte) => WORDS[byte % WORDS.length]);
  return `${`Item ${number + 1}: ${words.join(" ")}`.slice(0, PARAGRAPH_BYTES - 3)}. `;
}
