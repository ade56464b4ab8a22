// Writes a report between the markers <!--typing--> and <!--/--> of three pages. Twins are not published.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { format, fullTable, median, table, Trial } from "./report.js";
import { KEYS_PER_SECOND } from "./script.js";
import { FULL_RUN, isPublished, KINDS, ROWS } from "./trials.js";

/** @import { Figure, Report } from "./report.js" */

const MARKED = /(?<=<!--typing-->)(?:(?!<!--).)*(?=<!--\/-->)/s;
const NAMES = {
  "kvnode": "kvnode", "kvnode-yjs": "`kvnode/yjs`", "y-websocket": "y-websocket", "hocuspocus": "Hocuspocus",
};

/**
 * Writes no page if the run is not a full one, or if a page lacks its markers.
 * @param {Report} report
 * @param {string} root
 */
export function publish(report, root) {
  const gaps = gapsOf(report);
  if (gaps.length > 0) throw new Error(`nothing was published, because this is not a full run: ${gaps.join("; ")}`);
  const own = { ...report, samples: report.samples.filter(({ system }) => !system.includes("@")) };
  const run = `Commit \`${own.commit}\` on ${own.machine}, with ${own.keys} keys for each typist and ${own.rounds} ` +
    `rounds of kvnode;\n${own.versions.join(", ")}.\n`;
  const pages = Object.entries({
    "README.md": headline(own),
    "docs/reference/performance.md": `\n\n${summaryTable(own)}\n${run}`,
    "internal/dev/bench/RESULTS.md": `\n${run}\n${fullTable(own)}\n`,
  }).map(([name, text]) => {
    const path = join(root, name), page = readFileSync(path, "utf8");
    if (!MARKED.test(page)) throw new Error(`${name} lacks the markers <!--typing--> and <!--/-->: put them back`);
    return [path, page.replace(MARKED, () => text)];
  });
  for (const [path, page] of pages) writeFileSync(path, page);
}

/** @param {Report} report */
function publishedTrials(report) {
  return ROWS.flatMap((row) => KINDS.filter((kind) => isPublished(row, kind)).map((kind) => {
    return { row, trial: new Trial(report, row.name, kind) };
  }));
}

/** @param {Report} report */
function gapsOf(report) {
  const gaps = publishedTrials(report).flatMap(({ trial: { row, system, outcome } }) => {
    if (outcome === undefined) return `${row} on ${system} is missing`;
    return outcome === "failed" ? `${row} on ${system} has failed` : [];
  });
  if (report.keys < FULL_RUN.keys) gaps.push(`it has fewer than ${FULL_RUN.keys} keys`);
  if (report.rounds < FULL_RUN.rounds) gaps.push(`it has fewer than ${FULL_RUN.rounds} rounds`);
  if (report.cpuPercent !== FULL_RUN.cpuPercent) gaps.push(`its --cpu-percent is not ${FULL_RUN.cpuPercent}`);
  return gaps;
}

/** @param {Report} report */
function summaryTable(report) {
  const headings = [
    "Typists", "System", "Server, ms", "All clients, ms", "Bytes", "Delay, ms", "Keys in a write", "Typists on a core",
  ];
  return table(headings, publishedTrials(report).map(({ row, trial }) => {
    const cell = (/** @type {Figure} */ figure) => format(median(trial.values(figure)));
    const work = row.isShared ? `${row.typists} in ${row.kB} kB` : `${row.typists}, each in their own ${row.kB} kB`;
    const delays = cell("medianMs") && `${cell("medianMs")} / ${cell("p95Ms")}`;
    return [
      trial.system === KINDS[0] ? work : "", NAMES[trial.system], cell("serverMsPerKey"), cell("clientMsPerKey"),
      cell("bytesPerKey"), [delays, trial.outcome !== "kept up" && trial.outcome].filter(Boolean).join(", "),
      cell("keysPerWrite"), cell("typistsPerCore"),
    ];
  }));
}

/** @param {Report} report */
function headline(report) {
  const [small, large] = [5, 100].map((kB) => capacity(report, kB));
  const cost = (/** @type {string} */ system) => {
    return median(new Trial(report, "shared-10-5k", system).values("serverMsPerKey"));
  };
  const ratio = format(cost("kvnode") / cost("hocuspocus"));
  return `By its CPU time for each write, one core of a node serves ${small.served} typists in one document of 5 kB, ` +
    `and ${large.served} at 100 kB,\n  at ${KEYS_PER_SECOND} keys a second. With all their clients on the same ` +
    `machine, ${small.keptUp} and ${large.keptUp} kept up.` +
    (ratio && `\n  With ten typists at 5 kB, a key costs the node ${ratio} times the CPU time of Hocuspocus.`);
}

/**
 * Returns how many typists one core serves in one document, and the most that have kept up.
 *
 * A write costs more as more people type, so a row vouches for no more typists than it has. If the time of ten typists
 * would allow 40, and that of 30 would allow 22, the result is 22.
 * @param {Report} report
 * @param {number} kB
 */
export function capacity(report, kB) {
  let served = 0, keptUp = 0;
  for (const { name, typists } of ROWS.filter((row) => row.isShared && row.kB === kB)) {
    const trial = new Trial(report, name, "kvnode"), perCore = trial.values("typistsPerCore");
    if (perCore.length > 0) served = Math.max(served, Math.min(typists, Math.floor(median(perCore))));
    if (trial.outcome === "kept up") keptUp = Math.max(keptUp, typists);
  }
  return { served, keptUp };
}
