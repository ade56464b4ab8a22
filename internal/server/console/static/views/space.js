// One space, with its members and its open invitations.

import { client } from "../lib/api.js";
import { command } from "../ui/command.js";
import { announce, button, labelled, openDialog, select, WITH_UNIT } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { live } from "../ui/live.js";
import { url } from "../ui/router.js";
import { card, dataTable, empty, facts, notice, pageHeading, timeAgo } from "../ui/widgets.js";

/** @import { Invitation, Member, Role as SpaceRole, Space, Spaces } from "../clients/javascript/src/index.js" */

const ROLES = ["reader", "writer", "owner"];

/**
 * @param {AbortSignal} signal
 * @param {string} id
 * @param {IssuerSpaces} tables
 */
export function spaceView(signal, id, { issuer, shared, authored }) {
  const spaces = client.spaces.ofIssuer(issuer), newCode = h("div.contents");
  const load = () =>
    Promise.all([spaces.get(id, { signal }), spaces.members(id, { signal }), spaces.invitations(id, { signal })]);
  return live(signal, load, ([space, members, invitations]) => [
    pageHeading(space.name || id, button("Rename", () => askToRename(spaces, space)),
      button("Delete", () => askToDelete(spaces, space, issuer), "danger"),
      command("space members", [id], { issuer })),
    h("div.card.padded", facts({
      "Prefix": h("code", space.prefix),
      "Shared tables": tableLinks(shared, space),
      "Authored tables": tableLinks(authored, space),
    })),
    card("Members", memberTable(spaces, id, members), button("Add a member", () => askToAdd(spaces, id, issuer))),
    newCode,
    card("Invitations", invitationTable(spaces, id, invitations),
      button("Invite", () => askToInvite(spaces, id, newCode))),
  ]);
}

/** @param {string} issuer */
export function userField(issuer) {
  return h("input", { required: true, placeholder: `${issuer}:anna` });
}

/** @type {(tables: string[] | undefined, space: Space) => Child} */
function tableLinks(tables, { prefix }) {
  if (!tables?.length) return undefined;
  return h("span.badges", tables.map((table) => h("a", { href: url(["tables", table], { prefix }) }, table)));
}

/** @type {(spaces: Spaces, id: string, members: Member[]) => Child} */
function memberTable(spaces, id, members) {
  return dataTable(["User", "Name", "Role", "#Actions"], members.map((member) => [
    h("strong", member.user), member.name, member.role,
    [
      button("Change role", () => askForRole(spaces, id, member), "quiet"),
      button("Remove", () => askToRemove(spaces, id, member), "quiet"),
    ],
  ]));
}

/** @type {(spaces: Spaces, id: string, invitations: Invitation[]) => Child} */
function invitationTable(spaces, id, invitations) {
  if (invitations.length === 0) return empty("No open invitations");
  return dataTable(["Invitation", "Role", "#Uses left", "#Expires", "#Actions"], invitations.map((invitation) => [
    h("code", invitation.id), invitation.role, invitation.uses, timeAgo(invitation.expires.toISOString()),
    button("Revoke", () => spaces.revoke(id, invitation.id).then(() => announce("Revoked the invitation.")), "quiet"),
  ]));
}

/** @type {(spaces: Spaces, space: Space) => void} */
function askToRename(spaces, space) {
  const name = h("input", { value: space.name });
  openDialog("Rename the space", labelled("Name", name), "Rename", async () => {
    await spaces.rename(space.id, name.value);
    return "Renamed the space.";
  });
}

/** @type {(spaces: Spaces, space: Space, issuer: string) => void} */
function askToDelete(spaces, { id, name }, issuer) {
  const warning = notice("warn", "Its keys and their history are permanently erased.");
  openDialog(`Delete ${name || id}?`, warning, "Delete", async () => {
    await spaces.delete(id);
    location.hash = url(["spaces"], { issuer });
    return "Deleted the space.";
  });
}

/** @type {(spaces: Spaces, id: string, issuer: string) => void} */
function askToAdd(spaces, id, issuer) {
  const user = userField(issuer), role = select(ROLES);
  openDialog("Add a member", [labelled("User", user), labelled("Role", role)], "Add", async () => {
    await spaces.setRole(id, user.value, chosenRole(role));
    return `Added ${user.value}.`;
  });
}

/** @type {(spaces: Spaces, id: string, member: Member) => void} */
function askForRole(spaces, id, member) {
  const role = select(ROLES, member.role);
  const fields = [labelled("Role", role), h("p.muted", "A lower role also ends the open invitations.")];
  openDialog(`Change the role of ${member.user}`, fields, "Change", async () => {
    await spaces.setRole(id, member.user, chosenRole(role));
    return `Changed the role of ${member.user}.`;
  });
}

/** @type {(spaces: Spaces, id: string, member: Member) => void} */
function askToRemove(spaces, id, { user }) {
  openDialog(`Remove ${user}?`, h("p", "This also ends the open invitations."), "Remove", async () => {
    await spaces.remove(id, user);
    return `Removed ${user}.`;
  });
}

/** @type {(spaces: Spaces, id: string, output: HTMLElement) => void} */
function askToInvite(spaces, id, output) {
  const role = select(ROLES), ttl = h("input", { value: "7d", required: true }, WITH_UNIT);
  const uses = h("input", { type: "number", min: 1, value: 1, required: true });
  const fields = [labelled("Role", role), labelled("Valid for", ttl), labelled("Uses", uses)];
  openDialog("Invite", fields, "Invite", async () => {
    const made = await spaces.invite(id, { role: chosenRole(role), ttl: ttl.value, uses: uses.valueAsNumber });
    fill(output, notice("info", `The code of invitation ${made.id} is shown only now: `, h("code", made.code)));
    return "Made the invitation.";
  });
}

/** @param {HTMLSelectElement} field */
function chosenRole(field) {
  return /** @type {SpaceRole} */ (field.value);
}
