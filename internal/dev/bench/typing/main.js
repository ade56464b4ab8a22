// Measures people who type in one text: the processor time of the server and of the clients for each key, the delay
// until another typist sees a key, and its bytes. It needs Linux. internal/dev/bench/README.md has the method.
//
// `make bench-typing` installs the packages, runs everything, and publishes it. For other runs:
//
//   node internal/dev/bench/typing/main.js --only 'shared-10-*' --systems 'kvnode*' --rounds 2 --base /tmp/release
//
//   --only ROWS         with commas and *: shared-{2,10,30}-{5k,100k}, shared-15-100k, own-100-5k
//   --systems SYSTEMS   with commas and *: kvnode, kvnode-yjs, y-websocket, hocuspocus. Each includes its twins.
//                       kvnode-yjs has only the rows shared-10-*, unless it is named without *.
//   --rounds N          3. The other systems get one, unless --peer-rounds says otherwise.
//   --keys N            25 for each typist, which takes five seconds
//   --kvnode BINARY     $KVNODE, or bin/kvnode of this checkout
//   --client FOLDER     clients/javascript of this checkout
//   --base FOLDERS      checkouts of other commits, with commas. Each has clients/javascript, and kvnode or bin/kvnode.
//                       kvnode's systems get a twin for each, such as kvnode@release, and alternate with it.
//   --cpu-percent N     each end user's limit; 100, whereas a node's default is 10
//   --settle SECONDS    how long the texts may take to agree after the last key; 30
//   --profile FOLDER    gets a .cpuprofile of each client process in each round, which inflates their times
//   --json FILE         gets the figures of every round
//   --from FILE         reports such a file, instead of measuring
//   --publish ROOT      writes the figures into the pages of that repository, if the run is a full one
//
// Progress goes to stderr, and the report to stdout. The exit code is 1 if a round has failed, or if one that is not a
// twin's did not finish.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import process from "node:process";
import { parseArgs } from "node:util";
import { publish } from "./publish.js";
import { fullTable, provenance, twinTable } from "./report.js";
import { Session } from "./session.js";
import { FULL_RUN, REPOSITORY, selectTrials } from "./trials.js";

/** @import { Report, Sample } from "./report.js" */
/** @import { Options, System } from "./trials.js" */

/** @returns {Options} */
function parseOptions() {
  const defaults = {
    "only": "*", "systems": "*", "base": "", "profile": "", "json": "", "from": "", "publish": "",
    "kvnode": process.env.KVNODE ?? join(REPOSITORY, "bin/kvnode"), "client": join(REPOSITORY, "clients/javascript"),
    "rounds": FULL_RUN.rounds, "peer-rounds": 1, "keys": FULL_RUN.keys, "cpu-percent": FULL_RUN.cpuPercent,
    "settle": 30,
  };
  const flags = Object.entries(defaults).map(([name, value]) => [name, { type: "string", default: String(value) }]);
  const { values } = parseArgs({ options: Object.fromEntries(flags) });
  const count = (/** @type {string} */ name) => {
    if (!/^[1-9]\d*$/.test(values[name])) throw new Error(`--${name} must be a positive whole number`);
    return Number(values[name]);
  };
  return {
    ...values, kvnode: resolve(values.kvnode), rounds: count("rounds"), peerRounds: count("peer-rounds"),
    keys: count("keys"), cpuPercent: count("cpu-percent"), settleMs: 1000 * count("settle"),
  };
}

/**
 * Runs the systems of each row one after another, and reverses their order in every other round.
 * @param {Options} options
 * @returns {Promise<Report>}
 */
async function measure(options) {
  const { keys, rounds, peerRounds, cpuPercent } = options;
  /** @type {Report} */
  const report = { ...provenance(), keys, rounds, cpuPercent, samples: [] };
  /** @type {Map<System, Session>} */
  const sessions = new Map();
  for (const { row, systems } of selectTrials(options)) {
    for (let round = 1; round <= Math.max(rounds, peerRounds); round++) {
      for (const system of round % 2 ? systems : systems.toReversed()) {
        if (round > (system.binary ? rounds : peerRounds)) continue;
        if (!sessions.has(system)) sessions.set(system, new Session(system, options));
        const sample = { row: row.name, system: system.name, round, ...await sessions.get(system).run(row, round) };
        console.error(JSON.stringify(sample, (_, v) => typeof v === "number" ? Number(v.toPrecision(3)) : v));
        report.samples.push(sample);
      }
    }
  }
  return report;
}

/** @param {Sample} sample */
function isFailure({ outcome, system }) {
  return outcome === "failed" || outcome === "did not finish" && !system.includes("@");
}

// Exiting stops the servers and the clients, and removes their files.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
try {
  const options = parseOptions();
  if (options.profile) mkdirSync(options.profile, { recursive: true });
  if (options.json) mkdirSync(dirname(options.json), { recursive: true });
  const report = options.from ? JSON.parse(readFileSync(options.from, "utf8")) : await measure(options);
  if (options.json) writeFileSync(options.json, `${JSON.stringify(report, null, 2)}\n`);
  await new Promise((done) => process.stdout.write(fullTable(report) + twinTable(report), done));
  if (options.publish) publish(report, options.publish);
  process.exit(report.samples.some(isFailure) ? 1 : 0);
} catch (error) {
  console.error(`typing: ${error.message}`);
  process.exit(1);
}
