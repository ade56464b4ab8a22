// Gives code in Node.js the globals that it has in a module, so that a unit test gets the module's answers.
//
// While a plugin's code runs, the globals that only Node.js has are removed. Those that the SDK supplies are the same
// code as in a module. The time zone is UTC, and the clock stands still. Afterwards everything is put back.
import { createRequire } from "node:module";
import { install as installClone } from "./clone.js";
import { installGlobals } from "./kvnode.js";
import { install as installLocale } from "./locale.js";
import { URL_MODULES, findPackage } from "./tools.mjs";

/** The globals of the engine. It has others, which Node.js lacks and a test therefore cannot use. */
export const ENGINE_GLOBALS = `AggregateError Array ArrayBuffer AsyncDisposableStack BigInt BigInt64Array BigUint64Array
  Boolean DOMException DataView Date DisposableStack Error EvalError Float16Array Float32Array Float64Array Function
  Infinity Int16Array Int32Array Int8Array Iterator JSON Map Math NaN Number Object Promise Proxy RangeError
  ReferenceError Reflect RegExp Set SharedArrayBuffer String SuppressedError Symbol SyntaxError TypeError URIError
  Uint16Array Uint32Array Uint8Array Uint8ClampedArray WeakMap WeakSet atob btoa decodeURI decodeURIComponent encodeURI
  encodeURIComponent escape eval globalThis isFinite isNaN parseFloat parseInt queueMicrotask undefined
  unescape`.split(/\s+/);

const { env } = process, require = createRequire(import.meta.url);
const removed = Object.getOwnPropertyNames(globalThis).filter((name) => !ENGINE_GLOBALS.includes(name));

/** @type {[object, string][]} The properties that differ between Node.js and a module. */
const places = [
  ...[...removed, "Date"].map((name) => [globalThis, name]),
  [Date, "now"], [Date.prototype, "constructor"], [Date.prototype, "toTemporalInstant"],
  [JSON, "parse"], [Math, "random"],
  ...[BigInt, Date, Number, String].flatMap(({ prototype }) =>
    Object.getOwnPropertyNames(prototype).filter((name) => /locale/i.test(name)).map((name) => [prototype, name])),
];

/** @type {(PropertyDescriptor | undefined)[] | undefined} What the places have on the side that is not in use. */
let otherSide;
/** @type {{now: number, timeZone: string | undefined} | undefined} It is set while a plugin's code runs. */
let running;

/**
 * Calls run with a module's globals, and with the clock at now.
 * @template T @param {number} now Unix milliseconds @param {() => T} run @returns {T}
 */
export function sandboxed(now, run) {
  if (running) return run();
  enter(now);
  try {
    return run();
  } finally {
    leave();
  }
}

/** @param {number} now */
export function enter(now) {
  running = { now, timeZone: env.TZ };
  env.TZ = "UTC";
  if (otherSide) {
    swap();
    return;
  }
  otherSide = describePlaces();
  install();
}

/** It does nothing unless enter was called. */
export function leave() {
  if (!running) return;
  swap();
  if (running.timeZone === undefined) delete env.TZ;
  else env.TZ = running.timeZone;
  running = undefined;
}

function describePlaces() {
  return places.map(([object, name]) => Object.getOwnPropertyDescriptor(object, name));
}

function swap() {
  const thisSide = describePlaces();
  for (const [i, [object, name]] of places.entries()) {
    if (otherSide[i]) Object.defineProperty(object, name, otherSide[i]);
    else delete object[name];
  }
  otherSide = thisSide;
}

function install() {
  const { log } = console;
  for (const name of removed) delete globalThis[name];
  installGlobals(log);
  installClone();
  installLocale();
  installClock();
  for (const name of Object.keys(URL_MODULES)) {
    Object.defineProperty(globalThis, name, { get: () => loadURL()[name], configurable: true });
  }
}

function installClock() {
  const RealDate = Date, now = () => running?.now ?? RealDate.now();
  RealDate.now = now;
  delete RealDate.prototype.toTemporalInstant;
  globalThis.Date = new Proxy(RealDate, {
    apply: () => new RealDate(now()).toString(),
    construct: (_, args, target) => Reflect.construct(RealDate, args.length > 0 ? args : [now()], target),
  });
  RealDate.prototype.constructor = globalThis.Date;
}

// loadURL waits for the first use, because only a plugin that uses URL needs the package.
function loadURL() {
  const files = Object.entries(URL_MODULES).map(([name, module]) => [name, findPackage(module, name)]);
  for (const [name] of files) delete globalThis[name]; // the package would otherwise take them for the native ones
  return Object.assign(globalThis, Object.fromEntries(files.map(([name, file]) => [name, require(file)])));
}
