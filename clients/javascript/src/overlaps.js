// The reports that tell a person of the overlaps of their own edits.

import { bytesField, dataField } from "./encoding.js";

/** @import { Data } from "./types.js" */

/**
 * @typedef {object} OverlapSide One of the two changes.
 * @property {string} [user] Who has made it, if that is known.
 * @property {string} [device] It takes the place of `user` in a cluster without users.
 * @property {string} [time]
 * @property {any} [value] What it had at the place.
 * @property {boolean} [removed]
 * @property {Place} [movedTo] Where it has moved the element.
 */
/** @typedef {(string | number | Record<string, any>)[]} Place Such as `["cards", {id: "c7"}, "due"]`. */
/**
 * @typedef {object} OverlapReport
 * @property {string} id With `order`, it identifies the report.
 * @property {number} order
 * @property {string} table
 * @property {Data} key
 * @property {Place} place
 * @property {boolean} [repeatedId] Another element of the document has the last ID of `place` too.
 * @property {string} pointer The place as a JSON Pointer or a line number, at the time of the merge.
 * @property {"lost" | "won" | "merged"} outcome With "merged", the result differs from both, and `winner` is the newer.
 * @property {any} [base] What both had read there.
 * @property {OverlapSide} loser
 * @property {OverlapSide} winner
 * @property {boolean} [text] The key's value is not JSON, and the report has its lines as strings.
 * @property {boolean} [cut] The report has no values, because one is binary or above 256 KiB.
 * @property {number} [shape] That of `place` and the values, if the table's plugin had one at the time of the merge.
 * @property {string} conflict The ID of the entry in the journal of conflicts.
 */

/**
 * LostEdit has the fields of a report that restoring needs.
 * @typedef {Pick<OverlapReport, "key" | "place" | "loser" | "winner"> & Partial<Omit<OverlapReport, "id">>} LostEdit
 */

export const OVERLAPS_PATH = "/v1/overlaps";

/**
 * @param {Record<string, any>} json
 * @returns {OverlapReport}
 */
export function decodeReport({ key_base64: encodedKey, repeated_id: repeatedId, ...json }) {
  const key = json.key ?? bytesField({ key_base64: encodedKey }, "key");
  const sides = { loser: decodeSide(json.loser), winner: decodeSide(json.winner) };
  return /** @type {OverlapReport} */ ({ ...json, ...repeatedId && { repeatedId }, key, ...sides });
}

/** @param {Record<string, any>} json */
function decodeSide({ moved_to: movedTo, ...side }) {
  return movedTo ? { ...side, movedTo } : side;
}

/** @param {LostEdit} report */
export function encodeLostEdit({ table, key, place, repeatedId, outcome, base, loser, winner, text, cut, shape }) {
  if (!loser || !winner) throw new TypeError("pass a report from client.overlaps(), not an entry's overlap");
  const encodeSide = (/** @type {OverlapSide} */ { movedTo, ...side }) => ({ ...side, moved_to: movedTo });
  const sides = { loser: encodeSide(loser), winner: encodeSide(winner) };
  return { table, ...dataField("key", key), place, repeated_id: repeatedId, outcome, base, ...sides, text, cut, shape };
}

/** @param {Pick<OverlapReport, "id" | "order">[]} reports */
export function dismissalsOf(reports) {
  return { overlaps: reports.map(({ id, order }) => ({ id, order })) };
}
