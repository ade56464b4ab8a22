// Rules of your own on top of json-merge. A plugin imports this file, and rules.d.ts describes it.
import { encode, encodeDerived } from "./encode.js";

/** @typedef {import("./kvnode.js").Conflict} Conflict */

/**
 * @param {import("./rules.js").Rules<any>} rules
 * @returns {import("./kvnode.js").Handler}
 */
export function jsonMerge(rules) {
  const functions = new Map(), mergeRules = {};
  for (const [path, rule] of Object.entries(rules)) {
    const list = [rule].flat(), own = list.filter((item) => typeof item !== "string" || item === "own");
    if (own.length > 1 || own.some((item) => typeof item !== "function" && !(item instanceof Derived))) {
      throw new TypeError(`the rule for "${path}" must be a built-in rule, a function, or a list with one function`);
    }
    functions.set(path, own[0]);
    const names = list.flatMap((item) => (item === own[0] ? namesOf(item) : item));
    mergeRules[path] = Array.isArray(rule) || names.length > 1 ? names : names[0];
  }
  /** @param {Conflict} c */
  function handler(c) {
    const place = c.place;
    if (!place) return c.fail("these rules need json-merge: build the module with 'kvnode plugin build'");
    const rule = functions.get(place.rule);
    if (rule instanceof Derived) return derive(rule, new Place(c, place));
    return rule ? decide(rule, new Place(c, place)) : c.fail(`the rule for "${place.rule}" is not a function`);
  }
  /** build.mjs calls this with the plugin's export. @param {(document: any) => unknown} upgrade */
  function withUpgrade(upgrade) {
    const upgrading = (c) => (c.place?.rule === "upgrade" ? convert(upgrade, c) : handler(c));
    return Object.assign(upgrading, { mergeRules });
  }
  return Object.assign(handler, { mergeRules, withUpgrade });
}

/** @param {(document: any) => unknown} upgrade @param {Conflict} c */
function convert(upgrade, c) {
  const { value, text } = parse(c.place.mergedText()), result = upgrade(value);
  if (result === undefined) return c.fail("upgrade returned nothing: return the document");
  if (result instanceof Promise) return c.fail("upgrade returned a Promise: it cannot be async");
  const converted = encode(result, [text]);
  return converted[0] === "{" ? c.set(converted) : c.fail("upgrade must return an object");
}

/** @param {readonly string[]} inputs @param {(inputs: any, place: Place) => unknown} compute */
export function derived(inputs, compute) {
  const hasNames = Array.isArray(inputs) && inputs.length > 0 && inputs.every((name) => typeof name === "string");
  if (!hasNames || typeof compute !== "function") {
    throw new TypeError('derived takes the names of its inputs and a function, as in derived(["lines"], total)');
  }
  return new Derived(inputs, compute);
}

class Derived {
  /** @param {readonly string[]} inputs @param {(inputs: any, place: Place) => unknown} compute */
  constructor(inputs, compute) {
    this.inputs = inputs;
    this.compute = compute;
  }
}

/** Returns what a function is called in the configuration of json-merge. @param {unknown} rule */
function namesOf(rule) {
  return rule instanceof Derived ? ["own", ...rule.inputs.map((name) => `from:${name}`)] : ["own"];
}

/** @param {Derived} rule @param {Place} place its merged value has the inputs */
function derive({ inputs, compute }, place) {
  // A member that is not an input would look absent, and the field would silently be wrong.
  const guarded = new Proxy(place.merged, {
    get(object, name) {
      const isKnown = typeof name !== "string" || name in object || name === "toJSON" || inputs.includes(name);
      if (!isKnown) throw new TypeError(`the derived field reads "${name}": add that to its inputs`);
      return object[name];
    },
  });
  const c = place.raw, result = compute(guarded, place);
  if (result === undefined) return c.fail("the derived field returned nothing: return a value, or null");
  if (result instanceof Promise) return c.fail("the derived field returned a Promise: it cannot be async");
  return c.set(encodeDerived(result, place._read.merged.text));
}

/** @param {(place: Place) => unknown} rule @param {Place} place */
function decide(rule, place) {
  const c = place.raw, result = rule(place);
  if (result === undefined) return c.fail("the rule returned nothing: return a value, such as merged");
  if (result instanceof Promise) return c.fail("the rule returned a Promise: a rule cannot be async");
  if (result instanceof Picked) return c.set(c.versions[result.index].value);
  const { merged, newer, older, base } = place._read, read = [merged, newer, older, base].filter(Boolean);
  const returned = read.find(({ value }) => value === result);
  const isUnchanged = returned && typeof result !== "object"; // an object may have been modified in place
  const sources = returned ? [returned, ...read.filter((side) => side !== returned)] : read;
  const text = isUnchanged ? returned.text : encode(result, sources.map((side) => side.text));
  const takesOffer = sources[0] === merged && text === merged?.text && !place._hasOverlaps;
  return takesOffer ? c.keep() : c.set(text);
}

class Picked {
  /** @param {"older" | "newer"} side */
  constructor(side) {
    this.index = ["older", "newer"].indexOf(side);
    if (this.index < 0) throw new TypeError('pick takes "older" or "newer"');
  }

  toJSON() {
    throw new TypeError("pick chooses the whole value: return its result directly");
  }
}

// Place is a rule's argument. Its functions also work when they are destructured.
class Place {
  /** @param {Conflict} raw @param {import("./kvnode.js").RawPlace} place */
  constructor(raw, place) {
    this.raw = raw;
    this._place = place;
    this._read = {};
  }

  get key() {
    return this.raw.keyText();
  }

  get pointer() {
    return this._place.pointer;
  }

  get older() {
    return (this._read.older ??= parse(this.raw.versions[0].text())).value;
  }

  get newer() {
    return (this._read.newer ??= parse(this.raw.versions[1].text())).value;
  }

  get base() {
    return (this._read.base ??= this.raw.base && parse(this.raw.base.text()))?.value;
  }

  get merged() {
    return (this._read.merged ??= parse(this._place.mergedText())).value;
  }

  get overlap() {
    return (pointer = "") => {
      this._hasOverlaps = true;
      this.raw.overlap(pointer);
    };
  }

  /** @param {"older" | "newer"} side */
  pick(side) {
    return new Picked(side);
  }
}

/** @param {string} text */
function parse(text) {
  return { value: JSON.parse(text), text: text.trim() };
}
