// A key that its handler has failed to resolve, before and after a write discards its siblings.

import { after, test } from "node:test";
import { see, startNode, stopAll, visit } from "./harness.js";

after(stopAll);

test("a failed key is a warning, and what a put discards of it is an overlap", async (t) => {
  const node = await startNode("a");
  const table = await node.client.table("docs").create({ handler: "json-merge", schema: "none" });
  await table.put("plan", "{}");
  const { context } = await table.get("plan");
  await table.put("plan", '{"hidden":1}', { context });
  await table.put("plan", "no JSON", { context });
  const page = await visit(t, node.url);
  await see(page, "Node a has a warning.");
  await see(page.locator(".health"), "table docs has 1 key that its handler has failed to resolve");

  const { conflict } = await table.get("plan");
  await table.put("plan", "{}");
  await see(page, "The only node is healthy.");
  await page.goto(`${node.url}/ui/#/conflicts?show=overlaps&id=${conflict}`);
  await see(page, "A write has replaced these siblings");
  await see(page, "hidden");
});
