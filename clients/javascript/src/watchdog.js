import { UnavailableError } from "./errors.js";
import { abortable, onAbort } from "./wait.js";

/** @import { Endpoint } from "./endpoint.js" */

/**
 * Watchdog aborts one request if its node is frozen. A timeout cannot tell that: the kernel keeps the
 * connection of a stopped process open, and a live node may be silent for a long time. So a request
 * is aborted only if the node does not answer a health check either.
 */
export class Watchdog {
  #controller = new AbortController();
  #endpoint;
  #unlink;

  /**
   * @param {Endpoint} endpoint
   * @param {AbortSignal} [signal] The caller's signal.
   */
  constructor(endpoint, signal) {
    this.#endpoint = endpoint;
    this.#unlink = onAbort(signal, (reason) => this.#controller.abort(reason));
    /** @type {AbortSignal} */
    this.signal = this.#controller.signal;
  }

  /**
   * Waits for a network operation, and converts its failure.
   * @template T
   * @param {Promise<T>} operation
   */
  async wait(operation) {
    let isWaiting = true;
    const timer = setInterval(async () => {
      if (await this.#endpoint.isFrozen() && isWaiting) this.#controller.abort(this.#endpoint.frozenError());
    }, this.#endpoint.probeInterval);
    try {
      return await abortable(operation, this.signal);
    } catch (cause) {
      this.stop();
      const error = this.signal.aborted ? this.signal.reason : this.#endpoint.networkError(cause);
      if (error instanceof UnavailableError) this.#endpoint.markFailed();
      throw error;
    } finally {
      isWaiting = false;
      clearInterval(timer);
    }
  }

  stop() {
    this.#unlink();
  }
}
