import { bytesField, toBase64, valueBytes } from "./encoding.js";
import { Sibling, StoredValue } from "./entry.js";
import { refuseUnknown, requireDefined } from "./options.js";

/** @import { ConflictState, Data, Resolution, Verdict } from "./types.js" */

/** Conflict is a record of a node's journal of conflicts. Its value is the result, if there is one. */
export class Conflict extends StoredValue {
  /** @param {Record<string, any>} json */
  constructor(json) {
    super({ ...json, absent: !["value", "value_base64", "content", "brief"].some((name) => name in json) });
    this.raw = json;
    /** @type {string} */
    this.id = json.id;
    /** @type {string} */
    this.table = json.table;
    /** @type {Data} A string, unless the key is not UTF-8. */
    this.key = json.key ?? bytesField(json, "key");
    /** @type {ConflictState} */
    this.state = json.state;
    /** @type {Verdict} What the handler has decided. */
    this.verdict = json.verdict;
    /** @type {string | undefined} Why the handler has not resolved the conflict. */
    this.reason = json.reason;
    /** @type {boolean} The key still has exactly these siblings. */
    this.open = json.open;
    /** @type {string} In RFC 3339. */
    this.time = json.time;
    /** @type {Sibling[]} The siblings, oldest first. A brief listing leaves them out. */
    this.versions = (json.versions ?? []).map((/** @type {object} */ item) => new Sibling(item));
    /** The common ancestor of the versions, if it is known. */
    this.base = json.base ? new Sibling(json.base) : undefined;
    /** @type {string[]} The places where the handler had to choose between changes. */
    this.overlaps = json.overlaps ?? [];
  }
}

/** @param {Resolution} resolution */
export function encodeResolution(resolution) {
  const { value, pick, delete: isDelete, ...rest } = resolution;
  refuseUnknown(rest);
  requireDefined(resolution, ["value", "pick", "delete"]);
  if (Object.keys(resolution).length !== 1) throw new TypeError("give exactly one of value, pick and delete");
  return value === undefined ? { pick, delete: isDelete } : { value_base64: toBase64(valueBytes(value)) };
}
