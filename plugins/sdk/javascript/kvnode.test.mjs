import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { Call, Conflict, Record, Version } from "./kvnode.js";
import * as testing from "./testing.mjs";
import { conflict, functions, judge, pairwise, refusal } from "./testing.mjs";

const two = conflict({ key: "k:ä", versions: [{ value: "a", time: "18446744073709551614", origin: 7 }, { deleted: true, time: "18446744073709551615", origin: 8 }] });
const based = conflict({ key: "k", versions: [{ value: "a" }, { value: { json: [1] } }], base: { value: "o" }, seed: "9007199254740993" });
const text = (bytes) => new TextDecoder().decode(bytes);

test("a handler sees all of the conflict", () => {
  judge((c) => {
    assert.equal(c.keyText(), "k:ä");
    assert.deepEqual(c.versions.map((v) => [v.time, v.origin, v.deleted, text(v.value)]), [
      [2n ** 64n - 2n, 7n, false, "a"], [2n ** 64n - 1n, 8n, true, ""],
    ]);
    assert.deepEqual([c.now, c.base], [2n ** 64n - 1n, null]);
    return c.keep();
  })(two);
  judge((c) => {
    assert.equal(c.size, 5);
    assert.deepEqual([c.seed, c.base.text(), c.base.deleted, c.versions[1].json()], [2n ** 53n + 1n, "o", false, [1]]);
    return c.keep();
  })(based);
});

test("a new key is told from a base that is not known", () => {
  const versions = [{ value: "a" }, { value: "b" }], base = { value: "o" };
  const seen = (more) => judge((c) => c.set(`${c.base?.text()} ${c.isNew}`))(conflict({ key: "k", versions, ...more })).value;
  assert.deepEqual([{}, { new: true }, { base, new: false }].map(seen).map(text), ["undefined false", "undefined true", "o false"]);
  assert.throws(() => seen({ base, new: true }), /^AssertionError.*: new and base: /);
});

test("a version tells when it expires", () => {
  const versions = [{ value: "a", expires: 2 ** 48 - 1 }, { value: "a" }, { value: "a", expires: "7" }];
  const moments = judge((c) => c.setJSON([...c.versions, c.base].map((v) => v.expires)));
  assert.equal(text(moments(conflict({ key: "k", versions, base: { value: "o" } })).value), "[281474976710655,0,7,0]");
  assert.throws(() => conflict({ key: "k", versions, base: versions[0] }), /expires: a base/);
});

test("each method makes its verdict", () => {
  const say = (f) => judge(f)(two);
  assert.deepEqual(say((c) => c.keep()), { verdict: "keep" });
  assert.deepEqual(say((c) => c.delete()), { verdict: "delete" });
  assert.deepEqual(say((c) => c.pick(1)), { verdict: "pick", index: 1 });
  assert.deepEqual(say((c) => c.fail("no")), { verdict: "error", message: "no" });
  assert.equal(text(say((c) => c.set("ä")).value), "ä");
  assert.equal(text(say((c) => c.set(c.versions[0].value)).value), "a");
  assert.equal(text(say((c) => c.setJSON({ a: ["ä"] })).value), '{"a":["ä"]}');
});

test("what a handler does wrong is its error", () => {
  const error = (f) => judge(f)(two).message;
  assert.equal(error(() => { throw new Error("not a cart"); }), "not a cart");
  assert.equal(error(() => { throw "text"; }), "text");
  assert.match(error(() => null.x), /^TypeError: /);
  assert.match(error((c) => c.pick(2)), /^RangeError: there is no version 2/);
  assert.match(error((c) => c.pick("1")), /^RangeError/);
  assert.match(error((c) => c.set(7)), /^TypeError: set takes/);
  assert.match(error((c) => c.set("\ud800")), /^TypeError: text with half/);
  assert.match(error((c) => c.setJSON(undefined)), /^TypeError: a value that JSON does not have/);
  assert.match(error(async (c) => c.keep()), /^the handler is asynchronous/);
  assert.match(error(() => 1), /^the handler returned no verdict/);
});

test("text is never changed by reading it", () => {
  const read = (value) => judge((c) => c.set(c.versions[0].text()))(conflict({ key: "k", versions: [{ value }, { value: "b" }] }));
  for (const good of ["", "a", "\ufeffa", "\ufffd", "🧀\0"]) assert.equal(read(good).value.length, new TextEncoder().encode(good).length);
  for (const bad of ["/w==", "7aCA", "wIA=", "8J+n"]) assert.equal(read({ base64: bad }).message, "TypeError: not UTF-8");
});

test("a handler reads the configuration", () => {
  const seen = (config) => text(judge((c) => c.setJSON([c.config.length, c.configText(), c.configJSON()]))({ ...two, config }).value);
  assert.equal(seen(undefined), '[0,"",null]');
  assert.equal(seen(conflict({ key: "k", versions: [], config: '["ä"]' }).config), '[6,"[\\"ä\\"]",["ä"]]');
});

test("checkConfig accepts by returning nothing", () => {
  const checkConfig = (c) => (c.configJSON() > 0 ? undefined : c.fail("use a positive number"));
  assert.deepEqual(["1", "0"].map((config) => refusal({ checkConfig }, config)), [undefined, "use a positive number"]);
  assert.match(refusal({ checkConfig }, "{"), /^SyntaxError: /);
  for (const wrong of [() => false, (c) => c.keep(), async () => {}]) assert.match(refusal({ checkConfig: wrong }, "1"), /must return nothing/);
});

test("overlaps are counted, and listed while whole lines fit", () => {
  const reported = (...places) => {
    const { overlaps, numOverlaps } = judge((c) => (places.forEach((p) => c.overlap(p)), c.set("")))(two);
    return [overlaps, numOverlaps];
  };
  assert.deepEqual(reported(), [undefined, undefined]);
  assert.deepEqual(reported("/a", 7, "two\nlines", ""), [["/a", "7", ""], 4]);
  assert.deepEqual(reported("ä".repeat(2048), "x".repeat(4095), ""), [["x".repeat(4095)], 3]);
});

test("pairwise collects the overlaps of all calls", () => {
  const handler = pairwise(judge((c) => (c.overlap(c.versions[1].text()), c.set("merged"))));
  const { overlaps, numOverlaps } = handler(conflict({ key: "k", new: true, versions: [{ value: "a" }, { value: "b" }, { value: "c" }] }));
  assert.deepEqual([overlaps, numOverlaps], [["b", "c"], 2]);
});

test("random values are those of SplitMix64 from the seed", () => {
  const draw = judge((c) => c.set([1, 1].map((n) => crypto.getRandomValues(new BigUint64Array(n))[0].toString(16)).join()));
  const from = (seed) => text(draw({ ...two, seed }).value);
  assert.deepEqual([from(0), from(0)], Array(2).fill("e220a8397b1dcdaf,6e789e6aa1b965f4"));
  assert.notEqual(from(1), from(0));
  assert.match(judge(() => crypto.getRandomValues(new Float32Array(1)))(two).message, /^TypeError: getRandomValues takes/);
});

const keys = [{ key: "a", value: "[1]", ttl_ms: 500 }, { key: "b" }, { key: "c", value: "" }];
const call = (command) => functions({ command }).command('{"n":2}', keys, { now: 7, seed: "9007199254740993" });

test("a function sees all of the call", () => {
  const { reply } = call((c) => c.replyJSON([c.argJSON(), c.now, `${c.seed}`, ...c.records.map((r) => [r.keyText(), r.text(), r.absent, r.ttlMillis])]));
  assert.deepEqual(JSON.parse(reply), [{ n: 2 }, 7, "9007199254740993", ["a", "[1]", false, 500], ["b", "", true, 0], ["c", "", false, 0]]);
});

test("the last change of each key counts, even if the records are reordered", () => {
  const got = call((c) => {
    const [last, middle, first] = c.records.reverse();
    first.setJSON([...first.json(), "ä"]);
    middle.delete();
    middle.set(c.arg, 9);
    last.set("x");
    last.delete();
    return c.reply();
  });
  assert.deepEqual(got, { reply: "", writes: [{ key: "a", value: '[1,"ä"]' }, { key: "b", value: '{"n":2}', ttl_ms: 9 }, { key: "c", deleted: true }] });
});

test("a function's mistake is a refusal", () => {
  assert.deepEqual(call((c) => { c.records[0].delete(); throw new Error("sold out"); }), { refused: "sold out" });
  assert.match(call((c) => c.reply(7)).refused, /^TypeError: reply takes/);
  for (const ttl of [-1, 0.5, NaN, "1", 2 ** 53]) assert.match(call((c) => c.records[0].set("", ttl)).refused, /^RangeError: a time to live/);
  assert.match(call(async (c) => c.reply()).refused, /^the function is asynchronous/);
  assert.match(call(() => "ok").refused, /^the function returned no answer/);
});

test("a query that changes a key fails the test", () => {
  const query = (c) => (c.records[0].delete(), c.reply());
  assert.throws(() => functions({ query }).query("", keys), /a query changed a key/);
});

test("the declarations have the same names as the SDK", () => {
  const read = (file) => readFileSync(new URL(file, import.meta.url), "utf8");
  const names = (source, pattern) => Array.from(source.matchAll(pattern), (match) => match[1]).sort();
  for (const type of [Version, Conflict, Record, Call]) {
    const [body] = read("kvnode.d.ts").match(new RegExp(`class ${type.name} {.*?\n}`, "s"));
    const members = [...Object.getOwnPropertyNames(type.prototype), ...(type === Call ? ["records"] : [])];
    assert.deepEqual(names(body, /^ {2}(?:readonly |private )?(\w+)/gm), members.sort());
  }
  assert.deepEqual(names(read("testing.d.mts"), /declare function (\w+)/g), Object.keys(testing));
});
