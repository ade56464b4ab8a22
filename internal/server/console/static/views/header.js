// The navigation bar. It also tells the user when the node stops answering.

import { getStatus, hasCode, isDevice, logOut } from "../lib/api.js";
import { clockTime, count } from "../lib/format.js";
import { button } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { poll } from "../ui/live.js";
import { region } from "../ui/router.js";
import { toggleTheme } from "../ui/theme.js";
import { badge, navLink, notice } from "../ui/widgets.js";
import { overlapsBadge } from "./overlaps.js";

export function brand() {
  return h("span.brand", h("img", { src: "logo.svg", alt: "" }), "kvnode");
}

/**
 * @param {AbortSignal} signal
 * @param {User} user
 */
export function header(signal, user) {
  const [pending, conflicts, node] = [h("span.contents"), h("span.contents"), h("span.contents")];
  const outage = h("div.outage");
  /** @type {Status | undefined} */
  let status;
  let answeredAt = Date.now();
  poll(signal, async () => {
    try {
      status = await getStatus(signal);
      answeredAt = Date.now();
      const queue = status.read_replica?.pending;
      fill(pending, queue && queue.writes > 0 && badge(queue.blocked > 0 ? "bad" : "info", count(queue.writes)));
      fill(conflicts, undecidedBadge(status));
      fill(node, status.ready ? badge("neutral", `at ${status.name}`) : badge("warn", `${status.name} is not ready`));
      fill(outage);
    } catch (error) {
      if (hasCode(error, "unreachable", "closed") && !outage.hasChildNodes()) {
        fill(node, badge("bad", "offline"));
        fill(outage, outageNotice(answeredAt, status));
      }
    }
    return 2000;
  });
  const overlaps = (user.name || isDevice) && overlapsBadge(signal); // other writes have no author
  const links = region(signal, ({ path }) => path[0], (_, { path: [section] }) => [
    navLink("#/cluster", section === "cluster", isDevice ? "Device" : "Cluster", pending),
    navLink("#/tables", section === "tables", "Tables"),
    navLink("#/conflicts", section === "conflicts", "Conflicts", conflicts),
    overlaps && navLink("#/overlaps", section === "overlaps", "Your overlaps", overlaps),
    navLink("#/plugins", section === "plugins" || section === "replay", "Plugins"),
    user.spaces?.[0] && navLink("#/spaces", section === "spaces", "Spaces"),
    user.spaces && navLink("#/users", section === "users", "Users"),
  ]);
  const leave = user.name && button(`Log out ${user.name}`, logOut, "quiet");
  return [
    h("header.top", brand(), h("nav.tabs", { "aria-label": "Sections" }, links),
      h("div.row.end.grow", node, button("Theme", toggleTheme, "quiet"), leave)),
    outage,
  ];
}

/** @param {Status} status */
function undecidedBadge({ undecided }) {
  if (!undecided) return undefined;
  const element = badge("warn", count(undecided));
  element.title = "Conflicts that need a person";
  return element;
}

/**
 * @param {number} answeredAt
 * @param {Status} [status] The last that the node has sent.
 */
function outageNotice(answeredAt, status) {
  const others = status?.members.filter(({ name, http }) => http && name !== status.name) ?? [];
  const links = others.map(({ name, http }) =>
    [" ", h("a", { href: `${http.startsWith("https://") ? "" : "http://"}${http}/ui/${location.hash}` }, name)]);
  return notice("bad", h("strong", "This node is not answering. "),
    `The page shows what it knew at ${clockTime(answeredAt)}, and keeps trying.`,
    links.length > 0 && [" Other nodes:", links]);
}
