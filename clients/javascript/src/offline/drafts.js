// Stores unfinished catch-ups as they arrive, so that they continue after the page is loaded again.
//
// `meta.drafts` describes each. The record `d TABLE \0 KEY` has what a draft knows of one key. The rows of a first copy
// go straight to their final records, which nobody reads before the table has a copy. So publishing it writes little.
// Only a comparison continues a stored draft, and that corrects whatever is missing or outdated.

import { END, isStorageFull } from "./database.js";
import { idOf } from "./wire.js";

/** @import { Step } from "./database.js" */
/** @import { Draft, Unfinished } from "./follower.js" */
/** @import { Leader } from "./leader.js" */

/** A smaller catch-up of an existing copy costs less to repeat than to store twice, and to compare. */
const MIN_STORED_BYTES = 256 << 10;

/** StoredDrafts keeps the records equal to a leader's unfinished drafts. */
export class StoredDrafts {
  #leader;
  #isFull = false;

  /** @param {Leader} leader */
  constructor(leader) {
    this.#leader = leader;
  }

  /**
   * Loads the drafts of earlier leaders.
   * @param {Step} step
   */
  async load(step) {
    const { unfinished } = this.#leader;
    for (const [table, { id, isNew, isFirst, bytes }] of step.meta.drafts ?? []) {
      const { copy } = step.meta.tables.get(table) ?? {};
      // In a database that version 0.2.0 has used, the copy may have been replaced since.
      const fitsCopy = isFirst ? !copy : copy && isNew === (copy.id !== id);
      if (unfinished.has(table) || !fitsCopy) continue;
      const rows = new Map((isFirst ? await step.rows(table) : []).map((row) => [row.key, row]));
      const awaited = new Map(isNew ? [] : copy?.awaited);
      unfinished.set(table, await withRecords(step, table, { copy: { id, awaited }, rows, isNew, bytes }));
    }
  }

  /**
   * Stores what has changed in the drafts that are not published.
   * @param {Iterable<Draft>} drafts
   */
  async save(drafts) {
    const { unfinished, database } = this.#leader;
    for (const draft of drafts) {
      if (this.#isFull || unfinished.get(draft.table) !== draft) continue;
      const isFirst = !database.meta.tables.get(draft.table)?.copy;
      const isDue = draft.unsaved ? draft.unsaved.size > 0 : draft.bytes >= (isFirst ? 1 : MIN_STORED_BYTES);
      if (!isDue) continue;
      try {
        await this.#leader.transact("write", (step) => write(step, draft, isFirst));
        draft.unsaved = new Map();
      } catch (error) {
        if (!isStorageFull(error)) throw error;
        await this.makeRoom();
      }
    }
  }

  /** Deletes the stored drafts, because edits need the space more. From then on they are only in memory. */
  async makeRoom() {
    this.#isFull = true;
    for (const draft of this.#leader.unfinished.values()) draft.unsaved = undefined;
    const tables = [...this.#leader.database.meta.drafts?.keys() ?? []];
    if (tables.length === 0) return;
    const deleteAll = (/** @type {Step} */ step) => tables.forEach((table) => step.deleteDraft(table));
    await this.#leader.transact("delete", deleteAll); // this works above the quota, but cannot store `meta`
    await this.#leader.transact("write", deleteAll);
  }
}

/**
 * @param {Step} step
 * @param {string} table
 * @param {Unfinished} draft
 * @returns {Promise<Unfinished>}
 */
async function withRecords(step, table, draft) {
  for await (const page of step.pages(`d${idOf({ table, key: "" })}`, { from: "", to: END })) {
    for (const { key, row, hasRow, awaited } of page) {
      if (hasRow) draft.rows.set(key, row);
      if (awaited) draft.copy.awaited.set(key, awaited);
      else draft.copy.awaited.delete(key);
    }
  }
  return { ...draft, unsaved: new Map() };
}

/**
 * @param {Step} step
 * @param {Draft} draft
 * @param {boolean} isFirst
 */
async function write(step, { table, copy, rows, unsaved, isNew, bytes, fraction }, isFirst) {
  if (!unsaved) step.deleteDraft(table);
  for (const key of unsaved?.keys() ?? new Set([...rows.keys(), ...copy.awaited.keys()])) {
    const id = idOf({ table, key }), row = rows.get(key), awaited = copy.awaited.get(key);
    if (isFirst) await step.set(`r${id}`, row);
    if (!isFirst) await step.set(`d${id}`, { key, row, hasRow: rows.has(key), awaited });
    else if (awaited || unsaved?.get(key)) await step.set(`d${id}`, awaited && { key, awaited });
  }
  step.addsData = true;
  (step.meta.drafts ??= new Map()).set(table, { id: copy.id, isNew, isFirst, bytes, fraction });
}
