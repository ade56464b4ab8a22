// A plugin that upgrades documents, in the browser's device. Run it from the root of the repository.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Browser, command, directory, Node, until } from "./nodes.js";
import {
  assertSameOutcomes, BUILT_IN_RULES, outcomesAtDevice, outcomesAtNode, randomMerges, rulesPlugin, shapedPlugin,
} from "./own-rules.js";

const LIMIT = { timeout: 120_000 };
const FOLDER = new URL(".", import.meta.resolve("kvnode/offline")).href;
const RULES = { "/quantity": "sum", "/report": "prose", "/*/*/report": "prose", "/text": "prose" };
const RUNS = '"5f0c91d2.0.2.0123abcd"';
const node = await new Node("a").start(), client = node.client();

async function assertAsInNode(module, merges, moduleOfPage = module) {
  const got = await outcomesAtDevice(FOLDER, moduleOfPage.toString("base64"), merges);
  assertSameOutcomes(merges, got, outcomesAtNode(module, merges));
  return got;
}

test("random merges of both shapes have the same bytes and overlaps as in a node", LIMIT, async () => {
  const earlier = (text) => text?.replaceAll('"s"', '"parts"').replace('"t"', '"notes"') ?? null;
  const converted = (text) => text?.replaceAll('"s"', '"quantity"').replace('"t"', '"report"')
    .replace("{", '{"shape":2,').replace(",}", "}") ?? null;
  const merges = randomMerges(4, 120).map(({ base, older, newer }, i) => ({
    base: earlier(base), older: (i % 2 ? earlier : converted)(older), newer: (i % 3 ? earlier : converted)(newer),
  }));
  const got = await assertAsInNode(shapedPlugin({ ...BUILT_IN_RULES, ...RULES, "/*/quantity": "sum" }), merges);
  assert.ok(got.filter((outcome) => outcome?.value?.includes('"report"')).length > 80);
  assert.ok(got.every((outcome) => !/"parts"|"notes"/.test(outcome?.value)));
});

test("unusual documents are upgraded, left or refused as in a node", LIMIT, async () => {
  const accepted = [
    "{ }", '{\n "z": 19.90,\n "2": 1e400,\n "parts": 9007199254740993\n}\n', '\uFEFF{"parts":1}', '["parts"]', "7",
    '{"shape" : 1 ,"a":{"shape":"round"}}', '{"shape":null}', '{"shape":-0}', '{"shape":20e-1,"parts":1}',
    '{"sh\\u0061pe":0,"parts":1}', '{"__proto__":{"shape":2},"parts":1}', '{"notes":"Hi","notes~":"data"}',
    `{"notes":"Hi","notes~":${RUNS}}`, `{ "notes~":${RUNS} , "a~":${RUNS}, "a":"x", "notes":"\\u00e9\\"" }`,
    `{"l":[1,{"notes":"é","notes~":${RUNS}}],"text":"b","text~":${RUNS},"other":"b"}`,
    `{"a":${"[".repeat(99)}${"]".repeat(99)}}`,
  ];
  const refused = [
    ...["3", '"round"', '"2"', "1.5", "-1", "1e999", "true", "[2]"].map((shape) => `{"shape":${shape}}`),
    ...["fail", "trap", "array", "nothing"].map((task) => `{"a":"!${task}"}`),
    `{"a":${"[".repeat(100)}${"]".repeat(100)}}`,
  ];
  const merges = [...accepted, ...refused].map((one) => ({ base: one, older: one, newer: one }));
  const got = await assertAsInNode(shapedPlugin(RULES), merges);
  assert.deepEqual(got.map(Boolean), merges.map(({ base }) => accepted.includes(base)));
  assert.ok(got.some((outcome) => outcome?.value === `{"report":"Hi","report~":${RUNS},"shape":2}`));

  const created = { base: null, older: '{"parts":1}', newer: '{"parts":2}' };
  const [summed] = await assertAsInNode(shapedPlugin({ "/*": "sum" }), [created]);
  assert.equal(summed.value, '{"quantity":3,"shape":2}');
});

test("typed text keeps its runs under a new name, however the document was converted", LIMIT, async () => {
  const { TypedText, Typist } = await import(`${FOLDER}editing/runs.js`);
  const typed = (old, from, text) => old.edit([new Typist().sign({ from, to: from, text })]);
  const first = typed(TypedText.read(""), 0, "a pump"), office = typed(first, 2, "big ");
  const [base, older] = [first, typed(first, 6, " leaks")].map((one) =>
    JSON.stringify({ "notes": one.text, "notes~": one.toMember() }));
  const merges = [{ "report~": office.toMember() }, {}].map((runs) =>
    ({ base, older, newer: JSON.stringify({ report: office.text, ...runs, shape: 2 }) }));
  for (const { value } of await assertAsInNode(shapedPlugin(RULES), merges)) {
    const { "report~": runs, ...order } = JSON.parse(value);
    assert.deepEqual(order, { report: "a big pump leaks", shape: 2 });
    assert.ok(runs);
  }
});

test("the upgrades of a metered module share their fuel as in a node", LIMIT, async () => {
  const module = shapedPlugin(RULES), slow = '{"a":"!slow"}';
  const { sha256 } = await client.installPlugin("exported", module);
  command("plugin", "export", sha256, "metered.wasm", "--metered", "--force", "--addr", node.address);
  const merges = [{ base: "{}", older: slow, newer: "{}" }, { base: slow, older: slow, newer: slow }];
  const got = await assertAsInNode(module, merges, readFileSync(join(directory, "metered.wasm")));
  assert.deepEqual(got.map(Boolean), [true, false]);
});

test("one document is brought to the plugin's shape", async () => {
  const { OwnRules, upgradeDocument } = await import(`${FOLDER}own-rules.js`);
  const { MergeError } = await import(`${FOLDER}own-places.js`);
  const load = async (bytes) => OwnRules.load(await WebAssembly.compile(bytes), bytes);
  const shaped = await load(shapedPlugin(RULES)), plain = await load(rulesPlugin(RULES));
  const upgraded = (plugin, text) => Buffer.from(upgradeDocument(plugin, Buffer.from(text), { key: "k" })).toString();
  assert.equal(upgraded(shaped, '{"parts":1}'), '{"quantity":1,"shape":2}');
  assert.equal(upgraded(plain, '{"shape":"round"}'), '{"shape":"round"}');
  assert.equal(upgradeDocument(shaped, null, { key: "k" }), null);
  assert.throws(() => upgraded(shaped, '{"shape":3}'), MergeError);
  assert.throws(() => upgraded(shaped, '{"a":"!trap"}'), /in the upgrade of a document/);
});

test("offline edits of the earlier shape merge exactly with a converted document", LIMIT, async (t) => {
  await client.installPlugin("orders", rulesPlugin({ "/parts": "sum", "/notes": "prose" }));
  const remote = await client.table("orders").create({ documents: true, handler: "orders" });
  const first = { parts: 10, notes: "a pump", priority: "low" };
  await remote.put("k", first);
  const browser = new Browser([node]), store = await browser.open({ tables: ["orders"] });
  const table = store.table("orders");
  t.after(() => store.close());
  await store.sync();
  const form = await table.get("k");
  browser.goOffline();
  await table.save(form, { parts: 8, notes: "a pump leaks", priority: "high" });

  const { sha256 } = await client.installPlugin("orders", shapedPlugin(RULES));
  await remote.setHandler(sha256);
  await remote.put("k", { quantity: 15, report: "a big pump", priority: 1, shape: 2 });
  browser.isOffline = false;
  await store.sync();
  const want = { quantity: 13, report: "a big pump leaks", priority: 3, shape: 2 };
  assert.deepEqual((await remote.get("k")).json(), want);

  // A form that has stayed open is merged by the page itself.
  await until(() => store.handlers.has(sha256));
  await store.sync();
  browser.goOffline();
  await table.save(form, { ...first, parts: 9 });
  assert.deepEqual((await table.get("k")).json(), { ...want, quantity: 12 });
  browser.isOffline = false;
  await store.sync();
  assert.deepEqual([(await remote.get("k")).json(), store.status().warnings], [{ ...want, quantity: 12 }, []]);
});
