import { onAbort } from "./wait.js";

/** Limiter has a fixed number of slots, and gives them out in the order of asking. */
export class Limiter {
  #free;
  /** @type {Set<() => void>} */
  #waiters = new Set();
  /** An iterator of a Set sees later additions, provided that it is never advanced past the end. */
  #queue = this.#waiters.values();

  /** @param {number} slots */
  constructor(slots) {
    this.#free = slots;
  }

  /**
   * Waits for a slot, which the caller must release.
   * @param {AbortSignal} [signal]
   * @returns {Promise<void>}
   */
  async acquire(signal) {
    signal?.throwIfAborted();
    if (this.#free > 0) {
      this.#free--;
      return;
    }
    await new Promise((resolve, reject) => {
      const admit = () => {
        this.#waiters.delete(admit);
        unlink();
        resolve(undefined);
      };
      const unlink = onAbort(signal, (reason) => {
        this.#waiters.delete(admit);
        unlink();
        reject(reason);
      });
      this.#waiters.add(admit);
    });
  }

  release() {
    if (this.#waiters.size > 0) this.#queue.next().value?.();
    else this.#free++;
  }
}
