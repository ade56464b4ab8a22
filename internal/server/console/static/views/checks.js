// What 'kvnode plugin check' has found out about a module.
//
// Only a violated required property is a fault. The recommended ones describe how a handler behaves, and a good
// one lacks some by design: one in which the newest version wins cannot be commutative.

import { plural, sentence } from "../lib/format.js";
import { h } from "../ui/dom.js";
import { url } from "../ui/router.js";
import { badge, card, dataTable } from "../ui/widgets.js";

/** @param {PluginInfo} plugin */
export function checkSummary({ name, checked }) {
  if (!checked) return h("span.muted", "unchecked");
  const [required, recommended] = [checked.needed - checked.needed_held, checked.good - checked.good_held];
  return h("span.badges",
    required > 0 ? badge("bad", `failed ${plural(required, "required check")}`) : badge("good", "passed"),
    checked.other_limits && badge("warn", "with other limits"),
    recommended > 0 && h("a", { href: url(["plugins", name]) }, plural(recommended, "note")));
}

/** @param {PluginInfo[]} versions */
export function checkCards(versions) {
  return versions.toReversed().map(checkCard);
}

/** @param {PluginInfo} plugin */
function checkCard({ name, number, builtin, checked, check }) {
  const lacking = check?.laws.filter(({ state }) => state === "broken") ?? [];
  if (!checked || lacking.length === 0) return undefined;
  const summary = checked.needed === checked.needed_held
    ? `It has all ${checked.needed} properties that nodes rely on. Those below are only recommended, and `
      + `${builtin ? "it lacks them by design" : "a good handler may lack them by design"}.`
    : "It lacks properties that nodes rely on. Fix it, and install it again.";
  return card(`Notes from the check of ${name}@${number}`, [
    h("p.padded.check-summary", summary),
    dataTable(["Property that it lacks", "Meaning", "Example"], lacking.map((property) => [
      h("span.badges", property.name, property.needed && badge("bad", "required")),
      h("p.wrap", property.rule && sentence(property.rule)),
      h("p.wrap.muted", property.problem && sentence(property.problem)),
    ])),
  ]);
}
