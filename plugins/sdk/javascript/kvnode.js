// The SDK for plugins in JavaScript. A handler is a module whose default export takes a Conflict and returns what one of the
// conflict's methods returns. It may import other files and npm packages:
//
//     export default function newest(c) {
//       return c.pick(c.versions.length - 1);
//     }
//
// The module may also, or instead, export the functions command and query, which take a Call and return what one of its methods returns.
// If it exports checkConfig, tables can configure the handler. checkWrite can refuse a write, and listChanges gives the
// handler field stamps.
//
// build.mjs makes a WebAssembly module of it. In node the same file is called with conflicts that testing.mjs makes.

// What the engine gives, or its likes in node. __text is undefined for bytes that are no UTF-8.
const isEngine = "__text" in globalThis;
const { __text, __utf8, __log, __nesting, __hash, __parse } = isEngine ? globalThis : forNode();
for (const name of ["__text", "__utf8", "__log", "__nesting", "__hash", "__parse"]) delete globalThis[name];

class Encoder {
  encode(text = "") {
    return __utf8(String(text).toWellFormed());
  }
}

class Decoder {
  /**
   * @param {string} [label]
   * @param {{fatal?: boolean, ignoreBOM?: boolean}} [options]
   */
  constructor(label = "utf-8", { fatal = false, ignoreBOM = false } = {}) {
    if (!/^utf-?8$/i.test(label)) throw new RangeError(`TextDecoder reads only UTF-8, not ${label}`);
    Object.assign(this, { encoding: "utf-8", fatal, ignoreBOM });
  }

  /**
   * @param {ArrayBuffer | ArrayBufferView} [input]
   * @param {{stream?: boolean}} [options]
   * @returns {string}
   */
  decode(input = new Uint8Array(), options) {
    if (options?.stream) throw new TypeError("TextDecoder reads no streams: decode all bytes at once");
    const bytes = input instanceof Uint8Array ? input : bytesOf(input), s = this.fatal ? text(bytes) : lenientText(bytes);
    return !this.ignoreBOM && s[0] === "\ufeff" ? s.slice(1) : s;
  }
}

/**
 * installGlobals adds what every module has besides the engine's globals. sandbox.mjs calls it for tests.
 * @param {(...args: unknown[]) => void} log
 */
export function installGlobals(log) {
  JSON.parse = shallow(JSON.parse);
  Math.random = () => Number(nextRandom() >> 11n) / 2 ** 53;
  globalThis.TextEncoder = Encoder;
  globalThis.TextDecoder = Decoder;
  globalThis.crypto = { getRandomValues, randomUUID };
  globalThis.console = Object.freeze({ log, info: log, debug: log, warn: log, error: log });
}

if (isEngine) installGlobals(print);

function forNode() {
  const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }), encoder = new TextEncoder();
  const decode = (bytes) => {
    try {
      return decoder.decode(bytes);
    } catch {
      return undefined;
    }
  };
  const mix = (sum, byte) => BigInt.asUintN(64, (sum ^ BigInt(byte)) * FNV_PRIME);
  const __hash = (bytes) => BigUint64Array.of(bytes.reduce(mix, FNV_OFFSET));
  const __nesting = (json) => {
    let depth = 0, deepest = 0;
    for (const [token] of json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}]/g)) {
      if (token[0] !== '"') depth += "[{".includes(token) ? 1 : -1;
      deepest = Math.max(deepest, depth);
    }
    return deepest;
  };
  return { __hash, __nesting, __parse: () => undefined, __text: decode, __utf8: (text) => encoder.encode(text) };
}

function print(...args) {
  __log(args.map(String).join(" "));
}

// shallow refuses JSON for which there may be no stack: a value must not be able to trap a handler.
function shallow(parse) {
  return (text, reviver) => {
    const s = String(text), value = reviver === undefined ? __parse(s) : undefined;
    if (value !== undefined) return value;
    if (__nesting(s) > 128) throw new RangeError("JSON nests deeper than 128");
    return parse(s, reviver);
  };
}

// Places in the frame, which plugins/abi describes: of 32-bit numbers (N to EXPIRES) or of 64-bit ones.
const N = 1, KEY = 2, AUX = 14, FLAGS = 15, HEADER = 16, RECORD = 8, VALUE = 4, RECORD_FLAGS = 6, EXPIRES = 7;
const NOW = 3, SEED = 4, ORIGIN = 1;
const ERROR = -1, KEEP = 0, SET = 1, DELETE = 2, PICK = 3;

// Flags of the frame, places in the record of a rule's place, and the sizes of a change and a stamp in 64-bit numbers.
const HAS_STAMPS = 4, HAS_PLACE = 8, POINTER = 2, MERGED = 4, CHANGE = 3, STAMP = 5;
const CHANGE_KINDS = ["changed", "added", "removed"], MAX_CHANGES = 128;
const FNV_OFFSET = 0xcbf29ce484222325n, FNV_PRIME = 0x100000001b3n;

// The same for the frame of a function, whose statuses are DONE and ERROR. TTL counts in 64-bit numbers.
const ARG = 4, REPLY_LENGTH = 13, KEY_VALUE = 2, KEY_FLAGS = 4, ACTION = 5, TTL = 3;
const DONE = 0, SET_WITH_TTL = 3;
const MAX_TTL_MILLIS = 100 * 365 * 24 * 60 * 60 * 1000;

// The most bytes that the list of overlaps can have, with a line end after each place.
const OVERLAP_BYTES = 4096;

// The frame of the running call until it first asks for random bytes, and the state of the generator. While the module is loaded there is no
// frame, and the seed is 0.
let unseeded = null, randomState = 0n;

/**
 * getRandomValues fills an array from SplitMix64 (Steele, Lea, Flood, OOPSLA 2014), which every call starts at its seed. So all nodes get the same
 * bytes, and they are no secret.
 * @template {ArrayBufferView} T
 * @param {T} array
 * @returns {T}
 */
export function getRandomValues(array) {
  if (!ArrayBuffer.isView(array) || !/^(Big)?(Int|Uint)/.test(array[Symbol.toStringTag])) {
    throw new TypeError("getRandomValues takes a typed array of integers");
  }
  if (array.byteLength > 65536) throw new RangeError("getRandomValues fills at most 65536 bytes");
  const words = new BigUint64Array((array.byteLength + 7) >> 3);
  for (let i = 0; i < words.length; i++) words[i] = nextRandom();
  bytesOf(array).set(new Uint8Array(words.buffer, 0, array.byteLength));
  return array;
}

/** @returns {bigint} */
function nextRandom() {
  if (unseeded) randomState = unseeded.u64[SEED];
  unseeded = null;
  let z = (randomState = BigInt.asUintN(64, randomState + 0x9e3779b97f4a7c15n));
  z = BigInt.asUintN(64, (z ^ (z >> 30n)) * 0xbf58476d1ce4e5b9n);
  z = BigInt.asUintN(64, (z ^ (z >> 27n)) * 0x94d049bb133111ebn);
  return z ^ (z >> 31n);
}

/** @returns {string} a UUID of version 4 */
function randomUUID() {
  const hex = ((nextRandom() << 64n) | nextRandom()).toString(16).padStart(32, "0");
  const variant = "89ab"[parseInt(hex[16], 16) & 3];
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-${variant}${hex.slice(17, 20)}-${hex.slice(20)}`;
}

/**
 * @param {ArrayBuffer | ArrayBufferView} data
 * @returns {Uint8Array} the same memory
 */
function bytesOf(data) {
  return ArrayBuffer.isView(data) ? new Uint8Array(data.buffer, data.byteOffset, data.byteLength) : new Uint8Array(data);
}

/**
 * lenientText reads UTF-8, with U+FFFD for each byte that starts no character and for each character that is cut short.
 * @param {Uint8Array} bytes
 * @returns {string}
 */
function lenientText(bytes) {
  const whole = bytes.length === 0 ? "" : __text(bytes);
  if (whole?.isWellFormed()) return whole;
  let s = "";
  for (let at = 0; at < bytes.length; ) {
    const start = at, lead = bytes[at++], length = lead < 0x80 ? 1 : lead < 0xc2 || lead > 0xf4 ? 0 : lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4;
    // The second byte's range rules out long encodings, surrogates, and what is above U+10FFFF.
    let low = lead === 0xe0 ? 0xa0 : lead === 0xf0 ? 0x90 : 0x80, high = lead === 0xed ? 0x9f : lead === 0xf4 ? 0x8f : 0xbf;
    for (; at - start < length && bytes[at] >= low && bytes[at] <= high; low = 0x80, high = 0xbf) at++;
    s += at - start === length ? __text(bytes.subarray(start, at)) : "\ufffd";
  }
  return s;
}

// text reads UTF-8. It throws for bytes that are none: replacing them would change what somebody wrote.
function text(bytes) {
  const s = bytes.length === 0 ? "" : __text(bytes);
  if (s === undefined || !s.isWellFormed()) throw new TypeError("not UTF-8");
  return s;
}

// Frame is the host's buffer: bytes that lie at an address of the module's memory, as numbers of both sizes.
export class Frame {
  constructor(bytes, address) {
    this.u32 = new Uint32Array(bytes.buffer, bytes.byteOffset, bytes.length >> 2);
    this.u64 = new BigUint64Array(bytes.buffer, bytes.byteOffset, bytes.length >> 3);
    this.start = bytes.byteOffset - address;
  }

  // bytes are those whose address and length stand at a place.
  bytes(at) {
    return new Uint8Array(this.u32.buffer, this.start + this.u32[at], this.u32[at + 1]);
  }

  /** @param {number} at */
  text(at) {
    return text(this.bytes(at));
  }

  // extension is the place after the version records, which has the stamps, a rule's place or a write.
  get extension() {
    return HEADER + RECORD * (this.u32[N] + (this.u32[FLAGS] & 1));
  }
}

// RawPlace is the part of a document for which json-merge calls the handler.
class RawPlace {
  /** @param {Frame} frame */
  constructor(frame) {
    this._frame = frame;
  }

  get rule() {
    return this._frame.text(this._frame.extension);
  }

  get pointer() {
    return this._frame.text(this._frame.extension + POINTER);
  }

  get merged() {
    return this._frame.bytes(this._frame.extension + MERGED);
  }

  mergedText() {
    return text(this.merged);
  }
}

/**
 * hash is 64-bit FNV-1a, as in the other SDKs.
 * @param {string | Uint8Array} data
 * @returns {bigint}
 */
function hash(data) {
  const bytes = encoded("hash", data);
  return bytes.length === 0 ? FNV_OFFSET : new BigUint64Array(__hash(bytes).buffer)[0];
}

// Version is one of the concurrent versions of a key, or their base.
export class Version {
  constructor(frame, at) {
    this._frame = frame;
    this._at = at;
  }

  // time is hybrid time, a BigInt.
  get time() {
    return this._frame.u64[this._at >> 1];
  }

  // origin stands for the node that wrote it, at that start of it; a BigInt.
  get origin() {
    return this._frame.u64[(this._at >> 1) + ORIGIN];
  }

  // deleted says that this version is a delete: its value is empty.
  get deleted() {
    return (this._frame.u32[this._at + RECORD_FLAGS] & 1) !== 0;
  }

  // expires is when this version expires, in Unix milliseconds; 0 for never, as with every delete and base. It is a Number, and exact.
  get expires() {
    const frame = this._frame, at = frame.u32[this._at + EXPIRES];
    return at === 0 ? 0 : Number(new BigUint64Array(frame.u32.buffer, frame.start + at, 1)[0]);
  }

  // value is a Uint8Array, valid during the call.
  get value() {
    return this._frame.bytes(this._at + VALUE);
  }

  // text is the value as a string. It throws for a value that is not UTF-8.
  text() {
    return text(this.value);
  }

  // json is the parsed value. It throws for a value that is no JSON. Whole numbers above 2^53 lose digits.
  json() {
    return JSON.parse(this.text());
  }
}

// Conflict is what a handler decides about. Its methods keep, set, setJSON, delete, pick and fail make verdicts.
export class Conflict {
  constructor(frame) {
    this._frame = frame;
  }

  // key is a Uint8Array, valid during the call.
  get key() {
    return this._frame.bytes(KEY);
  }

  // keyText is the key as a string. It throws for a key that is not UTF-8.
  keyText() {
    return text(this.key);
  }

  // versions are two or more, ascending by (time, origin) on every node: the last is the newest.
  get versions() {
    if (this._versions === undefined) {
      this._versions = [];
      const n = this._frame.u32[N];
      for (let i = 0; i < n; i++) this._versions.push(new Version(this._frame, HEADER + RECORD * i));
    }
    return this._versions;
  }

  // base is the version that all others overwrote, null when it is not known or, as isNew says, there never was one.
  get base() {
    const { u32 } = this._frame;
    return u32[FLAGS] & 1 ? new Version(this._frame, HEADER + RECORD * u32[N]) : null;
  }

  // isNew says that every side has made the key anew: all that they have are additions. With neither this nor a base, what one side lacks may have
  // been removed there, and nobody can tell: a handler that merges three ways decides where that makes no difference, and else fails.
  get isNew() {
    return (this._frame.u32[FLAGS] & 2) !== 0;
  }

  // size is how many bytes the values of the versions and of the base have together. Fuel is used up by more of them: fail for what is too much.
  get size() {
    return this.versions.reduce((n, v) => n + v.value.length, this.base?.value.length ?? 0);
  }

  // now is the time of the newest version, a BigInt. There is no other clock.
  get now() {
    return this._frame.u64[NOW];
  }

  // seed is the same on every node for the same conflict, a BigInt. There is no other randomness.
  get seed() {
    return this._frame.u64[SEED];
  }

  /**
   * config is the table's handler configuration, valid during the call. It is empty if the table has none.
   * @returns {Uint8Array}
   */
  get config() {
    return this._frame.u32[ARG + 1] === 0 ? new Uint8Array() : this._frame.bytes(ARG);
  }

  /**
   * configText is the configuration as a string. It throws for one that is not UTF-8.
   * @returns {string}
   */
  configText() {
    return text(this.config);
  }

  /**
   * configJSON is the parsed configuration, or undefined if the table has none. It throws for one that is not JSON.
   * @returns {unknown}
   */
  configJSON() {
    return this.config.length === 0 ? undefined : JSON.parse(this.configText());
  }

  // place is null unless json-merge calls the handler for a rule "own".
  get place() {
    return this._frame.u32[FLAGS] & HAS_PLACE ? new RawPlace(this._frame) : null;
  }

  // stamps has the newest known change of up to 128 places, if the plugin exports listChanges.
  get stamps() {
    const { u32, u64, extension } = this._frame, length = u32[FLAGS] & HAS_STAMPS ? u32[extension] : 0;
    return (this._stamps ??= Array.from({ length }, (_, i) => {
      const at = (extension >> 1) + 1 + STAMP * i, kind = CHANGE_KINDS[u32[2 * (at + 2)]];
      return { place: u64[at], value: u64[at + 1], kind, time: u64[at + 3], earliest: u64[at + 4] };
    }));
  }

  // edit is the index of the version whose change is being applied to the other, if there are stamps.
  get edit() {
    const { u32, extension } = this._frame;
    return u32[FLAGS] & HAS_STAMPS ? u32[extension + 1] : 0;
  }

  /** @param {bigint} place */
  stampAt(place) {
    if (typeof place !== "bigint") throw new TypeError("stampAt takes a hash: use c.hash(place)");
    return this.stamps.find((stamp) => stamp.place === place);
  }

  /** @param {string | Uint8Array} data */
  hash(data) {
    return hash(data);
  }

  /**
   * overlap reports that the handler had to choose between changes at a place, such as a JSON Pointer or a line number. Call it before set or
   * setJSON; other verdicts have no overlaps. A place that no longer fits in 4 KiB, or has a line end in it, is counted but not listed.
   * @param {string | number} place
   */
  overlap(place) {
    const all = (this._overlaps ??= { count: 0, list: "", bytes: 0 }), line = `${place}\n`;
    all.count++;
    if (all.bytes + line.length > OVERLAP_BYTES || line.indexOf("\n") < line.length - 1) return;
    const listed = line.toWellFormed(), bytes = all.bytes + __utf8(listed).length;
    if (bytes > OVERLAP_BYTES) return;
    all.list += listed;
    all.bytes = bytes;
  }

  // keep decides nothing: all versions stay; readers see the newest and that there are others.
  keep() {
    return keep;
  }

  // set makes a Uint8Array, or a string in UTF-8, what readers see.
  set(value) {
    checkValue("set", value);
    const v = replaced(value);
    if (this._overlaps) v.overlaps = { ...this._overlaps };
    return v;
  }

  // setJSON makes the JSON text of a value what readers see.
  setJSON(value) {
    return this.set(jsonText(value));
  }

  // delete makes the key absent for readers.
  delete() {
    return remove;
  }

  // pick makes versions[index] what readers see. It throws when there is no such version.
  pick(index) {
    if (index >>> 0 !== index || index >= this._frame.u32[N]) throw new RangeError(`there is no version ${index}`);
    return picked(index);
  }

  // fail says that the handler cannot decide, and why: all versions stay, people see the text. Throwing does the same.
  fail(message) {
    return failed(String(message));
  }
}

// Verdict is what a handler decided: "keep", "set" with value and any overlaps, "delete", "pick" with index, or "error" with message.
export class Verdict {
  constructor(verdict) {
    this.verdict = verdict;
  }
}

const keep = Object.freeze(new Verdict("keep"));
const remove = Object.freeze(new Verdict("delete"));

function picked(index) {
  const v = new Verdict("pick");
  v.index = index;
  return v;
}

function failed(message) {
  const v = new Verdict("error");
  v.message = message;
  return v;
}

function replaced(value) {
  const v = new Verdict("set");
  v.value = value;
  return v;
}

// checkValue throws unless the argument of a method is a Uint8Array or text that UTF-8 can encode.
function checkValue(method, value) {
  if (typeof value === "string") {
    if (!value.isWellFormed()) throw new TypeError("text with half of a surrogate pair");
  } else if (!(value instanceof Uint8Array)) {
    throw new TypeError(`${method} takes a string or a Uint8Array; for anything else there is ${method}JSON`);
  }
}

// encoded returns the argument of a method as a Uint8Array.
function encoded(method, value) {
  checkValue(method, value);
  return typeof value === "string" ? __utf8(value) : value;
}

function jsonText(value) {
  const json = JSON.stringify(value);
  if (json === undefined) throw new TypeError("a value that JSON does not have");
  return json;
}

// Record is one key of a call. If a command changes it several times, the last change counts.
export class Record {
  constructor(frame, at) {
    this._frame = frame;
    this._at = at;
    this._action = KEEP;
    this._value = undefined;
  }

  // key is a Uint8Array, valid during the call.
  get key() {
    return this._frame.bytes(this._at);
  }

  // keyText is the key as a string. It throws for a key that is not UTF-8.
  keyText() {
    return text(this.key);
  }

  // absent says that the key does not exist, which is different from an empty value.
  get absent() {
    return this._action === KEEP ? (this._frame.u32[this._at + KEY_FLAGS] & 1) !== 0 : this._action === DELETE;
  }

  // ttlMillis is the time left until the key expires, or 0 if it never does. It is a Number.
  get ttlMillis() {
    return Number(this._frame.u64[(this._at >> 1) + TTL]);
  }

  // value is a Uint8Array, valid during the call. It is empty if the key is absent.
  get value() {
    return (this._value ??= this._frame.bytes(this._at + KEY_VALUE));
  }

  // text is the value as a string. It throws for a value that is not UTF-8.
  text() {
    return text(this.value);
  }

  // json is the parsed value. It throws for an absent key, and for a value that is not JSON.
  json() {
    return JSON.parse(this.text());
  }

  // set stores a Uint8Array, or a string in UTF-8, that expires after ttlMillis milliseconds, or never if that is 0. Without ttlMillis, an existing
  // key keeps its expiry time, and a new one gets the table's time to live.
  set(value, ttlMillis) {
    const expires = ttlMillis !== undefined;
    if (expires && !(Number.isInteger(ttlMillis) && ttlMillis >= 0 && ttlMillis <= MAX_TTL_MILLIS)) {
      throw new RangeError("a time to live is a whole Number of milliseconds, from 0 to 100 years");
    }
    this._value = encoded("set", value);
    this._action = expires ? SET_WITH_TTL : SET;
    if (expires) this._frame.u64[(this._at >> 1) + TTL] = BigInt(ttlMillis);
  }

  // setJSON is set for the JSON text of a value.
  setJSON(value, ttlMillis) {
    this.set(jsonText(value), ttlMillis);
  }

  // delete removes the key.
  delete() {
    this.set("", 0);
    this._action = DELETE;
  }
}

// Call is a function's input. Its methods reply, replyJSON and refuse make answers.
export class Call {
  constructor(frame) {
    this._frame = frame;
    // records are the keys of the call, from 1 to 64, in the caller's order.
    this.records = [];
    for (let i = 0; i < frame.u32[N]; i++) this.records.push(new Record(frame, HEADER + RECORD * i));
  }

  // arg is the caller's argument, a Uint8Array that is valid during the call.
  get arg() {
    return this._frame.bytes(ARG);
  }

  // argText is the argument as a string. It throws for an argument that is not UTF-8.
  argText() {
    return text(this.arg);
  }

  // argJSON is the parsed argument. It throws for an argument that is not JSON.
  argJSON() {
    return JSON.parse(this.argText());
  }

  // now is the time in Unix milliseconds, a Number. It can step back between calls.
  get now() {
    return Number(this._frame.u64[NOW]);
  }

  // seed is random for each run, a BigInt.
  get seed() {
    return this._frame.u64[SEED];
  }

  // reply answers the caller with a Uint8Array, or a string in UTF-8, and lets the node store the changes.
  reply(value = "") {
    return new Answer(DONE, encoded("reply", value));
  }

  // replyJSON is reply for the JSON text of a value.
  replyJSON(value) {
    return this.reply(jsonText(value));
  }

  // refuse gives the caller an error with this reason, and discards the changes. Throwing does the same.
  refuse(reason) {
    return new Answer(ERROR, __utf8(String(reason).toWellFormed()));
  }
}

// Answer is a function's result: its status, and the reply or the reason for refusing.
class Answer {
  constructor(status, bytes) {
    this.status = status;
    this.bytes = bytes;
  }
}

// invoke runs a function on a frame, and returns its reply followed by all new values. It leaves in the frame the status (in aux), the length of the
// reply, and each record's action. In place of a new value's address, which only the adapter can know, it leaves the offset in the result.
export function invoke(run, frame) {
  const { u32 } = frame, call = new Call(frame), records = call.records.slice(); // the function may reorder its array
  unseeded = frame;
  const { status, bytes } = answerOf(run, call);
  const changed = status === DONE ? records.filter((r) => r._action !== KEEP) : [];
  // One more byte, because an empty array may have no address.
  const out = new Uint8Array(changed.reduce((n, r) => n + r._value.length, bytes.length + 1));
  out.set(bytes);
  u32[AUX] = status;
  let at = (u32[REPLY_LENGTH] = bytes.length);
  for (const r of changed) {
    out.set(r._value, at);
    u32[r._at + ACTION] = r._action;
    u32[r._at + KEY_VALUE] = at;
    at += u32[r._at + KEY_VALUE + 1] = r._value.length;
  }
  return out;
}

// answerOf returns a function's answer. Whatever the function throws is a refusal, except that the engine is out of memory.
function answerOf(run, call) {
  try {
    const answer = run(call);
    if (answer instanceof Answer) return answer;
    if (answer instanceof Promise) return call.refuse("the function is asynchronous: it must have its answer when it returns");
    return call.refuse("the function returned no answer: return the result of c.reply, c.replyJSON or c.refuse");
  } catch (e) {
    rethrowIfFatal(e);
    return call.refuse(refusalReason(e));
  }
}

// ask returns the handler's verdict. What the handler throws is its own error, but for the engine's: out of memory.
export function ask(handler, conflict, describe = locatedReason) {
  unseeded = conflict._frame;
  try {
    const v = handler(conflict);
    if (v instanceof Verdict) return v;
    if (v instanceof Promise) return conflict.fail("the handler is asynchronous: a verdict has to be there when it returns");
    return conflict.fail("the handler returned no verdict: return what a method of the conflict returns");
  } catch (e) {
    rethrowIfFatal(e);
    return conflict.fail(describe(e));
  }
}

/**
 * configChecker makes a handler of a plugin's checkConfig. Its verdict is keep if the configuration is accepted, and otherwise an error.
 * @param {(c: Conflict) => Verdict | void} checkConfig
 * @returns {(c: Conflict) => Verdict}
 */
export function configChecker(checkConfig) {
  return (c) => {
    const v = checkConfig(c);
    if (v === undefined) return keep;
    return v instanceof Verdict && v.verdict === "error" ? v : c.fail("checkConfig must return nothing, or else throw or return c.fail(reason)");
  };
}

/**
 * changeLister makes a handler of a plugin's listChanges. Its verdict sets the encoded changes.
 * @param {import("./kvnode.js").ChangeLister} listChanges
 * @returns {(c: Conflict) => Verdict}
 */
export function changeLister(listChanges) {
  return (c) => {
    const changes = listChanges({ key: c.key, config: c.config, base: c.base, value: c.versions[0], hash });
    if (!Array.isArray(changes)) return c.fail("listChanges must return an array");
    const listed = changes.slice(0, MAX_CHANGES), words = new BigUint64Array(CHANGE * listed.length);
    for (const [i, { place, value, kind = "changed" }] of listed.entries()) {
      const isValid = typeof place === "bigint" && typeof value === "bigint" && CHANGE_KINDS.includes(kind);
      if (!isValid) return c.fail("a change needs hashes as its place and value, and a known kind");
      words.set([place, value, BigInt(CHANGE_KINDS.indexOf(kind))], CHANGE * i);
    }
    return c.set(bytesOf(words));
  };
}

// reason is the message of what was thrown; the name of the error stands before it, when it says more than "Error".
function reason(e) {
  if (!(e instanceof Error)) return String(e);
  return e.name === "Error" ? e.message : `${e.name}: ${e.message}`;
}

// sourceLineOf maps a stack trace to "FILE:LINE". Only a built module has the table for that.
let sourceLineOf = () => "";

// A node keeps 4 KiB of an error, and the location must fit in after the message.
const MAX_REASON_LENGTH = 1000;

function locatedReason(e) {
  const line = e instanceof Error ? sourceLineOf(String(e.stack)) : "";
  return line ? `${reason(e).slice(0, MAX_REASON_LENGTH).toWellFormed()} (at ${line})` : reason(e);
}

// refusalReason locates only the errors that indicate a bug. Others are thrown on purpose, and callers compare them.
function refusalReason(e) {
  return e instanceof TypeError || e instanceof ReferenceError ? locatedReason(e) : reason(e);
}

// rethrowIfFatal lets the adapter trap if the engine is out of memory.
function rethrowIfFatal(e) {
  if (typeof InternalError === "function" && e instanceof InternalError) throw locatedReason(e);
}

// serve is the module's side of the adapter. command and query return what invoke returns, and the other calls what
// answer returns. writeChecker is that of write.js, if the plugin exports checkWrite.
export function serve(plugin, locate = sourceLineOf, writeChecker = undefined) {
  const { default: handler = noHandler, command, query, checkConfig, checkWrite, listChanges } = plugin;
  if (typeof handler !== "function") throw new TypeError("the handler's default export is no function");
  sourceLineOf = locate;
  let frame, warm;
  return {
    attach(bytes, address) {
      frame = new Frame(bytes, address);
      warm ??= examples(frame);
    },
    judge() {
      return answer(frame.u32, ask(handler, new Conflict(frame)));
    },
    check: () => answer(frame.u32, ask(configChecker(checkConfig), new Conflict(frame), refusalReason)),
    write: () => answer(frame.u32, ask(writeChecker(checkWrite), new Conflict(frame), refusalReason)),
    changes: () => answer(frame.u32, ask(changeLister(listChanges), new Conflict(frame))),
    rules: () => JSON.stringify(plugin.mergeRules ?? handler.mergeRules),
    command: () => invoke(command, frame),
    query: () => invoke(query, frame),
  };
}

function noHandler(c) {
  return c.fail("the plugin has no conflict handler");
}

// examples are one object of each shape that calls make. The engine keeps what it knows of a shape as long as there is such an
// object, and every call begins with the memory of the first. Nothing is read from the frame, which still holds whatever malloc left.
function examples(frame) {
  const c = new Conflict(frame);
  c._versions = [new Version(frame, HEADER)];
  return [c, new Conflict(frame), picked(0), replaced(""), failed(""), new Record(frame, HEADER), new Answer(DONE, null)];
}

// answer returns the status, or else the text of an error or a new value. For an error, aux is ERROR. For a value, aux is the number of overlaps,
// and their list follows the value and is as long as the reply.
function answer(u32, v) {
  switch (v.verdict) {
    case "pick":
      u32[AUX] = v.index;
      return PICK;
    case "set":
      if (v.overlaps) return withOverlaps(u32, v);
      return v.value.length === 0 ? "" : v.value;
    case "keep":
      return KEEP;
    case "delete":
      return DELETE;
  }
  u32[AUX] = ERROR;
  return v.message;
}

/**
 * @param {Uint32Array} u32
 * @param {{value: string | Uint8Array, overlaps: {count: number, list: string, bytes: number}}} verdict
 * @returns {string | Uint8Array}
 */
function withOverlaps(u32, { value, overlaps }) {
  u32[AUX] = overlaps.count;
  u32[REPLY_LENGTH] = overlaps.bytes;
  if (typeof value === "string" || value.length === 0) return (value.length === 0 ? "" : value) + overlaps.list;
  const out = new Uint8Array(value.length + overlaps.bytes);
  out.set(value);
  out.set(__utf8(overlaps.list), value.length);
  return out;
}
