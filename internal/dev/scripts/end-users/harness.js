// Runs kvnode and other programs in the directory WORK.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { IdentityProvider, newKey } from "./provider.js";

const TIMEOUT_MS = Number(process.env.TIMEOUT_MS ?? 60_000);
const children = [];

export const cwd = mkdtempSync(join(process.env.WORK, "test-"));
/** The user's KVNODE_ and AWS_ variables must not lead a test to a real cluster or bucket. */
export const env = {
  PATH: process.env.PATH, HOME: cwd,
  PYTHONPATH: new URL("../../../../clients/python/src", import.meta.url).pathname, PYTHONDONTWRITEBYTECODE: "1",
};

export const provider = new IdentityProvider();

function stopAll() {
  provider.stop();
  for (const child of children) child.kill("SIGKILL");
}
process.on("exit", stopAll);
after(stopAll);

export async function kvnode(...args) {
  return (await promisify(execFile)(process.env.KVNODE, args, { cwd, env })).stdout.trim();
}

/** Starts a program, and collects its output in `out` and `log`. */
export function launch(program, ...args) {
  const child = Object.assign(spawn(program, args, { cwd, env }), { out: "", log: "" });
  child.stdout.on("data", (data) => { child.out += data; });
  child.stderr.on("data", (data) => { child.log += data; });
  children.push(child);
  return child;
}

export async function kill(child) {
  child.kill("SIGKILL");
  await once(child, "exit");
}

/** Returns the first true result of check. `describe` gives the message of a timeout. */
export async function until(check, describe = () => String(check)) {
  for (const start = performance.now(); performance.now() - start < TIMEOUT_MS; await sleep(50)) {
    const result = await check();
    if (result) return result;
  }
  assert.fail(`not in time: ${describe()}`);
}

/** Starts a node or a device. Flags override the free ports. */
export async function start(name, ...flags) {
  const member = flags.includes("--follow") ? [] : ["--users=users.yaml", "--ready-wait=100ms", ...flags.includes("--route") ? [] : ["--route=127.0.0.1:0"]];
  const http = flags.includes("--http") ? [] : ["--http=127.0.0.1:0"];
  const node = launch(process.env.KVNODE, "start", "--name", name, "--data", name, ...http, ...member, ...flags);
  const [, address, route] = await until(() => /HTTPS? on (\S+), (?:routes.* on ([\d.:]+)|following)/.exec(node.log), () => node.log);
  return Object.assign(node, { address, route });
}

/** Starts the provider, and writes a users file that accepts its tokens. Returns its key. root.token may do everything. */
export async function setUpUsers() {
  const key = newKey();
  await provider.start();
  provider.useKeys(key);
  writeToken("root", await kvnode("user", "add", "root", "--admin=*", "--token", "--users=users.yaml"));
  await kvnode("user", "issuer", "add", "app", "--issuer", provider.issuer, "--audience=kvnode", "--write=*:{sub}/", "--users=users.yaml");
  return key;
}

export function writeToken(name, token) {
  writeFileSync(join(cwd, "new.token"), token);
  renameSync(join(cwd, "new.token"), join(cwd, `${name}.token`));
}

/** Waits until nodes refuse a token. */
export async function expiryOf(token) {
  const { exp } = JSON.parse(Buffer.from(token.split(".")[1], "base64url"));
  await sleep(Math.max(1000 * (exp + 60) + 100 - Date.now(), 0));
}
