// The service worker that an application can copy from clients/javascript/examples/service-worker.

/* global caches */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { extname, join } from "node:path";
import process from "node:process";
import { test } from "node:test";
import { repositoryFile, scratch } from "../../internal/server/console/test/nodes.js";
import { Browser, eventually, expectIn } from "./browser.js";
import { serve } from "./site.js";

const TYPES = { ".js": "text/javascript", ".html": "text/html" };
// Without an icon, Firefox asks for /favicon.ico later, and reports an error if the network is gone by then.
const HEAD = '<!doctype html><link rel="icon" href="data:,">';

/** Returns the folder of a build, whose script in assets is loaded only on request. */
function build(version) {
  const folder = mkdtempSync(join(scratch, "build-"));
  mkdirSync(join(folder, "assets"));
  for (const [name, text] of Object.entries({
    "index.html": `${HEAD}<script type="module" src="/app.js"></script>`,
    "app.js": `document.title = "${version}"; globalThis.lazy = () => import("/assets/lazy ${version}.js");
      navigator.serviceWorker.register("/service-worker.js").catch(() => {});`,
    [`assets/lazy ${version}.js`]: `export default "${version}";`,
  })) writeFileSync(join(folder, name), text);
  execFileSync(process.execPath, [repositoryFile("clients/javascript/examples/service-worker/build.mjs"), folder]);
  return folder;
}

/** Opens a site until its worker is in control. The test sets the site's `folder`, and the paths that it `drops`. */
async function visit(t) {
  const site = { folder: build("1"), drops: () => false, numAnswers: 0 }, browser = new Browser();
  site.url = await serve(async (request, response) => {
    const path = decodeURIComponent(new URL(request.url, "http://site").pathname);
    if (site.drops(path)) return request.socket.destroy();
    if (path.startsWith("/v1/")) return response.setHeader("Cache-Control", "no-store").end(`${++site.numAnswers}`);
    if (path === "/login") return response.setHeader("Content-Type", "text/html").end(`${HEAD}<title>Log in</title>`);
    if (path === "/index.html") return response.writeHead(308, { Location: "/" }).end();
    const file = path === "/" ? "index.html" : path;
    const content = await readFile(join(site.folder, file)).catch(() => null);
    const headers = { "Content-Type": TYPES[extname(file)] ?? "text/plain", "Cache-Control": "no-store" };
    response.writeHead(content ? 200 : 404, headers).end(content);
  });
  t.after(() => browser.close());
  const page = await browser.open(site.url);
  await expectIn(page, () => navigator.serviceWorker.controller?.state, "activated");
  return { site, page };
}

const loadLazily = (page) => page.evaluate(async () => (await globalThis.lazy()).default);

/** Returns what becomes of the worker that the site now serves. */
function update(page) {
  return page.evaluate(async () => {
    const { installing } = await (await navigator.serviceWorker.ready).update();
    while (!["activated", "redundant"].includes(installing.state)) {
      await new Promise((resolve) => installing.addEventListener("statechange", resolve, { once: true }));
    }
    return installing.state;
  });
}

test("after one visit, all of an application loads without a network, under any path", async (t) => {
  const { site, page } = await visit(t);
  await page.goto(`${site.url}/login`);
  assert.equal(await page.title(), "Log in");
  site.drops = () => true;
  for (const path of ["/?order=17", "/index.html", "/orders/17"]) {
    await page.goto(site.url + path);
    assert.deepEqual([await page.title(), await loadLazily(page)], ["1", "1"]);
  }
});

test("a node's answers are never cached", async (t) => {
  const { site, page } = await visit(t);
  const ask = () => page.evaluate(() => fetch("/v1/tables/t/keys/app.js").then((one) => one.text(), () => "failed"));
  assert.deepEqual([await ask(), await ask()], ["1", "2"]);
  site.drops = () => true;
  assert.equal(await ask(), "failed");
});

test("a reload finds a new version, and the next one shows it", async (t) => {
  const { site, page } = await visit(t);
  site.folder = build("2");
  await page.reload();
  await expectIn(page, async () => Boolean(await caches.match("/assets/lazy 2.js")), true);
  site.drops = () => true;
  await eventually(async () => {
    await page.reload();
    assert.equal(await page.title(), "2");
  });
});

test("a version counts only once it is complete, and the one before it is kept for open pages", async (t) => {
  const { site, page } = await visit(t);
  Object.assign(site, { folder: build("2"), drops: (path) => path.includes("lazy") });
  assert.equal(await update(page), "redundant");
  assert.match(await page.evaluate(async () => (await fetch("/app.js")).text()), /title = "1"/);
  site.drops = () => false;
  assert.equal(await update(page), "activated");
  assert.equal(await loadLazily(page), "1");
  site.folder = build("3");
  assert.equal(await update(page), "activated");
  assert.equal(await page.evaluate(async () => (await caches.keys()).length), 2);
  await page.reload();
  assert.deepEqual([await page.title(), await loadLazily(page)], ["3", "3"]);
});
