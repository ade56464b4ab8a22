// Runs the same expressions in a built module, in a unit test and in plain Node.js.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { fileURLToPath } from "node:url";
import { Guest } from "../../../clients/javascript/src/offline/guest.js";
import { bundle } from "./bundle.mjs";
import { conflict, functions, judge, runCheck } from "./testing.mjs";

process.env.TZ = "Asia/Tokyo";

const WORDS = JSON.stringify([
  ..."b B a A ab aB Ab a-b a_b a.b a1 a10 a2 é e E É è ê ë f z Z ä ñ n ç c résumé resume Résumé côte coté".split(" "),
  ..." _-,;:!?.'\"()[]{}@*/\\&#%`^+<=>|~$09", "", "a b",
]);

// These give what plain Node.js gives.
const SUPPLIED = [
  'new URL("../b c?x=1&y=ü#z", "HTTPS://ann:pw@Example.com:443/a/b/").href',
  '["https://münchen.de/", "http://[::1]:8/", "http://0x7f.1", "mailto:a@b.c"].map((text) => new URL(text).host)',
  '["example.com", "https://", "http://a b/", "http://a:99999/", "x:y"].map((text) => URL.canParse(text))',
  '[...new URLSearchParams("a=1+2&b=%C3%A4")]',
  `(() => {
    const a = { d: new Date(5), m: new Map([[1, { x: [2] }]]), s: new Set("x"), r: /a/gi, u: Uint16Array.of(1, 2) };
    a.self = a;
    const b = structuredClone(a);
    return [b.self === b, b.m.get(1) === a.m.get(1), b.d, [...b.m], [...b.s], String(b.r), [...b.u]];
  })()`,
  'structuredClone(JSON.parse(\'{"__proto__":{"a":1},"constructor":2,"b":[null]}\'))',
  'structuredClone(JSON.parse("[".repeat(100) + "]".repeat(100)))',
  "(() => { try { structuredClone({ f() {} }); } catch (e) { return e.name; } })()",
  `${WORDS}.sort((a, b) => a.localeCompare(b))`,
  '"Ä".toLocaleLowerCase()',
  '[...new TextEncoder().encode("ä")]',
  "/^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/.test(crypto.randomUUID())",
  "new Date().constructor === Date && new Date(1) instanceof Date",
];

// These differ from plain Node.js, and are the same in a test and in a module.
const FIXED = {
  "[Date.now(), new Date(), new Date(2020, 0, 1)]": '[0,"1970-01-01T00:00:00.000Z","2020-01-01T00:00:00.000Z"]',
  "Intl.DateTimeFormat().resolvedOptions().timeZone": '"UTC"',
  "Math.random()": "0.8833108082136426",
  '"toTemporalInstant" in new Date()': "false",
};

// These fail, with an error that contains the given name.
const MISSING = {
  "Buffer.from([])": "Buffer", "process.env.A": "process", "setTimeout(() => {})": "setTimeout", "fetch()": "fetch",
  "performance.now()": "performance", "new WeakRef({})": "WeakRef", 'new TextDecoder("latin1")': "latin1",
  "Temporal.Now.instant()": "Temporal", "navigator.language": "navigator", "localStorage.length": "localStorage",
  "new Intl.NumberFormat()": "Intl.NumberFormat", "(1234.5).toLocaleString()": "toLocaleString",
  "new Date(0).toLocaleDateString()": "toLocaleDateString", '"a".localeCompare("b", "sv")': "localeCompare",
  'new Intl.DateTimeFormat("en", { timeZone: "Europe/Paris" })': "Europe/Paris",
  'JSON.parse("[".repeat(200) + "]".repeat(200))': "deeper than 128",
};

const GLOBALS = "Object.getOwnPropertyNames(globalThis)";
const expressions = [...SUPPLIED, ...Object.keys(FIXED), ...Object.keys(MISSING), GLOBALS];

const folder = mkdtempSync(join(tmpdir(), "kvnode-sandbox-"));
after(() => rmSync(folder, { recursive: true }));
const [source, built] = [join(folder, "plugin.js"), join(folder, "plugin.wasm")];
writeFileSync(source, `const all = [${expressions.map((expression) => `() => ${expression}`)}];
export default function evaluate(c) {
  try {
    return c.setJSON(all[c.keyText()]());
  } catch (e) {
    return c.set("failed: " + e.message);
  }
}`);
execFileSync(fileURLToPath(new URL("build.sh", import.meta.url)), [source, built]);
const module = new WebAssembly.Module(readFileSync(built)), { plugin } = await bundle(source);

/** Returns the results in the module and in a unit test. @param {string} expression */
function results(expression) {
  const key = String(expressions.indexOf(expression)), value = Buffer.from("1");
  return [
    new Guest(module).resolve({ key, older: value, newer: value, base: value }),
    judge(plugin.default)(conflict({ key, versions: [{ value: "1" }, { value: "1" }], seed: 0 })),
  ].map((verdict) => Buffer.from(verdict.value).toString());
}

test("what the SDK supplies gives the results of Node.js", () => {
  for (const expression of SUPPLIED) {
    const want = JSON.stringify(new Function(`return ${expression}`)());
    assert.deepEqual(results(expression), [want, want], expression);
  }
});

test("a merge has the same clock, time zone and random numbers in a test as in a module", () => {
  for (const [expression, want] of Object.entries(FIXED)) assert.deepEqual(results(expression), [want, want]);
});

test("what a module lacks fails by name, also in a test", () => {
  for (const [expression, name] of Object.entries(MISSING)) {
    for (const result of results(expression)) assert.match(result, new RegExp(`^failed: .*${name}`), expression);
  }
});

test("a test has no global that a module lacks", () => {
  const [inModule, inTest] = results(GLOBALS).map((text) => JSON.parse(text));
  assert.deepEqual(inTest.filter((name) => !inModule.includes(name)), []);
});

test("the clock shows the time of a write or a call", () => {
  const checkBid = ({ after: { closes } }) => (Date.parse(closes) < Date.now() ? "closed" : undefined);
  const bid = { after: { json: { closes: "2020-01-01" } } };
  assert.equal(runCheck(checkBid, bid), "closed");
  assert.equal(runCheck(checkBid, { ...bid, now: Date.parse("2019-01-01") }), undefined);
  const { query } = functions({ query: (c) => c.replyJSON(+new Date()) });
  assert.equal(query("", [{ key: "k" }], { now: 7 }).reply, "7");
});

test("loading fails by name too, and the globals of Node.js come back", async () => {
  writeFileSync(join(folder, "price.js"), 'export const price = new Intl.NumberFormat("de");');
  await assert.rejects(bundle(join(folder, "price.js")), /Intl.NumberFormat is not available in a plugin/);
  assert.deepEqual([typeof Buffer, new Date(0).getHours(), (1000).toLocaleString("en")], ["function", 9, "1,000"]);
  assert.ok(Date.now() > 0);
});
