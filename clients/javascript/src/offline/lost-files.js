// The cached attachments that the cluster has lost. Package internal/model/lost in Go explains the rules.
//
// When there is a sign that the cluster has gone back, each cached file gets an entry of lost.js. Its bytes stay in the
// cache, which evicts no file that has such an entry.

import { toBytes } from "../encoding.js";
import { bytesOfAttachment, cacheOf, download, OCTETS, originOf, pathOf, updateCache } from "./attachments.js";
import { addAside, ask, ENDED_EPOCH, nameOf, recoverAt } from "./lost.js";
import { asKvnodeError } from "./remote.js";
import { epochOf } from "./space-copy.js";
import { idOf, keyBytes } from "./wire.js";

/** @import { Cached, Named } from "./attachments.js" */
/** @import { Step } from "./database.js" */
/** @import { Answer, Aside, Device, Members } from "./lost.js" */

/** How often a recovery reads its key again, because another upload came first. */
const MAX_ATTEMPTS = 4;
const NOT_FOUND = 404, PRECONDITION_FAILED = 412;

/** @type {(id: string) => Named} */
function namedBy(id) {
  const end = id.indexOf("\0");
  return { table: id.slice(0, end), key: id.slice(end + 1) };
}

/**
 * Returns the name of the record that a file has while it is set aside.
 * @param {string} id
 */
export function asideNameOf(id) {
  return nameOf({ ...namedBy(id), hash: 0n });
}

/** @type {(named: Named, cached: Cached, members?: Members) => Aside} */
function entryOf(named, { size, hash, type, context = "", uploadedAt = 0, expires, isLastCopy }, members = {}) {
  return {
    ...named, tableID: 0n, hash: 0n, context, editedAt: uploadedAt, seenAt: uploadedAt, expires,
    epoch: epochOf(isLastCopy ? { ...members, spacesEpoch: ENDED_EPOCH } : members, named.key),
    value: toBytes(JSON.stringify({ size, type })), file: { hash, type },
  };
}

/** @type {(step: Step) => Members | undefined} */
function membersOf({ meta }) {
  const copy = [...meta.tables.values()].find((table) => table.copy?.spacesEpoch)?.copy;
  return copy ?? { spacesEpoch: meta.spaces?.epoch };
}

/**
 * Returns entries for the cached files. A node cannot decide on one that was cached without its time.
 * @param {Step} step
 */
export async function fileEntries(step, members = membersOf(step)) {
  const dated = [...await cacheOf(step)].filter(([, { uploadedAt }]) => uploadedAt);
  return dated.map(([id, cached]) => entryOf(namedBy(id), cached, members));
}

/**
 * Asks about a cached file that a node no longer serves, and reports whether it may be lost. Others may then be too.
 * @type {(device: Device, named: Named, cached: Cached) => Promise<boolean>}
 */
export async function keepIfLost(device, named, cached) {
  const { database } = device;
  const { aside, members } = await database.transact("read", async (step) => {
    return { aside: await step.records.get(asideNameOf(idOf(named))), members: membersOf(step) };
  });
  const entry = aside ?? entryOf(named, cached, members), [answer] = await ask(device, [entry]);
  if (!afterFile(entry, answer)) return false;
  if (!aside) await database.transact("write", async (step) => addAside(step, await fileEntries(step)));
  return true;
}

/**
 * Completes a node's answer with what only the device knows.
 * @type {(device: Device, entry: Aside, answer: Answer) => Promise<Answer>}
 */
export async function refineAnswer(device, entry, answer) {
  const wasDeleted = entry.found === "older" && answer.found === "nothing";
  if (wasDeleted) return { verdict: "gone" };
  // The uploader has noted a slightly later time than the file has, so the "older" one may be the same.
  const isSame = answer.found === "older" && (await head(device, entry))?.hash === entry.file?.hash;
  return isSame ? { verdict: "present" } : answer;
}

/** @type {(entry: Aside, answer: Answer) => Aside | undefined} */
export function afterFile(entry, { verdict, found = entry.found }) {
  if (verdict === "lost") return entry.isLost && entry.found === found ? entry : { ...entry, isLost: true, found };
  return verdict === "undecided" ? entry : undefined;
}

/** @type {(device: Device, named: Named) => ReturnType<typeof download>} */
function head(device, named) {
  return download(device, "HEAD", named).catch((error) => {
    if (error.status !== NOT_FOUND) throw error;
    return undefined;
  });
}

/**
 * Uploads a lost file, unless its key has got a newer one. Returns the verdict.
 * @type {(device: Device, entry: Aside) => Promise<string>}
 */
export async function recoverFile(device, entry) {
  for (let attempt = 1; ; attempt++) {
    // The key is read first, so that the upload's condition covers the time of the answer. Without the right to read,
    // the answer or the upload says why.
    const present = await head(device, entry).catch(() => undefined);
    if (present && present.hash === entry.file?.hash) return recoverAt(device, entry);
    const [{ verdict }] = await ask(device, [entry]);
    if (verdict !== "lost") return verdict;
    try {
      return await upload(device, entry, present?.etag);
    } catch (error) {
      if (asKvnodeError(error).status !== PRECONDITION_FAILED || attempt === MAX_ATTEMPTS) throw error;
    }
  }
}

/** @type {(device: Device, entry: Aside, replaced?: string) => Promise<string>} */
async function upload(device, entry, replaced) {
  const { database, remote, signal } = device, id = idOf(entry), path = pathOf(entry.table), key = keyBytes(entry.key);
  const isListed = (/** @type {Step} */ step) => step.records.get(asideNameOf(id));
  const body = await database.transact("read", async (step) => await isListed(step) && bytesOfAttachment(step, id));
  if (!body) return "present"; // another tab has decided
  let answered = new Headers();
  await remote.call(path, {
    method: "PUT", body,
    query: { key, expires: entry.expires ? new Date(entry.expires).toISOString() : undefined },
    headers: { "Content-Type": entry.file?.type || OCTETS, [replaced ? "If-Match" : "If-None-Match"]: replaced ?? "*" },
    onHeaders: (headers) => { answered = headers; },
  }, signal);
  const verdict = await recoverAt(device, entry);
  if (verdict === "gone") {
    // The key was erased during the upload. It was then still absent, so the condition held.
    const headers = { "If-Match": answered.get("ETag") ?? "" };
    await remote.call(path, { method: "DELETE", query: { key }, headers }, signal);
    return verdict;
  }
  const cached = { ...originOf(answered), ...entry.file, size: body.length, expires: entry.expires };
  await database.transact("write", async (step) => await isListed(step) && updateCache(step, id, cached));
  return verdict;
}
