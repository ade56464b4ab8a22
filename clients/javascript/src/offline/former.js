// A database is named after its URL and user. When an application's URL for the cluster changes, the new database
// adopts what the former one has not delivered. No transaction spans two databases, so that takes three steps, and
// can be repeated after a crash:
//
//  1. The former database gets a format that no release opens, so a tab with the old page can no longer write to it.
//  2. The new one takes its contents, and notes its issuer.
//  3. The former one is deleted.
//
// A write keeps its device ID and number, so it counts once even if it had been sent.

import { KvnodeError } from "../errors.js";
import { addUpload, bytesOfAttachment, cacheOf, uploadOf } from "./attachments.js";
import { END, FORMAT, isStorageFull, Step } from "./database.js";
import { asideNameOf, fileEntries } from "./lost-files.js";
import { readOwned, spaceEntries } from "./lost-spaces.js";
import { addAside, keeps, readAside, replacedBy } from "./lost.js";
import { addPrefixes } from "./prefixes.js";
import { Queue } from "./queue/queue.js";
import { readSpaces } from "./space-list.js";
import { idOf } from "./wire.js";

/** @import { Database, Meta } from "./database.js" */
/** @import { Write } from "./queue/types.js" */
/** @import { Records, Storage } from "./types.js" */
/** @typedef {Awaited<ReturnType<typeof contentsOf>>} Contents */

const ADOPTED_FORMAT = Number.MAX_SAFE_INTEGER, MAX_ADOPTED = 16;

/**
 * @param {string} url
 * @param {string} user
 */
export function databaseName(url, user) {
  return `kvnode ${url} ${user}`;
}

/**
 * Moves the contents of a former database into the present one, and closes the former.
 * @param {Database} database
 * @param {Storage} former
 */
export async function adopt(database, former) {
  try {
    const contents = await former.transact("sync", (records) => freeze(records, database.meta));
    if (contents && !await tryToTake(database, contents)) return;
    await former.transact("delete", async (records) => records.delete("", END));
  } finally {
    former.close();
  }
  await former.destroy();
}

/**
 * Reports whether the present database has the contents. If not, the next open() tries again.
 * @type {(database: Database, contents: Contents) => Promise<boolean>}
 */
async function tryToTake(database, contents) {
  try {
    await database.transact("sync", (step) => take(step, contents)).catch((error) => {
      if (!isStorageFull(error)) throw error;
      const least = { ...contents, tables: [], files: contents.files.filter(({ isAside }) => isAside) };
      return database.transact("sync", (step) => take(step, least)); // the rest is fetched again
    });
    return true;
  } catch (error) {
    console.warn("kvnode: the edits of a former URL are kept, but could not be adopted yet.", error);
    return false;
  }
}

/**
 * Warns of the user's databases for other URLs, where the browser can list them.
 * @param {string[]} urls The present one and the former ones.
 * @param {string} user
 */
export async function warnOfOthers(urls, user) {
  for (const { name = "" } of await globalThis.indexedDB?.databases?.() ?? []) {
    const [, url] = name.split(" ");
    if (name !== databaseName(url, user) || urls.includes(url)) continue;
    console.warn(`kvnode: this user also has a database for ${url}, which may have undelivered edits. ` +
      `If that is the same cluster, pass formerUrls: ["${url}"] to open().`);
  }
}

/**
 * @param {Records} records
 * @param {Meta} present
 */
async function freeze(records, present) {
  /** @type {Meta | undefined} */
  const meta = await records.get("meta");
  if (!meta) return undefined;
  if (meta.format > FORMAT && meta.format !== ADOPTED_FORMAT) {
    throw new KvnodeError("unsupported", "a later release of kvnode has stored the data: load the page again");
  }
  const hasOtherName = meta.user && present.user && meta.user !== present.user;
  const hasSameLogin = meta.login && meta.login === present.login;
  if (hasOtherName && !hasSameLogin) {
    throw new KvnodeError("other_user", `the data of a former URL belongs to ${meta.user}, and not to ` +
      `${present.user}: open the store with each user's own ID, or without that URL`);
  }
  records.put("meta", { ...meta, format: ADOPTED_FORMAT });
  const queue = new Queue(Infinity, () => "");
  for (const [name, record] of await records.range("q", "r")) queue.load(name, record);
  return contentsOf(new Step(records, meta, queue));
}

/** @param {Step} step */
async function contentsOf(step) {
  const { meta, queue } = step;
  const tables = await Promise.all([...meta.tables].map(async ([table, state]) => {
    const rows = state.copy ? await step.rows(table) : [];
    const writable = await replacedBy(step, { table, isNew: true, rows: new Map() });
    return { ...state, table, writable, isNew: true, rows: new Map(rows.map((row) => [row.key, row])) };
  }));
  const uploads = await Promise.all((meta.uploads ?? []).map(async (upload) => {
    return { upload, bytes: await bytesOfAttachment(step, idOf(upload)) };
  }));
  const spaces = { list: await readSpaces(step), owned: await readOwned(step), entries: await spaceEntries(step) };
  const aside = (await readAside(step)).filter(({ file }) => !file);
  return { meta, queue, tables, uploads, aside, spaces, files: await filesOf(step) };
}

/** @param {Step} step */
async function filesOf(step) {
  const cache = await cacheOf(step);
  return Promise.all((await fileEntries(step)).map(async (entry) => {
    const id = idOf(entry), aside = await step.records.get(asideNameOf(id)), bytes = await bytesOfAttachment(step, id);
    return { id, cached: cache.get(id), bytes, entry: aside ?? entry, isAside: Boolean(aside) };
  }));
}

/**
 * Takes the files and the spaces, which a restore under the new URL may have lost.
 * @type {(step: Step, former: Contents, hasNeverConnected: boolean) => Promise<void>}
 */
async function takeFilesAndSpaces(step, { meta: { spaces: version }, files, spaces }, hasNeverConnected) {
  const { meta, records } = step, cache = await cacheOf(step), entries = [];
  for (const { id, cached, bytes, entry, isAside } of files) {
    if (!cached || cache.has(id) || uploadOf(step, id)) continue;
    cache.set(id, cached);
    records.put(`b${id}`, bytes);
    if (isAside || !hasNeverConnected) entries.push(entry);
  }
  records.put("a", cache);
  if (hasNeverConnected && !meta.spaces) {
    meta.spaces = version;
    records.put("spaces", spaces.list);
    records.put("owned", spaces.owned);
  }
  await addAside(step, meta.spaces?.epoch === version?.epoch ? entries : [...entries, ...spaces.entries]);
}

/**
 * @param {Step} step
 * @param {Contents} former
 */
async function take(step, former) {
  const { meta, queue } = step, { issuer, user, login, cluster } = former.meta;
  if (meta.adopted?.includes(issuer)) return;
  meta.adopted = [...meta.adopted ?? [], issuer].slice(-MAX_ADOPTED);
  if (!meta.user) Object.assign(meta, { user, login });
  await addAside(step, former.aside);
  const hasNeverConnected = !queue.header.clock;
  await takeFilesAndSpaces(step, former, hasNeverConnected);
  if (hasNeverConnected) {
    for (const update of former.tables) await step.updateTable(update);
    meta.cluster = cluster;
    if (former.meta.prefixes) addPrefixes(meta, former.meta.prefixes);
    meta.leader++; // a tab that is connecting must start again with this copy
    queue.setHeader({ clock: former.queue.header.clock, sendTimes: former.queue.header.sendTimes });
  } else {
    // The cluster may have been restored under the new URL, and then the former copy has the only newer entries.
    const entries = former.tables.flatMap(({ writable }) => writable);
    const rows = await Promise.all(entries.map(({ table, key }) => step.row(table, key)));
    await addAside(step, entries.filter((entry, i) => !keeps(rows[i], entry)));
  }
  const offset = queue.header.position;
  queue.setHeader({ position: offset + former.queue.header.position });
  for (const write of former.queue.writes.values()) {
    // A delivered write is only shown, and must be the first of its key.
    if (write.state !== "delivered" || !queue.last(idOf(write))) queue.update(shifted(write, offset), {});
  }
  for (const kept of former.queue.kept.values()) queue.setKept({ ...kept, position: kept.position + offset });
  for (const { upload, bytes } of former.uploads) {
    if (!uploadOf(step, idOf(upload))) await addUpload(step, { ...upload, round: 0 }, bytes);
  }
}

/**
 * Returns a write with all positions raised. The position 0 stands for the copy.
 * @type {(write: Write, offset: number) => Write}
 */
function shifted(write, offset) {
  const shift = (/** @type {number} */ position) => position && position + offset;
  return {
    ...write,
    round: 0,
    position: shift(write.position),
    firstPosition: write.firstPosition && shift(write.firstPosition),
    parent: write.parent && shift(write.parent),
    awaited: write.awaited.map((one) => ({ ...one, position: shift(one.position) })),
    mergedFrom: write.mergedFrom?.map(shift),
    parts: write.parts?.map((part) => shifted(part, offset)),
  };
}
