// What the tests of a plugin's own rules share, in Node.js and in browsers. KVNODE names the binary.
//
// A merge is {base, older, newer, config}, with texts or null. An outcome is {value, overlaps, numOverlaps}, with
// null as the value of a delete. It is null itself if the merge fails or traps.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";

/** The configurations of the test plugin; see internal/dev/test/rulesplugin. */
export const MODES = [
  "", "older", "newer", "sum", "count", "wrap", "sides", "names", "overlap", "garbage", "delete", "trap", "fail",
];
export const OWN_EVERYWHERE = Object.fromEntries([0, 1, 2, 3, 4, 5].map((depth) => ["/*".repeat(depth), "own"]));
/** The rules for the documents of randomMerges. */
export const BUILT_IN_RULES = { "/t": "prose", "/*/s": "sum", "/w": "newest", "/m": "manual", "/o/é": "delete-wins" };

/** Returns the test plugin as a compiler makes it. @param root The repository's folder. */
export function unlinkedPlugin(rules, root = ".", name = "rules") {
  const module = readFileSync(join(root, `internal/dev/test/rulesplugin/testdata/${name}.wasm`));
  const at = module.indexOf('{"/overwritten":"own"}');
  module.fill(" ", at, at + 512).write(JSON.stringify(rules), at);
  return module;
}

/** Returns it as `kvnode plugin build` leaves it. */
export function rulesPlugin(rules, root = ".") {
  return linked(unlinkedPlugin(rules, root), root);
}

/** Returns the plugin whose rule for /task loops or allocates on request; see rulesplugin.Greedy. */
export function greedyPlugin(root = ".") {
  return linked(readFileSync(join(root, "internal/dev/test/rulesplugin/testdata/greedy.wasm")), root);
}

/** Returns the plugin with a check of writes; see checks.c. */
export function checkingPlugin(rules) {
  return linked(unlinkedPlugin(rules, ".", "checks"));
}

/** Returns the plugin with the shape 2; see rulesplugin.Shaped. */
export function shapedPlugin(rules, root = ".") {
  return linked(unlinkedPlugin(rules, root, "shapes"), root, "kv_doc_version");
}

export function linked(module, root = ".", versionExport = "kv_own_version") {
  const name = "kvnode.json-merge";
  module.write(versionExport, module.indexOf("kv_abi_version"));
  const jsonMerge = readFileSync(join(root, "plugins/examples/jsonmerge/jsonmerge.wasm"));
  const size = 1 + name.length + jsonMerge.length;
  const header = Buffer.of(0, size & 127 | 128, size >> 7 & 127 | 128, size >> 14, name.length);
  return Buffer.concat([module, header, Buffer.from(name), jsonMerge]);
}

/** Returns a function that gives random integers below its argument. */
export function seeded(seed) {
  let state = seed;
  return (bound) => {
    state = Math.imul(state, 1664525) + 1013904223 >>> 0;
    return Math.floor(state / 2 ** 32 * bound);
  };
}

/** Returns merges whose sides share some edits, and have others of their own. */
export function randomMerges(seed, count) {
  const random = seeded(seed), card = (id) => ({ id, n: random(3) });
  const edited = (value) => {
    if (typeof value === "number") return random(3) === 0 ? random(5) - 1 : value;
    if (typeof value === "string") return random(2) === 0 ? `${value} ${"aé😀".repeat(random(3))}w${random(3)}` : value;
    const kept = Object.entries(value).filter(([name]) => name === "id" || random(12) > 0);
    const members = kept.map(([name, member]) => [name, name === "id" ? member : edited(member)]);
    if (!Array.isArray(value)) return Object.fromEntries(random(6) === 0 ? [...members, ["x", random(2)]] : members);
    const elements = members.map(([, element]) => element);
    if (random(4) === 0) elements.splice(random(3), 0, card(10 + random(1000)));
    return elements;
  };
  const withMove = (board) => {
    if (board.l?.length > 0 && board.done && random(4) === 0) board.done.push(board.l.shift());
    return board;
  };
  const encoded = (value) => random(25) === 0 ? null : JSON.stringify(value, null, random(2));
  return Array.from({ length: count }, () => {
    const base = {
      n: 1, t: "a cat", o: { "s": 10, "é": { n: 1 }, "a/b~": 2 }, l: [1, 2, 3].map(card), done: [], w: { n: 1 },
      ...random(4) === 0 && { m: { n: 1 } },
    };
    const shared = random(2) === 0 ? edited(base) : base, side = () => encoded(withMove(edited(shared)));
    return { base: encoded(base), older: side(), newer: side() ?? "{}" };
  });
}

/** Returns the real merges of JSON in the folder CASES. */
export function realJSONMerges() {
  const folder = process.env.CASES, files = folder ? readdirSync(folder).filter((name) => name.includes(".jsonl")) : [];
  const read = (name) => execFileSync("xz", ["-dcf", join(folder, name)], { encoding: "utf8", maxBuffer: Infinity });
  const all = files.flatMap((name) => read(name).trim().split("\n").map((line) => JSON.parse(line)));
  return all.filter(({ kind }) => kind === "json").map(({ base, ours, theirs, newer }) =>
    newer === "ours" ? { base, older: theirs, newer: ours } : { base, older: ours, newer: theirs });
}

/** Returns the outcomes in a node that has no stamps. `kvnode plugin test` runs a module with the same host. */
export function outcomesAtNode(module, merges) {
  const folder = mkdtempSync(join(tmpdir(), "kvnode-rules-"));
  const version = (value) => value === null ? { deleted: true } : { value };
  const cases = merges.map(({ base, older, newer, config }, i) => ({
    name: String(i), key: "k", config, versions: [older, newer].map(version),
    ...base === null ? { new: true } : { base: version(base) },
  }));
  writeFileSync(join(folder, "plugin.wasm"), module);
  writeFileSync(join(folder, "cases.json"), JSON.stringify(cases));
  const args = ["plugin", "test", "plugin.wasm", "--fixtures", "cases.json", "--output", "json"];
  const options = { cwd: folder, encoding: "utf8", maxBuffer: Infinity };
  const { stdout, stderr } = spawnSync(process.env.KVNODE, args, options);
  rmSync(folder, { recursive: true });
  assert.ok(stdout, stderr);
  return JSON.parse(stdout).cases.map(({ got }) => {
    if (!["set", "delete"].includes(got?.verdict)) return null;
    const { value = null, overlaps = [], num_overlaps: numOverlaps = overlaps.length } = got;
    return { value, overlaps, numOverlaps };
  });
}

/**
 * Returns the outcomes in this package. It uses nothing of this file, so that it can run in a page.
 * @param folder The URL of src/offline/.
 * @param base64 The module.
 */
export async function outcomesAtDevice(folder, base64, merges) {
  const { OwnRules } = await import(`${folder}own-rules.js`), { fromBase64 } = await import(`${folder}../encoding.js`);
  const bytes = fromBase64(base64), plugin = await OwnRules.load(await WebAssembly.compile(bytes), bytes);
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  return merges.map(({ config, ...texts }) => {
    const [base, older, newer] = [texts.base, texts.older, texts.newer].map((t) => t && new TextEncoder().encode(t));
    try {
      const output = plugin.resolve({ key: "k", base, older, newer, config });
      if (!output) return null;
      const { value, overlaps, numOverlaps } = output;
      return { value: value ? decoder.decode(value) : null, overlaps, numOverlaps };
    } catch (error) {
      const exhaustsStack = error.cause instanceof RangeError;
      if (exhaustsStack || error.cause instanceof WebAssembly.RuntimeError) return null;
      throw error;
    }
  });
}

/** Names the first merge whose outcomes differ. */
export function assertSameOutcomes(merges, got, want) {
  assert.equal(want.length, merges.length);
  merges.forEach((merge, i) => assert.deepEqual({ merge, outcome: got[i] }, { merge, outcome: want[i] }));
}

/**
 * Compares a device with a node, in each mode of the test plugin. Rules that take the offer must change nothing.
 * @param atDevice Is outcomesAtDevice without its first argument.
 * @returns The outcomes by mode.
 */
export async function compareAllModes(atDevice, merges, builtInRules, root = ".") {
  const module = rulesPlugin({ ...OWN_EVERYWHERE, ...builtInRules }, root), outcomes = {};
  const inModes = MODES.flatMap((config) => merges.map((merge) => ({ ...merge, config })));
  const want = outcomesAtNode(module, inModes);
  for (const mode of MODES) {
    const ofMode = inModes.splice(0, merges.length);
    outcomes[mode] = await atDevice(module.toString("base64"), ofMode);
    assertSameOutcomes(ofMode, outcomes[mode], want.splice(0, merges.length));
  }
  const jsonMerge = readFileSync(join(root, "plugins/examples/jsonmerge/jsonmerge.wasm"));
  const configured = merges.map((merge) => ({ ...merge, config: JSON.stringify(builtInRules) }));
  assertSameOutcomes(merges, outcomes[""], outcomesAtNode(jsonMerge, configured));
  return outcomes;
}
