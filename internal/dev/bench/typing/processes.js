// Child processes and temporary files, which all go when this process exits.

import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";

/** @import { ChildProcess } from "node:child_process" */

/** @type {Set<ChildProcess>} */
const running = new Set();
/** @type {string[]} */
const folders = [];
process.on("exit", () => {
  for (const child of running) child.kill("SIGKILL");
  for (const folder of folders) rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
});

export function temporaryFolder() {
  folders.push(mkdtempSync(join(tmpdir(), "kvnode-typing-")));
  return folders.at(-1);
}

/** @type {<T extends ChildProcess>(child: T) => T} */
export function killAtExit(child) {
  running.add(child);
  return child.on("exit", () => running.delete(child));
}

/** Helper is a child process that calls `serve`. */
export class Helper {
  #child;
  #exit;
  #numCalls = 0;
  /** @type {Map<number, (reply: object) => void>} */
  #waiting = new Map();

  /** @param {string} file */
  constructor(file) {
    // Its output goes to stderr, since stdout is for the report.
    const options = { stdio: ["ignore", 2, 2, "ipc"], serialization: "advanced" };
    this.#child = killAtExit(fork(new URL(file, import.meta.url), options));
    this.#child.on("message", (reply) => {
      this.#waiting.get(reply.id)(reply);
      this.#waiting.delete(reply.id);
    });
    this.#exit = once(this.#child, "exit").then(([code, signal]) => ({ error: `${file} exited: ${signal ?? code}` }));
  }

  /** @type {(method: string, ...args: unknown[]) => Promise<any>} */
  async call(method, ...args) {
    const id = this.#numCalls++, reply = new Promise((resolve) => this.#waiting.set(id, resolve));
    this.#child.send({ id, method, args }, () => {}); // if that fails, the process has exited
    const { result, error } = await Promise.race([reply, this.#exit]);
    if (error !== undefined) throw new Error(error);
    return result;
  }

  stop() {
    this.#child.kill("SIGKILL");
  }
}

/**
 * Answers the calls of the parent's Helper.
 * @param {Record<string, Function>} methods
 */
export function serve(methods) {
  process.on("disconnect", () => process.exit());
  process.on("message", async ({ id, method, args }) => {
    try {
      process.send({ id, result: await methods[method](...args) });
    } catch (error) {
      process.send({ id, error: error.message });
    }
  });
}

/** Returns the user and system time of this process. */
export function ownCpuMs() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/**
 * Polls until the condition is true.
 * @param {() => unknown} condition
 */
export async function until(condition) {
  while (!await condition()) await new Promise((resolve) => setTimeout(resolve, 20));
}
