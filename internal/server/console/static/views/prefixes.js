// A user with rights only on prefixes can list and watch a table within one prefix at a time.

import { may } from "../lib/api.js";
import { printable } from "../lib/bytes.js";
import { h } from "../ui/dom.js";
import { region, urlWith } from "../ui/router.js";
import { navLink } from "../ui/widgets.js";

/**
 * Renders a view for the whole table if the user may read that, and otherwise for a prefix of their choice.
 * @param {AbortSignal} signal
 * @param {User} user
 * @param {(signal: AbortSignal, prefix?: Data) => Child} render
 */
export function withinPrefix(signal, user, render) {
  if (may(user, "read")) return render(signal);
  const prefixes = user.read_prefixes ?? [];
  return region(signal, ({ query }) => query.prefix, (signal, { query }) => {
    const chosen = prefixes.find((prefix) => prefix === query.prefix) ?? prefixes[0];
    const links = prefixes.map((one) => navLink(urlWith({ prefix: one, after: "" }), one === chosen, printable(one)));
    return [h("nav.tabs", { "aria-label": "Your prefixes" }, links), render(signal, chosen)];
  });
}
