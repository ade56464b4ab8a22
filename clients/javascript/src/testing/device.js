// One person's browser in a test.

import { open } from "../offline/index.js";
import { inMemory } from "../offline/memory.js";

/** @import { OpenOptions, Store } from "../offline/types.js" */

/** TestDevice has a storage in memory and a network, which its stores share like tabs. Get one from `node.device`. */
export class TestDevice {
  #options;
  /** @type {Set<Store>} */
  #stores = new Set();
  /** It is aborted while the device is offline. */
  #network = new AbortController();

  /** @param {Pick<OpenOptions, "url" | "user" | "token">} login */
  constructor(login) {
    this.#options = { ...login, ...inMemory() };
  }

  /**
   * Opens a store. To imitate a reload, close it and open another.
   * @param {Pick<OpenOptions, "tables"> & Partial<OpenOptions>} options
   */
  async open({ fetch = globalThis.fetch, ...options }) {
    /** @type {typeof globalThis.fetch} */
    const switchedFetch = async (url, init) => {
      const { signal } = this.#network;
      signal.throwIfAborted();
      return fetch(url, { ...init, signal: init?.signal ? AbortSignal.any([signal, init.signal]) : signal });
    };
    const store = await open({ ...this.#options, ...options, fetch: switchedFetch });
    this.#stores.add(store);
    store.subscribe(({ closed }) => closed && this.#stores.delete(store));
    return store;
  }

  /** Cuts the requests that are in progress, and fails all further ones. */
  goOffline() {
    this.#network.abort(new TypeError("the device is offline"));
  }

  /** Lets the stores connect at once. Await their `sync()` for the result. */
  goOnline() {
    if (this.#network.signal.aborted) this.#network = new AbortController();
    for (const store of this.#stores) store.sync().catch(() => {}); // the status has the failures too
  }

  /** Closes its stores, and keeps their data. */
  async close() {
    await Promise.all([...this.#stores].map((store) => store.close()));
  }
}
