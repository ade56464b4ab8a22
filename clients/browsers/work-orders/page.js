// What a person's page does in the story of the work orders. It runs in Node.js, and in a browser.

/** Page edits the orders of one store. It runs the first version of the application until it meets a newer order. */
export class Page {
  /** The keys that the page has ever shown. */
  seen = new Set();
  entries = [];
  version = 0;
  #versions;
  #orders;

  /** @param versions The modules model.js of both versions. */
  constructor(store, versions) {
    this.store = store;
    this.#versions = versions;
    this.#orders = store.table("orders");
    this.#orders.subscribe({}, (entries) => {
      this.entries = entries;
      for (const { key } of entries) this.seen.add(key);
    });
  }

  /**
   * Saves an edit of the order at a position from 0 to 1, and describes it. It returns nothing if no order suits.
   * @param {"fit" | "complete" | "assign" | "reopen" | "retitle"} action
   */
  async edit(action, position, user) {
    const status = action === "reopen" ? "done" : "open";
    const suitable = this.entries.filter(({ doc }) => doc.status === status);
    const entry = suitable[Math.floor(position * suitable.length)];
    if (!entry) return undefined;
    if (entry.doc.shape) this.version = 1; // the page has asked for a reload
    const { read, assign, fitPart } = this.#versions[this.version], order = read(entry.doc);
    const value = {
      fit: () => fitPart(order, "valve", 5),
      complete: () => ({ ...order, status: "done" }),
      assign: () => assign(order, user),
      reopen: () => assign({ ...order, status: "open" }, user),
      retitle: () => ({ ...order, title: "Mine" }),
    }[action]();
    const refusal = await this.#orders.save(entry, value).then(() => undefined, (error) => error.code ?? error.stack);
    return { action, refusal, key: entry.key, part: value.parts.at(-1)?.id, version: this.version };
  }

  /** Delivers everything, and returns the orders that are left. */
  async settle() {
    await this.store.sync();
    const { pending, lost } = this.store.status();
    const orders = Object.fromEntries((await Array.fromAsync(this.#orders.scan())).map(({ key, doc }) => [key, doc]));
    return { orders, numUnsettled: pending.length + lost.length, seen: [...this.seen] };
  }
}
