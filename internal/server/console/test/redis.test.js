// Tests of conflicts in Redis tables.

import assert from "node:assert/strict";
import { once } from "node:events";
import { after, test } from "node:test";
import { confirm, freeAddress, press, see, shell, startNode, stopAll, visit } from "./harness.js";

after(stopAll);

async function startRedisNode(name, flags = []) {
  const resp = await freeAddress();
  const node = await startNode(name, ["--data", name, "--resp", resp, ...flags]);
  node.redis = (command) => shell(`until redis-cli -e --no-raw -u redis://${resp} ${command}; do sleep 0.1; done`);
  node.stop = () => node.process.kill() && once(node.process, "exit");
  return node;
}

test("a conflict of a whole hash is resolved with an edited value, and no byte is replaced", async (t) => {
  const a = await startRedisNode("a");
  const b = await startRedisNode("b", ["--join", a.route]);
  await a.client.table("0").create(
    { type: "redis", storage: "disk", handler: "json-merge", merge: "whole", handlerConfig: '{"":"manual"}' });
  const setZip = (node, zip) => Promise.all(["ann", "binary"].map((key) => node.redis(`HSET ${key} zip ${zip}`)));
  await a.redis("HSET binary photo $'\\xff'");
  await setZip(a, 1);
  await a.stop();
  await setZip(b, 2);
  await b.stop();
  await a.start();
  await setZip(a, 3);
  await b.start();

  const page = await visit(t, `${a.url}/ui/#/conflicts`);
  const edit = async (key) => {
    await page.getByRole("region", { name: "Inbox" }).getByRole("link", { name: key }).click();
    await see(page, `0 / ${key}`);
    await press(page, "Edit");
  };
  await page.getByRole("link", { name: "Conflicts 2", exact: true }).waitFor();
  await edit("ann");
  await see(page.getByRole("dialog"), "a JSON object of strings");
  await page.getByLabel("Value", { exact: true }).fill('{"zip": "4"}');
  await confirm(page, "Resolve");
  await page.getByRole("link", { name: "Conflicts 1", exact: true }).waitFor();
  assert.equal(await a.redis("HGET ann zip"), '"4"');

  await edit("binary");
  await see(page.getByRole("alert"), "bytes that are not UTF-8");
});
