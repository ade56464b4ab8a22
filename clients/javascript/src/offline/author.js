// Who makes a write, as a plugin's check is told. The record "user" has what a node has said about the last token that
// it has accepted, and that token's claims. It has no signature, so it logs nobody in.

import { isStorageFull } from "./database.js";
import { copyOf, plainEntry } from "./entries.js";
import { hasKey } from "./follower.js";
import { claimsOf } from "./identity.js";
import { readSpaces } from "./space-list.js";
import { toKey } from "./wire.js";

/** @import { Step } from "./database.js" */
/** @import { CheckedWrite } from "./guest.js" */
/** @import { Identity } from "./identity.js" */
/** @import { Leader } from "./leader.js" */
/** @import { Key } from "./wire.js" */

/** @typedef {{table: string, prefix: Key}} Keys */
/**
 * @typedef {object} Author
 * @property {string} name
 * @property {boolean} isEndUser
 * @property {string} [claims] They are unknown if a proxy or `fetch` adds an end user's token.
 * @property {Keys[]} writable Those of the ordinary grants, whose tables are patterns.
 * @property {(Keys & {isWith?: boolean})[]} held The prefixes whose records she may hold, and those of --held-with.
 */

const RECORD = "user";

/**
 * @param {Identity} identity
 * @param {string} [token]
 * @returns {Author}
 */
export function authorOf({ name = "", end_user: isEndUser = false, grants, held }, token) {
  const claims = isEndUser ? token && claimsOf(token) : "";
  const writable = (grants ?? []).filter(({ role }) => role !== "read").map(keysOf);
  const heldKeys = (held ?? []).map((one) => ({ ...keysOf(one), isWith: one.with }));
  return { name, isEndUser, claims, writable, held: heldKeys };
}

/** @param {{table: string, prefix?: string}} grant */
function keysOf({ table, prefix = "" }) {
  return { table, prefix: toKey(prefix) };
}

/**
 * @param {Leader} leader
 * @param {Identity} identity
 * @param {string} [token]
 */
export async function storeAuthor(leader, identity, token) {
  const author = authorOf(identity, token), stored = await leader.transact("read", (step) => step.records.get(RECORD));
  if (JSON.stringify(author) === JSON.stringify(stored)) return;
  await leader.transact("write", (step) => step.records.put(RECORD, author)).catch((error) => {
    if (!isStorageFull(error)) throw error; // only delivering the pending writes makes room again
  });
}

/**
 * Reports whether a key is that of a record which the user may write only as its holder.
 * @param {Step} step
 * @param {string} table
 * @param {Key} key
 */
export async function isHeldRecord(step, table, key) {
  /** @type {Author | undefined} */
  const author = await step.records.get(RECORD);
  if (!author || mayWrite(author, table, key)) return false;
  return author.held.some((held) => held.table === table && !held.isWith && recordOf(held.prefix, key) === key);
}

/** @type {(author: Author, table: string, key: Key) => boolean} */
function mayWrite({ writable }, table, key) {
  return writable.some((grant) => matches(grant.table, table) && key.startsWith(grant.prefix));
}

/** @type {(prefix: Key, key: Key) => Key | undefined} */
function recordOf(prefix, key) {
  const segment = key.startsWith(prefix) && /^[^/]+\//.exec(key.slice(prefix.length));
  return segment ? prefix + segment[0] : undefined;
}

/**
 * Returns the user who writes a key, unless the page does not know all about her.
 * @param {Step} step
 * @param {string} table
 * @param {Key} key
 * @returns {Promise<CheckedWrite["user"] | undefined>}
 */
export async function userOfWrite(step, table, key) {
  /** @type {Author | undefined} */
  const author = await step.records.get(RECORD);
  if (author?.claims === undefined) return undefined;
  const { name, isEndUser, claims } = author, role = isEndUser ? await roleOf(step, author, table, key) : "";
  return role === undefined ? undefined : { name, isEndUser, claims, role };
}

/**
 * @param {Step} step
 * @param {Author} author
 * @param {string} table
 * @param {Key} key
 */
async function roleOf(step, author, table, key) {
  const copy = step.meta.tables.get(table)?.copy;
  // The list may lack a space that the feed has just announced.
  const isInSpace = copy?.spaces !== undefined && key.startsWith("space/");
  if (isInSpace) return (await readSpaces(step)).find(({ prefix }) => key.startsWith(prefix))?.role;
  const read = async (/** @type {string} */ name, /** @type {Key} */ record) => {
    return plainEntry(record, (await copyOf(step, name, record)).value).doc;
  };
  return roleInRecord(author, { table, key, isReadable: hasKey(copy?.read ?? [], key) }, read);
}

/**
 * Returns "holder" or "former" for a key that the user may write only because a record names her, and otherwise "".
 * @param {Author} author
 * @param {{table: string, key: Key, isReadable: boolean}} written
 * @param {(table: string, key: Key) => Promise<any>} read Returns a document of the copy.
 */
export async function roleInRecord(author, { table, key, isReadable }, read) {
  const { name, held } = author;
  if (mayWrite(author, table, key)) return "";
  // The key may be in a table of --held-with, and its record in another.
  const records = held.flatMap(({ table, prefix }) => {
    const record = recordOf(prefix, key);
    return record ? [{ table, key: record }] : [];
  });
  if (records.length === 0) return "";
  // A former holder reads nothing, so the record has left her copy.
  if (!isReadable) return "former";
  for (const record of [...records.filter((one) => one.table === table), ...records]) {
    const holding = (await read(record.table, record.key))?.holders?.[name];
    if (holding !== undefined) return holding === true ? "holder" : "former";
  }
  return "holder";
}

/**
 * Matches a grant's pattern, which has only the characters of a table's name, wildcards, and classes in brackets.
 * @type {(pattern: string, table: string) => boolean}
 */
function matches(pattern, table) {
  /** @type {Record<string, string>} */
  const translated = { "*": ".*", "?": ".", ".": "\\.", "^": "\\^" };
  return new RegExp(`^${pattern.replace(/\[.*?\]|[*?.^]/g, (part) => translated[part] ?? part)}$`).test(table);
}
