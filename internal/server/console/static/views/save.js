// Saves an edit in a three-way table, which merges it with what others have written since the dialog was opened.

import { client, UnconfirmedSaveError } from "../lib/api.js";
import { keyOf, printable, toBase64 } from "../lib/bytes.js";
import { plural } from "../lib/format.js";
import { h } from "../ui/dom.js";
import { url } from "../ui/router.js";
import { notice } from "../ui/widgets.js";

const MAX_SHOWN_PLACES = 5;

/**
 * Returns a function that saves one dialog's value, and returns the entry of that save.
 *
 * After a save whose outcome is unknown, the user presses Save again. That repeats the earlier save with its
 * idempotency key, or it could count twice. Whatever the user has typed since then follows as a second edit.
 * @param {TableInfo} info
 * @param {Entry} opened
 */
export function saver(info, opened) {
  let seen = opened;
  /** @type {{value: Data, ttl?: string, idempotencyKey: string} | undefined} */
  let unconfirmed;

  /** @type {(value: Data, ttl?: string, idempotencyKey?: string) => Promise<void>} */
  const send = async (value, ttl, idempotencyKey) => {
    try {
      seen = /** @type {Entry} */ ((await client.table(info.name).save(seen, value, { ttl, idempotencyKey })).raw);
      unconfirmed = undefined;
    } catch (error) {
      // A refused repetition says nothing about the first attempt, so the dialog must not write in another way.
      if (!(error instanceof UnconfirmedSaveError)) {
        if (!idempotencyKey) throw error;
        throw new Error(`the earlier save may be stored, but is not confirmed: ${String(error)}`, { cause: error });
      }
      unconfirmed = { value, ttl, idempotencyKey: error.idempotencyKey };
      throw new Error("the node has not confirmed this edit: save it again; it is applied only once", { cause: error });
    }
  };

  return async (/** @type {Data} */ value, /** @type {string | undefined} */ ttl) => {
    const earlier = unconfirmed;
    if (earlier) await send(earlier.value, earlier.ttl, earlier.idempotencyKey);
    const isSaved = earlier && toBase64(earlier.value) === toBase64(value) && earlier.ttl === ttl;
    if (!isSaved) await send(value, ttl);
    return seen;
  };
}

/**
 * Returns a warning if a save has overlapped with other edits, or could not be merged with them.
 * @param {TableInfo} info
 * @param {Entry} saved
 * @param {boolean} isUnresolved Whether the key is now unresolved.
 */
export function mergeWarning(info, saved, isUnresolved) {
  const { conflict, overlaps = [], num_overlaps: numOverlaps = 0 } = saved;
  const href = url(["conflicts"], { table: info.name, key: keyOf(saved), id: conflict });
  const link = h("a", { href }, "Compare the edits");
  if (isUnresolved) {
    return notice("warn", h("strong", "Saved, but not merged. "), "Readers get only the newest sibling. ", link);
  }
  if (numOverlaps === 0) return undefined;
  const places = overlaps.slice(0, MAX_SHOWN_PLACES).map(placeName);
  if (places.length < numOverlaps) places.push("…");
  return notice("warn", h("strong", `Saved with ${plural(numOverlaps, "overlap")}. `),
    `Someone else has also changed ${places.join(", ")}, where only one edit wins. `, link);
}

/** @param {string} place A JSON Pointer or a line number. */
function placeName(place) {
  if (place === "") return "the whole value";
  return /^\d+$/.test(place) ? `line ${place}` : printable(place);
}
