// Puts the answers of a plugin's own rules into the output of json-merge. It runs no module.
//
// This is a port of package ownrules in Go, which describes the format of that output. Both must give the same
// bytes and overlaps, because a browser may store its result.

import { concat, toBytes } from "../encoding.js";
import { MAX_OVERLAP_BYTES, MAX_VALUE_BYTES } from "./guest.js";

/**
 * Result is a value with its overlaps, of which not all may be listed.
 * @typedef {{value: Uint8Array, overlaps: string[], numOverlaps: number}} Result
 */

/**
 * Place is a value with the rule "own" that both sides have changed.
 * @typedef {object} Place
 * @property {number} start Its offset in json-merge's document.
 * @property {number} end
 * @property {number} flags
 * @property {number} numOverlaps How many json-merge has reported at this very place.
 * @property {Uint8Array} rule The rule's path.
 * @property {Uint8Array} pointer
 * @property {Uint8Array} older
 * @property {Uint8Array} newer
 * @property {Uint8Array} base It is empty if both sides have added the value.
 */

/** @typedef {(place: Place, merged: Uint8Array) => Result | undefined} Rule Undefined takes the offered value. */

/**
 * MANUAL means that the rule manual applies, and NEEDS_DECISION that it would have stopped the merge here. A COPY is
 * within the inputs of a derived field, and its overlaps are reported by the place that it repeats.
 */
const Flag = { MANUAL: 1, NEEDS_DECISION: 2, COPY: 4 };
const MAX_PLACES = 16384;
const IMPOSSIBLE_PLACES = "the plugin's copy of json-merge has listed impossible places";
/** A byte order mark is not JSON, so it must not be skipped. */
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** MergeError means that the merge has no result, as at a node, where the key then stays unresolved. */
export class MergeError extends Error {}

/**
 * Completes the output of json-merge. It throws a MergeError, or whatever `rule` throws.
 * @param {Result} offer
 * @param {Rule} rule
 * @returns {Result}
 */
export function applyRules(offer, rule) {
  const merge = new Merge(offer, rule), value = merge.write(0, merge.document.length);
  checkSize(value.length);
  const { offered, added } = merge;
  const overlaps = limitOverlaps([...offered.overlaps, ...added.overlaps]);
  return { value, overlaps, numOverlaps: offered.numOverlaps + added.numOverlaps };
}

/** @param {Pick<Place, "pointer">} place */
export function pointerOf({ pointer }) {
  return decoder.decode(pointer);
}

class Merge {
  /** The overlaps of the rules. */
  added = { overlaps: /** @type {string[]} */ ([]), numOverlaps: 0 };
  #rule;
  #places;
  /** The index of the first place that `write` has not reached. */
  #next = 0;
  /** The bytes that have been written, at all levels. */
  #size = 0;

  /**
   * @param {Result} offer
   * @param {Rule} rule
   */
  constructor({ value, overlaps, numOverlaps }, rule) {
    const end = value.indexOf(0);
    this.document = end < 0 ? value : value.subarray(0, end);
    /** The overlaps of json-merge that still apply. */
    this.offered = { overlaps, numOverlaps };
    this.#places = readPlaces(value.subarray(this.document.length + 1), this.document.length);
    this.#rule = rule;
  }

  /**
   * Returns a part of the document, with the results of the rules in it.
   * @param {number} start
   * @param {number} end
   * @returns {Uint8Array}
   */
  write(start, end) {
    const parts = [];
    while (this.#places[this.#next]?.start < end) {
      const place = this.#places[this.#next++];
      if (place.end > end) throw new MergeError(IMPOSSIBLE_PLACES);
      parts.push(this.#copy(start, place.start));
      parts.push(this.#decide(place, this.write(place.start, place.end)));
      start = place.end;
    }
    return concat([...parts, this.#copy(start, end)]);
  }

  /**
   * @param {number} start
   * @param {number} end
   */
  #copy(start, end) {
    this.#size += end - start;
    return this.document.subarray(start, end);
  }

  /**
   * @param {Place} place
   * @param {Uint8Array} merged
   */
  #decide(place, merged) {
    const answer = this.#rule(place, merged), pointer = pointerOf(place);
    const keepsManualOverlap = !answer && place.flags & Flag.NEEDS_DECISION;
    const addsManualOverlap = answer?.numOverlaps && place.flags & Flag.MANUAL;
    if (keepsManualOverlap || addsManualOverlap) throw new MergeError(`the changes overlap at "${pointer}"`);
    if (!answer) return merged;
    if (!isJSON(answer.value)) throw new MergeError(`the result for "${pointer}" is not JSON`);
    this.#withdrawOverlaps(pointer, place.numOverlaps);
    if (!(place.flags & Flag.COPY)) this.#addOverlaps(pointer, answer);
    this.#size += answer.value.length - merged.length;
    checkSize(this.#size);
    return answer.value;
  }

  /**
   * @param {string} pointer
   * @param {number} count
   */
  #withdrawOverlaps(pointer, count) {
    let left = Math.min(count, this.offered.numOverlaps);
    this.offered.numOverlaps -= left;
    const kept = [];
    for (const overlap of this.offered.overlaps) {
      if (left > 0 && overlap === pointer) left--;
      else kept.push(overlap);
    }
    this.offered.overlaps = kept;
  }

  /**
   * @param {string} pointer
   * @param {Result} answer
   */
  #addOverlaps(pointer, { overlaps, numOverlaps }) {
    this.added.numOverlaps += Math.min(numOverlaps, MAX_OVERLAP_BYTES);
    for (const within of overlaps.slice(0, MAX_OVERLAP_BYTES - this.added.overlaps.length)) {
      // Whatever is not a pointer stands for the place itself.
      this.added.overlaps.push(within.startsWith("/") ? pointer + within : pointer);
    }
  }
}

/**
 * Decodes json-merge's records. A place comes before those within it.
 * @param {Uint8Array} records
 * @param {number} documentBytes
 */
function readPlaces(records, documentBytes) {
  const view = new DataView(records.buffer, records.byteOffset, records.length);
  let at = 0;
  const skip = (/** @type {number} */ size) => {
    if (size > records.length - at) throw new MergeError(IMPOSSIBLE_PLACES);
    at += size;
    return at - size;
  };
  const number = () => view.getUint32(skip(4), true);
  const text = () => records.subarray(skip(number()), at);
  /** @type {Place[]} */
  const places = [];
  while (at < records.length) {
    const numbers = { start: number(), end: number(), flags: number(), numOverlaps: number() };
    places.push({ ...numbers, rule: text(), pointer: text(), older: text(), newer: text(), base: text() });
    const isInDocument = numbers.start < numbers.end && numbers.end <= documentBytes;
    if (!isInDocument || places.length > MAX_PLACES) throw new MergeError(IMPOSSIBLE_PLACES);
  }
  return places.sort((a, b) => a.start - b.start);
}

/**
 * Returns as many overlaps as a verdict can list.
 * @param {string[]} overlaps
 */
function limitOverlaps(overlaps) {
  let size = 0;
  for (const [i, overlap] of overlaps.entries()) {
    size += toBytes(overlap).length + 1;
    if (size > MAX_OVERLAP_BYTES) return overlaps.slice(0, i);
  }
  return overlaps;
}

/** @param {number} size */
function checkSize(size) {
  if (size > MAX_VALUE_BYTES) throw new MergeError(`the merged value has more than ${MAX_VALUE_BYTES} bytes`);
}

/** @param {Uint8Array} value */
function isJSON(value) {
  try {
    JSON.parse(decoder.decode(value));
    return true;
  } catch {
    return false;
  }
}
