// Fetches the large entries for which a feed has only references.

import { concat } from "../encoding.js";
import { MIN_PATCHED_BYTES } from "../patch.js";
import { decodeFetched, decodeItem, encodeBatch, expand, readBatch, readBlocks } from "./feed-codec.js";
import { now, pauseAfter, sha256Hex, toHex } from "./tasks.js";
import { idOf, keyBytes, need, Reader } from "./wire.js";
import { hashOfValue } from "./xxh3.js";

/** @import { Connection } from "./connection.js" */
/** @import { Arrived, Awaited, Download, Follower } from "./follower.js" */
/** @import { Leader } from "./leader.js" */

/** @typedef {(Uint8Array | null | undefined)[]} Sources The values against which an entry may be patched. */
/** @typedef {ReturnType<typeof decodeFetched> & {id: string, sources: Sources}} Fetched */

const MAX_NAMED_CONTEXT = 2048;
/** The entries of a response that arrive within this time are stored together. */
const GROUP_MS = 200;
/** So many entries are fetched one by one after a batch has failed, as on a link that cuts it. */
const SINGLES_AFTER_FAILURE = 16;

/** Downloads belongs to one feed. Call `run` once for each of its two lanes. */
export class Downloads {
  #leader;
  #connection;
  #follower;
  /** @type {Set<Awaited>} */
  #busy = new Set();

  /**
   * @param {Leader} leader
   * @param {Connection} connection
   * @param {Follower} follower
   */
  constructor(leader, connection, follower) {
    this.#leader = leader;
    this.#connection = connection;
    this.#follower = follower;
  }

  /** @param {boolean} isHuge */
  async run(isHuge) {
    for (let failures = 0, singles = 0; ;) {
      const next = this.#connection.feed ? this.#follower.nextDownloads(isHuge, this.#busy) : [];
      if (next.length === 0) {
        await this.#connection.wait();
        continue;
      }
      const isBatch = next.length > 1 && singles <= 0 && !this.#leader.interrupted.has(isHuge);
      const downloads = isBatch ? next : next.slice(0, 1);
      for (const { awaited } of downloads) this.#busy.add(awaited);
      if (isBatch) singles = await this.#downloadBatch(downloads) ? 0 : SINGLES_AFTER_FAILURE;
      else {
        singles--;
        failures = await this.#downloadOne(downloads[0], isHuge, failures) ? 0 : failures + 1;
      }
      for (const { awaited } of downloads) this.#busy.delete(awaited);
      this.#leader.changed.raise();
    }
  }

  /**
   * Reports whether the first entry has arrived.
   * @param {Download[]} downloads
   */
  async #downloadBatch(downloads) {
    const group = [];
    let hasFirst = false, shownAt = now().elapsed;
    for await (const arrived of this.#fetchBatch(downloads)) {
      hasFirst ||= arrived.download === downloads[0];
      group.push(arrived);
      if (now().elapsed - shownAt < GROUP_MS) continue;
      await this.#connection.show(group.splice(0));
      shownAt = now().elapsed;
    }
    await this.#connection.show(group);
    return hasFirst;
  }

  /**
   * Yields the entries that are exactly the awaited ones, and so are not ahead of the feed.
   * @param {Download[]} downloads
   * @returns {AsyncGenerator<Arrived, void>}
   */
  async *#fetchBatch(downloads) {
    const { feed, signal } = this.#connection, { table, copy } = downloads[0].draft, requests = [];
    for (const download of downloads) requests.push({ download, ...await this.#requestFor(download) });
    const body = encodeBatch(table, copy.id, requests);
    const response = this.#leader.remote.stream(`/v1/feed/${feed}/entry`, { body, series: "entry" }, signal);
    try {
      let i = 0;
      for await (const fetched of readBatch(readBlocks(response))) {
        const { download, sources } = requests[i++];
        if (fetched.sum === download.sum) yield await decode(download, fetched, sources);
      }
    } catch {
      await response.return(); // the entry is asked for again by itself, and that reports an error which lasts
    }
  }

  /**
   * Reports whether the entry has arrived.
   * @param {Download} download
   * @param {boolean} isHuge
   * @param {number} failures
   */
  async #downloadOne(download, isHuge, failures) {
    const connection = this.#connection;
    const arrived = await this.#fetchOne(download, isHuge, failures === 0).catch(async (error) => {
      if (failures > 0) this.#leader.noteDownload(error);
      connection.requestSync();
      await this.#leader.retry.wait(connection.signal, pauseAfter(failures, error));
    });
    if (!arrived) return false;
    const inOrderAt = arrived.sum === download.awaited.sum ? 0 : connection.requestSync();
    while (this.#follower.answered < inOrderAt) await connection.wait();
    await connection.show([arrived]);
    return true;
  }

  /**
   * What has arrived of the entry outlasts a failure, and this connection.
   * @param {Download} download
   * @param {boolean} isHuge
   * @param {boolean} readsPatches
   */
  async #fetchOne(download, isHuge, readsPatches) {
    const { draft: { table, copy }, key, sum } = download, { interrupted } = this.#leader, id = idOf({ table, key });
    let fetched = interrupted.get(isHuge);
    if (fetched?.id !== id || fetched.sum !== sum) fetched = undefined;
    const given = fetched?.sources ?? (readsPatches ? undefined : []);
    const { sources, hashes, context } = await this.#requestFor(download, given);
    const names = hashes.map((hash) => hash.toString(16)).join() || undefined;
    while (!fetched || fetched.data.length < fetched.bytes) {
      const rest = fetched && { digest: toHex(fetched.digest), offset: fetched.data.length };
      const query = { table, table_id: copy.id, key: keyBytes(key), sources: names, context, ...rest };
      fetched = { ...await this.#fetchPart(query, fetched?.data), id, sources };
      interrupted.set(isHuge, fetched);
    }
    interrupted.delete(isHuge);
    return decode(download, fetched, sources);
  }

  /**
   * @param {import("../types.js").Params} query
   * @param {Uint8Array} earlier The bytes that the part may continue.
   */
  async #fetchPart(query, earlier = new Uint8Array()) {
    const { feed, signal } = this.#connection, parts = [];
    const response = this.#leader.remote.stream(`/v1/feed/${feed}/entry`, { query, series: "entry" }, signal);
    try {
      for await (const part of readBlocks(response)) parts.push(part);
    } catch (error) {
      if (parts.length === 0) throw error;
    }
    const next = decodeFetched(concat(parts));
    need(next.offset === 0 || next.offset === earlier.length);
    return next.offset > 0 ? { ...next, data: concat([earlier, next.data]) } : next;
  }

  /**
   * @param {Download} download
   * @param {Sources} [given]
   */
  async #requestFor({ draft, key }, given) {
    const earlier = await this.#connection.rowOf(draft, key);
    const pending = this.#leader.database.queue.last(idOf({ table: draft.table, key }));
    const sources = given ?? (this.#connection.acceptsPatches ? [earlier?.value, pending?.value] : []);
    const hashes = sources.map((value) => value && value.length >= MIN_PATCHED_BYTES ? hashOfValue(value) : 0n);
    const namesContext = sources.length > 0 && earlier && earlier.context.length <= MAX_NAMED_CONTEXT;
    return { key, sources, hashes, context: namesContext ? earlier.context : undefined };
  }
}

/**
 * @param {Download} download
 * @param {ReturnType<typeof decodeFetched>} fetched
 * @param {Sources} sources
 * @returns {Promise<Arrived>}
 */
async function decode(download, { data, digest, sum, context }, sources) {
  need(await sha256Hex(data) === toHex(digest));
  const item = decodeItem(new Reader(data));
  need(expand(item, sources));
  return { download, sum, row: item.row && { ...item.row, key: download.key, context, sum } };
}
