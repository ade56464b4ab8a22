// One conflict: its base, siblings and verdict side by side, its overlaps, the calls of a three-way merge,
// and which node has which sibling.

import { currentUser, get, hasCode, may, send } from "../lib/api.js";
import { field, keyOf, printable } from "../lib/bytes.js";
import { toFixtures } from "../lib/fixture.js";
import { clockTime, count, duration, plural } from "../lib/format.js";
import { isCollection } from "../ui/collection.js";
import { command } from "../ui/command.js";
import { comparison } from "../ui/comparison.js";
import { button, download } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { siblingDownload } from "../ui/download.js";
import { live } from "../ui/live.js";
import { explainState, outcomeColumn, stateBadge } from "../ui/outcome.js";
import { url } from "../ui/router.js";
import { isGone, preview } from "../ui/value.js";
import { badge, card, dataTable, empty, facts, notice, timeAgo } from "../ui/widgets.js";
import { choiceBar } from "./choice.js";
import { deleteSiblings, editSiblings, pickSibling, settleKey } from "./resolve.js";

/** @import { Column } from "../ui/comparison.js" */
/**
 * @typedef {object} Loaded
 * @property {Conflict} conflict
 * @property {Entry} [current]
 * @property {Holding[]} members
 * @property {boolean} canWrite
 * @property {boolean} canResolve
 * @property {boolean} canSettle
 * @property {boolean} lacksCalls The table is three-way, but this node has no record of the merge's calls.
 */

const MAX_EDITS = 100;

/**
 * @param {AbortSignal} signal
 * @param {Query} query
 */
export function conflictPane(signal, query) {
  let { id } = query;
  const follow = async () => {
    const loaded = await load(signal, { ...query, id }), next = loaded && successorOf(loaded);
    if (!next) return loaded;
    id = next;
    return load(signal, { ...query, id });
  };
  return live(signal, follow, (loaded) => {
    if (!loaded) return h("div.card", empty("This conflict has ended, or this node does not know it"));
    const { conflict, members } = loaded;
    return [
      id !== query.id && conflict.open && notice("info", "The siblings have changed. These are the current ones."),
      h("article.card.padded.stack", heading(signal, loaded), comparison(columns(loaded))),
      overlapList(signal, loaded),
      decisionList(conflict),
      editList(conflict, members),
      callList(conflict, members),
      h("div.halves", conflict.open && members.length > 0 && holdings(conflict, members), details(conflict)),
    ];
  });
}

/**
 * @param {AbortSignal} signal
 * @param {Query} query
 * @returns {Promise<Loaded | undefined>}
 */
async function load(signal, { id, of, table = of, key }) {
  /** @type {Conflict | undefined} */
  let conflict = await get(signal, ["conflicts", String(id)]).catch(ignore("no_conflict"));
  if (conflict) [table, key] = [conflict.table, keyOf(conflict)];
  if (typeof table !== "string" || !key) return undefined;
  const user = await currentUser(signal, table);
  const explanation = await explain(signal, table, key, user).catch(ignore("no_table"));
  conflict ??= explanation && fromKey(table, explanation);
  const { entry: current, members = [], handler } = explanation ?? {};
  const lacksCalls = handler?.merge === "three-way" && !conflict?.calls;
  const [canWrite, canSettle] = [may(user, "write", key), may(user, "write")];
  const rights = { canWrite, canSettle, canResolve: canWrite && Boolean(conflict?.open) };
  return conflict && { conflict, current, members, lacksCalls, ...rights };
}

/**
 * A user with a right on a prefix gets only the key's entry.
 * @type {(signal: AbortSignal, table: string, key: Data, user: User) => Promise<Explanation | undefined>}
 */
async function explain(signal, table, key, user) {
  const options = { query: { key }, headers: { "Kvnode-Base": "true" }, signal };
  if (may(user, "read")) return send("GET", ["tables", table, "explain"], options);
  const read = send("GET", ["tables", table, "keys"], { ...options, query: { key, siblings: true } });
  const entry = await read.catch(ignore("not_found"));
  return entry && { entry, members: [] };
}

/**
 * Returns the ID with which a conflict continues. It gets a new one whenever a sibling is added or replaced.
 * @param {Loaded} loaded
 */
function successorOf({ conflict, current }) {
  const isRemaining = (/** @type {Version} */ { dot }) => current?.siblings?.some((sibling) => sibling.dot === dot);
  return !conflict.open && conflict.versions.some(isRemaining) ? current?.conflict : undefined;
}

/** @param {string} code */
function ignore(code) {
  return (/** @type {unknown} */ error) => {
    if (!hasCode(error, code)) throw error;
    return undefined;
  };
}

/**
 * Describes an open conflict that the journal has evicted.
 * @param {string} table
 * @param {Explanation} explanation
 * @returns {Conflict | undefined}
 */
function fromKey(table, { entry, handler }) {
  const { conflict: id, siblings: versions, state, deleted } = entry;
  if (!id || !versions) return undefined;
  const verdicts = { resolved: deleted ? "delete" : "value", kept: "keep", failed: "error", quarantined: "trap" };
  const verdict = handler ? new Map(Object.entries(verdicts)).get(state) ?? "" : "policy";
  const { time } = versions[versions.length - 1];
  return { ...entry, id, table, versions, verdict, time, plugin: handler?.plugin, open: true };
}

/** @type {(signal: AbortSignal, loaded: Loaded) => Child} */
function heading(signal, { conflict, canResolve, lacksCalls }) {
  const { id, table, state, versions } = conflict;
  const key = keyOf(conflict);
  const canEdit = canResolve && !(conflict.context && isCollection(conflict)); // only the journal's route takes one
  const canExport = versions.length > 1 && !lacksCalls &&
    !versions.some(({ content, type = "string" }) => content || type !== "string");
  const exportFixture = () => download(`conflict-${id}.json`, `${JSON.stringify(toFixtures(conflict), null, 2)}\n`);
  return h("div",
    h("div.row",
      h("h2.key", h("span.muted", `${table} / `), h("a", { href: url(["tables", table], { key }) }, printable(key))),
      stateBadge(state), h("span.grow"),
      h("div.row",
        canEdit && button("Edit", () => editSiblings(conflict)),
        canExport && button("Export as fixture", exportFixture),
        canResolve && button("Delete", () => deleteSiblings(signal, conflict), "danger"))),
    h("p.muted.subtitle", explainState(state)));
}

/**
 * @param {Loaded} loaded
 * @returns {Column[]}
 */
function columns({ conflict, current, members, canResolve, canSettle }) {
  const { versions, plugin, verdict, state, open } = conflict;
  return [
    baseColumn(conflict, members),
    ...versions.map((version, i) => ({
      ...versionColumn(`Sibling ${i + 1}`, version, members),
      action: [
        open && siblingDownload(conflict, i),
        canResolve && button(`Pick sibling ${i + 1}`, () => pickSibling(conflict, i)),
      ],
    })),
    {
      ...outcomeColumn("Verdict", conflict),
      ...!open && { tone: "neutral" },
      detail: verdict === "policy" ? "by the table's policy" : plugin && `by ${plugin}`,
      action: open && canSettle && state === "resolved" && button("Settle", () => settleKey(conflict), "primary"),
    },
    ...current && !open ? [currentColumn(current)] : [],
  ];
}

/**
 * @param {Conflict} conflict
 * @param {Holding[]} members
 * @returns {Column}
 */
function baseColumn(conflict, members) {
  const { calls = [], num_calls: numCalls = 0 } = conflict;
  if (numCalls > 1) return { title: "Base", placeholder: "Each edit has its own base: see the calls below." };
  const { base, new: isNew } = calls[0] ?? conflict;
  const placeholder = isNew ? "None: each side created the key." : "The common ancestor is not known.";
  return base ? versionColumn("Base", base, members) : { title: "Base", placeholder };
}

/**
 * Lists the places where the handler had to choose, each with what the sides had there.
 * @param {AbortSignal} signal
 * @param {Loaded} loaded
 */
function overlapList(signal, { conflict, members, canWrite }) {
  const { id, details = [], overlaps = [], num_overlaps: numOverlaps = 0, num_calls: numCalls = 0 } = conflict;
  const items = details.map((overlap, i) => {
    const title = placeName(overlap.place) + (numCalls > 1 ? `, in call ${count(overlap.call)}` : "");
    const content = () => [comparison(overlapColumns(overlap, members)), choiceBar(signal, conflict, i, canWrite)];
    return onDemand(`${id}-overlap-${i + 1}`, title, content, i === 0);
  });
  const notes = conflict.discarded ? [
    "A write has replaced these siblings although they were not merged. To bring a change back, edit the key again.",
  ] : [
    details.length < numOverlaps && `The discarded changes are in the siblings and replaced edits. Places: ${
      overlaps.map(placeName).join(", ") || "not named"}.`,
    conflict.earlier_overlaps && "An earlier handler or configuration reported these overlaps.",
    conflict.merged_at && `This node did not run the merge. Node ${conflict.merged_at} has all calls and edits.`,
  ].filter(Boolean);
  return numOverlaps > 0 && card("Overlaps",
    [items, notes.length > 0 && h("div.padded", notice("info", notes.join(" ")))],
    h("span.muted", plural(numOverlaps, "place")));
}

/** @param {string} place */
function placeName(place) {
  if (place === "") return "The whole value";
  return /^\d+$/.test(place) ? `Line ${place}` : printable(place);
}

/**
 * @param {Overlap} overlap
 * @param {Holding[]} members
 * @returns {Column[]}
 */
function overlapColumns({ place, base, sides, result }, members) {
  /** @type {(title: string, excerpt: Excerpt) => Column} */
  const column = (title, excerpt) => {
    const { at, absent, cut, merged, version } = excerpt;
    const writer = merged ? "earlier edits, merged" : version && authorAndTime(version, members);
    const where = !absent && at !== place && `found at: ${placeName(at)}`;
    return {
      title,
      detail: [writer, where, cut && "only its beginning"].filter(Boolean).join("; "),
      value: absent ? undefined : field(excerpt, "value"),
      placeholder: version?.deleted ? "The key was deleted." : "Nothing here.",
    };
  };
  return [column("Base", base), ...sides.map((side, i) => column(`Side ${i + 1}`, side)), column("Result", result)];
}

/**
 * Lists the places that a plugin's own rules have decided.
 * @param {Conflict} conflict
 */
function decisionList({ id, decisions = [], num_calls: numCalls = 0 }) {
  const items = decisions.map(({ call, rule, place, base, older, newer, merged, result }, i) => {
    const inCall = numCalls > 1 ? `, in call ${count(call)}` : "";
    const title = `${placeName(place)}, by the rule "${printable(rule)}"${inCall}`;
    return onDemand(`${id}-decision-${i + 1}`, title, () => comparison([
      { title: "Base", value: base, placeholder: "Nothing here." },
      { title: "Older change", value: older },
      { title: "Newer change", value: newer },
      { title: "Offered", detail: "by json-merge", value: merged },
      { title: "Result", detail: "of the rule", value: result },
    ]), i === 0);
  });
  return items.length > 0 && card("Decided by your rules", items);
}

/**
 * Lists the edits of a merge with overlaps that are no longer siblings.
 * @param {Conflict} conflict
 * @param {Holding[]} members
 */
function editList(conflict, members) {
  const { id, edits = [] } = conflict;
  const items = edits.slice(0, MAX_EDITS).map((edit, i) =>
    onDemand(`${id}-edit-${i + 1}`, authorAndTime(edit, members),
      () => comparison([versionColumn("Edit", edit, members), outcomeColumn("Verdict", conflict)])));
  const extent = edits.length > MAX_EDITS ? `the first ${MAX_EDITS} of ${count(edits.length)}` : "";
  return items.length > 0 && card("Replaced edits", items, h("span.muted", extent));
}

/**
 * Returns a section whose content is made when it is first open.
 * @param {string} id
 * @param {string} title
 * @param {() => Child} content
 */
function onDemand(id, title, content, open = false) {
  const body = h("div.stack.padded", open && content());
  const ontoggle = () => body.hasChildNodes() || fill(body, content());
  return h("details", { id, open, ontoggle }, h("summary", title), body);
}

/**
 * Lists the calls of a three-way merge.
 * @param {Conflict} conflict
 * @param {Holding[]} members
 */
function callList({ id, calls = [], num_calls: numCalls = calls.length }, members) {
  const omitted = numCalls - calls.length;
  const items = calls.map((call, i) => {
    const number = omitted + i + 1;
    const title = `Call ${count(number)}: ${call.versions.map((one) => author(one, members)).join(" and ")}`;
    return onDemand(`${id}-call-${number}`, title, () => comparison(callColumns(call, members)));
  });
  const extent = omitted > 0 ? `the last ${count(calls.length)} of ${count(numCalls)}` : plural(numCalls, "call");
  return items.length > 0 && card("Calls of the handler", items, h("span.muted", extent));
}

/**
 * @param {MergeCall} call
 * @param {Holding[]} members
 * @returns {Column[]}
 */
function callColumns(call, members) {
  const { base, versions } = call;
  const readValue = base && !base.deleted ? field(base, "value") : undefined;
  return [
    { title: "Base of the edit", detail: "what its client read", value: readValue, placeholder: "The key was absent." },
    ...versions.map((version, i) => versionColumn(i === 0 ? "Older side" : "Newer side", version, members)),
    outcomeColumn("Result", call),
  ];
}

/**
 * @param {Entry} entry
 * @returns {Column}
 */
function currentColumn(entry) {
  return {
    title: "Stored now",
    detail: "what readers get",
    tone: "info",
    value: isGone(entry) ? undefined : field(entry, "value"),
    placeholder: h("strong", preview(entry)),
  };
}

/**
 * @param {string} title
 * @param {Version} version
 * @param {Holding[]} members
 * @returns {Column}
 */
function versionColumn(title, version, members) {
  const { time, expires, deleted } = version;
  const hasTime = Date.parse(time) > 0; // the base of a late edit has none
  const written = authorAndTime(version, members);
  return {
    title,
    detail: h("span", { title: hasTime ? time : "" }, written, expires && [", expires ", timeAgo(expires)]),
    value: deleted ? undefined : field(version, "value"),
    placeholder: h("strong", preview(version)),
  };
}

/**
 * @param {Version} version
 * @param {Holding[]} members
 */
function authorAndTime(version, members) {
  return author(version, members) + (Date.parse(version.time) > 0 ? ` at ${clockTime(version.time)}` : "");
}

/**
 * @param {Version} version
 * @param {Holding[]} members
 */
function author({ actor, author: known }, members) {
  const member = members.find(({ incarnation }) => actor.startsWith(incarnation));
  const node = known?.node || (member?.name ?? `actor ${actor.slice(0, 8)}`);
  const user = known?.user ? printable(known.user) : "";
  const device = known?.device ? `device ${known.device.slice(0, 8)}` : "";
  const writer = user && device ? `${user} (${device})` : user || device;
  return writer ? `${writer} on ${node}` : node;
}

/**
 * @param {Conflict} conflict
 * @param {Holding[]} members
 */
function holdings({ versions }, members) {
  const rows = members.map((member) => [
    [h("strong", member.name), h("span.muted", member.self ? " this node" : !member.answered && " not answering")],
    ...versions.map(({ dot }) => holdingBadge(member, dot)),
  ]);
  return card("Which node has which version", dataTable(["Node", ...versions.map((_, i) => `Sibling ${i + 1}`)], rows));
}

/**
 * @param {Holding} member
 * @param {string} dot
 */
function holdingBadge({ has, outdated, answered }, dot) {
  if (outdated.includes(dot)) return badge("warn", "outdated");
  if (has.includes(dot)) return badge("good", "✓ has it");
  return answered ? badge("bad", "✕ lacks it") : badge("warn", "not confirmed");
}

/** @param {Conflict} conflict */
function details(conflict) {
  const { id, table, time, plugin, merger, restarted, fuel, took_ns: took } = conflict;
  return card("Details", h("div.padded.stack",
    facts({
      "Noticed": timeAgo(time),
      "Handler": plugin && h("a", { href: url(["tables", table, "handler"]) }, plugin),
      "Handler ran on": merger,
      "Node that restarted": restarted,
      "Fuel": fuel && count(fuel),
      "Run time": took && duration(took / 1e6),
    }),
    conflict.context ? command("explain", [table, keyOf(conflict)]) : command("conflict show", [id])));
}
