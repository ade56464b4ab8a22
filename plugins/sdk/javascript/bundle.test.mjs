import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { bundle } from "./bundle.mjs";
import { locate } from "./locate.js";
import { packages } from "./tools.mjs";

function project(t, files) {
  const folder = mkdtempSync(join(tmpdir(), "kvnode test-"));
  t.after(() => rmSync(folder, { recursive: true }));
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  return folder;
}

function build(folder, source, env) {
  const script = fileURLToPath(new URL("build.sh", import.meta.url));
  return spawnSync(script, [source, "out.wasm"], { cwd: folder, env: { ...process.env, ...env }, encoding: "utf8" });
}

test("a stack trace maps to the innermost line of the author's own files", async (t) => {
  const folder = project(t, {
    "node_modules/money/index.js": "exports.round = (n) => Math.trunc(n);",
    "lib/sum.ts": 'import { round } from "money";\n\nexport const sum = (n: number) =>\n  [n]\n    .map(round);',
    "main.ts": 'import { sum } from "./lib/sum";\ntype T = number[];\nexport default (): T => sum(2.5);',
  });
  const { code, plugin, table } = await bundle(join(folder, "main.ts"));
  const frame = (text) => {
    const before = code.slice(0, code.indexOf(text)).split("\n");
    return `    at f (handler:${before.length}:${before.at(-1).length + 1})\n`;
  };
  assert.deepEqual(plugin.default(), [2]);
  assert.equal(locate(table, frame("Math.trunc") + frame("map(") + frame("sum(2.5)")), "lib/sum.ts:5");
  assert.equal(locate(table, "    at json (kvnode:40:3)\n" + frame("sum(2.5)")), "main.ts:3");
  assert.equal(locate(table, frame("Math.trunc") + frame("var ")), "");
});

test("a build says which package is missing, and where loading fails", (t) => {
  const folder = project(t, { "a.ts": 'export { default } from "money";', "b.ts": "type T = 1;\n\n\nnull.x;" });
  assert.match(build(folder, "a.ts").stderr, /Could not resolve "money".*run npm install/s);
  assert.match(build(folder, "b.ts").stderr, /b\.ts:4/);
});

test("only TypeScript and imports need esbuild", (t) => {
  const handler = "export default (c) => c.keep();";
  const folder = project(t, { "a.js": handler, "b.ts": handler, "c.js": 'export { default } from "./a.js";' });
  mkdirSync(join(folder, "javascript/node_modules"), { recursive: true });
  for (const name of [".bin", "quickjs-wasi"]) {
    symlinkSync(join(packages, name), join(folder, "javascript/node_modules", name));
  }
  const statuses = ["a.js", "b.ts", "c.js"].map((file) => build(folder, file, { KVNODE_TOOLCHAINS: folder }).status);
  assert.deepEqual(statuses, [0, 127, 127]);
});
