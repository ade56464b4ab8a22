// One short run of kvnode/offline against a real node, for the gate. It waits only for events, never for a duration.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Browser, Node } from "./nodes.js";

const add = (n) => (entry) => ({ n: entry.json().n + n });

test("each edit counts once across a reload, a lost answer and a correction", { timeout: 180_000 }, async (t) => {
  const node = await new Node("a").start();
  const schema = { properties: { n: { maximum: 500 } } };
  const remote = await node.client().table("stock").create({ documents: true, handlerConfig: { "/n": "sum" }, schema });
  await remote.put("tea", { n: 10 });
  const browser = new Browser([node], { tables: ["stock"] });
  let store = await browser.open();
  t.after(() => store.close());
  const assertStock = async (n) => {
    await store.sync();
    for (const table of [remote, store.table("stock")]) assert.deepEqual((await table.get("tea")).json(), { n });
    assert.deepEqual(store.status().pending, []);
  };
  await assertStock(10);

  browser.goOffline();
  const seen = await store.table("stock").get("tea");
  for (const n of [7, 9]) await store.table("stock").save(seen, { n });
  await remote.modify("tea", add(100));
  await store.close();
  store = await browser.open();
  assert.deepEqual(store.status().pending.map(({ value }) => value.json().n), [7, 9]);

  let hasLostAnswer = false;
  browser.intercept = async (path, send) => {
    if (path !== "/v1/push" || hasLostAnswer) return send();
    await (await send()).arrayBuffer();
    hasLostAnswer = true;
    throw new TypeError("the answer is lost");
  };
  browser.isOffline = false;
  await assertStock(106);
  assert.ok(hasLostAnswer);

  await store.table("stock").put("tea", { n: 999 });
  await assert.rejects(store.sync(), { code: "blocked", message: /correct the value/ });
  // A form shows the refused value. It is corrected alike whether or not the other edit has arrived by then.
  const refused = await store.table("stock").get("tea");
  await remote.modify("tea", add(100));
  // On a very busy machine an attempt may have timed out. The write must then be replaced explicitly.
  const [blocked] = store.status().blocked;
  if (blocked.mayHaveCounted) await store.replace(blocked, { n: 9 });
  else await store.table("stock").save(refused, { n: 9 });
  await assertStock(109);
});
