// How a Y.Doc is stored: as a JSON object from random IDs to updates in base64.
//
// A member is added once, never changed, and removed only by a write that adds another with all its content. So
// json-merge needs no rule, and finds no overlap. If two clients compact at once, both results stay until the next
// compaction, which is harmless, because Yjs ignores what it already has.

import * as Y from "yjs";
import { fromBase64, toBase64 } from "../encoding.js";
import { randomHex } from "../offline/tasks.js";
import { xxh3 } from "../offline/xxh3.js";

/** @typedef {Record<string, string>} Members */

/** From this many members on, one write in ten compacts. If all did, typists would always do so at the same time. */
const COMPACT_FROM = 50, COMPACT_CHANCE = 0.1;

/**
 * @param {Uint8Array} update
 * @returns {Members}
 */
export function newMember(update) {
  return { [randomHex(8)]: toBase64(update) };
}

/**
 * Returns a member whose ID and client ID depend only on its content. A fixed client ID would corrupt the document if
 * two people used different templates.
 * @param {(doc: Y.Doc) => void} fill
 * @returns {Members}
 */
export function templateMember(fill) {
  /** @param {number} clientID */
  const updateOf = (clientID) => {
    const doc = Object.assign(new Y.Doc(), { clientID });
    fill(doc);
    return Y.encodeStateAsUpdate(doc);
  };
  const update = updateOf(Number(BigInt.asUintN(32, xxh3(updateOf(0)))));
  return { [xxh3(update).toString(16)]: toBase64(update) };
}

/**
 * Returns the text that an update inserts.
 * @param {Uint8Array} update In the second encoding of Yjs.
 */
export function textOf(update) {
  const contents = Y.decodeUpdateV2(update).structs.map((struct) => struct instanceof Y.Item && struct.content);
  return contents.map((content) => content instanceof Y.ContentString ? content.str : "").join("");
}

/**
 * Applies a member's update, and throws if it is malformed.
 * @param {Y.Doc} doc
 * @param {unknown} member
 */
export function applyMember(doc, member) {
  if (typeof member !== "string") throw new TypeError("it is not a string");
  const update = fromBase64(member);
  Y.decodeUpdate(update); // applyUpdate would apply the first part of a truncated one
  Y.applyUpdate(doc, update);
}

/**
 * Returns the IDs of the members that the next write should compact.
 * @param {Members} members
 * @param {number} random From 0 to 1.
 */
export function dueForCompaction(members, random) {
  const ids = Object.keys(members), sizeOf = (/** @type {string} */ id) => String(members[id]).length;
  if (ids.length < COMPACT_FROM || random >= COMPACT_CHANCE) return [];
  const [largest, ...rest] = ids.sort((a, b) => sizeOf(b) - sizeOf(a));
  // Rewriting the largest member sends nearly the whole document to everybody.
  const keepsLargest = rest.reduce((sum, id) => sum + sizeOf(id), 0) < sizeOf(largest) / 2;
  return keepsLargest ? rest : ids;
}

/**
 * Replaces some members with one. Yjs also encodes the updates whose predecessors are missing. Malformed members stay.
 * @param {Members} members
 * @param {string[]} ids
 */
export function compact(members, ids) {
  if (ids.length === 0) return members;
  const { doc, loaded } = load(members, ids);
  const kept = Object.entries(members).filter(([id]) => !loaded.has(id));
  return { ...Object.fromEntries(kept), ...newMember(Y.encodeStateAsUpdate(doc)) };
}

/**
 * Returns the members without the content that has been deleted, or the same object if they have none.
 * @param {Members} members
 * @returns {Members}
 */
export function withoutDeleted(members) {
  const { doc, loaded } = load(members, Object.keys(members));
  const hasDeleted = (/** @type {string} */ id) => {
    return Y.decodeUpdate(fromBase64(members[id])).structs.some((struct) => hasDeletedContent(struct, doc));
  };
  const ids = [...loaded].sort((a, b) => members[b].length - members[a].length);
  if (!ids.some(hasDeleted)) return members;
  // Correcting a typo must not send the whole document to everybody.
  const largest = hasDeleted(ids[0]) ? [] : [ids[0]];
  const kept = Object.entries(members).filter(([id]) => !loaded.has(id) || largest.includes(id));
  const rest = Y.encodeStateAsUpdate(doc, Y.encodeStateVector(load(members, largest).doc));
  return { ...Object.fromEntries(kept), ...newMember(rest) };
}

/**
 * Reports whether a part of an update has content of which a document has deleted some.
 * @param {Y.AbstractStruct} struct
 * @param {Y.Doc} doc
 */
function hasDeletedContent(struct, { store }) {
  const { client, clock } = struct.id, current = store.clients.get(client) ?? [];
  const hasContent = struct instanceof Y.Item && !(struct.content instanceof Y.ContentDeleted);
  if (!hasContent || clock >= Y.getState(store, client)) return false;
  for (let i = Y.findIndexSS(current, clock); current[i]?.id.clock < clock + struct.length; i++) {
    if (current[i].deleted) return true;
  }
  return false;
}

/**
 * Returns a member with what a document has and the members lack, if there is any such thing.
 * @param {Members} members
 * @param {Y.Doc} source
 */
export function missingFrom(members, source) {
  const { doc } = load(members, Object.keys(members));
  /** @type {Members} */
  const missing = {};
  doc.on("update", (update) => Object.assign(missing, newMember(update)));
  Y.applyUpdate(doc, Y.encodeStateAsUpdate(source, Y.encodeStateVector(doc)));
  return missing;
}

/**
 * Returns an update that gives a document the content of earlier members. The document has forgotten its removed text,
 * so this loads the members, applies all later changes to them, and lets Yjs undo those.
 * @param {Members} members
 * @param {Y.Doc} current
 */
export function revertingUpdate(members, current) {
  const { doc } = load(members, Object.keys(members));
  // Updates do not name the type of a root. Yjs tracks only roots that have one, but any type will do.
  const roots = [...current.share.keys()].map((name) => doc.getMap(name));
  // Yjs tidies up formatting in a second transaction, which must be part of the same step.
  const later = new Y.UndoManager(roots, { doc, captureTimeout: Infinity });
  Y.applyUpdate(doc, Y.encodeStateAsUpdate(current));
  later.undo();
  return Y.encodeStateAsUpdate(doc, Y.encodeStateVector(current));
}

/**
 * Reports whether the members have all insertions up to a state vector.
 * @param {Members} members
 * @param {Map<number, number>} clocks
 */
export function covers(members, clocks) {
  const { doc } = load(members, Object.keys(members));
  return [...clocks].every(([client, clock]) => Y.getState(doc.store, client) >= clock);
}

/**
 * @param {Members} members
 * @param {string[]} ids
 */
function load(members, ids) {
  const doc = new Y.Doc(), loaded = new Set();
  for (const id of ids) {
    try {
      applyMember(doc, members[id]);
      loaded.add(id);
    } catch {
      // The provider reported it when it arrived.
    }
  }
  return { doc, loaded };
}
