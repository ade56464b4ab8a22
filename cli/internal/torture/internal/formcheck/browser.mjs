// Is an editcheck.Program that runs the browser's store in Node.js, in memory. Its arguments are a URL and a table.

import { createInterface } from "node:readline";
import { openForms } from "./forms.mjs";
import { inMemory } from "./src/offline/memory.js";

const [url, table] = process.argv.slice(2);
const forms = await openForms(url, table, inMemory());

console.log("Node.js");
for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(await forms.answer(JSON.parse(line))));
}
await forms.close();
