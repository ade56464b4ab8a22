// The sites of the cluster, and whether each is safe to lose.

import { get } from "../lib/api.js";
import { duration, list, NONE, sentence } from "../lib/format.js";
import { command } from "../ui/command.js";
import { h } from "../ui/dom.js";
import { live } from "../ui/live.js";
import { badge, card, dataTable } from "../ui/widgets.js";

/**
 * Returns a card, which is absent while no member has a site.
 * @param {AbortSignal} signal
 */
export function sitesCard(signal) {
  return live(signal, () => loadSites(signal), (sites) =>
    sites.length > 0 && card("Sites", siteTable(sites), command("cluster sites")));
}

/**
 * Looks at the members first, because the core of a read replica may be of a release without sites.
 * @param {AbortSignal} signal
 * @returns {Promise<Site[]>}
 */
async function loadSites(signal) {
  /** @type {{members: Member[]}} */
  const { members } = await get(signal, ["cluster", "members"]);
  return members.some(({ site }) => site) ? (await get(signal, ["cluster", "sites"])).sites : [];
}

/** @param {Site[]} sites */
function siteTable(sites) {
  const columns = ["Site", "Members", "Voters", "#Round trip", "#Lag", "Safe to lose", "Details"];
  return dataTable(columns, sites.map((site) => [
    [h("strong", site.name), site.self && h("div.muted", "this node's")],
    h("span.badges", site.members.map((name) =>
      site.down?.includes(name) ? badge("bad", `${name} is down`) : badge("neutral", name))),
    site.voters?.join(", ") ?? NONE,
    site.round_trip_ns ? duration(site.round_trip_ns / 1e6) : NONE,
    site.lag_ns ? duration(site.lag_ns / 1e6) : NONE,
    site.may_be_lost ? badge("good", "yes") : badge("warn", "no"),
    [site.risks?.map((risk) => describe(risk, risk.expected)), site.notes?.map((note) => describe(note, true))],
  ]));
}

/**
 * @param {SiteRisk} risk
 * @param {boolean} [isNote]
 */
function describe({ tables, problem, remedy }, isNote) {
  return h(isNote ? "p.wrap.muted" : "p.wrap",
    tables && h("strong", `${list(tables)}: `), sentence(problem), remedy && ` ${sentence(remedy)}`);
}
