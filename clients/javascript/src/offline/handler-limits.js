// Gives a metered module the fuel and the memory that a node gives it, by the rules of plugins/limits.go. The module
// enforces them itself: it traps when its fuel is used up, and cannot grow its memory beyond a global.

import { toBytes, toText } from "../encoding.js";
import { Reader } from "./wire.js";

/** @import { Conflict, Guest, Metadata, Output } from "./guest.js" */

/** @typedef {{fuel?: number, fuel_per_byte?: number, memory_bytes?: number, memory_per_byte?: number}} Limits */
/** @typedef {{sha256: string, limits: Limits}} Description The hash is that of the module as it was installed. */

const SECTION = "kvnode.metered";
const DEFAULT_FUEL = 20e6, MAX_FUEL = 20e9;
const DEFAULT_MEMORY_BYTES = 16 << 20, MAX_MEMORY_BYTES = 1 << 30, PAGE_BYTES = 64 << 10;
const MODULE_HEADER_BYTES = 8;
const HEADER_BYTES = 64, VERSION_BYTES = 32, PLACE_BYTES = 24;

/**
 * Returns undefined unless a module is metered.
 * @param {WebAssembly.Module} module
 * @returns {Description | undefined}
 */
export function descriptionOf(module) {
  const [section] = WebAssembly.Module.customSections(module, SECTION);
  return section && JSON.parse(toText(new Uint8Array(section)));
}

/**
 * Is like `descriptionOf`, for the bytes of a module. One that is cut short has no description, which comes last.
 * @param {Uint8Array} module
 * @returns {Description | undefined}
 */
export function descriptionIn(module) {
  try {
    const reader = new Reader(module.subarray(MODULE_HEADER_BYTES));
    for (;;) {
      const isCustom = reader.byte() === 0, content = new Reader(reader.take(reader.number()));
      if (isCustom && toText(content.take(content.number())) === SECTION) return JSON.parse(toText(content.take()));
    }
  } catch {
    return undefined; // the reader has reached the end
  }
}

/** Budget has the fuel that the calls of one merge share. */
export class Budget {
  #limits;
  #fuel;
  #fuelLeft;

  /**
   * @param {Limits | undefined} limits Those of a module that is not metered have no effect.
   * @param {Conflict | number} input The whole merge, or the size of another call's frame.
   */
  constructor(limits, input) {
    const { fuel = DEFAULT_FUEL, fuel_per_byte: perByte = 0 } = this.#limits = limits ?? {};
    this.#fuel = Math.min(fuel + perByte * (typeof input === "number" ? input : frameBytesOf(input)), MAX_FUEL);
    this.#fuelLeft = BigInt(this.#fuel);
  }

  /**
   * Calls `guest.resolve` within the limits.
   * @param {Guest} guest
   * @param {Conflict} conflict
   * @param {Metadata} [metadata]
   * @returns {Output}
   */
  resolve(guest, conflict, metadata) {
    return this.spend(guest, frameBytesOf(conflict), () => guest.resolve(conflict, metadata));
  }

  /**
   * Makes any call of a guest within the limits.
   * @template T
   * @param {Guest} guest
   * @param {number} frameBytes
   * @param {() => T} call
   */
  spend(guest, frameBytes, call) {
    const { kv_fuel: fuel, kv_fuel_rest: rest, kv_g_max_pages: maxPages } = guest.exports;
    if (!maxPages) return call();
    const { memory_bytes: fixed = DEFAULT_MEMORY_BYTES, memory_per_byte: perByte = 0 } = this.#limits;
    maxPages.value = Math.floor(Math.min(fixed + perByte * frameBytes, MAX_MEMORY_BYTES) / PAGE_BYTES);
    // A node hands out fuel in slices, between which other work can run. A page could not use such a pause.
    fuel.value = this.#fuelLeft;
    rest.value = 0n;
    try {
      return call();
    } catch (cause) {
      if (fuel.value >= 0n) throw cause;
      throw new WebAssembly.RuntimeError(`out of fuel: more than ${this.#fuel} units`);
    } finally {
      this.#fuelLeft = fuel.value;
    }
  }
}

/** @param {Conflict} conflict */
function frameBytesOf({ key, older, newer, base, config = "", place }) {
  const blobs = [toBytes(key), older, newer, base, toBytes(config), place?.rule, place?.pointer, place?.merged];
  const records = HEADER_BYTES + VERSION_BYTES * (base ? 3 : 2) + (place ? PLACE_BYTES : 0);
  return blobs.reduce((sum, blob) => sum + Math.ceil((blob?.length ?? 0) / 8) * 8, records);
}
