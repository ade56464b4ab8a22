// The inbox of conflicts, with the selected one beside it.

import { currentUser, get, listTables, may } from "../lib/api.js";
import { keyOf, printable } from "../lib/bytes.js";
import { count } from "../lib/format.js";
import { command } from "../ui/command.js";
import { button, select } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { itemList } from "../ui/items.js";
import { live } from "../ui/live.js";
import { stateBadge } from "../ui/outcome.js";
import { currentRoute, region, url, urlWith } from "../ui/router.js";
import { empty, navLink, pageHeading, timeAgo } from "../ui/widgets.js";
import { conflictPane } from "./conflict.js";
import { settleTable } from "./resolve.js";

const PAGE_SIZE = 100;
const ALL_TABLES = "All tables";

/** @param {AbortSignal} signal */
export function inboxView(signal) {
  return region(signal, ({ query }) => [query.table, query.show, query.page], (signal, { query }) => {
    const table = query.table?.toString();
    const detail = region(signal, ({ query }) => query.id, (signal, { query }) =>
      query.id ? conflictPane(signal, query) : h("div.card", empty("No conflict selected",
        "A conflict arises when two clients write a key without having seen each other's write.")));
    return [
      pageHeading("Conflicts",
        command("conflict ls", [], { open: !query.show, table }), table && settleAll(signal, table)),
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
  const { table, show } = query;
  const page = Math.max(0, parseInt(String(query.page)) || 0);
  const footer = h("footer.row");
  const links = live(signal, () => loadPage(signal, query, page), (loaded) => {
    const { conflicts } = loaded;
    fill(footer, pager(page, loaded, !show));
    if (conflicts.length === 0) return empty(show ? "The journal is empty" : "No open conflicts in the journal");
    if (!currentRoute().query.id) location.replace(urlWith({ id: conflicts[0].id }));
    return conflicts.map(conflictLink);
  });
  const states = h("div.segmented",
    navLink(url(["conflicts"], { table }), !show, "Open"),
    navLink(url(["conflicts"], { table, show: "all" }), Boolean(show), "All"));
  return h("section.card.inbox", { "aria-label": "Inbox" },
    h("header.row", states, tableFilter(signal, query)), itemList(signal, "id", links), footer);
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
    get(signal, ["conflicts"], { table, open: !show, brief: true, limit: end + 1 }),
    get(signal, table ? ["tables", String(table)] : ["cluster", "status"]),
  ]);
  return { conflicts: conflicts.slice(end - PAGE_SIZE, end), hasMore: conflicts.length > end, numOpen };
}

/**
 * @param {number} page
 * @param {Awaited<ReturnType<typeof loadPage>>} loaded
 * @param {boolean} isOnlyOpen
 */
function pager(page, { conflicts, hasMore, numOpen }, isOnlyOpen) {
  const unlisted = numOpen - page * PAGE_SIZE - conflicts.length;
  return [
    h("span.muted.grow", `${count(numOpen)} open`),
    page > 0 && h("a", { href: urlWith({ page: String(page - 1), id: "" }) }, "Newer"),
    hasMore && h("a", { href: urlWith({ page: String(page + 1), id: "" }) }, "Older"),
    isOnlyOpen && !hasMore && unlisted > 0
      && h("p.muted", `The journal lacks ${count(unlisted)} of them. Open those from their keys, or settle the table.`),
  ];
}

/**
 * @param {AbortSignal} signal
 * @param {Query} query
 */
function tableFilter(signal, { table, show }) {
  return live(signal, () => listTables(signal), (tables) => {
    const names = tables.filter(({ options }) => options.consistency !== "strong").map(({ name }) => name);
    const menu = select([ALL_TABLES, ...names], table);
    menu.ariaLabel = "Table";
    menu.onchange = () => location.assign(url(["conflicts"], { show, table: names[menu.selectedIndex - 1] }));
    return menu;
  }, { once: true });
}

/** @param {Conflict} conflict */
function conflictLink(conflict) {
  const { id, table, state, time } = conflict;
  return h("a", { href: urlWith({ id, key: "" }) },
    h("div.grow",
      h("div.mono.name.clip", printable(keyOf(conflict))), h("div.muted.clip", table, " · ", timeAgo(time))),
    stateBadge(state));
}
