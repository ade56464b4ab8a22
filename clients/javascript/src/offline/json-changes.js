// Finds the places at which a write changes a JSON document, for a plugin's check. The results are those of package
// jsonchanges in Go, whose testdata/vectors.jsonl tests both.
//
// JSON.parse would not do. A check gets offsets in bytes, numbers are compared exactly, and strings need not be UTF-8.
// So every text here has one character for each byte.

import { toPointer } from "./editing/pointer.js";
import { isEqual, toKey } from "./wire.js";

/** @import { Bytes } from "./wire.js" */

/**
 * Value is a part of a document. An object has `members`, and an array has `elements`.
 * @typedef {{offset: number, text: string, members?: Member[], elements?: Value[]}} Value
 */
/** @typedef {{name: string, text: string, value: Value}} Member Its text reaches from its name to its end. */
/** @typedef {{pointer: string, before?: Value, after?: Value}} Field */

const MAX_FIELDS = 256, MAX_POINTER_BYTES = 1024, MAX_DEPTH = 100;
const BYTE_ORDER_MARK = "\xef\xbb\xbf";
const SPACE = /[ \n\t\r]*/y, UNESCAPED = /[ !#-[\]-\xff]*/y, ESCAPE = /\\(?:["\\/bfnrt]|u[\da-fA-F]{4})/y;
const NUMBER_OR_LITERAL = /true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y;

/**
 * Compares two values. `members` has those of the top-level objects, or none if they cannot all be listed. `repeated`
 * is a name that a new or changed object has twice.
 * @param {Bytes} before
 * @param {Bytes} after
 * @returns {{changes: Field[], members: Field[], repeated?: string}}
 */
export function findChanges(before, after) {
  const old = parse(before), changed = parse(after), comparison = new Comparison();
  const whole = { pointer: "", before: old?.root, after: changed?.root };
  if (old?.isJSON && changed?.isJSON) comparison.compare(whole, MAX_FIELDS);
  else if (!isEqual(before, after)) comparison.changes.push(whole);
  for (const change of comparison.changes) comparison.noteRepeatWithin(change.after);
  return { changes: comparison.changes, members: topMembers(whole), repeated: comparison.repeated };
}

/**
 * The root is the whole text, unless that is JSON.
 * @param {Bytes} bytes
 * @returns {{root: Value, isJSON: boolean} | undefined}
 */
function parse(bytes) {
  if (!bytes) return undefined;
  const text = toKey(bytes);
  try {
    return { root: new Parser(text).document(), isJSON: true };
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    return { root: { offset: 0, text }, isJSON: false };
  }
}

/** Parser reads one text. Its methods throw a SyntaxError if that is not JSON. */
class Parser {
  #text;
  #at;

  /** @param {string} text */
  constructor(text) {
    this.#text = text;
    this.#at = text.startsWith(BYTE_ORDER_MARK) ? BYTE_ORDER_MARK.length : 0;
  }

  document() {
    const root = this.#value(0);
    this.#skip(SPACE);
    if (this.#at < this.#text.length) throw new SyntaxError();
    return root;
  }

  /**
   * @param {number} depth
   * @returns {Value}
   */
  #value(depth) {
    this.#skip(SPACE);
    const offset = this.#at, first = this.#text[offset];
    let members, elements;
    if (first === "{") members = this.#list("}", depth, () => this.#member(depth + 1));
    else if (first === "[") elements = this.#list("]", depth, () => this.#value(depth + 1));
    else if (first === '"') this.#string();
    else this.#skip(NUMBER_OR_LITERAL);
    return { offset, text: this.#text.slice(offset, this.#at), members, elements };
  }

  /**
   * @template T
   * @param {string} closing
   * @param {number} depth
   * @param {() => T} readItem
   */
  #list(closing, depth, readItem) {
    if (depth === MAX_DEPTH) throw new SyntaxError();
    this.#at++;
    if (this.#takes(closing)) return [];
    const items = [readItem()];
    while (this.#takes(",")) items.push(readItem());
    if (!this.#takes(closing)) throw new SyntaxError();
    return items;
  }

  /**
   * @param {number} depth
   * @returns {Member}
   */
  #member(depth) {
    this.#skip(SPACE);
    const start = this.#at;
    this.#string();
    const name = unquote(this.#text.slice(start, this.#at));
    if (!this.#takes(":")) throw new SyntaxError();
    const value = this.#value(depth);
    return { name, text: this.#text.slice(start, this.#at), value };
  }

  #string() {
    if (!this.#takes('"')) throw new SyntaxError();
    for (this.#skip(UNESCAPED); this.#text[this.#at] !== '"'; this.#skip(UNESCAPED)) this.#skip(ESCAPE);
    this.#at++;
  }

  /** @param {string} character It may follow white space. */
  #takes(character) {
    this.#skip(SPACE);
    if (this.#text[this.#at] !== character) return false;
    this.#at++;
    return true;
  }

  /** @param {RegExp} pattern */
  #skip(pattern) {
    pattern.lastIndex = this.#at;
    if (!pattern.test(this.#text)) throw new SyntaxError();
    this.#at = pattern.lastIndex;
  }
}

/**
 * Comparison collects changes. Its methods get the limit that the length of the list should keep to, and report whether
 * their changes have fitted. If not, the caller replaces them by one change of the container.
 */
class Comparison {
  /** @type {Field[]} */
  changes = [];
  /** @type {string | undefined} */
  repeated;

  /**
   * Adds the changes at and below a place. It may exceed the limit by one change, which the caller must check.
   * @param {Field} place
   * @param {number} limit
   * @returns {boolean}
   */
  compare(place, limit) {
    const first = this.changes.length;
    if (isIdentical(place) || this.#compareWithin(place, Math.max(limit, first))) return true;
    if (place.pointer.length > MAX_POINTER_BYTES) return false;
    this.changes.splice(first, Infinity, place);
    return true;
  }

  /**
   * @param {Field} place
   * @param {number} limit
   */
  #compareWithin({ pointer, before, after }, limit) {
    if (!before || !after) return false; // an added or removed value is one change
    if (before.members && after.members) return this.#compareMembers(pointer, before.members, after.members, limit);
    const [old, changed] = [before.elements, after.elements];
    if (!old || !changed) return isSameScalar(before.text, after.text);
    for (let i = 0; i < Math.max(old.length, changed.length); i++) {
      const fits = this.compare({ pointer: `${pointer}/${i}`, before: old[i], after: changed[i] }, limit);
      if (!fits || this.changes.length > limit) return false;
    }
    return true;
  }

  /**
   * @param {string} pointer
   * @param {Member[]} before
   * @param {Member[]} after
   * @param {number} limit
   */
  #compareMembers(pointer, before, after, limit) {
    this.#noteRepeatAmong(after);
    const fields = pair(pointer, touched(before, after), before, after).filter((field) => !isIdentical(field));
    return fields.every((field, i) => {
      // Each later member keeps room for one change. Otherwise 256 changes in /lines and one of /total would become
      // a change of the whole document.
      const reserved = fields.length - 1 - i;
      return this.compare(field, limit - reserved) && this.changes.length <= limit;
    });
  }

  /** @param {Value | undefined} value */
  noteRepeatWithin(value) {
    for (const element of value?.elements ?? []) this.noteRepeatWithin(element);
    for (const member of value?.members ?? []) this.noteRepeatWithin(member.value);
    if (value?.members) this.#noteRepeatAmong(value.members);
  }

  /** @param {Member[]} members */
  #noteRepeatAmong(members) {
    this.repeated ??= members.map(({ name }) => name).sort().find((name, i, names) => name === names[i + 1]);
  }
}

/** @param {Field} field */
function isIdentical({ before, after }) {
  return before?.text === after?.text;
}

/**
 * Returns the members of two objects, without the identical ones at their start and end.
 * @type {(before: Member[], after: Member[]) => Member[]}
 */
function touched(before, after) {
  const common = Math.min(before.length, after.length);
  let start = 0, end = 0;
  while (start < common && before[start].text === after[start].text) start++;
  while (start + end < common && before.at(-1 - end)?.text === after.at(-1 - end)?.text) end++;
  return [before, after].flatMap((members) => members.slice(start, members.length - end));
}

/**
 * Returns one field for each wanted name. Of several members with that name, the last counts.
 * @type {(pointer: string, wanted: Member[], before: Member[], after: Member[]) => Field[]}
 */
function pair(pointer, wanted, before, after) {
  const [old, changed] = [before, after].map((members) => new Map(members.map(({ name, value }) => [name, value])));
  return Array.from(new Set(wanted.map(({ name }) => name)), (name) => ({
    pointer: pointer + toPointer([name]), before: old.get(name), after: changed.get(name),
  }));
}

/** @param {Field} whole */
function topMembers(whole) {
  const [before, after] = [whole.before, whole.after].map((root) => root ? root.members : []);
  if (!before || !after || Math.max(before.length, after.length) > MAX_FIELDS) return [];
  const fields = pair("", [...before, ...after], before, after);
  const fits = fields.length <= MAX_FIELDS && fields.every(({ pointer }) => pointer.length <= MAX_POINTER_BYTES);
  return fits ? fields : [];
}

/** @type {(a: string, b: string) => boolean} */
function isSameScalar(a, b) {
  if (a[0] === '"' && b[0] === '"') return unquote(a) === unquote(b);
  return [a, b].every((text) => /^[-\d]/.test(text)) && decimalOf(a) === decimalOf(b);
}

/**
 * Returns a number as its significant digits and a power of ten.
 * @param {string} number
 */
function decimalOf(number) {
  const [, sign, whole, fraction = "", power = "0"] = /^(-?)(\d+)(?:\.(\d+))?(?:e(.*))?/i.exec(number) ?? [];
  const padded = (whole + fraction).replace(/^0+/, ""), digits = /^\d*[1-9]/.exec(padded)?.[0];
  if (!digits) return "0";
  const exponent = Number(power), fits32Bits = (exponent | 0) === exponent;
  if (!fits32Bits) return `=${number}`; // it equals only its own spelling
  return `${sign}${digits}e${exponent + padded.length - digits.length - fraction.length}`;
}

/**
 * Returns the bytes of a valid string. Half of a surrogate pair gets the three bytes of its code point.
 * @param {string} quoted
 */
function unquote(quoted) {
  return quoted.slice(1, -1).replace(/\\ud[89ab]..\\ud[c-f]..|\\u....|\\./gi, (escape) => {
    const character = JSON.parse(`"${escape}"`), code = character.codePointAt(0);
    if (code < 0xd800 || code > 0xdfff) return toKey(character);
    return String.fromCharCode(0xe0 | code >> 12, 0x80 | code >> 6 & 0x3f, 0x80 | code & 0x3f);
  });
}
