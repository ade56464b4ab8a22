// Converts options to parameters and headers.
//
// An option that is undefined counts as absent, unless the request would then select or overwrite more than its caller
// meant: a missing token must not find the first user. Null leaves an option out on purpose, but is refused for
// filters and ifUnchanged, and is a value in the range of an index. Reads and writes send an unknown option too, so
// that the node refuses a misspelled condition instead of writing without it.

import { definedEntries, isData, stringifyJSON } from "./encoding.js";
import { encodeIdempotencyKey } from "./idempotency.js";
import { toTimestamp, ttlText } from "./time.js";

/** @import { Query, ReadOptions, RequestOptions, WriteOptions } from "./types.js" */

/** Asks the node not to repeat a value in its only sibling. Entry restores it. */
export const VALUE_ONCE = { Prefer: "value-once" };

const FILTERS = ["index", "equal", "prefix", "key", "value", "jsonKey", "content"];
const CONDITIONS = ["context", "ifUnchanged", "ifExists"];
/** With an index, these are JSON scalars, of which null is one. */
const BOUNDS = ["equal", "from", "to"];

/**
 * @param {Query & ReadOptions & {siblings?: boolean, sibling?: string, since?: string}} options
 * @returns {RequestOptions}
 */
export function readRequest({ signal, ...params }) {
  const query = queryFields(params);
  for (const name of BOUNDS) {
    if (params.index && name in query) query[name] = stringifyJSON(query[name]);
  }
  return { query, headers: { "Kvnode-Base": "true", ...VALUE_ONCE }, readOnly: true, signal };
}

/**
 * Checks a query, and returns the fields that it has under their names in the HTTP API.
 * @param {Query} query
 */
export function queryFields(query) {
  const isBound = (/** @type {string} */ name) => Boolean(query.index) && BOUNDS.includes(name);
  const fields = Object.fromEntries(Object.entries(query).filter(([name, value]) => value !== null || isBound(name)));
  requireValues(query, FILTERS);
  checkLimit(query.limit);
  for (const name of ["value", "jsonKey"]) {
    if (name in fields && !isData(fields[name])) fields[name] = stringifyJSON(fields[name], Object.entries);
  }
  return snakeCase(fields);
}

/**
 * @param {WriteOptions} options
 * @returns {RequestOptions}
 */
export function writeRequest(options) {
  requireDefined(options, CONDITIONS);
  requireValues(options, ["ifUnchanged"]);
  const { context, ifUnchanged, ifExists, idempotencyKey, contentType, signal, ...params } = options;
  const headers = withoutNull({ "Kvnode-Context": context, "Idempotency-Key": encodeIdempotencyKey(idempotencyKey) });
  const checksExistence = ifExists !== undefined && ifExists !== null;
  if (ifUnchanged !== undefined && checksExistence) throw new TypeError("give ifUnchanged or ifExists, not both");
  if (ifUnchanged !== undefined) headers["If-Match"] = `"${ifUnchanged}"`;
  if (checksExistence) headers[ifExists ? "If-Match" : "If-None-Match"] = "*";
  const query = withoutNull({ ...params, content_type: contentType });
  if ("ttl" in query) query.ttl = ttlText(query.ttl);
  if (query.expires instanceof Date) query.expires = toTimestamp(query.expires);
  return { query, headers, signal };
}

/**
 * Returns the body that sets the options of a table or its handler.
 * @param {object} options
 */
export function settingsBody(options) {
  const body = snakeCase(options);
  if (typeof body.ttl === "number") body.ttl = String(body.ttl);
  if (body.handler_config && typeof body.handler_config === "object") body.handler_config = stringifyJSON(body.handler_config);
  if (typeof (body.schema ?? "") !== "string") body.schema = stringifyJSON(body.schema);
  return body;
}

/**
 * Refuses each of these options if it is present but undefined.
 * @param {Record<string, any>} options
 * @param {string[]} names
 */
export function requireDefined(options, names) {
  const name = names.find((name) => name in options && options[name] === undefined);
  if (name) throw new TypeError(`${name} is undefined: give it a value, or leave it out if it should not apply`);
}

/**
 * Refuses each of these options if it is present but undefined or null.
 * @param {Record<string, any>} options
 * @param {string[]} names
 */
export function requireValues(options, names) {
  requireDefined(options, names);
  const name = names.find((name) => options[name] === null);
  if (name) throw new TypeError(`${name} is null: give it a value, or leave it out if it should not apply`);
}

/**
 * Refuses an option that the node would never see.
 * @param {object} rest The options that are left after taking out the known ones.
 */
export function refuseUnknown(rest) {
  const [name] = Object.keys(rest);
  if (name !== undefined) throw new TypeError(`${name} is not an option of this method: check its spelling`);
}

/**
 * Refuses a limit of 0, which a node would take for no limit.
 * @param {number} [limit]
 */
export function checkLimit(limit) {
  if (!((limit ?? Infinity) > 0)) throw new TypeError(`a limit or page size must be positive, not ${limit}`);
}

/** @param {object} options */
export function snakeCase(options) {
  return Object.fromEntries(definedEntries(options).map(([name, value]) =>
    [name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`), value]));
}

/**
 * Leaves out the options that are null, which would otherwise be sent as the text "null".
 * @param {object} options
 */
export function withoutNull(options) {
  return Object.fromEntries(definedEntries(options).filter(([, value]) => value !== null));
}
