// Finds the parts of a value that another one has too, for a patch. It follows internal/base/format/patch in Go.
//
// What the two values have in common at their ends is found by comparison. The rest of the source is divided into
// blocks, which are indexed by a hash. A window moves over the rest of the result, and wherever it shows a block, the
// match is extended in both directions.

const BLOCK_BYTES = 16;
/** After this many misses the window's steps grow by two bytes. They stay odd, so that it still meets a block. */
const MISSES_PER_STRIDE = 256;
const MAX_STRIDE = 31;
/** A match is extended backwards over at most this much more than it has found, which keeps the work linear. */
const MAX_LOOK_BACK = 1024;

/**
 * These bytes of the result, at `to`, are those of the source at `from`.
 * @typedef {{to: number, from: number, size: number}} Copy
 */

/**
 * Returns parts of the result that the source has too, in order.
 * @param {Uint8Array} source
 * @param {Uint8Array} result
 */
export function findCopies(source, result) {
  const matcher = new Matcher(source, result);
  const shorter = Math.min(source.length, result.length);
  const head = matcher.commonAfter(0, 0, shorter);
  const tail = matcher.commonBefore(result.length, source.length, shorter - head);
  matcher.add({ to: 0, from: 0, size: head });
  matcher.scan(head, tail);
  matcher.add({ to: result.length - tail, from: source.length - tail, size: tail });
  return matcher.copies;
}

class Matcher {
  #source;
  #result;
  /** @type {Copy[]} */
  copies = [];

  /**
   * @param {Uint8Array} source
   * @param {Uint8Array} result
   */
  constructor(source, result) {
    this.#source = new DataView(source.buffer, source.byteOffset, source.length);
    this.#result = new DataView(result.buffer, result.byteOffset, result.length);
  }

  /**
   * Finds the matches between the common ends.
   * @param {number} head
   * @param {number} tail
   */
  scan(head, tail) {
    const sourceBytes = this.#source.byteLength, end = this.#result.byteLength - tail;
    const blocks = indexBlocks(this.#source, head, sourceBytes - tail);
    for (let at = head, misses = 0; at + BLOCK_BYTES <= end;) {
      const from = blocks[hashBlock(this.#result, at) & blocks.length - 1];
      const size = this.commonAfter(at, from, Math.min(end - at, sourceBytes - from));
      if (size < BLOCK_BYTES) {
        at += Math.min(1 + 2 * Math.floor(misses++ / MISSES_PER_STRIDE), MAX_STRIDE);
        continue;
      }
      const before = this.commonBefore(at, from, Math.min(at, from, size + MAX_LOOK_BACK));
      this.add({ to: at - before, from: from - before, size: before + size });
      at += size;
      misses = 0;
    }
  }

  /**
   * Appends a copy, which replaces those that it covers. Among similar records, the first matches are wrong.
   * @param {Copy} copy
   */
  add({ to, from, size }) {
    while ((this.copies.at(-1)?.to ?? -1) >= to) this.copies.pop();
    const last = this.copies.at(-1);
    const overlap = last ? Math.max(0, last.to + last.size - to) : 0;
    if (size > overlap) this.copies.push({ to: to + overlap, from: from + overlap, size: size - overlap });
  }

  /**
   * Counts the equal bytes that follow these places in the result and the source.
   * @param {number} at
   * @param {number} from
   * @param {number} most
   */
  commonAfter(at, from, most) {
    const result = this.#result, source = this.#source;
    let n = 0;
    while (n + 4 <= most && result.getInt32(at + n) === source.getInt32(from + n)) n += 4;
    while (n < most && result.getUint8(at + n) === source.getUint8(from + n)) n++;
    return n;
  }

  /**
   * @param {number} at
   * @param {number} from
   * @param {number} most
   */
  commonBefore(at, from, most) {
    const result = this.#result, source = this.#source;
    let n = 0;
    while (n + 4 <= most && result.getInt32(at - n - 4) === source.getInt32(from - n - 4)) n += 4;
    while (n < most && result.getUint8(at - n - 1) === source.getUint8(from - n - 1)) n++;
    return n;
  }
}

/**
 * Maps the hash of a block to its offset. Of blocks that collide, it keeps the first.
 * @param {DataView} source
 * @param {number} from
 * @param {number} to
 */
function indexBlocks(source, from, to) {
  const numBlocks = Math.floor((to - from) / BLOCK_BYTES);
  const blocks = new Int32Array(1 << 32 - Math.clz32(numBlocks));
  for (let at = from + (numBlocks - 1) * BLOCK_BYTES; at >= from; at -= BLOCK_BYTES) {
    blocks[hashBlock(source, at) & blocks.length - 1] = at;
  }
  return blocks;
}

/**
 * @param {DataView} bytes
 * @param {number} at
 */
function hashBlock(bytes, at) {
  let hash = 0;
  for (let i = 0; i < BLOCK_BYTES; i += 4) {
    hash = Math.imul(hash ^ bytes.getInt32(at + i), 0x9e3779b1);
    hash ^= hash >>> 15;
  }
  return hash;
}
