// The prefixes that a store follows. It follows device_prefixes.go in internal/sync/feed/follower.
//
// `meta.prefixes` is the choice of all tabs, and the leading tab opens a new feed when it changes. Each copy notes the
// choice of the feed that has published it. A key can be used only if it is in both. Either list is undefined in a
// store that copies everything.

import { toText } from "../encoding.js";
import { KvnodeError, UnavailableError } from "../errors.js";
import { END } from "./database.js";
import { keyBytes, toKey } from "./wire.js";

/** @import { Meta } from "./database.js" */
/** @import { Key } from "./wire.js" */

/** @typedef {{from: Key, to: Key}} Span `to` is exclusive. */
/** @typedef {Key[] | undefined} Followed */

const MAX_PREFIXES = 2048, MAX_PREFIX_BYTES = 1 << 10, MAX_BYTES = 128 << 10;

/** UncopiedError means that `details.span` is followed, but that the table's copy does not have it yet. */
export class UncopiedError extends UnavailableError {}

/** @param {string} given */
export function toPrefix(given) {
  if (typeof given !== "string") throw new TypeError('a prefix is a string, such as "team/red/"');
  const prefix = toKey(given);
  if (prefix.length > MAX_PREFIX_BYTES) throw new KvnodeError("bad_key", "a prefix has at most 1024 bytes");
  return prefix;
}

/** @param {Key} prefix */
export function fromPrefix(prefix) {
  return toText(keyBytes(prefix));
}

/** @type {(meta: Meta, added: Key[]) => void} */
export function addPrefixes(meta, added) {
  const all = [...new Set([...meta.prefixes ?? [], ...added])].sort();
  if (all.length > MAX_PREFIXES || all.join("").length > MAX_BYTES) {
    const message = `a store follows at most ${MAX_PREFIXES} prefixes with 128 KiB in all: unfollow some`;
    throw new KvnodeError("bad_key", message);
  }
  meta.prefixes = all;
}

/** @type {(meta: Meta, prefix: Key) => void} */
export function removePrefix(meta, prefix) {
  if (!meta.prefixes?.includes(prefix) && covers(meta.prefixes, spanOf(prefix))) {
    const advice = meta.prefixes ? "unfollow the shorter prefix that includes it" : "pass prefixes to open()";
    throw new KvnodeError("unsupported", `the store would still follow ${fromPrefix(prefix)}: ${advice}`);
  }
  meta.prefixes = meta.prefixes?.filter((other) => other !== prefix);
}

/** @type {(prefix: Key) => Span} */
export function spanOf(prefix) {
  return { from: prefix, to: prefix + END };
}

/** @type {(prefixes: Followed, span: Span) => boolean} */
export function covers(prefixes, { from, to }) {
  return prefixes?.some((prefix) => from.startsWith(prefix) && (!prefix || to <= successorOf(prefix))) ?? true;
}

/**
 * Returns the first key after those of a prefix: "a0" for "a/".
 * @param {Key} prefix
 */
function successorOf(prefix) {
  return prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
}

/** @type {(a: Followed, b: Followed) => boolean} */
export function areSame(a, b) {
  return a && b ? a.length === b.length && a.every((prefix, i) => prefix === b[i]) : a === b;
}

/**
 * Reports whether the updates of a feed would remove keys that are followed, and that a copy has. That happens if a
 * prefix is unfollowed, and is followed again before it has left the copy.
 * @type {(meta: Meta, ofFeed: Followed) => boolean}
 */
export function wouldDrop({ prefixes = [], tables }, ofFeed) {
  if (areSame(prefixes, ofFeed)) return false;
  const copied = [...tables.values()].flatMap(({ copy }) => copy ? copy.followed ?? [""] : []);
  return prefixes.filter((prefix) => !covers(ofFeed, spanOf(prefix))).some((added) => {
    return copied.some((prefix) => added.startsWith(prefix) || prefix.startsWith(added));
  });
}

/** @type {(meta: Meta, span: Span) => void} */
export function checkFollowed({ prefixes }, span) {
  if (covers(prefixes, span)) return;
  const advice = "await store.follow(prefix) first, and select keys within one prefix";
  const from = JSON.stringify(new TextDecoder().decode(keyBytes(span.from)));
  throw new KvnodeError("not_followed", `the store does not follow the selected keys from ${from} on: ${advice}`);
}

/**
 * Reports whether a table has the keys of a span, or is known to have no copy. Fails if they are not followed.
 * @type {(meta: Meta, table: string, span: Span) => boolean}
 */
export function isCopied(meta, table, span) {
  checkFollowed(meta, span);
  return meta.tables.has(table) && covers(meta.tables.get(table)?.copy?.followed, span);
}

/** @type {(meta: Meta, table: string, span: Span) => void} */
export function checkCopied(meta, table, span) {
  if (isCopied(meta, table, span)) return;
  const message = `these keys of the table ${table} are not copied yet: connect, and try again`;
  throw new UncopiedError("not_ready", message, { details: { span } });
}
