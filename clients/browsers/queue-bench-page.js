// The part of queue-bench.js that uses a store. It runs in a page and in Node.js.

const keyOf = (i) => `order/${String(i).padStart(7, "0")}`;
const orderOf = (i, note = "") => ({ i, note: note.padEnd(100) });

/** Each of these adds one write to the queue, or changes one. */
const VERBS = {
  put: (table, i) => table.put(`put/${i}`, orderOf(i)),
  save: async (table, i) => table.save(await table.get(keyOf(i)), orderOf(i, "saved")),
  modify: (table, i) => table.modify(keyOf(i), () => orderOf(i, "modified")),
  delete: (table, i) => table.delete(keyOf(i)),
};

async function timed(work) {
  const began = performance.now();
  await work();
  return performance.now() - began;
}

/** Opens a store that is offline and has some pending writes. Its functions return the milliseconds for each write. */
export async function openQueue(source, { url, name, size, isInMemory }) {
  const { open } = await import(`${source}/offline/index.js`);
  const { inMemory } = await import(`${source}/offline/memory.js`);
  let isOffline = false, unsubscribe;
  const options = {
    url, user: name, tables: [name], ...isInMemory && inMemory(),
    fetch: (...args) => isOffline ? Promise.reject(new TypeError("offline")) : fetch(...args),
  };
  const first = await open(options);
  await first.sync();
  await first.close();
  isOffline = true;
  const store = await open(options), table = store.table(name);
  await fill(source, store, name, size);
  return {
    async write({ verb, from, count, isSubscribed }) {
      unsubscribe?.();
      unsubscribe = isSubscribed ? store.subscribe(({ pending }) => pending.length) : undefined;
      return await timed(async () => {
        for (let i = from; i < from + count; i++) await VERBS[verb](table, i);
      }) / count;
    },
    async deliver() {
      const count = store.status().pending.length;
      isOffline = false;
      return await timed(() => store.sync()) / count;
    },
    /** A package without putMany puts the pairs one by one. */
    async putMany({ from, count }) {
      const pairs = Array.from({ length: count }, (_, i) => [`many/${from + i}`, orderOf(i)]);
      return await timed(async () => {
        if (table.putMany) await table.putMany(pairs);
        else for (const [key, value] of pairs) await table.put(key, value);
      }) / count;
    },
    close: () => store.destroy({ force: true }),
  };
}

/** Uses the queue itself, so that it also works with a package that has no putMany. */
async function fill(source, store, table, size) {
  const { copyOf } = await import(`${source}/offline/entries.js`);
  await store.database.transact("sync", async (step) => {
    const copy = await copyOf(step, table, keyOf(0));
    for (let i = 0; i < size; i++) {
      const value = new TextEncoder().encode(JSON.stringify(orderOf(i)));
      step.queue.write(step.now, { table, key: keyOf(i), value, copy, mayBeFolded: true });
    }
  });
}
