// The spaces of end users, for an administrator.

import { client, get } from "../lib/api.js";
import { NONE } from "../lib/format.js";
import { command } from "../ui/command.js";
import { button, labelled, openDialog } from "../ui/controls.js";
import { h } from "../ui/dom.js";
import { live } from "../ui/live.js";
import { region, url, urlWith } from "../ui/router.js";
import { card, dataTable, empty, navLink, notice, pageHeading } from "../ui/widgets.js";
import { spaceView, userField } from "./space.js";

/** @import { Space } from "../clients/javascript/src/index.js" */

const PAGE_SIZE = 100;

/**
 * @param {AbortSignal} signal
 * @param {string | undefined} id
 * @param {User} user
 */
export function spacesView(signal, id, { spaces: issuers = [] }) {
  return region(signal, ({ query }) => query, (signal, { query }) => {
    const chosen = issuers.find(({ issuer }) => !query.issuer || issuer === query.issuer);
    if (!chosen) return empty("No spaces to manage", "That needs an issuer with --spaces, and an admin of *.");
    if (id) return spaceView(signal, id, chosen);
    const { issuer } = chosen, { user, after } = query;
    const load = () => get(signal, ["spaces"], user ? { user } : { issuer, after, limit: PAGE_SIZE });
    return [
      pageHeading("Spaces", button("New space", () => askToCreate(issuer), "primary"),
        button("Erase a user", () => askToErase(issuer), "danger"), command("space ls", [], { issuer, member: user })),
      issuers.length > 1 && h("nav.tabs", { "aria-label": "Issuers" },
        issuers.map((one) => navLink(url(["spaces"], { issuer: one.issuer }), one === chosen, one.issuer))),
      card(`Spaces of ${user ?? issuer}`, live(signal, load, (page) => spaceTable(page, issuer)), filter(issuer, user)),
    ];
  });
}

/**
 * @param {string} issuer
 * @param {Data} [user]
 */
function filter(issuer, user = "") {
  const input = h("input", { "aria-label": "Member", "placeholder": `${issuer}:anna`, "value": String(user) });
  input.addEventListener("change", () => {
    const user = input.value.trim();
    location.hash = url(["spaces"], { issuer: /^([^:]+):/.exec(user)?.[1] ?? issuer, user });
  });
  return input;
}

/**
 * @param {{spaces: Space[], next?: string}} page
 * @param {string} issuer
 */
function spaceTable({ spaces, next }, issuer) {
  if (spaces.length === 0) return empty("No spaces");
  const rows = spaces.map(({ id, name, prefix, role }) =>
    [h("a.name", { href: url(["spaces", id], { issuer }) }, name || id), h("code", prefix), role ?? NONE]);
  return [
    dataTable(["Space", "Prefix", "Role"], rows),
    next && h("div.row.end.padded", h("a", { href: urlWith({ after: next }) }, "Next page")),
  ];
}

/** @param {string} issuer */
function askToCreate(issuer) {
  const name = h("input"), owner = userField(issuer);
  openDialog("New space", [labelled("Name", name), labelled("Owner", owner)], "Create", async () => {
    const { id } = await client.spaces.ofIssuer(issuer).create({ name: name.value, owner: owner.value });
    location.hash = url(["spaces", id], { issuer });
    return "Created the space.";
  });
}

/** @param {string} issuer */
function askToErase(issuer) {
  const user = userField(issuer);
  const warning = notice("warn", "This ends the user's memberships. It permanently erases their private keys, ",
    "and the spaces that have no other member.");
  openDialog("Erase a user", [warning, labelled("User", user)], "Erase", async () => {
    const { left, deleted, erased, kept } = await client.eraseUser(user.value);
    const keys = erased.reduce((sum, { keys }) => sum + keys, 0);
    const counts = `Private keys: ${keys}. Spaces left: ${left.length}. Spaces deleted: ${deleted.length}.`;
    return `Erased ${user.value}. ${counts}${kept.length > 0 ? ` Not erased: ${kept.join(", ")}.` : ""}`;
  });
}
