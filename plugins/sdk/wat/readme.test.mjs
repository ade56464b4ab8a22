// Builds the plugins that README.md shows, and asks them. It needs wat2wasm.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { conflict, load, refusal } from "../javascript/testing.mjs";

const page = readFileSync(new URL("README.md", import.meta.url), "utf8");
const [newest, base, expires, configured, swap] = [...page.matchAll(/```wat\n(.*?)```/gs)].map((m) => m[1]);
const frame = newest.slice(0, newest.indexOf("  ;; Takes the frame's address"));

function build(source, open = load) {
  const work = mkdtempSync(join(tmpdir(), "kvnode-wat-"));
  try {
    writeFileSync(join(work, "h.wat"), source);
    execFileSync("wat2wasm", [join(work, "h.wat"), "-o", join(work, "h.wasm")]);
    return open(join(work, "h.wasm"));
  } finally {
    rmSync(work, { recursive: true });
  }
}

test("the smallest handler picks the newest version", () => {
  const versions = [{ value: "a" }, { value: "b" }, { value: "c" }];
  assert.deepEqual(build(newest)(conflict({ key: "k", versions })), { verdict: "pick", index: 2 });
});

test("the handler that reads the base picks the first version of another length", () => {
  const handler = build(frame + base + ")");
  const versions = [{ value: "aa" }, { value: "bbb" }, { value: "c" }];
  assert.deepEqual(handler(conflict({ key: "k", versions })), { verdict: "keep" });
  assert.deepEqual(handler(conflict({ key: "k", versions, new: true })), { verdict: "pick", index: 2 });
  assert.deepEqual(handler(conflict({ key: "k", versions, base: { value: "oo" } })), { verdict: "pick", index: 1 });
  assert.deepEqual(handler(conflict({ key: "k", versions: versions.slice(0, 2), base: { value: "" } })), { verdict: "pick", index: 0 });
  assert.deepEqual(handler(conflict({ key: "k", versions: [{ value: "a" }, { value: "b" }], base: { value: "c" } })), { verdict: "keep" });
});

test("$expires reads the moment of a version", () => {
  const handler = build(`${frame}${expires}
    (func (export "handle_conflict") (param $frame i32) (result i32)
      (i64.store (i32.const 0) (call $expires (i32.add (local.get $frame) (i32.const 64))))
      (i32.store offset=44 (local.get $frame) (i32.const 8))
      (i32.const 1)))`);
  for (const moment of [0, 1790000000123]) {
    const { value } = handler(conflict({ key: "k", versions: [{ value: "a", expires: moment }, { value: "b", expires: 5 }] }));
    assert.equal(new DataView(value.buffer).getBigUint64(0, true), BigInt(moment));
  }
});

test("the configured handler checks and reads its configuration, and reports overlaps", () => {
  const source = frame + configured + ")", refused = (config) => build(source, (file) => refusal(pathToFileURL(file), config));
  assert.deepEqual(["12345678", "123456789"].map(refused), [undefined, "at most 8 bytes"]);
  const got = build(source)(conflict({ key: "k", versions: [{ value: "a", expires: 5 }, { value: "b" }], config: "rules" }));
  assert.deepEqual(got, { verdict: "set", value: new TextEncoder().encode("rules"), overlaps: ["/title", "/tags"], numOverlaps: 2 });
});

test("the command stores its argument for a minute, and replies with the old value", () => {
  const { exports } = build(frame + swap + ")", (file) => new WebAssembly.Instance(new WebAssembly.Module(readFileSync(file))));
  const at = exports.kv_alloc(65536), words = new Uint32Array(exports.memory.buffer, at, 24);
  const arg = [at + 96, 3], value = [at + 112, 5];
  words.set(arg, 16 / 4);
  words.set(value, (64 + 8) / 4);
  assert.equal(exports.command(at), 0);
  assert.deepEqual([...words.subarray(48 / 4, 56 / 4)], value);
  assert.deepEqual([...words.subarray((64 + 8) / 4)], [...arg, 0, 3, 60000, 0]);
  assert.equal(exports.handle_conflict(at), -1);
});
