// Merges versions that are Yjs updates, such as Y.encodeStateAsUpdate(doc), into one update. README.md says how to build and install it.
// @ts-check
import { decodeUpdate, mergeUpdates } from "yjs";

/** @import { Conflict, Verdict } from "../../sdk/javascript/kvnode.js" */

/**
 * maxBytes is how much the limits in README.md last for, whatever the bytes are. Running out of fuel is a trap, so more is refused. Every byte is
 * read once to check it, and once in each round of merging pairs.
 * @param {number} numVersions
 * @returns {number}
 */
export function maxBytes(numVersions) {
  return Math.floor((192 << 10) / (1 + Math.ceil(Math.log2(numVersions))));
}

/**
 * @param {Conflict} c
 * @returns {Verdict}
 */
export default function merge(c) {
  const size = c.versions.reduce((n, v) => n + v.value.length, 0), max = maxBytes(c.versions.length);
  if (size > max) return c.fail(`${c.versions.length} updates have ${size} bytes, at most ${max} are merged: merge them in a client`);
  // A delete has no update. Yjs would read past the end of a damaged one into the rest of the frame, so it gets copies.
  const updates = c.versions.flatMap((v, i) => (v.deleted ? [] : [checked(v.value.slice(), i)]));
  return updates.length === 0 ? c.delete() : c.set(mergeInPairs(updates));
}

/**
 * checked returns an update, or throws if it is damaged. mergeUpdates trusts its input, and never ends if a number in it is too long.
 * @param {Uint8Array} update
 * @param {number} index
 * @returns {Uint8Array}
 */
function checked(update, index) {
  try {
    const { structs, ds } = decodeUpdate(update);
    for (const { id, length } of structs) checkRange(id.client, id.clock, length);
    ds.clients.forEach((deletes, client) => deletes.forEach(({ clock, len }) => checkRange(client, clock, len)));
    return update;
  } catch (cause) {
    throw new Error(`version ${index} is not a Yjs update: ${/** @type {Error} */ (cause).message}`, { cause });
  }
}

/**
 * @param {number} client
 * @param {number} clock
 * @param {number} length
 */
function checkRange(client, clock, length) {
  if (!Number.isSafeInteger(client) || !Number.isSafeInteger(clock + length)) throw new RangeError("a number is out of range");
}

/**
 * mergeInPairs avoids one call for all updates, which would sort them again after every few items.
 * @param {Uint8Array[]} updates
 * @returns {Uint8Array}
 */
function mergeInPairs(updates) {
  if (updates.length === 1) return updates[0];
  const half = updates.length >> 1;
  return mergeUpdates([mergeInPairs(updates.slice(0, half)), mergeInPairs(updates.slice(half))]);
}
