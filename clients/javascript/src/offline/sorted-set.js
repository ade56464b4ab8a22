// Strings in order, so that reading a range of them does not visit the others.

/** Each insertion moves the strings behind it, so beyond this many, one sort is faster. */
const MAX_INSERTIONS = 100;

/** SortedSet sorts its changes in only when it is read, so a change costs nearly nothing. */
export class SortedSet {
  /** @type {string[]} */
  #sorted = [];
  /** @type {Set<string>} Those that #sorted lacks. */
  #added = new Set();
  /** @type {Set<string>} Those that #sorted still has. */
  #deleted = new Set();

  /** @param {string} name It must not be in the set. */
  add(name) {
    if (!this.#deleted.delete(name)) this.#added.add(name);
  }

  /** @param {string} name It must be in the set. */
  delete(name) {
    if (!this.#added.delete(name)) this.#deleted.add(name);
  }

  /**
   * Returns the first strings that are at least `from` and below `to`.
   * @param {{from: string, to: string, reverse?: boolean, limit?: number}} range
   */
  range({ from, to, reverse, limit = Infinity }) {
    this.#update();
    const start = this.#countBefore(from), end = this.#countBefore(to);
    if (reverse) return this.#sorted.slice(Math.max(start, end - limit), end).reverse();
    return this.#sorted.slice(start, Math.min(end, start + limit));
  }

  #update() {
    if (this.#added.size + this.#deleted.size > MAX_INSERTIONS) {
      this.#sorted = [...this.#sorted.filter((name) => !this.#deleted.has(name)), ...this.#added].sort();
    } else {
      for (const name of this.#deleted) this.#sorted.splice(this.#countBefore(name), 1);
      for (const name of this.#added) this.#sorted.splice(this.#countBefore(name), 0, name);
    }
    this.#added.clear();
    this.#deleted.clear();
  }

  /** @param {string} name */
  #countBefore(name) {
    let low = 0, high = this.#sorted.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#sorted[middle] < name) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
