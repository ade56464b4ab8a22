// Encodes a rule's result so that numbers which it has not changed keep their digits, as in 19.90 or 9007199254740993.
//
// The result is compared with its sources, which are the values that the rule has read. A part that equals what a
// source parses to gets that source's text. Only the objects and arrays that differ are taken apart.
import { childrenLike, elementsOf, escapeName, isEqual } from "./json.js";

// INVALID marks the values that JSON lacks, which JSON.stringify would turn into null or {}.
const INVALID = "\uffffinvalid ";
// A double keeps 15 digits.
const LONG_NUMBER = /\d[\d.]{15}|\de\+/;
const LONG_INTEGER = /(?:^|[^.\d])\d{16}|\de\+/;
// It matches at least the numbers that JSON.stringify would spell differently.
const UNUSUAL_NUMBER = /\.\d*0\b|\.0{6}|-0\b|\d(?:e[-+]?\d+[\s,\]}]|[\d.]{15})/i;
const STRINGS_AND_NUMBERS = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/**
 * @param {unknown} result
 * @param {string[]} texts the sources; the first one that fits is used
 * @returns {string}
 */
export function encode(result, texts) {
  return new Encoder(texts).changed(result, texts.map((text) => new Source(text)), "");
}

/**
 * Encodes the value of a derived field. It looks at the inputs only for a long integer, which may be a copy of an ID.
 * @param {unknown} result
 * @param {string} inputs
 */
export function encodeDerived(result, inputs) {
  const plain = stringify(result);
  return new Encoder(LONG_INTEGER.test(plain) ? [inputs] : []).value(result, [], "", plain);
}

class Source {
  /** @param {string} text */
  constructor(text) {
    this.text = text;
  }

  get value() {
    return (this._value ??= JSON.parse(this.text));
  }

  // roundTrip is what a rule's result is encoded to if it leaves this value alone.
  get roundTrip() {
    return (this._roundTrip ??= stringify(this.value));
  }
}

class Encoder {
  /** @param {string[]} texts */
  constructor(texts) {
    this.texts = texts;
  }

  /**
   * Like value, for one that has probably changed. Comparing a whole object first would then double the work.
   * @param {unknown} value @param {Source[]} sources @param {string} pointer
   */
  changed(value, sources, pointer) {
    const editsObject = sources[0]?.text[0] === "{" && isObject(value);
    return editsObject ? this.object(value, sources, pointer) : this.value(value, sources, pointer);
  }

  /** @param {unknown} value @param {Source[]} sources @param {string} pointer @returns {string} */
  value(value, sources, pointer, plain = stringify(value)) {
    const same = sources.find((source) => source.text === plain || source.roundTrip === plain);
    if (same) return same.text;
    const invalid = describeInvalid(value);
    if (invalid) throw new Error(`the rule returned ${invalid}${pointer && ` at ${pointer}`}, which JSON cannot store`);
    const losesDigits = (s) => s.text[0] === plain[0] && s.text !== s.roundTrip && UNUSUAL_NUMBER.test(s.text);
    const needsParts = plain.includes(INVALID) || sources.some(losesDigits);
    if (needsParts && Array.isArray(value)) return this.array(value, sources, pointer);
    if (needsParts && isObject(value)) return this.object(value, sources, pointer);
    return LONG_NUMBER.test(plain) ? plain.replace(STRINGS_AND_NUMBERS, (token) => this.unrounded(token)) : plain;
  }

  /** @param {object} value @param {Source[]} sources @param {string} pointer */
  object(value, sources, pointer) {
    const names = Object.keys(value).filter((name) => value[name] !== undefined), members = [];
    // A member that the rule has left alone usually prints as its source has it, which then need not be scanned.
    const plains = new Map();
    for (const name of names) if (typeof value[name] === "object") plains.set(name, stringify(value[name]));
    const texts = sources.map(({ text }) => text).filter((text) => text[0] === "{");
    const objects = texts.map((text) => childrenLike(text, plains));
    for (const name of names) {
      const first = objects[0]?.get(name);
      if (isSameScalar(value[name], first)) {
        members.push(first);
        continue;
      }
      const inSources = objects.filter((object) => object.has(name)).map((object) => new Source(object.get(name)));
      members.push(this.value(value[name], inSources, `${pointer}/${escapeName(name)}`, plains.get(name)));
    }
    const isSame = (object) => object.size === names.length && names.every((k, i) => object.get(k) === members[i]);
    return texts[objects.findIndex(isSame)] ?? `{${names.map((name, i) => JSON.stringify(name) + ":" + members[i])}}`;
  }

  /**
   * Finds each element's source, even if the rule has sorted or filtered the array: an equal element, or else the one
   * with its ID, or else the one at its index.
   * @param {any[]} value @param {Source[]} sources @param {string} pointer
   */
  array(value, sources, pointer) {
    const arrays = sources.filter(({ text }) => text[0] === "[");
    const texts = arrays.flatMap(({ text }) => elementsOf(text)), values = arrays.flatMap((array) => array.value);
    const lastFirst = texts.map((_, i) => i).reverse(), idOf = (element) => element?.id ?? element?._id;
    const keyOf = (element) => (typeof element === "number" ? element : stringify(element));
    const byValue = groupBy(lastFirst, (i) => keyOf(values[i])), byID = groupBy(lastFirst, (i) => idOf(values[i]));
    byID.delete(undefined);
    const elements = [];
    for (let i = 0; i < value.length; i++) {
      const equal = byValue.get(keyOf(value[i]))?.pop();
      if (equal !== undefined) {
        elements.push(texts[equal]);
      } else if (Number.isSafeInteger(value[i])) {
        elements.push(value[i]);
      } else {
        const sameID = byID.get(idOf(value[i])), similar = texts[sameID?.length === 1 ? sameID[0] : i];
        elements.push(this.changed(value[i], similar ? [new Source(similar)] : [], `${pointer}/${i}`));
      }
    }
    return `[${elements}]`;
  }

  /**
   * Restores a long number that the rule has copied to another place, as in {...merged, parent: merged.id}.
   * @param {string} token
   */
  unrounded(token) {
    const isLong = (text) => text[0] !== '"' && LONG_NUMBER.test(text);
    if (!isLong(token)) return token;
    this.longNumbers ??= groupBy((this.texts.join().match(STRINGS_AND_NUMBERS) ?? []).filter(isLong), Number);
    const [first = token, ...others] = new Set(this.longNumbers.get(Number(token)));
    if (others.every((other) => isEqual(other, first))) return first;
    throw new Error("the rule has moved one of two numbers that JavaScript cannot tell apart: store them as strings");
  }
}

/** A shortcut, because fuel is limited and members can be tiny. @param {unknown} value @param {string} [text] */
function isSameScalar(value, text) {
  if (typeof value === "number") return Number(text) === value;
  const isScalar = typeof value === "string" || typeof value === "boolean" || value === null;
  return isScalar && JSON.stringify(value) === text;
}

/** @template T, K @param {T[]} items @param {(item: T) => K} keyOf @returns {Map<K, T[]>} */
function groupBy(items, keyOf) {
  const groups = new Map();
  for (const item of items) {
    const key = keyOf(item), group = groups.get(key);
    if (group) group.push(item);
    else groups.set(key, [item]);
  }
  return groups;
}

/** @param {unknown} value @returns {string} */
function stringify(value) {
  const text = JSON.stringify(value) ?? "null";
  if (!text.includes("null") && !text.includes("{}")) return text;
  return JSON.stringify([value], function markInvalid(name, child) {
    const isLeftOut = child === undefined && !Array.isArray(this);
    const invalid = !isLeftOut && describeInvalid(child);
    return invalid ? INVALID + invalid : child;
  }).slice(1, -1);
}

/** @param {any} value @returns {string | undefined} */
function describeInvalid(value) {
  switch (typeof value) {
    case "string":
    case "boolean":
      return undefined;
    case "number":
      return Number.isFinite(value) ? undefined : String(value);
    case "object": // a Promise, Map or Set has a tag
      return value?.[Symbol.toStringTag] && !value.toJSON ? `a ${value[Symbol.toStringTag]}` : undefined;
    default:
      return value === undefined ? "undefined" : `a ${typeof value}`;
  }
}

/** @param {any} value */
function isObject(value) {
  return Object.prototype.toString.call(value) === "[object Object]" && typeof value.toJSON !== "function";
}
