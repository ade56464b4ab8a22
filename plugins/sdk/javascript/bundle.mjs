// Turns a plugin's sources and npm packages into the one JavaScript module that the engine loads.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { leave } from "./sandbox.mjs";
import { MissingToolError, findPackage } from "./tools.mjs";

const BASE64 = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

// LIBRARY matches the files of npm packages and of this SDK.
const LIBRARY = /node_modules\/|(kvnode|sdk)\/javascript\//;

/**
 * Returns the module's code, its exports as evaluated in sandbox.mjs, and the table of positions for locate.js.
 * @param {string | URL} source
 */
export async function bundle(source) {
  const file = source instanceof URL ? fileURLToPath(source) : source;
  const esbuild = findEsbuild(file);
  if (!esbuild) return singleFile(file);
  // The platform "browser" selects the variants of packages that do without the modules of Node.js.
  const { outputFiles } = await esbuild.build({
    entryPoints: [resolve(file)], absWorkingDir: resolve(dirname(file)), outfile: "bundle.out.mjs", write: false,
    bundle: true, format: "esm", platform: "browser", target: "es2024", sourcemap: "external", sourcesContent: false,
    define: { "process.env.NODE_ENV": '"production"' },
  });
  const [code, map] = [".mjs", ".map"].map((suffix) => outputFiles.find(({ path }) => path.endsWith(suffix)).text);
  const sourceMap = { ...JSON.parse(map), sourceRoot: `${pathToFileURL(dirname(file))}/` };
  const mapURL = `data:application/json;base64,${Buffer.from(JSON.stringify(sourceMap)).toString("base64")}`;
  const plugin = await evaluate(file, `${code}//# sourceMappingURL=${mapURL}`);
  return { code, plugin, table: positionTable(sourceMap) };
}

function findEsbuild(file) {
  try {
    return createRequire(import.meta.url)(findPackage("esbuild", file, dirname(file)));
  } catch (e) {
    if (e instanceof MissingToolError) return undefined;
    throw e;
  }
}

// singleFile is bundle without esbuild, which JavaScript that imports nothing does not need.
async function singleFile(file) {
  if (!/\.m?js$/.test(file)) throw new MissingToolError(file, "esbuild");
  const code = readFileSync(file, "utf8");
  const positions = code.split("\n").flatMap((_, i) => [i + 1, 0, 0, i + 1]);
  try {
    return { code, plugin: await evaluate(file, code), table: { files: [basename(file)], positions } };
  } catch (e) {
    throw e.code === "ERR_MODULE_NOT_FOUND" ? new MissingToolError(file, "esbuild") : e;
  }
}

// evaluate imports code from an empty folder. Like the engine, it then finds none of the project's other files.
// The imports of one module are evaluated without a pause, so nothing else runs while the globals are replaced.
async function evaluate(file, code) {
  const folder = mkdtempSync(join(tmpdir(), "kvnode-js-")), copy = `${basename(file)}.mjs`;
  const sandbox = JSON.stringify(new URL("sandbox.mjs", import.meta.url));
  const files = {
    [copy]: code,
    "enter.mjs": `import { enter } from ${sandbox}; enter(0);`,
    "load.mjs": `import { leave } from ${sandbox}; import "./enter.mjs";
      export * as plugin from "./${encodeURIComponent(copy)}"; leave();`,
  };
  process.setSourceMapsEnabled(true);
  try {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
    return (await import(pathToFileURL(join(folder, "load.mjs")))).plugin;
  } finally {
    leave();
    rmSync(folder, { recursive: true });
  }
}

// positionTable reduces a source map (ECMA-426) to the lines of the author's own files, because it takes up the
// module's memory.
function positionTable({ sources, mappings }) {
  const files = sources.filter((source) => !LIBRARY.test(source));
  const fileOfSource = sources.map((source) => files.indexOf(source));
  const positions = [];
  let source = 0, sourceLine = 1;
  for (const [i, segments] of mappings.split(";").entries()) {
    let column = 0;
    for (const [n, segment] of segments.split(",").filter(Boolean).entries()) {
      const [columnStep, sourceStep = 0, lineStep = 0] = decodeVLQ(segment);
      column += columnStep;
      source += sourceStep;
      sourceLine += lineStep;
      const file = fileOfSource[source], line = file < 0 ? 0 : sourceLine;
      if (positions.at(-2) === file && positions.at(-1) === line) continue;
      // The engine may report a column in the indentation, which belongs to the line's first segment.
      positions.push(i + 1, n === 0 ? 0 : column, file, line);
    }
  }
  return { files, positions };
}

// decodeVLQ reads a segment's numbers. A digit has five bits and a continuation bit. A number's lowest bit is its sign.
function decodeVLQ(segment) {
  const numbers = [];
  let value = 0, shift = 0;
  for (const character of segment) {
    const digit = BASE64.indexOf(character);
    value |= (digit & 31) << shift;
    shift += 5;
    if (digit & 32) continue;
    numbers.push(value & 1 ? -(value >>> 1) : value >>> 1);
    value = 0;
    shift = 0;
  }
  return numbers;
}
