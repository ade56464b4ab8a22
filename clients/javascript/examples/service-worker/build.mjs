// Usage: node build.mjs FOLDER
//
// Writes FOLDER/service-worker.js, which is worker.js with the list of the folder's files. It has their hash too, so a
// browser sees a new worker whenever one of them changes.

import { createHash } from "node:crypto";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join, sep } from "node:path";
import process from "node:process";

const OUTPUT = "service-worker.js";
/** Source maps are large, and hosts do not serve files such as .htaccess or _redirects. */
const LEFT_OUT = /\.map$|(^|\/)\.|^_[^/.]*$|(^|\/)v1\//;

const [folder] = process.argv.slice(2);
if (!folder) throw new Error("name the folder of your build, as in: node build.mjs dist");
const paths = readdirSync(folder, { recursive: true }).map((path) => path.replaceAll(sep, "/")).sort()
  .filter((path) => path !== OUTPUT && !LEFT_OUT.test(path) && statSync(join(folder, path)).isFile());

const worker = readFileSync(new URL("worker.js", import.meta.url), "utf8"), hash = createHash("sha256").update(worker);
for (const path of paths) hash.update(`${path}\0`).update(readFileSync(join(folder, path)));
const files = paths.map((path) => `./${path.replace(/[%?#]/g, encodeURIComponent)}`);
const build = JSON.stringify({ version: hash.digest("hex").slice(0, 16), files });
writeFileSync(join(folder, OUTPUT), worker.replace(/^const BUILD = .*$/m, () => `const BUILD = ${build};`));
