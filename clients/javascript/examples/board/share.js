// The Share dialog: invitation links, and the members of a space. It needs a network.

import { $, clone, setChildren } from "./dom.js";
import { memberName } from "./login.js";

/** @import { Member, Space } from "kvnode" */
/** @import { Store } from "kvnode/offline" */

let numWithdrawals = 0;

/**
 * Offers the invitation in the URL, and leads to its space. The code is in the fragment, which no server sees.
 * @param {Store} store
 */
export async function acceptInvitation(store) {
  const code = invitationInURL();
  if (!code) return;
  const agrees = confirm("Join this board? Its members will see your name, and what you write on it.");
  location.replace(agrees ? `#${(await store.spaces.join(code, { memberName })).prefix}` : "#");
}

export function invitationInURL() {
  return /^#join=(.+)/.exec(location.hash)?.[1];
}

/**
 * @param {Store} store
 * @param {Space} space
 * @param {(error: Error) => void} onError
 */
export async function showSharing(store, space, onError) {
  const members = await store.spaces.members(space.id);
  const isOwner = members.find((member) => member.authorPrefix === space.authorPrefix)?.role === "owner";
  setChildren($("#members"), members.map((member) => rowOf(store, space, member, onError)));
  $("#sharing fieldset").disabled = !isOwner;
  withdrawLink(); // removing or demoting a member ends the invitations
  $("#role").onchange = withdrawLink;
  $("#invite").onclick = () => invite(store, space).catch(onError);
  $("#leave").textContent = members.length > 1 ? "Leave" : "Delete this space";
  $("#leave").onclick = () => {
    const question = members.length > 1
      ? `Leave “${space.name}”? You will need a new invitation to see its boards again.`
      : `Erase all boards of “${space.name}”? This cannot be undone.`;
    if (!confirm(question)) return;
    $("#sharing").close();
    (members.length > 1 ? store.spaces.leave(space.id) : store.spaces.delete(space.id)).catch(onError);
  };
  $("#sharing h2").textContent = space.name;
  $("#sharing").showModal();
}

/** Hides the link, and one that is still on its way, since it may be for another role or space than the shown ones. */
function withdrawLink() {
  numWithdrawals++;
  Object.assign($("#link"), { value: "", hidden: true });
}

/** @type {(store: Store, space: Space) => Promise<void>} */
async function invite(store, space) {
  withdrawLink();
  const before = numWithdrawals;
  const { code } = await store.spaces.invite(space.id, { role: $("#role").value });
  if (numWithdrawals !== before) return;
  Object.assign($("#link"), { value: `${location.origin}${location.pathname}#join=${code}`, hidden: false }).select();
}

/** @type {(store: Store, space: Space, member: Member, onError: (error: Error) => void) => HTMLElement} */
function rowOf(store, space, { user, role, name, authorPrefix }, onError) {
  const row = clone("member"), select = $("select", row), reload = () => showSharing(store, space, onError);
  Object.assign($("span", row), { textContent: name, title: user });
  select.value = role;
  const isOwn = authorPrefix === space.authorPrefix;
  select.onchange = () => {
    if (isOwn && !confirm("Stop being an owner? Only another owner can change that back.")) select.value = role;
    else store.spaces.setRole(space.id, user, select.value).then(reload, onError);
  };
  $("button", row).disabled = isOwn;
  $("button", row).onclick = () => confirm(`Remove ${name} from “${space.name}”? Coming back takes a new invitation.`)
    && store.spaces.remove(space.id, user).then(reload, onError);
  return row;
}
