// One node on disk, with end users, as the manual recommends it for documents.

import { execFileSync, spawn } from "node:child_process";
import { createPrivateKey, sign } from "node:crypto";
import { cpSync, existsSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import process from "node:process";
import { fileURLToPath, pathToFileURL } from "node:url";
import * as Y from "yjs";
import { killAtExit, temporaryFolder, until } from "./processes.js";

/** @import { ChildProcess } from "node:child_process" */
/** @import { Server } from "./session.js" */
/** @import { System } from "./trials.js" */

/** The unit of the times in /proc, which is the same on every Linux that Node.js supports. */
const TICK_MS = 10;

/** @implements {Server} */
export class KvnodeServer {
  #folder = temporaryFolder();
  #system;
  #cpuPercent;
  /** @type {ChildProcess | undefined} */
  #child;
  #rootToken = "";
  port = 0;

  /**
   * @param {System} system
   * @param {number} cpuPercent
   */
  constructor(system, cpuPercent) {
    this.#system = system;
    this.#cpuPercent = cpuPercent;
    this.client = copyClient(system.client);
  }

  async start() {
    this.#addUsers();
    const args = ["start", "--http=127.0.0.1:0", "--route=127.0.0.1:0", "--data=data", "--users=users.yaml"];
    const child = killAtExit(spawn(this.#system.binary, [...args, "--ready-wait=10ms"], { cwd: this.#folder }));
    this.#child = child;
    this.port = await listeningPort(child);
    await until(async () => (await fetch(`http://127.0.0.1:${this.port}/readyz`)).ok);
    this.#command(
      "table", "create", "notes", "--documents", "--history=30d", "--ack=quorum", '--handler-config={"/text":"prose"}',
      `--addr=127.0.0.1:${this.port}`, "--token-file=root.token",
    );
    const { Client } = await import(`${this.client}index.js`);
    this.table = new Client(`127.0.0.1:${this.port}`, { token: this.#rootToken }).table("notes");
  }

  #addUsers() {
    const file = join(this.#folder, "users.yaml");
    this.#rootToken = this.#command("user", "add", "root", "--admin=*", "--metrics", "--token", "--users", file);
    writeFileSync(join(this.#folder, "root.token"), this.#rootToken, { mode: 0o600 });
    this.#command("user", "issuer", "add", "dev", "--dev", "--write=notes:team/{teams}/", "--users", file);
    const users = readFileSync(file, "utf8");
    const limited = users.replace(/^( +)audience: .*\n/m, `$&$1limits: {cpu_percent: ${this.#cpuPercent}}\n`);
    if (limited === users) throw new Error("the users file has no line for the audience, below which the limits go");
    writeFileSync(file, limited);
  }

  /** @param {string[]} args */
  #command(...args) {
    const options = { cwd: this.#folder, encoding: "utf8", stdio: "pipe", timeout: 60_000 };
    return execFileSync(this.#system.binary, args, options).trim();
  }

  /** @type {Server["create"]} */
  async create(team, text) {
    if (this.#system.kind === "kvnode") return void await this.table.put(`team/${team}/note`, { text });
    const { toField } = await import(`${this.client}yjs/index.js`);
    await this.table.put(`team/${team}/note`, { body: toField((doc) => doc.getText().insert(0, text)) });
  }

  /**
   * Signs what `kvnode user issuer sign` would, without a process for each of a thousand users.
   * @type {Server["token"]}
   */
  token(user, team) {
    const jwk = JSON.parse(readFileSync(join(this.#folder, "dev.private.json"), "utf8"));
    const iat = Math.floor(Date.now() / 1000);
    const claims = { iss: "urn:kvnode:dev", aud: "kvnode", sub: user, iat, exp: iat + 86_400, teams: [team] };
    const parts = [{ alg: "ES256", kid: jwk.kid, typ: "JWT" }, claims];
    const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
    const key = createPrivateKey({ key: jwk, format: "jwk" });
    return `${signed}.${sign("sha256", Buffer.from(signed), { key, dsaEncoding: "ieee-p1363" }).toString("base64url")}`;
  }

  /** Does nothing, since a node has stored each write that it has answered. */
  async flush() {}

  async cpuMs() {
    const fields = readFileSync(`/proc/${this.#child.pid}/stat`, "utf8").split(") ").at(-1).split(" ");
    const [user, system] = fields.slice(11, 13).map(Number);
    return (user + system) * TICK_MS;
  }

  async counters() {
    const headers = { Authorization: `Bearer ${this.#rootToken}` };
    const response = await fetch(`http://127.0.0.1:${this.port}/metrics`, { headers });
    if (!response.ok) throw new Error(`/metrics answers ${response.status}`);
    const lines = (await response.text()).split("\n");
    const total = (/** @type {string} */ name) => lines.filter((line) => line.startsWith(name))
      .reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
    return {
      merges: total("kvnode_handler_runs_total"), fuel: total("kvnode_handler_fuel_total"),
      refusals: total("kvnode_end_user_refusals_total"),
    };
  }

  /** @type {Server["read"]} */
  async read(team) {
    const { text, body } = (await this.table.get(`team/${team}/note`)).json();
    if (this.#system.kind === "kvnode") return text;
    const { applyMember } = await import(`${this.client}yjs/members.js`), doc = new Y.Doc();
    for (const member of Object.values(body)) applyMember(doc, member);
    return doc.getText().toString();
  }

  stop() {
    this.#child?.kill("SIGKILL");
  }
}

/**
 * @param {ChildProcess} child
 * @returns {Promise<number>}
 */
function listeningPort(child) {
  return new Promise((resolve, reject) => {
    let log = "";
    child.on("error", reject).on("exit", () => reject(new Error(`kvnode exited: ${log}`)));
    for (const output of [child.stdout, child.stderr]) {
      output.on("data", (text) => {
        log = (log + text).slice(-4096);
        const match = /HTTP on [\d.]+:(\d+),/.exec(log);
        if (match) resolve(Number(match[1]));
      });
    }
  });
}

/**
 * Copies a client package, and returns the URL of the copy's sources. The copy imports the same Yjs as the benchmark
 * does. If the package is in a checkout, the copy gets that checkout's handlers, and the checkout stays untouched.
 * @param {string} source
 */
function copyClient(source) {
  const root = temporaryFolder(), copy = join(root, "clients/javascript"), packer = "pack-handlers.js";
  for (const name of ["src", "package.json"]) cpSync(join(source, name), join(copy, name), { recursive: true });
  symlinkSync(fileURLToPath(new URL("node_modules", import.meta.url)), join(root, "node_modules"));
  if (existsSync(join(source, packer))) {
    cpSync(join(source, packer), join(copy, packer));
    symlinkSync(resolve(source, "../../plugins"), join(root, "plugins"));
    execFileSync(process.execPath, [join(copy, packer)]);
  }
  return pathToFileURL(join(copy, "src/")).href;
}
