// Does what edit.py does, with the JavaScript client whose index.js is CLIENT:
//
//   node edit.mjs CLIENT ADDRESS_FILE TABLE KEY STOP_FILE

import { existsSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const [client, addressFile, table, key, stopFile] = process.argv.slice(2);
const { Client, OutcomeUnknownError, UnavailableError } = await import(client);

let acknowledged = 0;
let unknown = 0;

/** @returns {string[]} The addresses of the nodes, starting with a random one. */
function addresses() {
  const all = readFileSync(addressFile, "utf8").trim().split("\n").map((line) => line.split(" ")[0]);
  const first = Math.floor(Math.random() * all.length);
  return [...all.slice(first), ...all.slice(0, first)];
}

async function editUntilStopped() {
  while (!existsSync(stopFile)) {
    try {
      await new Client(addresses()).table(table).modify(key, (entry) => JSON.stringify({ n: entry.json().n + 1 }));
      acknowledged++;
    } catch (error) {
      if (error instanceof OutcomeUnknownError) unknown++;
      else if (!(error instanceof UnavailableError)) throw error;
    }
    await sleep(200);
  }
}

await Promise.all([editUntilStopped(), editUntilStopped()]);
if (acknowledged === 0) throw new Error("no edit was acknowledged");
console.log(`${acknowledged} ${unknown}`);
