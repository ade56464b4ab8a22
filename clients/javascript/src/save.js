// What Table.save sends and returns. Its attempts are made by SaveCall in transport.js.

import { editedBytes } from "./digits.js";
import { dataField, isEqual, toBytes, valueBytes } from "./encoding.js";
import { Entry } from "./entry.js";
import { KvnodeError, UnconfirmedSaveError } from "./errors.js";
import { saveKey } from "./idempotency.js";
import { refuseUnknown, writeRequest } from "./options.js";
import { nameOfSave } from "./recent-saves.js";

/** @import { SaveKey } from "./idempotency.js" */
/** @import { RecentSaves, SaveName } from "./recent-saves.js" */
/** @import { Transport } from "./transport.js" */
/** @import { Data, SaveOptions, StoredEntry, Value } from "./types.js" */

/** Stands for the context of an absent key whose read returned none, as at a read replica. */
const ABSENT_CONTEXT = "absent";
/** The context of a save that names no version, and counts by its base alone. */
const NO_VERSION_CONTEXT = "no-version";

/**
 * What a client remembers of a save. The same save is sent again as a repetition with this idempotency key.
 * @typedef {{text: string, isRepeated?: boolean, isConfirmed?: boolean}} SaveNote
 */

/**
 * @param {Transport} transport
 * @param {{path: string, isAbsent: (key: Data, signal?: AbortSignal) => Promise<boolean>}} table
 * @param {Entry | StoredEntry} given
 * @param {Value} value
 * @param {SaveOptions} options
 */
export async function save(transport, { path, isAbsent }, given, value, { ttl, ack, idempotencyKey, signal, ...rest }) {
  refuseUnknown(rest);
  const seen = Entry.from(given); // a copy, since the caller may have changed the bytes of the value in place
  requireBase(seen);
  const body = new Uint8Array(editedBytes(value, seen.value)); // every attempt sends the same bytes
  const hasTTL = ttl !== undefined && ttl !== null;
  if (seen.value && isEqual(seen.value, body) && !hasTTL) return seen;

  const send = async (/** @type {SaveKey} */ id) => {
    const write = { key: toBytes(seen.key), context: seen.context || ABSENT_CONTEXT, idempotencyKey: id.text, ttl, ack, signal };
    const reply = await transport.sendSave(path, { ...writeRequest(write), body }, seen.value, id);
    const { entries: [written], pending } = await reply.json();
    const { context, conflict, overlaps, num_overlaps, key_deleted } = written;
    const own = { ...dataField("key", seen.key), ...dataField("value", body), state: "single" };
    // A device drops two saves that cancel each other, and so answers different ones with the same context.
    return new Entry({ ...own, context, pending, conflict, overlaps, num_overlaps, key_deleted, read_id: id.text });
  };
  const id = saveKey(idempotencyKey), { saves } = transport;
  const isOfNoRead = seen.context === ABSENT_CONTEXT || seen.context === NO_VERSION_CONTEXT; // see entryOfBase
  if (!id.isNew || isOfNoRead) return send(id);
  const name = nameOfSave(path, seen, body, ttl), earlier = saves.get(name)?.note;
  // All reads of an absent key may have the same context, also if it was created and deleted in between.
  if (earlier?.isConfirmed && !seen.exists && await isAbsent(seen.key, signal)) saves.forget(name, earlier);
  return sendOnce(saves, name, id, send);
}

/**
 * Returns the entry for a save that names no version, and that is never taken for a repetition.
 * @param {Data} key
 * @param {Value | null} base
 */
export function entryOfBase(key, base) {
  if (base === undefined) throw new TypeError("base is undefined: give the value before the edit, or null for a creation");
  if (base === null) return new Entry({ ...dataField("key", key), absent: true, context: ABSENT_CONTEXT });
  const value = dataField("value", toBytes(valueBytes(base)));
  return new Entry({ ...dataField("key", key), ...value, state: "single", context: NO_VERSION_CONTEXT });
}

/**
 * Sends a save with a new idempotency key, or else as a repetition of the same recent save.
 * @param {RecentSaves<SaveNote>} saves
 * @param {SaveName} name
 * @param {SaveKey} newKey
 * @param {(id: SaveKey) => Promise<Entry>} send
 */
async function sendOnce(saves, name, newKey, send) {
  const earlier = saves.get(name), note = earlier?.note ?? { text: newKey.text };
  if (earlier) note.isRepeated = true;
  else saves.add(name, note);
  try {
    const saved = await send(earlier ? { text: note.text, ageMs: earlier.ageMs } : newKey);
    note.isConfirmed = true;
    return saved;
  } catch (error) {
    // Nothing was written, so the next call is a first attempt again, which no node refuses as undecidable.
    if (!(error instanceof UnconfirmedSaveError) && !note.isRepeated) saves.forget(name, note);
    throw error;
  }
}

/**
 * Refuses an entry that does not say what the person has seen.
 * @param {Entry} seen
 */
function requireBase({ exists, context, value }) {
  if (exists && !context) {
    const advice = "pass the result of a read with values, or of an earlier save, unchanged";
    throw new KvnodeError("bad_context", `the entry has no context: ${advice}`);
  }
  if (exists && !value) {
    throw new KvnodeError("unsupported", "the entry has no single value: save needs a three-way table, so use update");
  }
}
