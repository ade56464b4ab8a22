// Tells a key that does not exist from one that has not arrived yet. A copy from an earlier visit can be read at once,
// but it lacks the keys that were created since. Only one that has caught up, and still follows a node, has them all.

import { isPaused } from "./space-copy.js";

/** @import { Database } from "./database.js" */
/** @import { Link } from "./leader.js" */
/** @import { Key } from "./wire.js" */

/** CaughtUp is the set of a tab's tables whose copies have caught up since the connection last failed. */
export class CaughtUp {
  #database;
  #tables;
  #onChange;
  /** @type {Set<string>} */
  #caughtUp = new Set();
  /** The tables that still lack their first copy. */
  #uncopied;

  /**
   * @param {Database} database
   * @param {string[]} tables
   * @param {(hasAll: boolean) => void} onChange
   */
  constructor(database, tables, onChange) {
    this.#database = database;
    this.#tables = tables;
    this.#onChange = onChange;
    this.#uncopied = new Set(tables.filter((table) => !database.meta.tables.has(table)));
  }

  /**
   * Reports whether the copy would have a key if that existed.
   * @param {string} table
   * @param {Key} key
   */
  includes(table, key) {
    const copy = this.#database.meta.tables.get(table)?.copy;
    const isDelayed = copy && (copy.awaited.has(key) || isPaused(copy, key));
    return this.#caughtUp.has(table) && !isDelayed;
  }

  /** Must be called after each change of the database. A first copy is stored only once it has caught up. */
  noteChange() {
    const copied = [...this.#uncopied].filter((table) => this.#database.meta.tables.has(table));
    for (const table of copied) this.#uncopied.delete(table);
    if (copied.length > 0) this.add(copied);
  }

  /** @param {Link} link */
  async noteLink({ connected, error, caughtUp = [] }) {
    if (!connected && error) {
      this.#caughtUp = new Set();
      this.#onChange(false);
    }
    const set = this.#caughtUp, added = this.#tables.filter((table) => caughtUp.includes(table) && !set.has(table));
    if (!connected || added.length === 0) return;
    // The leading tab may be another one, whose last changes this one has not seen yet.
    const isRead = await this.#database.transact("read", () => true).catch(() => false);
    const hasFailedSince = set !== this.#caughtUp;
    if (isRead && !hasFailedSince) await this.add(added);
  }

  /** @param {string[]} tables */
  async add(tables) {
    for (const table of tables) this.#caughtUp.add(table);
    // The subscriptions are first, or a page would show "no documents" for a moment.
    await this.#database.idle();
    this.#onChange(this.#caughtUp.size === this.#tables.length);
  }
}
