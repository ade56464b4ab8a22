// Reads and writes of one table. Each is one transaction, and none waits for the network once there is a copy.

import { MAX_BATCH } from "../batches.js";
import { editedBytes } from "../digits.js";
import { toText, withoutByteOrderMark } from "../encoding.js";
import { Entry, isUnresolved, unresolvedError } from "../entry.js";
import { ConflictError, KvnodeError, nodeError, NotFoundError } from "../errors.js";
import { TableHistory } from "../history.js";
import { makeOpaque } from "../opaque.js";
import { nameOfSave, RecentSaves } from "../recent-saves.js";
import { durationMs } from "../time.js";
import { abortable } from "../wait.js";
import { Editor } from "./editing/editor.js";
import { FieldRules } from "./editing/field-rules.js";
import { guardUnload } from "./editing/unload.js";
import { copyOf, entryOf, savedEntry, seenOf, textOfValue, valueOfText } from "./entries.js";
import { narrow } from "./feed-codec.js";
import { hasKey } from "./follower.js";
import { exactHandlerOf, settingsOf } from "./handler.js";
import { checkCopied, checkFollowed, spanOf } from "./prefixes.js";
import { isCorrectable } from "./queue/corrections.js";
import { hashOfKey, lacksSave } from "./queue/links.js";
import { MAX_VALUE_BYTES, positionsOf } from "./queue/records.js";
import { refuseAsHolder, refuseAsPlugin } from "./refusals.js";
import { mergeToShow } from "./stand-in.js";
import { boundsOf, inOrder, LiveView, readRange } from "./view.js";
import { idOf, isEqual, keyBytes, toKey } from "./wire.js";

/** @import { Abortable, Data, StoredEntry, TTL, Value } from "../types.js" */
/** @import { Step } from "./database.js" */
/** @import { TypingTable } from "./editing/editor.js" */
/** @import { Expiry, Origin, Seen } from "./queue/types.js" */
/** @import { DeviceStore } from "./store.js" */
/** @import { Mode, Range, WriteOptions } from "./types.js" */
/** @import { Bytes, Key } from "./wire.js" */

/**
 * @typedef {object} Manner
 * @property {Expiry} [expiry] Without it, the key keeps the one that it has.
 * @property {Seen} [seen] What was edited.
 * @property {boolean} [check]
 */

const MAX_KEY_BYTES = 1 << 10, MAX_TTL_MS = 100 * 365 * 86_400_000;
const MAX_VIEWS = 256;
/** putMany asks the storage for this many rows at once. */
const ROWS_AT_ONCE = 64;
const SIZE_REASONS = ["value_too_large", "too_large", "quota_exceeded"];
const REPEATED_SAVE = "kvnode: save() was called again with the same entry before the first call had returned. " +
  "Each value is a new edit, so a change that is in both counts twice. Use table.edit(key), or await each save and " +
  "pass its result to the next.";

/** DeviceTable is a Table. */
export class DeviceTable extends TableHistory {
  #store;
  /** @type {Map<string, LiveView>} */
  #views = new Map();
  /** @type {WeakSet<object>} The entries whose saves have not returned. */
  #saving = new WeakSet();
  #hasWarned = false;
  /** @type {RecentSaves<Promise<{origin: Origin, readID: string} | undefined>>} A save that has failed has neither. */
  #saves = new RecentSaves();
  #isForTyping = false;
  /** Resolves once the editors and providers that were closed have made their last saves. */
  #closing = Promise.resolve();

  /**
   * @param {DeviceStore} store
   * @param {string} name
   */
  constructor(store, name) {
    super(store.forwarder(name));
    this.#store = store;
    this.name = name;
  }

  /**
   * @param {Data} key
   * @param {Abortable} [options]
   */
  async get(key, { signal } = {}) {
    const own = toKey(key);
    return this.#transact("read", async (step) => {
      checkAccess(step, this.name, own, "read");
      const entry = await this.#entryOf(step, own, { isRead: !this.#isForTyping });
      const isLoaded = entry.exists || entry.pending || this.#store.caughtUp.includes(this.name, own);
      return isLoaded ? entry : new Entry({ ...entry.raw, loaded: false });
    }, { signal });
  }

  /**
   * @param {Data} key
   * @param {Abortable & {onError?: (error: Error) => void, text?: boolean}} [options]
   */
  async edit(key, { signal, onError, text } = {}) {
    const table = this.forTyping(), entry = await table.get(key, { signal });
    const copy = () => this.#store.database.meta.tables.get(this.name)?.copy;
    const isText = text ?? copy()?.handler === "text-merge", rules = () => FieldRules.of(copy());
    return new Editor(table, entry, { isText, onError, rules, rebase: this.#rebase.bind(this) });
  }

  /**
   * Applies an editor's unsaved change to a newer entry, if the nodes' own module can do so without discarding a value.
   * @param {string} text
   * @param {Entry} seen
   * @param {Entry} shown
   */
  #rebase(text, seen, shown) {
    // An entry of the copy may be unresolved, or of a table that was restored since. Only a save checks for that.
    if (![seen, shown].every(({ pending, exists }) => pending && exists)) return undefined;
    const copy = this.#store.database.meta.tables.get(this.name)?.copy;
    const edit = { key: seen.key, shown: shown.value, value: bytesOf(text), seen: seen.value, ...settingsOf(copy) };
    const merged = exactHandlerOf(this.#store.handlers, copy)?.fold(edit);
    return merged && toText(merged.value);
  }

  /**
   * Returns this table as editors and providers use it.
   * @returns {TypingTable}
   */
  forTyping() {
    const table = new DeviceTable(this.#store, this.name), earlier = this.#closing;
    table.#isForTyping = true;
    return {
      // A component is mounted again, and could not await the close of its last editor.
      get: (key, options) => abortable(earlier, options?.signal).then(() => table.get(key, options)),
      noteClosing: (saving) => {
        this.#closing = Promise.allSettled([this.#closing, saving]).then(() => {});
        return saving;
      },
      save: (seen, value) => table.save(seen, value),
      subscribe: (range, listener) => table.subscribe(range, listener),
      peek: (key, saved) => table.#peek(toKey(key), saved),
      whenAbsent: (key, signal) => this.#whenAbsent(toKey(key), signal),
      shrinkRefused: (key, shrink, onError) => table.#shrinkRefused(toKey(key), shrink, onError),
      isWriteOnly: (key) => {
        const copy = this.#store.database.meta.tables.get(this.name)?.copy;
        return copy !== undefined && hasKey(copy.write, toKey(key)) && !hasKey(copy.read, toKey(key));
      },
      guardUnload: (hasUnsaved) => guardUnload(() => hasUnsaved() && !this.#store.status().closed),
    };
  }

  /** @param {Range & Abortable} [range] */
  async *scan({ signal, ...range } = {}) {
    const bounds = boundsOf(range);
    yield* inOrder(await this.#transact("read", (step) => {
      copyOrRefusal(step, this.name);
      checkCopied(step.meta, this.name, bounds);
      return readRange(step, this.name, bounds);
    }, { signal }), bounds);
  }

  /**
   * @param {Range} range
   * @param {(entries: Entry[]) => void} listener
   */
  subscribe(range, listener) {
    checkFollowed(this.#store.database.meta, boundsOf(range ?? {}));
    return this.view(range).subscribe(listener);
  }

  /** @param {Range} [range] */
  view(range = {}) {
    const { database, views: active } = this.#store, bounds = boundsOf(range), name = JSON.stringify(bounds);
    const use = { isInternal: this.#isForTyping };
    const view = this.#views.get(name) ?? new LiveView(database, this.name, bounds, active, use);
    for (const [other, one] of this.#views) {
      if (this.#views.size >= MAX_VIEWS + active.size && !active.has(one)) this.#views.delete(other);
    }
    this.#views.set(name, view);
    return view;
  }

  /**
   * @param {Entry | StoredEntry} given
   * @param {Value} value
   * @param {WriteOptions} [options]
   */
  async save(given, value, { ttl, check } = {}) {
    // Only the application could have changed an entry's bytes in place.
    const seen = this.#isForTyping && given instanceof Entry ? given : Entry.from(given);
    const bytes = bytesOf(value, seen.value), expiry = expiryOf(ttl);
    // A pending entry may have been discarded, and then even an unchanged value is not what is stored.
    if (isEqual(seen.value, bytes) && !expiry && !seen.pending) return seen;
    const write = () => this.#saveNew(given, seen, bytes, { expiry, check });
    return this.#isForTyping ? (await write()).saved : this.#saveOnce(seen, bytes, ttl, write);
  }

  /**
   * Calls `write`, unless the same save was made recently and still counts.
   * @param {Entry} seen
   * @param {Uint8Array} value
   * @param {TTL | undefined} ttl
   * @param {() => Promise<{saved: Entry, origin: Origin}>} write
   */
  async #saveOnce(seen, value, ttl, write) {
    const name = nameOfSave(this.name, seen, value, ttl), key = toKey(seen.key);
    for (let earlier; (earlier = this.#saves.get(name)?.note); this.#saves.forget(name, earlier)) {
      const { origin, readID } = await earlier ?? {};
      const saved = origin && await this.#transact("read", async (step) => {
        const own = { table: this.name, key, value, readID }, shown = await this.#entryOf(step, key);
        return isTakenBack(step, { id: idOf(own), seen, origin }, shown) ? undefined : savedEntry(step, own, origin);
      });
      if (saved) return saved;
    }
    const written = write();
    this.#saves.add(name, written.then(({ origin, saved }) => ({ origin, readID: saved.raw.read_id }), () => undefined));
    return (await written).saved;
  }

  /**
   * @param {object} given The entry as the caller has passed it.
   * @param {Entry} seen
   * @param {Uint8Array} value
   * @param {Manner} manner
   */
  #saveNew(given, seen, value, manner) {
    if (this.#saving.has(given) && !this.#hasWarned) {
      this.#hasWarned = true;
      console.warn(REPEATED_SAVE);
    }
    this.#saving.add(given);
    const key = toKey(seen.key), use = { isInternal: this.#isForTyping };
    return this.#transact("sync", async (step) => {
      const origin = await this.#write(step, key, value, { ...manner, seen: seenOf(step.meta.issuer, seen) });
      return { saved: savedEntry(step, { table: this.name, key, value }, origin, use), origin };
    }).finally(() => this.#saving.delete(given));
  }

  /**
   * @template {Value | null} T
   * @param {Data} key
   * @param {(entry: Entry) => T | Promise<T>} change
   * @param {WriteOptions} [options]
   * @returns {Promise<T>}
   */
  async modify(key, change, { ttl, check } = {}) {
    const own = toKey(key), expiry = expiryOf(ttl);
    await this.#store.awaitTable(this.name, true);
    for (;;) {
      const entry = await this.get(key), seen = Entry.from(entry);
      if (isUnresolved(entry)) throw unresolvedError(entry);
      const value = await change(entry), bytes = value === null ? null : bytesOf(value, seen.value);
      const isWritten = await this.#transact("sync", async (step) => {
        const shown = await this.#entryOf(step, own);
        if (!isEqual(shown.value, seen.value) || isUnresolved(shown)) return false;
        return this.#write(step, own, bytes, { expiry, check, seen: seenOf(step.meta.issuer, shown) });
      });
      if (isWritten) return value;
    }
  }

  /**
   * @param {Data} key
   * @param {Value} value
   * @param {WriteOptions} [options]
   */
  async put(key, value, { ttl, check } = {}) {
    const own = toKey(key), bytes = bytesOf(value), expiry = expiryOf(ttl) ?? {};
    await this.#transact("sync", (step) => this.#write(step, own, bytes, { expiry, check }));
  }

  /**
   * @param {Iterable<[Data, Value]>} pairs
   * @param {WriteOptions} [options]
   */
  async putMany(pairs, { ttl, check } = {}) {
    const puts = putsOf(pairs), expiry = expiryOf(ttl) ?? {};
    await this.#transact("sync", async (step) => {
      for (let at = 0; at < puts.length; at += ROWS_AT_ONCE) {
        const some = puts.slice(at, at + ROWS_AT_ONCE);
        await Promise.all(some.map(({ key }) => step.row(this.name, key))); // the writes find them in the cache
        for (const { key, value } of some) await this.#write(step, key, value, { expiry, check });
      }
    }, { keys: puts.map(({ key }) => key) });
  }

  /**
   * @param {Data} key
   * @param {Value | null} base
   * @param {Value | null} value
   * @param {WriteOptions} [options]
   */
  async apply(key, base, value, { ttl, check } = {}) {
    const own = toKey(key), expiry = expiryOf(ttl), before = base === null ? null : bytesOf(base);
    const after = value === null ? null : bytesOf(value, before);
    return this.#transact("sync", async (step) => {
      const { tableID } = await copyOf(step, this.name, own);
      const seen = { value: before, origin: { tableID, positions: [] } };
      const origin = await this.#write(step, own, after, { expiry, check, seen });
      return savedEntry(step, { table: this.name, key: own, value: after }, origin);
    });
  }

  /**
   * @param {Data} key
   * @param {Pick<WriteOptions, "check">} [options]
   */
  async delete(key, { check } = {}) {
    const own = toKey(key);
    await this.#transact("sync", (step) => this.#write(step, own, null, { expiry: {}, check }));
  }

  /**
   * @param {Data} from
   * @param {Data} to
   */
  async move(from, to) {
    const source = toKey(from), target = toKey(to), { name: table } = this;
    await this.#transact("sync", async (step) => {
      checkWrite(step, table, source, null);
      checkCopied(step.meta, table, spanOf(target));
      const entry = await this.#entryOf(step, source), taken = await this.#entryOf(step, target);
      if (!entry.exists) throw new NotFoundError("not_found", "the key does not exist, so nothing was moved");
      if (isUnresolved(entry)) throw unresolvedError(entry);
      if (source === target) return;
      if (taken.exists) throw new ConflictError("conflict", "the new key exists: choose another, or delete it first");
      const { ttl, expires } = step.queue.shown(idOf({ table, key: source })) ?? await copyOf(step, table, source);
      await this.#write(step, target, entry.value, { expiry: { ttl, expires }, check: false });
      const copy = await copyOf(step, table, source);
      step.queue.write(step.now, { table, key: source, value: null, copy, movedTo: target });
    });
  }

  /**
   * @param {Key} key
   * @param {Entry} [saved]
   */
  #peek(key, saved) {
    const id = idOf({ table: this.name, key });
    return this.#transact("read", async (step) => {
      checkAccess(step, this.name, key, "read");
      const entry = await this.#entryOf(step, key);
      if (!saved) return entry;
      const [shown, own] = [entry, saved].map((one) => seenOf(step.meta.issuer, one).origin);
      return lacksSave(step.queue, id, shown, own) ? undefined : entry;
    }, { peekedID: id });
  }

  /**
   * @param {Key} key
   * @param {AbortSignal} signal
   */
  async #whenAbsent(key, signal) {
    const { caughtUp, database } = this.#store;
    for (let checked = -1; ;) {
      await this.#store.until(() => caughtUp.includes(this.name, key) && database.meta.revision > checked, signal);
      const isAbsent = await this.#transact("read", async (step) => {
        checkAccess(step, this.name, key, "read");
        checked = step.meta.revision;
        return !(await copyOf(step, this.name, key)).value && caughtUp.includes(this.name, key);
      }, { signal });
      if (isAbsent) return;
    }
  }

  /**
   * @param {Key} key
   * @param {(entry: Entry) => Value} shrink
   * @param {(error: Error) => void} onError
   */
  #shrinkRefused(key, shrink, onError) {
    const id = idOf({ table: this.name, key });
    /** @type {unknown} The key's last write at the latest attempt. */
    let tried;
    return this.#store.subscribe(() => {
      const { queue } = this.#store.database, first = queue.firstUndelivered(id);
      const isTooLarge = first && isCorrectable(first) && SIZE_REASONS.includes(first.reason ?? "");
      if (!isTooLarge || tried === queue.last(id)) return;
      tried = queue.last(id);
      // This is one transaction, or two tabs would both compact the value, and so double it.
      this.#transact("sync", async (step) => {
        const entry = await this.#entryOf(step, key);
        if (!entry.value || !entry.pending) return;
        const value = bytesOf(shrink(entry), entry.value);
        if (value.length >= entry.value.length) return;
        await this.#write(step, key, value, { seen: seenOf(step.meta.issuer, entry) });
      }).catch((error) => this.#store.status().closed || onError(error));
    });
  }

  /**
   * @param {Step} step
   * @param {Key} key
   * @param {{isRead?: boolean}} [use]
   */
  async #entryOf(step, key, use) {
    const row = await step.row(this.name, key);
    return entryOf(step, this.name, key, row, { ...use, isInternal: this.#isForTyping, isTyped: this.#isTyped(step) });
  }

  /**
   * Reports whether the rules of queue/joins.js apply. They need the very handler that the nodes run.
   * @param {Step} step
   */
  #isTyped({ meta }) {
    return this.#isForTyping && exactHandlerOf(this.#store.handlers, meta.tables.get(this.name)?.copy) !== undefined;
  }

  /**
   * @template T
   * @param {Mode} mode
   * @param {(step: Step) => Promise<T>} work
   * @param {{signal?: AbortSignal, peekedID?: string, keys?: Key[]}} [options]
   */
  async #transact(mode, work, options = {}) {
    await this.#store.awaitTable(this.name, mode !== "read", options.signal);
    // What a typist sees depends on the handler, which is still being loaded just after a reload.
    if (this.#isForTyping && this.#store.status().blocked.length > 0) await this.#store.awaitTable(this.name, true);
    return this.#store.rights.transact(this.name, mode, work, options);
  }

  /**
   * @param {Step} step
   * @param {Key} key
   * @param {Bytes} value
   * @param {Manner} manner
   */
  async #write(step, key, value, { expiry, seen, check }) {
    const { name: table } = this, { queue, now } = step;
    const rules = checkWrite(step, table, key, value);
    const { hasDefaultTTL, acceptsOldWrites, handlerHash } = rules;
    let copy = await copyOf(step, table, key);
    const isTyped = this.#isTyped(step), last = queue.shown(idOf({ table, key }), isTyped);
    const shown = last ? queue.show(last, now).value : copy.value;
    checkSize(value, seen ? seen.value : shown);
    if (seen?.value) checkNotErased(step, idOf({ table, key }));
    // Of an unresolved key, the person has seen one sibling, and replaces only that.
    if (seen) copy = { ...copy, context: narrow(copy.context), isUnresolved: false };
    const isOlder = seen && !isEqual(seen.value, shown);
    const edit = { key: keyBytes(key), shown, value, seen: seen?.value ?? null };
    const merged = isOlder ? mergeToShow(this.#store.handlers, rules, edit) : undefined;
    const current = shown && (last ?? copy), { ttl, expires } = expiryOfWrite(value, expiry, current);
    await this.#check(step, { table, key, shown, value, seen, merged, expiry, current }, check);
    step.addsData = true;
    const ofTable = { table, hasDefaultTTL, acceptsOldWrites, isTyped, mayBeFolded: Boolean(handlerHash) };
    return queue.write(now, { ...ofTable, key, value, copy, seen, merged, ttl, expires, keepsExpiry: !expiry });
  }

  /**
   * @param {Step} step
   * @param {import("./refusals.js").Attempt} attempt
   * @param {boolean} isWanted
   */
  async #check(step, attempt, isWanted = true) {
    // An editor would lose what is typed after a refusal.
    if (!isWanted || this.#isForTyping) return;
    await refuseAsHolder(step, attempt);
    await refuseAsPlugin(step, this.#store.handlers, attempt);
  }

  static {
    makeOpaque(this);
  }
}

/** @param {Iterable<[Data, Value]>} pairs */
function putsOf(pairs) {
  const puts = [];
  for (const pair of pairs) {
    if (!Array.isArray(pair) || pair.length !== 2) throw new TypeError("expected pairs of key and value");
    if (puts.length === MAX_BATCH) {
      throw new KvnodeError("request_too_large", `putMany takes at most ${MAX_BATCH} pairs: split the list`);
    }
    puts.push({ key: toKey(pair[0]), value: bytesOf(pair[1]) });
  }
  return puts;
}

/**
 * Reports whether a save was discarded, or its key is again as the save has seen it, as after a creation and a delete.
 * The context alone does not say that, since a waiting write keeps its context when a save changes its value.
 * @param {Step} step
 * @param {{id: string, seen: Entry, origin: Origin}} save
 * @param {Entry} shown
 */
function isTakenBack({ queue }, { id, seen, origin }, shown) {
  const position = Math.max(...origin.positions), ownHash = hashOfKey(id);
  const isDiscarded = queue.header.dropped?.some(([first, last, hash]) => hash === ownHash && first <= position && position <= last);
  const isQueued = queue.undeliveredOf(id).some((write) => positionsOf(write).includes(position));
  const isCancelled = origin.positions.length > 0 && !isQueued && !queue.versions.has(position);
  // The value alone does not say it either. A form saves 10 as 11, and somebody else has subtracted one.
  const isAsSeen = isEqual(shown.value, seen.value) && (shown.context === seen.context || isCancelled);
  return isDiscarded || isAsSeen || !shown.exists && !seen.exists;
}

/**
 * @param {Bytes} value
 * @param {Expiry | undefined} given
 * @param {Expiry | null | undefined} current That of the key, if it exists.
 * @returns {Expiry}
 */
function expiryOfWrite(value, given, current) {
  return value ? given ?? current ?? {} : {};
}

/**
 * @param {Step} step
 * @param {string} id
 */
function checkNotErased({ queue }, id) {
  if (queue.firstUndelivered(id)?.reason !== "erased") return;
  const message = "the key has been erased, so nothing is saved: discard its blocked write, and read it again";
  throw nodeError({ code: "erased", message });
}

/**
 * Edits that different nodes have accepted can merge into more than the limit, and such a value must stay editable.
 * @param {Bytes} value
 * @param {Bytes | undefined} replaced
 */
export function checkSize(value, replaced) {
  const limit = replaced && replaced.length > MAX_VALUE_BYTES ? 2 * MAX_VALUE_BYTES : MAX_VALUE_BYTES;
  if (!value || value.length <= limit) return;
  throw new KvnodeError("value_too_large", `a pending write has at most ${limit >> 20} MiB: use the online client`);
}

/**
 * Refuses a write that a node would refuse, as far as the device knows. Returns the table's description.
 * @param {Step} step
 * @param {string} table
 * @param {Key} key
 * @param {Bytes} value
 */
export function checkWrite(step, table, key, value) {
  const copy = checkAccess(step, table, key, "write");
  if (!copy.allowsOfflineWrites) throw new KvnodeError("unsupported", `the table ${table} cannot be written offline: create it with --documents`);
  try {
    if (value && copy.hasSchema) JSON.parse(withoutByteOrderMark(textOfValue(value)));
  } catch (cause) {
    throw new KvnodeError("invalid_value", `the table ${table} takes only JSON: pass an object`, { cause });
  }
  return copy;
}

/**
 * @param {Step} step
 * @param {string} table
 * @param {Key} key
 * @param {"read" | "write"} role
 */
function checkAccess(step, table, key, role) {
  const copy = copyOrRefusal(step, table);
  if (!key || key.length > MAX_KEY_BYTES) throw new KvnodeError("bad_key", "a key has 1 to 1024 bytes");
  step.rights.push({ table, role, key });
  checkCopied(step.meta, table, spanOf(key));
  if (hasKey(copy[role], key)) return copy;
  const isInSpace = copy.spaces !== undefined && key.startsWith("space/");
  const advice = isInSpace ? "check their role in its space, and its author" : "check its prefix, or its holders";
  const message = `the user may not ${role} this key of the table ${table}: ${advice}`;
  throw nodeError({ code: "forbidden", message });
}

/**
 * @param {Step} step
 * @param {string} table
 */
function copyOrRefusal({ meta }, table) {
  const { copy, refusal: code } = meta.tables.get(table) ?? {};
  if (copy) return copy;
  // A node does not tell an end user which of these it is.
  const forbidden = "it does not exist, the user may not read it, or its kind needs the online client";
  const cause = code === "no_table" ? "it does not exist" : code === "forbidden" ? forbidden : "its kind or size needs the online client";
  throw nodeError({ code, message: `there is no copy of the table ${table}: ${cause}` }, { status: code === "no_table" ? 404 : 0 });
}

/**
 * Returns a copy, since the caller may change its bytes in place.
 * @param {Value} value
 * @param {Bytes} [base] The value that was edited.
 */
export function bytesOf(value, base) {
  if (typeof value === "string") return valueOfText(value);
  return new Uint8Array(editedBytes(value, base));
}

/**
 * @param {TTL | undefined} ttl
 * @returns {Expiry | undefined}
 */
function expiryOf(ttl) {
  if (ttl === undefined || ttl === null) return undefined;
  if (ttl === "none") return { ttl: Infinity };
  const ms = ttl instanceof Date ? Math.max(ttl.getTime() - Date.now(), 1) : Math.round(durationMs(/^[\d.]+$/.test(String(ttl)) ? Number(ttl) : ttl));
  if (!(ms >= 1 && ms <= MAX_TTL_MS)) throw new KvnodeError("bad_ttl", 'a time to live is 1 ms to 100 years: give seconds, or a duration such as "30m"');
  return ttl instanceof Date ? { expires: ttl.getTime() } : { ttl: ms };
}
