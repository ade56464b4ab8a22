// The figures of a run, and their tables in Markdown.

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { availableParallelism, cpus } from "node:os";
import process from "node:process";
import { REPOSITORY } from "./trials.js";

/**
 * Result is what a round has measured. Unless the round has finished, it has at most the figures from `seconds` on.
 * @typedef {object} Result
 * @property {typeof OUTCOMES[number]} outcome
 * @property {string} [error]
 * @property {number} [serverMsPerKey]
 * @property {number} [clientMsPerKey] Of all clients together.
 * @property {number} [medianMs]
 * @property {number} [p95Ms]
 * @property {number} [bytesPerKey] On all links together.
 * @property {number} [keysPerWrite]
 * @property {number} [serverMsPerWrite]
 * @property {number} [typistsPerCore]
 * @property {number} [mergesPerWrite] Runs of the node's handler.
 * @property {number} [fuelPerWrite]
 * @property {number} [seconds]
 * @property {number} [serverCores] How many cores the server has kept busy, on average.
 * @property {number} [clientCores]
 * @property {number} [load] The machine's load average.
 * @property {number} [refusals] By the limits for each end user.
 */
/** @typedef {Result & {row: string, system: string, round: number}} Sample */
/** @typedef {Exclude<keyof Result, "outcome" | "error">} Figure */
/**
 * @typedef {object} Report
 * @property {string} commit
 * @property {string} machine
 * @property {string[]} versions
 * @property {number} keys
 * @property {number} rounds
 * @property {number} cpuPercent
 * @property {Sample[]} samples
 */

/** From the best to the worst. */
const OUTCOMES = /** @type {const} */ (["kept up", "did not keep up", "did not finish", "failed"]);

/** @type {Partial<Record<Figure, string>>} */
const HEADINGS = {
  serverMsPerKey: "server ms / key", clientMsPerKey: "clients ms / key", medianMs: "median ms", p95Ms: "p95 ms",
  bytesPerKey: "bytes / key", keysPerWrite: "keys / write", serverMsPerWrite: "server ms / write",
  typistsPerCore: "typists / core", mergesPerWrite: "merges / write", serverCores: "server cores",
  clientCores: "client cores", refusals: "refusals",
};

/** @returns {Pick<Report, "commit" | "machine" | "versions">} */
export function provenance() {
  const versions = ["yjs", "y-websocket", "@hocuspocus/server", "better-sqlite3"].map((name) => {
    const manifest = readFileSync(new URL(`node_modules/${name}/package.json`, import.meta.url), "utf8");
    return `${name} ${JSON.parse(manifest).version}`;
  });
  return {
    commit: commit(), machine: `${availableParallelism()} cores (${cpus()[0]?.model})`,
    versions: [`Node.js ${process.versions.node}`, ...versions],
  };
}

/** Names the code in the tree. Changed pages do not count, since a run itself changes them. */
function commit() {
  const git = (/** @type {string[]} */ ...args) => {
    return execFileSync("git", args, { cwd: REPOSITORY, encoding: "utf8", stdio: "pipe" }).trim();
  };
  try {
    return git("rev-parse", "--short=8", "HEAD") + (git("status", "--porcelain", "--", ".", ":!*.md") && "-dirty");
  } catch {
    return "unknown";
  }
}

/** Trial is the rounds of one row on one system. */
export class Trial {
  /**
   * @param {Report} report
   * @param {string} row
   * @param {string} system
   */
  constructor(report, row, system) {
    this.row = row;
    this.system = system;
    this.samples = report.samples.filter((sample) => sample.row === row && sample.system === system);
    /** That of the worst round. */
    this.outcome = OUTCOMES.findLast((outcome) => this.samples.some((sample) => sample.outcome === outcome));
  }

  /**
   * Returns a figure of each round, or nothing if a round lacks it. The other rounds alone would look too good.
   * @param {Figure} figure
   * @returns {number[]}
   */
  values(figure) {
    const values = this.samples.map((sample) => sample[figure]);
    return values.every(Number.isFinite) ? values : [];
  }
}

/** @param {Report} report */
function trialsOf(report) {
  return report.samples.filter(({ round }) => round === 1).map(({ row, system }) => new Trial(report, row, system));
}

/** @param {Report} report */
export function fullTable(report) {
  return table(["row", "system", "outcome", ...Object.values(HEADINGS)], trialsOf(report).map((trial) => [
    `\`${trial.row}\``, trial.system, trial.outcome, ...Object.keys(HEADINGS).map((name) => spread(trial.values(name))),
  ]));
}

/**
 * Returns the ratios of kvnode's figures to those of its twins in the same round.
 * @param {Report} report
 */
export function twinTable(report) {
  /** @type {Figure[]} */
  const figures = ["serverMsPerKey", "serverMsPerWrite", "clientMsPerKey", "medianMs", "p95Ms", "bytesPerKey"];
  const rows = trialsOf(report).filter(({ system }) => system.includes("@")).map((twin) => {
    const own = new Trial(report, twin.row, twin.system.split("@")[0]);
    const ratios = figures.map((figure) => {
      return own.values(figure).map((value, i) => value / twin.values(figure)[i]).filter(Number.isFinite);
    });
    return [`\`${twin.row}\``, `${own.system} / ${twin.system}`, ...ratios.map(spread)];
  });
  return rows.length === 0 ? "" : `\n${table(["row", "ratio", ...figures.map((figure) => HEADINGS[figure])], rows)}`;
}

/** @type {(headings: string[], rows: string[][]) => string} */
export function table(headings, rows) {
  const [head, ...body] = [headings, ...rows].map((cells) => `| ${cells.join(" | ")} |\n`);
  return `${head}|${"---|".repeat(headings.length)}\n${body.join("")}`;
}

/** @param {number[]} values */
export function median(values) {
  const sorted = values.toSorted((a, b) => a - b), middle = (sorted.length - 1) / 2;
  return (sorted[Math.floor(middle)] + sorted[Math.ceil(middle)]) / 2;
}

/** @param {number} value */
export function format(value) {
  return Number.isFinite(value) ? value.toLocaleString("en-US", { maximumSignificantDigits: value < 10 ? 2 : 3 }) : "";
}

/** @param {number[]} values */
function spread(values) {
  const [middle, lowest, highest] = [median(values), Math.min(...values), Math.max(...values)].map(format);
  return lowest === highest ? middle : `${middle} (${lowest} to ${highest})`;
}
