// The connection to the node that served the page, and the login.
//
// The login is never a cookie, so no other site can make the browser send it. An access token is kept
// for the life of the tab. A password is kept only in memory. Logging out ends the logins of all tabs.

import { Client, KvnodeError, UnconfirmedSaveError } from "../clients/javascript/src/index.js";
import { startsWith, toBase64 } from "./bytes.js";

/** @import { Params, RequestOptions } from "../clients/javascript/src/index.js" */

export { KvnodeError, UnconfirmedSaveError };

/** The node's URL, including the path prefix of any proxy. */
export const address = new URL("../..", import.meta.url).href.slice(0, -1);

const TOKEN_ITEM = `kvnode token ${address}`;
/** It changes with each logout. A token is stored with its value, so a tab that is restored later has missed none. */
const LOGOUT_ITEM = `kvnode logout ${address}`;
const MAX_ATTEMPTS = 5;
const ROLES = [undefined, "read", "write", "admin"];

/** Dispatches "ended" when a login is needed. */
export const session = new EventTarget();

/** @type {string | undefined} The header of the current login. */
let authorization = storedAuthorization();

/** It always uses the current login, so a dialog that outlasts one can continue with the next. */
export const client = new Client([address], { retryTimeout: 0, fetch: fetchWithLogin });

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

/** @type {typeof fetch} */
async function fetchWithLogin(url, init) {
  const [headers, used] = [new Headers(init?.headers), authorization];
  if (used) headers.set("Authorization", used);
  const response = await fetchWithinRate(url, { ...init, headers });
  if (response.status === 401 && used === authorization) endLogin();
  return response;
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

/**
 * Returns the name of the user.
 * @param {Login} login
 * @returns {Promise<string | undefined>}
 */
export async function logIn(login) {
  const { name } = await (await connect(address, login).request("GET", "/v1/user")).json();
  authorization = login.token ? `Bearer ${login.token}` : `Basic ${toBase64(`${login.user}:${login.password}`)}`;
  if (login.token) sessionStorage.setItem(TOKEN_ITEM, `${lastLogout()} ${login.token}`);
  return name;
}

export function logOut() {
  localStorage.setItem(LOGOUT_ITEM, String(Math.random()));
  endLogin();
}

export function followOtherTabs() {
  addEventListener("storage", ({ key }) => key === LOGOUT_ITEM && endLogin());
}

function endLogin() {
  sessionStorage.removeItem(TOKEN_ITEM);
  authorization = undefined;
  session.dispatchEvent(new Event("ended"));
}

function lastLogout() {
  return localStorage.getItem(LOGOUT_ITEM) ?? "never";
}

function storedAuthorization() {
  const [logout, token] = sessionStorage.getItem(TOKEN_ITEM)?.split(" ") ?? [];
  return token && logout === lastLogout() ? `Bearer ${token}` : undefined;
}

/**
 * Sends a request, and returns the JSON of its response.
 * @param {string} method
 * @param {string[]} path The segments after /v1.
 * @param {RequestOptions} [options]
 */
export async function send(method, path, options) {
  return (await client.request(method, apiPath(path), options)).json();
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
 * @param {Data} [key] A key or a prefix. Without it, the role must apply to the whole table.
 */
export function may(user, role, key = "") {
  if (ROLES.indexOf(user.role) >= ROLES.indexOf(role)) return true;
  const prefixes = { read: user.read_prefixes, write: user.write_prefixes, admin: [] }[role];
  return prefixes?.some((prefix) => startsWith(key, prefix)) ?? false;
}

/**
 * @param {unknown} error
 * @param {...string} codes
 * @returns {error is KvnodeError}
 */
export function hasCode(error, ...codes) {
  return error instanceof KvnodeError && codes.includes(error.code);
}
