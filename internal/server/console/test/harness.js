// Starts real nodes and a headless Chromium. KVNODE and CHROMIUM name the two programs.

import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { chromium } from "playwright-core";
import { connect, killAll, launch, repositoryFile, TIMEOUT_MS } from "./nodes.js";

export { connect, exampleModule, freeAddress, repositoryFile, scratch, shell, startNode } from "./nodes.js";

const STATIC = "internal/server/console/static";

let browser;

export async function startDemo() {
  const child = launch(["demo", "--console"], ["ignore", "pipe", "inherit"]);
  for await (const line of createInterface(child.stdout)) {
    const url = /http:\/\/[\d.:]+/.exec(line)?.[0];
    if (url) return { url, process: child, client: connect(`${url}/ada`) };
  }
  throw new Error("the demo did not start");
}

export async function stopAll() {
  await (await browser)?.close();
  killAll();
}

/** Opens a page. Its `finish` fails if a script has thrown or broken the content security policy. */
export async function openPage(url, options = {}) {
  browser ??= chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--disable-gpu", "--disable-quic"] });
  const page = await (await browser).newPage({ viewport: { width: 1400, height: 860 }, ...options });
  const problems = [];
  page.setDefaultTimeout(TIMEOUT_MS);
  page.on("pageerror", (error) => problems.push(error.stack));
  page.on("console", (message) => /Security Policy|Trusted/.test(message.text()) && problems.push(message.text()));
  if (process.env.FROM_DISK) await serveFromDisk(page);
  await page.goto(url);
  page.finish = async () => {
    await page.close();
    assert.deepEqual(problems, []);
  };
  return page;
}

/** Saves a rebuild after each change to a script or a style sheet. */
function serveFromDisk(page) {
  const ownFile = /\/ui\/((?:(?:lib|ui|views|css)\/\w+|app|demo)\.\w+)$/;
  return page.route(ownFile, (route) =>
    route.fulfill({ path: repositoryFile(`${STATIC}/${ownFile.exec(route.request().url())[1]}`) }));
}

/** Opens a page for the duration of a test. */
export async function visit(t, url) {
  const page = await openPage(url);
  t.after(page.finish);
  return page;
}

/** Asserts that a text appears. */
export function see(scope, text) {
  return scope.getByText(text).first().waitFor();
}

export function press(scope, name) {
  return scope.locator("button").getByText(name, { exact: true }).click();
}

export function section(page, name) {
  return page.getByRole("region", { name, exact: true });
}

/** Presses a button of the open dialog, and waits until that has closed. */
export async function confirm(page, name) {
  await press(page.getByRole("dialog"), name);
  await page.getByRole("dialog").waitFor({ state: "detached" });
}

/** Writes a base and concurrent changes to it. Returns the conflict's ID. */
export async function makeConflict(table, key, base, ...siblings) {
  const { context } = await table.put(key, base);
  for (const value of siblings) await table.put(key, value, { context });
  return (await table.get(key)).raw.conflict;
}
