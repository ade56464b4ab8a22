// Converts a conflict to cases of fixtures.json, as `kvnode conflict export --want` does.

import { keyOf, printable } from "./bytes.js";

/**
 * Returns one case for each call of the handler.
 * @param {Conflict} conflict
 */
export function toFixtures(conflict) {
  const { calls = [], num_calls: numCalls = calls.length, reason, config } = conflict;
  const name = `${conflict.table} ${printable(keyOf(conflict))} ${conflict.id}`;
  const key = conflict.key ?? { base64: conflict.key_base64 };
  if (calls.length > 0) {
    return calls.map((call, i) =>
      ({ name: `${name} call ${numCalls - calls.length + i + 1}`, key, config, ...toCase(call, { ...call, reason }) }));
  }
  const versions = conflict.versions.filter((version, i, all) =>
    !all.slice(i + 1).some((later) => contentOf(later) === contentOf(version)));
  /** @type {Overlapping} */
  const { overlaps, num_overlaps: numOverlaps } = conflict.earlier_overlaps || conflict.discarded ? {} : conflict;
  const outcome = { ...conflict.recorded ?? conflict, overlaps, num_overlaps: numOverlaps };
  return [{ name, key, config, ...toCase({ ...conflict, versions }, outcome) }];
}

/**
 * @param {MergeCall} call
 * @param {Outcome & Overlapping} outcome
 */
function toCase({ versions, base, new: isNew }, outcome) {
  return { versions: versions.map(toInput), base: base && toInput(base), new: isNew, want: toExpectation(outcome) };
}

/** @param {Version} version */
function contentOf(version) {
  return JSON.stringify([valueOf(version), version.deleted, version.expires]);
}

/** @param {Valued} json */
function valueOf({ value, value_base64: base64 }) {
  return base64 === undefined ? value : { base64 };
}

/** @param {Version} version */
function toInput(version) {
  return {
    value: valueOf(version),
    deleted: version.deleted,
    time: version.stamp,
    origin: String(BigInt(`0x${version.actor.slice(0, 16)}`)),
    expires: version.expires && Date.parse(version.expires),
  };
}

/** @param {Outcome & Overlapping} outcome */
function toExpectation(outcome) {
  const { verdict, reason, overlaps = [], num_overlaps: count = 0 } = outcome;
  const value = valueOf(outcome);
  const places = { ...count > 0 && { overlaps }, ...count > overlaps.length && { num_overlaps: count } };
  switch (verdict) {
    case "value": return value === undefined ? undefined : { verdict: "set", value, ...places };
    case "delete": case "keep": return { verdict };
    case "error": return { verdict, message: reason };
    default: return undefined;
  }
}
