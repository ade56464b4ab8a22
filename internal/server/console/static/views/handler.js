// A table's handler: activation, rollback, and the differences of its shadow.

import { client, get, may, send } from "../lib/api.js";
import { keyOf, printable } from "../lib/bytes.js";
import { count, handlerName, sentence } from "../lib/format.js";
import { takesRules } from "../lib/options.js";
import { command } from "../ui/command.js";
import { announce, button, labelled, openDialog } from "../ui/controls.js";
import { h } from "../ui/dom.js";
import { live } from "../ui/live.js";
import { differenceList } from "../ui/outcome.js";
import { url } from "../ui/router.js";
import { card, dataTable, empty, facts, notice, timeAgo } from "../ui/widgets.js";
import { rulesCard } from "./rules.js";

/** @type {Record<string, string>} */
const MERGE_MODES = {
  "three-way": "one call for each concurrent edit, with the value that its client read",
  "whole": "one call for each concurrent edit, with whole values and their base",
  "siblings": "one call with all siblings and their common ancestor",
};

/**
 * @param {AbortSignal} signal
 * @param {TableInfo} table
 * @param {User} user
 */
export function handlerTab(signal, { name }, user) {
  const load = async () => {
    const { active, earlier, shadow } = await get(signal, ["tables", name]);
    return { active, previous: earlier?.at(-1), shadow: shadow && await get(signal, ["tables", name, "shadow"]) };
  };
  return live(signal, load, ({ active, previous, shadow }) => [
    card("Active handler", describeHandler(active, previous), command("table info", [name]), may(user, "admin") && [
      (previous || active?.disabled) && button("Roll back", () => rollBack(name)),
      button("Activate a plugin", () => choosePlugin(signal, name, "handler")),
    ]),
    active && takesRules(active.plugin) && rulesCard(signal, name, active, user),
    card("Shadow", describeShadow(name, shadow), shadowCommand(name, shadow), may(user, "admin") && (shadow
      ? button("Stop the shadow", () => stopShadow(name))
      : button("Start a shadow", () => choosePlugin(signal, name, "shadow")))),
  ]);
}

/**
 * @param {string} table
 * @param {Shadow} [report]
 */
function shadowCommand(table, report) {
  return report ? command("plugin shadow", [table]) : command("plugin activate", [table, "PLUGIN"], { shadow: true });
}

/**
 * @param {Handler} [active]
 * @param {Handler} [previous]
 */
function describeHandler(active, previous) {
  if (!active) return empty("No handler", "The table's policy decides what readers see of a conflict.");
  const mode = active.merge ?? "siblings";
  return h("div.padded.stack",
    active.disabled && notice("bad", "The handler is disabled. ", active.reason && sentence(active.reason)),
    facts({
      "Plugin": h("a", { href: url(["plugins", active.plugin]) }, handlerName(active)),
      "Merge mode": `${mode}: ${MERGE_MODES[mode]}`,
      "SHA-256": h("code", active.sha256.slice(0, 12)),
      "Activated": timeAgo(active.time),
      "Previous": previous && handlerName(previous),
    }));
}

/**
 * @param {string} table
 * @param {Shadow} [report]
 */
function describeShadow(table, report) {
  if (!report) return empty("No shadow", "A shadow runs beside the handler without effect, to compare verdicts.");
  const { handler, compared, different, errors, traps, differences, refused, refusals = [] } = report;
  return [
    facts({
      Plugin: handlerName(handler),
      Compared: count(compared),
      Different: count(different),
      Errors: count(errors),
      Traps: count(traps),
      "Refused writes": refused ? count(refused) : undefined,
    }, "tiles"),
    handler.config && h("div.padded", facts({ Configuration: h("code.wrap", handler.config) })),
    differenceList(table, differences.map((d) => ({ ...d, before: d.live, after: d.shadow })), "Shadow's verdict"),
    refusals.length > 0 && dataTable(["Refused key", "User", "Message", "When"],
      refusals.map(({ user, message, time, ...key }) => [printable(keyOf(key)), user, message, timeAgo(time)])),
  ];
}

/**
 * @param {AbortSignal} signal
 * @param {string} table
 * @param {"handler" | "shadow"} use
 */
async function choosePlugin(signal, table, use) {
  /** @type {{plugins: PluginInfo[]}} */
  const { plugins } = await get(signal, ["plugins"]);
  const input = h("input", { list: "plugins", required: true, placeholder: "NAME, NAME@NUMBER or a built-in handler" });
  const choices = h("datalist", { id: "plugins" }, plugins.map(({ name, number }) => h("option", `${name}@${number}`)));
  openDialog(`Choose the ${use} of ${table}`, [labelled("Plugin", input), choices], "Activate", async () => {
    const { active } = await get(signal, ["tables", table]);
    const handler = await (use === "handler"
      ? client.table(table).setHandler(input.value)
      : send("PUT", ["tables", table, use], { json: { plugin: input.value } }));
    const dropped = active?.config && !handler.config ? `, without the configuration of ${active.plugin}` : "";
    return `The ${use} is now ${handlerName(handler)}${dropped}.`;
  });
}

/** @param {string} table */
function rollBack(table) {
  const text = [h("p", "Open conflicts are resolved again, on every node."), command("plugin rollback", [table])];
  openDialog(`Roll back the handler of ${table}?`, text, "Roll back", async () =>
    `The handler is now ${handlerName(await send("POST", ["tables", table, "handler", "rollback"]))}.`);
}

/** @param {string} table */
async function stopShadow(table) {
  await send("DELETE", ["tables", table, "shadow"]);
  announce("The shadow has stopped.");
}
