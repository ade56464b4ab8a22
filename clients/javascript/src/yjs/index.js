// kvnode/yjs: keeps a Y.Doc in a field of a JSON document, for Tiptap, CodeMirror and the other editors of Yjs.
// It needs the packages yjs and y-protocols. members.js describes what is stored.

import { withoutByteOrderMark } from "../encoding.js";
import { Awareness } from "y-protocols/awareness";
import * as Y from "yjs";
import { editedJSON } from "../digits.js";
import { KvnodeError, NotFoundError } from "../errors.js";
import { canSetAt, isContainer, parsePointer, valueAt, withValueAt } from "../offline/editing/pointer.js";
import { creationOfEntry, textOfEntry } from "../offline/entries.js";
import { serial } from "../offline/tasks.js";
import { notify } from "../offline/view.js";
import { makeOpaque } from "../opaque.js";
import { shareAwareness } from "./awareness.js";
import {
  applyMember, compact, covers, dueForCompaction, missingFrom, newMember, revertingUpdate, templateMember, textOf,
  withoutDeleted,
} from "./members.js";

/** @import { Entry } from "../entry.js" */
/** @import { Presence } from "../offline/editing/presence.js" */
/** @import { DeviceTable } from "../offline/table.js" */
/** @import { Table } from "../offline/types.js" */
/** @import { Data } from "../types.js" */
/** @import { Members } from "./members.js" */

/**
 * @typedef {object} ProviderOptions
 * @property {Table} table A table of documents from kvnode/offline.
 * @property {Data} key
 * @property {string} pointer The JSON Pointer of the field, which must have no rule.
 * @property {Presence} [presence] A channel of it carries the awareness. Its own state stays yours to set.
 * @property {number} [warnBytes] The size of the value at which to warn; 256 KiB by default.
 * @property {(error: Error) => void} [onError] Is told when the key cannot be saved or read; console.error by default.
 * @property {(warning: KvnodeError) => void} [onWarning] Gets the codes "malformed_update", "missing_update",
 *   "subdocument" and "large_document"; console.warn by default.
 */

/** A quarter of the largest write, since each client that compacts at the same time adds a copy of the content. */
const WARN_BYTES = 256 << 10;
/** Deleted content leaves the value after this time. A large value waits longer, since all of it may be sent again. */
const PURGE_MS = 2000, PURGE_BYTES_PER_MS = 10;
/** After any other change, a client looks for such content this much later, so that whoever has deleted it is first. */
const RECHECK_MS = 15_000;

/**
 * Returns the field for a new document. Only its creator writes initial content, or each client would add a copy.
 * @example await pages.put(key, { body: toField((doc) => doc.getText().insert(0, "Agenda")) });
 * @param {((doc: Y.Doc) => void) | Y.Doc} content A function fills an empty Y.Doc, and is called twice. Its content
 *   counts once, even if several people create the key. A Y.Doc is stored with its history, as for an import.
 */
export function toField(content) {
  return typeof content === "function" ? templateMember(content) : newMember(Y.encodeStateAsUpdate(content));
}

/**
 * KvnodeProvider saves a Y.Doc's updates, and applies those of other people and tabs.
 * @example const provider = new KvnodeProvider(doc, { table: pages, key: "team/7/minutes", pointer: "/body" });
 */
export class KvnodeProvider {
  #options;
  #path;
  #table;
  #stops;
  #unguard;
  #inTurn = serial();
  /** @type {Set<string>} The IDs of the members that were last read or written. */
  #known = new Set();
  /** @type {Uint8Array[]} The updates for the next write. */
  #outbox = [];
  /** The Y.Doc may have content that is neither stored nor in the outbox. */
  #mayBeAhead = true;
  #numChanges = 0;
  #numSaved = 0;
  /** @type {number | undefined} The creation time of the last value that was read. */
  #created;
  #wasDeleted = false;
  /** How far the Y.Doc's own insertions had got at the last attempt to save them. */
  #writtenClock = 0;
  #size = 0;
  /** @type {{text: string | null, value: unknown}} */
  #parsed = { text: null, value: null };
  /** @type {Map<number, ReturnType<typeof setTimeout>>} The timers of the next purge, by their least delay. */
  #purges = new Map();
  /** Only a client that has saved something purges, so opening a document writes nothing. */
  #hasSaved = false;
  #isDestroyed = false;
  #loading = new AbortController();
  #isLoaded = false;
  #resolveLoaded = () => {};
  #isLarge = false;
  #hasGap = false;
  #hasSubdocuments = false;
  /** @type {Error | undefined} */
  #error;

  /**
   * @param {Y.Doc} doc
   * @param {ProviderOptions} options
   */
  constructor(doc, { warnBytes = WARN_BYTES, onError = console.error, onWarning = console.warn, ...options }) {
    const { key, pointer } = options, table = /** @type {DeviceTable} */ (options.table).forTyping();
    this.#table = table;
    this.#options = { ...options, warnBytes, onError, onWarning };
    this.#path = parsePointer(pointer);
    const presence = options.presence?.channel("yjs");
    this.#stops = [
      table.subscribe({ key }, ([entry]) => this.#receive(entry)),
      table.shrinkRefused(key, (entry) => this.#compacted(entry), (error) => this.#fail(error)),
      () => void presence?.leave(),
      () => globalThis.removeEventListener?.("visibilitychange", this.#purge),
    ];
    // A page is hidden before it is closed or frozen.
    globalThis.addEventListener?.("visibilitychange", this.#purge);
    this.#unguard = table.guardUnload(() => this.unsaved);
    /** @readonly */
    this.doc = doc;
    /** @readonly */
    this.awareness = new Awareness(doc);
    /** @readonly Resolves once the Y.Doc has what this device has stored. It needs no network if there is a copy. */
    this.ready = this.#inTurn(async () => {
      const entry = await table.get(key);
      this.#read(entry);
      if (entry.loaded) this.#noteLoaded();
    });
    this.ready.catch((error) => this.#fail(error));
    /**
     * @readonly Resolves once `loaded` is true, which may need the network. It rejects if the key cannot be read.
     * @type {Promise<void>}
     */
    this.whenLoaded = new Promise((resolve, reject) => {
      this.#resolveLoaded = resolve;
      const { signal } = this.#loading, absence = this.ready.then(() => table.whenAbsent(key, signal));
      absence.then(() => this.#noteLoaded(), (error) => error === signal.reason || reject(error));
    });
    this.whenLoaded.catch(() => {}); // a page need not use it
    if (presence) shareAwareness(this.awareness, presence, onError);
    doc.on("update", this.#noteUpdate);
    doc.on("destroy", this.#noteDestroy);
    if (doc.store.clients.size > 0) this.#noteChange();
  }

  /**
   * False while an empty Y.Doc may only mean that the document has not arrived, because this device lacks the key and
   * has not caught up with a node. Once true, it stays so.
   */
  get loaded() {
    return this.#isLoaded;
  }

  /** Whether some changes are not in the store yet, so that closing the page would lose them. */
  get unsaved() {
    return this.#numSaved < this.#numChanges;
  }

  /** Resolves once the changes so far are in the store, and rejects if they cannot be saved. */
  flush() {
    const numChanges = this.#numChanges;
    return this.#inTurn(async () => {
      if (this.#numSaved >= numChanges) return;
      try {
        await this.#write();
        this.#error = undefined;
      } catch (error) {
        // The next write takes the changes from the Y.Doc, which may by then have lost a paste that was too large.
        this.#outbox = [];
        this.#mayBeAhead = true;
        this.#fail(error);
        throw error;
      }
    });
  }

  /**
   * Changes the Y.Doc back to its content in an earlier value of the key, as a new edit. Saving that value would only
   * remove stored updates, which every open Y.Doc keeps and saves again.
   * @example provider.revertTo((await pages.revision(key, id, { version: true })).version.json());
   * @param {unknown} value The whole document. Its other fields are ignored.
   */
  revertTo(value) {
    if (!valueAt(value, this.#path)) {
      throw new KvnodeError("invalid_value", `${this.#options.pointer} is missing: pass a revision's version.json()`);
    }
    Y.applyUpdate(this.doc, revertingUpdate(this.#membersOf(value), this.doc));
  }

  /** Disconnects the Y.Doc, saves what is left, and purges deleted content. Destroying the Y.Doc does that too. */
  async destroy() {
    this.doc.off("update", this.#noteUpdate);
    this.doc.off("destroy", this.#noteDestroy);
    for (const stop of this.#stops) stop();
    this.awareness.destroy();
    this.#isDestroyed = true;
    this.#loading.abort();
    await this.#table.noteClosing(this.flush().finally(this.#purge)).finally(this.#unguard);
  }

  #noteLoaded() {
    if (this.#isLoaded) return;
    this.#isLoaded = true;
    this.#loading.abort();
    this.#resolveLoaded();
  }

  #noteDestroy = () => void this.destroy().catch(() => {}); // onError has it

  /** @type {(update: Uint8Array, origin: unknown, doc: Y.Doc, transaction: Y.Transaction) => void} */
  #noteUpdate = (update, origin, _, { deleteSet }) => {
    if (origin === this) return;
    if (deleteSet.clients.size > 0) this.#purgeAfter(PURGE_MS);
    this.#outbox.push(update);
    this.#noteChange();
  };

  #noteChange() {
    this.#numChanges++;
    this.flush().catch(() => {}); // onError has it
  }

  /** @param {number} delay */
  #purgeAfter(delay) {
    if (this.#isDestroyed || this.#purges.has(delay)) return;
    const timer = setTimeout(this.#purge, delay + this.#size / PURGE_BYTES_PER_MS);
    Object(timer).unref?.(); // it must not keep Node.js running
    this.#purges.set(delay, timer);
  }

  /** Removes deleted content from the value, where somebody who is invited later could read it. */
  #purge = () => this.#inTurn(async () => {
    for (const timer of this.#purges.values()) clearTimeout(timer);
    this.#purges.clear();
    if (!this.#hasSaved) return;
    const entry = await this.#table.get(this.#options.key), { value, members } = this.#read(entry);
    const next = withoutDeleted(members);
    if (next === members) return;
    await this.#save(entry, withValueAt(value, this.#path, next));
    this.#known = new Set(Object.keys(next));
  }).catch(() => {}); // No typing is lost. The next save reports the cause, or leads to another attempt.

  /** @param {Entry | undefined} entry */
  #receive(entry) {
    try {
      this.#read(entry);
    } catch (error) {
      if (entry) return this.#fail(error);
      // A key also leaves the copy when its user is removed from the space. Only a read tells that from a delete.
      this.#table.get(this.#options.key).then(
        () => this.#fail(error),
        (refusal) => this.#fail(refusal.code === "forbidden" ? refusal : error),
      );
    }
  }

  /**
   * Applies an entry's new members.
   * @param {Entry | undefined} entry
   */
  #read(entry) {
    const value = entry && this.#parse(entry), members = this.#membersOf(value), known = this.#known;
    this.#checkSameDocument(entry, members);
    this.#known = new Set(Object.keys(members));
    // A member usually vanishes by compaction. But its write may have been discarded, or a backup restored. Nobody
    // could then apply what is typed next, unless the missing content is written with it.
    this.#mayBeAhead ||= [...known].some((id) => !this.#known.has(id));
    const added = [...this.#known].filter((id) => !known.has(id));
    if (added.length > 0) Y.transact(this.doc, () => added.forEach((id) => this.#apply(id, members[id])), this, false);
    // Ben has compacted offline, so his member still has the sentence that was purged here.
    if (added.length > 0 && this.#hasSaved) this.#purgeAfter(RECHECK_MS);
    this.#checkSize(entry?.value?.length ?? 0);
    this.#checkComplete();
    // What was typed into the empty Y.Doc hides what the cluster has, until it is delivered.
    const mayBeOnlyOwn = entry?.pending && this.#numChanges > 0;
    if (entry?.exists && !mayBeOnlyOwn) this.#noteLoaded();
    return { value, members };
  }

  /**
   * Returns an entry's value, which the caller must not change. A write is read again at each step of its delivery.
   * @param {Entry} entry
   */
  #parse(entry) {
    const text = textOfEntry(entry);
    if (text !== this.#parsed.text) this.#parsed = { text, value: JSON.parse(withoutByteOrderMark(text ?? "null")) };
    return this.#parsed.value;
  }

  /**
   * Throws if the key has been deleted or erased, even if it has a new value by now. The next write would otherwise
   * store all of the Y.Doc again. That is harmless only if the value already has its content, as when an edit has won
   * against the delete. One common member is not enough, since both values may have started from one template.
   * @param {Entry | undefined} entry
   * @param {Members} members
   */
  #checkSameDocument(entry, members) {
    const created = entry?.exists ? creationOfEntry(entry) : undefined;
    if (this.#created !== undefined) this.#wasDeleted ||= created === undefined || created > this.#created;
    if (this.#wasDeleted && !covers(members, this.#writtenState())) {
      const message = `${this.#options.key} was deleted or erased, so nothing is saved: start with a new Y.Doc`;
      throw new NotFoundError("not_found", message);
    }
    // The key is back, as from the trash. If it is deleted again, that must be reported again.
    if (this.#wasDeleted) this.#error = undefined;
    this.#wasDeleted = false;
    // A pending write may not know its creation time, which then seems to fall and rise again.
    this.#created = created === undefined ? undefined : Math.max(created, this.#created ?? 0);
  }

  /** Returns the Y.Doc's state vector without what has only just been typed. */
  #writtenState() {
    return Y.decodeStateVector(Y.encodeStateVector(this.doc)).set(this.doc.clientID, this.#writtenClock);
  }

  /**
   * Returns an entry's value without the removed text, which takes space until its member is compacted.
   * @param {Entry} entry
   */
  #compacted(entry) {
    const value = entry.json(), members = this.#membersOf(value);
    return withValueAt(value, this.#path, compact(members, Object.keys(members)));
  }

  /**
   * @param {unknown} value
   * @returns {Members}
   */
  #membersOf(value) {
    const members = valueAt(value, this.#path) ?? {}, isObject = isContainer(members) && !Array.isArray(members);
    if (isObject && canSetAt(value, this.#path)) return members;
    throw new KvnodeError("invalid_value", `${this.#options.pointer} is not an object: give Yjs a field of its own`);
  }

  /**
   * @param {string} id
   * @param {unknown} member
   */
  #apply(id, member) {
    try {
      applyMember(this.doc, member);
    } catch (cause) {
      const { key, pointer, onWarning } = this.#options;
      const message = `${pointer}/${id} of ${key} is not an update of Yjs, and is ignored: remove that member`;
      notify(onWarning, new KvnodeError("malformed_update", message, { cause, details: { id } }));
    }
  }

  /** Warns of content that the Y.Doc cannot show, or that the field does not store. */
  #checkComplete() {
    const { key, onWarning } = this.#options, { store: { pendingStructs }, subdocs } = this.doc;
    // Somebody has continued a sentence offline, and meanwhile a backup without that sentence was restored.
    if (pendingStructs && !this.#hasGap) {
      const message = `${key} has typing that cannot be shown, because the edits before it are gone, as after a ` +
        "restore: copy it from this warning's details.text";
      const details = { text: textOf(pendingStructs.update) };
      notify(onWarning, new KvnodeError("missing_update", message, { details }));
    }
    this.#hasGap = Boolean(pendingStructs);
    if (subdocs.size === 0 || this.#hasSubdocuments) return;
    this.#hasSubdocuments = true;
    const message = `the content of subdocuments is not saved in ${key}: give each a provider and a key of its own`;
    notify(onWarning, new KvnodeError("subdocument", message));
  }

  /** @param {number} size */
  #checkSize(size) {
    const { key, warnBytes, onWarning } = this.#options;
    this.#size = size;
    if (size < warnBytes / 2) this.#isLarge = false;
    if (size < warnBytes || this.#isLarge) return;
    this.#isLarge = true;
    const message = `${key} has ${size >> 10} KiB, and a write may have at most 1 MiB: split the document`;
    notify(onWarning, new KvnodeError("large_document", message, { details: { size } }));
  }

  async #write() {
    const entry = await this.#table.get(this.#options.key);
    const { value, members } = this.#read(entry), numChanges = this.#numChanges, updates = this.#outbox.splice(0);
    const added = this.#mayBeAhead ? missingFrom(members, this.doc) : newMember(Y.mergeUpdates(updates));
    this.#mayBeAhead = false;
    if (Object.keys(added).length > 0) {
      const all = { ...members, ...added };
      // The last write may have been too large, and only a full compaction frees the space of all removed text.
      const next = compact(all, this.#error ? Object.keys(all) : dueForCompaction(all, Math.random()));
      const clock = Y.getState(this.doc.store, this.doc.clientID);
      await this.#save(entry, withValueAt(value, this.#path, next)).finally(() => { this.#writtenClock = clock; });
      this.#known = new Set(Object.keys(next));
      this.#hasSaved = true;
      this.#purgeAfter(RECHECK_MS);
    }
    this.#numSaved = numChanges;
  }

  /**
   * Saves a value, which then need not be parsed when it is read back.
   * @param {Entry} entry
   * @param {unknown} value
   */
  #save(entry, value) {
    const text = editedJSON(value, textOfEntry(entry));
    this.#parsed = { text, value };
    return this.#table.save(entry, text);
  }

  /** @param {any} error */
  #fail(error) {
    if (error?.message !== this.#error?.message) notify(this.#options.onError, error);
    this.#error = error;
  }

  static {
    makeOpaque(this);
  }
}
