// Reads JSON as text, because JSON.parse rounds numbers. Every text here is valid JSON without white space around it.

// A member's name, if any, and then a scalar or the bracket that opens a container.
const CHILD = /[\s,]*(?:"([^"\\]*(?:\\.[^"\\]*)*)"\s*:\s*)?("[^"\\]*(?:\\.[^"\\]*)*"|[[{]|[^\s,\]}]+)/y;
const UP_TO_BRACKET = /[^"[\]{}]*(?:"[^"\\]*(?:\\.[^"\\]*)*"[^"[\]{}]*)*/y;
const NUMBER = /^(-?)(\d+)\.?(\d*)(?:e([-+]?\d{1,9}))?$/i;

/** @param {string | undefined} text */
export const isContainer = (text) => text?.[0] === "{" || text?.[0] === "[";

/** @param {string} name */
export const escapeName = (name) => name.replaceAll("~", "~0").replaceAll("/", "~1");

/**
 * Returns an object's members by name, or an array's elements by index. Of a repeated name the last member counts, as
 * in json-merge.
 * @param {string | undefined} text
 * @returns {Map<string, string>}
 */
export function childrenOf(text) {
  return childrenLike(text, undefined);
}

/**
 * Is childrenOf with a guess of what some children are, because comparing is faster than scanning.
 * @param {string | undefined} text
 * @param {Map<string, string> | undefined} likely
 * @returns {Map<string, string>}
 */
export function childrenLike(text, likely) {
  const children = new Map();
  if (!isContainer(text)) return children;
  CHILD.lastIndex = 1;
  for (let match = CHILD.exec(text); match; match = CHILD.exec(text)) {
    const name = match[1] ?? String(children.size);
    let child = match[2];
    if (child === "{" || child === "[") {
      const start = CHILD.lastIndex - 1, guess = likely?.get(name);
      child = guess && text.startsWith(guess, start) ? guess : containerAt(text, start);
      CHILD.lastIndex += child.length - 1;
    }
    children.set(name.includes("\\") ? JSON.parse(`"${name}"`) : name, child);
  }
  return children;
}

/** @param {string} text an array @returns {string[]} */
export function elementsOf(text) {
  const hasOnlyLiterals = !/["[{]/.test(text.slice(1)); // numbers are short, so there can be very many
  return hasOnlyLiterals ? (text.match(/[^\s,[\]]+/g) ?? []) : [...childrenOf(text).values()];
}

/** @param {string} text @param {number} start */
function containerAt(text, start) {
  let at = start;
  for (let depth = 1; depth > 0; ) {
    UP_TO_BRACKET.lastIndex = at + 1;
    UP_TO_BRACKET.test(text);
    at = UP_TO_BRACKET.lastIndex;
    depth += text[at] === "{" || text[at] === "[" ? 1 : -1;
  }
  return text.slice(start, at + 1);
}

/**
 * Compares by meaning, as json-merge does. It does not recurse, because documents nest deeper than calls can.
 * @param {string | undefined} first
 * @param {string | undefined} second
 */
export function isEqual(first, second) {
  for (const pending = [[first, second]]; pending.length > 0; ) {
    const [a, b] = pending.pop();
    if (a === b) continue;
    if (a === undefined || b === undefined) return false;
    if (isContainer(a) && a[0] === b[0]) {
      const inA = childrenOf(a), inB = childrenOf(b);
      if (inA.size !== inB.size) return false;
      for (const [name, child] of inA) pending.push([child, inB.get(name)]);
    } else if (normalize(a) !== normalize(b)) {
      return false;
    }
  }
  return true;
}

/**
 * Gives all spellings of a scalar one text: 19.90 and 1.99e1 become 199e-1.
 * @param {string} text
 */
function normalize(text) {
  if (text[0] === '"') return JSON.stringify(JSON.parse(text));
  const number = NUMBER.exec(text);
  if (!number) return text;
  const [, sign, whole, fraction, exponent = 0] = number, digits = (whole + fraction).replace(/^0+/, "");
  let end = digits.length;
  while (digits[end - 1] === "0") end--;
  return end === 0 ? "0" : `${sign}${digits.slice(0, end)}e${Number(exponent) - fraction.length + digits.length - end}`;
}
