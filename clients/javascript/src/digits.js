// JSON.parse rounds 1895131128281567233, and reads 1.10 as 1.1. When a caller writes back a document that it has read,
// the numbers that it has not changed get their digits back. _digits.py in the Python client has the same rules.
//
// A number is unchanged if it equals the one that was read at its place. The elements of an array are matched by their
// contents. A long number keeps its digits at any other place too, as when a card is moved to another list.

import { Digits, isData, stringifyJSON, valueBytes, withoutByteOrderMark } from "./encoding.js";

/** @import { Value } from "./types.js" */
/** @typedef {{read: any, exact: any}} Part A part of the base, and the same with Digits in place of its numbers. */

const TOKEN = /\\.|"|-?\d[\d.eE+-]*/g;
/** With this many digits, a number is unlikely to equal another one by chance. */
const LONG = /(?:\d\.?){15}|e\+\d/;
/** Edited elements are compared with each other only up to this many pairs. */
const MAX_PAIRS = 1 << 16;

/**
 * Is valueBytes for an edit of a value that was read.
 * @param {Value} value
 * @param {Uint8Array | null | undefined} base
 */
export function editedBytes(value, base) {
  return valueBytes(base && !isData(value) ? withDigits(value, new TextDecoder().decode(base)) : value);
}

/**
 * Is JSON.stringify for an edit of a value that was read.
 * @param {unknown} value
 * @param {string | null} base The text of the value before this change.
 */
export function editedJSON(value, base) {
  const exact = withDigits(value, base ?? "");
  return exact === value ? JSON.stringify(value) : stringifyJSON(exact);
}

/**
 * Returns a value for stringifyJSON. It is the given one if parsing the base loses nothing.
 * @param {any} value
 * @param {string} text The base.
 */
export function withDigits(value, text) {
  const base = parseExactly(withoutByteOrderMark(text));
  return base ? new Matcher(base, value).restore(value, base) : value;
}

/**
 * @param {string} text
 * @returns {Part | undefined}
 */
function parseExactly(text) {
  if (!hasLossyNumber(text)) return undefined;
  let inString = false;
  const quoted = text.replace(TOKEN, (token) => {
    if (token === '"') inString = !inString;
    return inString || token === '"' ? token : `"${token}"`;
  });
  try {
    const read = JSON.parse(text);
    return { read, exact: markNumbers(read, JSON.parse(quoted)) };
  } catch {
    return undefined; // the caller replaces a value that is not JSON
  }
}

/**
 * Reports whether JSON has a number that would be written with other digits than it was read. Most has none.
 * @param {string} text
 */
function hasLossyNumber(text) {
  const next = /"|-?\d[\d.eE+-]*/g;
  for (let found; (found = next.exec(text));) {
    const [token] = found;
    if (token === '"') next.lastIndex = endOfString(text, next.lastIndex);
    else if (String(Number(token)) !== token) return true;
  }
  return false;
}

/**
 * Returns the position after the quotation mark that closes a string.
 * @param {string} text
 * @param {number} start
 */
function endOfString(text, start) {
  for (let quote = text.indexOf('"', start); quote >= 0; quote = text.indexOf('"', quote + 1)) {
    let numBackslashes = 0;
    while (text[quote - numBackslashes - 1] === "\\") numBackslashes++;
    if (numBackslashes % 2 === 0) return quote + 1;
  }
  return text.length;
}

/** @type {(read: any, quoted: any) => any} */
function markNumbers(read, quoted) {
  if (typeof read === "number") return new Digits(quoted);
  return mapMembers(read, (member, name) => markNumbers(member, quoted[name]));
}

/** Matcher finds the parts of a value in its base. */
class Matcher {
  #base;
  /** @type {Map<string, Part[]> | undefined} The parts with long numbers, by their texts as they were read. */
  #long;
  #edited;
  /** @type {Map<string, Part[]> | undefined} The same for the edited value. */
  #longEdited;

  /**
   * @param {Part} base
   * @param {any} edited
   */
  constructor(base, edited) {
    this.#base = base;
    this.#edited = edited;
  }

  /**
   * Reports whether the edit has more parts with these contents than the base. Ticking an item can make it look like
   * its neighbour, whose ID is read as the same number. Its contents then do not say which one it is.
   * @param {unknown} value
   */
  #isDuplicated(value) {
    const { length } = this.#equalTo(value);
    if (length === 0) return false;
    this.#longEdited ??= groupBy(longParts({ read: this.#edited, exact: this.#edited }), ({ read }) => textOf(read));
    return (this.#longEdited.get(textOf(value))?.length ?? 0) > length;
  }

  /**
   * @param {any} value
   * @param {Part | undefined} part What was read at its place.
   * @returns {any}
   */
  restore(value, part) {
    if (typeof value?.toJSON === "function" && !(value instanceof Date) && !isData(value)) value = value.toJSON();
    if (typeof value === "number") return value === part?.read ? part.exact : this.#movedNumber(value);
    if (!isContainer(value)) return value;
    const isUnchanged = part && textOf(value) === textOf(part.read);
    const members = partsOf(isUnchanged || this.#isDuplicated(value) ? part : soleOf(this.#equalTo(value)) ?? part);
    const partners = Array.isArray(value) ? this.#match(value, [...members.values()]) : members;
    return mapMembers(value, (member, name) => this.restore(member, partners.get(name)));
  }

  /** @param {number} number */
  #movedNumber(number) {
    const equal = this.#equalTo(number), part = soleOf(equal);
    if (part || equal.length === 0) return part?.exact ?? number;
    throw new TypeError(`several numbers of the document are read as ${number}, and nothing says which one this is: ` +
      "give it as a bigint, or edit the document's text");
  }

  /** @param {unknown} value */
  #equalTo(value) {
    const text = textOf(value);
    if (!LONG.test(text)) return [];
    this.#long ??= groupBy(longParts(this.#base), ({ read }) => textOf(read));
    return this.#long.get(text) ?? [];
  }

  /**
   * Returns the part from which each element of an array comes, by its index.
   * @param {any[]} items
   * @param {Part[]} parts
   */
  #match(items, parts) {
    /** @type {Map<string, Part | undefined>} */
    const partners = new Map();
    const groups = groupBy(parts, ({ read }) => textOf(read));
    for (const [text, indexes] of groupBy(Object.keys(items), (index) => textOf(items[Number(index)]))) {
      const here = groups.get(text), equal = here ?? this.#equalTo(items[Number(indexes[0])]);
      if (equal.length === 0) continue;
      if (indexes.length !== here?.length && this.#isDuplicated(items[Number(indexes[0])])) {
        const inPlace = indexes.filter((index) => here?.includes(parts[Number(index)]));
        for (const index of inPlace) partners.set(index, parts[Number(index)]);
        if (here && inPlace.length < here.length) for (const index of indexes) partners.set(index, undefined);
        continue;
      }
      // Two IDs are read as one number, and one of them was removed. Their order does not say which.
      const isInOrder = here?.length === indexes.length || !LONG.test(text), sole = soleOf(equal);
      indexes.forEach((index, i) => partners.set(index, isInOrder ? equal[i] : sole));
    }
    const used = new Set(partners.values()), left = parts.filter((part) => !used.has(part));
    const edited = Object.keys(items).filter((index) => !partners.has(index));
    edited.forEach((index, i) => {
      const closest = edited.length * left.length <= MAX_PAIRS ? closestTo(items[Number(index)], left) : undefined;
      partners.set(index, closest ?? (edited.length === left.length ? left[i] : undefined));
    });
    return partners;
  }
}

/**
 * Returns the part that has the most members in common with an element, unless there is a tie.
 * @param {any} item
 * @param {Part[]} parts
 */
function closestTo(item, parts) {
  const members = isContainer(item) ? Object.entries(item) : [];
  const scores = parts.map(({ read }) => members.filter(([name, member]) => read?.[name] === member).length);
  const best = scores.reduce((a, b) => Math.max(a, b), 1), at = scores.indexOf(best);
  return at === scores.lastIndexOf(best) ? parts[at] : undefined;
}

/**
 * Returns one of some parts, if they all have the same digits.
 * @param {Part[]} parts
 */
function soleOf(parts) {
  const areSame = parts.every((part, i) => i === 0 || textOf(part.exact) === textOf(parts[0].exact));
  return areSame ? parts[0] : undefined;
}

/** @type {(part: Part) => Part[]} */
function longParts(part) {
  return LONG.test(textOf(part.read)) ? [part, ...[...partsOf(part).values()].flatMap(longParts)] : [];
}

/** @type {(part: Part | undefined) => Map<string, Part>} */
function partsOf(part) {
  const members = isContainer(part?.read) ? Object.entries(part?.read) : [];
  return new Map(members.map(([name, read]) => [name, { read, exact: part?.exact[name] }]));
}

/** @type {(value: any, change: (member: any, name: string) => any) => any} */
function mapMembers(value, change) {
  if (Array.isArray(value)) return value.map((item, i) => change(item, String(i)));
  if (!isContainer(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, change(member, name)]));
}

/** @param {unknown} value */
function isContainer(value) {
  return Array.isArray(value) || Object.prototype.toString.call(value) === "[object Object]";
}

/** @param {unknown} value */
function textOf(value) {
  return JSON.stringify(value, (_, member) => typeof member === "bigint" ? `${member}n` : member) ?? "";
}

/** @type {<T>(items: T[], nameOf: (item: T) => string) => Map<string, T[]>} */
function groupBy(items, nameOf) {
  const groups = new Map();
  for (const item of items) {
    const name = nameOf(item);
    if (!groups.has(name)) groups.set(name, []);
    groups.get(name).push(item);
  }
  return groups;
}
