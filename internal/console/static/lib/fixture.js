// Converts a conflict to a case of fixtures.json, as `kvnode conflict export --want` does.

import { keyOf, printable } from "./bytes.js";

/** @param {Conflict} conflict */
export function toFixture(conflict) {
  const inputs = conflict.versions.filter((version, i, all) =>
    !all.slice(i + 1).some((later) => contentOf(later) === contentOf(version)));
  return {
    name: `${conflict.table} ${printable(keyOf(conflict))} ${conflict.id}`,
    key: conflict.key ?? { base64: conflict.key_base64 },
    versions: inputs.map(toInput),
    base: conflict.base && toInput(conflict.base),
    new: conflict.new,
    want: toExpectation(conflict.recorded ?? conflict),
  };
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

/** @param {Outcome} outcome */
function toExpectation(outcome) {
  const { verdict, reason } = outcome;
  switch (verdict) {
    case "value": return valueOf(outcome) === undefined ? undefined : { verdict: "set", value: valueOf(outcome) };
    case "delete": case "keep": return { verdict };
    case "error": return { verdict, message: reason };
    default: return undefined;
  }
}
