// JSON.parse in a module, which is parse.wat, must answer as that of Node.js does.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

const SCALARS = [
  "0", "-0", "-0.0", "7", "-12", "19.90", "0.1", "0.000001", "123456789012345", "1234567.8901234", "9007199254740993",
  "0.30000000000000004", "2147483648", "1e3", "1E-400", "1e999", "true", "false", "null",
];
const STRINGS = [
  '""', '"a"', '"0"', '"12"', '"01"', '"__proto__"', '"length"', '"é😀"', '"\ud800"', '"\\ud800"', '"\\u0061\\n\\"\\\\"',
  '"]},:"', '"\x7f"',
];
const DAMAGE = [..."0159.-+eE,:[]{}\"\\ \t\n\v\0\x1fnx\xa0\ufeff", ""];

function randomTexts(count) {
  let state = 1;
  const random = (bound) => Math.floor((state = Math.imul(state, 1664525) + 1013904223 >>> 0) / 2 ** 32 * bound);
  const oneOf = (all) => all[random(all.length)], spaced = (text) => oneOf(["", "", " ", "\r\n\t"]) + text;
  const value = (depth) => {
    const children = (prefix) => Array.from({ length: random(4) }, () => prefix() + spaced(value(depth - 1)));
    switch (random(depth > 0 ? 7 : 3)) {
      case 0: return oneOf(SCALARS);
      case 1: return oneOf(STRINGS);
      case 2: return (random(10 ** random(15)) / 1000).toFixed(random(5));
      case 3: return `[${children(() => "")}${spaced("]")}`;
      default: return `{${children(() => spaced(oneOf(STRINGS)) + spaced(":"))}${spaced("}")}`;
    }
  };
  return Array.from({ length: count }, () => {
    const text = spaced(value(random(4))) + spaced(""), at = random(text.length);
    return random(2) === 0 ? text : text.slice(0, at) + oneOf(DAMAGE) + text.slice(at + random(2));
  });
}

function outcomeOf(text) {
  const shown = (_, value) => Object.is(value, -0) || value === Infinity ? [String(1 / value)] : value;
  try {
    return JSON.stringify(JSON.parse(text), shown);
  } catch (error) {
    return error.name;
  }
}

test("JSON.parse in a module gives the same values and errors", (t) => {
  const nested = (depth) => "[".repeat(depth) + "]".repeat(depth);
  const cases = [...randomTexts(5000), nested(128), "1[".repeat(9999)].map((text) => [text, outcomeOf(text)]);
  cases.at(-1)[1] = "RangeError";
  const folder = mkdtempSync(join(tmpdir(), "kvnode-parse-")), at = (name) => join(folder, name);
  t.after(() => rmSync(folder, { recursive: true }));
  writeFileSync(at("plugin.js"), `
    ${outcomeOf}
    const isInModule = typeof InternalError === "function"; // only the engine has that
    for (const [text, want] of isInModule ? ${JSON.stringify([...cases, [nested(129), "RangeError"]])} : []) {
      if (outcomeOf(text) !== want) console.log(JSON.stringify(text), "gives", outcomeOf(text), "instead of", want);
    }
    if (isInModule) console.log("done");
    export default (c) => c.keep();`);
  const build = fileURLToPath(new URL("build.mjs", import.meta.url));
  execFileSync(process.execPath, [build, at("plugin.js"), at("plugin.wasm")]);

  const lines = [], stubs = new Proxy({}, { get: () => () => 0 });
  const log = (_, start, length) => lines.push(Buffer.from(exports.memory.buffer, start, length).toString());
  const module = new WebAssembly.Module(readFileSync(at("plugin.wasm")));
  const { exports } = new WebAssembly.Instance(module, { kvnode: { log }, wasi_snapshot_preview1: stubs });
  exports._initialize();
  assert.deepEqual(lines, ["done"]);
});
