// kvnode/offline/memory: storage and locks for Node.js and for tests. Nothing outlasts the process.

import { SortedSet } from "./sorted-set.js";
import { serial } from "./tasks.js";

/** @import { Locks, Records, Storage } from "./types.js" */

/**
 * Returns options for `open`. Stores that share them are like the tabs of one browser.
 * @example const store = await open({ url, tables: ["boards"], ...inMemory() });
 * @returns {{storage: (name: string) => Promise<Storage>, locks: Locks}}
 */
export function inMemory() {
  /** @type {Map<string, Storage>} */
  const databases = new Map();
  return {
    async storage(name) {
      const storage = databases.get(name) ?? newStorage();
      databases.set(name, storage);
      return storage;
    },
    locks: newLocks(),
  };
}

/** @returns {Storage} */
function newStorage() {
  /** @type {Map<string, unknown>} */
  const values = new Map();
  const inTurn = serial();
  const names = new SortedSet();
  const read = (/** @type {string} */ name) => clone(values.get(name));
  const set = (/** @type {string} */ name, /** @type {unknown} */ value) => {
    if (value === undefined) {
      if (values.delete(name)) names.delete(name);
      return;
    }
    if (!values.has(name)) names.add(name);
    values.set(name, value);
  };
  return {
    transact: (_mode, work) => inTurn(async () => {
      const before = new Map();
      const change = (/** @type {string} */ name, /** @type {unknown} */ value) => {
        if (!before.has(name)) before.set(name, values.get(name));
        set(name, clone(value));
      };
      /** @type {Records} */
      const records = {
        get: async (name) => read(name),
        range: async (from, to, limit) => names.range({ from, to, limit }).map(read),
        last: async (from, to, limit) => names.range({ from, to, limit, reverse: true }).reverse().map(read),
        put: change,
        delete: (from, to) => (to ? names.range({ from, to }) : [from]).forEach((one) => change(one, undefined)),
      };
      try {
        return await work(records);
      } catch (error) {
        before.forEach((value, name) => set(name, value));
        throw error;
      }
    }),
    persist: async () => false,
    close() {},
    async destroy() {},
  };
}

/**
 * Is structuredClone, which in Node.js takes several times as long for the plain data that a store has.
 * @param {any} value
 * @param {Map<object, unknown>} [clones] An object that occurs twice is copied once.
 * @returns {any}
 */
function clone(value, clones = new Map()) {
  if (!isObject(value)) return value;
  if (clones.has(value)) return clones.get(value);
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Map.prototype) {
    const map = new Map();
    clones.set(value, map);
    for (const [key, member] of value) map.set(clone(key, clones), clone(member, clones));
    return map;
  }
  if (prototype !== Object.prototype && prototype !== Array.prototype) {
    clones.set(value, prototype === Uint8Array.prototype ? value.slice() : structuredClone(value));
    return clones.get(value);
  }
  const copy = Array.isArray(value) ? value.slice() : { ...value };
  clones.set(value, copy);
  for (const name of Object.keys(copy)) {
    if (isObject(copy[name])) copy[name] = clone(copy[name], clones);
  }
  return copy;
}

/** @param {unknown} value A function counts, so that structuredClone refuses it. */
function isObject(value) {
  return typeof value === "object" ? value !== null : typeof value === "function";
}

/** @returns {Locks} */
function newLocks() {
  /** @type {Map<string, {start: () => void, reject: (reason: unknown) => void}[]>} The first of each name holds the lock. */
  const queues = new Map();
  return {
    request: (name, { steal, signal }, work) => new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const queue = queues.get(name) ?? [];
      queues.set(name, queue);
      const release = () => {
        if (queue[0] !== request) return;
        queue.shift();
        queue[0]?.start();
      };
      const request = { reject, start: () => void Promise.resolve().then(work).then(resolve, reject).finally(release) };
      signal?.addEventListener("abort", () => {
        if (queue.indexOf(request) > 0) queue.splice(queue.indexOf(request), 1)[0].reject(signal.reason);
      });
      if (steal) queue.splice(0, 1, request)[0]?.reject(new DOMException("the lock was stolen", "AbortError"));
      else queue.push(request);
      if (queue[0] === request) request.start();
    }),
  };
}
