// Indexes of the writes, so that the cost of an edit or a push does not depend on the length of the queue.

/** @import { Write } from "./types.js" */

/** @typedef {string | number | boolean} Name */
/** @typedef {{writes: Map<number, Write>, highestRank: number, isSorted: boolean}} Group */

/** Groups divides some of the writes into named groups, each in the order of a rank. */
export class Groups {
  /** @type {Map<Name, Group>} */
  #groups = new Map();
  #nameOf;
  #rankOf;

  /**
   * @param {(write: Write) => Name | undefined} nameOf Returns undefined for a write that is in no group.
   * @param {(write: Write) => number} [rankOf]
   */
  constructor(nameOf, rankOf = ({ position }) => position) {
    this.#nameOf = nameOf;
    this.#rankOf = rankOf;
  }

  /**
   * Returns the writes of a group. The caller must not change any write while it iterates.
   * @param {Name} name
   * @returns {IteratorObject<Write, undefined>}
   */
  of(name) {
    const group = this.#groups.get(name);
    if (!group) return [].values();
    if (!group.isSorted) this.#sort(group);
    return group.writes.values();
  }

  /** @param {Name} name */
  first(name) {
    return this.of(name).next().value;
  }

  /** @param {Name} name */
  count(name) {
    return this.#groups.get(name)?.writes.size ?? 0;
  }

  names() {
    return this.#groups.keys();
  }

  /**
   * Follows the change of the write at one position.
   * @param {Write | undefined} old
   * @param {Write | undefined} next
   */
  replace(old, next) {
    const from = old && this.#nameOf(old), to = next && this.#nameOf(next);
    const keepsPlace = old && next && from === to && this.#rankOf(old) === this.#rankOf(next);
    if (old && from !== undefined && !keepsPlace) this.#delete(from, old);
    if (next && to !== undefined) this.#set(to, next);
  }

  /** @type {(name: Name, write: Write) => void} */
  #set(name, write) {
    const rank = this.#rankOf(write);
    const group = this.#groups.get(name) ?? { writes: new Map(), highestRank: rank, isSorted: true };
    if (rank < group.highestRank && !group.writes.has(write.position)) group.isSorted = false;
    group.highestRank = Math.max(group.highestRank, rank);
    group.writes.set(write.position, write);
    this.#groups.set(name, group);
  }

  /** @type {(name: Name, write: Write) => void} */
  #delete(name, { position }) {
    const writes = this.#groups.get(name)?.writes;
    writes?.delete(position);
    if (writes?.size === 0) this.#groups.delete(name);
  }

  /** @param {Group} group */
  #sort(group) {
    const writes = [...group.writes.values()].sort((a, b) => this.#rankOf(a) - this.#rankOf(b));
    group.writes = new Map(writes.map((write) => [write.position, write]));
    group.highestRank = this.#rankOf(writes[writes.length - 1]);
    group.isSorted = true;
  }
}
