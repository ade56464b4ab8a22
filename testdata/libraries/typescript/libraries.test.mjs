import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { bundle } from "./kvnode/javascript/bundle.mjs";
import { runCheck } from "./kvnode/javascript/testing.mjs";

const { plugin } = await bundle(new URL("libraries.ts", import.meta.url));

for (const { name, key, write } of JSON.parse(readFileSync(new URL("fixtures.json", import.meta.url)))) {
  if (write) test(name, () => assert.equal(runCheck(plugin.checkWrite, { key, ...write }), undefined));
}
