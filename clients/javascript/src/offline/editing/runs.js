// A string whose characters have IDs, so that json-merge can tell who has typed what. The IDs are stored as runs in a
// member beside the string; testdata/FORMATS.md defines them, and runs.h of json-merge explains them.
//
// The format counts bytes of UTF-8. All positions in this file's interface are indexes of the string.

/** @import { Splice } from "./splices.js" */
/**
 * @typedef {object} Run
 * @property {string} author It begins with a tilde if the text is anonymous.
 * @property {number} first The counter of its first byte.
 * @property {number} length In bytes.
 * @property {string} text
 * @property {string} [check] The hash of its text, once that is known.
 */
/** @typedef {{from: number, to: number, run?: Run}} TypedSplice */

const MAX_RUNS = 1024, COUNTER_LIMIT = 10_000_000, HASH_SEED = 0x811c9dc5;
const RUN = /^~?[0-9a-f]{8}\.(?:0|[1-9]\d{0,6})\.[1-9]\d{0,6}\.[0-9a-f]{8}$/;
const encoder = new TextEncoder(), decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/**
 * Reports whether a value has the form of runs.
 * @param {unknown} member
 * @returns {member is string}
 */
export function areRuns(member) {
  const runs = typeof member === "string" ? member.split(" ", MAX_RUNS + 1) : [];
  return runs.length > 0 && runs.length <= MAX_RUNS && runs.every((run) => RUN.test(run));
}

/** @param {Run} run */
export function isAnonymous({ author }) {
  return author.startsWith("~");
}

/** Typist gives IDs to what one field types. It never gives one twice. */
export class Typist {
  #author = "";
  #counter = COUNTER_LIMIT;

  /**
   * @param {Splice} splice
   * @returns {TypedSplice}
   */
  sign({ from, to, text }) {
    if (text === "") return { from, to };
    const { length } = encoder.encode(text);
    if (this.#counter + length >= COUNTER_LIMIT) {
      this.#author = toHex(crypto.getRandomValues(new Uint32Array(1))[0]);
      this.#counter = 0;
    }
    this.#counter += length;
    return { from, to, run: { author: this.#author, first: this.#counter - length, length, text } };
  }
}

/** TypedText is a string with its runs. It is immutable. */
export class TypedText {
  /** @param {Run[]} runs */
  constructor(runs, text = runs.map((run) => run.text).join("")) {
    this.runs = runs;
    this.text = text;
  }

  /**
   * Reads a string and its member. The text between the runs that fit at its two ends is anonymous.
   * @param {string} text
   * @param {string} [member]
   */
  static read(text, member = "") {
    const bytes = encoder.encode(text), listed = member.split(" ").filter(Boolean).map(parseRun);
    /** @type {Run[]} */
    const front = [];
    /** @type {Run[]} */
    const back = [];
    let rest = bytes, start = 0, end = text.length;
    for (let size; (size = sizeIfFitting(listed[front.length], rest, 0));) {
      const run = listed[front.length];
      front.push({ ...run, text: text.slice(start, start + size) });
      start += size;
      rest = rest.subarray(run.length);
    }
    const first = bytes.length - rest.length;
    for (const run of listed.slice(front.length).reverse()) {
      const size = sizeIfFitting(run, rest, rest.length - run.length);
      if (!size) break;
      back.unshift({ ...run, text: text.slice(end - size, end) });
      end -= size;
      rest = rest.subarray(0, -run.length);
    }
    if (rest.length === 0) return new TypedText([...front, ...back], text);
    const author = `~${toHex(hash(bytes, hash(encoder.encode(member))))}`;
    const anonymous = { author, first, length: rest.length, text: text.slice(start, end) };
    return new TypedText([...front, anonymous, ...back], text);
  }

  /** Whether there are more runs than a member may have. */
  get hasTooManyRuns() {
    return this.runs.length > MAX_RUNS;
  }

  /** Returns the member for the runs, unless the string needs none. */
  toMember() {
    const { runs } = this;
    for (const run of runs) run.check ??= toHex(hash(encoder.encode(run.text)));
    // A letter was typed into a string without runs, and removed again.
    const isAsWithoutMember = runs.length === 1 && runs[0].first === 0 && runs[0].author === `~${runs[0].check}`;
    if (runs.length === 0 || isAsWithoutMember) return undefined;
    return runs.map(({ author, first, length, check }) => `${author}.${first}.${length}.${check}`).join(" ");
  }

  /** @param {TypedSplice[]} splices */
  edit(splices) {
    /** @type {Run[]} */
    const result = [];
    let index = 0, start = 0; // of the next run
    /** @type {(from: number, to: number) => void} */
    const keep = (from, to) => {
      for (let run; start < to && (run = this.runs[index]); index++) {
        const end = start + run.text.length;
        if (from < end && from < to) appendRun(result, sliceRun(run, Math.max(from - start, 0), to - start));
        if (to < end) return;
        start = end;
      }
    };
    let done = 0;
    for (const { from, to, run } of splices) {
      keep(done, from);
      if (run) appendRun(result, run);
      done = to;
    }
    keep(done, this.text.length);
    return new TypedText(result);
  }
}

/**
 * Returns the index in a run's text of the byte with a counter.
 * @param {Run} run
 * @param {number} counter
 */
export function indexOfCounter({ first, length, text }, counter) {
  if (counter === first || length === text.length) return counter - first;
  if (counter === first + length) return text.length;
  return decoder.decode(encoder.encode(text).subarray(0, counter - first)).length;
}

/** @type {(run: Run, from: number, to: number) => Run} */
function sliceRun(run, from, to) {
  if (from === 0 && to >= run.text.length) return run;
  const text = run.text.slice(from, to), first = run.first + encoder.encode(run.text.slice(0, from)).length;
  return { author: run.author, first, length: encoder.encode(text).length, text };
}

/** @type {(runs: Run[], run: Run) => void} */
function appendRun(runs, run) {
  const last = runs.at(-1), continuesLast = last?.author === run.author && last.first + last.length === run.first;
  if (!continuesLast) return void runs.push(run);
  const { author, first, length, text } = last;
  runs[runs.length - 1] = { author, first, length: length + run.length, text: text + run.text };
}

/** @param {string} run */
function parseRun(run) {
  const [author, first, length, check] = run.split(".");
  return { author, first: Number(first), length: Number(length), check };
}

/**
 * Returns the length of a run's text in a string, if it is that of the bytes from an offset on. Otherwise it returns 0.
 * @param {ReturnType<typeof parseRun> | undefined} run
 * @param {Uint8Array} bytes
 * @param {number} start
 */
function sizeIfFitting(run, bytes, start) {
  if (!run || run.length > bytes.length || run.first + run.length >= COUNTER_LIMIT) return 0;
  const end = start + run.length, own = bytes.subarray(start, end);
  const splitsCharacter = bytes[start] >> 6 === 2 || bytes[end] >> 6 === 2;
  return !splitsCharacter && toHex(hash(own)) === run.check ? decoder.decode(own).length : 0;
}

/** @param {Uint8Array} bytes */
function hash(bytes, seed = HASH_SEED) {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  let result = seed;
  for (let i = 0; i < bytes.length;) {
    const size = bytes.length - i >= 4 ? 4 : 1;
    result = Math.imul(result ^ (size === 4 ? view.getUint32(i, true) : bytes[i]), 0x9e3779b1);
    result ^= result >>> 15;
    i += size;
  }
  return result;
}

/** @param {number} number */
function toHex(number) {
  return (number >>> 0).toString(16).padStart(8, "0");
}
