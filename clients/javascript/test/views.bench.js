// Measures one change beside a view of many documents, paired with a store that has the same copy and no view.
//
// Usage: KVNODE=bin/kvnode node clients/javascript/test/views.bench.js [DOCUMENTS]

import { test } from "node:test";
import { Browser, Node, openNotes, until } from "./nodes.js";

const NUM_DOCUMENTS = Number(process.argv[2] ?? 20_000), NUM_ROUNDS = 15, CHANGES_PER_ROUND = 20, BATCH = 5000;

const keyOf = (i) => `order/${String(i).padStart(7, "0")}`;
const orderOf = (i, note) => ({ status: i % 3 ? "open" : "done", due: i * 7919 % 10_000, note: note.padEnd(300) });
const byDate = (a, b) => a.doc.due - b.doc.due;
const median = (values) => values.toSorted((a, b) => a - b)[values.length >> 1];

const node = await new Node("a").start();
const remote = await node.client().table("notes").create({ documents: true });
for (let from = 0; from < NUM_DOCUMENTS; from += BATCH) {
  const numbers = Array.from({ length: Math.min(BATCH, NUM_DOCUMENTS - from) }, (_, i) => from + i);
  await remote.putMany(numbers.map((i) => [keyOf(i), orderOf(i, "")]));
}

/** Returns a function that times some changes, each until a subscriber of the range has it. */
async function openStore(t, rangeOf, query = () => {}) {
  const browser = new Browser([node]), [store, notes] = await openNotes(t, browser);
  await store.sync();
  browser.goOffline();
  let shown = Promise.withResolvers();
  const range = rangeOf?.();
  if (range) t.after(notes.subscribe(range, (entries) => shown.resolve(query(entries))));
  if (range) await until(() => notes.view(range).getSnapshot());
  return async (round) => {
    const began = performance.now();
    for (let i = 0; i < CHANGES_PER_ROUND; i++) {
      const number = (round * CHANGES_PER_ROUND + i) * 6151 % NUM_DOCUMENTS;
      shown = Promise.withResolvers();
      await notes.put(keyOf(number), orderOf(number, `round ${round}`));
      if (range) await shown.promise;
    }
    return (performance.now() - began) / CHANGES_PER_ROUND;
  };
}

test(`a change beside ${NUM_DOCUMENTS} documents`, async (t) => {
  const openOrders = (entries) => entries.filter(({ doc }) => doc.status === "open").sort(byDate);
  const stores = {
    "no view": await openStore(t),
    "a view": await openStore(t, () => ({})),
    "a view, filtered and sorted": await openStore(t, () => ({}), openOrders),
  };
  const times = Object.fromEntries(Object.keys(stores).map((name) => [name, []]));
  for (let round = 0; round < NUM_ROUNDS; round++) {
    for (const [name, change] of Object.entries(stores)) times[name].push(await change(round));
  }
  for (const [name, own] of Object.entries(times)) {
    const ratio = median(own.map((ms, round) => ms / times["no view"][round]));
    t.diagnostic(`${name}: ${median(own).toFixed(2)} ms, ${ratio.toFixed(2)} times`);
  }
});
