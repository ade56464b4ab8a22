// Keeps one document on the screen and in the store.
//
// A save must name the entry that the person has edited, or it would repeat their edits, or undo those of others. So
// the value is always that of one entry plus the unsaved changes. One save runs at a time, and a newer entry is taken
// in only if nothing is unsaved, or if the table's handler can apply the unsaved changes to it without a loss. An entry
// that lacks the editor's own pending saves is never taken in.

import { withoutByteOrderMark } from "../../encoding.js";
import { editedJSON } from "../../digits.js";
import { makeOpaque } from "../../opaque.js";
import { creationOfEntry, hasSameValue, plainEntry, textOfEntry } from "../entries.js";
import { notify } from "../view.js";
import { toKey } from "../wire.js";
import { isContainer, valueAt, withValueAt } from "./pointer.js";
import { hasRoomForRuns, hideRuns, restoreRuns, runsAt, withRunsAt } from "./run-members.js";

/** @import { Entry } from "../../entry.js" */
/** @import { Data, Value } from "../../types.js" */
/** @import { Table } from "../types.js" */
/** @import { FieldRules } from "./field-rules.js" */
/** @typedef {(text: string, seen: Entry, shown: Entry) => string | undefined} Rebase */

/**
 * TypingTable is a table whose `get` keeps showing all saves while a value is refused; see queue/joins.js.
 * @typedef {Pick<Table, "get" | "save" | "subscribe"> & TypingMethods} TypingTable
 */
/**
 * @typedef {object} TypingMethods
 * @property {(key: Data, saved?: Entry) => Promise<Entry | undefined>} peek Returns the key's entry, unless it lacks
 *   that save. It may also lack a change of another tab, of which the subscribers are then still to be told.
 * @property {(key: Data, shrink: (entry: Entry) => Value, onError: (error: Error) => void) => () => void} shrinkRefused
 *   Whenever the key is refused for its size, saves the result of `shrink` if that is smaller.
 * @property {(key: Data, signal: AbortSignal) => Promise<void>} whenAbsent Resolves once the copy has caught up, and
 *   lacks the key.
 * @property {(key: Data) => boolean} isWriteOnly Reports whether the user is a former holder of the key's record.
 * @property {(hasUnsaved: () => boolean) => () => void} guardUnload
 * @property {(saving: Promise<void>) => Promise<void>} noteClosing Makes later editors wait for a last save.
 */

/**
 * Editor shows a key's current value, and saves each change. Get one from `table.edit`.
 * @template [T=any]
 */
export class Editor {
  #table;
  #isText;
  #rebase;
  #rules;
  #onError;
  #unsubscribe;
  #unguard;
  /** @type {Entry | undefined} The result of the last save. */
  #saved;
  /** The entry that the next save is an edit of. */
  #seen;
  /** @type {T | null} */
  #value = null;
  /** @type {unknown} The value with the runs of its typed strings. */
  #stored = null;
  /** @type {string | undefined} The value to save next. It stays until its save has succeeded. */
  #due;
  /** @type {string | undefined} A later value, which a hold keeps from being saved. */
  #withheld;
  /** @type {Set<{saves: boolean}>} */
  #holds = new Set();
  /** @type {Set<{listener: (value: T | null) => void}>} */
  #subscribers = new Set();
  /** @type {Error | undefined} */
  #error;
  #work = Promise.resolve();
  #isScheduled = false;
  /** The next read must have all that other tabs have stored by then. */
  #checksOtherTabs = false;
  #isClosed = false;
  #isLoaded;
  #loading = new AbortController();
  #generation = 0;
  /** How often the value has taken in a newer entry. */
  #numReceived = 0;
  /** The latest creation time among the entries that were read. */
  #created = 0;
  /** The last entry was absent, or may have been a pending creation, which has no creation time yet. */
  #awaitsCreation = true;

  /**
   * @param {TypingTable} table
   * @param {Entry} entry
   * @param {{isText: boolean, rebase: Rebase, rules: () => FieldRules, onError?: (error: Error) => void}} options
   */
  constructor(table, entry, { isText, rebase, rules, onError = console.error }) {
    /** @readonly */
    this.key = entry.key;
    this.#table = table;
    this.#isText = isText;
    this.#rebase = rebase;
    this.#rules = rules;
    this.#onError = onError;
    this.#seen = entry;
    this.#noteCreation(entry);
    this.#show(textOfEntry(entry));
    this.#unsubscribe = table.subscribe({ key: entry.key }, () => this.#schedule());
    this.#unguard = table.guardUnload(() => this.unsaved);
    this.#isLoaded = entry.loaded;
    // A failure to read the key reaches the editor through its subscription.
    if (!entry.loaded) table.whenAbsent(entry.key, this.#loading.signal).then(() => this.#noteLoaded(), () => {});
  }

  /** The document, or null if the key does not exist. It is frozen, and stays the same object until it changes. */
  get value() {
    return this.#value;
  }

  /**
   * False while it is unknown whether the key exists, because this device lacks it and has not caught up with a node.
   * Once true, it stays so.
   */
  get loaded() {
    return this.#isLoaded;
  }

  /** Grows when the key is deleted or erased. Whatever was kept of its earlier values, as for undo, must then go. */
  get generation() {
    return this.#generation;
  }

  /** Whether some changes are not in the store yet, so that closing the page would lose them. */
  get unsaved() {
    return this.#due !== undefined || this.#withheld !== undefined;
  }

  /** Why the key could not be saved or read. Unless it is read-only, `flush` or the next change tries again. */
  get error() {
    return this.#error;
  }

  /**
   * Calls the listener now, and whenever `value`, `loaded`, `unsaved` or `error` changes, until the returned function
   * is called.
   * @param {(value: T | null) => void} listener
   * @returns {() => void}
   */
  subscribe = (listener) => {
    const subscriber = { listener };
    this.#subscribers.add(subscriber);
    notify(listener, this.#value);
    return () => void this.#subscribers.delete(subscriber);
  };

  /**
   * Changes the value at once, and saves it in the background. An absent key starts as an empty object or text.
   * @example editor.change((board) => board.votes++);
   * @param {(draft: T) => unknown} change Changes an object or array in place. Given anything else, such as the text of
   *   a table with text-merge, it returns the new value.
   */
  change(change) {
    this.#checkOpen();
    const before = this.#value ?? (this.#isText ? "" : {});
    const after = changed(before, change), { isProse } = this.#rules();
    const hidden = this.#stored === this.#value ? [] : hideRuns(this.#stored, isProse).hidden;
    const print = (/** @type {unknown} */ value) => this.#encode(restoreRuns(value, hidden, isProse));
    const text = print(after), { value, stored } = this.#decode(text);
    // Comparing is faster than printing, but misses a new order of members.
    if (differs(value, before) || text !== print(before)) this.#setValue(value, stored, text);
  }

  /**
   * Keeps other people's changes out until the returned function is called, as while something is being dragged.
   * @param {{saves?: boolean}} [options] With `saves`, one's own further changes are not saved until then either.
   */
  hold({ saves = false } = {}) {
    const hold = { saves };
    this.#holds.add(hold);
    return () => {
      if (this.#holds.delete(hold)) this.#saveUnlessHeld();
    };
  }

  /** Resolves once the changes so far are in the store, and rejects if they cannot be saved. */
  async flush() {
    this.#makeDue();
    this.#checksOtherTabs ||= !this.unsaved; // a save does that anyway
    await this.#schedule();
    if (this.#error) throw this.#error;
  }

  /** Gives up the changes that could not be saved, and shows the store's value. */
  async discard() {
    await this.#work;
    this.#dropUnsaved();
    this.#checksOtherTabs = true;
    await this.#schedule();
  }

  /** Stops following the key, and saves what is left, as `flush` does. */
  async close() {
    this.#isClosed = true;
    this.#loading.abort();
    this.#unsubscribe();
    this.#subscribers.clear();
    await this.#table.noteClosing(this.flush()).finally(this.#unguard);
  }

  /**
   * Is `change` for one string, without copying and parsing the rest. This and the next five are for bindText.
   * @param {Editor} editor
   * @param {string[]} path
   * @param {string} string
   * @param {string | undefined} runs
   */
  static setString(editor, path, string, runs) {
    editor.#checkOpen();
    if (valueAt(editor.#value, path) === string) return;
    const value = withValueAt(editor.#value, path, string);
    const withString = editor.#stored === editor.#value ? value : withValueAt(editor.#stored, path, string);
    const stored = Editor.takesRuns(editor, path) ? withRunsAt(withString, path, runs) : withString;
    editor.#setValue(value, stored, editor.#encode(stored));
  }

  /**
   * @param {Editor} editor
   * @param {string[]} path
   */
  static runsAt(editor, path) {
    return runsAt(editor.#stored, path);
  }

  /**
   * @param {Editor} editor
   * @param {string[]} path
   */
  static takesRuns(editor, path) {
    const { allowsRuns, isProse } = editor.#rules();
    return allowsRuns && isProse(path) && hasRoomForRuns(editor.#stored, path);
  }

  /** @param {Editor} editor */
  static rules(editor) {
    return editor.#rules();
  }

  /** @param {Editor} editor */
  static numReceived(editor) {
    return editor.#numReceived;
  }

  /**
   * Resolves once the editor has looked for a newer entry in the storage, which in a browser takes another task.
   * @param {Editor} editor
   */
  static refresh(editor) {
    editor.#checksOtherTabs = true;
    return editor.#schedule();
  }

  #checkOpen() {
    if (this.#isClosed) throw new TypeError("the editor is closed: call edit again");
  }

  /**
   * @param {T} value
   * @param {unknown} stored
   * @param {string} text
   */
  #setValue(value, stored, text) {
    this.#value = value;
    this.#stored = stored;
    this.#withheld = text;
    this.#saveUnlessHeld();
    this.#publish();
  }

  #saveUnlessHeld() {
    if ([...this.#holds].some(({ saves }) => saves)) return;
    this.#makeDue();
    this.#schedule();
  }

  #makeDue() {
    this.#due = this.#withheld ?? this.#due;
    this.#withheld = undefined;
  }

  #schedule() {
    if (!this.#isScheduled) this.#work = this.#work.then(() => this.#saveAndRead());
    this.#isScheduled = true;
    return this.#work;
  }

  async #saveAndRead() {
    this.#isScheduled = false;
    try {
      const refusal = await this.#save().catch((error) => this.#revertIfReadOnly(error));
      await this.#read();
      this.#setError(refusal ?? undefined);
    } catch (error) {
      const { code, details } = /** @type {any} */ (error) ?? {};
      // The user has been removed from the key's space, so the copy has dropped it. Unsaved changes are kept.
      const hasLostAccess = code === "forbidden" && !this.unsaved && this.#seen.exists;
      if (details?.isDeleted || hasLostAccess) this.#forget();
      this.#setError(/** @type {Error} */ (error));
      if (hasLostAccess) this.#publish(); // the error may be that of an earlier save
    }
  }

  /**
   * Takes back the changes of a user who may only read the key, as after a demotion. They would look saved, and hide
   * those of others. Returns the error with the refused document in `details.value`, and throws any other.
   * @param {any} error
   * @returns {Promise<Error>}
   */
  async #revertIfReadOnly(error) {
    if (error?.code !== "forbidden") throw error;
    await this.#table.get(this.key).catch(() => { throw error; });
    error.details.value = this.#value;
    this.#error = undefined; // each refusal is reported
    this.#dropUnsaved();
    return error;
  }

  #dropUnsaved() {
    this.#due = undefined;
    this.#withheld = undefined;
    this.#show(textOfEntry(this.#seen));
    this.#publish();
  }

  /** Stops showing the document, after a logout in any tab, or once the user may no longer read it. */
  #forget() {
    this.#seen = plainEntry(toKey(this.key), null);
    this.#show(null);
    this.#generation++;
  }

  async #save() {
    const text = this.#due;
    if (text === undefined) return;
    this.#seen = await this.#table.save(this.#seen, text);
    this.#saved = this.#seen;
    if (this.#due === text) this.#due = undefined;
    if (!this.unsaved) this.#publish();
  }

  #noteLoaded() {
    this.#isLoaded = true;
    this.#loading.abort();
    this.#publish();
  }

  async #read() {
    if (!this.#acceptsEntry()) return;
    const entry = await this.#nextEntry();
    if (!entry || !this.#acceptsEntry()) return;
    const isAnotherDocument = this.#isAnotherDocument(entry);
    // Unsaved changes are an edit of the old document, which a node must be able to refuse.
    if (isAnotherDocument && this.unsaved) return;
    const isNew = !hasSameValue(entry, this.#seen);
    if (isNew && !this.#takeValue(entry)) return;
    this.#seen = entry;
    this.#noteCreation(entry);
    if (isAnotherDocument) this.#generation++;
    // What was typed into the empty editor hides what the cluster has, until it is delivered.
    const mayBeOnlyOwn = entry.pending && this.#saved !== undefined;
    if (!this.#isLoaded && entry.exists && !mayBeOnlyOwn) this.#noteLoaded();
    else if (isNew || isAnotherDocument) this.#publish();
  }

  async #nextEntry() {
    // The record has changed hands while Anna is typing. She gets no more news of it, but can finish her sentence.
    const keepsOwnValue = () => this.#table.isWriteOnly(this.key);
    if (keepsOwnValue()) return undefined;
    try {
      if (this.#checksOtherTabs) {
        this.#checksOtherTabs = false;
        await this.#table.get(this.key);
      }
      return await this.#table.peek(this.key, this.#saved);
    } catch (error) {
      if (/** @type {any} */ (error)?.code === "forbidden" && keepsOwnValue()) return undefined;
      throw error;
    }
  }

  /** @param {Entry} entry */
  #isAnotherDocument(entry) {
    if (!entry.exists) return this.#seen.exists;
    // Another one may have the same value: a secret is removed, the key is erased, and the rest is put again.
    const isOwnCreation = this.#awaitsCreation && hasSameValue(entry, this.#seen);
    return creationOfEntry(entry) > this.#created && !isOwnCreation;
  }

  /** @param {Entry} entry */
  #noteCreation(entry) {
    const created = creationOfEntry(entry), isUndated = Boolean(entry.pending) && created === 0;
    this.#created = Math.max(this.#created, created);
    this.#awaitsCreation = !entry.exists || this.#awaitsCreation && isUndated;
  }

  /**
   * Changes the value to that of a newer entry with the unsaved changes, and reports whether that was possible.
   * @param {Entry} entry
   */
  #takeValue(entry) {
    // On a slow device, another key is typed during every save. Waiting for a pause would hide the others' typing.
    const due = this.#due === undefined ? undefined : this.#rebase(this.#due, this.#seen, entry);
    if (this.unsaved && due === undefined) return false;
    this.#show(due ?? textOfEntry(entry));
    this.#due = due;
    this.#numReceived++;
    return true;
  }

  #acceptsEntry() {
    return this.#holds.size === 0 && !this.#isClosed;
  }

  /** @param {Error | undefined} error */
  #setError(error) {
    if (error?.message === this.#error?.message) return;
    this.#error = error;
    if (error) notify(this.#onError, error);
    this.#publish();
  }

  #publish() {
    for (const { listener } of this.#subscribers) notify(listener, this.#value);
  }

  /** @param {unknown} value */
  #encode(value) {
    const text = this.#isText ? value : editedJSON(value, this.#withheld ?? this.#due ?? textOfEntry(this.#seen));
    if (typeof text !== "string") throw new TypeError("the document is not an object: return its new value");
    return text;
  }

  /**
   * @param {string | null} text
   * @returns {{value: any, stored: unknown}}
   */
  #decode(text) {
    if (this.#isText || text === null) return { value: text, stored: text };
    const stored = deepFreeze(JSON.parse(withoutByteOrderMark(text))), mayHaveRuns = /~|\\u007e/i.test(text);
    return { value: mayHaveRuns ? hideRuns(stored, this.#rules().isProse).visible : stored, stored };
  }

  /** @param {string | null} text */
  #show(text) {
    const { value, stored } = this.#decode(text);
    this.#value = value;
    this.#stored = stored;
  }

  static {
    makeOpaque(this);
  }
}

/**
 * Returns a changed copy of a value.
 * @param {unknown} value
 * @param {(draft: any) => any} change
 */
function changed(value, change) {
  const draft = deepCopy(value), result = change(draft);
  if (result instanceof Promise) throw new TypeError("a change cannot be async: await first, and then call change");
  if (!isContainer(draft)) return result;
  // The result cannot count, since `(board) => board.title = "Plan"` returns the title. But a function such as
  // `(board) => ({ ...board, title })` must not silently do nothing.
  const ignoresDraft = change.length === 0 && typeof result === "object";
  if (!ignoresDraft && !isReplacement(result, draft)) return draft;
  const before = JSON.stringify(value), isLost = JSON.stringify(draft) === before && JSON.stringify(result) !== before;
  if (!isLost) return draft;
  throw new TypeError("change the document in place, instead of returning a new one: to remove it, use table.delete");
}

/**
 * Compares parsed JSON. It may miss a difference, such as that between `[]` and `{}`.
 * @type {(a: any, b: any) => boolean}
 */
function differs(a, b) {
  if (!isContainer(a) || !isContainer(b)) return a !== b;
  const names = Object.keys(a);
  return names.length !== Object.keys(b).length || names.some((name) => differs(a[name], b[name]));
}

/**
 * Is much faster than a reviver of JSON.parse.
 * @type {<T>(value: T) => T}
 */
function deepFreeze(value) {
  if (isContainer(value)) Object.values(Object.freeze(value)).forEach(deepFreeze);
  return value;
}

/**
 * Copies parsed JSON. Unlike structuredClone, it shares the strings.
 * @type {(value: any) => any}
 */
function deepCopy(value) {
  if (!isContainer(value)) return value;
  if (Array.isArray(value)) return value.map(deepCopy);
  const copy = { ...value };
  for (const name of Object.keys(copy)) copy[name] = deepCopy(copy[name]);
  return copy;
}

/**
 * @param {unknown} result
 * @param {object} draft
 */
function isReplacement(result, draft) {
  if (!isContainer(result) || Array.isArray(result) !== Array.isArray(draft)) return false;
  // `(list) => list.splice(9, 1)` returns an empty array if there is nothing to remove.
  const isEmptyArray = Array.isArray(result) && result.length === 0;
  return !isEmptyArray && !contains(draft, result);
}

/** @type {(whole: unknown, part: object) => boolean} */
function contains(whole, part) {
  return whole === part || isContainer(whole) && Object.values(whole).some((member) => contains(member, part));
}
