// The types of options and results. Durations are in milliseconds, except for a time to live.

/** @import { Entry } from "./entry.js" */

/** @typedef {string | Uint8Array} Data A key or value. A string stands for its UTF-8 bytes. */
/**
 * A string or bytes is stored as it is, and anything else as JSON. For a JSON string or the JSON null, pass the result
 * of JSON.stringify. What JSON cannot hold, such as NaN or a Map, is refused.
 * @typedef {Data | number | bigint | boolean | object} Value
 */
/** @typedef {string | number | Date} TTL A number of seconds, a duration such as "30m", "none", or the time until a Date. */
/** @typedef {Data | number | bigint} IdempotencyKey A number stands for its decimal text. */
/** @typedef {"local" | "one" | "quorum" | "all" | "remote"} Ack */
/** @typedef {"single" | "resolved" | "kept" | "failed" | "quarantined" | "disabled" | "unavailable"} EntryState */
/** @typedef {EntryState | "pending" | "by_hand" | "settled" | "overwritten"} ConflictState */
/** @typedef {{node: string, user?: string, device?: string}} Author The node that applied a write, its user, and the ID of its device. */
/** @typedef {"" | "value" | "delete" | "keep" | "error" | "trap" | "policy"} Verdict */
/** @typedef {"three-way" | "siblings" | "whole"} MergeMode "whole" is for Redis tables. */
/** @typedef {"cluster" | "site"} Scope With "site", no request to an eventual table waits for another site. */
/** @typedef {string | number | bigint | boolean | null} Scalar */
/** @typedef {Record<string, Data | Scalar | undefined>} Params Undefined parameters are left out. */
/** @typedef {{signal?: AbortSignal}} Abortable An aborted write may still be applied. */

/**
 * TokenSource gives the current access token, or none after a logout. If it throws, the error is "unauthenticated", but
 * "unreachable" if the network has failed.
 * @typedef {() => string | null | undefined | Promise<string | null | undefined>} TokenSource
 */

/**
 * @typedef {object} Identity A login as a node sees it.
 * @property {string} [name] Absent at a node without users. An end user's is ISSUER:SUBJECT.
 * @property {boolean} endUser The token comes from an identity provider.
 * @property {Date} [expires]
 * @property {Grant[]} grants
 * @property {{table: string, prefix: string, with?: boolean, records?: number, excess?: boolean}[]} held The prefixes
 *   under which an end user can hold records. With `excess`, she holds more than the 1,000 that a device copies.
 */

/** @typedef {{role: string, table: string, prefix?: string}} Grant A role on a table, or on all that a pattern matches. */

/**
 * @typedef {object} ClientOptions
 * @property {string | TokenSource} [token] An access token. A function is called before each request, so it should cache
 *   the token, and again after a node has refused it.
 * @property {string} [user]
 * @property {string} [password]
 * @property {number} [probeInterval] How long a node may be silent before it gets a health check;
 *   1000 by default. It counts as frozen if that takes five times as long.
 * @property {number} [retryTimeout] How long to retry after the first failure; 10000 by default.
 *   With 0, each address is tried once.
 * @property {number} [maxInFlight] How many requests are sent at once; 64 by default. Others wait in order, which
 *   does not count towards retryTimeout. Watches, streams and locks never wait.
 * @property {typeof fetch} [fetch] Replaces the global fetch.
 */

/**
 * @typedef {object} RequestOptions
 * @property {Params} [query]
 * @property {Record<string, string | undefined>} [headers]
 * @property {Data | Blob | ReadableStream<Uint8Array>} [body] A stream is never sent twice.
 * @property {unknown} [json] A body to send as JSON. It may contain bigints.
 * @property {boolean} [readOnly] The request changes nothing; by default true for GET and HEAD.
 * @property {() => boolean | Promise<boolean>} [isIdempotent] Decides whether a write whose outcome
 *   is unknown may be repeated; by default it may not.
 * @property {boolean} [stream] Return before the body has arrived. The caller must read or close it.
 * @property {boolean} [unqueued] Do not count towards maxInFlight, as suits a request that waits for long.
 * @property {AbortSignal} [signal]
 */

/**
 * @typedef {object} ReadOptions
 * @property {"majority" | "local"} [read]
 * @property {bigint | number | string} [atLeast] The version of a strong table to wait for.
 * @property {AbortSignal} [signal]
 */

/**
 * A context or condition that is present but undefined throws TypeError.
 * @typedef {object} WriteOptions
 * @property {string} [context] Replace what this read saw, and keep concurrent writes as siblings.
 * @property {string} [ifUnchanged] Fail if the key has changed since the read with this context.
 * @property {boolean} [ifExists] Fail unless the key exists (true) or is absent (false).
 * @property {TTL} [ttl]
 * @property {Date | string} [expires] The expiry time, as a Date or in RFC 3339, instead of ttl.
 * @property {string} [contentType] The media type to store with a value of a content table.
 * @property {Ack} [ack]
 * @property {IdempotencyKey} [idempotencyKey] A strong or three-way table applies writes with the same one once.
 * @property {AbortSignal} [signal]
 */

/** @typedef {Pick<WriteOptions, "ttl" | "ack" | "signal"> & {attempts?: number}} ModifyOptions */
/** @typedef {Pick<WriteOptions, "ttl" | "ack" | "idempotencyKey" | "signal">} SaveOptions */
/** @typedef {{key?: string, key_base64?: string, context?: string}} StoredEntry An entry or its `raw`, parsed from JSON. */

/**
 * A pattern that is present but undefined throws TypeError.
 * @typedef {object} Pattern
 * @property {Data} [key] A glob.
 * @property {Value} [value] A glob or a partial JSON value.
 * @property {Value} [jsonKey] A partial JSON value.
 */

/**
 * A prefix, index, equal or content that is present but undefined or null throws TypeError, and so does such a pattern.
 * To list the entries whose indexed field is null, pass `to: false`.
 * @typedef {object} Selection
 * @property {Data} [prefix]
 * @property {string} [index] The indexed field to which equal, from and to apply.
 * @property {NonNullable<Scalar> | Date} [equal]
 * @property {Data | Scalar | Date} [from] The inclusive lower bound.
 * @property {Data | Scalar | Date} [to] The exclusive upper bound.
 * @property {string} [content] A content hash.
 * @property {boolean} [deleted] Include conflicts that were resolved to a delete.
 * @property {boolean} [reverse]
 * @property {boolean} [keysOnly]
 * @property {number} [limit]
 * @property {string} [after] The page cursor: `next` of the previous page.
 */

/** @typedef {Pattern & Selection} Query */
/** @typedef {{entries: Entry[], next?: string}} Page */
/** @typedef {Pattern & ReadOptions & {prefix?: Data, since?: string, onRetry?: (error: Error) => void}} WatchOptions */

/**
 * The result of a write.
 * @typedef {object} Written
 * @property {string} context The key's new causal context.
 * @property {number} acked The number of nodes that had applied the write.
 * @property {boolean} pending True if a device has stored the write, and will deliver it to the cluster.
 */

/**
 * @template {"put" | "delete"} Type
 * @typedef {object} KeyChange
 * @property {Type} type
 * @property {string} token The resume token.
 * @property {Entry} entry
 * @property {Entry} [previous] Only in a table with watchPrevious.
 */

/**
 * After "reset", discard your state: all entries follow, up to "synced".
 * @typedef {{type: "reset" | "synced" | "progress", token: string, entry?: undefined, previous?: undefined}} WatchMark
 */

/** @typedef {KeyChange<"put"> | KeyChange<"delete"> | WatchMark} Change An event of a watch. */

/**
 * A field that is present but undefined or null throws TypeError.
 * @typedef {object} Condition
 * @property {string} table
 * @property {Data} key
 * @property {Value} [value] It is compared byte for byte, so the order of an object's members matters.
 * @property {bigint | number | string} [version]
 * @property {boolean} [exists]
 * @property {bigint | number} [min]
 * @property {bigint | number} [max]
 */

/**
 * @typedef {object} Step
 * @property {"get" | "put" | "del" | "incr" | "remove" | "scan"} op
 * @property {string} table
 * @property {Data} [key]
 * @property {Value} [value]
 * @property {bigint | number} [by]
 * @property {TTL} [ttl]
 * @property {Query} [query]
 */

/** @typedef {{if?: Condition[], then?: Step[], else?: Step[]}} Txn */
/** @typedef {Abortable & {idempotencyKey?: IdempotencyKey}} TxnOptions */
/** @typedef {{succeeded: boolean, version: bigint, entries: Entry[], pages: Page[]}} TxnResult */

/**
 * A site as in the HTTP API, seen from the node in use.
 * @typedef {object} Site
 * @property {string} name
 * @property {boolean} self
 * @property {string[]} members
 * @property {string[]} [down]
 * @property {string[]} [voters]
 * @property {number} round_trip_ns
 * @property {number} lag_ns The age of the node's oldest write that no member of the site has.
 * @property {number} bytes_sent
 * @property {number} bytes_received
 * @property {boolean} may_be_lost Every table would keep its data and stay writable without the site.
 * @property {SiteRisk[]} [risks] What its loss would do.
 * @property {SiteRisk[]} [notes] The tables for whose level it is too small.
 */

/** @typedef {{tables?: string[], problem: string, remedy?: string, expected?: boolean}} SiteRisk */

/**
 * @typedef {object} HandlerOptions
 * @property {MergeMode} [merge] By default that of the handler.
 * @property {string | object} [handlerConfig] The handler's configuration. An object is sent as JSON.
 */

/**
 * The options of a table that can be altered, though not all of them in every kind of table.
 * @typedef {object} TableSettings
 * @property {"memory" | "disk" | "disc"} [storage] A table in memory loses its keys when all nodes stop.
 * @property {string} [sync] When writes to disk are flushed: "always", "never", or a duration such as "100ms".
 * @property {Ack} [ack]
 * @property {string | number} [ttl] The time to live of keys that are written without one.
 * @property {string} [history] How long edits are kept for `history` and `undo`, such as "30d", or "none".
 * @property {string} [handler] The plugin that resolves conflicts, such as "json-merge".
 * @property {string | object | boolean} [schema] A JSON Schema or its text. true accepts any JSON, and "none" anything.
 * @property {"keep" | "lww" | "restart"} [unresolved]
 * @property {"hidden" | "visible"} [deletes] With "visible", a delete that is concurrent with a put is kept as a sibling.
 * @property {"any" | "home"} [order] Which node orders the writes to a key.
 * @property {Scope} [scope]
 * @property {"none" | "lru"} [evict]
 * @property {number} [copies] Makes a new table a content table, whose values are stored on this many nodes.
 * @property {ShardPolicy} [shards] Spreads a new strong table over the cluster.
 * @property {"win" | "lose"} [removals] Whether a removal wins against a concurrent edit inside it.
 * @property {boolean} [acceptOldWrites] Accept what devices wrote to an earlier three-way table of this name.
 * @property {boolean} [refuseOldWrites] Turns acceptOldWrites off.
 */

/**
 * The options of a table that cannot be altered.
 * @typedef {object} TableKindOptions
 * @property {boolean} [documents] A preset: json-merge, an ordered set on disk, visible deletes and the schema true.
 * @property {boolean} [ifNotExists] Accept a table that exists, whatever its kind and options.
 * @property {"eventual" | "strong"} [consistency]
 * @property {"set" | "ordered_set" | "bag" | "redis"} [type]
 * @property {boolean} [local] The table is not replicated.
 * @property {string} [owned] Each node writes only its own keys, which outlast it by this duration, or "forever".
 * @property {boolean} [watchPrevious] Watches of a strong table deliver the value that each change replaced.
 * @property {boolean} [watch_previous] The same, as the HTTP API spells it.
 */

/** @typedef {{min?: number, max?: number, separator?: string, keys?: number, bytes?: number, load?: number}} ShardPolicy */
/** @typedef {TableSettings & HandlerOptions} AlterOptions */
/** @typedef {AlterOptions & TableKindOptions} TableOptions */

/**
 * The main fields of a table's description, as in the HTTP API.
 * @typedef {object} TableSummary
 * @property {string} name
 * @property {"eventual" | "local" | "owned" | "content" | "redis" | "strong" | "strong-redis" | "bag" | "sharded"} [kind]
 * @property {Pick<TableOptions, "consistency" | "type" | "ack" | "handler" | "shards"> & Record<string, any>} options
 * @property {number} keys
 * @property {number} bytes
 * @property {number} conflicts
 * @property {Handler} [active]
 * @property {Index[]} [indexes]
 * @property {Job[]} [jobs]
 */

/** @typedef {TableSummary & Record<string, any>} TableInfo */

/**
 * A table's handler, as in the HTTP API.
 * @typedef {{plugin: string, sha256: string, merge?: MergeMode, config?: string, disabled?: boolean} & Record<string, any>} Handler
 */

/**
 * An installed module, as in the HTTP API.
 * @typedef {{name: string, sha256: string, number: number, size: number} & Record<string, any>} PluginInfo
 */

/**
 * The limits of one call of a plugin.
 * @typedef {object} PluginLimits
 * @property {number | string} [memoryBytes]
 * @property {number} [memoryPerByte] Added to memoryBytes for each byte of input.
 * @property {number | bigint} [fuel] The number of instructions.
 * @property {number} [fuelPerByte] Added to fuel for each byte of input.
 * @property {number | string} [outputBytes]
 * @property {"strict" | "none"} [reset] Whether the module's state is reset between calls.
 */

/**
 * @typedef {object} IndexOptions
 * @property {boolean} [unique] Refuse a second key with the same value. Only for a strong table.
 * @property {boolean} [each] Index each element of an array.
 * @property {boolean} [wait] With false, return as soon as the build has started.
 */

/**
 * @typedef {object} Index
 * @property {string} field
 * @property {boolean} unique
 * @property {boolean} [each]
 * @property {boolean} ready The build is complete.
 * @property {number} rows
 * @property {number} bytes
 * @property {number} [truncated_keys] The keys with more elements than are indexed.
 */

/**
 * An index build or a transform, as in the HTTP API.
 * @typedef {object} Job
 * @property {string} table
 * @property {number | string} id
 * @property {"index" | "transform"} kind
 * @property {"running" | "done" | "failed"} state
 * @property {number} done The keys processed so far.
 * @property {number} total
 * @property {string} [field]
 * @property {string} [plugin]
 * @property {string} [sha256]
 * @property {string} [code] Why the job has failed.
 * @property {string} [message]
 * @property {boolean} [existed] An equal index was there already.
 */

/**
 * A table or key that is present but undefined or null throws TypeError.
 * @typedef {object} ConflictFilter
 * @property {string} [table]
 * @property {Data} [key]
 * @property {boolean} [open] Only those whose key still has these siblings.
 * @property {boolean} [overlaps] Only those in which the handler had to choose between changes.
 * @property {boolean} [brief] Leave out the versions and all values.
 * @property {string} [before] Only those that are older than the one with this ID.
 * @property {number} [limit]
 */

/** @typedef {{id: string, key: Data, state: EntryState, time: string}} OpenConflict */

/**
 * A new value, the number of the version to keep (counting from 1), or a delete.
 * @typedef {{value: Value, pick?: never, delete?: never} | {pick: number, value?: never, delete?: never}
 *   | {delete: true, value?: never, pick?: never}} Resolution
 */

/**
 * The number of keys with each outcome: "single" had no conflict, and "changed" got another version meanwhile.
 * @typedef {Record<"settled" | "changed" | Exclude<EntryState, "resolved">, number>} Settled
 */

/**
 * @typedef {object} LockOptions
 * @property {number | string} [ttl] How long the lock outlasts a holder that has crashed: a number of seconds, or a
 *   duration such as "30s". It is 15 s by default, and at least 5 s. A holder survives an outage of about half that time.
 * @property {number | string} [wait] How long to wait while the lock is held: a number of seconds, a duration
 *   such as "30s", or Infinity. By default not at all.
 * @property {string} [name] What others see as the holder, such as a leader's address.
 * @property {AbortSignal} [signal] Limits only the acquisition.
 */

/** @typedef {{name: string, token: bigint}} LockHolder */

/** @typedef {"reader" | "writer" | "owner"} Role */

/**
 * A shared key prefix. An administrator gets `role` and `authorPrefix` only in the list of one user's spaces.
 * @typedef {object} Space
 * @property {string} id
 * @property {string} name
 * @property {string} prefix space/ID/
 * @property {Role} role
 * @property {string} authorPrefix space/ID/SUBJECT/, under which the user writes in authored tables.
 */

/**
 * @typedef {object} Member
 * @property {string} user ISSUER:SUBJECT
 * @property {Role} role
 * @property {string} name Members choose their own.
 * @property {string} authorPrefix
 */

/**
 * @typedef {object} Invitation
 * @property {string} id
 * @property {Role} role
 * @property {number} uses How many more people it admits.
 * @property {Date} expires
 */

/**
 * @typedef {object} ErasedUser
 * @property {string} user
 * @property {string[]} left The IDs of the spaces that the user has left.
 * @property {string[]} deleted The IDs of the spaces that had no other member.
 * @property {{table: string, prefix: string, keys: number}[]} erased
 * @property {string[]} kept The grants whose keys were not erased.
 */

export {};
