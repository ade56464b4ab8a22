// The stored list of a user's spaces, in the record "spaces". The record "members" has their last known members.
//
// The feed announces the version of the user's memberships with each table of spaces. When that changes, the leading
// tab fetches the list again. So a store whose user has never had a space sends no request.

import { toText } from "../encoding.js";
import { UnavailableError } from "../errors.js";
import { decodeSpace } from "../spaces.js";
import { hasKey } from "./follower.js";
import { asideNameOf, fileEntries } from "./lost-files.js";
import { fetchOwned, spaceEntries, storeOwned } from "./lost-spaces.js";
import { addAside, ENDED_EPOCH, nameOf, readSpacesAside, updateAside } from "./lost.js";
import { pauseAfter } from "./tasks.js";

/** @import { Member, Space } from "../types.js" */
/** @import { Connection } from "./connection.js" */
/** @import { Database, Meta, Step } from "./database.js" */
/** @import { Leader } from "./leader.js" */
/** @import { Remote } from "./remote.js" */

/**
 * @typedef {object} ListVersion
 * @property {number} version That of the list.
 * @property {number} announced That of the feed at the time.
 * @property {string} [epoch] It changes when the table of members is restored or created again.
 */

const MAX_MEMBERS_BYTES = 2 << 20;

/** @type {(step: Step) => Promise<{id: string, members: Member[]}[]>} */
export async function readMembers(step) {
  return await step.records.get("members") ?? [];
}

/**
 * Stores the members of a listed space. Those that were asked for the longest ago make room.
 * @type {(step: Step, id: string, members: Member[]) => Promise<void>}
 */
export async function storeMembers(step, id, members) {
  if (!(await readSpaces(step)).some((space) => space.id === id)) return;
  const all = [{ id, members }, ...(await readMembers(step)).filter((other) => other.id !== id)];
  let bytes = 0;
  step.records.put("members", all.filter((one) => {
    bytes += JSON.stringify(one).length;
    return bytes <= MAX_MEMBERS_BYTES;
  }));
}

/** @type {(step: Step) => Promise<Space[]>} */
export async function readSpaces(step) {
  return await step.records.get("spaces") ?? [];
}

/** @param {Meta} meta */
function announcedVersion({ tables }) {
  return Math.max(0, ...[...tables.values()].map(({ copy }) => copy?.spaces ?? 0));
}

/**
 * Keeps the list current for as long as a connection lasts.
 * @param {Leader} leader
 * @param {Connection} connection
 */
export async function runSpaceList({ database, remote, retry }, connection) {
  for (let failures = 0; ;) {
    const { version = 0, announced = 0 } = database.meta.spaces ?? {};
    if (!connection.answeredAt || announced === announcedVersion(database.meta)) {
      await connection.wait();
      continue;
    }
    try {
      const isFetched = version === announcedVersion(database.meta); // by the tab that has made the change
      await (isFetched ? database.transact("write", noteAnnounced) : fetchSpaces(database, remote, connection.signal));
      failures = 0;
    } catch (error) { // the documents do not depend on the list
      await retry.wait(connection.signal, pauseAfter(failures++, error));
    }
  }
}

/** @param {Step} step */
function noteAnnounced({ meta }) {
  if (meta.spaces?.version === announcedVersion(meta)) meta.spaces.announced = meta.spaces.version;
}

/**
 * Asks a node for the list, and stores it. Fails if the store knows of a later change.
 * @type {(database: Database, remote: Remote, signal: AbortSignal) => Promise<void>}
 */
export async function fetchSpaces(database, remote, signal) {
  const answer = JSON.parse(toText(await remote.call("/v1/spaces", { series: "spaces" }, signal)));
  /** @type {Space[]} */
  const spaces = answer.spaces.map(decodeSpace);
  const { version = 0, epoch } = answer, ids = new Set(spaces.map(({ id }) => id));
  const owned = await fetchOwned({ database, remote, signal }, answer.changed_at_ms);
  await database.transact("write", async (step) => {
    const { meta, records } = step, announced = announcedVersion(meta);
    // A restore takes the version back, and so does a start from a snapshot, which keeps the epoch.
    const stored = meta.spaces?.epoch === epoch ? meta.spaces : undefined;
    const least = stored && stored.announced <= announced ? Math.max(stored.version, announced) : announced;
    if (version < least) throw new UnavailableError("not_ready", "the node lacks a change of the spaces: try again");
    const ended = (await readSpaces(step)).filter(({ id }) => !ids.has(id)).map(({ prefix }) => prefix);
    const isRemoval = stored && version >= stored.version;
    if (!isRemoval) await addAside(step, await spaceEntries(step, { spacesEpoch: ENDED_EPOCH }));
    if (ended.length > 0) await (isRemoval ? dropRemains : keepAttachments)(step, ended);
    if (ended.length > 0) records.put("members", (await readMembers(step)).filter(({ id }) => ids.has(id)));
    records.put("spaces", spaces);
    await storeOwned(step, owned, answer.changed_at_ms);
    meta.spaces = { version, announced, epoch };
  });
}

/**
 * Marks the cached attachments of spaces that have vanished without a removal, so that they can still be read.
 * @type {(step: Step, prefixes: string[]) => Promise<void>}
 */
async function keepAttachments(step, prefixes) {
  const { records } = step;
  /** @type {Map<string, object>} See attachments.js. */
  const cache = await records.get("a") ?? new Map();
  for (const [id, cached] of cache) {
    if (hasKey(prefixes, id.slice(id.indexOf("\0") + 1))) cache.set(id, { ...cached, isLastCopy: true });
  }
  records.put("a", cache);
  await addAside(step, await fileEntries(step));
}

/**
 * Deletes what the store has of some spaces outside its copy, which the feed empties. Pending writes stay.
 * @type {(step: Step, prefixes: string[]) => Promise<void>}
 */
async function dropRemains(step, prefixes) {
  const { meta, records } = step;
  for (const entry of await readSpacesAside(step)) {
    if (prefixes.includes(entry.key)) await updateAside(step, nameOf(entry));
  }
  meta.overlaps = meta.overlaps.filter(({ key }) => !hasKey(prefixes, key));
  // This makes lost.js ask again at once, and a node answers "gone" for the entries that the user may not read.
  if (meta.aside) Object.assign(meta.aside, { additions: meta.aside.additions + 1, checkedRound: 0 });
  /** @type {Map<string, unknown>} See attachments.js. */
  const cache = await records.get("a") ?? new Map();
  for (const id of cache.keys()) {
    if (!hasKey(prefixes, id.slice(id.indexOf("\0") + 1))) continue;
    cache.delete(id);
    records.delete(`b${id}`);
    await updateAside(step, asideNameOf(id));
  }
  records.put("a", cache);
}
