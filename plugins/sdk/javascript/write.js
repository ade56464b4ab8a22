// Runs a plugin's checkWrite. build.mjs puts this file and json.js only into the modules that export one.
import { childrenOf, escapeName, isEqual } from "./json.js";

/** @typedef {import("./kvnode.js").Conflict} Conflict */

// Places in the record of a write and in one of its fields, in 32-bit numbers. plugins/abi describes them.
const USER = 0, ROLE = 2, CLAIMS = 4, WRITE_FLAGS = 6, NUM_CHANGES = 7, NUM_MEMBERS = 8, FIELDS = 10;
const FIELD = 6, BEFORE = 2, AFTER = 4;

/**
 * Makes a handler of a check. Its verdict is keep if the write is accepted, and otherwise an error.
 * @param {import("./kvnode.js").WriteCheck} checkWrite
 * @returns {import("./kvnode.js").Handler}
 */
export function writeChecker(checkWrite) {
  return (c) => {
    const reason = checkWrite(new Write(c));
    if (reason === undefined) return c.keep();
    if (typeof reason === "string" && reason !== "") return c.fail(reason);
    if (reason instanceof Promise) return c.fail("checkWrite returned a Promise: a check cannot be async");
    const got = reason instanceof Object ? "an object" : String(reason) || "an empty string";
    return c.fail(`checkWrite returned ${got}: return nothing to accept, or a message to refuse`);
  };
}

class Write {
  /** @param {Conflict} raw */
  constructor(raw) {
    const frame = raw._frame, at = frame.extension, after = raw.versions[0];
    this.raw = raw;
    this._frame = frame;
    this._changes = at + FIELDS;
    const members = this._changes + FIELD * frame.u32[at + NUM_CHANGES];
    this._members = { start: members, end: members + FIELD * frame.u32[at + NUM_MEMBERS] };
    this._before = new Side(frame, this._members, BEFORE, raw.base);
    this._after = new Side(frame, this._members, AFTER, after.deleted ? null : after);
  }

  get key() {
    return this.raw.keyText();
  }

  get now() {
    return Number(this.raw.now);
  }

  get expires() {
    return this.raw.versions[0].expires;
  }

  get user() {
    const frame = this._frame, at = frame.extension;
    return (this._user ??= {
      name: frame.text(at + USER),
      role: frame.text(at + ROLE),
      isEndUser: (frame.u32[at + WRITE_FLAGS] & 1) !== 0,
      get claims() {
        return JSON.parse(frame.text(at + CLAIMS) || "{}");
      },
    });
  }

  get before() {
    return this._before.value;
  }

  get after() {
    return this._after.value;
  }

  get changes() {
    const pointers = [];
    for (let at = this._changes; at < this._members.start; at += FIELD) pointers.push(this._frame.text(at));
    return pointers;
  }

  // It is a getter so that it can be destructured.
  get changed() {
    return (pointer) => {
      const path = parsePointer(pointer);
      this._paths ??= this.changes.map(parsePointer);
      return this._paths.some((change, i) => this._affects(path, change, this._changes + FIELD * i));
    };
  }

  /** @param {string[]} path @param {string[]} change @param {number} field */
  _affects(path, change, field) {
    const isElsewhere = path.some((name, i) => i < change.length && name !== "*" && name !== change[i]);
    if (isElsewhere) return false;
    if (change.length >= path.length) return true;
    // A value around the path was added, removed or replaced, which may have left the path itself as it was.
    const before = this._before, after = this._after;
    if (change.length > 0) return differsAt(path.slice(change.length), before.textOf(field), after.textOf(field));
    if (before.isMalformed || after.isMalformed) return true;
    return childrenDifferAt(path, before.children(path[0]), after.children(path[0]));
  }
}

// Side is the value before or after a write.
class Side {
  /**
   * @param {{u32: Uint32Array, text(at: number): string}} frame
   * @param {{start: number, end: number}} members
   * @param {number} span where a field has this side's offset and length
   * @param {import("./kvnode.js").Version | null} version
   */
  constructor(frame, members, span, version) {
    this.frame = frame;
    this.members = members;
    this.span = span;
    this.version = version;
  }

  // isListed says that the value is an object whose members the node has listed.
  get isListed() {
    for (let at = this.members.start; at < this.members.end; at += FIELD) {
      if (this.frame.u32[at + this.span + 1] > 0) return true;
    }
    return false;
  }

  get value() {
    return (this._value ??= this.isListed ? lazyObject(this) : this.version?.json());
  }

  get isMalformed() {
    try {
      void this.value;
      return false;
    } catch {
      return true;
    }
  }

  /** @param {number} field @returns {string | undefined} */
  textOf(field) {
    const offset = this.frame.u32[field + this.span], length = this.frame.u32[field + this.span + 1];
    return length === 0 ? undefined : decoder.decode(this.version.value.subarray(offset, offset + length));
  }

  /** @param {string} name @returns {string | undefined} */
  member(name) {
    const pointer = `/${escapeName(name)}`;
    for (let at = this.members.end - FIELD; at >= this.members.start; at -= FIELD) {
      if (this.frame.text(at) === pointer) return this.textOf(at);
    }
    return undefined;
  }

  /** Returns at least the children that match a name or "*". @param {string} name */
  children(name) {
    if (name !== "*" && this.isListed) return new Map([[name, this.member(name)]]);
    return (this._children ??= childrenOf(this.version?.text().trim()));
  }
}

const decoder = new TextDecoder("utf-8", { fatal: true });

/**
 * Returns an object that parses a member when it is read, and the whole value only when it is enumerated.
 * @param {Side} side
 */
function lazyObject(side) {
  const load = (object, name) => {
    const text = typeof name === "string" && !Object.hasOwn(object, name) && side.member(name);
    if (!text) return object;
    // An assignment would let a member named __proto__ supply other members.
    return Object.defineProperty(object, name, { value: JSON.parse(text), enumerable: true, configurable: true });
  };
  return new Proxy({}, {
    get: (object, name) => load(object, name)[name],
    has: (object, name) => name in load(object, name),
    getOwnPropertyDescriptor: (object, name) => Object.getOwnPropertyDescriptor(load(object, name), name),
    ownKeys(object) {
      const whole = side.version.json();
      Object.defineProperties(object, Object.getOwnPropertyDescriptors(whole));
      return Object.keys(whole);
    },
  });
}

/** @param {string} pointer @returns {string[]} */
function parsePointer(pointer) {
  const [root, ...names] = String(pointer).split("/");
  if (root !== "") throw new TypeError(`"${pointer}" is not a JSON Pointer: start it with "/"`);
  return pointer.includes("~") ? names.map((name) => name.replaceAll("~1", "/").replaceAll("~0", "~")) : names;
}

/** @param {string[]} path @param {string | undefined} before @param {string | undefined} after @returns {boolean} */
function differsAt(path, before, after) {
  if (before === after) return false;
  return path.length === 0 ? !isEqual(before, after) : childrenDifferAt(path, childrenOf(before), childrenOf(after));
}

/** @param {string[]} path @param {Map<string, string>} before @param {Map<string, string>} after */
function childrenDifferAt([first, ...rest], before, after) {
  for (const name of first === "*" ? new Set([...before.keys(), ...after.keys()]) : [first]) {
    if (differsAt(rest, before.get(name), after.get(name))) return true;
  }
  return false;
}
