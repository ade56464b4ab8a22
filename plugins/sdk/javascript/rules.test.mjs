import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { derived, jsonMerge } from "./rules.js";
import { conflict, judge, runCheck, runListChanges, runRule, runUpgrade } from "./testing.mjs";

const run = (rule, place) => runRule(jsonMerge({ "": rule }), "", { older: "not JSON", newer: "not JSON", ...place });
const edited = (merged, edit) => run((place) => edit(place.merged), { merged }).text;

test("functions become the rule own", () => {
  const own = ({ newer }) => newer, handler = jsonMerge({ "/a": "sum", "/b": own, "/c": ["set", own] });
  assert.deepEqual(handler.mergeRules, { "/a": "sum", "/b": "own", "/c": ["set", "own"] });
  assert.match(judge(handler)(conflict({ versions: [{}, {}] })).message, /kvnode plugin build/);
  for (const rule of [undefined, "own", [own, own]]) assert.throws(() => jsonMerge({ "/a": rule }), /rule for "\/a"/);
});

test("a rule takes the offer, chooses a side, or reports an overlap", () => {
  const place = { older: "1.0", newer: "2.0", key: "k", pointer: "/n" };
  const result = (text, isOffered, overlaps = []) => ({ value: JSON.parse(text), text, isOffered, overlaps });
  assert.deepEqual(run(({ merged }) => merged, place), result("2.0", true));
  assert.deepEqual(run(({ merged }) => ({ ...merged }), { merged: '{ "a": 1.0 }' }), result('{ "a": 1.0 }', true));
  assert.deepEqual(run(({ newer }) => newer, place), result("2.0", false));
  assert.deepEqual(run(({ pick }) => pick("older"), place), result("1.0", false));
  assert.deepEqual(run(({ merged, overlap }) => (overlap(), merged), place), result("2.0", false, [""]));
  assert.equal(run(({ key, pointer, base }) => `${key} ${pointer} ${base}`, place).value, "k /n undefined");
  assert.equal(run(({ base }) => base, { base: "false" }).text, "false");
});

test("what a rule has not changed keeps its text", () => {
  const a = '{"id":"a","p":19.90,"n":1}', b = '{"id":"b","p":9007199254740993,"n":1}';
  assert.equal(edited(`{"l":[${a}],"t":1,"x":1e999}`, (m) => ({ ...m, t: 2 })), `{"l":[${a}],"t":2,"x":1e999}`);
  assert.equal(edited(`[${a},${b}]`, (m) => m.reverse()), `[${b},${a}]`);
  assert.equal(edited(`[${a},${b}]`, (m) => [{ ...m[1], n: 2 }]), `[${b.replace(":1}", ":2}")}]`);
  assert.equal(edited('[{"p":1.0,"n":1}]', (m) => (m[0].n++, m)), '[{"p":1.0,"n":2}]');
  assert.equal(edited(b, (m) => ({ copy: [m.p], n: undefined })), '{"copy":[9007199254740993]}');
  assert.equal(edited('{"__proto__":1.0,"toJSON":2}', (m) => ({ ...m, a: 1 })), '{"__proto__":1.0,"toJSON":2,"a":1}');
  for (const n of ["1.0", "-0", "1E3", "1e-2", "0.0000001", "0.12345678901234567890123"]) {
    assert.equal(edited(`[ 7, ${n} ]`, (m) => [m[1], 8, 0.5]), `[${n},8,0.5]`);
  }
  const mixed = run(({ merged, older }) => ({ ...merged, p: older.p }), { merged: b, older: a });
  assert.equal(mixed.text, '{"id":"b","p":19.90,"n":1}');
  assert.throws(() => edited("[9007199254740993,9007199254740992]", (m) => ({ a: m[0] })), /cannot tell apart/);
});

test("a derived field names its inputs, and gets only those", () => {
  const of = (compute, merged) => run(derived(["a", "b"], compute), { merged }).text;
  assert.deepEqual(jsonMerge({ "/t": derived(["a", "b"], () => 0) }).mergeRules, { "/t": ["own", "from:a", "from:b"] });
  assert.equal(of(({ a, b = 0.2 }) => a + b, '{"a":0.10}'), "0.30000000000000004");
  assert.equal(of(({ a }) => ({ first: a[0] }), '{"a":[9007199254740993]}'), '{"first":9007199254740993}');
  assert.equal(of((inputs) => inputs, '{"a":1}'), '{"a":1}');
  assert.throws(() => of(({ c }) => c ?? 0, "{}"), /reads "c": add that to its inputs/);
  assert.throws(() => of(({ a }) => a + 1, "{}"), /NaN/);
  assert.throws(() => of(({ a }) => a, "{}"), /returned nothing/);
  assert.throws(() => derived("a", () => 0), /names of its inputs/);
});

test("a member that a rule has left alone is not scanned", (t) => {
  const lines = JSON.stringify(Array.from({ length: 1000 }, (_, id) => ({ id })));
  const scan = t.mock.method(RegExp.prototype, "test");
  assert.equal(edited(`{"n":1.0,"l":${lines},"t":1}`, (m) => ({ ...m, t: 2 })), `{"n":1.0,"l":${lines},"t":2}`);
  assert.ok(scan.mock.callCount() < 20);
});

test("a rule's mistakes are errors", () => {
  const mistakes = [
    [() => {}, /returned nothing/], [async () => 1, /cannot be async/], [() => NaN, /returned NaN, which/],
    [(m) => ({ ...m, t: NaN }), /NaN at \/t,/], [() => ({ t: 1 / 0 }), /Infinity at \/t,/],
    [() => [{ a: [undefined] }], /undefined at \/0\/a\/0,/], [() => ({ a: new Set() }), /a Set at \/a,/],
    [() => ({ a: Promise.resolve() }), /a Promise at \/a,/], [() => ({ t: Math.max }), /a function at \/t,/],
  ];
  for (const [edit, message] of mistakes) assert.throws(() => edited('{"t":null}', edit), message);
});

test("changed is exact", () => {
  for (const c of JSON.parse(readFileSync(new URL("../testdata/changed.json", import.meta.url)))) {
    const got = runCheck(({ changed }) => JSON.stringify([...c.changed, ...c.unchanged].filter(changed)), c);
    assert.equal(got, JSON.stringify(c.changed), `${c.before} to ${c.after}`);
  }
});

test("a check sees the write", () => {
  const user = { name: "ann", role: "writer", claims: { plan: "free" } };
  const write = { key: "k", before: '{"a":1}', after: '{"a":1,"ä/":[2]}', now: 5, expires: 9 };
  const dump = (w) => JSON.stringify([w.key, w.now, w.expires, w.user, w.changes, w.after["ä/"], w.before, w.after]);
  assert.deepEqual(JSON.parse(runCheck(dump, { ...write, user: { ...user, end_user: true } })), [
    "k", 5, 9, { ...user, isEndUser: true }, ["/ä~1"], [2], { a: 1 }, { "a": 1, "ä/": [2] },
  ]);
  const inherited = (w) => `${w.before} ${w.after.__proto__.paid} ${w.after.paid} ${"paid" in w.after}`;
  assert.equal(runCheck(inherited, { after: '{"__proto__":{"paid":false}}' }), "undefined false undefined false");
});

test("reading a member parses nothing else", (t) => {
  const parsed = (w) => {
    const { mock } = t.mock.method(JSON, "parse");
    return `${w.changed("/paid")} ${w.after.paid} ${mock.calls.map((call) => call.arguments[0])}`;
  };
  assert.equal(runCheck(parsed, { after: '{"lines":[1,2],"paid":7}' }), "true 7 7");
});

test("only a check that returns nothing accepts", () => {
  assert.equal(runCheck(() => {}, { after: "1" }), undefined);
  const mistakes = [
    [() => false, /returned false: return nothing/], [() => true, /returned true/], [() => null, /returned null/],
    [() => "", /an empty string/], [async () => {}, /cannot be async/], [(w) => w.before.paid, /TypeError/],
    [(w) => void w.changed("paid"), /not a JSON Pointer/], [(w) => void w.after, /SyntaxError/],
  ];
  for (const [check, message] of mistakes) assert.match(runCheck(check, { after: "text" }), message);
});

test("a handler finds the stamp of a listed change", () => {
  const list = ({ hash, value }) => [{ place: hash("a"), value: hash(value.value), kind: "added" }];
  const [change] = runListChanges(list, { base: "x", value: "" });
  assert.deepEqual(change, { place: 0xaf63dc4c8601ec8cn, value: 0xcbf29ce484222325n, kind: "added" });
  const handler = (c) => c.fail(`${c.stampAt(c.hash("a")).time} ${c.stampAt(c.hash("b"))} ${c.edit}`);
  const stamped = conflict({ versions: [{}, {}], base: {}, stamps: [{ ...change, time: 7 }], edit: 1 });
  assert.equal(judge(handler)(stamped).message, "7 undefined 1");
  assert.throws(() => runListChanges(() => [{ place: "1", value: "2" }], { base: "", value: "" }), /needs hashes/);
});

test("an upgrade keeps the order of members, and the digits of numbers", () => {
  const upgraded = (upgrade, document) => runUpgrade({ default: jsonMerge({}), shape: 2, upgrade }, document);
  const rename = ({ client, ...order }) => ({ ...order, customer: client });
  const { text, value } = upgraded(rename, '{"z":19.90,"client":{"id":9007199254740993},"a":[ 1.0 ]}');
  assert.equal(text, '{"z":19.90,"a":[ 1.0 ],"customer":{"id":9007199254740993}}');
  assert.equal(value.shape, 2);
  assert.equal(upgraded(rename, '{ "z": 1 }').text, '{ "z": 1 }');
  const mistakes = [
    [() => {}, /returned nothing/], [async (order) => order, /cannot be async/], [() => [], /must return an object/],
    [() => null, /must return an object/], [({ n }) => ({ n: Number(n) }), /NaN at \/n/], [({ a }) => a.b, /TypeError/],
  ];
  for (const [upgrade, message] of mistakes) assert.throws(() => upgraded(upgrade, '{"n":"x"}'), message);
});
