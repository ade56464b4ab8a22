// The list of tables.

import { client, listTables } from "../lib/api.js";
import { count, handlerName, NONE, size } from "../lib/format.js";
import { isStrong, kindOf } from "../lib/kinds.js";
import { command } from "../ui/command.js";
import { button, labelled, openDialog, select } from "../ui/controls.js";
import { h } from "../ui/dom.js";
import { live } from "../ui/live.js";
import { url } from "../ui/router.js";
import { badge, dataTable, empty, pageHeading } from "../ui/widgets.js";

/** @param {AbortSignal} signal */
export function tablesView(signal) {
  return [
    pageHeading("Tables", command("table ls"), button("New table", createTable, "primary")),
    h("div.card", live(signal, () => listTables(signal), tableList)),
  ];
}

/** @param {TableInfo} table */
export function kindBadges(table) {
  return h("span.badges",
    badge(isStrong(table) ? "info" : "neutral", kindOf(table)),
    table.active?.merge === "three-way" && badge("neutral", table.active.merge),
    table.options.scope === "site" && badge("neutral", "scope site"));
}

/** @param {TableInfo[]} tables */
function tableList(tables) {
  if (tables.length === 0) return empty("No tables yet", "Tables that you may read appear here.");
  return dataTable(["Table", "Kind", "Handler", "#Keys", "#Size", "#Conflicts"], tables.map((table) => [
    h("a.name", { href: url(["tables", table.name]) }, table.name),
    kindBadges(table),
    table.active ? handlerName(table.active) : NONE,
    count(table.keys),
    size(table.bytes),
    table.conflicts ? h("a.name", { href: url(["conflicts"], { table: table.name }) }, count(table.conflicts)) : NONE,
  ]));
}

function createTable() {
  const name = h("input", { required: true });
  const consistency = select(["eventual", "strong"]);
  const [scope, ack] = [select(["cluster", "site"]), select(["all", "quorum", "one", "local", "remote"])];
  consistency.addEventListener("change", () => {
    scope.disabled = ack.disabled = consistency.value === "strong";
  });
  const fields = [
    labelled("Name", name),
    labelled("Consistency", consistency),
    h("p.muted", "An eventual table stays writable in a network split, and may have conflicts. A strong table needs a ",
      "majority of the voters, and has transactions. For more options, see ", h("code", "kvnode table create --help")),
    labelled("Scope", scope),
    labelled("Acknowledgement level", ack),
    h("p.muted", "With the scope site, no request waits for another site, but conditions and counters are atomic only ",
      "within a site. The level remote waits for a quorum and for another site."),
  ];
  openDialog("New table", fields, "Create", async () => {
    await client.table(name.value).create(/** @type {Record<string, any>} */ ({
      consistency: consistency.value, scope: chosen(scope) ? "site" : undefined, ack: chosen(ack),
    }));
    location.hash = url(["tables", name.value]);
    return `Table ${name.value} is ready.`;
  });
}

/**
 * Returns nothing for the first choice, which is the default, and for a list that does not apply.
 * @param {HTMLSelectElement} list
 */
function chosen(list) {
  return list.disabled || list.selectedIndex === 0 ? undefined : list.value;
}
