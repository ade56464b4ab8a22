// Starts real nodes and a headless Chromium. KVNODE and CHROMIUM name the two programs.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { chromium } from "playwright-core";
import { Client } from "../../../clients/javascript/src/index.js";

const TIMEOUT_MS = 60_000;
const children = [];
let browser;

export const scratch = mkdtempSync(join(tmpdir(), "kvnode-console-"));

/** The user's KVNODE_ variables must not lead a test to a real cluster. */
const env = { PATH: process.env.PATH, HOME: scratch, TMPDIR: scratch };

process.on("exit", () => {
  for (const child of children) child.kill("SIGKILL");
  rmSync(scratch, { recursive: true, force: true, maxRetries: 5 });
});

export function repositoryFile(path) {
  return fileURLToPath(new URL(`../../../${path}`, import.meta.url));
}

export function exampleModule(name) {
  return repositoryFile(`plugins/examples/${name}/${name}.wasm`);
}

/** Runs a command line in bash, with `kvnode` standing for the binary, and returns its output. */
export async function shell(line) {
  const args = ["-c", `kvnode() { "$0" "$@"; }; ${line}`, process.env.KVNODE];
  return (await promisify(execFile)("bash", args, { env, cwd: scratch })).stdout.trim();
}

function launch(args, stdio) {
  const child = spawn(process.env.KVNODE, args, { env, cwd: scratch, stdio });
  children.push(child);
  return child;
}

/**
 * Returns a port below the system's ephemeral range, so that no outgoing connection takes it before a
 * node listens, or while it is down. This process keeps the next port open, which reserves the pair
 * against other test files.
 */
export async function freeAddress() {
  for (;;) {
    const port = 2 * randomInt(10_000, 16_000);
    const server = await listen(port + 1) && await listen(port);
    if (!server) continue;
    await once(server.close(), "close");
    return `127.0.0.1:${port}`;
  }
}

async function listen(port) {
  const server = createServer().listen(port, "127.0.0.1").unref();
  try {
    await once(server, "listening");
    return server;
  } catch (error) {
    if (error.code !== "EADDRINUSE") throw error;
  }
}

/** Returns a client that waits for a slow or restarting node. */
export function connect(address, login = {}) {
  return new Client(address, { ...login, retryTimeout: TIMEOUT_MS, probeInterval: TIMEOUT_MS / 5 });
}

/** Starts a node or a read replica, and waits until it is ready. */
export async function startNode(name, flags = [], login = {}) {
  const [http, route] = await Promise.all([freeAddress(), freeAddress()]);
  const memberFlags = flags.includes("--follow") ? [] : ["--route", route, "--ready-wait", "100ms"];
  const node = { http, route, url: `http://${http}`, client: connect(http, login) };
  node.start = async () => {
    const args = ["start", "--name", name, "--http", http, "--log-level", "error", ...memberFlags, ...flags];
    node.process = launch(args, ["ignore", "ignore", "inherit"]);
    await node.client.request("GET", "/readyz");
  };
  await node.start();
  return node;
}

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
  for (const child of children) child.kill("SIGKILL");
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
    route.fulfill({ path: repositoryFile(`internal/console/static/${ownFile.exec(route.request().url())[1]}`) }));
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
