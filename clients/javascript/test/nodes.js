// Real nodes on free loopback ports, and stores that reach them. KVNODE names the binary.

import { execFileSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { once, setMaxListeners } from "node:events";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { Client } from "kvnode";
import { open } from "kvnode/offline";
import { inMemory } from "kvnode/offline/memory";

const { NodeProcess } = await import(new URL("process.js", import.meta.resolve("kvnode/testing")));

export const directory = mkdtempSync(join(tmpdir(), "kvnode-"));
writeFileSync(join(directory, "cluster.secret"), "the secret of a cluster in a test");
process.on("exit", () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }));

export const command = (...args) => execFileSync(process.env.KVNODE, args, { encoding: "utf8", cwd: directory, stdio: "pipe" }).trim();

const ANY_ROUTE = "127.0.0.1:0";

/** A node keeps its route. While it is down, the system could give a port of its own range to an outgoing connection. */
async function freeRoute() {
  for (;;) {
    const port = randomInt(10_000, 20_000), server = createServer().listen(port, "127.0.0.1");
    try {
      await once(server, "listening");
    } catch (error) {
      if (error.code === "EADDRINUSE") continue;
      throw error;
    }
    await once(server.close(), "close");
    return `127.0.0.1:${port}`;
  }
}

export class Node {
  static #count = 0;
  #data = join(directory, String(Node.#count++));
  #process;

  constructor(name, ...flags) {
    const isDevice = flags.includes("--follow");
    this.flags = ["--name", name, ...flags.includes("--join") || isDevice ? flags : [...flags, "--ready-wait=10ms"]];
    if (flags.includes("--users") && !isDevice) this.flags.push("--cluster-secret-file", "cluster.secret");
    this.route = isDevice ? undefined : ANY_ROUTE;
  }

  /** Starts the node, with its data if it has run before. It gets a new URL. */
  async start() {
    if (this.route === ANY_ROUTE) this.route = await freeRoute();
    const route = this.route ? ["--route", this.route] : [];
    const args = ["start", "--http=127.0.0.1:0", ...route, "--data", this.#data, ...this.flags];
    const node = this.#process = new NodeProcess(process.env.KVNODE, args, { cwd: directory });
    await node.whenReady();
    Object.assign(this, { address: node.address, route: node.route, url: `http://${node.address}` });
    return this;
  }

  /** Copies the data directory. The returned function puts that back while the node is stopped. */
  snapshot() {
    const copy = `${this.#data}.snapshot`;
    this.signal("SIGSTOP");
    cpSync(this.#data, copy, { recursive: true });
    this.signal("SIGCONT");
    return () => { this.#data = copy; };
  }

  /** Gives a stopped node an empty data directory. */
  loseDisk() {
    rmSync(this.#data, { recursive: true });
  }

  signal(name) {
    this.#process.signal(name);
  }

  async kill() {
    this.url = undefined;
    await this.#process.kill();
  }

  client(options) {
    return new Client(this.address, options);
  }
}

/** Browser is one profile, whose requests go to its running nodes in turn. `intercept` may change or fail them. */
export class Browser {
  profile = inMemory();
  isOffline = false;
  intercept = (_path, send) => send();
  bytes = 0;
  #turn = 0;
  #link = new AbortController();

  constructor(nodes, options) {
    Object.assign(this, { nodes, options });
  }

  open(options) {
    return open({ url: "http://localhost", ...this.profile, fetch: this.#fetch, ...this.options, ...options });
  }

  /** Ends all requests that are in progress. */
  cut() {
    this.#link.abort(new TypeError("the link is cut"));
    this.#link = new AbortController();
  }

  goOffline() {
    this.isOffline = true;
    this.cut();
  }

  #fetch = async (url, init) => {
    if (this.isOffline) throw new TypeError("offline");
    init.signal.throwIfAborted(); // as fetch does
    const { pathname, search } = new URL(url), controller = new AbortController();
    setMaxListeners(0, this.#link.signal);
    for (const signal of [init.signal, this.#link.signal]) signal.addEventListener("abort", () => controller.abort(signal.reason), { signal: controller.signal });
    const send = async (changes) => {
      const urls = this.nodes.flatMap((node) => node.url ?? []);
      const response = await fetch(urls[this.#turn++ % urls.length] + pathname + search, { ...init, signal: controller.signal, ...changes });
      this.bytes += init.body?.length ?? 0;
      const transform = (chunk, out) => {
        this.bytes += chunk.length;
        out.enqueue(chunk);
      };
      return !response.body ? response : new Response(response.body.pipeThrough(new TransformStream({ transform })), response);
    };
    return this.intercept(pathname, send, init);
  };
}

/** Polls a condition, and returns its result. The test's time limit ends it. */
export async function until(condition) {
  for (let result; ; await new Promise((resolve) => setTimeout(resolve, 20))) {
    if ((result = await condition())) return result;
  }
}

/** Lets code listen to the events of a page during a test. Returns a function that sends one. */
export function pageEvents(t) {
  const page = new EventTarget();
  globalThis.addEventListener = page.addEventListener.bind(page);
  t.after(() => delete globalThis.addEventListener);
  return (type) => {
    const event = new Event(type, { cancelable: true });
    page.dispatchEvent(event);
    return event;
  };
}

/** Opens a store until the end of a test, and returns it with its table "notes". */
export async function openNotes(t, browser, options) {
  const store = await browser.open({ tables: ["notes"], ...options });
  t.after(() => store.close());
  return [store, store.table("notes")];
}
