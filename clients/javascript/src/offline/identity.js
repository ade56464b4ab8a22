// What a tab concludes from a node's answer to whoami.

import { toKey } from "./wire.js";

/** @import { Meta } from "./database.js" */
/** @import { Key } from "./wire.js" */

/** @typedef {{role: string, table: string, prefix?: string}} Grant Its table is a pattern. */
/**
 * @typedef {{name?: string, end_user?: boolean, grants?: Grant[],
 *   held?: {table: string, prefix: string, with?: boolean}[],
 *   spaces?: {shared?: string[], authored?: string[]}[]}} Identity
 */
/** @typedef {{table: string, role?: "read" | "write", key?: Key}} Right Without a key, it is for any key. */

/**
 * Reports whether a login is that of the user whom a database belongs to, perhaps after their issuer was renamed.
 * @param {Meta} meta
 * @param {string} [name]
 * @param {string} [token]
 */
export function isOwner({ user, login }, name, token) {
  if (user === undefined || user === name) return true;
  return login !== undefined && login === loginOf(name, token);
}

/**
 * Returns the issuer, audiences and subject of a JWT that a node has accepted. The subject comes from the user's name,
 * NAME:SUBJECT, because JSON.parse would round a long number.
 */
export function loginOf(name = "", token = "") {
  try {
    const { iss, aud } = JSON.parse(claimsOf(token));
    const subject = name.slice(name.indexOf(":") + 1);
    return iss && name.includes(":") ? JSON.stringify([iss, [aud].flat().sort(), subject]) : undefined;
  } catch {
    return undefined; // it is not a JWT
  }
}

/**
 * Returns the payload of a JWT, with one character for each byte. It throws for any other token.
 * @param {string} token
 */
export function claimsOf(token) {
  return atob(token.split(".")[1].replaceAll("-", "+").replaceAll("_", "/"));
}

/**
 * Reports whether a login may have a right. The feed decides, so a table's pattern is matched only up to its wildcard.
 * @param {Identity} identity
 * @param {Right} right
 */
export function mayHave({ grants = [] }, { table, role, key }) {
  return grants.some((grant) => {
    const [start] = grant.table.split(/[*?[\\]/);
    const hasTable = start === grant.table ? table === start : table.startsWith(start);
    const hasRole = role !== "write" || grant.role !== "read";
    return hasTable && hasRole && (key?.startsWith(toKey(grant.prefix ?? "")) ?? true);
  });
}
