// The history and the trash of a table, for both the online client and the browser's store.

import { bytesField, pathSegment, toBytes } from "./encoding.js";
import { StoredValue } from "./entry.js";
import { checkLimit, refuseUnknown, requireValues, withoutNull } from "./options.js";
import { encodeLostEdit } from "./overlaps.js";
import { sleep } from "./wait.js";

/** @import { LostEdit } from "./overlaps.js" */
/** @import { Abortable, Data, Params } from "./types.js" */

/** @typedef {Abortable & {limit?: number, after?: string}} Paging `after` is `next` of the previous page. */
/** @typedef {{next: string | undefined, missing: string[]}} PageEnd `missing` names the members that did not answer. */
/**
 * Send makes a request below the table's path, and returns the JSON of its response.
 * @typedef {(method: string, route: string, request: Abortable & {query: Params, json?: object}) => Promise<any>} Send
 */

/** @typedef {{place: string, before?: string, after?: string}} Difference It is shortened for people. */

/** Edit describes one write of a key. */
export class Edit {
  /** @param {Record<string, any>} json */
  constructor(json) {
    /** @type {Data} */
    this.key = json.key ?? bytesField(json, "key");
    /** @type {string} */
    this.id = json.id;
    /** @type {"create" | "edit" | "delete"} */
    this.kind = json.kind;
    /** @type {string} When it was made, in RFC 3339. */
    this.time = json.time;
    /** @type {string | undefined} */
    this.user = json.user;
    /** @type {string | undefined} */
    this.device = json.device;
    /** @type {string[]} JSON Pointers to its first 16 changes. */
    this.places = json.places ?? [];
    /** @type {string | undefined} The ID of the edit that this one takes back. */
    this.undoes = json.undoes;
    /** @type {string | undefined} */
    this.undoneBy = json.undone_by;
    /** Is set if the edit is the newest of several that are listed as one. */
    this.group = json.group ? new EditGroup(json.group) : undefined;
  }
}

/** EditGroup describes one person's stretch of edits. */
export class EditGroup {
  /** @param {Record<string, any>} json */
  constructor(json) {
    /** @type {number} */
    this.count = json.count;
    /** @type {string} */
    this.firstId = json.first_id;
    /** @type {string} */
    this.firstTime = json.first_time;
    /** @type {string} The page cursor that lists the group's edits, apart from the newest. */
    this.after = json.after;
    /** @type {boolean} Others have edited in between, so the first and the newest edit also differ by their changes. */
    this.interleaved = json.interleaved ?? false;
    /** @type {Difference[]} The first 100 changes that these edits have made, if they were asked for. */
    this.changes = json.changes ?? [];
  }
}

/** Revision is an edit with what its author saw and saved, without any concurrent edits. */
export class Revision extends Edit {
  /**
   * @param {Record<string, any>} json
   * @param {boolean} [hasVersion]
   */
  constructor(json, hasVersion = false) {
    super(json);
    /** The key with this edit and all that are listed below it, if that was asked for. */
    this.version = hasVersion ? storedValue(json.version, json.version_base64) : undefined;
    /** It does not exist for a creation, or if no node knew it. */
    this.before = storedValue(json.base, json.base_base64);
    /** It does not exist for a delete. */
    this.after = storedValue(json.value, json.value_base64);
    /** @type {Difference[]} The first 100 differences. */
    this.changes = json.changes ?? [];
  }
}

/** FeedEdit is an edit in a page of `Table.edits`. */
export class FeedEdit extends Revision {
  /** @param {Record<string, any>} json */
  constructor(json) {
    super(json);
    /** @type {boolean} The edit has not reached the node's table within five seconds, so a read there may lack it. */
    this.ahead = json.ahead ?? false;
  }
}

/** UndoneKey says what undoing many edits has done to a key, or would do. */
export class UndoneKey {
  /** @param {Record<string, any>} json */
  constructor(json) {
    /** @type {Data} */
    this.key = json.key ?? bytesField(json, "key");
    /** @type {number} The number of selected edits. */
    this.edits = json.edits;
    /** @type {string | undefined} Why the key stays as it is. */
    this.error = json.error;
    /** @type {string | undefined} The ID of the new edit. Undo it to redo. */
    this.id = json.id;
    /** @type {"create" | "edit" | "delete" | undefined} */
    this.kind = json.kind;
    /** @type {string[]} JSON Pointers to the first 16 changes. */
    this.places = json.places ?? [];
    /** @type {string[]} The places that do not go back, because others have changed them too. */
    this.overlaps = json.overlaps ?? [];
    /** @type {boolean} The value stays as it is. The new edit only records that the others are undone. */
    this.unchanged = json.unchanged ?? false;
  }
}

/** UndoReport is the result of undoing many edits. */
export class UndoReport {
  /** @type {UndoneKey[]} The keys that have changed, or cannot be undone. */
  keys = [];
  /** @type {string[]} The members that did not answer. */
  missing = [];
}

/** TableHistory has the methods of a table with the option `history`. They need a connection. */
export class TableHistory {
  #send;

  /** @param {Send} send */
  constructor(send) {
    this.#send = send;
  }

  /**
   * Lists the edits of a key, newest first, and 100 by default. `group` lists a person's stretch of edits as one.
   * `changes` adds what each group has changed.
   * @param {Data} key
   * @param {Paging & {group?: boolean, changes?: boolean}} [options]
   * @returns {Promise<PageEnd & {edits: Edit[], asOf: string}>}
   */
  async history(key, { group, changes, ...paging } = {}) {
    const page = await this.#page("/history", { key: toBytes(key), group, changes }, paging);
    const edits = page.edits.map((/** @type {object} */ json) => new Edit({ ...json, key }));
    return { edits, next: page.next, missing: page.missing, asOf: page.as_of };
  }

  /**
   * Returns one edit with its values. `version` adds what the key was, or throws ConflictError if edits are missing.
   * @param {Data} key
   * @param {string} id
   * @param {Abortable & {version?: boolean}} [options]
   */
  async revision(key, id, { version, signal, ...rest } = {}) {
    refuseUnknown(rest);
    const query = withoutNull({ key: toBytes(key), version: version || undefined });
    return new Revision({ ...await this.#send("GET", routeOf(id), { query, signal }), key }, version);
  }

  /**
   * Saves the version of an edit as a new edit. `before` leaves that edit out of it. With the `asOf` of the first page
   * of a list, the edits that have arrived since then stay. It throws ConflictError if they cannot.
   * @param {Data} key
   * @param {string} id
   * @param {Abortable & {before?: boolean, asOf?: string}} [options]
   * @returns {Promise<{changed: boolean}>}
   */
  async goBack(key, id, { before, asOf, signal, ...rest } = {}) {
    refuseUnknown(rest);
    const query = withoutNull({ key: toBytes(key), before, as_of: asOf });
    return this.#send("POST", `${routeOf(id)}/go-back`, { query, signal });
  }

  /**
   * Brings back an edit that has lost, with what was removed. It needs no history, and is safe to repeat.
   * Throws ConflictError if that would replace a later change, or might count the edit twice.
   * @param {LostEdit} report
   * @param {Abortable} [options]
   * @returns {Promise<{changed: boolean}>}
   */
  async restoreEdit(report, { signal, ...rest } = {}) {
    refuseUnknown(rest);
    return this.#send("POST", "/restore-edit", { query: {}, json: encodeLostEdit(report), signal });
  }

  /**
   * Takes one edit back, and keeps the later ones. Returns the ID of the undo, which can be undone in turn. Throws
   * ConflictError if the undo would discard a later edit or change nothing, or if the edit is already undone.
   * For typing in a field of Yjs, use the provider's `revertTo` instead.
   * @param {Data} key
   * @param {string} id
   * @param {Abortable} [options]
   * @returns {Promise<{id: string, acked: number}>}
   */
  async undo(key, id, { signal, ...rest } = {}) {
    refuseUnknown(rest);
    return this.#send("POST", `${routeOf(id)}/undo`, { query: { key: toBytes(key) }, signal });
  }

  /**
   * Takes back a whole group of `history(key, { group: true })`. It is otherwise like `undoUser`.
   * @param {Data} key
   * @param {string} id
   * @param {Abortable & {preview?: boolean}} [options]
   */
  async undoGroup(key, id, options = {}) {
    return this.#undoAll({ key: toBytes(key), group: id }, options);
  }

  /**
   * Takes back all that a user has done under a prefix since a time. Everyone else's edits stay. The result has the
   * keys that have changed, and those that cannot be undone, with an `error`. `preview` writes nothing. It is safe to
   * repeat.
   * @example await table.undoUser("app:ben", { since: new Date(Date.now() - 3600_000), prefix: space.prefix })
   * @param {string} user
   * @param {Abortable & {since: Date | string, prefix?: Data, preview?: boolean}} options
   */
  async undoUser(user, options) {
    requireValues(options, ["prefix"]);
    const { since, prefix, ...rest } = options;
    const time = since instanceof Date ? since.toISOString() : since;
    return this.#undoAll({ user, since: time, prefix: prefix || undefined }, rest);
  }

  /**
   * @param {Params} selection
   * @param {Abortable & {preview?: boolean}} options
   */
  async #undoAll(selection, { preview, signal, ...rest }) {
    refuseUnknown(rest);
    const report = new UndoReport();
    /** @type {string | undefined} */
    let after;
    do {
      const page = await this.#undoPage(withoutNull({ ...selection, preview, after }), signal);
      report.keys.push(...page.keys.map((/** @type {object} */ json) => new UndoneKey(json)));
      report.missing = [...new Set([...report.missing, ...page.missing])];
      after = page.next;
    } while (after);
    return report;
  }

  /**
   * Waits for up to a minute if the previous pages have used up an end user's processor time.
   * @param {Params} query
   * @param {AbortSignal} [signal]
   */
  async #undoPage(query, signal) {
    const deadline = performance.now() + 60_000;
    for (;;) {
      try {
        return await this.#send("POST", "/undo", { query, signal });
      } catch (/** @type {any} */ error) {
        if (error?.code !== "too_many_requests" || performance.now() > deadline) throw error;
      }
      await sleep(1000, signal);
    }
  }

  /**
   * Lists the deleted keys in order, each as the delete to undo. An end user must give one of their prefixes.
   * @param {Paging & {prefix?: Data}} [options]
   * @returns {Promise<PageEnd & {edits: Edit[]}>}
   */
  async trash(options = {}) {
    requireValues(options, ["prefix"]);
    const { prefix, ...paging } = options;
    const { keys, next, missing } = await this.#page("/trash", { prefix: prefix || undefined }, paging);
    return { edits: keys.map((/** @type {object} */ json) => new Edit(json)), next, missing };
  }

  /**
   * @param {string} route
   * @param {Params} query
   * @param {Paging} paging
   */
  async #page(route, query, { limit, after, signal, ...rest }) {
    refuseUnknown(rest);
    checkLimit(limit);
    const page = await this.#send("GET", route, { query: withoutNull({ ...query, limit, after }), signal });
    return { ...page, next: page.next || undefined };
  }
}

/** @param {string} id */
function routeOf(id) {
  return `/history/${pathSegment(id, "the ID of an edit")}`;
}

/**
 * @param {string | undefined} text
 * @param {string | undefined} base64
 */
function storedValue(text, base64) {
  if (text !== undefined) return new StoredValue({ value: text });
  return new StoredValue(base64 === undefined ? { absent: true } : { value_base64: base64 });
}
