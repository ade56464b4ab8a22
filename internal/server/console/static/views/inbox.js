// The inbox of conflicts, with the selected one beside it.
//
// It starts with those that need a person (lib/undecided.js). Its other tabs list the node's journal, which is
// bounded. With scan=true, it finds a table's open conflicts by reading its keys instead. That reaches all of
// them, but costs too much to poll.

import { currentUser, get, getStatus, listTables, may } from "../lib/api.js";
import { keyOf, printable } from "../lib/bytes.js";
import { count, plural } from "../lib/format.js";
import { isStrong } from "../lib/kinds.js";
import { undecidedLoader } from "../lib/undecided.js";
import { command } from "../ui/command.js";
import { button, select } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { itemList } from "../ui/items.js";
import { live } from "../ui/live.js";
import { stateBadge } from "../ui/outcome.js";
import { currentRoute, region, url, urlWith } from "../ui/router.js";
import { memoryBadge } from "../ui/storage.js";
import { badge, empty, navLink, pageHeading, timeAgo } from "../ui/widgets.js";
import { conflictPane } from "./conflict.js";
import { settleTable } from "./resolve.js";

const PAGE_SIZE = 100;
const JOURNAL_SIZE = 4096;
const ALL_TABLES = "All tables";

/** The tabs, by the value of the parameter `show`. The first three divide the journal between them. */
const TABS = [
  {
    show: undefined, title: "Needs a person", filter: { group: "undecided" }, flags: { open: true },
    about: "These conflicts were not merged. Resolve them here, or change their table's handler or rules.",
    none: "Nothing needs a person",
  },
  {
    show: "overlaps", title: "Overlaps", filter: { overlaps: true }, flags: { overlaps: true },
    about: "Two edits changed the same thing and the handler chose one, or a write discarded unresolved siblings. "
      + "You can see here what was discarded.",
    none: "No overlaps in the journal",
  },
  {
    show: "other", title: "Others", filter: { group: "other" }, flags: {},
    about: "These conflicts were merged without an overlap, or have ended. They need nothing from you.",
    none: "No other conflicts in the journal",
  },
  {
    show: "open", title: "All open", filter: { open: true }, flags: { open: true },
    about: "All keys that still have siblings, whether or not a handler has merged them.",
    none: "No open conflicts in the journal",
  },
];

/** @param {Query} query */
function tabOf({ show }) {
  return TABS.find((tab) => tab.show === show) ?? TABS[0];
}

/** @param {AbortSignal} signal */
export function inboxView(signal) {
  return region(signal, ({ query }) => [query.table, query.show, query.scan, query.page], (signal, { query }) => {
    const [table, tab] = [query.table?.toString(), tabOf(query)];
    const detail = region(signal, ({ query }) => query.id, (signal, { query }) =>
      query.id ? conflictPane(signal, query) : h("div.card", empty("No conflict selected",
        "A conflict arises when two clients write a key without having seen each other's write.")));
    const links = TABS.map((one) => navLink(url(["conflicts"], { table, show: one.show }), one === tab, one.title));
    return [
      pageHeading("Conflicts", command("conflict ls", [], { ...tab.flags, table }),
        table && tab.show && settleAll(signal, table)),
      h("nav.tabs.groups", { "aria-label": "Conflicts" }, links),
      h("p.muted", tab.about),
      h("div.split", inbox(signal, query), h("div.stack", detail)),
    ];
  });
}

/**
 * @param {AbortSignal} signal
 * @param {string} table
 */
function settleAll(signal, table) {
  return live(signal, () => currentUser(signal, table), (user) =>
    may(user, "write") && button("Settle all", () => settleTable(table)), { once: true });
}

/**
 * @param {AbortSignal} signal
 * @param {Query} query
 */
function inbox(signal, query) {
  const footer = h("footer.row");
  const polled = tabOf(query).show ? journalList : undecidedList;
  const links = (query.scan ? scanList : polled)(signal, query, footer);
  return h("section.card.inbox", { "aria-label": "Inbox" },
    h("header.row", tableFilter(signal, query)), itemList(signal, "id", links), footer);
}

/** @type {(signal: AbortSignal, query: Query, footer: HTMLElement) => Child} */
function journalList(signal, query, footer) {
  const page = Math.max(0, parseInt(String(query.page)) || 0);
  return live(signal, () => loadPage(signal, query, page), (loaded) => {
    fill(footer, pager(page, loaded, query));
    return loaded.conflicts.length > 0 ? conflictLinks(loaded.conflicts) : empty(tabOf(query).none);
  });
}

/** @type {typeof journalList} */
function undecidedList(signal, query, footer) {
  return live(signal, undecidedLoader(signal, query.table?.toString(), PAGE_SIZE), ({ conflicts, total }) => {
    fill(footer, total > PAGE_SIZE && [
      h("span.muted.grow", `${count(conflicts.length)} of ${count(total)}`),
      h("a", { href: url(["conflicts"], { table: query.table, scan: "true" }) }, "Find all"),
    ]);
    return conflicts.length > 0 ? conflictLinks(conflicts) : empty(tabOf(query).none);
  });
}

/** @type {typeof journalList} */
function scanList(signal, query, footer) {
  const [{ table: name, page }, undecided] = [query, !tabOf(query).show];
  if (!name) return live(signal, () => listTables(signal), (tables) => tableLinks(tables, undecided));
  const table = String(name);
  /** @type {() => Promise<{conflicts: Conflict[], next?: string}>} */
  const load = () => get(signal, ["tables", table, "conflicts"], { after: page, limit: PAGE_SIZE, undecided });
  return live(signal, load, ({ conflicts, next }) => {
    fill(footer, h("span.muted.grow", "Not sorted by time"),
      page && pageLink("First", ""), next && pageLink("Next", next));
    if (conflicts.length === 0) return empty(page ? "No more conflicts" : noneFound(undecided));
    return conflictLinks(conflicts.map((conflict) => ({ ...conflict, table })));
  }, { every: Infinity });
}

/**
 * @param {TableInfo[]} tables
 * @param {boolean} undecided
 */
function tableLinks(tables, undecided) {
  const links = tables.flatMap((table) => {
    const n = undecided ? table.undecided : table.conflicts;
    return n ? h("a.folder", { href: urlWith({ table: table.name }) },
      h("span.name.clip", table.name), badge(undecided ? "warn" : "info", count(n)), memoryBadge(table)) : [];
  });
  return links.length > 0 ? links : empty(noneFound(undecided));
}

/** @param {boolean} undecided */
function noneFound(undecided) {
  return undecided ? TABS[0].none : "No open conflicts";
}

/**
 * @param {AbortSignal} signal
 * @param {Query} query
 * @param {number} page
 */
async function loadPage(signal, { table, show }, page) {
  const end = (page + 1) * PAGE_SIZE;
  /** @type {[{conflicts: Conflict[]}, {conflicts: number}]} */
  const [{ conflicts }, { conflicts: numOpen }] = await Promise.all([
    get(signal, ["conflicts"], { table, ...tabOf({ show }).filter, brief: true, limit: end + 1 }),
    table ? get(signal, ["tables", String(table)]) : getStatus(signal),
  ]);
  return { conflicts: conflicts.slice(end - PAGE_SIZE, end), hasMore: conflicts.length > end, numOpen };
}

/**
 * @param {number} page
 * @param {Awaited<ReturnType<typeof loadPage>>} loaded
 * @param {Query} query
 */
function pager(page, { conflicts, hasMore, numOpen }, { table, show }) {
  if (show !== "open" && page === 0 && !hasMore) return undefined;
  const maxListed = hasMore ? JOURNAL_SIZE : page * PAGE_SIZE + conflicts.length;
  return [
    h("span.muted.grow", show === "open" && `${count(numOpen)} open`),
    page > 0 && pageLink("Newer", String(page - 1)),
    hasMore && pageLink("Older", String(page + 1)),
    show === "open" && numOpen > maxListed && h("p.muted", "The journal does not keep every conflict. ",
      h("a", { href: url(["conflicts"], { table, show, scan: "true" }) }, "Find all open ones")),
  ];
}

/**
 * @param {string} text
 * @param {string} page
 */
function pageLink(text, page) {
  return h("a", { href: urlWith({ page, id: "", key: "", of: "" }) }, text);
}

/**
 * @param {AbortSignal} signal
 * @param {Query} query
 */
function tableFilter(signal, { table, show, scan }) {
  return live(signal, () => listTables(signal), (tables) => {
    const names = tables.filter((info) => !isStrong(info)).map(({ name }) => name);
    const menu = select([ALL_TABLES, ...names], table);
    menu.ariaLabel = "Table";
    menu.onchange = () => location.assign(url(["conflicts"], { show, scan, table: names[menu.selectedIndex - 1] }));
    return menu;
  }, { once: true });
}

/**
 * Also selects the first conflict, if none is selected.
 * @param {Conflict[]} conflicts
 */
function conflictLinks(conflicts) {
  const links = conflicts.map(conflictLink);
  if (!currentRoute().query.id) location.replace(links[0].hash);
  return links;
}

/**
 * The URL names the key and its table, so that it works whether or not the journal has the conflict.
 * @param {Conflict} conflict
 */
function conflictLink(conflict) {
  const { id, table, state, time, num_overlaps: numOverlaps } = conflict;
  return h("a", { href: urlWith({ id, key: keyOf(conflict), of: currentRoute().query.table ? "" : table }) },
    h("div.grow",
      h("div.mono.name.clip", printable(keyOf(conflict))), h("div.muted.clip", table, " · ", timeAgo(time))),
    numOverlaps ? badge("warn", plural(numOverlaps, "overlap")) : stateBadge(state));
}
