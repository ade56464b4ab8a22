// One plugin: its runs, versions and log at this node.

import { client, get, may } from "../lib/api.js";
import { keyOf, printable } from "../lib/bytes.js";
import { clockTime, count, explainReason } from "../lib/format.js";
import { total } from "../lib/metrics.js";
import { command } from "../ui/command.js";
import { h } from "../ui/dom.js";
import { live } from "../ui/live.js";
import { url } from "../ui/router.js";
import { badge, card, dataTable, empty, facts, pageHeading } from "../ui/widgets.js";
import { callForm } from "./call.js";
import { checkCards } from "./checks.js";
import { pluginTable } from "./plugins.js";
import { readMetrics } from "./traffic.js";

const MAX_LOG_LINES = 200;
const MAX_SEARCHED_CONFLICTS = 500;

/**
 * @param {AbortSignal} signal
 * @param {string} name
 * @param {User} user
 */
export function pluginView(signal, name, user) {
  const load = async () => {
    const { plugins } = await get(signal, ["plugins", name]);
    const functions = user.metrics && functionRuns(await readMetrics(signal), name);
    return { plugins, runs: { ...handlerRuns(plugins), ...functions } };
  };
  const log = may(user, "read")
    ? live(signal, () => readLog(signal, name), logTable)
    : empty("You may not read the log", "It needs the read role on all tables.");
  return [
    pageHeading(name, command("plugin show", [name])),
    live(signal, load, ({ plugins, runs }) => [
      card("Runs at this node", facts(runs, "tiles")), card("Versions", pluginTable(plugins)), checkCards(plugins),
    ]),
    live(signal, () => findQuarantined(signal, name), quarantineCard),
    h("div.halves", card("Call a function", callForm(signal, name)), card("Log at this node", h("div.log", log))),
  ];
}

/** @param {PluginInfo[]} versions */
function handlerRuns(versions) {
  const sum = (/** @type {keyof NonNullable<PluginInfo["runs"]>} */ name) =>
    count(versions.reduce((n, { runs }) => n + Number(runs?.[name] ?? 0), 0));
  return {
    "Handler calls": sum("runs"),
    "Handler fuel": sum("fuel"),
    "Handler errors": sum("errors"),
    "Handler traps": sum("traps"),
  };
}

/**
 * @param {Sample[]} samples
 * @param {string} name
 */
function functionRuns(samples, name) {
  const own = samples.filter(({ labels }) => labels.plugin === name);
  return {
    "Function calls": count(total(own, "kvnode_function_runs_total", () => true)),
    "Function fuel": count(total(own, "kvnode_function_fuel_total", () => true)),
    "Function traps": count(total(own, "kvnode_function_runs_total", ({ outcome }) => outcome === "trap")),
  };
}

/**
 * @param {AbortSignal} signal
 * @param {string} plugin
 */
async function readLog(signal, plugin) {
  const reply = await client.request("GET", "/v1/logs", { query: { plugin }, signal });
  const lines = [];
  for await (const line of reply.lines()) lines.push(line);
  return lines.slice(-MAX_LOG_LINES).reverse();
}

/**
 * Finds recent traps at any node. The counters and the log have only those of this node.
 * @param {AbortSignal} signal
 * @param {string} name
 */
async function findQuarantined(signal, name) {
  /** @type {{conflicts: Conflict[]}} */
  const { conflicts } = await get(signal, ["conflicts"], { open: true, brief: true, limit: MAX_SEARCHED_CONFLICTS });
  return conflicts.filter(({ plugin, state }) => plugin === name && state === "quarantined");
}

/** @param {Conflict[]} conflicts */
function quarantineCard(conflicts) {
  const rows = conflicts.map(({ id, table, reason, merger, ...key }) => [
    h("a.mono", { href: url(["conflicts"], { table, id }) }, printable(keyOf(key))),
    table,
    h("p.wrap", explainReason(reason)),
    merger,
  ]);
  return rows.length > 0 && card("Quarantined conflicts", dataTable(["Key", "Table", "Trap", "Node"], rows));
}

/** @param {LogLine[]} lines */
function logTable(lines) {
  if (lines.length === 0) return empty("Nothing logged", "A handler's crash is logged on the node that ran it.");
  return dataTable(["Time", "Level", "Message"], lines.map((line) => [
    clockTime(line.time),
    line.level && badge(["trap", "error"].includes(line.level) ? "bad" : "neutral", line.level),
    [h("p.mono.wrap", line.text), line.table && h("p.muted.wrap", `${line.table} / ${printable(keyOf(line))}`)],
  ]));
}
