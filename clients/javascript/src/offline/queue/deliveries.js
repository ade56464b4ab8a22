// A delivered write is shown until the feed confirms that the copy has it. Other writes may await that confirmation.

import { creationOf, narrow } from "../feed-codec.js";
import { idOf } from "../wire.js";
import { needsRetry } from "./blocked.js";
import { contextWithNeeds, retainOrRemove, removeRetained, withoutNeeds } from "./retained.js";
import { digestOf, isBasedOn, isRebased } from "./links.js";
import { isUndelivered } from "./records.js";

/** @import { Delivery } from "../feed-codec.js" */
/** @import { Records } from "./records.js" */
/** @import { Copy, Write } from "./types.js" */

/** @typedef {Omit<Delivery, "tableID">} Named Some versions of a key, which the context of an entry or answer names. */

const MAX_NOTED_BYTES = 256 << 10;

/** Deliveries tracks the writes between a node's answer and the feed's confirmation. */
export class Deliveries {
  #records;
  /** @type {Map<number, string[]>} For each write, the contexts of the awaited ones that the current node has. */
  #confirmed;
  /** @type {Set<string>} The latest versions that the current feed has shown or confirmed. */
  #noted = new Set();
  #notedBytes = 0;
  #awaiting;

  /** @param {Records} records */
  constructor(records) {
    this.#records = records;
    this.#confirmed = records.newMapByPosition();
    this.#awaiting = records.newUndeliveredGroups(({ awaited }) => awaited.length > 0 ? true : undefined);
  }

  /** Returns the undelivered writes that await others, whether or not those have been confirmed. */
  awaiting() {
    return [...this.#awaiting.of(true)];
  }

  /**
   * Marks a write as delivered, and gives the context of its answer to the writes that are based on it.
   * @param {Write} write
   * @param {bigint} tableID
   * @param {string} context
   */
  add(write, tableID, context) {
    const records = this.#records, id = idOf(write), { position, mergedOver, editTime } = write;
    const formerlyKept = records.delivered(id)?.formerlyKept;
    removeRetained(records, id);
    for (const other of records.writesOf(id)) {
      if (!isUndelivered(other)) records.remove(other);
      else if (other.parent === position) records.update(other, { parent: undefined, tableID, context });
      else if (isBasedOn(other, position)) {
        const awaited = other.awaited.map((one) => one.position === position ? { position, tableID, context } : one);
        records.update(other, { tableID, awaited });
      }
    }
    const base = write.base && new Uint8Array(); // only its existence still matters
    const obsolete = { awaited: [], parts: undefined, reason: undefined };
    const created = creationOf(context);
    records.update(write, { ...obsolete, state: "delivered", base, tableID, context, created, formerlyKept });
    const digest = isRebased(write) ? undefined : digestOf(write.value);
    for (const part of write.parts ?? [write]) {
      records.setVersion({ position: part.position, id, tableID, context, digest, mergedOver, editTime });
    }
  }

  /**
   * Notes that the current feed has shown or confirmed some versions. Call it only once the copy with them is stored.
   * @param {Named} named
   */
  noteInCopy(named) {
    const name = nameOf(named);
    if (!this.#noted.delete(name)) this.#notedBytes += name.length;
    this.#noted.add(name);
    for (const oldest of this.#noted) {
      if (this.#notedBytes <= MAX_NOTED_BYTES) break;
      this.#noted.delete(oldest);
      this.#notedBytes -= oldest.length;
    }
  }

  /**
   * Reports whether the copy is known to have some versions. If not, the feed can be asked.
   * @param {Named} named
   * @param {Copy} [copy]
   */
  isInCopy(named, copy) {
    if (copy && narrow(copy.context) === narrow(named.context)) return true;
    return this.#noted.size > 0 && this.#noted.has(nameOf(named));
  }

  /**
   * Returns the delivered writes to ask the feed about: those that are still shown, and those that others await.
   * @returns {Delivery[]}
   */
  unconfirmed() {
    const writes = [...this.#records.allDelivered(), ...this.awaiting()].sort((a, b) => a.position - b.position);
    return writes.flatMap((write) => {
      if (needsRetry(write)) return [];
      const { table, key } = write;
      const named = isUndelivered(write)
        ? this.awaitedBy(write)
        : [{ tableID: write.tableID, context: contextWithNeeds(this.#records, write) }];
      return named.map(({ tableID = 0n, context = "" }) => ({ table, tableID, key, context }));
    });
  }

  /**
   * Returns the unconfirmed writes for which the next write of a key waits. Later writes do not wait for any yet.
   * @param {Write} write
   */
  awaitedBy(write) {
    if (write.awaited.length === 0 || !this.#records.isNext(write)) return [];
    const { table, key, position } = write, confirmed = this.#confirmed.get(position);
    return write.awaited.filter(({ context = "" }) => {
      return !confirmed?.includes(context) && !this.isInCopy({ table, key, context });
    });
  }

  /**
   * Stops showing a delivered write that the copy has, and releases the writes that await it.
   * @param {Named} delivery
   */
  confirm(delivery) {
    const { context } = delivery;
    for (const write of this.#records.writesOf(idOf(delivery))) {
      const isAwaited = this.awaitedBy(write).some((one) => one.context === context);
      if (isAwaited) this.#confirmed.set(write.position, [...this.#confirmed.get(write.position) ?? [], context]);
      const isInCopy = !isUndelivered(write) && contextWithNeeds(this.#records, write) === context;
      if (isInCopy) retainOrRemove(this.#records, write);
    }
  }

  /** Removes the delivered writes that are the last of their keys, which then show the copy's older entries. */
  forgetShown() {
    for (const write of this.#records.allDelivered()) {
      if (write === this.#records.last(idOf(write))) this.#records.remove(write);
    }
  }

  /** Must be called when the feed has connected again, since its node may lack what the last one had. */
  forgetConfirmations() {
    this.#confirmed.clear();
    this.#noted.clear();
    this.#notedBytes = 0;
  }
}

/** @param {Named} named */
function nameOf(named) {
  return `${narrow(withoutNeeds(named.context))} ${idOf(named)}`;
}
