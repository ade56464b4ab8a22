// Chooses the globals that a module gets besides those of kvnode.js. Each takes time to load and memory to keep, so a
// module gets only those that its code mentions.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { URL_MODULES, findPackage } from "./tools.mjs";

/**
 * Returns the code that installs them.
 * @param {string} code the plugin's bundle
 */
export function suppliesFor(code) {
  return [
    /\bstructuredClone\b/.test(code) ? installer("clone.js") : "",
    /\bIntl\b|\btoLocale|\blocaleCompare\b/.test(code) ? installer("locale.js") : "",
    /\bURL(SearchParams)?\b/.test(code) ? urlInstaller() : "",
  ].join("\n");
}

/** @param {string} file */
function installer(file) {
  return `{\n${readFileSync(new URL(file, import.meta.url), "utf8").replace(/^export /gm, "")}\ninstall();\n}`;
}

function urlInstaller() {
  const esbuild = createRequire(import.meta.url)(findPackage("esbuild", "URL"));
  const members = Object.entries(URL_MODULES)
    .map(([name, module]) => `${name}: require(${JSON.stringify(findPackage(module, name))})`);
  const stdin = { contents: `Object.assign(globalThis, { ${members} });`, resolveDir: "." };
  return esbuild.buildSync({ stdin, bundle: true, format: "iife", minify: true, write: false }).outputFiles[0].text;
}
