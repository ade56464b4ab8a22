// Runs the rounds of one system.
//
// The server and the clients have processes of their own, so that their processor times can be told apart. They stay
// for all rounds, so that their code is compiled before it is measured. Each round has new users and new documents.

import { availableParallelism, loadavg } from "node:os";
import { join } from "node:path";
import { KvnodeServer } from "./kvnode-server.js";
import { openLink } from "./link.js";
import { Helper, temporaryFolder } from "./processes.js";
import { KEYS_PER_SECOND, now, Script } from "./script.js";
import { newRow } from "./trials.js";

/** @import { Role, Tally } from "./clients.js" */
/** @import { Result } from "./report.js" */
/** @import { Shape } from "./script.js" */
/** @import { Options, Row, System } from "./trials.js" */

/**
 * @typedef {object} Server
 * @property {() => Promise<void>} start
 * @property {number} port
 * @property {string} [client] The URL of the sources of kvnode's package.
 * @property {(document: string, text: string) => Promise<void>} create
 * @property {(user: string, document: string) => string} [token]
 * @property {() => Promise<void>} flush Stores what the server would store later.
 * @property {() => Promise<number>} cpuMs
 * @property {() => Promise<{merges: number, fuel: number, refusals: number}>} [counters]
 * @property {(document: string) => Promise<string>} read
 * @property {() => void} stop
 */
/** @typedef {{name: string, shape: Shape, script: Script}} Document */

/** A round has kept up if the 95th percentile of its delays is at most this. */
export const KEPT_UP_MS = 1000;

/** The other systems' servers need more keys, because they are compiled while they run. */
const WARM_UP = { kvnode: newRow(6, 5), peer: newRow(30, 5), keys: 12 };
/** Of typists in their own documents, one in this many has a colleague who watches. */
const TYPISTS_PER_WATCHER = 10;
/** Limits everything but the typing itself. */
const STEP_MS = 90_000;
const MAX_CLIENT_PROCESSES = 8;

export class Session {
  #system;
  #options;
  /** @type {Server | undefined} */
  #server;
  /** @type {Helper[]} */
  #clients = [];
  #numDocuments = 0;

  /**
   * @param {System} system
   * @param {Options} options
   */
  constructor(system, options) {
    this.#system = system;
    this.#options = options;
  }

  /**
   * @param {Row} row
   * @param {number} round
   * @returns {Promise<Result>}
   */
  async run(row, round) {
    const { keys, profile } = this.#options;
    try {
      if (!this.#server) await this.#start();
      const profilePath = profile && join(profile, `${row.name}.${this.#system.name}.${round}`);
      const result = await this.#round(row, { keys, seed: String(round), profilePath });
      if (result.outcome === "did not finish") this.#stop(); // its backlog must not slow down the next round
      return result;
    } catch (error) {
      this.#stop();
      return { outcome: "failed", error: error.message };
    }
  }

  async #start() {
    const system = this.#system, numProcesses = Math.min(availableParallelism(), MAX_CLIENT_PROCESSES);
    this.#clients = Array.from({ length: numProcesses }, () => new Helper("clients.js"));
    this.#server = system.binary ? new KvnodeServer(system, this.#options.cpuPercent) : peerServer(system);
    await step("starting the server", this.#server.start());
    const row = system.binary ? WARM_UP.kvnode : WARM_UP.peer;
    const { outcome } = await this.#round(row, { keys: WARM_UP.keys, seed: "warm-up" });
    if (outcome === "did not finish") throw new Error("the warm-up did not finish");
  }

  #stop() {
    for (const each of [this.#server, ...this.#clients]) each?.stop();
    this.#server = undefined;
  }

  /**
   * @param {Row} row
   * @param {{keys: number, seed: string, profilePath?: string}} settings
   */
  async #round(row, { keys, seed, profilePath }) {
    const server = this.#server, link = await openLink(server.port);
    /** @type {Document[]} */
    const documents = Array.from({ length: row.isShared ? 1 : row.typists }, (_, i) => {
      const shape = { seed: `${seed} ${i}`, typists: row.isShared ? row.typists : 1, kB: row.kB, keys };
      return { name: `d${this.#numDocuments++}`, shape, script: new Script(shape) };
    });
    try {
      await step("opening the documents", this.#open(documents, link.address));
      if (profilePath) await this.#callAll("startProfile");
      const result = await this.#type(documents, link);
      if (profilePath) await this.#callAll("saveProfile", (i) => [`${profilePath}.${i}.cpuprofile`]);
      if (result.outcome === "did not finish") return result;
      await step("reading the server's texts", Promise.all(documents.map((each) => checkText(server, each))));
      await this.#callAll("close");
      return result;
    } finally {
      link.close();
    }
  }

  /**
   * @param {Document[]} documents
   * @param {string} address
   */
  async #open(documents, address) {
    const server = this.#server;
    await Promise.all(documents.map(({ name, script }) => server.create(name, script.initial)));
    /** @type {Role[]} */
    const roles = documents.flatMap(({ name, shape }, i) => {
      const typists = Array.from({ length: shape.typists }, (_, typist) => typist);
      const hasWatcher = shape.typists === 1 && i % TYPISTS_PER_WATCHER === 0;
      return (hasWatcher ? [...typists, undefined] : typists).map((typist, user) => ({
        address, document: name, token: server.token?.(`${name}-${user}`, name), client: server.client, shape, typist,
      }));
    });
    await this.#callAll("open", (i) => [this.#system.kind, roles.filter((_, j) => j % this.#clients.length === i)]);
  }

  /**
   * Measures from before the first key until every client shows the whole text, and the server has stored it.
   * @param {Document[]} documents
   * @param {{bytes: number}} link
   * @returns {Promise<Result>}
   */
  async #type(documents, link) {
    const server = this.#server, counters = () => step("reading the metrics", server.counters?.());
    const before = await counters(), cpuMsBefore = await step("reading the time", server.cpuMs());
    const bytesBefore = link.bytes, start = now();
    const limit = Math.max(...documents.map(({ script }) => script.durationMs)) + this.#options.settleMs;
    const isFinished = await within(limit, Promise.all(this.#clients.map((helper) => helper.call("play", start))));
    const seconds = (now() - start) / 1000, bytes = link.bytes - bytesBefore;
    const serverMs = await step("storing", server.flush().then(() => server.cpuMs())) - cpuMsBefore;
    /** @type {Tally[]} */
    const tallies = await this.#callAll("tally"), after = await counters();
    const mistake = tallies.map((tally) => tally.mistake).find(Boolean);
    if (mistake) throw new Error(`a client's text is not what was typed: ${mistake}`);

    const [clientMs, keys, writes] = ["cpuMs", "keys", "writes"].map((name) => {
      return tallies.reduce((sum, tally) => sum + tally[name], 0);
    });
    const load = {
      seconds, serverCores: serverMs / 1000 / seconds, clientCores: clientMs / 1000 / seconds, load: loadavg()[0],
      refusals: after && after.refusals - before.refusals,
    };
    if (!isFinished) return { outcome: "did not finish", ...load };
    const delays = Float64Array.from(tallies.flatMap((tally) => tally.delays)).sort();
    const [medianMs, p95Ms] = [0.5, 0.95].map((part) => delays[Math.floor(part * delays.length)]);
    return {
      outcome: p95Ms <= KEPT_UP_MS ? "kept up" : "did not keep up",
      serverMsPerKey: serverMs / keys, clientMsPerKey: clientMs / keys, medianMs, p95Ms, bytesPerKey: bytes / keys,
      keysPerWrite: keys / writes, serverMsPerWrite: serverMs / writes,
      // A client that falls behind combines keys, which lowers the time for a key. So each key counts as a write here.
      typistsPerCore: 1000 / (KEYS_PER_SECOND * serverMs / writes),
      mergesPerWrite: after && (after.merges - before.merges) / writes,
      fuelPerWrite: after && (after.fuel - before.fuel) / writes,
      ...load,
    };
  }

  /**
   * @param {string} method
   * @param {(i: number) => unknown[]} [argsOf]
   */
  #callAll(method, argsOf = () => []) {
    const calls = this.#clients.map((helper, i) => helper.call(method, ...argsOf(i)));
    return step(`the clients' ${method}`, Promise.all(calls));
  }
}

/**
 * Allows for a key that is still on its way. y-websocket answers none, so without a watcher nobody has waited for it.
 * @param {Server} server
 * @param {Document} document
 */
async function checkText(server, { name, script }) {
  const maxAttempts = 20, pauseMs = 250;
  for (let attempt = 1; await server.read(name) !== script.final; attempt++) {
    if (attempt === maxAttempts) throw new Error("the server's text is not what was typed");
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

/**
 * @param {System} system
 * @returns {Server}
 */
function peerServer({ kind }) {
  const helper = new Helper("peer-server.js");
  return {
    port: 0,
    async start() {
      this.port = await helper.call("start", kind, temporaryFolder());
    },
    create: (name, text) => helper.call("create", name, text),
    flush: () => helper.call("flush"),
    cpuMs: () => helper.call("cpuMs"),
    read: (name) => helper.call("read", name),
    stop: () => helper.stop(),
  };
}

/**
 * Reports whether some work has ended in time.
 * @param {number} ms
 * @param {unknown} work
 * @returns {Promise<boolean>}
 */
function within(ms, work) {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(resolve, ms, false);
    Promise.resolve(work).then(() => resolve(true), reject).finally(() => clearTimeout(timer));
  });
}

/** @type {<T>(name: string, work: T) => Promise<Awaited<T>>} */
async function step(name, work) {
  if (!await within(STEP_MS, work)) throw new Error(`${name} took more than ${STEP_MS / 1000} seconds`);
  return work;
}
