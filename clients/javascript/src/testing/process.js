// The process of a node in a test.

import { sleep } from "../wait.js";

// Importing its modules would need the types of Node.js, which would then apply to the code for browsers too.
export const { process } = /** @type {any} */ (globalThis);
const { spawn } = process.getBuiltinModule("node:child_process");

const MAX_LOG_CHARACTERS = 64 << 10, POLL_MS = 20;
/** A node prints its addresses when it listens. A read replica or a device has no route. */
const LISTENING = /HTTP on (\S+), (?:following|routes.* on ([\d.:]+))/;

/** @type {Set<NodeProcess>} */
const running = new Set();
const killAll = () => running.forEach((node) => node.signal("SIGKILL"));

/** NodeProcess does not keep the tests running, and is killed when they exit. */
export class NodeProcess {
  /** The end of its output. */
  log = "";
  address = "";
  /** @type {string | undefined} */
  route;
  #child;
  #isLogComplete = false;
  #exited;

  /**
   * @param {string} binary
   * @param {string[]} args
   * @param {{cwd?: string, env?: Record<string, string | undefined>}} options
   */
  constructor(binary, args, options) {
    const child = this.#child = spawn(binary, args, { ...options, stdio: ["ignore", "pipe", "pipe"] });
    // The listeners that remove the nodes' folders must run later.
    if (running.size === 0) process.prependListener("exit", killAll);
    running.add(this);
    for (const output of [child.stdout, child.stderr]) {
      output.setEncoding("utf8").on("data", (/** @type {string} */ text) => this.#noteOutput(text));
    }
    child.on("error", (/** @type {Error} */ error) => this.#noteOutput(error.message));
    child.on("close", () => { this.#isLogComplete = true; });
    // A program that cannot be started is only closed.
    this.#exited = new Promise((resolve) => child.on("exit", resolve).on("close", resolve)).then(() => {
      running.delete(this);
      if (running.size === 0) process.off("exit", killAll);
    });
  }

  /**
   * Resolves once the node is ready. If it exits or the signal aborts first, the error has its log.
   * @param {AbortSignal} [signal]
   */
  async whenReady(signal) {
    const isReady = () => fetch(`http://${this.address}/readyz`, { signal }).then(({ ok }) => ok, () => false);
    while (!this.address || !await isReady()) {
      if (this.#isLogComplete) throw new Error(`the node has exited:\n${this.log}`);
      if (signal?.aborted) throw new Error(`the node is not ready:\n${this.log}`, { cause: signal.reason });
      await sleep(POLL_MS);
    }
    for (const handle of this.#handles()) handle.unref();
  }

  /** @param {string} name */
  signal(name) {
    this.#child.kill(name);
  }

  async kill() {
    if (!running.has(this)) return;
    for (const handle of this.#handles()) handle.ref();
    this.signal("SIGKILL");
    await this.#exited;
  }

  #handles() {
    return [this.#child, this.#child.stdout, this.#child.stderr];
  }

  /** @param {string} text */
  #noteOutput(text) {
    this.log = (this.log + text).slice(-MAX_LOG_CHARACTERS);
    if (!this.address) [, this.address = "", this.route] = LISTENING.exec(this.log) ?? [];
  }
}
