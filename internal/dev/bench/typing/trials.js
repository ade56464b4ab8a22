// The rows and the systems, and which of them the options select.

import { existsSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

/**
 * @typedef {object} Options The flags of main.js.
 * @property {string} only
 * @property {string} systems
 * @property {string} kvnode
 * @property {string} client
 * @property {string} base
 * @property {string} profile
 * @property {string} json
 * @property {string} from
 * @property {string} publish
 * @property {number} rounds
 * @property {number} peerRounds
 * @property {number} keys
 * @property {number} cpuPercent
 * @property {number} settleMs
 */
/** @typedef {{name: string, typists: number, kB: number, isShared: boolean}} Row */
/** @typedef {"kvnode" | "kvnode-yjs" | "y-websocket" | "hocuspocus"} Kind */
/** @typedef {{name: string, kind: Kind, binary?: string, client?: string}} System Only kvnode's have the last two. */

export const REPOSITORY = fileURLToPath(new URL("../../../..", import.meta.url));

/** A published run has at least these rounds and keys, and this limit. */
export const FULL_RUN = { rounds: 3, keys: 25, cpuPercent: 100 };

/** @type {(typists: number, kB: number, isShared?: boolean) => Row} */
export function newRow(typists, kB, isShared = true) {
  return { name: `${isShared ? "shared" : "own"}-${typists}-${kB}k`, typists, kB, isShared };
}

export const ROWS = [
  newRow(2, 5), newRow(10, 5), newRow(30, 5),
  newRow(2, 100), newRow(10, 100), newRow(15, 100), newRow(30, 100),
  newRow(100, 5, false),
];

/** @type {Kind[]} */
export const KINDS = ["kvnode", "kvnode-yjs", "y-websocket", "hocuspocus"];

/** @type {(row: Row, kind: Kind) => boolean} */
export function isPublished(row, kind) {
  return kind !== "kvnode-yjs" || row.typists === 10;
}

/**
 * @param {Options} options
 * @returns {{row: Row, systems: System[]}[]}
 */
export function selectTrials(options) {
  const rows = select(ROWS.map(({ name }) => name), options.only), kinds = select(KINDS, options.systems);
  const systems = kinds.flatMap((kind) => systemsOf(kind, options)), named = options.systems.split(",");
  const trials = ROWS.filter(({ name }) => rows.includes(name)).map((row) => ({
    row, systems: systems.filter(({ kind }) => isPublished(row, kind) || named.includes(kind)),
  }));
  if (trials.every((trial) => trial.systems.length === 0)) throw new Error("these systems have none of these rows");
  return trials;
}

/**
 * @template {string} T
 * @param {T[]} names
 * @param {string} patterns
 */
function select(names, patterns) {
  const selected = patterns.split(",").flatMap((pattern) => {
    const expression = new RegExp(`^${pattern.replaceAll("*", ".*")}$`);
    const matches = names.filter((name) => expression.test(name));
    if (matches.length === 0) throw new Error(`${pattern} matches none of ${names.join(", ")}`);
    return matches;
  });
  return names.filter((name) => selected.includes(name));
}

/**
 * Returns a system and its twins.
 * @param {Kind} kind
 * @param {Options} options
 * @returns {System[]}
 */
function systemsOf(kind, { kvnode, client, base }) {
  if (!kind.startsWith("kvnode")) return [{ name: kind, kind }];
  const twins = base.split(",").filter(Boolean).map((path) => {
    const folder = resolve(path), binary = join(folder, "kvnode");
    return {
      name: `${kind}@${basename(folder)}`, kind, client: join(folder, "clients/javascript"),
      binary: existsSync(binary) ? binary : join(folder, "bin/kvnode"),
    };
  });
  const systems = [{ name: kind, kind, binary: kvnode, client }, ...twins];
  const missing = systems.flatMap((system) => [system.binary, system.client]).find((path) => !existsSync(path));
  if (missing) throw new Error(`${missing} is missing: build it, or correct --kvnode, --client or --base`);
  if (new Set(twins.map(({ name }) => name)).size < twins.length) throw new Error("--base has two folders of one name");
  return systems;
}
