// Refuses a write at once if a node's check would, as far as the page knows. engine/write_check.go decides what a node
// asks the plugin. Where the page lacks one of its inputs, it accepts the write.

import { nodeError } from "../errors.js";
import { isHeldRecord, userOfWrite } from "./author.js";
import { plainEntry } from "./entries.js";
import { exactHandlerOf } from "./handler.js";
import { quote } from "./plugin-check.js";
import { isSameValue } from "./same-document.js";
import { idOf, isEqual, keyBytes } from "./wire.js";

/** @import { Step } from "./database.js" */
/** @import { Handler } from "./handler.js" */
/** @import { Expiry, Seen } from "./queue/types.js" */
/** @import { Bytes, Key } from "./wire.js" */

/**
 * @typedef {object} Attempt
 * @property {string} table
 * @property {Key} key
 * @property {Bytes} shown What the key shows before the write.
 * @property {Bytes} value
 * @property {Seen} [seen] What was edited, if that may differ from `shown`.
 * @property {Bytes} [merged] What the key shows after a write that is an edit of an older value.
 * @property {Expiry} [expiry] Without it, the key keeps the one that it has.
 * @property {Expiry | null} current That of the key, if it exists.
 */

const MAX_EXPIRES = 2 ** 48 - 1;

/**
 * Refuses a holder's write that deletes her record or changes its holders, as CheckEdit in package holders does.
 * @param {Step} step
 * @param {Attempt} attempt
 */
export async function refuseAsHolder(step, { table, key, shown, seen, value }) {
  if (!key.endsWith("/") || !await isHeldRecord(step, table, key)) return;
  const [before, after] = [seen ? seen.value : shown, value].map((one) => plainEntry(key, one).doc?.holders);
  if (before === undefined || isSameValue(before, after)) return;
  const cause = value ? 'a holder cannot change the member "holders"' : "a holder cannot delete a record";
  throw nodeError({ code: "forbidden", message: `not allowed: key ${quote(key)}: ${cause}` });
}

/**
 * Throws the error that a node would give.
 * @param {Step} step
 * @param {Map<string, Handler>} handlers
 * @param {Attempt} attempt
 */
export async function refuseAsPlugin(step, handlers, attempt) {
  const { table, key } = attempt, copy = step.meta.tables.get(table)?.copy;
  const check = exactHandlerOf(handlers, copy)?.check;
  // A node checks a correction together with the refused write. By itself, taking back a payment would be refused too.
  if (!copy || !check || step.queue.undeliveredOf(idOf(attempt)).some(({ reason }) => reason)) return;
  const now = Math.floor(step.queue.clusterTime(step.now)), expires = chosenExpiry(attempt, copy.hasDefaultTTL, now);
  const user = await userOfWrite(step, table, key);
  if (!user || expires === undefined) return;
  const common = { key: keyBytes(key), user, now, config: copy.config, limits: copy.handlerLimits };
  for (const { before, after, note } of changesOf(attempt, expires)) {
    const refusal = check({ ...common, before, after, expires: after ? expires : 0 });
    if (!refusal) continue;
    throw nodeError({ code: "invalid_value", message: `invalid value for key ${quote(key)}: ${refusal}${note}` });
  }
}

/**
 * Returns the author's own edit and, if that is late, the change that it makes to the key.
 * @param {Attempt} attempt
 * @param {number} expires
 */
function changesOf({ shown, value, seen, merged }, expires) {
  const own = { before: seen ? seen.value : shown, after: value, note: "" };
  const isNeverSent = isEqual(own.before, value) && expires === 0;
  if (isNeverSent) return [];
  // If the edit brings a deleted key back, only a node's history has the value before it.
  if (merged === undefined || !shown) return [own];
  return [own, { before: shown, after: merged, note: " (after a merge with the key's other edits)" }];
}

/**
 * Is Expiry.Chosen of package writecheck. It returns undefined where that depends on the length of the table's default.
 * @param {Attempt} attempt
 * @param {boolean} hasDefault
 * @param {number} now
 */
function chosenExpiry({ value, expiry, current }, hasDefault, now) {
  if (!value || !expiry) return 0;
  const time = expiry.expires ?? now + (expiry.ttl ?? Infinity);
  if (time === current?.expires) return 0;
  if (time < Infinity) return hasDefault ? undefined : time;
  const getsDefault = hasDefault && expiry.ttl === undefined;
  if (getsDefault) return 0;
  return wouldExpire(current, hasDefault) ? MAX_EXPIRES : 0;
}

/**
 * @param {Expiry | null} current That of a pending write may be a time to live.
 * @param {boolean} hasDefault
 */
function wouldExpire(current, hasDefault) {
  if (!current) return hasDefault;
  return Boolean(current.expires) || (current.ttl ?? Infinity) < Infinity;
}
