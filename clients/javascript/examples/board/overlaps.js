// Puts the report of an overlap into words. Its place is a path by IDs, such as
// ["lanes", {id: "todo"}, "cards", {id: "c2"}, "text"], so it names the same card wherever that is by now.

import { findCard, partOf } from "./board.js";
import { knownName } from "./names.js";

/** @import { Overlap } from "kvnode/offline" */
/** @import { Board } from "./board.js" */

/**
 * Returns the part of the board that an overlap is about, or nothing if that is a lane or the whole board.
 * @param {Overlap} overlap
 */
export function partOfOverlap({ place }) {
  const id = idAfter(place, "cards");
  if (id !== undefined) return partOf({ id });
  return ["title", "note", "photo"].find((part) => part === place[0]);
}

/**
 * @param {Overlap} overlap
 * @param {Board | null | undefined} board As it is now.
 */
export function describeOverlap(overlap, board) {
  const { outcome, loser, winner } = overlap, hasLost = outcome === "lost";
  const thing = nameOfPlace(overlap, board), other = nameOfOther(overlap);
  if (outcome === "merged") return `You and ${other} both changed ${thing}. Please check the result.`;
  if (winner.removed) {
    return hasLost
      ? `Your change to ${thing} was lost, because ${other} removed it.`
      : `You removed ${thing} while ${other} was changing it. That change was lost.`;
  }
  if (loser.removed) {
    return hasLost
      ? `You removed ${thing}, but it stays, because ${other} was changing it.`
      : `You changed ${thing} while ${other} was removing it, so it stays.`;
  }
  const result = hasLost ? "Your change was replaced." : "Your change was kept.";
  return `You and ${other} both ${loser.movedTo && winner.movedTo ? "moved" : "changed"} ${thing}. ${result}`;
}

/** @param {Overlap} overlap */
function nameOfOther({ outcome, loser, winner }) {
  if (loser.user === winner.user) return "another window of yours";
  const other = { lost: winner, won: loser, merged: undefined }[outcome]; // either side of a merge may be one's own
  return knownName(other?.user) ?? "someone else";
}

/** @type {(overlap: Overlap, board: Board | null | undefined) => string} */
function nameOfPlace(overlap, board) {
  const { table, place, loser, winner, base } = overlap;
  if (table === "comments") return "a comment";
  // Only the report still has what was removed.
  const reported = loser.value ?? winner.value ?? base ?? {};
  const [cardID, laneID] = [idAfter(place, "cards"), idAfter(place, "lanes")];
  if (cardID !== undefined) return quote("card", (board && findCard(board, cardID) || reported).text);
  if (laneID !== undefined) return quote("lane", (board?.lanes.find(({ id }) => id === laneID) ?? reported).name);
  const part = partOfOverlap(overlap);
  return part ? `the ${part}` : quote("board", (board ?? reported).title);
}

/** @type {(noun: string, name?: string) => string} */
function quote(noun, name) {
  return name ? `the ${noun} “${name}”` : `a ${noun}`;
}

/** @type {(place: Overlap["place"], array: string) => string | undefined} */
function idAfter(place, array) {
  const step = place.includes(array) ? place[place.indexOf(array) + 1] : undefined;
  return typeof step === "object" ? step.id : undefined;
}
