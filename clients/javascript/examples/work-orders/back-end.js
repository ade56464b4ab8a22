// Writes one invoice for each completed order, and closes the order. It can be killed at any time.
// Usage: KVNODE_ADDR=... KVNODE_TOKEN=... node back-end.js CURSOR_FILE

import { Client, ConflictError } from "kvnode";
import { read, release } from "./model.js";

const { process } = /** @type {any} */ (globalThis);
const { existsSync, readFileSync, renameSync, writeFileSync } = process.getBuiltinModule("node:fs");

const [cursorFile] = process.argv.slice(2);
const client = new Client(process.env.KVNODE_ADDR, { token: process.env.KVNODE_TOKEN });
const orders = client.table("orders"), invoices = client.table("invoices");

/** @type {(key: import("kvnode").Data, wasCompleted: boolean) => Promise<void>} */
async function settle(key, wasCompleted) {
  if (!/^co\/[^/]+\/[^/]+\/$/.test(String(key))) return; // a holder can write any key within her order
  const entry = await orders.get(key);
  if (!entry.exists) return;
  const order = read(entry.doc), isDone = order.status === "done";
  if (wasCompleted || isDone) await invoice(key, order);
  if (isDone && Object.values(order.holders).includes(true)) await orders.save(entry, release(order));
}

/** @type {(key: import("kvnode").Data, order: import("./model.js").Order) => Promise<void>} */
async function invoice(key, { labor, parts }) {
  try {
    await invoices.put(key, { labor, parts }, { ifExists: false });
    console.log(`invoiced ${key}`);
  } catch (error) {
    if (!(error instanceof ConflictError)) throw error; // the order has its invoice already
  }
}

/** @type {(after?: string) => Promise<string | undefined>} */
async function settleNextPage(after) {
  const page = await orders.edits({ after, wait: "30s" });
  if (page.gap) for await (const { key } of orders.scan()) await settle(key, false);
  for (const edit of page.edits) await settle(edit.key, edit.after.doc?.status === "done");
  return page.edits.some(({ ahead }) => ahead) ? after : page.next; // the node's table lacks an edit that is ahead
}

for (let cursor = existsSync(cursorFile) ? readFileSync(cursorFile, "utf8") : undefined; ;) {
  cursor = await settleNextPage(cursor);
  if (cursor === undefined) continue;
  writeFileSync(`${cursorFile}.new`, cursor);
  renameSync(`${cursorFile}.new`, cursorFile);
}
