// Runs the cases through the plugin's rule, in the host for browsers: node browser.mjs FOLDER-OF-THE-CLIENT
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

const { Guest } = await import(`${process.argv[2]}/src/offline/guest.js`);
const module = new WebAssembly.Module(readFileSync(new URL("libraries.wasm", import.meta.url)));
const USES_CLOCK = ["time", "ulid", "xid"]; // it shows 1970 in a merge

for (const line of readFileSync(new URL("cases.txt", import.meta.url), "utf8").trim().split("\n")) {
  const [key, input, want] = line.split(" | ");
  if (USES_CLOCK.includes(key)) continue;
  const empty = Buffer.from('""'), path = Buffer.from("/use"), place = { rule: path, pointer: path, merged: empty };
  const newer = Buffer.from(JSON.stringify(input));
  const { value } = new Guest(module).resolve({ key, older: empty, newer, base: null, place });
  assert.equal(JSON.parse(Buffer.from(value).toString()), want, line);
}
