// Repeats a call that the copy's rights forbid, after asking a node. The person may just have joined a team, and the
// feed still has the rights of the token from before. A call for a prefix that is being copied waits likewise.

import { nodeError } from "../errors.js";
import { UncopiedError } from "./prefixes.js";

/** @import { Step } from "./database.js" */
/** @import { Right } from "./identity.js" */
/** @import { DeviceStore } from "./store.js" */
/** @import { Mode } from "./types.js" */
/** @import { Key } from "./wire.js" */

/** NewRights keeps the calls for one key in order while the first of them waits. */
export class NewRights {
  #store;
  /** @type {Set<{table: string, keys?: Set<Key>, done: Promise<unknown>}>} */
  #waiting = new Set();

  /** @param {DeviceStore} store */
  constructor(store) {
    this.#store = store;
  }

  /**
   * @template T
   * @param {string} table
   * @param {Mode} mode
   * @param {(step: Step) => Promise<T>} work
   * @param {{signal?: AbortSignal, peekedID?: string, keys?: Key[]}} options With the ID of its key, a read is a
   *   `peek`. A batch names its keys, since it stops at the first that is forbidden.
   * @returns {Promise<T>}
   */
  async transact(table, mode, work, { signal, peekedID, keys }) {
    const { database } = this.#store;
    /** @type {Right[]} */
    let rights = [];
    let uncopied;
    const earlier = () => this.#earlier(table, keys ?? rights.map(({ key }) => key));
    const inOrder = async (/** @type {Step} */ step) => {
      rights = step.rights;
      const result = await work(step);
      // The right has just arrived, and this put must not overtake an earlier one that is about to be repeated.
      if (earlier().length > 0) throw nodeError({ code: "forbidden" });
      return result;
    };
    try {
      return await (peekedID ? database.peek(() => [peekedID], inOrder) : database.transact(mode, inOrder));
    } catch (error) {
      if (error instanceof UncopiedError) uncopied = error.details.span;
      else if (/** @type {any} */ (error)?.code !== "forbidden") throw error;
    }
    const right = rights.at(-1) ?? { table };
    const arrival = uncopied ? this.#store.awaitKeys(table, uncopied, signal) : this.#store.awaitRight(right, signal);
    const turn = Promise.all([arrival, Promise.allSettled(earlier())]);
    const ownKeys = right.key ? new Set(keys ?? [right.key]) : undefined;
    const call = { table, keys: ownKeys, done: turn.then(() => database.transact(mode, work)) };
    if (mode !== "read") this.#waiting.add(call);
    return call.done.finally(() => this.#waiting.delete(call));
  }

  /**
   * Returns the waiting writes that may be for one of the keys. A call for a table without a copy names none.
   * @param {string} table
   * @param {(Key | undefined)[]} keys
   */
  #earlier(table, keys) {
    const overlaps = (/** @type {Set<Key> | undefined} */ own) => !own || keys.some((key) => key && own.has(key));
    return [...this.#waiting].filter((call) => call.table === table && overlaps(call.keys)).map(({ done }) => done);
  }
}
