// Brings a document to a plugin's shape, with the same bytes as internal/model/ownrules/shape.go. It edits the JSON as
// text, because parsing would round numbers and reorder members.

import { toBytes, toText, withoutByteOrderMark } from "../encoding.js";
import { toPointer } from "./editing/pointer.js";
import { areRuns } from "./editing/runs.js";
import { MergeError } from "./own-places.js";
import { hasProseRule } from "./prose.js";

/** @import { Bytes } from "./wire.js" */

/** @typedef {{name: string, start: number, nameEnd: number, end: number, value: string}} Member It has offsets. */
/** @typedef {{path: string[], members: Member[]}} JSONObject */
/** @typedef {{start: number, end: number, text?: string}} Replacement */

/** The limit of json-merge. */
const MAX_DEPTH = 100;
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}]|[^\s"[\]{},:]+/g;
const lenientDecoder = new TextDecoder();

/**
 * Calls `convert` if a value is an object of a lower shape, and otherwise returns the value itself.
 * It throws a MergeError for one that cannot be upgraded.
 * @param {Bytes} value
 * @param {number} shape
 * @param {string} rules The configuration of json-merge.
 * @param {(document: Uint8Array) => Uint8Array | undefined} convert It returns undefined to keep the document.
 * @returns {Bytes}
 */
export function upgrade(value, shape, rules, convert) {
  const found = shapeOf(value);
  if (!value || found === undefined || found === shape) return value;
  if (!Number.isInteger(found) || found < 0) throw new MergeError(`a document's member "shape" must be a whole number`);
  if (found > shape) throw new MergeError(`a document has the shape ${found}, but the plugin has only ${shape}`);
  const text = withoutByteOrderMark(textOf(value)), objects = objectsOf(text);
  const visible = toBytes(replace(text, objects.flatMap(cutsOfRuns)));
  const converted = convert(visible) ?? visible, convertedText = textOf(converted);
  if (shapeOf(converted) === undefined || convertedText.startsWith("\uFEFF")) {
    throw new MergeError("the upgrade of a document: its result is not a JSON object");
  }
  const runsByText = new Map(objects.flatMap((object) => runsOf(object).map(({ of, runs }) => [of, runs.value])));
  const parsedRules = JSON.parse(rules || "{}");
  const insertions = objectsOf(convertedText).flatMap((one) => runsFor(one, convertedText, runsByText, parsedRules));
  return withShape(toBytes(replace(convertedText, insertions)), shape);
}

/**
 * Sets the member "shape" of an object, and changes no other byte. It returns any other value itself.
 * @param {Uint8Array} value
 * @param {number} shape
 */
export function withShape(value, shape) {
  const found = shapeOf(value);
  if (found === undefined || found === shape) return value;
  const text = textOf(value), { members } = /** @type {JSONObject} */ (objectsOf(text).at(-1));
  const member = members.filter(({ name }) => name === "shape").at(-1);
  const end = (member ?? members.at(-1))?.end ?? text.indexOf("{") + 1;
  const name = member ? "" : `${members.length > 0 ? "," : ""}"shape":`;
  return toBytes(replace(text, [{ start: end - (member?.value.length ?? 0), end, text: name + shape }]));
}

/**
 * Returns an object's shape, which is 0 if it has none, and NaN if that is not a number.
 * @param {Bytes} value
 * @returns {number | undefined} Undefined means that the value is not an object.
 */
function shapeOf(value) {
  let document;
  try {
    document = value && JSON.parse(lenientDecoder.decode(value));
  } catch {
    return undefined; // json-merge decides what becomes of it
  }
  if (typeof document !== "object" || document === null || Array.isArray(document)) return undefined;
  const shape = document.shape ?? 0;
  return typeof shape === "number" ? shape : NaN;
}

/** @param {Uint8Array} bytes */
function textOf(bytes) {
  try {
    return toText(bytes);
  } catch {
    throw new MergeError("a document cannot be upgraded unless it is UTF-8");
  }
}

/**
 * Returns the objects of a valid JSON object, the inner ones first.
 * @param {string} text
 */
function objectsOf(text) {
  /** @type {JSONObject[]} */
  const objects = [];
  const tokens = text.matchAll(TOKEN), next = () => /** @type {RegExpExecArray} */ (tokens.next().value);
  /** @type {(first: RegExpExecArray, path: string[]) => number} It returns the end of the value. */
  const pass = (first, path) => {
    const isObject = first[0] === "{";
    if (!isObject && first[0] !== "[") return first.index + first[0].length;
    if (path.length >= MAX_DEPTH) throw new MergeError(`a document with over ${MAX_DEPTH} levels cannot be upgraded`);
    /** @type {Member[]} */
    const members = [];
    let token = next();
    for (let i = 0; token[0] !== "}" && token[0] !== "]"; i++, token = next()) {
      if (!isObject) {
        pass(token, [...path, String(i)]);
        continue;
      }
      const name = JSON.parse(token[0]), start = token.index, value = next(), end = pass(value, [...path, name]);
      members.push({ name, start, nameEnd: start + token[0].length, end, value: text.slice(value.index, end) });
    }
    if (isObject) objects.push({ path, members });
    return token.index + 1;
  };
  pass(next(), []);
  return objects;
}

/**
 * Returns an object's members by their names. A repeated name has null.
 * @param {JSONObject} object
 */
function byName({ members }) {
  /** @type {Map<string, Member | null>} */
  const all = new Map();
  for (const member of members) all.set(member.name, all.has(member.name) ? null : member);
  return all;
}

/** @param {Member} member */
function canHaveRuns({ name, value }) {
  return value[0] === '"' && !name.endsWith("~");
}

/**
 * Returns the members that are the runs of typed text, each with that text. The rule of a string does not matter,
 * since the plugin may no longer have one for its former name.
 * @param {JSONObject} object
 * @returns {{runs: Member, of: string}[]}
 */
function runsOf(object) {
  const all = byName(object);
  return object.members.flatMap((runs) => {
    const text = runs.name.endsWith("~") && all.get(runs.name) && all.get(runs.name.slice(0, -1));
    const isRuns = text && canHaveRuns(text) && runs.value[0] === '"' && areRuns(runs.value.slice(1, -1));
    return isRuns ? [{ runs, of: JSON.parse(text.value) }] : [];
  });
}

/**
 * @param {JSONObject} object
 * @returns {Replacement[]}
 */
function cutsOfRuns(object) {
  const { members } = object, removed = new Set(runsOf(object).map(({ runs }) => runs));
  const firstKept = members.findIndex((member) => !removed.has(member));
  return members.flatMap((member, i) => {
    if (!removed.has(member)) return [];
    const takesCommaBefore = i > firstKept;
    if (takesCommaBefore) return { start: members[i - 1].end, end: member.end };
    return { start: member.start, end: members[i + 1].start };
  });
}

/**
 * Gives each string with the rule prose the runs that the same text has had.
 * @param {JSONObject} object
 * @param {string} text Its document.
 * @param {Map<string, string>} runsByText
 * @param {Record<string, any>} rules
 * @returns {Replacement[]}
 */
function runsFor(object, text, runsByText, rules) {
  if (runsByText.size === 0) return [];
  const all = byName(object);
  return object.members.flatMap((member) => {
    const { name, start, nameEnd, end, value } = member;
    const hasRoom = all.get(name) && canHaveRuns(member) && !all.has(`${name}~`);
    const runs = hasRoom && runsByText.get(JSON.parse(value));
    if (!runs || !hasProseRule(rules, toPointer([...object.path, name]))) return [];
    return { start: end, end, text: `,${text.slice(start, nameEnd - 1)}~":${runs}` };
  });
}

/**
 * @param {string} text
 * @param {Replacement[]} replacements They do not overlap.
 */
function replace(text, replacements) {
  let out = "", done = 0;
  for (const one of replacements.sort((a, b) => a.start - b.start)) {
    out += text.slice(done, one.start) + (one.text ?? "");
    done = one.end;
  }
  return out + text.slice(done);
}
