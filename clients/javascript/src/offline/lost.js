// The entries that the cluster has lost, as in a restore. Package internal/device/lost in Go explains the rules.
//
// An entry is set aside in the transaction that replaces it in the copy, and listed once a node has declared it lost.
// Its record is named x TABLE \0 KEY HASH.

import { fromBase64, toBase64, toBytes, toText } from "../encoding.js";
import { nodeError } from "../errors.js";
import { FORMAT } from "./database.js";
import { plainEntry } from "./entries.js";
import { hasKey } from "./follower.js";
import { areSame } from "./prefixes.js";
import { asKvnodeError } from "./remote.js";
import { epochOf, hasGoneBack } from "./space-copy.js";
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

/** @typedef {{key: Key, value: Uint8Array, context: string, editedAt: number, expires?: number}} Held */
/**
 * @typedef {Held & {table: string, tableID: bigint, hash: bigint, seenAt: number, isLost?: boolean,
 *   base?: Uint8Array, unansweredSince?: number, epoch?: string}} Aside `epoch` is the last one of the members of
 *   spaces in which the key was readable. If the right has ended within it, the user was removed.
 */
/**
 * @typedef {object} AsideSummary
 * @property {number} count
 * @property {number} [omitted] How many entries did not fit.
 * @property {number} revision It rises with each change of the records.
 * @property {number} additions It rises when entries are added.
 * @property {number} checkedRound A node has answered for all entries since this round of the queue began.
 */
/** @typedef {{verdict: string, base_base64?: string}} Answer */

const MAX_BYTES = 64 << 20, OVERHEAD = 1 << 10, BATCH = 256;
/** A lost entry may be erased later, or recovered by another device. So it too is asked about again. */
const MIN_PAUSE_MS = 2000, MAX_PAUSE_MS = 600_000;
/** A node before version 0.3.0 answers with one of these, and so does a proxy that allows only its routes. */
const NO_ROUTE = [403, 404, 405];
/** How long an entry is kept about which no node can be asked. No erasure reaches it. */
const MAX_UNANSWERED_MS = 7 * 86_400_000;
/** It stands for the members of spaces before a start from snapshots, which keeps their epoch. */
const ENDED_EPOCH = "ended";

/**
 * Keeps the entries that the result of a comparison is about to replace, or whose table or space has vanished.
 * @param {Step} step
 * @param {TableUpdate} update
 * @param {boolean} isCompared
 */
export async function setAside(step, update, isCompared) {
  const { table, copy, refusal } = update, old = step.meta.tables.get(table)?.copy;
  const mayHaveLost = isCompared || refusal === "no_table" || hasOtherMembers(old, copy);
  if (mayHaveLost) await addAside(step, await replacedBy(step, update));
  if (!copy?.spacesEpoch || !step.meta.aside?.count) return;
  const hasSameSpaces = old?.spacesEpoch === copy.spacesEpoch && areSame(old.read, copy.read);
  if (!hasSameSpaces || hasOtherMembers(old, copy)) await renewEpochs(step, table, copy);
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
  const held = new Map(atRisk.map((row) => [row.key, heldOf(row)]));
  for (const write of step.queue.writes.values()) {
    const { key, value, context, editTime: editedAt, expires } = write;
    const isAheadOfCopy = write.state === "delivered" && write.table === table && write.tableID === old.id;
    if (isAheadOfCopy && value) held.set(key, { key, value, context, editedAt, expires });
    else if (isAheadOfCopy) held.delete(key);
  }
  // A database of version 0.2.0 has only the times of its entries.
  const seenAt = [...held.values()].reduce((time, { editedAt }) => Math.max(time, editedAt), old.seenAt ?? 0);
  const replaced = [...held.values()].filter((one) => {
    const stays = !copy?.awaited.has(one.key) && keeps(rows.get(one.key), one);
    const wasWritable = hasOtherMembers(old, copy) && hasKey(old.write, one.key);
    return !stays && (wasWritable || hasKey((copy ?? old).write, one.key));
  });
  const former = hasGoneBack(old, copy) ? { ...old, spacesEpoch: ENDED_EPOCH } : old;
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
    if (entry.isLost) step.meta.format = FORMAT;
  }
  const { revision, additions } = summaryOf(step.meta);
  step.meta.aside = { count: names.size, omitted, revision: revision + 1, additions: additions + 1, checkedRound: 0 };
}

/** @type {(step: Step) => Promise<Aside[]>} */
export function readAside(step) {
  return step.records.range("x", "y");
}

/** @type {(meta: Meta) => AsideSummary} */
function summaryOf(meta) {
  return meta.aside ?? { count: 0, revision: 0, additions: 0, checkedRound: 0 };
}

/**
 * Replaces or removes an entry, unless another tab has removed it.
 * @param {Step} step
 * @param {string} name
 * @param {Aside | undefined} next
 */
async function updateAside({ records, meta }, name, next) {
  const stored = await records.get(name);
  if (!meta.aside || !stored) return;
  meta.aside.revision++;
  if (next?.isLost) meta.format = FORMAT;
  if (next) return records.put(name, { ...next, epoch: stored.epoch }); // it may have been renewed meanwhile
  records.delete(name);
  if (--meta.aside.count === 0) meta.aside.omitted = 0;
}

/**
 * Asks about the entries that are set aside, for as long as a connection lasts.
 * @param {Leader} leader
 * @param {Connection} connection
 */
export async function runLostChecks(leader, connection) {
  for (let last = "", dueAt = 0, repeats = 0, hasFailed = false; ;) {
    const { meta, queue } = leader.database, { count, additions } = summaryOf(meta);
    const cause = `${additions} ${queue.header.round}`, pause = cause === last ? dueAt - now().elapsed : 0;
    const isIdle = count === 0 || !connection.answeredAt;
    if (isIdle || pause > 0) {
      await connection.wait(isIdle ? Infinity : pause);
      continue;
    }
    repeats = cause === last ? repeats + 1 : 0;
    last = cause;
    const error = await checkAll(leader, connection.signal).then(() => undefined, asKvnodeError);
    if (error || hasFailed) leader.notePush(error);
    hasFailed = Boolean(error);
    dueAt = now().elapsed + (error ? pauseAfter(repeats, error) : Math.min(MIN_PAUSE_MS * 2 ** repeats, MAX_PAUSE_MS));
  }
}

/**
 * @param {Leader} leader
 * @param {AbortSignal} signal
 */
async function checkAll(leader, signal) {
  const { round } = leader.database.queue.header, { additions } = summaryOf(leader.database.meta);
  const left = await leader.transact("read", readAside);
  while (left.length > 0) {
    const answers = await askAbout(leader, left.slice(0, BATCH), signal), asked = left.splice(0, answers.length);
    await leader.transact("write", (step) => Promise.all(asked.map((entry, i) => {
      const next = after(entry, answers[i]);
      return next === entry ? undefined : updateAside(step, nameOf(entry), next);
    })));
  }
  await leader.transact("write", ({ meta }) => {
    if (meta.aside?.additions === additions) meta.aside.checkedRound = round;
  });
}

/** @type {(leader: Leader, entries: Aside[], signal: AbortSignal) => Promise<Answer[]>} */
async function askAbout(leader, entries, signal) {
  for (let failures = 0; ; failures++) {
    try {
      return await post(leader.remote, { entries: entries.map(encode) }, signal);
    } catch (cause) {
      const error = asKvnodeError(cause);
      if (NO_ROUTE.includes(error.status)) return entries.map(() => ({ verdict: "unanswered" }));
      // Each entry counts towards the user's rate. Starting over might never get to the last one.
      if (error.status !== 429) throw error;
      await leader.retry.wait(signal, pauseAfter(failures, error));
    }
  }
}

/** @type {(entry: Aside, answer: Answer) => Aside | undefined} */
function after(entry, { verdict, base_base64: base }) {
  if (verdict === "present" || verdict === "gone") return undefined;
  if (entry.isLost) return entry;
  if (verdict === "lost") return { ...entry, isLost: true, base: base === undefined ? undefined : fromBase64(base) };
  if (verdict === "unanswered") {
    if (!entry.unansweredSince) return { ...entry, unansweredSince: now().wall };
    return now().wall - entry.unansweredSince > MAX_UNANSWERED_MS ? undefined : entry;
  }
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
    return this.#database.transact("sync", (step) => updateAside(step, id, undefined));
  }

  /**
   * @param {string} id
   * @param {Remote} remote
   * @param {AbortSignal} signal
   */
  async recover(id, remote, signal) {
    /** @type {Aside | undefined} */
    const entry = await this.#database.transact("read", (step) => step.records.get(id));
    if (!entry) return; // another tab or device has decided
    const values = { value_base64: toBase64(entry.value), base_base64: entry.base && toBase64(entry.base) };
    const [{ verdict }] = await post(remote, { entries: [{ ...encode(entry), ...values }], recover: true }, signal);
    await this.discard(id);
    if (verdict !== "gone") return;
    throw nodeError({ code: "erased", message: "the entry is discarded: it is erased, expired or has no table" });
  }
}

/**
 * Reports whether a key of a content table has been erased since a time. Without the route, nothing says so.
 * @type {(remote: Remote, key: {table: string, key: Key}, since: number, signal: AbortSignal) => Promise<boolean>}
 */
export async function isErasedSince(remote, { table, key }, since, signal) {
  const entries = [{ table, key_base64: toBase64(keyBytes(key)), edited_at_ms: Math.floor(since) }];
  try {
    return (await post(remote, { entries }, signal))[0].verdict === "gone";
  } catch (error) {
    if (NO_ROUTE.includes(asKvnodeError(error).status)) return false;
    throw error;
  }
}

/**
 * Two restores can each lose a value of one key. Only the first that is recovered finds the key unchanged.
 * @type {(a: Aside, b: Aside) => number}
 */
function byKeyAndNewest(a, b) {
  if (idOf(a) === idOf(b)) return b.editedAt - a.editedAt;
  return idOf(a) < idOf(b) ? -1 : 1;
}

/** @type {(remote: Remote, request: object, signal: AbortSignal) => Promise<Answer[]>} */
async function post(remote, request, signal) {
  const body = toBytes(JSON.stringify(request)), headers = { "Content-Type": "application/json" };
  const { answers } = JSON.parse(toText(await remote.call("/v1/push/lost", { body, headers }, signal)));
  need(answers?.length > 0);
  return answers;
}

/** @param {Aside} entry */
function encode({ table, tableID, key, context, hash, editedAt, seenAt, expires, isLost, epoch }) {
  return {
    table, table_id: String(tableID), key_base64: toBase64(keyBytes(key)), hash: String(hash),
    context: epoch ? `${context}!${epoch}` : context,
    edited_at_ms: editedAt, seen_at_ms: seenAt, expires_at_ms: expires, lost: isLost,
  };
}

/** @type {(entry: Aside) => LostEntry} */
function describe(entry) {
  const value = plainEntry(entry.key, entry.value);
  return { id: nameOf(entry), table: entry.table, key: value.key, value, time: new Date(entry.editedAt).toISOString() };
}

/** @param {Aside} entry */
function nameOf(entry) {
  return `x${idOf(entry)}${entry.hash.toString(16).padStart(16, "0")}`;
}

/** @param {Aside} entry */
function sizeOf({ key, value, base }) {
  return OVERHEAD + key.length + value.length + (base?.length ?? 0);
}
