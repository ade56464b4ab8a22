// Runs a plugin's check of a write, as plugins/write.go does in a node.

import { documentWithoutRuns } from "./editing/rule-values.js";
import { resettingGuests } from "./guest-reset.js";
import { frameBytesOfCheck } from "./guest.js";
import { Budget, descriptionOf } from "./handler-limits.js";
import { findChanges } from "./json-changes.js";
import { upgradeDocument } from "./own-rules.js";
import { keyBytes, toKey } from "./wire.js";

/** @import { CheckedWrite } from "./guest.js" */
/** @import { Limits } from "./handler-limits.js" */
/** @import { OwnRules } from "./own-rules.js" */
/** @import { Bytes, Key } from "./wire.js" */

/** @typedef {Omit<CheckedWrite, "changes" | "members"> & {limits?: Limits}} Write Its config is the table's. */
/** @typedef {(write: Write) => string | undefined} Check Returns why a write is refused. */

const MAX_MESSAGE_BYTES = 4 << 10, MAX_QUOTED_CHARACTERS = 64;
/** In a text with one character for each byte, this matches a character of UTF-8, or else a stray byte. */
const CHARACTER = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[^]/g;
/** @type {Record<string, string>} */
const ESCAPES = { '"': '"', "\\": "\\", "\x07": "a", "\b": "b", "\f": "f", "\n": "n", "\r": "r", "\t": "t", "\v": "v" };
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/**
 * Returns the check of a module, if it has one.
 * @param {WebAssembly.Module} module
 * @param {Uint8Array | undefined} bytes
 * @param {OwnRules | undefined} plugin It is undefined for a whole handler.
 * @returns {Promise<Check | undefined>}
 */
export async function loadCheck(module, bytes, plugin) {
  if (!WebAssembly.Module.exports(module).some(({ name }) => name === "check_write")) return undefined;
  const withGuest = await resettingGuests(module, bytes), declaredLimits = descriptionOf(module)?.limits;
  /** @type {Check} */
  const check = (write) => {
    const [before, after] = [write.before, write.after].map((value) => documentToCheck(value, plugin, write));
    const { changes, members, repeated } = findChanges(before, after);
    if (repeated !== undefined) return `an object has the member ${quote(repeated)} twice: give it once`;
    const config = plugin?.takesTableRules ? undefined : write.config;
    const input = { ...write, before, after, config, changes, members }, size = frameBytesOfCheck(input);
    const budget = new Budget(write.limits ?? declaredLimits, size);
    const reply = withGuest((guest) => budget.spend(guest, size, () => guest.checkWrite(input)));
    return reply && (messageOf(reply) || "the check gave no reason");
  };
  return (write) => {
    try {
      return check(write);
    } catch {
      return undefined; // the page may only lack the memory or the stack, so the node decides about a trap
    }
  };
}

/**
 * Returns a value as a check sees it.
 * @param {Bytes} value
 * @param {OwnRules | undefined} plugin
 * @param {Write} write
 * @returns {Bytes}
 */
function documentToCheck(value, plugin, write) {
  if (!value || !plugin) return value;
  return documentWithoutRuns(upgradeDocument(plugin, value, write) ?? value, plugin.rulesWith(write.config));
}

/** @param {Uint8Array} reply */
function messageOf(reply) {
  const characters = charactersOf(toKey(reply.subarray(0, MAX_MESSAGE_BYTES)));
  const isStray = (/** @type {number} */ i) => typeof characters[i] === "number";
  // One question mark stands for all stray bytes in a row.
  return characters.map((one, i) => !isStray(i) ? one : isStray(i - 1) ? "" : "?").join("").trim();
}

/**
 * Quotes a key or a name for a message, as %.64q does in Go.
 * @param {Key} key
 */
export function quote(key) {
  const characters = charactersOf(key.slice(0, 4 * MAX_QUOTED_CHARACTERS)).slice(0, MAX_QUOTED_CHARACTERS);
  return `"${characters.map(escape).join("")}"`;
}

/** @param {string | number} character */
function escape(character) {
  const hex = (/** @type {number} */ code, /** @type {number} */ digits) => code.toString(16).padStart(digits, "0");
  if (typeof character === "number") return `\\x${hex(character, 2)}`;
  if (ESCAPES[character]) return `\\${ESCAPES[character]}`;
  if (/[\p{L}\p{M}\p{N}\p{P}\p{S} ]/u.test(character)) return character;
  const code = character.codePointAt(0) ?? 0;
  if (code < 0x80) return `\\x${hex(code, 2)}`;
  return code < 0x10000 ? `\\u${hex(code, 4)}` : `\\U${hex(code, 8)}`;
}

/**
 * Decodes UTF-8. A byte that belongs to no character is returned as a number.
 * @param {Key} text
 * @returns {(string | number)[]}
 */
function charactersOf(text) {
  return (text.match(CHARACTER) ?? []).flatMap(/** @returns {(string | number)[]} */ (match) => {
    const bytes = keyBytes(match), character = decoder.decode(bytes);
    return toKey(character) === match ? [character] : [...bytes];
  });
}
