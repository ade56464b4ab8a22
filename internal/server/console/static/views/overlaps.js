// The reports that tell the logged-in user where their own edits have overlapped with another.

import { client, currentUser, may } from "../lib/api.js";
import { printable } from "../lib/bytes.js";
import { count, NONE } from "../lib/format.js";
import { command } from "../ui/command.js";
import { announce, button, openDialog } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { live, poll } from "../ui/live.js";
import { url } from "../ui/router.js";
import { badge, dataTable, empty, pageHeading, timeAgo } from "../ui/widgets.js";

/** @import { OverlapReport, OverlapSide } from "../clients/javascript/src/overlaps.js" */

/** The reports come with their values, so they are not loaded often. */
const INTERVAL_MS = 15_000;
const MAX_SHOWN_CHARACTERS = 300;
/** @type {Record<OverlapReport["outcome"], [Tone, string]>} */
const OUTCOMES = { lost: ["warn", "yours lost"], won: ["good", "yours won"], merged: ["info", "merged"] };

/** @param {AbortSignal} signal */
export function overlapsBadge(signal) {
  const element = h("span.contents");
  poll(signal, async () => {
    const { length } = await client.overlaps({ signal }).catch(() => []); // the view shows the error
    fill(element, length > 0 && badge("warn", count(length)));
    return INTERVAL_MS;
  });
  return element;
}

/** @param {AbortSignal} signal */
export function overlapsView(signal) {
  /** @type {Map<string, User>} The user's rights in each table. */
  const rights = new Map();
  const load = async () => {
    const reports = (await client.overlaps({ signal })).reverse();
    for (const { table } of reports) rights.set(table, rights.get(table) ?? await currentUser(signal, table));
    return reports;
  };
  const render = (/** @type {OverlapReport[]} */ reports) => reports.length === 0
    ? empty("No new overlaps", "If you and someone else change the same thing, it is listed here.")
    : dataTable(["Key", "Place", "Result", "Your change", "The other change", ""],
      reports.map((report) => row(report, /** @type {User} */ (rights.get(report.table)))));
  return [
    pageHeading("Your overlaps", command("conflict reports")),
    h("div.card", live(signal, load, render, { every: INTERVAL_MS })),
  ];
}

/** @type {(report: OverlapReport, user: User) => Child[]} */
function row(report, user) {
  const { table, key, outcome, loser, winner } = report;
  const isWinner = outcome === "won" || outcome === "merged" && loser.user !== user.name;
  const [own, other] = isWinner ? [winner, loser] : [loser, winner];
  const canRestore = outcome === "lost" && !report.text && (!report.cut || winner.removed) && may(user, "write", key);
  const dismiss = async () => {
    await client.dismiss([report]);
    announce("The report is dismissed.");
  };
  return [
    h("a", { href: url(["tables", table], { key }), title: report.id }, `${table} `, h("code", printable(key))),
    h("p.mono.wrap", placeOf(report)),
    badge(...OUTCOMES[outcome]),
    [change(report, own), own.time && h("small.muted", timeAgo(own.time))],
    [change(report, other), other.user && h("small.muted", `by ${printable(other.user)}`)],
    h("div.row", canRestore && button("Restore…", () => askToRestore(report)), button("Dismiss", dismiss)),
  ];
}

/** @param {OverlapReport} report */
function placeOf({ place, pointer, text }) {
  return text ? `line ${pointer}` : pathOf(place) || "the whole value";
}

/** @param {OverlapReport["place"]} place */
function pathOf(place) {
  return printable(place.map((step) => typeof step === "object" ? JSON.stringify(step) : step).join(" / "));
}

/** @type {(report: OverlapReport, side: OverlapSide) => Child} */
function change({ cut }, { removed, movedTo, value }) {
  if (removed) return h("p", "Removed it");
  if (movedTo) return h("p.wrap", "Moved it to ", h("code", pathOf(movedTo)));
  if (cut) return h("p.muted", "Not kept in the report");
  const text = JSON.stringify(value) ?? NONE;
  return h("p.mono.wrap", printable(text.slice(0, MAX_SHOWN_CHARACTERS)), text.length > MAX_SHOWN_CHARACTERS && "…");
}

/** @param {OverlapReport} report */
function askToRestore(report) {
  const { table, key, loser, winner } = report;
  const effect = winner.removed
    ? "This brings back what was removed, with your change:"
    : "This makes your change again, in place of the other one:";
  const text = [h("p", effect), h("p.mono.wrap", placeOf(report)), change(report, loser)];
  openDialog(`Restore your change of ${printable(key)}?`, text, "Restore", async () => {
    await client.table(table).restoreEdit(report);
    await client.dismiss([report]);
    return "Your change is restored.";
  });
}
