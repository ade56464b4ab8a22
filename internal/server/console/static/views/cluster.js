// The cluster: its health, members, connections, sites and read replicas.

import { get, hasCode, listTables } from "../lib/api.js";
import { count, duration, NONE, plural, size } from "../lib/format.js";
import { dataPercent, sees, shownHealth, sidesOf, summarize, WARNING_PERCENT } from "../lib/health.js";
import { command } from "../ui/command.js";
import { button } from "../ui/controls.js";
import { h } from "../ui/dom.js";
import { live, refresh } from "../ui/live.js";
import { badge, card, dataTable, empty, notice, pageHeading } from "../ui/widgets.js";
import { devicesCard } from "./devices.js";
import { sitesCard } from "./sites.js";
import { trafficPanel } from "./traffic.js";

const REPLICA_PAGE_ROWS = 1000;

/** @type {Record<string, Tone>} */
const TONES = {
  healthy: "good", warning: "warn", degraded: "warn", unavailable: "bad",
  following: "good", copying: "info", silent: "bad",
};

/**
 * @param {AbortSignal} signal
 * @param {User} user
 */
export function clusterView(signal, user) {
  const unconfirmed = live(signal, () => countUnconfirmed(signal), (n) =>
    n > 0 && h("span.muted", `${plural(n, "eventual write")} not yet on every member`));
  return [
    pageHeading("Cluster", command("cluster health")),
    live(signal, () => loadMembers(signal), (members) => [
      summary(members),
      h("div.with-aside", card("Members", memberTable(members), unconfirmed), card("Who sees whom", matrix(members))),
      problems(members),
    ]),
    sitesCard(signal),
    card("Traffic at this node", trafficPanel(signal, user), h("span.muted", "Requests on keys and transactions")),
    replicaPages(signal),
  ];
}

/** @param {AbortSignal} signal */
async function countUnconfirmed(signal) {
  return (await listTables(signal)).reduce((sum, { unstable }) => sum + unstable, 0);
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<(MemberHealth & Partial<Member>)[]>}
 */
async function loadMembers(signal) {
  /** @type {{members: MemberHealth[]}} */
  const { members } = await get(signal, ["cluster", "health"], { status: true }).catch((error) => {
    if (hasCode(error, "not_ready") && error.details.members) return error.details;
    throw error;
  });
  if (members[0].status?.read_replica) return members;
  /** @type {Member[]} */
  const known = (await get(signal, ["cluster", "members"])).members;
  return members.map((member) => ({ ...known.find(({ name }) => name === member.name), ...member }));
}

/** @param {MemberHealth[]} members */
function summary(members) {
  const { tone, title, next } = summarize(members);
  return h(`section.health.${tone}`, h("div", h("h2", title), h("p", next)));
}

/** @param {(MemberHealth & Partial<Member>)[]} members */
function memberTable(members) {
  const columns = ["Node", "Health", "Strong tables", "#Lag", "#Memory", "#Free disk", "#Uptime", "#Restarts"];
  return dataTable(columns, members.map(memberRow));
}

/** @param {MemberHealth & Partial<Member>} member */
function memberRow(member) {
  const { name, http, site, seat, status, disk_full, memory_full } = member;
  const health = shownHealth(member);
  return [
    [h("strong", name), site && h("span.muted", ` in ${site}`), h("div.muted.mono", http)],
    badge(TONES[health], health),
    seat ? roleOf(seat) : NONE,
    seat?.connected ? count(seat.lag) : NONE,
    [size(status?.memory_bytes), h("div", memory_full ? badge("bad", "full") : dataShare(status))],
    disk_full ? badge("bad", "full") : size(status?.disk_free_bytes),
    duration(status && status.uptime_ns / 1e6),
    count(status?.restarts),
  ];
}

/** @param {Status} [status] */
function dataShare(status) {
  const percent = dataPercent(status);
  if (percent === undefined) return false;
  const text = `${percent}% full`;
  return percent >= WARNING_PERCENT ? badge("warn", text) : h("span.muted", text);
}

/** @param {Seat} seat */
function roleOf({ leads, votes }) {
  if (leads) return "leader";
  return votes ? "voter" : "learner";
}

/**
 * Orders the members by side, so that a network split appears as separate blocks.
 * @param {MemberHealth[]} members
 */
function matrix(members) {
  if (members.length === 1) return empty("No other nodes");
  const ordered = [...sidesOf(members).flat(), ...members.filter(({ status }) => !status)];
  return h("div.scroll", h("table.matrix",
    h("tr", h("td"), ordered.map(({ name }) => h("th", { scope: "col" }, name))),
    ordered.map((from) => h("tr",
      h("th", { scope: "row" }, `${from.name} sees`), ordered.map((to) => matrixCell(from, to))))));
}

/**
 * @param {MemberHealth} from
 * @param {MemberHealth} to
 */
function matrixCell(from, to) {
  if (!from.status) return h("td.neutral", { title: `${from.name} has not answered` }, "?");
  if (sees(from, to)) return h("td.good", { title: `${from.name} sees ${to.name}` }, "✓");
  return h("td.bad", { title: `${from.name} does not see ${to.name}` }, "✕");
}

/** @param {MemberHealth[]} members */
function problems(members) {
  const rows = members.filter(({ problems, notes }) => problems || notes).map(({ name, problems, notes, warnings }) => [
    h("strong", name),
    [
      problems?.map((text) => h("p.wrap", text)),
      notes?.map((text) => h(warnings?.includes(text) ? "p.wrap" : "p.wrap.muted", text)),
    ],
  ]);
  const caution = sidesOf(members).length > 1 && h("div.padded", notice("warn",
    "Each side reports the other as down, but both are running. Do not recover the cluster or forget a node."));
  return rows.length > 0 && card("Problems and notes", [caution, dataTable(["Node", "Details"], rows)]);
}

/** @param {AbortSignal} signal */
function replicaPages(signal) {
  /** @type {string[]} The page cursors of the pages after the first, up to the one that is shown. */
  let cursors = [];
  const turn = (/** @type {string} */ label, /** @type {string[]} */ to) => button(label, () => {
    cursors = to;
    refresh();
  });
  const load = async () => {
    const path = cursors;
    return { path, ...await loadReplicaPage(signal, path.at(-1)) };
  };
  return live(signal, load, ({ path, replicas, next }) => {
    const others = replicas.filter(({ device }) => !device);
    return [
      (path.length === 0 || others.length > 0) && card("Read replicas", replicaTable(others)),
      devicesCard(replicas.filter(({ device }) => device), [
        path.length > 0 && turn("Previous page", path.slice(0, -1)),
        next !== undefined && turn("Next page", [...path, next]),
      ]),
    ];
  });
}

/**
 * @param {AbortSignal} signal
 * @param {string} [after]
 * @returns {Promise<{replicas: ReadReplica[], next?: string}>}
 */
function loadReplicaPage(signal, after) {
  return get(signal, ["cluster", "replicas"], { limit: REPLICA_PAGE_ROWS, after });
}

/** @param {ReadReplica[]} replicas */
function replicaTable(replicas) {
  if (replicas.length === 0) return empty("No read replicas", ["Start one with ", h("code", "kvnode start --follow")]);
  const columns = ["Replica", "State", "Follows", "Tables", "#Lag", "#Memory of copies"];
  return dataTable(columns, replicas.map(({ name, state, core, tables, more_tables: hasMore, lag, bytes }) => [
    h("strong", name),
    badge(TONES[state], state),
    core,
    h("p.wrap", tables.join(", "), hasMore && " and more"),
    plural(lag, "change"),
    size(bytes),
  ]));
}
