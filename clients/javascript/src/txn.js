// Transactions on strong tables.

import { definedEntries, toBase64, toInteger, valueBytes } from "./encoding.js";
import { decodePage } from "./entry.js";
import { newIdempotencyKey } from "./idempotency.js";
import { queryFields, requireValues, snakeCase, VALUE_ONCE, withoutNull, writeRequest } from "./options.js";
import { ttlText } from "./time.js";

/** @import { Reply } from "./reply.js" */
/** @import { Transport } from "./transport.js" */
/** @import { RequestOptions, Txn, TxnOptions, TxnResult } from "./types.js" */

/**
 * @param {Transport} transport
 * @param {Txn} txn
 * @param {TxnOptions} options
 */
export async function runTxn(transport, txn, options) {
  const idempotencyKey = options.idempotencyKey ?? (isReadOnly(txn) ? undefined : newIdempotencyKey());
  const request = { ...txnRequest(txn, { ...options, idempotencyKey }), isIdempotent: () => true };
  return txnResult(await transport.request("POST", "/v1/txn", request));
}

/**
 * @param {Txn} txn
 * @param {TxnOptions} options
 * @returns {RequestOptions}
 */
export function txnRequest(txn, options) {
  requireValues(txn, ["if"]);
  const json = Object.fromEntries(definedEntries(txn).map(([name, items]) =>
    [name, items.map(name === "if" ? encodeCondition : encodeStep)]));
  const request = writeRequest(options);
  return { ...request, headers: { ...request.headers, ...VALUE_ONCE }, json, readOnly: isReadOnly(txn) };
}

/**
 * @param {Reply} reply
 * @returns {Promise<TxnResult>}
 */
export async function txnResult(reply) {
  const result = await reply.json();
  return {
    succeeded: result.succeeded,
    version: BigInt(result.version),
    entries: decodePage(result).entries,
    pages: (result.pages ?? []).map(decodePage),
  };
}

/** @param {Txn} txn */
function isReadOnly(txn) {
  return [...txn.then ?? [], ...txn.else ?? []].every(({ op }) => op === "get" || op === "scan");
}

/** @param {object} condition */
function encodeCondition(condition) {
  requireValues(condition, Object.keys(condition));
  return encodeFields(snakeCase(condition));
}

/**
 * A field that the step does not use may be undefined, so that one function can build all kinds of step.
 * @param {Record<string, any>} step
 */
function encodeStep(step) {
  requireValues(step, [step.op === "scan" ? "query" : "key"]);
  if (step.op === "put" || step.op === "remove") requireValues(step, ["value"]);
  if (step.op === "incr" && step.by === null) requireValues(step, ["by"]);
  return encodeFields(snakeCase(withoutNull(step)));
}

/**
 * Encodes the fields of a condition, a step or a query.
 * @param {Record<string, any>} fields
 * @returns {object}
 */
function encodeFields(fields) {
  const binary = ["key", "prefix", ...fields.index ? [] : ["from", "to"]];
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => {
    if (binary.includes(name)) return [`${name}_base64`, toBase64(value)];
    if (name === "value") return ["value_base64", toBase64(valueBytes(value))];
    if (["by", "min", "max"].includes(name)) return [name, toInteger(value)];
    if (name === "query") return [name, encodeFields(queryFields(value))];
    return [name, name === "ttl" ? ttlText(value) : value];
  }));
}
