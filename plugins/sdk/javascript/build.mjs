#!/usr/bin/env node
// Builds a plugin in JavaScript or TypeScript: node build.mjs SOURCE OUT.wasm. README.md says what has to be installed.
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { bundle } from "./bundle.mjs";
import { suppliesFor } from "./supplies.mjs";
import { MissingToolError, packages } from "./tools.mjs";

const sdk = dirname(fileURLToPath(import.meta.url));

// inlined returns files of the SDK as part of the main module, in which they need not import each other.
const inlined = (...files) =>
  files.map((file) => readFileSync(join(sdk, file), "utf8").replace(/^import .*/gm, "")).join("");

const UPGRADING_PLUGIN = "{ ...plugin, default: plugin.default.withUpgrade(plugin.upgrade) }";

// mainModule imports the SDK first, so that its globals are there while the plugin and its libraries are evaluated.
// A stack trace has room for the deepest calls, since the author's frame may lie below many of a library.
const mainModule = ({ files, positions }, { checkWrite: checksWrites, upgrade }) => `
import { serve } from "kvnode";
import * as plugin from "handler";
${inlined("locate.js", ...(checksWrites ? ["json.js", "write.js"] : []))}
const table = { files: ${JSON.stringify(files)}, positions: new Int32Array([${positions}]) };
Error.stackTraceLimit = 48;
globalThis.__kvnode = serve(${upgrade ? UPGRADING_PLUGIN : "plugin"}, (stack) => locate(table, stack)${checksWrites ? ", writeChecker" : ""});`;

// What the node needs of every merged module. The engine exports 450 functions more.
const exported = ["memory", "kv_abi_version", "kv_alloc", "handle_conflict", "_initialize"];

function tool(name, ...args) {
  execFileSync(process.execPath, [join(packages, ".bin", name), ...args], { stdio: ["ignore", "ignore", "inherit"] });
}

// escaped is bytes as the text of a WAT string.
const escaped = (bytes) => Array.from(bytes, (b) => "\\" + b.toString(16).padStart(2, "0")).join("");
// terminated is text in UTF-8 with the zero byte that C wants.
const terminated = (text) => Buffer.from(text + "\0");

// names are the C strings of the adapter, in one piece, and where each begins.
function names(main) {
  const texts = {
    TEXT: "__text", UTF8: "__utf8", LOG: "__log", NESTING: "__nesting", DEEP: "calls nest too deep", KVNODE: "__kvnode", ATTACH: "attach", JUDGE: "judge",
    HASH: "__hash", PARSE: "__parse", WRITE: "write", CHANGES: "changes", RULES: "rules",
    CHECK: "check", COMMAND: "command", QUERY: "query", MAIN: main,
  };
  const fields = {}, parts = [];
  let at = 0;
  for (const [name, text] of Object.entries(texts)) {
    fields["AT_" + name] = at;
    parts.push(terminated(text));
    at += parts.at(-1).length;
  }
  return { ...fields, NAMES: escaped(Buffer.concat(parts)), NAMES_BYTES: at, MAIN_BYTES: Buffer.byteLength(main) };
}

/**
 * Compiles the SDK and the plugin to bytecode. A node would spend most of the fuel for loading on parsing their sources,
 * and the engine would keep those in memory.
 * @param {{code: string, supplies: string}} bundled
 */
async function compile({ code, supplies }) {
  const folder = join(packages, "quickjs-wasi");
  const { QuickJS, EvalFlags, CompileFlags } = await import(pathToFileURL(join(folder, "dist/index.js")));
  const engine = await QuickJS.create({ wasm: readFileSync(join(folder, "quickjs.wasm")) });
  const bytecode = (text, name) => engine.compile(text, name, EvalFlags.TYPE_MODULE, CompileFlags.STRIP_SOURCE);
  const sdkCode = readFileSync(join(sdk, "kvnode.js"), "utf8") + supplies;
  return { sdkBytes: bytecode(sdkCode, "kvnode"), handlerBytes: bytecode(code, "handler") };
}

// segment is one module's bytecode for the adapter.
const segment = (name, bytes) => ({ [name]: escaped(bytes), [name + "_BYTES"]: bytes.length });

function adapter({ table, plugin, sdkBytes, handlerBytes }) {
  const main = mainModule(table, plugin);
  const segments = { ...segment("SDK", sdkBytes), ...segment("HANDLER", handlerBytes) };
  const fields = { ...names(main), ...segments, SHAPE: plugin.shape ?? 0 };
  const [frame, parser] = ["adapter.wat", "parse.wat"].map((file) => readFileSync(join(sdk, file), "utf8"));
  return frame.replace("@PARSER@", () => parser).replace(/@(\w+)@/g, (_, name) => {
    if (!(name in fields)) throw new Error(`adapter.wat: nobody fills @${name}@`);
    return fields[name];
  });
}

// reachable is the graph from which wasm-metadce takes what has to stay.
const reachable = (names) => JSON.stringify(names.map((name) => ({ name: "export-" + name, root: true, export: name })));

// sections are the parts of a module: each an id and where its content begins.
function sections(module) {
  const all = [];
  for (let at = 8; at < module.length; ) {
    const id = module[at];
    const [size, start] = leb(module, at + 1);
    all.push({ id, start });
    at = start + size;
  }
  return all;
}

// leb reads an unsigned number and returns it and where the next byte is.
function leb(bytes, at) {
  let value = 0;
  for (let shift = 0; ; shift += 7) {
    value |= (bytes[at] & 0x7f) << shift;
    if (bytes[at++] < 0x80) return [value >>> 0, at];
  }
}

// items are the pieces of a section that begins with their count; next says where the one at a place ends.
function items(module, { start }, next) {
  let [count, at] = leb(module, start);
  const all = [];
  for (; count > 0; count--) {
    const end = next(at);
    all.push({ at, end });
    at = end;
  }
  return all;
}

// guard swaps the bodies of the function that is exported as name and of the largest one; adapter.wat says why. Nothing else
// moves, because a function's index and its type stay where they are.
function guard(module, name) {
  const section = (id) => sections(module).find((s) => s.id === id);
  const skip = (at) => leb(module, at)[1];
  const text = (at) => ((([n, from]) => from + n)(leb(module, at)));
  const imports = items(module, section(2), (at) => {
    const kind = text(text(at));
    if (module[kind] !== 0) throw new Error("the merged module imports something that is no function");
    return skip(kind + 1);
  }).length;
  const entry = items(module, section(7), (at) => skip(text(at) + 1))
    .find(({ at }) => module.subarray(leb(module, at)[1], text(at)).toString() === name);
  const mine = leb(module, text(entry.at) + 1)[0] - imports;
  const types = items(module, section(3), skip).map(({ at }) => leb(module, at)[0]);
  const bodies = items(module, section(10), text);
  const largest = bodies.reduce((best, b, i) => (b.end - b.at > bodies[best].end - bodies[best].at ? i : best), 0);
  if (types[mine] !== types[largest]) throw new Error("the engine's largest function is not the one that runs JavaScript");
  const order = bodies.map((_, i) => (i === mine ? largest : i === largest ? mine : i));
  return Buffer.concat([
    module.subarray(0, bodies[0].at), ...order.map((i) => module.subarray(bodies[i].at, bodies[i].end)), module.subarray(bodies.at(-1).end),
  ]);
}

function build(bundled, functions, out) {
  const work = mkdtempSync(join(tmpdir(), "kvnode-js-"));
  const at = (name) => join(work, name);
  try {
    writeFileSync(at("adapter.wat"), adapter(bundled));
    writeFileSync(at("graph.json"), reachable([...exported, ...functions]));
    const features = ["--enable-bulk-memory", "--enable-bulk-memory-opt", "--enable-sign-ext", "--enable-mutable-globals",
      "--enable-nontrapping-float-to-int", "--enable-multivalue", "--enable-reference-types"];
    tool("wasm-as", ...features, at("adapter.wat"), "-o", at("adapter.wasm"));
    tool("wasm-merge", ...features, "--rename-export-conflicts", at("adapter.wasm"), "env", join(packages, "quickjs-wasi/quickjs.wasm"), "qjs",
      "-o", at("merged.wasm"));
    writeFileSync(at("guarded.wasm"), guard(readFileSync(at("merged.wasm")), "run"));
    tool("wasm-metadce", ...features, at("guarded.wasm"), "-f", at("graph.json"), "-o", at("small.wasm"));
    tool("wasm-opt", ...features, "--duplicate-import-elimination", "--remove-unused-module-elements", "--strip-debug", "--strip-producers",
      at("small.wasm"), "-o", out);
  } finally {
    rmSync(work, { recursive: true });
  }
}

// exitWith ends a build whose sources could not be bundled.
function exitWith(error) {
  if (error instanceof MissingToolError) {
    console.error(`build.mjs: ${error.message}`);
    process.exit(127);
  }
  if (!error?.warnings) throw error; // esbuild has printed its own errors
  if (error.errors.some(({ text }) => /^Could not resolve "[^.]/.test(text))) {
    console.error("build.mjs: run npm install for a missing package. A plugin cannot use the modules of Node.js.");
  }
  process.exit(1);
}

/** @param {string} message @returns {never} */
function refuse(message) {
  console.error(`build.mjs: ${message}`);
  process.exit(1);
}

/**
 * optionalExports checks a plugin's exports, and returns those that its module needs besides the usual ones.
 * @param {Record<string, any>} plugin
 * @param {string} file
 */
function optionalExports(plugin, file) {
  const functions = ["command", "query"].filter((name) => typeof plugin[name] === "function");
  if (plugin.checkWrite && !plugin.default) {
    refuse(`checkWrite needs a handler: add "export default jsonMerge({})" to ${file}`);
  }
  if (typeof plugin.default !== "function" && (plugin.default !== undefined || functions.length === 0)) {
    refuse(`${file} must export a handler function as its default, or else only the functions command or query`);
  }
  if (![undefined, true, false].includes(plugin.threeWay)) {
    refuse(`the export threeWay of ${file} must be true or false`);
  }
  const hooks = { checkConfig: "check_config", checkWrite: "check_write", listChanges: "list_changes" };
  for (const name of Object.keys(hooks).filter((hook) => plugin[hook] !== undefined)) {
    if (typeof plugin[name] !== "function") refuse(`the export ${name} of ${file} must be a function`);
    functions.push(hooks[name]);
  }
  if (plugin.mergeRules ?? plugin.default?.mergeRules) functions.push("merge_rules", "merge_three_way");
  else if (plugin.threeWay) functions.push("merge_three_way");
  return functions;
}

/**
 * shapeExports is optionalExports for shape and upgrade.
 * @param {Record<string, any>} plugin
 * @param {string} file
 */
function shapeExports({ shape, upgrade, default: handler }, file) {
  if (shape === undefined && upgrade === undefined) return [];
  if (!Number.isInteger(shape) || shape < 1 || shape >= 2 ** 31) {
    refuse(`the export shape of ${file} must be a whole number from 1, as in "export const shape = 2"`);
  }
  if (typeof upgrade !== "function") refuse(`${file} exports shape, so it must also export the function upgrade`);
  if (!handler?.withUpgrade) refuse(`upgrade needs rules: add "export default jsonMerge({})" to ${file}`);
  return ["document_shape"];
}

const [handlerFile, out] = process.argv.slice(2);
if (out === undefined || process.argv.length > 4) {
  console.error("usage: node build.mjs SOURCE OUT.wasm");
  process.exit(2);
}
// What node refuses, the engine refuses as well, and node says where.
const bundled = await bundle(handlerFile).then((b) => ({ ...b, supplies: suppliesFor(b.code) })).catch(exitWith);
const functions = [shapeExports, optionalExports].flatMap((find) => find(bundled.plugin, basename(handlerFile)));
build({ ...bundled, ...await compile(bundled) }, functions, out);
