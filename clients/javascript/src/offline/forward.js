// The requests that a store cannot answer from its copy. Any tab sends them itself, and none is queued or repeated.

import { pathSegment, toBytes, toText } from "../encoding.js";
import { KvnodeError, OutcomeUnknownError, UnavailableError } from "../errors.js";
import { closedError } from "./database.js";
import { Remote, UnsentError } from "./remote.js";

/** @import { Send } from "../history.js" */
/** @import { DeviceStore } from "./store.js" */
/** @import { OpenOptions } from "./types.js" */

/**
 * @param {DeviceStore} store
 * @param {OpenOptions} options
 * @param {string} table
 * @returns {Send}
 */
export function forwarderOf(store, options, table) {
  const remote = new Remote(options, async ({ name }) => {
    const { user: owner = name } = store.database.meta;
    if (owner === name) return;
    throw new KvnodeError("other_user", `the stored data belongs to ${owner}, and the token does not: log in again`);
  });
  return async (method, route, { query, json, signal = new AbortController().signal }) => {
    const { closed, connected, error: cause } = store.status(), isWrite = method !== "GET";
    if (closed) throw closedError();
    if (isWrite && !connected && cause) {
      throw new UnavailableError("unreachable", "nothing was sent, because the store is not connected", { cause });
    }
    const path = `/v1/tables/${pathSegment(table, "a table's name")}${route}`;
    const content = json && { body: toBytes(JSON.stringify(json)), headers: { "Content-Type": "application/json" } };
    const body = await remote.call(path, { method, query, ...content }, signal).catch((error) => {
      signal.throwIfAborted();
      const isUnanswered = error.code === "unreachable" && !(error instanceof UnsentError);
      if (!isWrite || !isUnanswered) throw error;
      throw new OutcomeUnknownError("outcome_unknown", "no node has answered: repeat the call", { cause: error });
    });
    return JSON.parse(toText(body));
  };
}
