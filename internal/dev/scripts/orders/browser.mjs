// Checks that the JavaScript client merges random orders with a shop's plugin exactly as a node does.
//
// Usage: node internal/dev/scripts/orders/browser.mjs MODULE     KVNODE names the binary.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import process from "node:process";
import {
  assertSameOutcomes, outcomesAtDevice, outcomesAtNode, seeded,
} from "../../../../clients/javascript/test/own-rules.js";

const FOLDER = new URL("../../../../clients/javascript/src/offline/", import.meta.url).href;
const random = seeded(1), line = (id) => ({ id, qty: 1 + random(5), price: random(5000) / 100 });

function edited({ lines, notes, ...order }) {
  const kept = lines.filter(() => random(10) > 0).map((one) => ({ ...one, qty: one.qty + random(2) }));
  return {
    ...order,
    status: ["open", "cancelled", "shipped", 7][random(3) + Number(random(20) === 0)], // Go and Rust refuse the number
    notes: random(2) === 0 ? `${notes} Größe ${random(9)}.` : notes,
    lines: random(2) === 0 ? [...kept, line(`new ${random(1000)}`)] : kept,
  };
}

const merges = Array.from({ length: 200 }, (_, i) => {
  // Every fiftieth order is larger than the first buffer for frames.
  const lines = Array.from({ length: i % 50 === 1 ? 600 : random(8) }, (_, id) => line(`line ${id}`));
  const base = { status: "open", paid: false, notes: "Ring twice.", lines, total: 0, unknown: { rate: 1.5 } };
  return { base: JSON.stringify(base), older: JSON.stringify(edited(base)), newer: JSON.stringify(edited(base)) };
});

const module = readFileSync(process.argv[2]), got = await outcomesAtDevice(FOLDER, module.toString("base64"), merges);
assertSameOutcomes(merges, got, outcomesAtNode(module, merges));
assert.ok(got.filter((outcome) => outcome && JSON.parse(outcome.value).total > 0).length > 150);
