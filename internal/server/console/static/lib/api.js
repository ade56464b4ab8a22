// The connection to the node that served the page, and the login.
//
// The login is never a cookie, so no other site can make the browser send it. An access token is kept
// for the life of the tab. A password is kept only in memory.

import { Client, KvnodeError, UnconfirmedSaveError } from "../clients/javascript/src/index.js";

/** @import { Params, RequestOptions } from "../clients/javascript/src/index.js" */

export { KvnodeError, UnconfirmedSaveError };

/** The node's URL, including the path prefix of any proxy. */
export const address = new URL("../..", import.meta.url).href.slice(0, -1);

const TOKEN_ITEM = `kvnode token ${address}`;
const MAX_ATTEMPTS = 5;
const ROLES = [undefined, "read", "write", "admin"];

/** Dispatches "ended" when a login is needed. */
export const session = new EventTarget();

export let client = connect(address, { token: sessionStorage.getItem(TOKEN_ITEM) ?? undefined });

/** Whether the page comes from a device; see detectDevice. */
export let isDevice = false;

/**
 * Returns a client that does not retry an outage, because the page shows it and retries by itself.
 * @param {string} url
 * @param {Login} [login]
 */
export function connect(url, login) {
  return new Client([url], { ...login, retryTimeout: 0, fetch: fetchWithinRate });
}

/**
 * Repeats a request that exceeded the user's rate, which a view's own requests can do. The pause is random,
 * so that the same request does not lose every time.
 * @type {typeof fetch}
 */
async function fetchWithinRate(url, init) {
  for (let attempt = 1; ; attempt++) {
    const response = await fetchWithoutDialog(url, init);
    if (response.status !== 429 || attempt === MAX_ATTEMPTS) return response;
    await response.body?.cancel();
    await new Promise((resolve) => setTimeout(resolve, 500 + 1000 * Math.random()));
  }
}

/** @type {typeof fetch} */
function fetchWithoutDialog(url, init) {
  const headers = new Headers(init?.headers);
  headers.set("X-Requested-With", "kvnode console"); // or a 401 would open the browser's login dialog
  return fetch(url, { ...init, headers });
}

/** @param {Login} login */
export async function logIn(login) {
  const candidate = connect(address, login);
  await candidate.request("GET", "/v1/user");
  client = candidate;
  if (login.token) sessionStorage.setItem(TOKEN_ITEM, login.token);
}

export function logOut() {
  sessionStorage.removeItem(TOKEN_ITEM);
  client = connect(address);
}

/**
 * Sends a request, and returns the JSON of its response.
 * @param {string} method
 * @param {string[]} path The segments after /v1.
 * @param {RequestOptions} [options]
 */
export async function send(method, path, options) {
  try {
    return await (await client.request(method, apiPath(path), options)).json();
  } catch (error) {
    if (hasCode(error, "unauthenticated")) session.dispatchEvent(new Event("ended"));
    throw error;
  }
}

/** @param {string[]} segments They may come from a link, so none may lead to another route. */
export function apiPath(segments) {
  if (segments.some((segment) => /^\.{0,2}$/.test(segment))) throw new Error("that is not a valid name");
  return `/v1/${segments.map(encodeURIComponent).join("/")}`;
}

/**
 * @param {AbortSignal} signal
 * @param {string[]} path
 * @param {Params} [query]
 */
export function get(signal, path, query) {
  return send("GET", path, { query, signal });
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<TableInfo[]>}
 */
export async function listTables(signal) {
  return (await get(signal, ["tables"])).tables;
}

/**
 * Returns the node's status. A read replica has no conflicts of its own, so it gets its core's counts.
 * @param {AbortSignal} signal
 * @returns {Promise<Status>}
 */
export async function getStatus(signal) {
  const status = await get(signal, ["cluster", "status"]);
  if (!status.read_replica?.core || isDevice) return status; // polling would occupy a device's slow link
  const tables = await listTables(signal).catch(() => []); // the replica is up even if its core is not
  const sum = (/** @type {"conflicts" | "undecided"} */ name) => tables.reduce((n, table) => n + (table[name] ?? 0), 0);
  return { ...status, conflicts: sum("conflicts"), undecided: sum("undecided") };
}

/** @param {AbortSignal} signal */
export async function detectDevice(signal) {
  const status = await get(signal, ["cluster", "status"]).catch(() => undefined); // the views report the error
  isDevice = Boolean(status?.read_replica?.pending);
}

/**
 * @param {AbortSignal} signal
 * @param {string} [table] The table to which the role applies; by default all.
 * @returns {Promise<User>}
 */
export function currentUser(signal, table) {
  return get(signal, ["user"], { table });
}

/**
 * Decides only what the page offers. The node checks every request.
 * @param {User} user
 * @param {Role} role
 */
export function may(user, role) {
  return ROLES.indexOf(user.role) >= ROLES.indexOf(role);
}

/**
 * @param {unknown} error
 * @param {...string} codes
 * @returns {error is KvnodeError}
 */
export function hasCode(error, ...codes) {
  return error instanceof KvnodeError && codes.includes(error.code);
}
