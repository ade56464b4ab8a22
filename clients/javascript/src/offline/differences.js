// Blocks of a feed that are sent as their differences from earlier ones. See internal/sync/feed/differences.go.

import { concat } from "../encoding.js";
import { need, Reader } from "./wire.js";

export const DIFFERENCES_MARK = 1;
const WINDOW_BYTES = 2 << 10;

/** Window has the last contents of such blocks in one feed. */
export class Window {
  /** @type {Uint8Array} */
  #recent = new Uint8Array();

  /**
   * Returns the contents of the next block.
   * @param {Uint8Array} steps
   */
  expand(steps) {
    const from = new Reader(steps), parts = [];
    for (let position = 0, bytes = 0; from.peek() !== undefined;) {
      const added = from.take(from.number()), isLast = from.peek() === undefined;
      const size = isLast ? 0 : from.number(), start = isLast ? 0 : position + added.length + from.signed();
      position = start + size;
      bytes += added.length + size;
      need(start >= 0 && position <= this.#recent.length && bytes <= WINDOW_BYTES);
      parts.push(added, this.#recent.subarray(start, position));
    }
    const contents = concat(parts);
    this.#recent = concat([this.#recent, contents]).subarray(-WINDOW_BYTES);
    return contents;
  }
}
