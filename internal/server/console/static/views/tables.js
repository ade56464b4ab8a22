// The list of tables.

import { listTables } from "../lib/api.js";
import { count, handlerName, NONE, size } from "../lib/format.js";
import { isStrong, kindOf } from "../lib/kinds.js";
import { command } from "../ui/command.js";
import { button } from "../ui/controls.js";
import { h } from "../ui/dom.js";
import { live } from "../ui/live.js";
import { url } from "../ui/router.js";
import { clusterHasDisk, memoryBadge } from "../ui/storage.js";
import { badge, dataTable, empty, pageHeading } from "../ui/widgets.js";
import { createTable } from "./manage.js";

/** @param {AbortSignal} signal */
export function tablesView(signal) {
  return [
    pageHeading("Tables", command("table ls"), button("New table", () => createTable(signal), "primary")),
    h("div.card", live(signal, () => Promise.all([listTables(signal), clusterHasDisk(signal)]), tableList)),
  ];
}

/** @param {TableInfo} table */
export function kindBadges(table) {
  const mode = table.active?.merge;
  return h("span.badges",
    badge(isStrong(table) ? "info" : "neutral", kindOf(table)),
    mode === "three-way" && badge("neutral", mode),
    mode === "whole" && badge("neutral", "whole values"),
    table.options.scope === "site" && badge("neutral", "scope site"));
}

/**
 * Returns the size of the whole table. The bytes of a content table are only those that this node stores.
 * @param {TableInfo} table
 */
export function tableSize(table) {
  return size(table.total_bytes ?? table.bytes);
}

/** @param {[TableInfo[], boolean]} loaded */
function tableList([tables, hasDisk]) {
  if (tables.length === 0) return empty("No tables yet", "Tables that you may read appear here.");
  const columns = ["Table", "Kind", "Storage", "Handler", "#Keys", "#Size", "#Open conflicts", "#Need a person"];
  return dataTable(columns, tables.map((table) => [
    h("a.name", { href: url(["tables", table.name]) }, table.name),
    kindBadges(table),
    memoryBadge(table, hasDisk) ?? "on disk",
    table.active ? handlerName(table.active) : NONE,
    count(table.keys),
    tableSize(table),
    table.conflicts
      ? h("a", { href: url(["conflicts"], { table: table.name, show: "open" }) }, count(table.conflicts)) : NONE,
    table.undecided
      ? h("a", { href: url(["conflicts"], { table: table.name }) }, badge("warn", count(table.undecided))) : NONE,
  ]));
}
