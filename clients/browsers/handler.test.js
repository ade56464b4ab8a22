// The handlers give the same results in a browser as in a node.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import test, { after } from "node:test";
import { gunzipSync } from "node:zlib";
import { exampleModule, killAll, repositoryFile, startNode } from "../../internal/server/console/test/nodes.js";
import {
  BUILT_IN_RULES, compareAllModes, greedyPlugin, outcomesAtDevice, randomMerges, realJSONMerges, rulesPlugin,
} from "../javascript/test/own-rules.js";
import { Browser, eventually } from "./browser.js";
import { startSite } from "./site.js";

const BUILT_IN = { jsonmerge: "json-merge", textmerge: "text-merge" };
const browser = new Browser();
const page = await browser.open((await startSite()).url);
after(() => browser.close().finally(killAll));

/** Loads a handler in the page, and returns a function that calls it. Bytes travel as base64. */
async function load(name, module) {
  await page.evaluate(async (name, module) => {
    const { loadHandler } = await import("/package/src/offline/handler.js");
    globalThis.codec = await import("/package/src/encoding.js");
    globalThis.handler = await loadHandler(name, module ? { module: globalThis.codec.fromBase64(module) } : {});
  }, name, module?.toString("base64"));
  return async (key, config, ...values) => {
    const { result } = await page.evaluate((config, encoded) => {
      const { codec, handler } = globalThis;
      const [key, seen, shown, value] = encoded.map((text) => text === null ? null : codec.fromBase64(text));
      const merged = handler.merge({ key, seen, shown, value, config });
      return { result: merged && codec.toBase64(merged) };
    }, config, [key, ...values].map((bytes) => bytes && bytes.toString("base64")));
    return typeof result === "string" ? Buffer.from(result, "base64") : result;
  };
}

/** Decodes a key or value of a fixture; see internal/plugintools/fixture. */
function bytesOf(value = "") {
  if (typeof value === "string") return Buffer.from(value);
  return "base64" in value ? Buffer.from(value.base64, "base64") : Buffer.from(JSON.stringify(value.json));
}

const valueOf = (version) => version && !version.deleted ? bytesOf(version.value) : null;

function moduleOf(example) {
  const file = exampleModule(example);
  return existsSync(file) ? readFileSync(file) : gunzipSync(readFileSync(`${file}.gz`));
}

// The Go tests hold the nodes to the same fixtures.
for (const example of ["jsonmerge", "textmerge", "addremove", "cart", "growset", "people", "profile"]) {
  test(`the fixtures of ${example}`, async (t) => {
    const merge = await load(BUILT_IN[example] ?? example, BUILT_IN[example] ? undefined : moduleOf(example));
    const all = JSON.parse(readFileSync(repositoryFile(`plugins/examples/${example}/fixtures.json`), "utf8"));
    // A browser always knows what was edited, and that is a value or nothing.
    const cases = all.filter(({ base, new: isNew }) => isNew || base && !base.deleted);
    for (const { name, key, config, base, versions, want } of cases) {
      let got = valueOf(versions[0]);
      for (const version of versions.slice(1)) {
        if (got !== undefined) got = await merge(bytesOf(key), config, valueOf(base), got, valueOf(version));
      }
      const expected = { set: bytesOf(want.value), delete: null, pick: valueOf(versions[want.index]) }[want.verdict];
      if (want.value?.json === undefined) assert.deepEqual(got, expected, name);
      else assert.deepEqual(JSON.parse(got), want.value.json, name);
    }
    assert.notEqual(cases.length, 0);
    t.diagnostic(`${cases.length} of ${all.length} cases`);
  });
}

test("a handler that traps gives no result, and works again afterwards", async () => {
  const merge = await load("trap", moduleOf("trap"));
  const values = [null, Buffer.from("a\n"), Buffer.from("b\n")];
  assert.equal(await merge(Buffer.from("poison"), undefined, ...values), undefined);
  assert.match(String(await merge(Buffer.from("other"), undefined, ...values)), /^a\nb/);
});

test("what is not a handler is refused", async () => {
  await assert.rejects(load("lww"), /does not ship with this package/);
  await assert.rejects(load("empty", Buffer.from("\0asm\x01\0\0\0")), /not a handler/);
});

/** Returns the merges in the folder CASES, and one that is larger than a handler's first buffer. */
function realMerges() {
  const records = (edited) => JSON.stringify(Array.from({ length: 20_000 }, (_, id) => ({ id, n: id % 1000 === edited ? 1 : 0 })));
  const large = { kind: "json", path: "large", base: records(-1), ours: records(1), theirs: records(2) };
  const files = process.env.CASES ? readdirSync(process.env.CASES).filter((name) => name.includes(".jsonl")) : [];
  const read = (name) => execFileSync("xz", ["-dcf", join(process.env.CASES, name)], { encoding: "utf8", maxBuffer: Infinity });
  return [large, ...files.flatMap((name) => read(name).trim().split("\n").map((line) => JSON.parse(line)))];
}

test("whole files merge to the same bytes as in a node", async (t) => {
  const { client } = await startNode("a"), merges = realMerges();
  for (const kind of ["json", "text"]) {
    const table = await client.table(kind).create({ handler: `${kind}-merge` }), merge = await load(`${kind}-merge`);
    for (const [i, { path, base, ours, theirs, newer }] of merges.filter((c) => c.kind === kind).entries()) {
      const key = `${i}/${path}`, sides = newer === "ours" ? [theirs, ours] : [ours, theirs];
      const { context } = await table.put(key, base);
      for (const side of sides) await table.put(key, side, { context });
      const got = await merge(Buffer.from(key), undefined, ...[base, ...sides].map((text) => Buffer.from(text)));
      await eventually(async () => assert.ok(got.equals((await table.get(key)).value), key));
    }
  }
  t.diagnostic(`${merges.length} merges`);
});

test("a plugin's own rules give the same bytes and overlaps as in a node", async (t) => {
  const inPage = (module, merges) => page.evaluate(outcomesAtDevice, "/package/src/offline/", module, merges);
  await compareAllModes(inPage, randomMerges(2, 120), BUILT_IN_RULES, repositoryFile(""));
  const real = realJSONMerges();
  if (real.length > 0) await compareAllModes(inPage, real, {}, repositoryFile(""));
  t.diagnostic(`${real.length} real merges`);
});

test("a page downloads a table's plugin, and has it after a reload without a network", async () => {
  const node = await startNode("b", ["--data", "b", "--allow-origin", page.url().slice(0, -1)]);
  await node.client.installPlugin("shop", rulesPlugin({ "/n": "own" }, repositoryFile("")));
  const table = await node.client.table("docs").create({ documents: true, handler: "shop", handlerConfig: "sum" });
  await table.put("k", { n: 10 });
  const openStore = async (url) => {
    globalThis.store = await (await import("kvnode/offline")).open({ url, tables: ["docs"] });
  };
  await page.evaluate(openStore, node.url);
  await page.evaluate(() => globalThis.store.sync());
  node.process.kill("SIGKILL");
  await page.reload();
  await page.evaluate(openStore, node.url);
  const shown = await page.evaluate(async () => {
    const docs = globalThis.store.table("docs"), form = await docs.get("k");
    for (const n of [7, 9]) await docs.save(form, { n });
    return (await docs.get("k")).json();
  });
  assert.deepEqual(shown, { n: 6 });
});

test("a page gets the plugin compressed, and a rule that loops or allocates fails without hiding a save", async (t) => {
  const node = await startNode("c", ["--data", "c", "--allow-origin", page.url().slice(0, -1)]);
  const module = greedyPlugin(repositoryFile(""));
  const results = { loop: "loop", allocate: "allocate", recurse: "recurse", measure: 256, other: "rest" };
  await node.client.installPlugin("greedy", module);
  const table = await node.client.table("docs").create({ documents: true, handler: "greedy" });
  await table.putMany(Object.keys(results).map((key) => [key, { n: 10, task: "none" }]));
  const download = page.waitForResponse((one) => one.url().endsWith("/module") && one.request().method() === "GET");
  await page.evaluate(async (url) => {
    await globalThis.store?.close();
    globalThis.store = await (await import("kvnode/offline")).open({ url, tables: ["docs"] });
    await globalThis.store.sync();
  }, node.url);
  node.process.kill("SIGKILL");
  const { "content-encoding": encoding, "content-length": length } = (await download).headers();
  assert.ok(encoding === "gzip" && length < module.length, `${length} bytes as ${encoding}`);
  for (const [key, task] of Object.entries(results)) {
    const { shown, ms } = await page.evaluate(async (key) => {
      const docs = globalThis.store.table("docs"), form = await docs.get(key), began = performance.now();
      await docs.save(form, { n: 7, task: "rest", a: 1 });
      await docs.save(form, { n: 9, task: key, b: 1 });
      return { shown: (await docs.get(key)).json(), ms: performance.now() - began };
    }, key);
    assert.deepEqual(shown, { n: 6, task, a: 1, b: 1 }, key);
    t.diagnostic(`${key}: ${ms.toFixed()} ms`);
  }
  t.diagnostic(`${length} bytes for a module of ${module.length}`);
});
