// One small page with the packed package, under each bundler without configuration, and under a strict policy.

import assert from "node:assert/strict";
import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import test, { after } from "node:test";
import { promisify } from "node:util";
import * as esbuild from "esbuild";
import * as vite from "vite";
import * as vite7 from "vite7";
import webpack from "webpack";
import { freeAddress, killAll } from "../../internal/server/console/test/nodes.js";
import { Browser, eventually } from "./browser.js";
import { Network, startCluster } from "./cluster.js";
import { signToken, startSite } from "./site.js";

const site = await startSite(), development = new URL(`http://${await freeAddress()}`);
const [node] = await startCluster(site, ["a"], "--allow-origin", development.origin);
const network = await Network.start(node.url), browser = new Browser();
after(() => browser.close().finally(killAll));
await (await node.client.table("docs").create({ documents: true })).put("team/all/k", { a: 0, b: 0 });

/** Runs in the page or its service worker. It saves two forms, which only the page's handler can merge. */
async function saveTwice(open, options) {
  const withoutPushes = (url, init) => url.includes("/push") ? Promise.reject(new TypeError()) : fetch(url, init);
  const store = await open({ ...options, user: crypto.randomUUID(), tables: ["docs"], fetch: withoutPushes });
  await store.sync();
  const docs = store.table("docs"), seen = await docs.get("team/all/k");
  for (const change of [{ a: 1 }, { b: 1 }]) await docs.save(seen, { ...seen.json(), ...change });
  const result = [(await docs.get(seen.key)).json(), ...store.status().warnings.map(({ code }) => code)];
  await store.destroy({ force: true });
  return result;
}

const root = join(process.env.PACKAGE_DIR, "project"), BOTH = [{ a: 1, b: 1 }];
const call = `(${saveTwice})(open, ${JSON.stringify({ url: network.url, token: signToken("anna") })})`;
const html = (script, head = "") => `<!doctype html>${head}<link rel="icon" href="data:,">
<script type="module" src="${script}"></script>`;
const write = (name, text) => writeFileSync(join(root, name), text);
mkdirSync(root, { recursive: true });
cpSync(join(process.env.PACKAGE_DIR, "package"), join(root, "node_modules/kvnode"), { recursive: true });
write("package.json", '{"type": "module", "dependencies": {"kvnode": "*"}}');
write("index.html", html("./main.js"));
write("main.js", `import { open } from "kvnode/offline"; ${call}.then((result) => globalThis.result = result);`);

async function resultAt(url) {
  const page = await browser.open(url);
  const result = await eventually(async () => await page.evaluate(() => globalThis.result) ?? assert.fail("no result"));
  await page.close();
  return result;
}

function resultOf(script, head) {
  write("page.html", html(script, head));
  return resultAt(`${site.url}/project/page.html`);
}

for (const { version, createServer, build } of [vite7, vite]) {
  test(`Vite ${version}: its development server, server-side rendering, and a build`, async (t) => {
    const address = { host: development.hostname, port: Number(development.port), strictPort: true };
    const server = await createServer({ root, logLevel: "warn", server: address });
    t.after(() => server.close());
    await server.listen();
    assert.deepEqual(await resultAt(development.href), BOTH);
    assert.equal(typeof (await server.ssrLoadModule("kvnode/offline")).open, "function");
    await build({ root, base: "./", logLevel: "warn" });
    assert.deepEqual(await resultAt(`${site.url}/project/dist/index.html`), BOTH);
  });
}

test("webpack", async () => {
  const stats = await promisify(webpack)({ context: root, entry: "./main.js", output: { path: join(root, "packed") } });
  assert.deepEqual(stats.compilation.errors, []);
  assert.deepEqual(await resultOf("packed/main.js"), BOTH);
});

test("esbuild, and a policy that forbids WebAssembly until it follows the advice", async () => {
  const built = await esbuild.build({ absWorkingDir: root, entryPoints: ["main.js"], bundle: true, outdir: "es" });
  assert.deepEqual(built.warnings, []);
  const policy = (sources) => `<meta http-equiv="Content-Security-Policy" content="script-src ${sources}">`;
  assert.deepEqual(await resultOf("es/main.js", policy("'self'")), [{ a: 0, b: 1 }, "handler_forbidden"]);
  browser.problems = browser.problems.filter((problem) => !/Content-Security-Policy/.test(problem)); // from Firefox
  assert.deepEqual(await resultOf("es/main.js", policy("'self' 'wasm-unsafe-eval'")), BOTH);
});

test("a service worker, which cannot import dynamically", async () => {
  write("worker.js", `import { open } from "./node_modules/kvnode/src/offline/index.js";
    onmessage = (event) => event.waitUntil(${call}.then((result) => event.source.postMessage(result)));`);
  write("register.js", `navigator.serviceWorker.onmessage = ({ data }) => globalThis.result = data;
    await navigator.serviceWorker.register("worker.js", { type: "module" });
    (await navigator.serviceWorker.ready).active.postMessage("");`);
  assert.deepEqual(await resultOf("register.js"), BOTH);
});
