// kvnode/testing: real nodes for an application's tests, in Node.js. Start with startNode.

/// <reference lib="esnext.disposable" preserve="true" />

import { Client } from "../client.js";
import { refuseUnknown } from "../options.js";
import { TestDevice } from "./device.js";
import { NodeProcess, process } from "./process.js";

/**
 * @typedef {object} StartOptions
 * @property {string} [binary] The program kvnode. By default, it is the variable KVNODE, or else found on the PATH.
 * @property {string} [issuer] The issuer's name, which is "app" by default. The user anna is then called app:anna.
 * @property {string[]} [read] The issuer's grants, such as "orders:co/{org}/".
 * @property {string[]} [write]
 * @property {string[]} [issuerFlags] Further flags of `kvnode user issuer add`.
 * @property {string[]} [flags] Further flags of `kvnode start`.
 */

/**
 * Cluster has what the nodes of one test share.
 * @typedef {{binary: string, folder: string, issuer: string, adminToken: string, numNodes: number}} Cluster
 */

const { execFile } = process.getBuiltinModule("node:child_process");
const { mkdtempSync, rmSync, writeFileSync } = process.getBuiltinModule("node:fs");
const { tmpdir } = process.getBuiltinModule("node:os");
const { join } = process.getBuiltinModule("node:path");

const START_TIMEOUT_MS = 60_000;
const ANY_PORT = "127.0.0.1:0";

/**
 * Starts a node with a temporary folder, free ports, an administrator, and an issuer whose tokens it can sign.
 * @example await using node = await startNode({ write: ["orders:user/{sub}/"] });
 * @param {StartOptions} [options]
 */
export async function startNode({
  binary = process.env.KVNODE || "kvnode", issuer = "app", read = [], write = [], issuerFlags = [], flags = [], ...rest
} = {}) {
  refuseUnknown(rest);
  const folder = mkdtempSync(join(tmpdir(), "kvnode-test-"));
  const cluster = { binary, folder, issuer, adminToken: "", numNodes: 0 };
  const remove = () => {
    process.off("exit", remove);
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  };
  process.on("exit", remove);
  try {
    writeFileSync(join(folder, "cluster.secret"), crypto.randomUUID(), { mode: 0o600 });
    cluster.adminToken = await run(cluster, ["user", "add", "admin", "--admin", "*", "--token"]);
    const grants = [...read.map((one) => `--read=${one}`), ...write.map((one) => `--write=${one}`), ...issuerFlags];
    if (grants.length > 0) await run(cluster, ["user", "issuer", "add", issuer, "--dev", ...grants]);
    return await new TestNode(cluster, ["--ready-wait=10ms", ...flags], remove).start();
  } catch (error) {
    remove();
    throw error;
  }
}

/** TestNode is a node from `startNode`. Declare it with `await using`, or call `close`. */
export class TestNode {
  /** The node's name in its cluster. */
  name;
  #cluster;
  #flags;
  #onClose;
  /** @type {NodeProcess | undefined} The last one, which may have stopped. */
  #process;
  /** @type {(TestNode | TestDevice)[]} They are closed with this node. */
  #dependents = [];

  /**
   * @param {Cluster} cluster
   * @param {string[]} flags
   * @param {() => void} [onClose]
   */
  constructor(cluster, flags, onClose) {
    this.name = `node${++cluster.numNodes}`;
    this.#cluster = cluster;
    this.#flags = flags;
    this.#onClose = onClose;
  }

  get url() {
    return `http://${this.#process?.address}`;
  }

  /** The end of the node's log. */
  get log() {
    return this.#process?.log ?? "";
  }

  get adminToken() {
    return this.#cluster.adminToken;
  }

  /**
   * Runs a command of kvnode against this node, as its administrator. It returns the output, or rejects with the error.
   * @example await node.run("table", "create", "orders", "--documents");
   * @param {string[]} args
   */
  run(...args) {
    return run(this.#cluster, args, { KVNODE_ADDR: this.url, KVNODE_TOKEN: this.adminToken });
  }

  /**
   * Signs a token of the issuer.
   * @param {string} user
   * @param {Record<string, unknown>} [claims]
   */
  token(user, claims = {}) {
    return this.run("user", "issuer", "sign", "--claims", JSON.stringify(claims), "--", this.#cluster.issuer, user);
  }

  /**
   * Returns an online client, which is the administrator's unless it is given a token.
   * @param {import("../types.js").ClientOptions} [options]
   */
  client(options) {
    return new Client(this.url, { token: this.adminToken, ...options });
  }

  /**
   * Returns a new device of a user, which connects to this node.
   * @param {string} user
   * @param {Record<string, unknown>} [claims]
   */
  async device(user, claims) {
    const device = new TestDevice({ url: this.url, user, token: await this.token(user, claims) });
    this.#dependents.push(device);
    return device;
  }

  /**
   * Starts another member of the cluster, which is closed with this node.
   * @param {{flags?: string[]}} [options] Further flags of `kvnode start`.
   * @returns {Promise<TestNode>}
   */
  async addNode({ flags = [] } = {}) {
    const node = new TestNode(this.#cluster, [`--join=${this.#process?.route}`, ...flags]);
    this.#dependents.push(node);
    return node.start();
  }

  /** Kills the node, and keeps its data. */
  async stop() {
    await this.#process?.kill();
  }

  /** Starts the node again, with the same data and ports. It reads the users file again too. */
  async start() {
    await this.stop();
    const { binary, folder } = this.#cluster, { address, route } = this.#process ?? {};
    const node = this.#process = new NodeProcess(binary, [
      "start", `--name=${this.name}`, `--http=${address || ANY_PORT}`, `--route=${route ?? ANY_PORT}`,
      `--data=${join(folder, this.name)}`, `--cluster-secret-file=${join(folder, "cluster.secret")}`, ...this.#flags,
    ], { env: environmentOf(this.#cluster) });
    try {
      await node.whenReady(AbortSignal.timeout(START_TIMEOUT_MS));
    } catch (error) {
      await node.kill();
      throw error;
    }
    return this;
  }

  /** Closes its devices and the nodes that it has added, and stops. The first node also removes all their data. */
  async close() {
    await Promise.allSettled(this.#dependents.splice(0).map((one) => one.close()));
    await this.stop();
    this.#onClose?.();
  }

  async [Symbol.asyncDispose]() {
    await this.close();
  }
}

/**
 * Leaves out the developer's own settings of kvnode, which may name a real cluster.
 * @param {Cluster} cluster
 */
function environmentOf({ folder }) {
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("KVNODE_"));
  return { ...Object.fromEntries(inherited), KVNODE_USERS: join(folder, "users.yaml") };
}

/**
 * @param {Cluster} cluster
 * @param {string[]} args
 * @param {Record<string, string>} [variables]
 * @returns {Promise<string>}
 */
function run(cluster, args, variables) {
  const options = { env: { ...environmentOf(cluster), ...variables }, maxBuffer: Infinity };
  return new Promise((resolve, reject) => {
    execFile(cluster.binary, args, options, (/** @type {any} */ error, /** @type {string} */ output) => {
      if (error?.code !== "ENOENT") return error ? reject(error) : resolve(output.replace(/\n$/, ""));
      const advice = "put kvnode on the PATH, or name it in KVNODE or in the option binary";
      reject(new Error(`the program ${cluster.binary} is not found: ${advice}`, { cause: error }));
    }).stdin.end();
  });
}
