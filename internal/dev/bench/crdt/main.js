// Measures a CRDT library: node main.js automerge|yjs. For each job on a line of its input (see
// ../crdt.go), it prints a line of figures. A wrong document ends the process with an error.

import assert from "node:assert/strict";
import { createInterface } from "node:readline";

/** @import { Library, Replica, Scalar } from "./library.js" */

/** @typedef {{replica: number, document: number, record: number, amount: number, text: string}} Edit */
/** @typedef {{initial: Record<string, unknown>, steps: Edit[][], want: unknown[]}} Script */
/** @typedef {Record<string, Scalar>} Flat */
/** @typedef {{documents: number, base: Flat, older: Flat, newer: Flat, merged: Flat}} Split */
/** @typedef {{script?: Script, split?: Split}} Job */

/** @type {Library} */
const library = (await import(`./${process.argv[2]}.js`)).default;
for await (const line of createInterface({ input: process.stdin })) {
  const { script, split } = /** @type {Job} */ (JSON.parse(line));
  console.log(JSON.stringify(script ? measureEdits(script) : measureHealing(/** @type {Split} */ (split))));
}

/** @param {Script} script */
function measureEdits({ initial, steps, want }) {
  const saved = library.create(initial);
  const documents = want.map(() => replicasOf(saved));
  let sent = 0;
  const cpu = processorTime(() => steps.forEach((edits) => (sent += step(documents, edits))));
  documents.forEach((replicas, i) => check(replicas, want[i]));
  const kept = documents.reduce((sum, [first]) => sum + first.save().length - saved.length, 0);
  const edits = steps.flat().length;
  return { cpu_us: cpu / edits, wire_bytes: sent / edits, kept_bytes: kept / edits };
}

/**
 * Makes concurrent edits, and then delivers each to the other replicas of its document.
 * @param {Replica[][]} documents
 * @param {Edit[]} edits
 * @returns {number} the bytes delivered
 */
function step(documents, edits) {
  /** @type {Map<Replica, Uint8Array[]>} */
  const inboxes = new Map();
  let sent = 0;
  for (const { document, replica, record, amount, text } of edits) {
    const author = documents[document][replica];
    const update = author.edit(["records", record], (get) => ({ total: Number(get("total")) + amount, text }));
    for (const other of documents[document].filter((r) => r !== author)) {
      inboxes.set(other, [...(inboxes.get(other) ?? []), update]);
      sent += update.length;
    }
  }
  inboxes.forEach((updates, replica) => replica.receive(updates));
  return sent;
}

/** @param {Split} split */
function measureHealing({ documents, base, older, newer, merged }) {
  const saved = library.create(base);
  /** @param {Flat} version */
  const changesOf = (version) => Object.fromEntries(Object.entries(version).filter(([name, value]) => value !== base[name]));
  /** @param {Replica[]} replicas */
  const diverge = ([a, b, c]) => {
    a.edit([], () => changesOf(older));
    c.receive([b.edit([], () => changesOf(newer))]);
  };
  /** @param {Replica[]} replicas */
  const heal = ([a, b, c]) => {
    library.sync(a, b);
    library.sync(a, c);
    return a.read();
  };
  const all = Array.from({ length: documents }, () => replicasOf(saved));
  all.forEach(diverge);
  const cpu = processorTime(() => all.forEach(heal));
  all.forEach((replicas) => check(replicas, merged));
  return { cpu_us_per_key: cpu / documents };
}

/**
 * @param {Uint8Array} saved
 * @returns {Replica[]}
 */
function replicasOf(saved) {
  return Array.from({ length: 3 }, () => library.load(saved));
}

/**
 * It forces no garbage collection first: after one, Yjs runs four times slower for a while.
 * @param {() => void} work
 * @returns {number} the user and system time of all threads, in microseconds
 */
function processorTime(work) {
  const before = process.cpuUsage();
  work();
  const { user, system } = process.cpuUsage(before);
  return user + system;
}

/**
 * @param {Replica[]} replicas
 * @param {unknown} want
 */
function check(replicas, want) {
  for (const replica of replicas) assert.deepEqual(JSON.parse(JSON.stringify(replica.read())), want);
}
