// Measures a holder's first copy and a change of hands, paired between two nodes. One has ten times the records.
//
// Usage: KVNODE=bin/kvnode node clients/javascript/test/held.bench.js [RECORDS]

import process from "node:process";
import { startNode } from "kvnode/testing";

const NUM_RECORDS = Number(process.argv[2] ?? 10_000), NUM_HELD = 50, NUM_ROUNDS = 21, BATCH = 5000;

const keyOf = (i) => `co/acme/${String(i).padStart(7, "0")}/`;
const orderOf = (user) => ({ holders: { [`app:${user}`]: true }, note: "".padEnd(300) });
const median = (values) => values.toSorted((a, b) => a - b)[values.length >> 1];

async function timed(work) {
  const began = performance.now();
  await work();
  return performance.now() - began;
}

/** Returns functions that time each case. Each technician holds NUM_HELD records, from all over the table. */
async function casesAt(node, numRecords) {
  const orders = await node.client().table("orders").create({ documents: true }), numUsers = numRecords / NUM_HELD;
  for (let from = 0; from < numRecords; from += BATCH) {
    const numbers = Array.from({ length: Math.min(BATCH, numRecords - from) }, (_, i) => from + i);
    await orders.putMany(numbers.map((i) => [keyOf(i), orderOf(i % numUsers)]));
  }
  const copyOf = async (device) => {
    const store = await device.open({ tables: ["orders"] });
    await store.sync();
    return store;
  };
  const receiver = (await copyOf(await node.device("0"))).table("orders");
  let shown = Promise.withResolvers();
  receiver.subscribe({}, (entries) => entries.length > NUM_HELD && shown.resolve());
  return {
    "a first copy": async (round) => {
      const device = await node.device(String(round + 1)), ms = await timed(() => copyOf(device));
      await device.close();
      return ms;
    },
    "a change of hands, until the device has the record": (round) => timed(async () => {
      shown = Promise.withResolvers();
      await orders.put(keyOf(NUM_ROUNDS + 1 + round), orderOf(0));
      await shown.promise;
    }),
  };
}

const options = { issuerFlags: ["--held", "orders:co/acme/"] };
await using small = await startNode(options), large = await startNode(options);
const cases = [await casesAt(small, NUM_RECORDS), await casesAt(large, 10 * NUM_RECORDS)];
for (const name of Object.keys(cases[0])) {
  const pairs = [];
  for (let round = 0; round < NUM_ROUNDS; round++) {
    pairs.push([await cases[0][name](round), await cases[1][name](round)]);
  }
  const ms = median(pairs.map(([few]) => few)), ratio = median(pairs.map(([few, many]) => many / few));
  console.log(`${name}: ${ms.toFixed(1)} ms beside ${NUM_RECORDS} records; ${ratio.toFixed(2)} times at ten times`);
}
