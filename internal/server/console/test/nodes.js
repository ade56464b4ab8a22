// Starts real nodes for the tests of the console, and for those in clients/browsers. KVNODE names the program.

import { execFile, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { Client } from "../../../../clients/javascript/src/index.js";

export const TIMEOUT_MS = 60_000;
const children = [];

export const scratch = mkdtempSync(join(tmpdir(), "kvnode-test-"));

/** The user's KVNODE_ variables must not lead a test to a real cluster. */
export const env = { PATH: process.env.PATH, HOME: scratch, TMPDIR: scratch };

process.on("exit", () => {
  killAll();
  rmSync(scratch, { recursive: true, force: true, maxRetries: 5 });
});

export function repositoryFile(path) {
  return fileURLToPath(new URL(`../../../../${path}`, import.meta.url));
}

export function exampleModule(name) {
  return repositoryFile(`plugins/examples/${name}/${name}.wasm`);
}

/** Runs a command line in bash, with `kvnode` standing for the binary, and returns its output. */
export async function shell(line) {
  const args = ["-c", `kvnode() { "$0" "$@"; }; ${line}`, process.env.KVNODE];
  return (await promisify(execFile)("bash", args, { env, cwd: scratch })).stdout.trim();
}

/** Starts a program that is killed when the tests end. */
export function launch(args, stdio, program = process.env.KVNODE) {
  const child = spawn(program, args, { env, cwd: scratch, stdio });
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
export async function startNode(name, flags = [], login = {}, chosenRoute = undefined) {
  const [http, route] = await Promise.all([freeAddress(), chosenRoute ?? freeAddress()]);
  const memberFlags = flags.includes("--follow") ? [] : ["--route", route, "--ready-wait", "100ms"];
  if (!flags.includes("--follow") && !flags.includes("--data")) memberFlags.push("--storage", "memory");
  const node = { http, route, url: `http://${http}`, client: connect(http, login) };
  node.start = async () => {
    const args = ["start", "--name", name, "--http", http, "--log-level", "error", ...memberFlags, ...flags];
    node.process = launch(args, ["ignore", "ignore", "inherit"]);
    await node.client.request("GET", "/readyz");
  };
  await node.start();
  return node;
}

export function killAll() {
  for (const child of children) child.kill("SIGKILL");
}
