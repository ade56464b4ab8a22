// Builds pages from the examples of docs/guides/typing.md, with the packed package.

import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { build } from "vite";
import { repositoryFile, scratch } from "../../internal/server/console/test/nodes.js";

const guide = readFileSync(repositoryFile("docs/guides/typing.md"), "utf8");

/** Returns the first block of code under a heading. */
const example = (heading) => /```\w+\n([^]*?)```/.exec(guide.slice(guide.indexOf(`# ${heading}\n`)))[1];

const OPEN_STORE = `
  import { open } from "kvnode/offline";
  const { url, name, key } = Object.fromEntries(new URLSearchParams(location.search));
  const token = await (await fetch("/token/" + name)).text();
  const store = await open({ url, user: name, token, tables: ["pages", "presence"] });
  await store.sync();
`;
const PAGES = {
  plain: `document.body.innerHTML = "<textarea rows=30 cols=40></textarea>"; ${example("Plain text")}`,
  form: `document.body.innerHTML = "<textarea></textarea><input>"; ${example("Plain text")}
    bindText(document.querySelector("input"), editor, "/title");`,
  rich: `document.body.innerHTML = "<main></main>"; ${example("Rich text")} globalThis.provider = provider;`,
  react: `${example("React")}
    import { createRoot } from "react-dom/client";
    const editor = await store.table("pages").edit(key);
    createRoot(document.body).render(<Note editor={editor} />);`,
};
/** This one opens nothing. */
const LIBRARY = `
  import { open } from "kvnode/offline";
  import { KvnodeProvider } from "kvnode/yjs";
  import * as Y from "yjs";
  globalThis.library = { open, KvnodeProvider, Y };
`;

/** The site then serves them as /package/typing/NAME.js. Each of PAGES sets the globals `store` and `editor`. */
export async function buildPages() {
  const root = join(scratch, "pages"), packed = join(process.env.PACKAGE_DIR, "package");
  mkdirSync(root);
  symlinkSync(repositoryFile("clients/browsers/node_modules"), join(scratch, "node_modules"));
  cpSync(packed, join(root, "node_modules/kvnode"), { recursive: true });
  const pages = Object.entries(PAGES).map(([name, code]) => {
    return [name, `${OPEN_STORE}${code}Object.assign(globalThis, { store, editor });`];
  });
  const input = [...pages, ["library", LIBRARY]].map(([name, code]) => {
    const file = join(root, `${name}.jsx`);
    writeFileSync(file, code);
    return file;
  });
  const rolldownOptions = { input, output: { entryFileNames: "[name].js" } }, outDir = join(packed, "typing");
  await build({ root, base: "./", logLevel: "error", build: { outDir, minify: false, rolldownOptions } });
}
