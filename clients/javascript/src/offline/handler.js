// Runs a table's handler, which is the same WebAssembly module as in the nodes. The frame's times are 1 and 2, and its
// seed is 0, because only the cluster knows the real ones.
//
// A result that is only shown is corrected by the cluster, but a folded one is stored. So it must not depend on those
// made-up times. A user's handler need not report that the older change has lost, and may write a time into the value.
// It is therefore called again, with other times and the sides swapped, and the results must agree. Of a plugin with
// rules, only the rules are called again, because its json-merge reports all that it discards.

import { fromBase64, toBytes, toText } from "../encoding.js";
import { PACKED_HANDLERS } from "./generated/handlers.js";
import { Guest, MAX_VALUE_BYTES, Status } from "./guest.js";
import { Budget, descriptionOf } from "./handler-limits.js";
import { hasOwnRules, OwnRules } from "./own-rules.js";
import { loadCheck } from "./plugin-check.js";
import { areAllProse } from "./prose.js";
import { isSameDocument } from "./same-document.js";
import { sha256Hex } from "./tasks.js";
import { deflate } from "./wire.js";

/** @import { Conflict, Metadata, Output } from "./guest.js" */
/** @import { Limits } from "./handler-limits.js" */
/** @import { Choices } from "./own-rules.js" */

/**
 * @typedef {object} Edit
 * @property {string | Uint8Array} key
 * @property {Uint8Array | null} shown What the key shows now. Null means absent or deleted, here and below.
 * @property {Uint8Array | null} value The edit, which counts as the newer side.
 * @property {Uint8Array | null} seen The value that was edited.
 * @property {string | Uint8Array} [config] The table's handler configuration.
 * @property {boolean} [removalsWin] The table's choice.
 * @property {Limits} [limits] Those of the table's handler. Without them, a metered module gets those that it declares.
 */

/**
 * @typedef {object} Handler
 * @property {(edit: Edit) => Uint8Array | null | undefined} merge Returns the merged value, or null for a delete.
 *   It returns undefined if the handler fails or keeps both sides.
 * @property {(edit: Edit) => {value: Uint8Array, overlaps: string[]} | undefined} fold Is like `merge`, but returns
 *   undefined unless the result is a value that has the changes of both sides.
 * @property {(edit: Edit) => {value: Uint8Array, overlaps: string[]} | undefined} overwrite Is like `fold`, but a
 *   change may lose at the listed overlaps.
 * @property {import("./plugin-check.js").Check} [check] It is there if the module checks writes.
 * @property {(config?: string) => string} [rulesWith] A plugin with rules has it. It returns its configuration of
 *   json-merge in a table.
 * @property {string} [hash] The module's SHA-256. That of a WebAssembly.Module is unknown, unless it is metered.
 */

/**
 * Verdict has `overlaps` only for a new value, and only if the handler has listed them all.
 * @typedef {{value?: Uint8Array | null, overlaps?: string[]}} Verdict
 */

/** @typedef {(edit: Edit, metadata?: Metadata) => Verdict} Run */

/**
 * Runner runs one kind of module. Its methods throw if that traps.
 * @typedef {object} Runner
 * @property {unknown} abiVersion
 * @property {(edit: Edit) => Verdict} run
 * @property {(edit: Edit) => Verdict & {keepsBoth?: boolean}} runToStore Its overlaps include the silent choices.
 *   `keepsBoth` says that nothing was discarded at any of them.
 */

/** @typedef {WebAssembly.Module | BufferSource | URL | string} ModuleSource A module, its bytes, or its URL. */

const ABI_VERSION = 1;
/** @type {Metadata} Its times are years apart. */
const OTHER_METADATA = { times: [1600000000000n << 16n, 1700000000000n << 16n], origins: [3, 4], seed: 1 };

/**
 * Reports whether a handler ships with this package.
 * @param {string} name
 */
function isPacked(name) {
  return Object.hasOwn(PACKED_HANDLERS, name);
}

/**
 * Returns the loaded handler of a table. One that is built in or given may be another version than the nodes run.
 * @param {Map<string, Handler>} handlers The downloaded ones by their hashes, and the others by their names.
 * @param {{handler: string, handlerHash: string} | undefined} table
 */
export function handlerOf(handlers, table) {
  return table && (handlers.get(table.handlerHash) ?? handlers.get(table.handler));
}

/**
 * Is like `handlerOf`, but returns only the very module that the nodes run.
 * @type {typeof handlerOf}
 */
export function exactHandlerOf(handlers, table) {
  const handler = handlerOf(handlers, table);
  return table?.handlerHash && handler?.hash === table.handlerHash ? handler : undefined;
}

/**
 * Returns what a table adds to each Edit.
 * @param {{config?: string, removalsWin?: boolean, handlerLimits?: Limits}} [table]
 */
export function settingsOf({ config, removalsWin, handlerLimits } = {}) {
  return { config, removalsWin, limits: handlerLimits };
}

/**
 * Loads json-merge, text-merge, or else the given module. It rejects if there is no such module or it cannot be
 * fetched, and a later call tries again.
 * @param {string} name
 * @param {{module?: ModuleSource, onTrap?: (error: unknown) => void}} [options]
 * @returns {Promise<Handler>}
 */
export async function loadHandler(name, { module, onTrap } = {}) {
  const { compiled, bytes } = await compile(module ?? await builtIn(name));
  const hash = descriptionOf(compiled)?.sha256 ?? (bytes && await sha256Hex(bytes).catch(() => undefined));
  const plugin = hasOwnRules(compiled) ? await OwnRules.load(compiled, bytes) : undefined;
  const runner = plugin ? rulesRunner(plugin) : wholeRunner(name, compiled);
  if (runner.abiVersion !== ABI_VERSION) {
    throw new TypeError(`the module for ${name} is not a handler of ABI version ${ABI_VERSION}`);
  }
  /** @type {(run: Runner["runToStore"], edit: Edit) => ReturnType<Runner["runToStore"]>} */
  const attempt = (run, edit) => {
    try {
      return run(edit);
    } catch (error) {
      onTrap?.(error);
      return {};
    }
  };
  return {
    hash,
    rulesWith: plugin && ((config) => plugin.rulesWith(config)),
    check: await loadCheck(compiled, bytes, plugin),
    merge: (edit) => attempt(runner.run, edit).value,
    fold(edit) {
      const { value, overlaps, keepsBoth } = attempt(runner.runToStore, edit);
      return value && overlaps && keepsBoth ? { value, overlaps } : undefined;
    },
    overwrite(edit) {
      const { value, overlaps } = attempt(runner.runToStore, edit);
      return value && overlaps ? { value, overlaps } : undefined;
    },
  };
}

/**
 * Runs a module that merges whole values.
 * @param {string} name
 * @param {WebAssembly.Module} module
 * @returns {Runner}
 */
function wholeRunner(name, module) {
  const declared = descriptionOf(module)?.limits;
  /** @type {Run} Each call gets a new instance, so that none depends on an earlier one. */
  const run = (edit, metadata) => {
    const conflict = conflictOf(edit), budget = new Budget(conflict.limits ?? declared, conflict);
    return verdictOf(budget.resolve(new Guest(module), conflict, metadata));
  };
  return {
    abiVersion: new Guest(module).exports.kv_abi_version?.(),
    run,
    runToStore(edit) {
      const verdict = isPacked(name) ? run(edit) : runChecked(run, edit);
      return { ...verdict, keepsBoth: discardsNothing(name, toText(toBytes(edit.config ?? "")), verdict, edit) };
    },
  };
}

/**
 * @param {OwnRules} plugin
 * @returns {Runner}
 */
function rulesRunner(plugin) {
  return {
    abiVersion: plugin.abiVersion,
    run: (edit) => verdictOf(plugin.resolve(conflictOf(edit))),
    runToStore(edit) {
      /** @type {Choices} */
      const choices = { reported: [], byOrder: [] }, verdict = verdictOf(plugin.resolve(conflictOf(edit), choices));
      const hasChosen = choices.reported.length + choices.byOrder.length > 0;
      return {
        value: verdict.value,
        overlaps: verdict.overlaps?.concat(choices.byOrder),
        keepsBoth: !hasChosen && discardsNothing("json-merge", plugin.rulesWith(edit.config), verdict, edit),
      };
    },
  };
}

/**
 * @param {Edit} edit
 * @returns {Conflict & {limits?: Limits}}
 */
function conflictOf({ key, shown, value, seen, config, removalsWin, limits }) {
  return { key, older: shown, newer: value, base: seen, config, removalsWin, limits };
}

/**
 * @param {Output | undefined} output
 * @returns {Verdict}
 */
function verdictOf(output) {
  if (output?.status === Status.DELETE) return { value: null };
  if (output?.status === Status.PICK) return { value: output.value };
  if (!output?.value || output.value.length > MAX_VALUE_BYTES) return {};
  const { value, overlaps, numOverlaps } = output;
  return { value, overlaps: overlaps.length === numOverlaps ? overlaps : undefined };
}

/**
 * @param {string} handler
 * @param {string} rules
 * @param {Verdict} verdict
 * @param {Edit} edit
 */
function discardsNothing(handler, rules, { overlaps }, { shown, value, seen }) {
  return overlaps && (overlaps.length === 0 || areAllProse(handler, rules, overlaps, [shown, value, seen]));
}

/**
 * Runs a user's handler. If it has silently chosen a side by its age, the whole value is an overlap. If its result
 * depends on the times themselves, there is none.
 * @param {Run} run
 * @param {Edit} edit
 * @returns {Verdict}
 */
function runChecked(run, edit) {
  const verdict = run(edit), { value, overlaps } = verdict;
  if (!value || !overlaps) return verdict;
  const agreesWith = (/** @type {Edit} */ other) => isSameDocument(value, run(other, OTHER_METADATA).value);
  if (agreesWith({ ...edit, shown: edit.value, value: edit.shown })) return verdict;
  return agreesWith(edit) ? { value, overlaps: overlaps.length > 0 ? overlaps : [""] } : {};
}

/** @param {string} name */
function builtIn(name) {
  if (isPacked(name)) return deflate(fromBase64(PACKED_HANDLERS[name]), DecompressionStream);
  throw new TypeError(`the handler ${name} does not ship with this package: pass its module in the option handlers`);
}

/** @param {ModuleSource} source */
async function compile(source) {
  if (source instanceof WebAssembly.Module) return { compiled: source };
  const isURL = typeof source === "string" || source instanceof URL;
  const buffer = isURL ? await download(source) : /** @type {BufferSource} */ (source);
  const isView = ArrayBuffer.isView(buffer);
  const bytes = isView ? new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.byteLength) : new Uint8Array(buffer);
  return { compiled: await WebAssembly.compile(buffer), bytes };
}

/**
 * @param {URL | string} url
 * @returns {Promise<BufferSource>}
 */
async function download(url) {
  // Node.js cannot fetch a file, and an import of node:fs would make bundlers warn.
  const fs = /** @type {any} */ (globalThis).process?.getBuiltinModule?.("node:fs");
  if (fs && String(url).startsWith("file:")) return fs.promises.readFile(new URL(url));
  const response = await fetch(url);
  if (!response.ok) throw new Error(`fetch the handler ${url}: status ${response.status}`);
  return response.arrayBuffer();
}
