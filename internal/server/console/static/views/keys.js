// Browses the keys of a table, one page at a time, as a tree or as a list. The list has the whole width until a
// key is opened beside it.

import { may } from "../lib/api.js";
import { printable, startsWith, toBytes, toData } from "../lib/bytes.js";
import { list, plural } from "../lib/format.js";
import { globOf, loadPage, PAGE_SIZE, showsTree } from "../lib/listing.js";
import { command } from "../ui/command.js";
import { button } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { itemList } from "../ui/items.js";
import { live } from "../ui/live.js";
import { currentRoute, region, urlWith } from "../ui/router.js";
import { empty, navLink } from "../ui/widgets.js";
import { createKey } from "./edit.js";
import { keyPane } from "./key.js";
import { headerRow, keyRow } from "./rows.js";
import { searchBar } from "./search.js";
import { Selection } from "./selection.js";

/** @import { Page } from "../lib/listing.js" */

/** The keys of a larger table are reloaded only after the user's own writes. */
const MAX_POLLED_KEYS = 10_000;

/**
 * @param {AbortSignal} signal
 * @param {TableInfo} table
 * @param {User} user
 */
export function keysTab(signal, table, user) {
  openFolderOfKey(table);
  addEventListener("hashchange", () => openFolderOfKey(table), { signal });
  const results = region(signal, listedPart, (signal, { query }) => keyList(signal, table, user, query));
  const views = region(signal, ({ query }) => query, (_, { query }) => viewSwitch(showsTree(table, query)));
  const detail = region(signal, ({ query }) => query.key ?? query, (signal, { query }) =>
    query.key ? h("div.card.detail", keyPane(signal, table, user, query.key)) : listCommand(table, query));
  const canCreate = may(user, "write") || user.write_prefixes;
  const create = canCreate && button("New key", () => createKey(table, prefixOfNewKey(user)));
  return h("div.browser",
    h("section.card.keys", { "aria-label": "Keys" },
      h("header.row", views, searchBar(signal, table, results), create), results),
    detail);
}

/** @param {User} user */
function prefixOfNewKey(user) {
  const { prefix = "" } = currentRoute().query;
  return may(user, "write", prefix) ? prefix : user.write_prefixes?.[0] ?? prefix;
}

/**
 * Lists the user's prefixes as folders, in place of keys that the user may not list.
 * @type {(user: User, prefix: Data) => Page}
 */
function grantedFolders({ read_prefixes: granted = [] }, prefix) {
  return { rows: granted.filter((key) => startsWith(key, prefix)).map((key) => ({ key, folder: true })) };
}

/** @param {Route} route */
function listedPart({ query }) {
  return ["prefix", "view", "page", "filter", "index", "equal", "from", "to"].map((name) => query[name]);
}

/** @param {TableInfo} table */
function openFolderOfKey(table) {
  const { query } = currentRoute();
  if (!query.key || !showsTree(table, query)) return;
  const key = toBytes(query.key);
  const prefix = key.slice(0, folderEnds(key).at(-1) ?? 0);
  if (urlWith({ prefix }) !== urlWith({})) location.replace(urlWith({ prefix, page: "" }));
}

/**
 * Returns the offsets that follow the separators.
 * @param {Uint8Array} key
 */
function folderEnds(key) {
  return [...key].flatMap((byte, i) => ":/".includes(String.fromCharCode(byte)) ? i + 1 : []);
}

/**
 * @param {TableInfo} table
 * @param {Query} query
 */
function listCommand({ name }, { filter, prefix, index, equal, from, to }) {
  const flags = { ...index ? { index, equal, from, to } : { prefix }, limit: String(PAGE_SIZE) };
  return filter && !index ? command("match", [name, globOf(filter)], flags) : command("scan", [name], flags);
}

/** @param {boolean} isTree */
function viewSwitch(isTree) {
  return h("div.segmented",
    navLink(browseURL({ view: "tree", filter: "", index: "", equal: "", from: "", to: "" }), isTree, "Tree"),
    navLink(browseURL({ view: "list" }), !isTree, "List"));
}

/** @param {Query} changes */
function browseURL(changes) {
  return urlWith({ key: "", page: "", ...changes });
}

/**
 * @param {AbortSignal} signal
 * @param {TableInfo} table
 * @param {User} user
 * @param {Query} query
 */
function keyList(signal, table, user, query) {
  const { prefix = "" } = query;
  const selection = may(user, "write", prefix) ? new Selection(table) : undefined;
  const footer = h("footer.row");
  const load = async () => may(user, "read", prefix) ? loadPage(signal, table, query) : grantedFolders(user, prefix);
  const rows = live(signal, load, (page) => {
    fill(footer, pager(page, query));
    const boxes = selection?.show(page.rows);
    if (page.rows.length === 0) return noKeys(query);
    return page.rows.map((row, i) => keyRow(table, row, showsTree(table, query) ? prefix : "", boxes?.[i]));
  }, table.keys > MAX_POLLED_KEYS ? { every: Infinity } : {});
  const items = itemList(signal, "key", rows);
  items.role = "rowgroup";
  items.addEventListener("keydown", (event) => {
    if (selection?.onKey(event)) event.preventDefault();
    else if (event.key === "Escape") location.hash = urlWith({ key: "" });
  });
  return [
    prefix && breadcrumbs(prefix),
    h("div.key-table", { role: "table" }, headerRow(selection && h("label", selection.all)), items),
    selection?.bar,
    footer,
  ];
}

/**
 * @param {Page} page
 * @param {Query} query
 */
function pager({ rows, next }, query) {
  const numFolders = rows.filter(({ folder }) => folder).length;
  const counts = Object.entries({ folder: numFolders, key: rows.length - numFolders }).filter(([, n]) => n > 0);
  const shown = list(counts.map(([noun, n]) => plural(n, noun)));
  return [
    shown && h("span.muted.grow", shown, (next || query.page) && " on this page"),
    query.page && h("a", { href: browseURL({}) }, "First page"),
    next && h("a", { href: browseURL({ page: next }) }, "Next page"),
  ];
}

/** @param {Query} query */
function noKeys({ filter = "", prefix, index }) {
  if (index) return empty("No keys match", 'An index compares whole values. 42 is a number, and "42" is text.');
  const hint = globOf(filter) === filter && "This filter is a glob. Put \\ before a literal *, ?, [ or \\.";
  return empty(filter || prefix ? "No keys match" : "No keys yet", hint);
}

/** @param {Data} prefix */
function breadcrumbs(prefix) {
  const bytes = toBytes(prefix);
  const ends = folderEnds(bytes);
  return h("nav.breadcrumbs", { "aria-label": "Prefix" }, h("a", { href: browseURL({ prefix: "" }) }, "All keys"),
    ends.map((end, i) => h("a.mono", { href: browseURL({ prefix: bytes.slice(0, end) }) },
      printable(toData(bytes.slice(ends[i - 1], end))))));
}
