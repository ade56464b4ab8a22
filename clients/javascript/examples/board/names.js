// The names of the people with whom boards are shared. Edits and reports have only their IDs.

import { user as subject } from "./login.js";

/** @import { Space } from "kvnode" */
/** @import { Store } from "kvnode/offline" */

/** @type {Map<string, string>} By a member's ID, and by their authorPrefix. */
const names = new Map();

/**
 * @param {Store} store
 * @param {Space} space
 */
export async function learnNames(store, space) {
  const members = await store.spaces.members(space.id).catch(() => []); // offline, the known names must do
  for (const { user, authorPrefix, name } of members) {
    if (name) names.set(user, name).set(authorPrefix, name);
  }
}

/** @param {string | undefined} id A user's ID, which is ISSUER:SUBJECT, or an authorPrefix. */
export function knownName(id = "") {
  return names.get(id);
}

/** @param {string | undefined} user */
export function authorName(user = "") {
  return user.slice(user.indexOf(":") + 1) === subject ? "You" : knownName(user) ?? "Someone";
}
