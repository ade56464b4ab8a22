// Starts each call of a module from its state after initialisation, without repeating that. One merge may call many
// rules, and starting the runtime of JavaScript or Go takes much longer than a rule.
//
// The state is the memory and the globals. A node refuses a plugin with rules that changes anything else.

import { Guest } from "./guest.js";
import { descriptionOf } from "./handler-limits.js";
import { Reader, Writer } from "./wire.js";

/** @typedef {<T>(call: (guest: Guest) => T) => T} WithGuest Runs a call that cannot see any earlier one. */

const MODULE_HEADER_BYTES = 8;
const Section = { GLOBALS: 6, EXPORTS: 7 };
const EXPORT_OF_GLOBAL = 3;

/**
 * @param {WebAssembly.Module} module
 * @param {Uint8Array} [bytes] Without the module's bytes, each call initialises a new instance.
 * @returns {Promise<WithGuest>}
 */
export async function resettingGuests(module, bytes) {
  if (descriptionOf(module)) return resetting(module); // metering has exported its globals
  if (!bytes) return (call) => call(new Guest(module));
  return resetting(await WebAssembly.compile(/** @type {BufferSource} */ (exportGlobals(bytes))));
}

/**
 * @param {WebAssembly.Module} exporting It exports all its mutable globals.
 * @returns {WithGuest}
 */
function resetting(exporting) {
  let guest = new Guest(exporting);
  const snapshot = guest.snapshot();
  return (call) => {
    if (guest.fits(snapshot)) guest.restore(snapshot);
    else guest = new Guest(exporting, snapshot);
    return call(guest);
  };
}

/**
 * Returns a copy of a valid module that also exports its globals, which JavaScript could not reach otherwise.
 * A handler imports no globals, so their indexes begin at 0.
 * @param {Uint8Array} module
 */
function exportGlobals(module) {
  const reader = new Reader(module), out = new Writer().raw(reader.take(MODULE_HEADER_BYTES));
  let numGlobals = 0;
  while (reader.peek() !== undefined) {
    const id = reader.byte(), content = reader.take(reader.number());
    if (id === Section.GLOBALS) numGlobals = new Reader(content).number();
    out.number(id).text(id === Section.EXPORTS ? withGlobals(content, numGlobals) : content);
  }
  return out.finish();
}

/**
 * @param {Uint8Array} exports The content of that section.
 * @param {number} numGlobals
 */
function withGlobals(exports, numGlobals) {
  const reader = new Reader(exports), count = reader.number() + numGlobals;
  const out = new Writer().number(count).raw(reader.take());
  for (let i = 0; i < numGlobals; i++) out.text(`kvnode.global.${i}`).number(EXPORT_OF_GLOBAL, i);
  return out.finish();
}
