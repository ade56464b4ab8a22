// Supplies structuredClone. build.mjs puts this file into the modules that mention it.

export function install() {
  globalThis.structuredClone = structuredClone;
}

const ERRORS = { EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError };

/**
 * It works through a list, because the engine limits how deep calls nest.
 * @template T @param {T} value @param {{transfer?: unknown[]}} [options] @returns {T}
 */
function structuredClone(value, options) {
  if (options?.transfer?.length) throw new ReferenceError("structuredClone's transfer is not available in a plugin");
  const copies = new Map();
  const copyOf = (part) => {
    if (typeof part === "function" || typeof part === "symbol") throw cannotClone(`a ${typeof part}`);
    if (typeof part !== "object" || part === null) return part;
    if (!copies.has(part)) copies.set(part, withoutChildren(part, copyOf));
    return copies.get(part);
  };
  const result = copyOf(value);
  for (const [original, copy] of copies) copyChildren(original, copy, copyOf); // it also visits what it adds
  return result;
}

/** @param {any} original @param {(part: any) => any} copyOf */
function withoutChildren(original, copyOf) {
  if (Array.isArray(original)) return new Array(original.length);
  const kind = Object.prototype.toString.call(original).slice("[object ".length, -1);
  if (kind === "Object") return {};
  if (kind === "ArrayBuffer") return original.slice(0);
  if (kind === "Error") return new (ERRORS[original.name] ?? Error)(original.message);
  if (kind === "Map" || kind === "Set") return new globalThis[kind]();
  if (kind === "Date" || kind === "RegExp") return new globalThis[kind](original);
  if (["Boolean", "Number", "String", "BigInt"].includes(kind)) return Object(original.valueOf());
  if (!ArrayBuffer.isView(original)) throw cannotClone(`a ${kind}`);
  return new globalThis[kind](copyOf(original.buffer), original.byteOffset, original.length ?? original.byteLength);
}

/** @param {any} original @param {any} copy @param {(part: any) => any} copyOf */
function copyChildren(original, copy, copyOf) {
  if (Array.isArray(copy) || copy.constructor === Object) {
    for (const name of Object.keys(original)) setMember(copy, name, copyOf(original[name]));
  } else if (copy instanceof Map) {
    for (const [key, value] of original) copy.set(copyOf(key), copyOf(value));
  } else if (copy instanceof Set) {
    for (const value of original) copy.add(copyOf(value));
  }
}

/**
 * An assignment to __proto__ would change the prototype.
 * @param {any} object @param {string} name @param {any} value
 */
function setMember(object, name, value) {
  if (name !== "__proto__") object[name] = value;
  else Object.defineProperty(object, name, { value, writable: true, enumerable: true, configurable: true });
}

/** @param {string} what */
function cannotClone(what) {
  return new DOMException(`${what} could not be cloned`, "DataCloneError");
}
