// Aligns several versions of a text with one reference, line by line, and marks what each has changed.

/**
 * @typedef {object} Cell One line of one version.
 * @property {"same" | "added" | "removed" | "changed"} kind
 * @property {string} text
 * @property {string} [was] For a changed line, the line of the reference.
 */
/** @typedef {(Cell | undefined)[]} Row */

/** Bounds the time and memory of one comparison. Beyond it, lines are compared by position. */
const MAX_TABLE_CELLS = 2_000_000;
const JSON_FIELD = /^\s*"(?:[^"\\]|\\.)*":/;

/**
 * Returns rows with one cell for each version. A version without lines gets no cells.
 * @param {string[]} reference
 * @param {(string[] | undefined)[]} versions
 * @param {boolean} isJSON Match lines by their field names, and ignore trailing commas.
 * @returns {Row[]}
 */
export function align(reference, versions, isJSON) {
  const edits = versions.map((lines) => lines && editsOf(reference, lines, isJSON));
  const rows = [];
  for (let i = 0; i <= reference.length; i++) {
    const height = Math.max(...edits.map((edit) => edit?.inserted[i]?.length ?? 0));
    for (let k = 0; k < height; k++) rows.push(edits.map((edit) => edit?.inserted[i]?.[k]));
    if (i < reference.length) rows.push(edits.map((edit) => edit?.cells[i]));
  }
  return rows;
}

/**
 * Returns what became of each line of the reference, and the lines that were inserted before it.
 * @param {string[]} reference
 * @param {string[]} lines
 * @param {boolean} isJSON
 */
function editsOf(reference, lines, isJSON) {
  const bare = (/** @type {string} */ line) => isJSON ? line.replace(/,$/, "") : line;
  const identity = (/** @type {string} */ line) => isJSON && JSON_FIELD.exec(line)?.[0] || bare(line);
  /** @type {Cell[]} */
  const cells = reference.map((text) => ({ kind: "removed", text }));
  /** @type {Cell[][]} */
  const inserted = [];
  let [i, j] = [0, 0];
  const pairNext = () => {
    const [was, text] = [reference[i], lines[j++]];
    cells[i++] = { kind: bare(was) === bare(text) ? "same" : "changed", text, was };
  };
  const matches = commonSubsequence(reference.map(identity), lines.map(identity));
  for (const [nextI, nextJ] of [...matches, [reference.length, lines.length]]) {
    while (i < nextI && j < nextJ && !(isJSON && isOtherField(reference[i], lines[j]))) pairNext();
    inserted[nextI] = lines.slice(j, nextJ).map((text) => ({ kind: "added", text }));
    [i, j] = [nextI, nextJ];
    if (i < reference.length) pairNext();
  }
  return { cells, inserted };
}

/**
 * @param {string} a
 * @param {string} b
 */
function isOtherField(a, b) {
  return JSON_FIELD.exec(a)?.[0] !== JSON_FIELD.exec(b)?.[0];
}

/**
 * Splits a changed line into runs of words, and says which are new.
 * @param {string} was
 * @param {string} text
 */
export function changedWords(was, text) {
  const [before, after] = [was, text].map((line) => line.match(/[\p{L}\p{N}]+|./gsu) ?? []);
  const kept = new Set(commonSubsequence(before, after).map(([, j]) => j));
  /** @type {{text: string, isNew: boolean}[]} */
  const runs = [];
  after.forEach((word, j) => {
    const [last, isNew] = [runs.at(-1), !kept.has(j)];
    if (last?.isNew === isNew) last.text += word;
    else runs.push({ text: word, isNew });
  });
  return runs;
}

/**
 * Returns the pairs of indexes of a longest common subsequence.
 * @param {string[]} a
 * @param {string[]} b
 */
function commonSubsequence(a, b) {
  const shorter = Math.min(a.length, b.length);
  let [head, tail] = [0, 0];
  while (head < shorter && a[head] === b[head]) head++;
  while (head + tail < shorter && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  const middle = matchByTable(a.slice(head, a.length - tail), b.slice(head, b.length - tail));
  return [
    ...Array.from({ length: head }, (_, k) => [k, k]),
    ...middle.map(([i, j]) => [head + i, head + j]),
    ...Array.from({ length: tail }, (_, k) => [a.length - tail + k, b.length - tail + k]),
  ];
}

/**
 * Uses dynamic programming: longest[i][j] is the length of the result for the suffixes at i and j.
 * @param {string[]} a
 * @param {string[]} b
 */
function matchByTable(a, b) {
  if (a.length * b.length > MAX_TABLE_CELLS) return [];
  const longest = Array.from({ length: a.length + 1 }, () => new Uint16Array(b.length + 1));
  for (let i = a.length - 1; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      longest[i][j] = a[i] === b[j] ? longest[i + 1][j + 1] + 1 : Math.max(longest[i + 1][j], longest[i][j + 1]);
    }
  }
  const pairs = [];
  for (let i = 0, j = 0; i < a.length && j < b.length;) {
    if (a[i] === b[j]) pairs.push([i++, j++]);
    else if (longest[i + 1][j] >= longest[i][j + 1]) i++;
    else j++;
  }
  return pairs;
}
