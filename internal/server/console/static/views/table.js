// One table: its heading, its tabs, and the tab with its options, indexes and shards.

import { currentUser, get, may } from "../lib/api.js";
import { field, printable } from "../lib/bytes.js";
import { count, list, plural, sentence, size } from "../lib/format.js";
import { keepsHistory, kindOf, takesHandler } from "../lib/kinds.js";
import { isOnlyInMemory } from "../lib/options.js";
import { command } from "../ui/command.js";
import { button } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { live } from "../ui/live.js";
import { region, url } from "../ui/router.js";
import { clusterHasDisk, memoryBadge } from "../ui/storage.js";
import { badge, card, dataTable, facts, navLink, notice, pageHeading } from "../ui/widgets.js";
import { changesTab } from "./changes.js";
import { handlerTab } from "./handler.js";
import { historyTab } from "./history.js";
import { keysTab } from "./keys.js";
import { alterTable, refusal, removalCard } from "./manage.js";
import { kindBadges, tableSize } from "./tables.js";

const MAX_NAMED_PREFIXES = 3;

/**
 * @param {AbortSignal} signal
 * @param {string} name
 */
export function tableView(signal, name) {
  /** @type {TableInfo} A tab starts with the latest description, since the table may have been altered. */
  let table;
  const describe = async () => table = await get(signal, ["tables", name]);
  const load = () => Promise.all([currentUser(signal, name), clusterHasDisk(signal), describe()]);
  return live(signal, load, ([user, hasDisk]) => {
    const warning = h("div.contents");
    const summary = live(signal, describe, (current) => {
      fill(warning, current.warning && notice("warn", sentence(current.warning)));
      const extent = may(user, "read") ? sizes(current) : h("span.muted", `Your keys: ${prefixList(user, "read")}`);
      return [kindBadges(current), memoryBadge(current, hasDisk), writeBadge(user), extent];
    });
    return [
      pageHeading(name, summary),
      warning,
      region(signal, ({ path }) => path[2], (signal, { path }) => tabs(signal, table, user, path[2])),
    ];
  }, { once: true });
}

/** @param {User} user */
function writeBadge(user) {
  if (may(user, "write")) return undefined;
  return user.write_prefixes ? badge("neutral", `writes ${prefixList(user, "write")}`) : badge("warn", "read-only");
}

/** @type {(user: User, role: "read" | "write") => string} */
function prefixList(user, role) {
  const prefixes = user[`${role}_prefixes`] ?? [], rest = prefixes.length - MAX_NAMED_PREFIXES;
  return list([...prefixes.slice(0, MAX_NAMED_PREFIXES).map(printable), ...rest > 0 ? [`${count(rest)} more`] : []]);
}

/** @param {TableInfo} table */
function sizes(table) {
  const { name, keys, conflicts, undecided } = table;
  const link = (/** @type {string} */ text, show = "") =>
    [" · ", h("a", { href: url(["conflicts"], { table: name, show }) }, text)];
  return h("span.muted", `${plural(keys, "key")} · ${tableSize(table)}`,
    conflicts > 0 && link(plural(conflicts, "conflict"), "open"),
    undecided && link(`${count(undecided)} ${undecided === 1 ? "needs" : "need"} a person`));
}

/**
 * @param {AbortSignal} signal
 * @param {TableInfo} table
 * @param {User} user
 * @param {string} [chosen]
 */
function tabs(signal, table, user, chosen) {
  const all = [
    { id: "keys", title: "Keys", render: keysTab },
    { id: "changes", title: "Live changes", render: changesTab },
    ...keepsHistory(table) ? [{ id: "history", title: "History and trash", render: historyTab }] : [],
    ...takesHandler(table) ? [{ id: "handler", title: "Handler", render: handlerTab }] : [],
    { id: "options", title: kindOf(table) === "sharded" ? "Options and shards" : "Options", render: optionsTab },
  ];
  const current = all.find(({ id }) => id === chosen) ?? all[0];
  const links = all.map(({ id, title }) => navLink(url(["tables", table.name, id]), id === current.id, title));
  return [h("nav.tabs", { "aria-label": "Table" }, links), current.render(signal, table, user)];
}

/**
 * @param {AbortSignal} signal
 * @param {TableInfo} table
 * @param {User} user
 */
function optionsTab(signal, table, user) {
  const { name } = table;
  const load = () => Promise.all([get(signal, ["tables", name]), clusterHasDisk(signal)]);
  const indexes = h("div.contents");
  const options = live(signal, load, ([current, hasDisk]) => {
    fill(indexes, indexCard(current));
    return h("div.padded", facts(describeOptions(current, hasDisk)));
  });
  const alter = may(user, "admin") ? button("Alter", () => alterTable(signal, name)) : refusal(user, "admin", name);
  return [
    card("Options", options, command("table info", [name]), alter),
    indexes,
    kindOf(table) === "sharded" && may(user, "read") && card("Shards",
      live(signal, () => get(signal, ["tables", name, "shards"]), shardTable), command("table shards", [name])),
    removalCard(signal, name, user),
  ];
}

/**
 * @param {TableInfo} table
 * @param {boolean} hasDisk
 */
function describeOptions(table, hasDisk) {
  const { shards = {}, ...options } = table.options;
  const all = { kind: kindOf(table), consistency: "eventual", storage: "", ttl: "none", ...options };
  all.storage = isOnlyInMemory(table, hasDisk) ? "memory" : "disk";
  all.handler = table.active?.plugin ?? (all.handler === table.name ? undefined : all.handler);
  return Object.fromEntries([
    ...Object.entries(all).map(([name, value]) => [name.replaceAll("_", " "), value && String(value)]),
    ...Object.entries(shards).map(([name, value]) => [`shards: ${name}`, shardLimit(name, value)]),
    ["removals", describeRemovals(table.active)],
    ["stored on this node", table.total_bytes && size(table.bytes)],
    ["history on this node", table.history && `${plural(table.history.edits, "edit")}, ${size(table.history.bytes)}`],
  ]);
}

/** @param {Handler} [handler] */
function describeRemovals(handler) {
  if (handler?.plugin !== "json-merge" && !handler?.has_rules) return undefined;
  return `${handler.removals_win ? "win" : "lose"} against a concurrent edit inside what is removed`;
}

/**
 * @param {string} name
 * @param {number} value
 */
function shardLimit(name, value) {
  if (value === -1) return "no limit";
  return name === "bytes" ? size(value) : String(value);
}

/** @param {TableInfo} table */
function indexCard({ indexes }) {
  const columns = ["Field", "Unique", "Array elements", "State", "#Rows", "#Size"];
  return indexes && card("Indexes", dataTable(columns, indexes.map((index) => [
    h("code", index.field),
    index.unique ? "yes" : "no",
    index.each ? "yes" : "no",
    index.ready ? badge("good", "ready") : badge("info", "building"),
    count(index.rows),
    size(index.bytes),
  ])));
}

/** @param {{shards: Shard[]}} response */
function shardTable({ shards }) {
  return dataTable(["From", "To", "Copies", "State", "#Keys", "#Size", "#Requests/s"], shards.map((shard) => [
    ...[field(shard, "from"), field(shard, "to")].map((key) =>
      key ? h("code", printable(key)) : h("span.muted", "unbounded")),
    h("span.badges", shard.copies.map(({ node, leads, connected }) =>
      connected ? badge(leads ? "info" : "neutral", leads ? `${node} leads` : node) : badge("bad", `${node} is down`))),
    h("p.wrap", shard.problem ?? shard.activity ?? "available"),
    count(shard.keys),
    size(shard.bytes),
    count(shard.load),
  ]));
}
