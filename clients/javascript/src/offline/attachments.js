// Attachments are the values of a content table, which are too large to copy to every device. A device has those that
// it is still to upload, and a cache of those that it has read. The leading tab uploads them (uploader.js).
//
//   meta.uploads     the uploads and deletes that are not delivered, oldest first, and one for each key
//   a                the cached attachments, as a Map from their IDs to Cached, least recently used first
//   b TABLE \0 KEY   the bytes of either

import { pathSegment } from "../encoding.js";
import { KvnodeError, UnavailableError } from "../errors.js";
import { makeOpaque } from "../opaque.js";
import { isStorageFull } from "./database.js";
import { plainEntry } from "./entries.js";
import { asideNameOf, keepIfLost } from "./lost-files.js";
import { updateAside } from "./lost.js";
import { within } from "./remote.js";
import { idOf, keyBytes, toKey } from "./wire.js";

/** @import { Data } from "../types.js" */
/** @import { Database, Step } from "./database.js" */
/** @import { Remote } from "./remote.js" */
/** @import { OpenOptions, PendingWrite } from "./types.js" */
/** @import { Key } from "./wire.js" */

/** @typedef {{table: string, key: Key}} Named */
/**
 * Upload has a position among the writes of the queue. A delete has no size. `replaces` is the content hash that its
 * key had before it was sent, and `sentAt` the cluster's time then. `first` identifies its earliest attempt without an
 * answer.
 * @typedef {Named & {position: number, size?: number, type?: string, isSent?: boolean, reason?: string,
 *   message?: string, round?: number, replaces?: string, sentAt?: number,
 *   first?: {device: string, number: number}}} Upload
 */
/** @typedef {{size: number, hash?: string, isLastCopy?: boolean} & Partial<ReturnType<typeof originOf>>} Cached */
/** @typedef {{database: Database, remote: Remote, signal: AbortSignal, status(): {connected: boolean}}} Device */

const DEFAULT_MAX_BYTES = 128 << 20, MAX_UPLOADS = 1024, MAX_KEY_BYTES = 1 << 10;
/** What a cached attachment counts for at least, which bounds the index. */
const MIN_CACHED_BYTES = 16 << 10;
/** How long a read of a cached attachment waits to hear whether that is still current. */
const CHECK_WAIT_MS = 1000;
export const OCTETS = "application/octet-stream";

/** DeviceAttachments is an Attachments. */
export class DeviceAttachments {
  #device;
  #options;

  /**
   * @param {Device} device
   * @param {OpenOptions} options
   * @param {string} name
   */
  constructor(device, options, name) {
    this.#device = device;
    this.#options = options;
    this.name = name;
    pathOf(name); // it refuses a bad name
  }

  /**
   * @param {Data} key
   * @param {Blob} blob
   */
  async put(key, blob) {
    if (!(blob instanceof Blob)) throw new TypeError("expected a Blob or a File");
    const upload = { ...this.#named(key), size: blob.size, type: blob.type }, { database } = this.#device;
    this.#checkRoom(database.meta.uploads, upload);
    // The file behind a Blob may be gone by the time of the upload.
    const bytes = new Uint8Array(await blob.arrayBuffer());
    try {
      await this.#queue(upload, bytes);
    } catch (error) {
      if (!isStorageFull(error)) throw error;
      await database.transact("write", (step) => updateCache(step, idOf(upload), undefined, 0));
      await this.#queue(upload, bytes);
    }
  }

  /** @param {Data} key */
  async delete(key) {
    await this.#queue(this.#named(key), undefined);
  }

  /**
   * @param {Data} key
   * @param {{type?: string}} [options]
   */
  async get(key, { type = OCTETS } = {}) {
    const bytes = await this.#read(this.#named(key));
    // The uploader's type is not used. A colleague's SVG or HTML could otherwise run scripts in this origin.
    return bytes ? new Blob([/** @type {BlobPart} */ (bytes)], { type }) : null;
  }

  /** @param {Iterable<Data>} keys */
  async retain(keys) {
    const { database } = this.#device, prefix = idOf({ table: this.name, key: "" });
    const kept = new Set([...keys].map((key) => prefix + toKey(key)));
    for (const id of (await database.transact("read", cacheOf)).keys()) {
      if (!id.startsWith(prefix) || kept.has(id)) continue;
      // After a restore, no document names the newer files until it is recovered.
      await this.#cache(id, async (step) => await mayBeLost(step, id) ? undefined : updateCache(step, id, undefined));
    }
  }

  /** @type {(named: Named) => Promise<Uint8Array | undefined>} */
  async #read(named) {
    const { database, signal } = this.#device, id = idOf(named);
    const { bytes, cached, isPending } = await database.transact("read", async (step) => ({
      bytes: await bytesOfAttachment(step, id), cached: (await cacheOf(step)).get(id), isPending: uploadOf(step, id),
    }));
    if (isPending) return bytes;
    if (!cached) return this.#fetch(named);
    await this.#cache(id, async (step) => updateCache(step, id, (await cacheOf(step)).get(id)));
    if (!this.#device.status().connected) return bytes;
    // Without an answer in time, the cached bytes are the best there is. A later answer still updates the cache.
    const isCurrent = await within(this.#isCurrent(named, cached), CHECK_WAIT_MS, signal).catch(() => true);
    return isCurrent ? bytes : this.#fetch(named);
  }

  /**
   * Reports whether a cached attachment is what the user would get from a node, or is lost. If not, removes it.
   * @param {Named} named
   * @param {Cached} cached
   */
  async #isCurrent(named, cached) {
    const found = await download(this.#device, "HEAD", named).catch((error) => {
      const removals = cached.isLastCopy && !cached.uploadedAt ? [404] : [403, 404];
      if (!removals.includes(error.status)) throw error; // the response has no body with a code
    });
    if (found?.hash && found.hash === cached.hash) {
      const isNews = cached.isLastCopy || found.origin.uploadedAt !== cached.uploadedAt;
      if (isNews) await this.#renew(idOf(named), { size: cached.size, hash: found.hash, ...found.origin });
      return true;
    }
    if (cached.uploadedAt && await keepIfLost(this.#device, named, cached)) return true;
    await this.#cache(idOf(named), (step) => updateCache(step, idOf(named), undefined));
    return false;
  }

  /** @type {(id: string, cached: Cached) => Promise<void>} */
  #renew(id, cached) {
    return this.#cache(id, async (step) => {
      if ((await cacheOf(step)).get(id)?.hash === cached.hash) await updateCache(step, id, cached);
    });
  }

  /** @param {Named} named */
  async #fetch(named) {
    const id = idOf(named), { bytes, hash, origin } = await download(this.#device, "GET", named) ?? {};
    if (!bytes) return undefined;
    await this.#cache(id, (step) => {
      step.addsData = true;
      step.records.put(`b${id}`, bytes);
      return updateCache(step, id, { size: bytes.length, hash, ...origin }, cacheLimit(this.#options));
    });
    return bytes;
  }

  /**
   * Changes the cache, unless the key has been written meanwhile. A read succeeds even if the storage is full.
   * @param {string} id
   * @param {(step: Step) => Promise<void>} change
   */
  async #cache(id, change) {
    try {
      await this.#device.database.transact("write", (step) => uploadOf(step, id) ? undefined : change(step));
    } catch (error) {
      if (!isStorageFull(error)) throw error;
    }
  }

  /**
   * @param {Omit<Upload, "position">} upload
   * @param {Uint8Array | undefined} bytes
   */
  #queue(upload, bytes) {
    return this.#device.database.transact("sync", (step) => {
      this.#checkRoom(step.meta.uploads, upload);
      return addUpload(step, upload, bytes);
    });
  }

  /**
   * @param {Upload[] | undefined} uploads
   * @param {Omit<Upload, "position">} upload
   */
  #checkRoom(uploads, upload) {
    const all = [...uploads?.filter((other) => idOf(other) !== idOf(upload)) ?? [], upload];
    const { maxUploadBytes = DEFAULT_MAX_BYTES } = this.#options;
    if (all.length <= MAX_UPLOADS && all.reduce((sum, { size = 0 }) => sum + size, 0) <= maxUploadBytes) return;
    throw new UnavailableError("overloaded", `at most ${MAX_UPLOADS} attachments with ${maxUploadBytes} bytes can be ` +
      "pending, so nothing was saved: connect the device, or raise maxUploadBytes");
  }

  /** @param {Data} given */
  #named(given) {
    this.#device.signal.throwIfAborted();
    const key = toKey(given);
    if (!key || key.length > MAX_KEY_BYTES) throw new KvnodeError("bad_key", "a key has 1 to 1024 bytes");
    return { table: this.name, key };
  }

  static {
    makeOpaque(this);
  }
}

/**
 * Queues an upload or a delete, in place of any earlier one of its key.
 * @param {Step} step
 * @param {Omit<Upload, "position">} upload
 * @param {Uint8Array | undefined} bytes
 */
export async function addUpload(step, upload, bytes) {
  const { meta, queue, records } = step, id = idOf(upload), position = queue.header.position + 1;
  queue.setHeader({ position });
  await updateCache(step, id, undefined);
  meta.uploads = [...meta.uploads?.filter((other) => idOf(other) !== id) ?? [], { ...upload, position }];
  if (bytes) records.put(`b${id}`, bytes);
  else records.delete(`b${id}`);
  step.addsData ||= Boolean(bytes);
}

/**
 * Removes an upload, unless a later one has taken its place. With `cached`, its bytes stay in the cache.
 * @param {Step} step
 * @param {number} position
 * @param {Cached} [cached]
 * @param {number} [maxBytes]
 */
export async function removeUpload(step, position, cached, maxBytes) {
  const { meta, records } = step, upload = meta.uploads?.find((one) => one.position === position);
  if (!upload) return;
  meta.uploads = meta.uploads?.filter((other) => other !== upload);
  if (cached) await updateCache(step, idOf(upload), cached, maxBytes);
  else records.delete(`b${idOf(upload)}`);
}

/** @type {(step: Step, position: number) => void} */
export function retryUpload({ meta, queue }, position) {
  const upload = meta.uploads?.find((one) => one.position === position);
  if (upload?.reason === "diverged") Object.assign(upload, { reason: undefined, message: undefined, isSent: false });
  queue.makeAllDue();
}

/** @type {(upload: Upload) => PendingWrite} */
export function describeUpload({ position: id, table, key, size, type, isSent = false, reason, message }) {
  const base = plainEntry(key, null), unblocked = isSent ? "sent" : "waiting";
  const value = size === undefined ? base : plainEntry(key, null, { absent: false, content: { hash: "", size, type } });
  const state = reason ? "blocked" : unblocked;
  return { id, table, key: base.key, value, base, state, reason, message, mayHaveCounted: isSent, attachment: true };
}

/** @type {(step: Step, id: string) => Promise<Uint8Array | undefined>} */
export function bytesOfAttachment(step, id) {
  return step.records.get(`b${id}`);
}

/** @type {(step: Step, id: string) => Upload | undefined} */
export function uploadOf({ meta }, id) {
  return meta.uploads?.find((upload) => idOf(upload) === id);
}

/** @param {OpenOptions} options */
export function cacheLimit({ maxCacheBytes = DEFAULT_MAX_BYTES }) {
  return maxCacheBytes;
}

/** @param {string} table */
export function pathOf(table) {
  return `/v1/tables/${pathSegment(table, "a table")}/keys`;
}

/**
 * Returns the bytes of a key with what the headers say, or undefined if it is absent.
 * @param {Pick<Device, "remote" | "signal">} device
 * @param {"GET" | "HEAD"} method
 * @param {Named} named
 */
export async function download({ remote, signal }, method, { table, key }) {
  let headers = new Headers();
  const onHeaders = (/** @type {Headers} */ answered) => { headers = answered; };
  const request = { method, query: { key: keyBytes(key) }, onHeaders };
  const bytes = await remote.call(pathOf(table), request, signal).catch((error) => {
    if (error.code !== "not_found") throw error;
  });
  const hash = headers.get("Kvnode-Content") ?? "", etag = headers.get("ETag") ?? undefined;
  return bytes ? { bytes, hash, etag, origin: originOf(headers) } : undefined;
}

/**
 * Returns what is needed to tell whether a file is lost, and to upload it again.
 * @param {Headers} headers
 */
export function originOf(headers) {
  return {
    context: headers.get("Kvnode-Context") ?? "",
    uploadedAt: Number(headers.get("Kvnode-Uploaded-Ms")),
    type: headers.get("Kvnode-Content-Type") ?? undefined,
    expires: Date.parse(headers.get("Kvnode-Expires") ?? "") || undefined,
  };
}

/** @type {(step: Step, id: string) => Promise<boolean>} */
async function mayBeLost({ meta, records }, id) {
  return Boolean(meta.aside?.count && await records.get(asideNameOf(id)));
}

/** @type {(step: Step) => Promise<Map<string, Cached>>} */
export async function cacheOf(step) {
  return await step.records.get("a") ?? new Map();
}

/**
 * Makes an attachment the most recently used one, or removes it. Then evicts others until the cache fits.
 * @param {Step} step
 * @param {string} id
 * @param {Cached | undefined} cached
 */
export async function updateCache(step, id, cached, maxBytes = Infinity) {
  const cache = await cacheOf(step), wasCached = cache.delete(id);
  const sizeOf = (/** @type {Cached} */ { size }) => Math.max(size, MIN_CACHED_BYTES);
  if (cached && sizeOf(cached) <= maxBytes) cache.set(id, cached);
  else if (cached || wasCached) step.records.delete(`b${id}`);
  if (wasCached && !cache.has(id)) await updateAside(step, asideNameOf(id));
  let bytes = [...cache.values()].reduce((sum, one) => sum + sizeOf(one), 0);
  for (const [oldest, one] of cache) {
    if (bytes <= maxBytes) break;
    if (await mayBeLost(step, oldest)) continue;
    bytes -= sizeOf(one);
    cache.delete(oldest);
    step.records.delete(`b${oldest}`);
  }
  step.records.put("a", cache);
}
