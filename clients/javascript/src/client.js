import { Conflict, encodeResolution } from "./conflict.js";
import { pathSegment } from "./encoding.js";
import { decodeWritten } from "./entry.js";
import { newIdempotencyKey } from "./idempotency.js";
import { makeOpaque } from "./opaque.js";
import { checkLimit, refuseUnknown, requireValues, snakeCase, withoutNull } from "./options.js";
import { decodeReport, dismissalsOf, OVERLAPS_PATH } from "./overlaps.js";
import { Spaces } from "./spaces.js";
import { Table } from "./table.js";
import { Transport } from "./transport.js";
import { runTxn } from "./txn.js";

/** @import { OverlapReport } from "./overlaps.js" */
/** @import { Abortable, ClientOptions, ConflictFilter, PluginInfo, PluginLimits, RequestOptions } from "./types.js" */
/** @import { ErasedUser, Identity, Resolution, Site, TableInfo, Txn, TxnOptions } from "./types.js" */

/**
 * Client talks to a cluster, and fails over between its addresses. Only an AbortSignal limits how long
 * it waits for a live node.
 *
 * @example
 * const pets = await new Client("127.0.0.1:7070").table("pets").create({ storage: "disk" });
 * await pets.put("cat", { fur: "soft" });
 * console.log((await pets.get("cat")).json());
 */
export class Client {
  #transport;

  /** @readonly */
  spaces = new Spaces(async (method, path, options) => {
    const headers = method === "GET" ? undefined : { "Idempotency-Key": newIdempotencyKey() };
    const reply = await this.request(method, path, { ...options, headers, isIdempotent: async () => true });
    return reply.status === 204 ? undefined : reply.json();
  });

  /**
   * @param {string | string[]} [addresses] Each is host:port or a URL. A string may list several, with commas.
   * @param {ClientOptions} [options]
   */
  constructor(addresses = "127.0.0.1:7070", options = {}) {
    this.#transport = new Transport(typeof addresses === "string" ? addresses.split(",") : addresses, options);
  }

  /** The URL of the node in use. */
  get address() {
    return this.#transport.current.address;
  }

  /**
   * Returns a handle for a table, without contacting a node.
   * @param {string} name
   */
  table(name) {
    return new Table(this.#transport, name);
  }

  /**
   * Describes all tables, as in the HTTP API.
   * @param {Abortable} [options]
   * @returns {Promise<TableInfo[]>}
   */
  async tables({ signal } = {}) {
    return (await this.#send("GET", "/v1/tables", { signal })).tables;
  }

  /**
   * Returns the user as whom a node accepts the client, and that user's rights.
   * @param {Abortable} [options]
   * @returns {Promise<Identity>}
   */
  async whoami({ signal } = {}) {
    const { name, end_user: endUser = false, expires, grants, held = [] } = await this.#send("GET", "/v1/whoami", { signal });
    return { name, endUser, expires: expires ? new Date(expires) : undefined, grants: grants ?? [], held };
  }

  /**
   * Ends an end user's memberships, and permanently erases their private keys and the spaces that have no other
   * member. It fails with `last_owner` if a space first needs another owner.
   * @param {string} user Such as "app:anna", or "me".
   * @param {Abortable} [options]
   * @returns {Promise<ErasedUser>}
   */
  async eraseUser(user, { signal, ...rest } = {}) {
    refuseUnknown(rest);
    const path = `/v1/users/${pathSegment(user, "a user")}/erase`;
    return this.#send("POST", path, { isIdempotent: async () => true, signal });
  }

  /**
   * Describes the cluster's sites, and whether each is safe to lose.
   * @param {Abortable} [options]
   * @returns {Promise<Site[]>}
   */
  async sites({ signal } = {}) {
    return (await this.#send("GET", "/v1/cluster/sites", { signal })).sites;
  }

  /**
   * Runs a transaction on strong tables. It is retried under one idempotency key, which is random
   * unless given, so it is applied at most once.
   * @param {Txn} txn
   * @param {TxnOptions} [options]
   */
  txn(txn, options = {}) {
    return runTxn(this.#transport, txn, options);
  }

  /**
   * Lists the journal of conflicts of the node in use, newest first. It keeps only the latest ones; see also
   * Table.scanConflicts.
   * @param {ConflictFilter & Abortable} [options]
   * @returns {Promise<Conflict[]>}
   */
  async conflicts(options = {}) {
    const { table, key, open, overlaps, brief, before, limit, signal, ...rest } = options;
    refuseUnknown(rest);
    requireValues(options, ["table", "key"]);
    checkLimit(limit);
    const query = withoutNull({ table, key, open, overlaps, brief, before, limit });
    const { conflicts } = await this.#send("GET", "/v1/conflicts", { query, signal });
    return conflicts.map((/** @type {object} */ json) => new Conflict(json));
  }

  /**
   * Lists the overlaps of the user's own edits that are not dismissed, oldest first. An administrator can name a `user`.
   * @param {{user?: string} & Abortable} [options]
   * @returns {Promise<OverlapReport[]>}
   */
  async overlaps({ user, signal, ...rest } = {}) {
    refuseUnknown(rest);
    const { overlaps } = await this.#send("GET", OVERLAPS_PATH, { query: withoutNull({ user }), signal });
    return overlaps.map(decodeReport);
  }

  /**
   * Removes reports from the list of `overlaps`, on all of the user's devices.
   * @param {OverlapReport[]} reports
   * @param {{user?: string} & Abortable} [options]
   */
  async dismiss(reports, { user, signal, ...rest } = {}) {
    refuseUnknown(rest);
    const request = { query: withoutNull({ user }), json: dismissalsOf(reports), signal };
    await this.request("POST", `${OVERLAPS_PATH}/dismiss`, request);
  }

  /**
   * Reads one conflict with all its versions.
   * @param {string} id
   * @param {Abortable} [options]
   */
  async conflict(id, { signal, ...rest } = {}) {
    refuseUnknown(rest);
    return new Conflict(await this.#send("GET", `/v1/conflicts/${pathSegment(id, "a conflict's ID")}`, { signal }));
  }

  /**
   * Ends a conflict with a write that replaces exactly its siblings. Throws ConflictError, and writes nothing, if
   * the key has changed since.
   * @example await client.resolve(entry.conflict, { value: { pears: 2 } })
   * @param {string} id
   * @param {Resolution} resolution
   * @param {Abortable} [options]
   */
  async resolve(id, resolution, { signal, ...rest } = {}) {
    refuseUnknown(rest);
    const path = `/v1/conflicts/${pathSegment(id, "a conflict's ID")}/resolve`;
    return decodeWritten(await this.#send("POST", path, { json: encodeResolution(resolution), signal }));
  }

  /**
   * Installs a WebAssembly module on all nodes. Table.setHandler makes it a table's handler.
   * @param {string} name
   * @param {Uint8Array | ArrayBuffer | Blob} module It may be compressed with gzip.
   * @param {PluginLimits & Abortable} [options]
   * @returns {Promise<PluginInfo>}
   */
  async installPlugin(name, module, options = {}) {
    const { memoryBytes, memoryPerByte, fuel, fuelPerByte, outputBytes, reset, signal, ...rest } = options;
    refuseUnknown(rest);
    const body = module instanceof ArrayBuffer ? new Uint8Array(module) : module;
    if (!(body instanceof Uint8Array || body instanceof Blob)) throw new TypeError("a module is bytes: read its file first");
    const query = snakeCase(withoutNull({ memoryBytes, memoryPerByte, fuel, fuelPerByte, outputBytes, reset }));
    const headers = { "Content-Type": "application/octet-stream" };
    return this.#send("PUT", `/v1/plugins/${pathSegment(name, "a plugin's name")}`, { query, headers, body, signal });
  }

  /**
   * Describes the installed plugins.
   * @param {Abortable} [options]
   * @returns {Promise<PluginInfo[]>}
   */
  async plugins({ signal, ...rest } = {}) {
    refuseUnknown(rest);
    return (await this.#send("GET", "/v1/plugins", { signal })).plugins;
  }

  /**
   * Removes a module from all nodes, unless a table uses it.
   * @param {string} name The plugin's name, NAME@NUMBER, or a SHA-256.
   * @param {Abortable} [options]
   */
  async removePlugin(name, { signal, ...rest } = {}) {
    refuseUnknown(rest);
    await this.request("DELETE", `/v1/plugins/${pathSegment(name, "a plugin's name")}`, { signal });
  }

  /**
   * Sends any request of the HTTP API, with the client's login, failover and errors.
   * @example await (await client.request("GET", "/v1/cluster/members")).json()
   * @param {string} method
   * @param {string} path Percent-encoded, and without a query.
   * @param {RequestOptions} [options]
   */
  request(method, path, options = {}) {
    return this.#transport.request(method, path, options);
  }

  /**
   * @param {string} method
   * @param {string} path
   * @param {RequestOptions} options
   */
  async #send(method, path, options) {
    return (await this.request(method, path, options)).json();
  }

  static {
    makeOpaque(this);
  }
}
