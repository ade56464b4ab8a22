// The end users who keep the most, with their limits and blocks, for an administrator.

import { get, send } from "../lib/api.js";
import { printable } from "../lib/bytes.js";
import { NONE, size } from "../lib/format.js";
import { command } from "../ui/command.js";
import { button, labelled, openDialog, WITH_UNIT } from "../ui/controls.js";
import { h } from "../ui/dom.js";
import { live } from "../ui/live.js";
import { region, url } from "../ui/router.js";
import { badge, card, dataTable, empty, navLink, pageHeading } from "../ui/widgets.js";

const MAX_USERS = 100;
const TABS = [
  { show: undefined, title: "Heaviest", query: {} },
  { show: "content", title: "Most content", query: { by_content: true } },
  { show: "exceptions", title: "Limits and blocks", query: { exceptions: true } },
];
const LIMITS = [
  "stored_bytes", "value_bytes", "content_stored_bytes", "content_value_bytes", "space_bytes", "content_space_bytes",
  "requests_per_second", "streams", "cpu_percent", "new_devices_per_day", "spaces", "deleted_spaces", "memberships",
  "space_members", "space_invitations", "shares_per_day", "held_bytes", "content_held_bytes",
];
const UNITS = Object.entries({ GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10, B: 1 });

/** @param {AbortSignal} signal */
export function usersView(signal) {
  return region(signal, ({ query }) => query.show, (signal, { query }) => {
    const tab = TABS.find(({ show }) => show === query.show) ?? TABS[0];
    const { by_content: byContent, exceptions } = tab.query;
    const load = () => get(signal, ["users"], { ...tab.query, limit: MAX_USERS });
    return [
      pageHeading("Users", button("Block a user", () => askToBlock()), button("Set limits", () => askForLimits()),
        command("user top", [], { "by-content": byContent, exceptions })),
      h("nav.tabs", { "aria-label": "Users" },
        TABS.map((one) => navLink(url(["users"], { show: one.show }), one === tab, one.title))),
      card(tab.title, live(signal, load, userTable, { every: 10_000 })),
    ];
  });
}

/** @param {{users?: EndUser[]}} response */
function userTable({ users = [] }) {
  if (users.length === 0) return empty("No end users", "They appear here once they keep something.");
  const rows = users.map((one) => [
    one.user ? h("strong", printable(one.user)) : h("span.muted", "an erased user"),
    h("span.badges", one.blocked && badge("bad", "blocked"), one.new && badge("neutral", "new")),
    h("p.wrap", Object.entries(one.limits ?? {}).map(describeLimit).join(", ") || NONE),
    size(one.stored_bytes),
    size(one.content_bytes),
    one.user && [
      button("Limits", () => askForLimits(one), "quiet"),
      button(one.blocked ? "Unblock" : "Block", () => one.blocked ? askToUnblock(one) : askToBlock(one), "quiet"),
    ],
  ]);
  return [
    dataTable(["User", "State", "Own limits", "#Stored", "#Content", "#Actions"], rows),
    users.length === MAX_USERS && h("p.muted.padded", `Only the first ${MAX_USERS} users are shown.`),
  ];
}

/** @param {[string, number]} limit */
function describeLimit([name, value]) {
  return `${name} ${limitText(name, value)}`;
}

/**
 * Returns a limit exactly, in the form of the users file.
 * @param {string} name
 * @param {number | undefined} value
 */
function limitText(name, value) {
  if (value === undefined) return "";
  const [unit, bytes] = isSize(name) && UNITS.find(([, bytes]) => value % bytes === 0) || ["", 1];
  return `${value / bytes}${unit}`;
}

/** @param {string} limit */
function isSize(limit) {
  return limit.endsWith("_bytes");
}

/** @param {EndUser} [known] */
function nameField(known) {
  return h("input", { required: true, placeholder: "ISSUER:SUBJECT", value: known?.user, readonly: Boolean(known) });
}

/** @param {EndUser} [known] */
function askToBlock(known) {
  const name = nameField(known);
  const effect = h("p", "All tokens of this user are refused, and their invitations admit nobody. Their data stays.");
  openDialog("Block a user", [labelled("User", name), effect], "Block",
    () => change(name.value, { blocked: true }, `Blocked ${name.value}.`));
}

/** @param {EndUser} blocked */
function askToUnblock({ user }) {
  openDialog(`Unblock ${printable(user)}?`, h("p", "The user's tokens are accepted again."), "Unblock",
    () => change(user, { blocked: false }, `Unblocked ${user}.`));
}

/** @param {EndUser} [known] */
function askForLimits(known) {
  const name = nameField(known), established = h("input", { type: "checkbox" });
  const inputs = LIMITS.map((limit) => h("input", {
    name: limit, value: limitText(limit, known?.limits?.[limit]), placeholder: known ? "The issuer's" : "Unchanged",
    ...isSize(limit) && { ...WITH_UNIT, title: "Give a unit, as in 16MiB or 1GiB." },
  }));
  const fields = h("div.stack.table-form", labelled("User", name),
    h("div.fields", inputs.map((input) => h("fieldset", labelled(input.name, input)))),
    known?.new !== false && h("label.switch", established, h("span", "Do not count the account as new")));
  openDialog("Limits of a user", fields, "Save", () => {
    // Only what was edited is sent, so that another administrator's change of another limit survives.
    const edited = inputs.filter(({ value, defaultValue }) => value !== defaultValue);
    const limits = Object.fromEntries(edited.map(({ name, value }) => [name, value.trim() || "default"]));
    return change(name.value, { limits, established: established.checked || undefined }, "Saved the limits.");
  });
}

/** @type {(user: string, json: object, message: string) => Promise<string>} */
async function change(user, json, message) {
  /** @type {EndUser} */
  const { warnings = [] } = await send("PATCH", ["users", user.trim()], { json });
  return [message, ...warnings.map((warning) => `Warning: ${warning}.`)].join(" ");
}
