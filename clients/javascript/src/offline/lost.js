// The entries that the cluster has lost, as in a restore. Package internal/model/lost in Go explains the rules.
//
// An entry is set aside in the transaction that replaces it in the copy, and listed once a node has declared it lost.
// Its record is named x TABLE \0 KEY HASH.
// An entry can also stand for a file (lost-files.js) or a space (lost-spaces.js).

import { fromBase64, toBase64, toBytes, toText } from "../encoding.js";
import { nodeError, UnavailableError } from "../errors.js";
import { updateCache } from "./attachments.js";
import { END, FORMAT_OF_LOST, raiseFormat } from "./database.js";
import { plainEntry } from "./entries.js";
import { hashOfSibling, hasMerged } from "./feed-codec.js";
import { hasKey } from "./follower.js";
import { afterFile, fileEntries, recoverFile, refineAnswer } from "./lost-files.js";
import { askAboutSpace, recoverSpace, spaceEntries } from "./lost-spaces.js";
import { areSame, covers, spanOf } from "./prefixes.js";
import { asKvnodeError } from "./remote.js";
import { epochOf, hasGoneBack } from "./space-copy.js";
import { fetchSpaces } from "./space-list.js";
import { now, pauseAfter } from "./tasks.js";
import { idOf, isEqual, keyBytes, need } from "./wire.js";
import { xxh3 } from "./xxh3.js";

/** @import { Connection } from "./connection.js" */
/** @import { Database, Meta, Step } from "./database.js" */
/** @import { Row } from "./feed-codec.js" */
/** @import { Copied, TableUpdate } from "./follower.js" */
/** @import { Leader } from "./leader.js" */
/** @import { Remote } from "./remote.js" */
/** @import { LostEntry } from "./types.js" */
/** @import { Key } from "./wire.js" */

/**
 * @typedef {{key: Key, value: Uint8Array, context: string, editedAt: number, expires?: number,
 *   siblings?: {hash: string, edited_at_ms: number}[]}} Held
 */
/**
 * @typedef {Held & {table: string, tableID: bigint, hash: bigint, seenAt: number, isLost?: boolean,
 *   base?: Uint8Array, epoch?: string, file?: {hash?: string, type?: string}, found?: string,
 *   space?: {changedAt: number}}} Aside `epoch` is the last one of the members of spaces in which the key was readable.
 *   If the right has ended within it, the user was removed. `found` is from the last answer that had it.
 */
/**
 * @typedef {object} AsideSummary
 * @property {number} count
 * @property {number} [omitted] How many entries did not fit.
 * @property {number} revision It rises with each change of the records.
 * @property {number} additions It rises when entries are added.
 * @property {number} checkedRound A node has answered for all entries since this round of the queue began.
 */
/** @typedef {{verdict: string, base_base64?: string, found?: string}} Answer */
/** @typedef {{database: Database, remote: Remote, signal: AbortSignal, memberName?: string}} Device */
/** @typedef {Partial<Pick<Copied, "spacesEpoch" | "spacesProofs">>} Members */

const MAX_BYTES = 64 << 20, OVERHEAD = 1 << 10, BATCH = 256, MAX_SIBLINGS = 64;
/** A lost entry may be erased later, or recovered by another device. So it too is asked about again. */
const MIN_PAUSE_MS = 2000, MAX_PAUSE_MS = 600_000;
/** The kept writes are asked about more often, and in batches that fit a poor link. */
const MAX_KEPT_PAUSE_MS = 16_000, KEPT_BATCH = 64;
/** It stands for the members of spaces before a start from snapshots, which keeps their epoch. */
export const ENDED_EPOCH = "ended";

/**
 * Keeps the entries that the result of a comparison is about to replace, or whose table or space has vanished.
 * @param {Step} step
 * @param {TableUpdate} update
 * @param {boolean} isCompared
 */
export async function setAside(step, update, isCompared) {
  const { table, copy, refusal } = update, old = step.meta.tables.get(table)?.copy;
  const mayHaveLost = isCompared || refusal === "no_table" || hasOtherMembers(old, copy);
  const replaced = mayHaveLost ? await replacedBy(step, update) : [];
  await addAside(step, replaced);
  if (old) await setOthersAside(step, old, copy, replaced.length > 0);
  if (!copy?.spacesEpoch || !step.meta.aside?.count) return;
  const hasSameSpaces = old?.spacesEpoch === copy.spacesEpoch && areSame(old.read, copy.read);
  if (!hasSameSpaces || hasOtherMembers(old, copy)) await renewEpochs(step, table, copy);
}

/**
 * Keeps the spaces and the files, which no feed compares, if a table suggests that the cluster has gone back.
 * @type {(step: Step, old: Copied, next: Copied | undefined, hasReplaced: boolean) => Promise<void>}
 */
async function setOthersAside(step, old, next, hasReplaced) {
  if (hasOtherMembers(old, next)) {
    const former = formerMembers(old, next);
    // The list of spaces may have shown the loss first, and has no proofs.
    for (const entry of (await readAside(step)).filter(({ epoch }) => epoch === ENDED_EPOCH)) {
      step.records.put(nameOf(entry), { ...entry, epoch: epochOf({ ...old, spacesEpoch: ENDED_EPOCH }, entry.key) });
    }
    await addAside(step, [...await spaceEntries(step, former), ...await fileEntries(step, former)]);
  } else if (hasReplaced || old.id !== next?.id) {
    await addAside(step, await fileEntries(step));
  }
}

/** @type {(old: Copied, next?: Copied) => Copied} */
function formerMembers(old, next) {
  return hasGoneBack(old, next) ? { ...old, spacesEpoch: ENDED_EPOCH } : old;
}

/**
 * Reports whether the table with the members of spaces was replaced, or has gone back, between two copies.
 * @type {(old?: Copied, next?: Copied) => boolean}
 */
function hasOtherMembers(old, next) {
  return old?.spacesEpoch && next ? old.spacesEpoch !== next.spacesEpoch || hasGoneBack(old, next) : false;
}

/**
 * Notes which entries are of spaces that the user has after a restore, so that a later removal drops them.
 * @type {(step: Step, table: string, copy: Copied) => Promise<void>}
 */
async function renewEpochs(step, table, copy) {
  const readable = (await readAside(step)).filter((entry) => entry.table === table && hasKey(copy.read, entry.key));
  for (const entry of readable.filter((one) => one.epoch !== epochOf(copy, one.key))) {
    step.records.put(nameOf(entry), { ...entry, epoch: epochOf(copy, entry.key) });
    summaryOf(step.meta).additions++; // a node can now compare it with its key
  }
}

/** @type {(step: Step, update: TableUpdate) => Promise<Aside[]>} */
export async function replacedBy(step, { table, copy, isNew, rows }) {
  const old = step.meta.tables.get(table)?.copy;
  if (!old?.allowsOfflineWrites) return [];
  const keys = [...rows.keys(), ...copy?.awaited.keys() ?? []];
  const stored = isNew ? await step.rows(table) : await Promise.all(keys.map((key) => step.row(table, key)));
  const atRisk = stored.flatMap((row) => row ?? []).filter((row) => isNew || !follows(rows.get(row.key), row));
  /** @type {Map<Key, Held>} */
  const held = new Map(atRisk.map((row) => [row.key, { ...heldOf(row), siblings: siblingsOf(row) }]));
  for (const write of step.queue.writes.values()) {
    const { key, value, context, editTime: editedAt, expires } = write;
    const isDelivered = write.state === "delivered" && write.table === table && write.tableID === old.id;
    const isAheadOfCopy = isDelivered && !hasMerged(await step.row(table, key), context);
    if (isAheadOfCopy && value) held.set(key, { key, value, context, editedAt, expires });
    else if (isAheadOfCopy) held.delete(key);
  }
  // A database of version 0.2.0 has only the times of its entries.
  const seenAt = [...held.values()].reduce((time, { editedAt }) => Math.max(time, editedAt), old.seenAt ?? 0);
  const replaced = [...held.values()].filter((one) => {
    const stays = !copy?.awaited.has(one.key) && keeps(rows.get(one.key), one);
    // A restore can also take a record away from its holder. A node tells that from a right that has ended.
    const isOfReplacedTable = copy?.id !== old.id && covers(copy?.followed, spanOf(one.key));
    const mayHaveLostRight = hasOtherMembers(old, copy) || isOfReplacedTable;
    const wasWritable = mayHaveLostRight && hasKey(old.write, one.key);
    return !stays && (wasWritable || hasKey((copy ?? old).write, one.key));
  });
  const former = formerMembers(old, copy);
  return replaced.map((one) => {
    // A row that awaits a large value is outdated, and the backup may have that value.
    const isOutdated = old.awaited.has(one.key), epoch = epochOf(former, one.key);
    return { ...one, table, tableID: old.id, hash: xxh3(one.value), epoch, seenAt: isOutdated ? one.editedAt : seenAt };
  });
}

/**
 * Reports whether a row has a value from the same edit. Two sales can each make 9 of 10.
 * @type {(row: Row | undefined, held: Held) => boolean}
 */
export function keeps(row, { value, editedAt }) {
  return row ? isEqual(row.value, value) && heldOf(row).editedAt === editedAt : false;
}

/**
 * Reports whether the actors that wrote a row have written its key again, which saves asking. If the dot was a:5 and is
 * a:9, then a had the old row: a node that starts from a snapshot is a new actor.
 * @param {Row | undefined} next
 * @param {Row} row
 */
function follows(next, row) {
  const [newer, older] = [next?.siblings ?? [], row.siblings].map((all) => all.map(({ dot }) => dot.split(":")));
  return older.every(([actor, counter]) => newer.some((dot) => dot[0] === actor && Number(dot[1]) > Number(counter)));
}

/** @type {(row: Row) => Held} */
function heldOf({ key, value, context, siblings, expires }) {
  const editedAt = Math.floor(Math.max(0, ...siblings.map(({ time }) => time)) / 1000);
  return { key, value, context, editedAt, expires: Math.floor(expires / 1000) };
}

/** @type {(row: Row) => Held["siblings"]} */
function siblingsOf({ siblings }) {
  if (siblings.length > MAX_SIBLINGS) return undefined;
  return siblings.map((sibling) => {
    return { hash: String(hashOfSibling(sibling)), edited_at_ms: Math.floor(sibling.time / 1000) };
  });
}

/**
 * Adds as many entries as fit. The newest are the most likely to be lost.
 * @param {Step} step
 * @param {Aside[]} entries
 */
export async function addAside(step, entries) {
  if (entries.length === 0) return;
  const held = await readAside(step), names = new Set(held.map(nameOf));
  let bytes = held.reduce((sum, entry) => sum + sizeOf(entry), 0), { omitted = 0 } = summaryOf(step.meta);
  for (const entry of entries.filter((one) => !names.has(nameOf(one))).sort((a, b) => b.editedAt - a.editedAt)) {
    bytes += sizeOf(entry);
    if (bytes > MAX_BYTES) {
      omitted++;
      continue;
    }
    step.records.put(nameOf(entry), entry);
    names.add(nameOf(entry));
    if (entry.isLost) raiseFormat(step.meta, FORMAT_OF_LOST);
  }
  const { revision, additions } = summaryOf(step.meta);
  step.meta.aside = { count: names.size, omitted, revision: revision + 1, additions: additions + 1, checkedRound: 0 };
}

/** @type {(step: Step) => Promise<Aside[]>} */
export function readAside(step) {
  return step.records.range("x", "y");
}

/**
 * Returns the entries of whole spaces.
 * @type {(step: Step) => Promise<Aside[]>}
 */
export function readSpacesAside(step) {
  return step.records.range("x\0", `x\0${END}`);
}

/** @type {(meta: Meta) => AsideSummary} */
function summaryOf(meta) {
  return meta.aside ?? { count: 0, revision: 0, additions: 0, checkedRound: 0 };
}

/**
 * Replaces or removes an entry, unless another tab has removed it.
 * @param {Step} step
 * @param {string} name
 * @param {Aside} [next]
 */
export async function updateAside({ records, meta }, name, next) {
  const stored = await records.get(name);
  if (!meta.aside || !stored) return;
  meta.aside.revision++;
  if (next?.isLost) raiseFormat(meta, FORMAT_OF_LOST);
  if (next) return records.put(name, { ...next, epoch: stored.epoch }); // it may have been renewed meanwhile
  records.delete(name);
  if (--meta.aside.count === 0) meta.aside.omitted = 0;
}

/**
 * Removes an entry, and the bytes of a file.
 * @type {(step: Step, name: string) => Promise<void>}
 */
async function discardAside(step, name) {
  const entry = await step.records.get(name);
  if (entry?.file) await updateCache(step, idOf(entry), undefined);
  await updateAside(step, name, undefined);
}

/**
 * Drops the entry that was set aside for a lost write, which a node has just got again.
 * @type {(step: Step, write: {table: string, key: Key, value: Uint8Array | null}) => Promise<void>}
 */
export async function dropResent(step, { table, key, value }) {
  if (value) await updateAside(step, nameOf({ table, key, hash: xxh3(value) }));
}

/**
 * Asks about the kept writes and the entries that are set aside, for as long as a connection lasts.
 * @param {Leader} leader
 * @param {Connection} connection
 */
export async function runLostChecks(leader, connection) {
  for (let last = "", dueAt = 0, repeats = 0, hasFailed = false; ;) {
    const { meta, queue } = leader.database, { count, additions } = summaryOf(meta);
    const hasKept = queue.kept.size > 0, maxPause = hasKept ? MAX_KEPT_PAUSE_MS : MAX_PAUSE_MS;
    const cause = `${additions} ${queue.header.round} ${hasKept}`, pause = cause === last ? dueAt - now().elapsed : 0;
    const isIdle = count === 0 && !hasKept || !connection.answeredAt;
    if (isIdle || pause > 0) {
      await connection.wait(isIdle ? Infinity : pause);
      continue;
    }
    repeats = cause === last ? repeats + 1 : 0;
    last = cause;
    await checkKept(leader, connection.signal).catch(() => {}); // it is repeated, and nobody waits for a kept write
    const error = await checkAll(leader, connection.signal).then(() => undefined, asKvnodeError);
    if (error || hasFailed) leader.notePush(error);
    hasFailed = Boolean(error);
    dueAt = now().elapsed + (error ? pauseAfter(repeats, error) : Math.min(MIN_PAUSE_MS * 2 ** repeats, maxPause));
  }
}

/**
 * Asks about the kept writes, oldest first, until the node can decide none of a batch.
 * @type {(leader: Leader, signal: AbortSignal) => Promise<void>}
 */
async function checkKept(leader, signal) {
  for (;;) {
    const questions = leader.database.queue.keeping.questions(KEPT_BATCH);
    if (questions.length === 0) return;
    const entries = questions.map(({ table, key, answer: { tableID, context } }) => {
      return { table, table_id: String(tableID), key_base64: toBase64(keyBytes(key)), context, delivered: true };
    });
    const answers = await post({ remote: leader.remote, signal }, { entries });
    if (answers.every(({ verdict }) => verdict === "undecided")) return;
    await leader.transact("write", ({ queue }) => {
      answers.forEach(({ verdict }, i) => queue.keeping.decide(questions[i], verdict));
    });
  }
}

/**
 * @param {Leader} leader
 * @param {AbortSignal} signal
 */
async function checkAll(leader, signal) {
  const { round } = leader.database.queue.header, { additions } = summaryOf(leader.database.meta);
  // The edits of some entries may come back by themselves. Nobody must recover those by hand.
  const left = await leader.transact("read", async (step) => {
    return (await readAside(step)).filter((entry) => !step.queue.keeping.mayResend(entry));
  });
  while (left.length > 0) {
    const answers = await askAbout(leader, left.slice(0, BATCH), signal), asked = left.splice(0, answers.length);
    await leader.transact("write", async (step) => {
      for (const [i, entry] of asked.entries()) {
        const next = (entry.file ? afterFile : after)(entry, answers[i]);
        if (answers[i].verdict === "gone") await discardAside(step, nameOf(entry));
        else if (next !== entry) await updateAside(step, nameOf(entry), next);
      }
    });
  }
  await leader.transact("write", ({ meta }) => {
    if (meta.aside?.additions === additions) meta.aside.checkedRound = round;
  });
}

/** @type {(leader: Leader, entries: Aside[], signal: AbortSignal) => Promise<Answer[]>} */
async function askAbout(leader, entries, signal) {
  for (let failures = 0; ; failures++) {
    try {
      return await ask({ database: leader.database, remote: leader.remote, signal }, entries);
    } catch (cause) {
      const error = asKvnodeError(cause);
      // Each entry counts towards the user's rate. Starting over might never get to the last one.
      if (error.status !== 429) throw error;
      await leader.retry.wait(signal, pauseAfter(failures, error));
    }
  }
}

/**
 * Returns the answers for the first entries, and at least one. Spaces must come first, as they do among the records.
 * @type {(device: Device, entries: Aside[]) => Promise<Answer[]>}
 */
export async function ask(device, entries) {
  if (entries[0].space) return [await askAboutSpace(device, entries[0])];
  const answers = await post(device, { entries: entries.map(encode) });
  // If that fails, a file is listed needlessly, and recovering it changes nothing.
  return Promise.all(answers.map((answer, i) => refineAnswer(device, entries[i], answer).catch(() => answer)));
}

/** @type {(entry: Aside, answer: Answer) => Aside | undefined} */
function after(entry, { verdict, base_base64: base }) {
  if (verdict === "present" || verdict === "gone") return undefined;
  if (entry.isLost) return entry;
  if (verdict === "lost") return { ...entry, isLost: true, base: base === undefined ? undefined : fromBase64(base) };
  return verdict === "replaced" ? undefined : entry;
}

/** LostList is one tab's view of the lost entries. */
export class LostList {
  /** @type {LostEntry[]} */
  entries = [];
  counts = { undecided: 0, omitted: 0 };

  #database;
  #revision = 0;

  /** @param {Database} database */
  constructor(database) {
    this.#database = database;
  }

  get isStale() {
    return this.#revision !== summaryOf(this.#database.meta).revision;
  }

  /**
   * Reports whether the list has what a node has said since a round of the queue began.
   * @param {number} round
   */
  isCheckedSince(round) {
    const { count, checkedRound } = summaryOf(this.#database.meta);
    return !this.isStale && (count === 0 || checkedRound >= round);
  }

  /** @param {() => void} onLoad It is called before anybody can see that the list is no longer stale. */
  load(onLoad) {
    return this.#database.transact("read", async (step) => {
      if (!this.isStale) return;
      const known = new Map(this.entries.map((one) => [one.id, one]));
      const lost = (await readAside(step)).filter(({ isLost }) => isLost).sort(byKeyAndNewest);
      if (known.size === 0 && lost.length > 0) {
        console.warn("kvnode: the cluster has lost entries that this device has, as in a restore. " +
          "Pass each of status().lost to store.recover or store.discard.");
      }
      this.entries = lost.map((entry) => known.get(nameOf(entry)) ?? describe(entry));
      const { count, omitted = 0, revision } = summaryOf(step.meta);
      this.counts = { undecided: count - lost.length, omitted };
      this.#revision = revision;
      onLoad();
    });
  }

  /** @param {string} id */
  discard(id) {
    return this.#database.transact("sync", (step) => discardAside(step, id));
  }

  /**
   * @param {string} id
   * @param {Remote} remote
   * @param {AbortSignal} signal
   * @param {string} [memberName]
   */
  async recover(id, remote, signal, memberName) {
    /** @type {Aside | undefined} */
    const entry = await this.#database.transact("read", (step) => step.records.get(id));
    if (!entry) return; // another tab or device has decided
    const device = { database: this.#database, remote, signal, memberName };
    const space = await this.#database.transact("read", (step) => lostSpaceOf(step, entry));
    const isSpaceGone = space && await recoverEntry(device, space) === "gone";
    if (isSpaceGone) await this.discard(id);
    else if (await recoverEntry(device, entry) !== "gone") return;
    const message = "the entry is discarded: it is erased, deleted, expired or has no table";
    throw nodeError({ code: "erased", message });
  }
}

/**
 * Returns the entry of the space that has to come back before a document or a file.
 * @type {(step: Step, entry: Aside) => Promise<Aside | undefined>}
 */
async function lostSpaceOf(step, { key, space }) {
  // Recovering a document of a space that the user still has must not bring back its lost members.
  const isMember = [...step.meta.tables.values()].some(({ copy }) => copy?.spacesEpoch && hasKey(copy.read, key));
  if (space || isMember) return undefined;
  return (await readSpacesAside(step)).filter((one) => key.startsWith(one.key)).at(-1);
}

/**
 * Sends an entry of any kind, removes it, and returns the verdict.
 * @type {(device: Device, entry: Aside) => Promise<string>}
 */
async function recoverEntry(device, entry) {
  const { database, remote, signal } = device, name = nameOf(entry);
  const send = entry.file ? recoverFile : recoverAt;
  const verdict = entry.space ? await recoverSpace(device, entry) : await send(device, entry);
  if (verdict === "undecided") {
    throw new UnavailableError("not_ready", "the node cannot tell whether the file is still lost: try again later");
  }
  await database.transact("sync", (step) => verdict === "gone" ? discardAside(step, name) : updateAside(step, name));
  if (entry.space) await fetchSpaces(database, remote, signal).catch(() => {}); // the leading tab tries again
  return verdict;
}

/**
 * Recovers a document, or confirms that a file is recovered. Returns the verdict.
 * @type {(device: Device, entry: Aside) => Promise<string>}
 */
export async function recoverAt(device, entry) {
  const values = { value_base64: toBase64(entry.value), base_base64: entry.base && toBase64(entry.base) };
  const sent = { ...encode(entry), ...entry.file ? {} : values, siblings: entry.siblings };
  const answers = await post(device, { entries: [sent], recover: true });
  return answers[0].verdict;
}

/**
 * Reports whether a key of a content table has been erased since a time.
 * @type {(remote: Remote, key: {table: string, key: Key}, since: number, signal: AbortSignal) => Promise<boolean>}
 */
export async function isErasedSince(remote, { table, key }, since, signal) {
  const entries = [{ table, key_base64: toBase64(keyBytes(key)), edited_at_ms: Math.floor(since) }];
  return (await post({ remote, signal }, { entries }))[0].verdict === "gone";
}

/**
 * Two restores can each lose a value of one key. Only the first that is recovered finds the key unchanged.
 * @type {(a: Aside, b: Aside) => number}
 */
function byKeyAndNewest(a, b) {
  if (idOf(a) === idOf(b)) return b.editedAt - a.editedAt;
  return idOf(a) < idOf(b) ? -1 : 1;
}

/** @type {(device: Omit<Device, "database">, path: string, request: object) => Promise<any>} */
export async function postJSON({ remote, signal }, path, request) {
  const body = toBytes(JSON.stringify(request)), headers = { "Content-Type": "application/json" };
  return JSON.parse(toText(await remote.call(path, { body, headers }, signal)));
}

/** @type {(device: Omit<Device, "database">, request: object) => Promise<Answer[]>} */
async function post(device, request) {
  const { answers } = await postJSON(device, "/v1/push/lost", request);
  need(answers?.length > 0);
  return answers;
}

/** @param {Aside} entry */
function encode({ table, tableID, key, context, hash, editedAt, seenAt, expires, isLost, epoch, file, found }) {
  return {
    table, table_id: String(tableID), key_base64: toBase64(keyBytes(key)), hash: String(hash),
    context: epoch ? `${context}!${epoch}` : context,
    edited_at_ms: editedAt, seen_at_ms: seenAt, expires_at_ms: expires,
    // All files of a lost space are listed, also those that the backup has, or that were deleted before it.
    lost: file ? Boolean(found) : isLost,
  };
}

/** @type {(entry: Aside) => LostEntry} */
function describe(entry) {
  const value = plainEntry(entry.key, entry.value);
  const time = new Date(entry.editedAt).toISOString();
  const kind = { ...entry.file && { attachment: true }, ...entry.space && { space: true } };
  return { id: nameOf(entry), table: entry.table, key: value.key, value, time, ...kind };
}

/** @param {Pick<Aside, "table" | "key" | "hash">} entry */
export function nameOf(entry) {
  return `x${idOf(entry)}${entry.hash.toString(16).padStart(16, "0")}`;
}

/** @param {Aside} entry */
function sizeOf({ key, value, base }) {
  return OVERHEAD + key.length + value.length + (base?.length ?? 0);
}
