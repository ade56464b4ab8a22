// The list of tables.

import { currentUser, listTables, may } from "../lib/api.js";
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

/**
 * @param {AbortSignal} signal
 * @param {User} user
 */
export function tablesView(signal, user) {
  /** @type {Map<string, boolean>} A node reports no sizes to a user who may read only prefixes. */
  const isPartial = new Map();
  const load = async () => {
    const [tables, hasDisk] = await Promise.all([listTables(signal), clusterHasDisk(signal)]);
    const unknown = may(user, "read") ? [] : tables.filter(({ name, keys }) => keys === 0 && !isPartial.has(name));
    for (const { name } of unknown) isPartial.set(name, !may(await currentUser(signal, name), "read"));
    return { tables, hasDisk, partial: tables.map(({ name, keys }) => keys === 0 && Boolean(isPartial.get(name))) };
  };
  return [
    pageHeading("Tables", command("table ls"), button("New table", () => createTable(signal), "primary")),
    h("div.card", live(signal, load, tableList)),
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

/** @param {{tables: TableInfo[], hasDisk: boolean, partial: boolean[]}} loaded */
function tableList({ tables, hasDisk, partial }) {
  if (tables.length === 0) return empty("No tables yet", "Tables that you may read appear here.");
  const columns = ["Table", "Kind", "Storage", "Handler", "#Keys", "#Size", "#Open conflicts", "#Need a person"];
  return dataTable(columns, tables.map((table, i) => [
    h("a.name", { href: url(["tables", table.name]) }, table.name),
    kindBadges(table),
    memoryBadge(table, hasDisk) ?? "on disk",
    table.active ? handlerName(table.active) : NONE,
    partial[i] ? h("span.muted", "only your prefixes") : count(table.keys),
    partial[i] ? NONE : tableSize(table),
    table.conflicts
      ? h("a", { href: url(["conflicts"], { table: table.name, show: "open" }) }, count(table.conflicts)) : NONE,
    table.undecided
      ? h("a", { href: url(["conflicts"], { table: table.name }) }, badge("warn", count(table.undecided))) : NONE,
  ]));
}
