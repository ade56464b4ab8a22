// The spaces of a store's user. Any tab sends their requests itself, and none is queued.

import { toBytes, toText } from "../encoding.js";
import { isAmbiguous, outcomeUnknown, UnavailableError } from "../errors.js";
import { newIdempotencyKey } from "../idempotency.js";
import { Spaces } from "../spaces.js";
import { abortable, onAbort, sleep } from "../wait.js";
import { hasKey } from "./follower.js";
import { asKvnodeError, UnsentError } from "./remote.js";
import { fetchSpaces, readMembers, readSpaces, storeMembers } from "./space-list.js";
import { pauseAfter } from "./tasks.js";
import { notify } from "./view.js";

/** @import { KvnodeError } from "../errors.js" */
/** @import { Abortable, Space } from "../types.js" */
/** @import { Remote, Request } from "./remote.js" */
/** @import { DeviceStore } from "./store.js" */

/** @typedef {{store: DeviceStore, remote: Remote, closed: AbortSignal}} Device */

/** A change is attempted this often, over about six seconds. */
const MAX_ATTEMPTS = 6;
/** How often a call that waits for a space asks whether the user is still a member. */
const MEMBERSHIP_CHECK_MS = 5000;
/** How long a call waits for the feed to drop a space. The change has been made, so it must not wait for ever. */
const DEPARTURE_WAIT_MS = 30_000;

/** StoreSpaces is `store.spaces`. It fits React: `useSyncExternalStore(spaces.subscribe, spaces.getSnapshot)`. */
export class StoreSpaces extends Spaces {
  #device;
  #list;

  /**
   * @param {Device} device
   * @param {SpaceList} list
   */
  constructor(device, list) {
    super((method, path, { json, signal }) => untilAborted(device, signal, async (either) => {
      const body = await (method === "GET" ? device.remote.call(path, {}, either)
        : change(device, path, { method, body: json && toBytes(JSON.stringify(json)) }, either));
      // The change has succeeded in any case, and the leading tab fetches the list again if this fails.
      const mayChangeList = method !== "GET" && !path.includes("/invitations");
      if (mayChangeList) await list.refresh(either).catch(() => {});
      return body.length > 0 ? JSON.parse(toText(body)) : undefined;
    }));
    this.#device = device;
    this.#list = list;
  }

  /** Returns the stored list, which stays the same array until it changes. It is undefined until it is first known. */
  getSnapshot = () => this.#list.spaces;

  /**
   * Calls the listener once the list is known and after each change, until the returned function is called.
   * @param {(spaces: Space[]) => void} listener
   */
  subscribe = (listener) => this.#list.subscribe(listener);

  /**
   * Asks a node for the user's spaces. Without an answer, it returns the stored list.
   * @param {{user?: string} & Abortable} [options]
   * @returns {Promise<Space[]>}
   */
  async list(options = {}) {
    if (Object.keys(options).some((name) => name !== "signal")) return super.list(options);
    const list = this.#list;
    await untilAborted(this.#device, options.signal, async (signal) => {
      if (list.spaces && this.#device.store.isOffline) return;
      await list.refresh(signal).catch((error) => {
        if (!list.spaces || !isTemporary(error)) throw error;
      });
    });
    return list.spaces ?? [];
  }

  /**
   * Creates a space and follows it. Resolves once the store can write there.
   * @type {Spaces["create"]}
   */
  async create(options = {}) {
    return this.#awaitSpace(await super.create(options), options.signal);
  }

  /**
   * Accepts an invitation and follows its space. Resolves once that is copied, with the rights of the user's role.
   * @type {Spaces["join"]}
   */
  async join(code, options = {}) {
    return this.#awaitSpace(await super.join(code, options), options.signal);
  }

  /**
   * Asks a node for the members. Without an answer, it returns the last result for that space.
   * @type {Spaces["members"]}
   */
  async members(id, options = {}) {
    const { database } = this.#device.store;
    try {
      const members = await super.members(id, options);
      await database.transact("write", (step) => storeMembers(step, id, members)).catch(() => {}); // it may be full
      return members;
    } catch (error) {
      const mayUseStored = isTemporary(/** @type {KvnodeError} */ (error)) && !this.#device.closed.aborted;
      const stored = mayUseStored && (await database.transact("read", readMembers)).find((one) => one.id === id);
      if (stored) return stored.members;
      throw error;
    }
  }

  /**
   * Deletes a space. Resolves once the store has dropped its keys.
   * @type {Spaces["delete"]}
   */
  async delete(id, options = {}) {
    await super.delete(id, options);
    await this.#awaitDeparture(id, options.signal);
  }

  /**
   * Removes a member. If that is the store's user, as in `leave`, it resolves once the store has dropped the keys.
   * @type {Spaces["remove"]}
   */
  async remove(id, user, options = {}) {
    await super.remove(id, user, options);
    if (["me", this.#device.store.identity.name].includes(user)) await this.#awaitDeparture(id, options.signal);
  }

  /** @type {(id: string, signal?: AbortSignal) => Promise<void>} */
  async #awaitDeparture(id, signal) {
    const { store } = this.#device, late = AbortSignal.timeout(DEPARTURE_WAIT_MS);
    const isCopied = () => [...store.database.meta.tables.values()].some(({ copy }) => {
      return copy?.read.some((prefix) => prefix.startsWith(`space/${id}/`));
    });
    await store.database.transact("write", ({ queue }) => queue.makeAllDue()); // the leading tab connects at once
    await abortable(store.until(() => !isCopied(), late), signal).catch((error) => {
      if (error !== late.reason) throw error;
    });
  }

  /** @type {(space: Space, signal?: AbortSignal) => Promise<Space>} */
  async #awaitSpace(space, signal) {
    const { store } = this.#device;
    await store.follow(space.prefix, { signal });
    await store.database.transact("write", ({ queue }) => queue.makeAllDue()); // the leading tab connects at once
    for (;;) {
      const late = AbortSignal.timeout(MEMBERSHIP_CHECK_MS);
      try {
        await abortable(store.until(() => this.#hasArrived(space), late), signal);
        return space;
      } catch (error) {
        if (error !== late.reason) throw error;
      }
      // An owner may have removed the user again before the feed had the space.
      await this.get(space.id, { signal }).catch((error) => {
        if (!isTemporary(error)) throw error;
      });
    }
  }

  /**
   * Reports whether the copies and the list have a space. The feed's node may learn of it later than the request's.
   * @param {Space} space
   */
  #hasArrived({ id, prefix, role }) {
    const { identity, database: { meta } } = this.#device.store;
    const tables = identity.spaces?.flatMap(({ shared, authored }) => [...shared ?? [], ...authored ?? []]) ?? [];
    const copies = tables.flatMap((table) => meta.tables.get(table)?.copy ?? []);
    if (copies.length === 0 || !role) return true; // no feed would tell
    // A reader who was removed, and has joined again as a writer, may still have the copy with the earlier rights.
    const { version = 0 } = meta.spaces ?? {}, isListed = Boolean(this.#list.spaces?.some((one) => one.id === id));
    return isListed && copies.every(({ read, spaces = 0 }) => spaces >= version && hasKey(read, prefix));
  }
}

/** SpaceList is one tab's view of the stored list. */
export class SpaceList {
  /** @type {Space[] | undefined} */
  spaces;

  #device;
  /** @type {Set<{listener: (spaces: Space[]) => void}>} */
  #subscribers = new Set();
  /** @type {number | undefined} */
  #version;

  /** @param {Device} device */
  constructor(device) {
    this.#device = device;
  }

  /** @param {(spaces: Space[]) => void} listener */
  subscribe(listener) {
    const subscriber = { listener };
    this.#subscribers.add(subscriber);
    if (this.spaces) notify(listener, this.spaces);
    return () => void this.#subscribers.delete(subscriber);
  }

  /** @param {AbortSignal} signal */
  async refresh(signal) {
    await fetchSpaces(this.#device.store.database, this.#device.remote, signal);
    this.#version = undefined; // an administrator's list has no version
    await this.load();
  }

  /** Must be called after each change of the database. Reports whether it has read the list again. */
  async load() {
    const { database } = this.#device.store, { meta } = database;
    const hasNeverHadSpaces = [...meta.tables.values()].some(({ copy }) => copy?.spaces === 0);
    if (hasNeverHadSpaces && !meta.spaces) this.show([]);
    if (meta.spaces?.version === this.#version) return false;
    await database.transact("read", async (step) => {
      this.show(await readSpaces(step));
      this.#version = step.meta.spaces?.version;
    });
    return true;
  }

  /** @param {Space[]} spaces */
  show(spaces) {
    if (JSON.stringify(spaces) === JSON.stringify(this.spaces)) return;
    this.spaces = spaces;
    for (const { listener } of [...this.#subscribers]) notify(listener, spaces);
  }
}

/**
 * Runs a function with a signal that also aborts when the store is closed.
 * @template T
 * @param {Device} device
 * @param {AbortSignal | undefined} given
 * @param {(signal: AbortSignal) => Promise<T>} work
 */
async function untilAborted({ closed }, given, work) {
  const controller = new AbortController(), { signal } = controller;
  const unlinks = [closed, given].map((one) => onAbort(one, (reason) => controller.abort(reason)));
  try {
    signal.throwIfAborted();
    return await abortable(work(signal), signal);
  } finally {
    for (const unlink of unlinks) unlink();
  }
}

/**
 * Sends a change, and repeats it under one idempotency key.
 * @type {(device: Device, path: string, request: Request, signal: AbortSignal) => Promise<Uint8Array>}
 */
async function change({ store, remote }, path, request, signal) {
  // Without a network this fails first, and so the caller learns that nothing was changed.
  if (!store.status().connected) await remote.call("/v1/whoami", {}, signal);
  const headers = { "Content-Type": "application/json", "Idempotency-Key": newIdempotencyKey() };
  for (let failures = 0, mayHaveCounted = false; ; failures++) {
    try {
      return await remote.call(path, { ...request, headers }, signal);
    } catch (cause) {
      const error = asKvnodeError(cause);
      mayHaveCounted ||= isAmbiguous(error) && !(error instanceof UnsentError);
      const isLast = !isTemporary(error) || failures + 1 === MAX_ATTEMPTS;
      if (isLast) throw mayHaveCounted && !isDecided(error) ? outcomeUnknown(error, "outcome_unknown") : error;
      await sleep(pauseAfter(failures, error), signal);
    }
  }
}

/** @param {KvnodeError} error */
function isTemporary(error) {
  return error instanceof UnavailableError || isAmbiguous(error);
}

/**
 * Reports whether a node has refused the change itself. It would have repeated the answer of an earlier success.
 * @param {KvnodeError} error
 */
function isDecided(error) {
  return !(error instanceof UnsentError) && [400, 403, 404, 409].includes(error.status) && !isTemporary(error);
}
