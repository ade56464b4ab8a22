// A write that only one node has taken survives that node's disk. Run it from the root of the repository.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Browser, command, Node, openNotes, until } from "./nodes.js";

const LIMIT = { timeout: 300_000 }; // the members need a minute to agree that the writes are lost
const sell = (entry) => ({ n: entry.json().n - 1 });

test("a sale that only one node has is delivered, and counts once after the loss of its disk", LIMIT, async (t) => {
  const a = await new Node("a").start(), join = ["--join", a.route, "--bootstrap-expect=2"];
  const b = await new Node("b", ...join).start(), nodes = [a, b];
  t.after(() => Promise.all(nodes.filter(({ url }) => url).map((node) => node.kill())));
  command("cluster", "health", "--wait=1m", "--addr", a.address);
  const read = async (key) => (await a.client().table("notes").get(key)).json();
  const remote = await a.client().table("notes").create({ documents: true, handlerConfig: { "/n": "sum" } });
  await remote.putMany([["tea", { n: 10 }], ["salt", { n: 10 }]]);
  const browser = new Browser(nodes), [first, table] = await openNotes(t, browser);
  await first.sync();

  await a.kill();
  for (const key of ["tea", "salt", "tea"]) {
    await table.modify(key, sell);
    await first.sync();
  }
  await table.delete("salt");
  await first.sync();
  assert.deepEqual([first.status().pending, first.database.queue.kept.size, first.database.meta.format], [[], 4, 3]);
  await first.close();

  await b.kill();
  b.loseDisk();
  await a.start();
  await b.start();
  await a.client().table("notes").modify("tea", (entry) => ({ n: entry.json().n + 100 }));
  const [store, notes] = await openNotes(t, browser);
  const shown = new Set();
  await until(async () => {
    shown.add((await notes.get("tea")).json().n).add((await notes.get("salt")).json());
    return store.database.queue.kept.size === 0;
  });
  shown.delete(108);
  assert.deepEqual([...shown], [8, null], "the device shows its own edits until the cluster has them again");
  await store.sync();
  assert.deepEqual([await read("tea"), await read("salt")], [{ n: 108 }, null]);
  assert.deepEqual((await notes.get("tea")).json(), { n: 108 });
  assert.deepEqual([store.status().lost, store.status().undecided], [[], 0]);
});
