// The overlaps of the person's edits. The nodes keep a report of each, and the record "overlaps" has a copy of those.
//
// The feed announces a digest of the list. When that differs from the copy's, the leading tab fetches the list again.
// A dismissed report is hidden at once, and the leading tab tells a node when it can.
//
// Two tabs of one device can also overlap behind a refused write. No node learns of that, so `meta.overlaps` has it.

import { toBytes, toText } from "../encoding.js";
import { decodeReport, dismissalsOf, OVERLAPS_PATH } from "../overlaps.js";
import { plainEntry } from "./entries.js";
import { pauseAfter } from "./tasks.js";
import { idOf } from "./wire.js";
import { xxh3 } from "./xxh3.js";

/** @import { OverlapReport } from "../overlaps.js" */
/** @import { Connection } from "./connection.js" */
/** @import { Database, Meta, Step } from "./database.js" */
/** @import { Leader } from "./leader.js" */
/** @import { Overlap } from "./types.js" */

/**
 * @typedef {object} ReportState
 * @property {string} announced The digest from the feed.
 * @property {string} digest That of the record.
 * @property {boolean} isDue There is news or a dismissal, and the leading tab has not yet tried to deal with it.
 * @property {{id: string, order: number, isSent: boolean}[]} dismissed The latest. A node that is cut off may still
 *   list them.
 */

const MAX_OWN_OVERLAPS = 100, MAX_DISMISSED = 400, MAX_DISMISSED_AT_ONCE = 200;

/** @type {(meta: Meta) => ReportState} */
function stateOf(meta) {
  return meta.reports ??= { announced: "", digest: "", isDue: false, dismissed: [] };
}

/** @type {(a: Pick<OverlapReport, "id" | "order">, b: Pick<OverlapReport, "id" | "order">) => boolean} */
function isSame(a, b) {
  return a.id === b.id && a.order === b.order;
}

/** @type {(meta: Meta, digest: string) => void} */
export function noteAnnounced(meta, digest) {
  if (digest === (meta.reports?.announced ?? "")) return;
  Object.assign(stateOf(meta), { announced: digest, isDue: true });
}

/** @param {Meta} meta */
function hasWork({ reports }) {
  if (!reports) return false;
  return reports.isDue || reports.announced !== reports.digest || reports.dismissed.some(({ isSent }) => !isSent);
}

/**
 * Keeps the reports current for as long as a connection lasts.
 * @param {Leader} leader
 * @param {Connection} connection
 */
export async function runReports(leader, connection) {
  for (let failures = 0, retryAt = 0; ;) {
    const { meta } = leader.database, pause = meta.reports?.isDue ? 0 : retryAt - performance.now();
    if (!connection.answeredAt || !hasWork(meta) || pause > 0) {
      await connection.wait(pause > 0 ? pause : Infinity);
      continue;
    }
    const before = structuredClone(stateOf(meta));
    const error = await exchange(leader, before, connection.signal).catch((cause) => cause);
    await leader.transact("write", (step) => {
      const state = stateOf(step.meta);
      const hasNewDismissal = state.dismissed.some((one) => !before.dismissed.some((old) => isSame(old, one)));
      state.isDue = state.announced !== before.announced || hasNewDismissal;
    });
    // The documents do not depend on the reports. A node behind a load balancer may also lack the announced ones.
    failures = hasWork(leader.database.meta) ? failures + 1 : 0;
    retryAt = failures > 0 ? performance.now() + pauseAfter(failures, error) : 0;
  }
}

/** @type {(leader: Leader, state: ReportState, signal: AbortSignal) => Promise<void>} */
async function exchange(leader, { announced, digest, dismissed }, signal) {
  const { remote, database } = leader, query = { device: database.queue.header.device };
  const unsent = dismissed.filter(({ isSent }) => !isSent).slice(0, MAX_DISMISSED_AT_ONCE);
  if (unsent.length > 0) {
    const body = toBytes(JSON.stringify(dismissalsOf(unsent))), headers = { "Content-Type": "application/json" };
    await remote.call(`${OVERLAPS_PATH}/dismiss`, { body, headers, query, series: "overlaps" }, signal);
    await leader.transact("write", ({ meta }) => {
      for (const one of stateOf(meta).dismissed) one.isSent ||= unsent.some((sent) => isSame(sent, one));
    });
  }
  if (announced === digest) return;
  const request = { query, series: "overlaps" };
  const fetchList = async () => JSON.parse(toText(await remote.call(OVERLAPS_PATH, request, signal)));
  const list = announced === "" ? { overlaps: [], digest: "" } : await fetchList();
  await leader.transact("write", ({ meta, records }) => {
    records.put("overlaps", list.overlaps.map(decodeReport));
    stateOf(meta).digest = list.digest;
  });
}

/**
 * Adds an overlap within this device, in place of an earlier one of the same write or at the same places.
 * @param {Meta} meta
 * @param {Meta["overlaps"][number]} added
 */
export function listOverlap(meta, added) {
  const others = meta.overlaps.filter((overlap) => {
    const hasSamePlaces = idOf(overlap) === idOf(added) && String(overlap.places) === String(added.places);
    return overlap.id !== added.id && !hasSamePlaces;
  });
  meta.overlaps = [...others, added].slice(-MAX_OWN_OVERLAPS);
}

/** OverlapList is what one tab shows in its status. */
export class OverlapList {
  #database;
  /** @type {{report: OverlapReport, overlap: Overlap}[]} */
  #loaded = [];
  #digest = "";
  /** @type {Overlap[]} */
  #ofDevice = [];

  /** @param {Database} database */
  constructor(database) {
    this.#database = database;
  }

  /** Reports whether the list has what the feed has announced, or that could not be fetched. */
  get isSettled() {
    return !this.#database.meta.reports?.isDue && !this.isStale;
  }

  get isStale() {
    return this.#digest !== (this.#database.meta.reports?.digest ?? "");
  }

  async load() {
    await this.#database.transact("read", async ({ meta, records }) => {
      /** @type {OverlapReport[]} */
      const reports = await records.get("overlaps") ?? [];
      const known = new Map(this.#loaded.map((one) => [JSON.stringify(one.report), one]));
      this.#loaded = reports.map((report) =>
        known.get(JSON.stringify(report)) ?? { report, overlap: describe(report) });
      this.#digest = meta.reports?.digest ?? "";
    });
  }

  /** Returns the overlaps that are not dismissed. Those that have not changed are the same objects as before. */
  shown() {
    const { overlaps, reports, tables } = this.#database.meta;
    this.#ofDevice = overlaps.map((one) => this.#ofDevice.find(({ id }) => id === one.id) ?? {
      ...one, key: plainEntry(one.key, null).key, place: [], outcome: "merged", loser: {}, winner: {}, cut: true,
    });
    const isShown = (/** @type {OverlapReport} */ report) => {
      return tables.has(report.table) && !reports?.dismissed.some((one) => isSame(one, report));
    };
    return [...this.#ofDevice, ...this.#loaded.filter(({ report }) => isShown(report)).map(({ overlap }) => overlap)];
  }

  /** @type {(step: Step, id: number) => void} */
  dismiss({ meta }, id) {
    meta.overlaps = meta.overlaps.filter((overlap) => overlap.id !== id);
    const report = this.#loaded.find(({ overlap }) => overlap.id === id)?.report;
    if (!report) return;
    const state = stateOf(meta), others = state.dismissed.filter((one) => one.id !== report.id);
    state.dismissed = [...others, { id: report.id, order: report.order, isSent: false }].slice(-MAX_DISMISSED);
    state.isDue = true;
  }
}

/** @type {(report: OverlapReport) => Overlap} */
function describe({ id, order, pointer, ...rest }) {
  return { ...rest, id: Number(xxh3(toBytes(`${id} ${order}`)) >> 12n), places: [pointer] };
}
