// The installed plugins, and the tables that use them.

import { get, listTables } from "../lib/api.js";
import { handlerName, NONE, size } from "../lib/format.js";
import { command } from "../ui/command.js";
import { h } from "../ui/dom.js";
import { live } from "../ui/live.js";
import { url } from "../ui/router.js";
import { memoryBadge } from "../ui/storage.js";
import { badge, card, dataTable, empty, pageHeading, timeAgo } from "../ui/widgets.js";
import { checkSummary } from "./checks.js";
import { dropZone } from "./replay.js";

/** @param {AbortSignal} signal */
export function pluginsView(signal) {
  return [
    pageHeading("Plugins", command("plugin ls")),
    h("div.card", live(signal, () => get(signal, ["plugins"]), ({ plugins }) => pluginTable(plugins))),
    dropZone(),
    live(signal, () => listTables(signal), handlerCard),
  ];
}

/** @param {PluginInfo[]} plugins */
export function pluginTable(plugins) {
  if (plugins.length === 0) return empty("No plugins yet", ["Write one with ", h("code", "kvnode plugin new")]);
  return dataTable(["Plugin", "Used by", "Check", "SHA-256", "#Size", "#Installed"], plugins.map((plugin) => [
    h("span.badges", h("a.name", { href: url(["plugins", plugin.name]) }, `${plugin.name}@${plugin.number}`),
      plugin.builtin && badge("neutral", "built in")),
    usersOf(plugin),
    checkSummary(plugin),
    h("code.muted", plugin.sha256.slice(0, 12)),
    size(plugin.size),
    timeAgo(plugin.installed),
  ]));
}

/** @param {PluginInfo} plugin */
function usersOf({ tables, shadows = [] }) {
  const links = [
    ...(tables ?? []).map((table) => handlerLink(table, table)),
    ...shadows.map((table) => handlerLink(table, `${table} (shadow)`)),
  ];
  return links.length > 0 ? h("span.badges", links) : NONE;
}

/**
 * @param {string} table
 * @param {string} text
 */
function handlerLink(table, text) {
  return h("a", { href: url(["tables", table, "handler"]) }, text);
}

/** @param {TableInfo[]} tables */
function handlerCard(tables) {
  const rows = tables.filter(({ active, shadow }) => active || shadow).map(({ name, active, shadow, ...table }) => [
    h("span.badges", h("strong", name), memoryBadge({ name, ...table })),
    active ? h("span.badges", handlerName(active), active.disabled && badge("bad", "disabled")) : NONE,
    shadow ? handlerLink(name, `Differences of ${handlerName(shadow)}`) : NONE,
    handlerLink(name, "Manage"),
  ]);
  return rows.length > 0 && card("Handlers", dataTable(["Table", "Active", "Shadow", "#Actions"], rows));
}
