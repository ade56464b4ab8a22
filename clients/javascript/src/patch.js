// Encodes a value as its difference from another one, the source. Go has it in internal/base/format/patch.
//
//   patch    kind of checksum, length of the source, length of the result, 8 bytes of its checksum, steps
//   step     number of new bytes, those bytes, number of bytes to copy, their offset in the source
//
// The numbers are unsigned varints. The steps end where the result is complete, so the last one may have no copy.

import { concat, isEqual } from "./encoding.js";
import { findCopies } from "./match.js";
import { sha256 } from "./sha256.js";

/** The size of the smallest value that is worth a patch. */
export const MIN_PATCHED_BYTES = 512;

const SHA256 = 1;
const CHECKSUM_BYTES = 8;
const MAX_RESULT_BYTES = 8 << 20;

/** PatchError says that a patch is damaged, or was made from another value. */
export class PatchError extends Error {}

/** @param {Uint8Array} value */
export async function checksum(value) {
  return (await sha256(value)).subarray(0, CHECKSUM_BYTES);
}

/**
 * Returns a patch that turns the source into the result, or null unless both are large and it saves half.
 * @param {Uint8Array} source
 * @param {Uint8Array} result
 */
export async function makePatch(source, result) {
  const parts = encodeSteps(SHA256, source, result);
  return parts && concat([parts.head, await checksum(result), ...parts.steps]);
}

/**
 * Returns the result of a patch, or throws PatchError.
 * @param {Uint8Array} source
 * @param {Uint8Array} patch
 */
export async function applyPatch(source, patch) {
  const { result, expected } = applySteps(SHA256, source, patch);
  if (!isEqual(await checksum(result), expected)) throw new PatchError();
  return result;
}

/**
 * Is makePatch for any kind of checksum, which the caller puts between the head and the steps.
 * @param {number} kind
 * @param {Uint8Array} source
 * @param {Uint8Array} result
 */
export function encodeSteps(kind, source, result) {
  if (Math.min(source.length, result.length) < MIN_PATCHED_BYTES) return null;
  const head = varints(kind, source.length, result.length);
  /** @type {Uint8Array[]} */
  const steps = [];
  let done = 0;
  for (const { to, from, size } of findCopies(source, result)) {
    steps.push(varints(to - done), result.subarray(done, to), varints(size, from));
    done = to + size;
  }
  if (done < result.length) steps.push(varints(result.length - done), result.subarray(done));
  const size = steps.reduce((sum, part) => sum + part.length, head.length + CHECKSUM_BYTES);
  return size > result.length / 2 ? null : { head, steps };
}

/**
 * Is applyPatch for any kind of checksum. The caller must compare that of the result with the expected one.
 * @param {number} kind
 * @param {Uint8Array} source
 * @param {Uint8Array} patch
 */
export function applySteps(kind, source, patch) {
  const reader = new Reader(patch);
  if (reader.take(1)[0] !== kind || reader.number(source.length) !== source.length) throw new PatchError();
  const result = new Uint8Array(reader.number(MAX_RESULT_BYTES));
  const expected = reader.take(CHECKSUM_BYTES);
  let done = 0;
  const append = (/** @type {Uint8Array} */ bytes) => {
    result.set(bytes, done);
    done += bytes.length;
  };
  while (done < result.length) {
    append(reader.take(reader.number(result.length - done)));
    if (done === result.length) break;
    const size = reader.number(result.length - done);
    const from = reader.number(source.length - size);
    append(source.subarray(from, from + size));
  }
  if (reader.at < patch.length) throw new PatchError();
  return { result, expected };
}

/** @param {number[]} numbers */
function varints(...numbers) {
  /** @type {number[]} */
  const bytes = [];
  for (let number of numbers) {
    for (; number >= 0x80; number >>>= 7) bytes.push(number & 0x7f | 0x80);
    bytes.push(number);
  }
  return Uint8Array.from(bytes);
}

class Reader {
  #patch;
  at = 0;

  /** @param {Uint8Array} patch */
  constructor(patch) {
    this.#patch = patch;
  }

  /** @param {number} size */
  take(size) {
    this.at += size;
    if (this.at > this.#patch.length) throw new PatchError();
    return this.#patch.subarray(this.at - size, this.at);
  }

  /** @param {number} most */
  number(most) {
    for (let number = 0, shift = 0; shift < 35; shift += 7) {
      if (this.at >= this.#patch.length) break;
      const byte = this.#patch[this.at++];
      number += (byte & 0x7f) * 2 ** shift;
      if (number > most) break;
      if (byte < 0x80) return number;
    }
    throw new PatchError();
  }
}
