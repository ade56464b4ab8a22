import { MAX_BATCH, MAX_WRITE_BYTES, partialWrite, sendInParts } from "./batches.js";
import { editedBytes } from "./digits.js";
import { bytesField, dataField, isData, pathSegment, toBase64, toBytes, toInteger, valueBytes } from "./encoding.js";
import { decodePage, decodeWritten, Entry, entryOfRead, isUnresolved, requireValue, unresolvedError } from "./entry.js";
import { ConflictError, KvnodeError, LockLostError, NotFoundError, UnavailableError } from "./errors.js";
import { FeedEdit, TableHistory } from "./history.js";
import { encodeIdempotencyKey, newIdempotencyKey } from "./idempotency.js";
import { acquire } from "./lock-acquire.js";
import { LockKey } from "./lock-key.js";
import { makeOpaque } from "./opaque.js";
import { checkLimit, readRequest, refuseUnknown, requireDefined, requireValues, settingsBody, withoutNull, writeRequest } from "./options.js";
import { MIN_PATCHED_BYTES, PatchError } from "./patch.js";
import { expandPatches, offer, PREFER_PATCHES, WatchedValues } from "./remembered.js";
import { entryOfBase, save } from "./save.js";
import { download, upload } from "./streams.js";
import { backoff, sleep } from "./wait.js";
import { prefixGlob, Watch } from "./watch.js";

/** @import { Transport } from "./transport.js" */
/** @import { Reply } from "./reply.js" */
/** @import { Lock } from "./lock.js" */
/** @import { Abortable, AlterOptions, Data, Handler, HandlerOptions, Index, IndexOptions, Job } from "./types.js" */
/** @import { LockOptions, ModifyOptions, OpenConflict, Query, ReadOptions, RequestOptions, Settled } from "./types.js" */
/** @import { SaveOptions, StoredEntry, TableInfo, TableOptions, TTL, Value, WatchOptions, WriteOptions } from "./types.js" */

const READ_AGAIN_CODES = ["conflict", "stale_context", "erased"];
/** How long modify waits for a handler that cannot run yet. */
const HANDLER_WAIT_MS = 5000;

/** Table reads and writes one table of any kind. Get one from Client.table. */
export class Table extends TableHistory {
  #transport;
  #path;

  /**
   * @param {Transport} transport
   * @param {string} name
   */
  constructor(transport, name) {
    super((method, route, request) => this.#send(method, route, request));
    this.name = name;
    this.#transport = transport;
    this.#path = `/v1/tables/${pathSegment(name, "a table name")}`;
  }

  /**
   * Creates the table and returns it. An equal table that exists already is not an error, and with `ifNotExists`
   * neither is any other.
   * @example await client.table("carts").create({ documents: true, ifNotExists: true })
   * @param {TableOptions & Abortable} [options]
   */
  async create({ signal, ...options } = {}) {
    warnOfSchema(await this.#send("PUT", "", { json: settingsBody(options), signal }));
    return this;
  }

  /**
   * Changes the given options, and describes the table.
   * @param {AlterOptions & Abortable} options
   * @returns {Promise<TableInfo>}
   */
  async alter({ signal, ...options }) {
    return warnOfSchema(await this.#send("PATCH", "", { json: settingsBody(options), signal }));
  }

  /**
   * Returns the table's options and sizes, as in the HTTP API.
   * @param {Abortable} [options]
   * @returns {Promise<TableInfo>}
   */
  async info({ signal } = {}) {
    return this.#send("GET", "", { signal });
  }

  /** @param {Abortable} [options] */
  async drop({ signal } = {}) {
    await this.#transport.request("DELETE", this.#path, { signal });
  }

  /**
   * Makes an installed or built-in plugin the table's handler.
   * @param {string} plugin The plugin's name, NAME@NUMBER, or a SHA-256.
   * @param {HandlerOptions & Abortable} [options]
   * @returns {Promise<Handler>}
   */
  async setHandler(plugin, { merge, handlerConfig, signal, ...rest } = {}) {
    refuseUnknown(rest);
    return this.#send("PUT", "/handler", { json: settingsBody({ plugin, merge, handlerConfig }), signal });
  }

  /**
   * Indexes a field of the table's JSON values, and waits until the index is built. An equal index that exists
   * already is not an error. Read it with the `index` option of `scan`, `page` and `count`.
   * @param {string} field The names of JSON members with dots between them, such as "address.city".
   * @param {IndexOptions & Abortable} [options]
   * @returns {Promise<Job>}
   */
  async addIndex(field, { unique, each, wait, signal, ...rest } = {}) {
    refuseUnknown(rest);
    const request = { query: { wait: wait ?? true }, json: withoutNull({ unique, each }), unqueued: true, signal };
    return this.#send("PUT", `/indexes/${pathSegment(field, "a field")}`, request);
  }

  /**
   * Describes the table's indexes, oldest first.
   * @param {Abortable} [options]
   * @returns {Promise<Index[]>}
   */
  async indexes({ signal, ...rest } = {}) {
    refuseUnknown(rest);
    return (await this.#send("GET", "/indexes", { signal })).indexes;
  }

  /**
   * @param {string} field
   * @param {Abortable} [options]
   */
  async dropIndex(field, { signal, ...rest } = {}) {
    refuseUnknown(rest);
    await this.#transport.request("DELETE", `${this.#path}/indexes/${pathSegment(field, "a field")}`, { signal });
  }

  /**
   * Reads a key with its siblings. An absent key has an entry too, whose `exists` is false.
   * @param {Data} key
   * @param {ReadOptions} [options]
   */
  async get(key, options) {
    const request = readRequest({ ...options, key: toBytes(key), siblings: true });
    try {
      return await this.#readEntry(key, request);
    } catch (error) {
      if (!(error instanceof NotFoundError) || error.code !== "not_found") throw error;
      const pending = error.headers.has("Kvnode-Pending");
      const absent = { ...dataField("key", key), absent: true, context: error.headers.get("Kvnode-Context"), pending };
      return Object.assign(entryOfRead(absent), { key });
    }
  }

  /**
   * Returns one entry for each key, in order. A long list is read in parts, which are not one snapshot.
   * @param {Data[]} keys
   * @param {ReadOptions} [options]
   */
  async getMany(keys, options) {
    const items = keys.map(toBytes);
    /** @type {Entry[][]} */
    const parts = [];
    const read = async (/** @type {number} */ start, /** @type {number} */ end) => {
      const json = { keys: encodeKeys(items.slice(start, end)) };
      const request = { ...readRequest({ ...options, siblings: true }), json };
      parts.push(decodePage(await this.#send("POST", "/entries/get", request)).entries);
    };
    const rules = { tryWhole: items.length <= MAX_BATCH, maySplit: async () => true };
    await sendInParts(items.map((key) => key.length), read, rules);
    return parts.flat();
  }

  /**
   * Yields a value of any size in chunks, and resumes after an interruption. Throws NotFoundError for an
   * absent key, and ConflictError if the value was replaced before it could be resumed.
   * @param {Data} key
   * @param {ReadOptions & {sibling?: string}} [options] `sibling` is the dot of a version in a content table.
   */
  getStream(key, options) {
    return download(this.#transport, `${this.#path}/keys`, readRequest({ ...options, key: toBytes(key) }));
  }

  /**
   * Writes a key, or adds a value to a key of a bag. A string or bytes is stored as it is, and any other value as JSON.
   * @param {Data} key
   * @param {Value} value
   * @param {WriteOptions} [options]
   */
  async put(key, value, options) {
    return decodeWritten(await this.#write("PUT", "/keys", { ...options, key: toBytes(key) }, { body: valueBytes(value) }));
  }

  /**
   * Writes pairs of key and value as one batch or, if they are too many for that, in parts.
   *
   * A list is split if no request can hold it or, without an idempotency key, if the node refuses it as too large.
   * If a later part fails, throws PartialWriteError. With `atomic`, a list is never split, and may fail as too
   * large. That is the default in a strong table without shards, where a batch is a transaction.
   * @param {Iterable<[Data, Value]>} pairs
   * @param {WriteOptions & {atomic?: boolean}} [options]
   */
  async putMany(pairs, { atomic, ...options } = {}) {
    const idempotencyKey = encodeIdempotencyKey(options.idempotencyKey);
    const entries = [...pairs].map(encodePair); // Array.from would take a plain object for an empty list
    const sizes = entries.map((entry) => decodedSize(entry.key_base64) + decodedSize(entry.value_base64));
    const write = async (/** @type {number} */ start, /** @type {number} */ end) => {
      const own = { ...options, idempotencyKey };
      if (own.idempotencyKey && end - start < entries.length) own.idempotencyKey += `/${start}`;
      try {
        await this.#write("POST", "/entries", own, { json: { entries: entries.slice(start, end) } });
      } catch (error) {
        throw start > 0 && error instanceof KvnodeError ? partialWrite(error, start, end) : error;
      }
    };
    const maySplit = async () => !(atomic ??= await this.#hasAtomicBatches(options.signal));
    const tryWhole = entries.length <= MAX_BATCH && sizes.reduce((sum, size) => sum + size, 0) <= MAX_WRITE_BYTES;
    await sendInParts(sizes, write, { tryWhole, maySplit, isKeyed: Boolean(idempotencyKey) });
  }

  /**
   * Writes a value of any size. In a browser, use a Blob or File, whose type is the default of `contentType`.
   * @param {Data} key
   * @param {Data | Blob | AsyncIterable<Data> | Iterable<Data>} source
   * @param {WriteOptions} [options]
   */
  async putStream(key, source, options) {
    const send = (/** @type {RequestOptions["body"]} */ body) =>
      this.#write("PUT", "/keys", { ...options, key: toBytes(key) }, { body });
    if (isData(source)) return decodeWritten(await send(toBytes(source)));
    return decodeWritten(await (source instanceof Blob ? send(source) : upload(source, send)));
  }

  /**
   * Deletes a key. An absent key is not an error. To take the delete back, pass the result's `entry` and the deleted
   * value to `save`. Unlike a new creation, that is never added to a copy that somebody else has edited meanwhile.
   * @param {Data} key
   * @param {WriteOptions} [options]
   */
  async delete(key, options) {
    const written = decodeWritten(await this.#write("DELETE", "/keys", { ...options, key: toBytes(key) }));
    const { context, pending } = written;
    return { ...written, entry: new Entry({ ...dataField("key", key), absent: true, context, pending }) };
  }

  /**
   * Deletes a key permanently: no node keeps its old values, and any later edit of them fails with the code "erased".
   * The key can be created again.
   * @param {Data} key
   * @param {Pick<WriteOptions, "ack" | "signal">} [options]
   */
  async erase(key, options) {
    const json = { keys: encodeKeys([toBytes(key)]) };
    return decodeWritten(await this.#write("POST", "/entries/erase", { ...options }, { json }));
  }

  /**
   * Erases all keys with a prefix, including those that are already deleted. Returns how many it has deleted.
   * @param {Data} prefix
   * @param {Pick<WriteOptions, "ack" | "signal">} [options]
   * @returns {Promise<number>}
   */
  async erasePrefix(prefix, options) {
    return (await this.#write("POST", "/entries/erase-prefix", { ...options, prefix: toBytes(prefix) })).count;
  }

  /**
   * Removes one value from a key of a bag or other strong table, and reports whether it was there.
   * @param {Data} key
   * @param {Value} value
   * @param {WriteOptions} [options]
   */
  async remove(key, value, options) {
    const result = await this.#write("POST", "/remove", { ...options, key: toBytes(key) }, { body: valueBytes(value) });
    return result.removed === true;
  }

  /**
   * Adds to the integer at a key, and returns the sum.
   * @param {Data} key
   * @param {number | bigint} [by]
   * @param {WriteOptions} [options]
   */
  async incr(key, by = 1, options = {}) {
    return BigInt((await this.#write("POST", "/incr", { ...options, key: toBytes(key), by: toInteger(by) })).number);
  }

  /**
   * Sets a key's time to live, or the Date at which it expires.
   * @param {Data} key
   * @param {TTL} ttl
   * @param {WriteOptions} [options]
   */
  async expire(key, ttl, options) {
    return decodeWritten(await this.#write("POST", "/expire", { ...options, key: toBytes(key), ttl }));
  }

  /**
   * Removes a key's time to live.
   * @param {Data} key
   * @param {WriteOptions} [options]
   */
  async persist(key, options) {
    return decodeWritten(await this.#write("POST", "/persist", { ...options, key: toBytes(key) }));
  }

  /**
   * Writes a value as an edit of the entry `seen`, however old that is. It is for a person's edit, such as a form
   * that was open for an hour. It never reads again. The table must be three-way.
   *
   * If this client saves the same value from the same entry again within ten minutes, as on a double click, that counts
   * once. Each read gives another entry, so read once for each person.
   *
   * `seen` comes from a read, even of an absent key, or from an earlier save. It may have been stored as JSON. If it
   * comes back from a browser, check its key. Of an unresolved key, only the sibling that `seen` shows is replaced.
   * The key keeps its expiry time unless `ttl` is given. Without that, an unchanged value writes nothing.
   *
   * Returns an entry with the caller's own value, to pass to the editor's next save. Its `overlaps` and `conflict`
   * describe the merge with other edits, as far as the node knows them.
   *
   * Throws UnconfirmedSaveError if the edit may count, even after an abort. To repeat the save, pass the same entry
   * and value with the error's `idempotencyKey`. Throws StaleContextError if no node that was tried has the version
   * that was read, as on the other side of a network split.
   * @example seen = await plans.save(seen, { ...seen.json(), title: input.value })
   * @param {Entry | StoredEntry} seen
   * @param {Value} value
   * @param {SaveOptions} [options]
   * @returns {Promise<Entry>}
   */
  async save(seen, value, options = {}) {
    /** @type {(key: Data, signal?: AbortSignal) => Promise<boolean>} */
    const isAbsent = (key, signal) => this.get(key, { signal }).then(({ exists }) => !exists, () => false);
    const saved = await save(this.#transport, { path: `${this.#path}/keys`, isAbsent }, seen, value, options);
    this.#transport.remembered.put(this.name, saved.key, saved.context, saved.value);
    return saved;
  }

  /**
   * Merges the change from `base` to `value` into a key, as when the office accepts an edit that was refused at a
   * device. It is a `save` that names no version, with the same options and errors. A null `base` makes it a creation.
   *
   * Each call counts, unless it repeats the `idempotencyKey` of a recent one.
   * @param {Data} key
   * @param {Value | null} base
   * @param {Value} value
   * @param {SaveOptions} [options]
   * @returns {Promise<Entry>}
   */
  async apply(key, base, value, options = {}) {
    return this.save(entryOfBase(key, base), value, options);
  }

  /**
   * Reads a key, writes the result of `change` as an edit of what was read, and returns that result.
   *
   * The table's handler merges concurrent edits, so this works on both sides of a network split. Null deletes
   * the key. If the write is refused, `change` runs again on a new read, up to `attempts` times in all. The key
   * keeps its expiry time unless `ttl` is given. For what a person has edited, use `save`.
   *
   * Throws ConflictError for a key that the handler has not resolved. After OutcomeUnknownError or an abort, the
   * edit may have been applied, so calling this again could apply it twice.
   * @template {Value | null} T
   * @param {Data} key
   * @param {(entry: Entry) => T | Promise<T>} change
   * @param {ModifyOptions} [options]
   * @returns {Promise<T>}
   */
  async modify(key, change, { attempts = 50, ...options } = {}) {
    for (let attempt = 1; ; attempt++) {
      const entry = await this.#getToChange(key, HANDLER_WAIT_MS, options.signal);
      if (isUnresolved(entry)) throw unresolvedError(entry);
      const base = entry.value?.slice() ?? null; // change may alter the bytes in place
      const value = await change(entry);
      const { method, write, body } = replacement(entry, value, { ...options, context: entry.context });
      try {
        const own = body && body === value ? new Uint8Array(body) : body; // a patch and the whole must have the same bytes
        const reply = await this.#transport.sendEdit(method, `${this.#path}/keys`, { ...writeRequest(write), body: own }, base);
        await this.#rememberWritten(key, own, reply);
        return value;
      } catch (error) {
        if (!needsNewRead(error) || attempt >= attempts) throw error;
      }
      await sleep(backoff(attempt), options.signal);
    }
  }

  /**
   * Replaces a key and all its siblings with the result of `change`, and returns that result. Null
   * deletes the key. If the key changes meanwhile, `change` runs again, up to `attempts` times in all.
   * The key keeps its expiry time unless `ttl` is given.
   *
   * In a three-way or json-merge table, throws ConflictError for a key that the handler has not resolved,
   * because its value is only one of the siblings. Set `allowUnresolved` if `change` merges them itself.
   * @template {Value | null} T
   * @param {Data} key
   * @param {(entry: Entry) => T | Promise<T>} change
   * @param {ModifyOptions & {allowUnresolved?: boolean}} [options]
   * @returns {Promise<T>}
   */
  async update(key, change, { attempts = 50, allowUnresolved = false, ...options } = {}) {
    for (let attempt = 1; ; attempt++) {
      const entry = await this.#getToChange(key, 0, options.signal);
      if (isUnresolved(entry) && !allowUnresolved && await this.#mergesEdits(options.signal)) {
        throw unresolvedError(entry);
      }
      const value = await change(entry);
      const { method, write, body } = replacement(entry, value, { ...options, ifUnchanged: entry.context });
      try {
        await this.#write(method, "/keys", write, { body });
        return value;
      } catch (error) {
        if (!needsNewRead(error) || attempt >= attempts) throw error;
      }
      await sleep(backoff(attempt), options.signal);
    }
  }

  /**
   * Reads one page in key order, of 100 entries by default.
   * @param {Query & ReadOptions} [options]
   */
  async page({ limit, ...options } = {}) {
    return decodePage(await this.#send("GET", "/scan", readRequest({ ...options, limit: limit ?? 100 })));
  }

  /**
   * Yields entries in key order, holding one page at a time. The pages are not one snapshot.
   * @param {Query & ReadOptions & {pageSize?: number}} [options]
   * @returns {AsyncGenerator<Entry, void>}
   */
  async *scan({ pageSize = 1000, limit, after, ...options } = {}) {
    if (limit === 0) return;
    let left = limit ?? Infinity;
    do {
      const page = await this.page({ ...options, after, limit: Math.min(pageSize, left) });
      left -= page.entries.length;
      after = page.next;
      yield* page.entries;
    } while (after && left > 0);
  }

  /**
   * @param {Query & ReadOptions} [options]
   * @returns {Promise<number>}
   */
  async count(options = {}) {
    if (options.limit === 0) return 0;
    return (await this.#send("GET", "/count", readRequest(options))).count;
  }

  /**
   * Subscribes to changes. Every write that starts after the promise resolves is seen. `since` is a
   * resume token, "now" (the default), or "start" to get all entries first.
   * @param {WatchOptions} [options]
   */
  async watch(options = {}) {
    requireValues(options, ["prefix"]);
    const { prefix, ...query } = options;
    if (prefix !== undefined) {
      if (isData(query.key)) throw new TypeError("give prefix or key, not both");
      query.key = prefixGlob(prefix);
    }
    // If the glob is one key, that may have just been read.
    const values = new WatchedValues(isData(query.key) ? this.#transport.remembered.get(this.name, query.key) : undefined);
    return Watch.open(this.#transport, `${this.#path}/watch`, query, values);
  }

  /**
   * Returns the next edits of a table with a history. Each is delivered at least once, in no promised order, and is
   * identified by its key and ID. It may have lost a merge, so read its key before acting on it.
   *
   * `after` is `next` of the previous page, from any node: save that after acting on the page. Without it the feed
   * starts at the oldest edit, and "now" skips to the end. `wait` is how long to wait for an edit, in seconds or as a
   * duration of up to "2m". `more` says that the node has further edits already. `gap` says that edits may have been
   * missed, so go through the table's keys.
   * @example const { edits, next, gap } = await orders.edits({ after: cursor, wait: "30s" })
   * @param {Abortable & {after?: string, wait?: number | string, limit?: number}} [options]
   * @returns {Promise<{edits: FeedEdit[], next: string, more: boolean, gap: boolean}>}
   */
  async edits({ after, wait, limit, signal, ...rest } = {}) {
    refuseUnknown(rest);
    checkLimit(limit);
    const query = withoutNull({ after, wait, limit });
    const page = await this.#send("GET", "/edits", { query, unqueued: Boolean(wait), signal });
    return { ...page, edits: page.edits.map((/** @type {object} */ json) => new FeedEdit(json)) };
  }

  /**
   * Runs a plugin's command, and returns its reply.
   * @param {string} plugin
   * @param {Data[]} keys
   * @param {Value} [arg]
   * @param {Pick<WriteOptions, "ack" | "idempotencyKey" | "signal"> & {ifExists?: true}} [options]
   */
  async call(plugin, keys, arg = "", options = {}) {
    requireDefined(options, ["ifExists"]);
    const { ifExists, ...write } = options;
    const json = { plugin, keys: encodeKeys(keys), arg_base64: toBase64(valueBytes(arg)), if_exists: ifExists };
    return bytesField(await this.#write("POST", "/call", write, { json }), "reply") ?? new Uint8Array();
  }

  /**
   * Runs a plugin's query, and returns its reply.
   * @param {string} plugin
   * @param {Data[]} keys
   * @param {Value} [arg]
   * @param {ReadOptions} [options]
   */
  async query(plugin, keys, arg = "", options = {}) {
    const json = { plugin, keys: encodeKeys(keys), arg_base64: toBase64(valueBytes(arg)) };
    const result = await this.#send("POST", "/query", { ...readRequest(options), headers: {}, json });
    return bytesField(result, "reply") ?? new Uint8Array();
  }

  /**
   * Yields the table's open conflicts, including those that the journal has evicted. Client.conflict reads their versions.
   * @param {{pageSize?: number} & Abortable} [options]
   * @returns {AsyncGenerator<OpenConflict, void>}
   */
  async *scanConflicts({ pageSize, signal, ...rest } = {}) {
    refuseUnknown(rest);
    checkLimit(pageSize);
    let after;
    do {
      const page = await this.#send("GET", "/conflicts", { query: withoutNull({ after, limit: pageSize }), signal });
      for (const json of page.conflicts) {
        yield { id: json.id, key: json.key ?? bytesField(json, "key"), state: json.state, time: json.time };
      }
      after = page.next;
    } while (after);
  }

  /**
   * Ends the conflicts of these keys by writing the values that readers already see. Keys that the handler has not
   * resolved are left unchanged, and counted.
   * @param {Data[]} keys
   * @param {Abortable} [options]
   * @returns {Promise<Settled>}
   */
  async settle(keys, { signal, ...rest } = {}) {
    refuseUnknown(rest);
    return this.#send("POST", "/settle", { json: { keys: encodeKeys(keys) }, signal });
  }

  /**
   * Settles all conflicts of the table; see `settle`.
   * @param {Abortable} [options]
   * @returns {Promise<Settled>}
   */
  async settleAll({ signal, ...rest } = {}) {
    refuseUnknown(rest);
    return this.#send("POST", "/settle", { json: { all: true }, signal });
  }

  /**
   * Acquires a lock on a key of a strong table, and renews it until it is released or lost. It excludes the locks
   * of Go, Python and `kvnode lock`. Locks are not reentrant, and waiters are not served in order.
   *
   * Throws LockHeldError if the lock is still held after `wait`. To elect a leader, let all candidates wait for one lock.
   * @param {Data} key
   * @param {LockOptions} [options]
   */
  async lock(key, options = {}) {
    return acquire(this.#lockKey(key), options);
  }

  /**
   * Runs `work` while holding a lock, releases the lock, and returns the result. Throws LockLostError if the lock was
   * lost meanwhile. A lock that cannot be released is left to expire.
   * @example await locks.withLock("report", ({ signal }) => writeReport(signal), { wait: "1m" })
   * @template T
   * @param {Data} key
   * @param {(lock: Lock) => T | Promise<T>} work
   * @param {LockOptions} [options]
   * @returns {Promise<T>}
   */
  async withLock(key, work, options) {
    const lock = await this.lock(key, options);
    let result, failure;
    try {
      result = await work(lock);
    } finally {
      failure = await lock.release().catch((error) => error);
    }
    if (failure instanceof LockLostError) throw failure;
    return result;
  }

  /**
   * Returns the holder of a lock, or null if there is none.
   * @param {Data} key
   * @param {Abortable} [options]
   */
  async lockHolder(key, { signal, ...rest } = {}) {
    refuseUnknown(rest);
    return this.#lockKey(key).holder(signal);
  }

  /**
   * Yields the holder of a lock and then each change, with null for no holder. It resumes after an interruption,
   * and lasts until the loop is left or the signal aborts.
   * @param {Data} key
   * @param {Abortable} [options]
   */
  watchLock(key, { signal, ...rest } = {}) {
    refuseUnknown(rest);
    return this.#lockKey(key).holders(signal);
  }

  /** @param {Data} key */
  #lockKey(key) {
    return new LockKey(this.#transport, this, key);
  }

  /**
   * Sends a get that accepts patches, and again without them if one does not fit.
   * @param {Data} key
   * @param {RequestOptions} request
   */
  async #readEntry(key, request) {
    const held = this.#transport.remembered.get(this.name, key);
    const headers = { ...request.headers, ...held ? await offer(held) : PREFER_PATCHES };
    let json;
    try {
      json = await expandPatches(await this.#send("GET", "/keys", { ...request, headers }), held);
    } catch (error) {
      if (!(error instanceof PatchError)) throw error;
      json = await this.#send("GET", "/keys", request);
    }
    const entry = entryOfRead(json);
    this.#transport.remembered.put(this.name, key, entry.context, entry.value);
    return entry;
  }

  /**
   * @param {Data} key
   * @param {Uint8Array | undefined} value
   * @param {Reply} reply
   */
  async #rememberWritten(key, value, reply) {
    if (!value || value.length < MIN_PATCHED_BYTES) return;
    const written = await reply.json().then(decodeWritten).catch(() => null); // the edit counts even if this is damaged
    if (written) this.#transport.remembered.put(this.name, key, written.context, value);
  }

  /**
   * Reads a key, and again for `waitMs` while its handler cannot run.
   * @param {Data} key
   * @param {number} waitMs
   * @param {AbortSignal} [signal]
   */
  async #getToChange(key, waitMs, signal) {
    const deadline = performance.now() + waitMs;
    for (let attempt = 1; ; attempt++) {
      const entry = await this.get(key, { signal });
      requireValue(entry);
      if (entry.state !== "unavailable") return entry;
      if (performance.now() >= deadline) throw new UnavailableError("not_ready", "the table's handler cannot run yet");
      await sleep(backoff(attempt), signal);
    }
  }

  /**
   * @param {string} method
   * @param {string} route
   * @param {WriteOptions & {key?: Data, prefix?: Data, by?: bigint}} options
   * @param {RequestOptions} [payload]
   */
  #write(method, route, options, payload) {
    const isIdempotent = () => Boolean(encodeIdempotencyKey(options.idempotencyKey)) && this.#isStrong(options.signal);
    return this.#send(method, route, { ...writeRequest(options), ...payload, isIdempotent });
  }

  /**
   * Reports whether programs rely on the table to merge. In other tables, they may merge siblings in `update`.
   * @param {AbortSignal} [signal]
   */
  async #mergesEdits(signal) {
    const { active, options } = await this.info({ signal });
    return (active?.plugin ?? options.handler) === "json-merge" || active?.merge === "three-way";
  }

  /**
   * A user who may not describe the table can write it only by a key prefix, so only if it is eventual.
   * @param {AbortSignal} [signal]
   */
  async #hasAtomicBatches(signal) {
    try {
      const { options } = await this.info({ signal });
      return options.consistency === "strong" && !options.shards;
    } catch (error) {
      if (error instanceof KvnodeError && error.code === "forbidden") return false;
      throw error;
    }
  }

  /**
   * In an eventual table, an idempotency key alone does not make a retry safe; see Transport.sendEdit.
   * @param {AbortSignal} [signal]
   */
  #isStrong(signal) {
    return this.info({ signal }).then((info) => info.options.consistency === "strong", () => false);
  }

  /**
   * @param {string} method
   * @param {string} route
   * @param {RequestOptions} request
   */
  async #send(method, route, request) {
    return (await this.#transport.request(method, this.#path + route, request)).json();
  }

  static {
    makeOpaque(this);
  }
}

/**
 * Logs the node's warning about a schema, if any, and returns the table.
 * @param {TableInfo} info
 */
function warnOfSchema(info) {
  if (info.schema_warning) console.warn(`kvnode: table ${info.name}: ${info.schema_warning}`);
  return info;
}

/**
 * Describes the put or delete that follows a read, with a new idempotency key.
 * @param {Entry} entry
 * @param {Value | null} value
 * @param {WriteOptions} options
 */
function replacement(entry, value, { ttl, ...options }) {
  const write = { ...options, key: toBytes(entry.key), idempotencyKey: newIdempotencyKey() };
  if (value === null) return { method: "DELETE", write };
  if (entry.type === "hash" || entry.type === "set") {
    throw new KvnodeError("unsupported", `a ${entry.type} would become a string: change it with a Redis client`);
  }
  ttl ??= entry.raw.persistent ? "none" : undefined;
  const expires = ttl === undefined && entry.exists ? entry.expires : undefined;
  const contentType = entry.content?.type;
  return { method: "PUT", write: { ...write, ttl, expires, contentType }, body: editedBytes(value, entry.value) };
}

/** @param {unknown} error */
function needsNewRead(error) {
  return error instanceof ConflictError && READ_AGAIN_CODES.includes(error.code);
}

/** @param {[Data, Value]} pair */
function encodePair(pair) {
  if (!Array.isArray(pair) || pair.length !== 2) throw new TypeError("expected pairs of key and value");
  return { key_base64: toBase64(pair[0]), value_base64: toBase64(valueBytes(pair[1])) };
}

/** @param {string} base64 */
function decodedSize(base64) {
  return base64.length / 4 * 3 - Number(base64.endsWith("=")) - Number(base64.endsWith("=="));
}

/** @param {Data[]} keys */
function encodeKeys(keys) {
  return keys.map((key) => ({ key_base64: toBase64(key) }));
}
