// One conflict: its base, siblings and verdict side by side, and which node has which sibling.

import { currentUser, get, hasCode, may, send } from "../lib/api.js";
import { field, keyOf, printable } from "../lib/bytes.js";
import { toFixture } from "../lib/fixture.js";
import { clockTime, count, duration } from "../lib/format.js";
import { isCollection } from "../ui/collection.js";
import { command } from "../ui/command.js";
import { comparison } from "../ui/comparison.js";
import { button, download } from "../ui/controls.js";
import { h } from "../ui/dom.js";
import { live } from "../ui/live.js";
import { explainState, outcomeColumn, stateBadge } from "../ui/outcome.js";
import { url } from "../ui/router.js";
import { isGone, preview } from "../ui/value.js";
import { badge, card, dataTable, empty, facts, timeAgo } from "../ui/widgets.js";
import { deleteSiblings, editSiblings, pickSibling, settleKey } from "./resolve.js";

/** @import { Column } from "../ui/comparison.js" */
/** @typedef {{conflict: Conflict, current?: Entry, members: Holding[], canResolve: boolean}} Loaded */

/**
 * @param {AbortSignal} signal
 * @param {Query} query
 */
export function conflictPane(signal, query) {
  return live(signal, () => load(signal, query), (loaded) => {
    if (!loaded) return h("div.card", empty("This conflict has ended, or this node does not know it"));
    const { conflict, members } = loaded;
    return [
      h("article.card.padded.stack", heading(loaded), comparison(columns(loaded))),
      h("div.halves", conflict.open && holdings(conflict, members), details(conflict)),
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
  const options = { query: { key }, headers: { "Kvnode-Base": "true" }, signal };
  /** @type {[Explanation | undefined, User]} */
  const [explanation, user] = await Promise.all([
    send("GET", ["tables", table, "explain"], options).catch(ignore("no_table")),
    currentUser(signal, table),
  ]);
  conflict ??= explanation && fromKey(table, explanation);
  const { entry: current, members = [] } = explanation ?? {};
  return conflict && { conflict, current, members, canResolve: conflict.open && may(user, "write") };
}

/** @param {string} code */
function ignore(code) {
  return (/** @type {unknown} */ error) => {
    if (!hasCode(error, code)) throw error;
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

/** @param {Loaded} loaded */
function heading({ conflict, canResolve }) {
  const { id, table, state, versions } = conflict;
  const key = keyOf(conflict);
  const canExport = versions.length > 1 &&
    !versions.some(({ content, type = "string" }) => content || type !== "string");
  const exportFixture = () => download(`conflict-${id}.json`, `${JSON.stringify([toFixture(conflict)], null, 2)}\n`);
  return h("div",
    h("div.row",
      h("h2.key", h("span.muted", `${table} / `), h("a", { href: url(["tables", table], { key }) }, printable(key))),
      stateBadge(state), h("span.grow"),
      h("div.row",
        canResolve && !isCollection(conflict) && button("Edit", () => editSiblings(conflict)),
        canExport && button("Export as fixture", exportFixture),
        canResolve && button("Delete", () => deleteSiblings(conflict), "danger"))),
    h("p.muted.subtitle", explainState(state)));
}

/**
 * @param {Loaded} loaded
 * @returns {Column[]}
 */
function columns({ conflict, current, members, canResolve }) {
  const { base, versions, plugin, verdict, state, open } = conflict;
  const noBase = conflict.new ? "None: each side created the key." : "The common ancestor is not known.";
  return [
    base ? versionColumn("Base", base, members) : { title: "Base", placeholder: noBase },
    ...versions.map((version, i) => ({
      ...versionColumn(`Sibling ${i + 1}`, version, members),
      action: canResolve && button(`Pick sibling ${i + 1}`, () => pickSibling(conflict, i)),
    })),
    {
      ...outcomeColumn("Verdict", conflict),
      ...!open && { tone: "neutral" },
      detail: verdict === "policy" ? "by the table's policy" : plugin && `by ${plugin}`,
      action: canResolve && state === "resolved" && button("Settle", () => settleKey(conflict), "primary"),
    },
    ...current && !open ? [currentColumn(current)] : [],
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
  const { actor, time, expires, deleted } = version;
  const author = members.find(({ incarnation }) => actor.startsWith(incarnation))?.name
    ?? `actor ${actor.slice(0, 8)}`;
  return {
    title,
    detail: h("span", { title: time }, `${author} at ${clockTime(time)}`, expires && [", expires ", timeAgo(expires)]),
    value: deleted ? undefined : field(version, "value"),
    placeholder: h("strong", preview(version)),
  };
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
      "Merger": merger,
      "Restarted": restarted,
      "Fuel": fuel && count(fuel),
      "Run time": took && duration(took / 1e6),
    }),
    conflict.context ? command("explain", [table, keyOf(conflict)]) : command("conflict show", [id])));
}
