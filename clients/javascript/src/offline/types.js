// The public types of kvnode/offline. Start with `open(options: OpenOptions): Promise<Store>`.

/** @import { Entry } from "../entry.js" */
/** @import { TableHistory } from "../history.js" */
/** @import { Abortable, Data, StoredEntry, TTL, Value } from "../types.js" */

/**
 * @typedef {object} OpenOptions
 * @property {string} url The address of a node or of a load balancer.
 * @property {string[]} [formerUrls] Earlier values of `url` for the same cluster, whose databases are adopted.
 * @property {string[]} tables The tables to keep a copy of. The copy has the keys that the user may read.
 * @property {string[]} [prefixes] Copies only the keys with these prefixes, and with those that the store follows
 *   already. Using any other key fails with "not_followed". The list may be empty.
 * @property {boolean} [siblingValues] With false, the siblings of a resolved key may lack their values, which makes
 *   typing together much cheaper. That applies to the copy, which all tabs share.
 * @property {string} [user] Any ID of the person. Each URL and user has its own database.
 * @property {string | import("../types.js").TokenSource} [token] A function is called for each request.
 * @property {Record<string, string | URL | BufferSource | WebAssembly.Module>} [handlers] The modules of your own
 *   handlers, by their names in the cluster. json-merge, text-merge and plugins with rules need none. A module has limits on
 *   fuel and memory only if it comes from `kvnode plugin export --metered`.
 * @property {number} [maxPendingBytes] The size of the pending writes beyond which a write fails; 64 MiB by default.
 *   Delivered writes that no majority of the nodes has may take another quarter of it.
 * @property {number} [maxUploadBytes] The same for pending attachments; 128 MiB by default.
 * @property {number} [maxCacheBytes] The size of the cache of attachments; 128 MiB by default.
 * @property {typeof fetch} [fetch] Replaces the global fetch.
 * @property {(name: string) => Promise<Storage>} [storage] Replaces IndexedDB.
 * @property {Locks} [locks] Replaces navigator.locks.
 */

/**
 * Storage is an ordered map that all tabs share. It stores whatever structuredClone copies.
 * @typedef {object} Storage
 * @property {<T>(mode: Mode, work: (records: Records) => Promise<T>) => Promise<T>} transact Runs `work` in isolation,
 *   and stores all its changes or none. `work` awaits nothing but `records`.
 * @property {() => Promise<boolean>} persist Asks that the data is never evicted. A browser may ask the person.
 * @property {() => Promise<boolean>} [persisted] Reports whether that has been granted, without asking anybody.
 * @property {() => void} close
 * @property {() => Promise<void>} destroy
 */
/** @typedef {"read" | "write" | "sync" | "delete"} Mode With "sync", the changes must survive a power cut. "delete" only frees space. */
/**
 * @typedef {object} Records
 * @property {(name: string) => Promise<any>} get
 * @property {(from: string, to: string, limit?: number) => Promise<any[]>} range Returns the values in order. `to` is exclusive.
 * @property {(from: string, to: string, limit: number) => Promise<any[]>} [last] Returns the end of that list.
 *   Without it, a reverse scan reads its whole range.
 * @property {(name: string, value: unknown) => void} put
 * @property {(name: string, to?: string) => void} delete Deletes one record, or a range.
 */
/** @typedef {{request(name: string, options: {steal?: boolean, signal?: AbortSignal}, work: () => Promise<void>): Promise<unknown>}} Locks */

/**
 * LiveSpaces is the stored list of the user's spaces. It fits React's `useSyncExternalStore`.
 * @typedef {object} LiveSpaces
 * @property {() => import("../types.js").Space[] | undefined} getSnapshot It is undefined until the list is known.
 * @property {(listener: (spaces: import("../types.js").Space[]) => void) => () => void} subscribe
 */

/**
 * Store is a device: a copy of some tables, and the writes that the cluster does not have yet.
 * @typedef {object} Store
 * @property {<D = any>(name: string) => Table<D>} table Returns one of the tables that were given to `open`. D is the
 *   type of its documents, which only the compiler checks.
 * @property {<T = any>(table: string, room: string, options?: Reporting & {authorPrefix?: string}) => Presence<T>}
 *   presence Enters a room, such as a document's key. The table is one in memory that was given to `open`. If it is an
 *   authored table, pass the `authorPrefix` of the room's space.
 * @property {(table: string) => Attachments} attachments Returns a content table, which is not given to `open`.
 * @property {(prefix: string, options?: Abortable) => Promise<void>} follow Adds to the `prefixes` of all tabs, and
 *   resolves once the prefix is copied. It stays followed after a reload, and if the signal aborts.
 * @property {(prefix: string) => Promise<void>} unfollow Undoes that. Pending writes are still delivered.
 * @property {import("../spaces.js").Spaces & LiveSpaces} spaces Only their list is there offline.
 * @property {() => Status} status Returns the same object until something in it changes.
 * @property {(listener: (status: Status) => void) => () => void} subscribe Calls the listener now and after each
 *   change of the status, until the returned function is called.
 * @property {(options?: Abortable) => Promise<void>} sync Connects and pushes at once. Resolves when the earlier writes
 *   are delivered, the copy is current, and the tables' plugins with rules have arrived. It rejects if one of the writes
 *   is blocked, or as "handler_missing" if such a plugin cannot be downloaded. While the store is offline or its token is
 *   refused, it keeps waiting until the signal aborts, and `status().error` says why.
 * @property {(write: PendingWrite | LostEntry) => Promise<void>} discard Drops a lost entry, or a blocked write and the
 *   edits that are based on it. Those of a "diverged" write stay.
 * @property {(entry: LostEntry, options?: {memberName?: string}) => Promise<void>} recover Gives a lost entry back to
 *   the cluster, which needs the network. Fails with "conflict" if it cannot be merged with a later change of its key,
 *   and with "forbidden" while its space waits for an owner. `memberName` is used if the user rejoins that space.
 * @property {(write: PendingWrite, value: Value | null) => Promise<Entry>} replace Drops a blocked write and the
 *   edits that are based on it, and saves a value as an edit of its base. Null deletes the key. Returns the entry for the next save.
 *   Derive the value from `write.value`. To correct a value and keep all edits, use `save` or `modify` instead.
 * @property {(write: PendingWrite) => Promise<void>} retry Sends a write that is blocked as "diverged" or "erased" as a new
 *   one. Other blocked writes are repeated every minute anyway.
 * @property {(overlap: Overlap) => Promise<void>} dismiss Removes an overlap from the status, on all of the
 *   person's devices.
 * @property {(overlap: Overlap, options?: Abortable) => Promise<{changed: boolean}>} restore Makes the loser's change
 *   again, with what was removed, and dismisses the overlap. It needs the network, and is safe to repeat.
 * @property {() => Promise<void>} close Stops this tab's use of the store. Its data stays.
 * @property {(options?: {force?: boolean}) => Promise<void>} destroy Deletes the data, and closes the store in all
 *   tabs. Without `force`, it fails with the code "pending_writes" while there are any.
 */

/**
 * @typedef {object} Status
 * @property {boolean} ready There is a copy, so reads and writes do not wait. If a table was added to `tables` and the
 *   connection fails, the copies of the others are enough.
 * @property {{table: string, bytes: number, fraction: number}[]} copying The tables that lack their first copy, and how
 *   much of each has arrived. The fraction is an estimate from 0 to 1.
 * @property {{code: string, handler: string, message: string}[]} warnings Why a handler does not run in this page. The
 *   codes are "handler_forbidden", "handler_missing" and "handler_failed".
 * @property {string[] | null} prefixes Those that the store follows, or null if it copies everything.
 * @property {boolean} spacesPaused The node lacks the members of spaces, so only the other keys are being updated.
 * @property {boolean} connected The copy is following a node.
 * @property {boolean} current It has also caught up with that node, so a key that it lacks does not exist.
 * @property {{code: string, message: string} | null} error Why it is not connected, or why pushes fail or are
 *   "postponed".
 * @property {PendingWrite[]} pending The writes that are saved here but not delivered, oldest first.
 * @property {PendingWrite[]} blocked Those of them that a node has refused.
 * @property {LostEntry[]} lost The entries that the copy had, and that the cluster has lost, as in a restore.
 * @property {number} undecided The number of entries of which no node has said yet whether they are lost.
 * @property {number} omitted The number of further entries that may be lost, and that the store had no room to keep.
 * @property {Overlap[]} overlaps The latest overlaps of the person's edits, on any device.
 * @property {boolean} persistent The browser has promised not to evict the data.
 * @property {boolean} closed The store was closed, or its data was deleted by any tab or by the browser.
 */

/**
 * @typedef {object} PendingWrite
 * @property {number} id
 * @property {string} table
 * @property {Data} key
 * @property {Entry} value What was written. It does not exist for a delete.
 * @property {Entry} base What was edited.
 * @property {"waiting" | "sent" | "blocked"} state
 * @property {string} [reason] Why it is blocked, such as "forbidden" or "invalid_value".
 * @property {string} [message]
 * @property {boolean} mayHaveCounted The cluster may already have the write, as after an attempt that got no answer.
 * @property {boolean} [attachment] It is the upload or delete of an attachment. Its `value` has only `content`.
 */

/**
 * @typedef {object} LostEntry A document, a file or a space.
 * @property {string} id
 * @property {string} table It is empty for a space, whose key is its prefix.
 * @property {Data} key
 * @property {Entry} value
 * @property {string} time That of the edit.
 * @property {boolean} [attachment] It is a file. The value has its `size` and `type`, and `get` still returns it.
 * @property {boolean} [space] It is a space, or some of its members. The value has its `id` and `name`, the user's
 *   `role`, and for an owner the roles of the `members` who may return.
 */

/**
 * Attachments are the values of a content table. A write resolves once it is saved here, and is then pending.
 * @typedef {object} Attachments
 * @property {string} name
 * @property {(key: Data, blob: Blob) => Promise<void>} put Use a new key for each file.
 * @property {(key: Data, options?: {type?: string}) => Promise<Blob | null>} get Returns null for an absent key. It
 *   needs the network unless the attachment is pending or cached. The type is "application/octet-stream" by default.
 * @property {(key: Data) => Promise<void>} delete
 * @property {(keys: Iterable<Data>) => Promise<void>} retain Removes all other keys from the cache, unless they
 *   may be lost.
 */

/**
 * Overlap has the report's pointer as its `places`. One between two tabs of this device has no further details.
 * @typedef {Omit<import("../overlaps.js").OverlapReport, "id" | "order" | "pointer" | "conflict"> &
 *   {id: number, places: string[], conflict?: string}} Overlap
 */

/** @typedef {{key?: Data, prefix?: Data, from?: Data, to?: Data, reverse?: boolean, limit?: number}} Range `to` is exclusive. */

/**
 * View fits React: `useSyncExternalStore(view.subscribe, view.getSnapshot)`.
 * @template [D=any]
 * @typedef {object} View
 * @property {(listener: (entries: Entry<D>[]) => void) => () => void} subscribe
 * @property {() => Entry<D>[] | undefined} getSnapshot Returns undefined until the entries have been read, and while
 *   their prefix is not followed.
 */

/**
 * Writable is a document of the type D, or any value if a table has no type.
 * @template D
 * @typedef {unknown extends D ? Value : D & Value} Writable
 */

/**
 * @typedef {object} WriteOptions
 * @property {TTL} [ttl]
 * @property {boolean} [check] With false, the page does not run the check of the table's plugin. A node still does.
 */

/**
 * Table reads the copy with the pending writes over it. A write resolves once it is saved here. It fails with
 * "invalid_value" if the check of the table's plugin refuses it.
 * @template [D=any]
 * @typedef {object} Table
 * @property {string} name
 * @property {(key: Data, options?: Abortable) => Promise<Entry<D>>} get An absent key has an entry whose `exists`
 *   is false. Its `loaded` is false too unless the copy is current.
 * @property {<T = D>(key: Data, options?: Abortable & Reporting & {text?: boolean}) => Promise<Editor<T>>} edit
 *   Returns an editor, which follows the key and saves its changes until it is closed. With `text`, which is the
 *   default for text-merge, its value is a string instead of parsed JSON.
 * @property {(range?: Range & Abortable) => AsyncGenerator<Entry<D>, void>} scan
 * @property {(seen: Entry | StoredEntry, value: Writable<D>, options?: WriteOptions) => Promise<Entry<D>>} save Returns
 *   an entry with the caller's own value, for the editor's next save. Fails with "stale_context" if `seen` has a
 *   discarded edit. The same value from the same entry counts once within ten minutes, as on a double click.
 * @property {<T extends Writable<D> | null>(key: Data, change: (entry: Entry<D>) => T | Promise<T>,
 *   options?: WriteOptions) => Promise<T>} modify
 * @property {(key: Data, value: Writable<D>, options?: WriteOptions) => Promise<void>} put
 * @property {(pairs: Iterable<[Data, Writable<D>]>, options?: WriteOptions) => Promise<void>} putMany Puts up to
 *   10,000 pairs of key and value, and saves all of them here or none. A node then accepts or refuses each by itself.
 * @property {(key: Data, base: Writable<D> | null, value: Writable<D> | null, options?: WriteOptions) =>
 *   Promise<Entry<D>>} apply Merges the change from `base` to `value` into the key, like a save that names no version.
 *   Null means absent. Each call counts.
 * @property {(key: Data, options?: Pick<WriteOptions, "check">) => Promise<void>} delete
 * @property {(from: Data, to: Data) => Promise<void>} move Gives a document a key that does not exist yet. The cluster
 *   deletes the old key only once it has the new one.
 * @property {(range: Range, listener: (entries: Entry<D>[]) => void) => () => void} subscribe Calls the listener once
 *   the entries have been read and after each change, until the returned function is called. An unchanged entry stays
 *   the same object.
 * @property {(range?: Range) => View<D>} view Returns the same view for equal ranges.
 * @property {TableHistory["history"]} history This and the next seven ask a node, so they know no pending write.
 * @property {TableHistory["revision"]} revision
 * @property {TableHistory["undo"]} undo The copy shows the result a moment later, or after `store.sync()`.
 * @property {TableHistory["goBack"]} goBack
 * @property {TableHistory["restoreEdit"]} restoreEdit
 * @property {TableHistory["undoGroup"]} undoGroup
 * @property {TableHistory["undoUser"]} undoUser
 * @property {TableHistory["trash"]} trash
 */

/** @typedef {{onError?: (error: Error) => void}} Reporting By default, background failures go to console.error. */
/**
 * @template [T=any]
 * @typedef {import("./editing/editor.js").Editor<T>} Editor
 */
/**
 * @template [T=any]
 * @typedef {import("./editing/presence.js").Presence<T>} Presence
 */

export {};
