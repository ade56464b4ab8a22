// The types of the SDK for plugins in JavaScript. A plugin imports them in a comment, and then an editor or tsc checks it:
//
//     // @ts-check
//     /** @type {import("./kvnode/javascript/kvnode.js").Handler} */
//     export default function newest(c) {
//       return c.pick(c.versions.length - 1);
//     }
//
// Every Uint8Array that a call provides is valid only during that call.

/** The default export of a plugin. An exception is treated like `c.fail`. */
export type Handler = (c: Conflict) => Verdict;

/** The export checkConfig. It accepts by returning nothing, and refuses by throwing or with `c.fail`. */
export type ConfigCheck = (c: Conflict) => Verdict | void;

/** The export checkWrite. It accepts by returning nothing, and refuses by returning a message or by throwing. */
export type WriteCheck<T = any> = (write: Write<T>) => string | undefined | void;

/** A write that a node is about to accept. Only a schema ensures that its values have the type T. */
export interface Write<T = any> {
  readonly key: string;
  /** It is undefined if the write creates the key. A member is parsed when it is read. Throws if it is not JSON. */
  readonly before: Readonly<T> | undefined;
  /** Like before. It is undefined if the write deletes the key. */
  readonly after: Readonly<T> | undefined;
  /**
   * Says whether the value at a JSON Pointer was added, removed or changed. `*` matches any member or element. If the
   * value before or after is not JSON, every place counts as changed.
   */
  readonly changed: (pointer: "" | `/${string}`) => boolean;
  /** The pointers of up to 256 changed places. A value that was added or removed is one, whatever it contains. */
  readonly changes: string[];
  readonly user: User;
  /** The node's time in Unix milliseconds. */
  readonly now: number;
  /** The new expiry time in Unix milliseconds, or 0. */
  readonly expires: number;
  /** The table's handler configuration, and the bytes before (`base`) and after (`versions[0]`). */
  readonly raw: Conflict;
}

export interface User {
  /** It is empty in a cluster without users. */
  readonly name: string;
  readonly isEndUser: boolean;
  /** The role in the key's space, "holder" or "former" in its record, or "". */
  readonly role: string;
  /** The claims of an end user's token. */
  readonly claims: { readonly [name: string]: unknown };
}

/** The export listChanges. The node reads 128 changes. After an exception, it saves the edit without stamps. */
export type ChangeLister = (edit: Edit) => Change[];

/** What a client had read, and what it has saved. */
export interface Edit {
  readonly key: Uint8Array;
  readonly config: Uint8Array;
  readonly base: Version;
  readonly value: Version;
  readonly hash: Conflict["hash"];
}

/** One difference that an edit has made, as hashes of a place and of its new value. */
export interface Change {
  place: bigint;
  value: bigint;
  kind?: "changed" | "added" | "removed";
}

/** The newest known change of a place. */
export interface Stamp extends Required<Change> {
  /** The time of the edit, comparable with a version's. */
  time: bigint;
  /** A write that is retried gets a later time with each attempt. This is the earliest that the edit may have seen. */
  earliest: bigint;
}

/** The part of a document for which json-merge calls a handler that exports mergeRules. */
export interface RawPlace {
  /** The path of the rule. */
  readonly rule: string;
  readonly pointer: string;
  /** What json-merge offers. `c.keep()` takes it. */
  readonly merged: Uint8Array;
  mergedText(): string;
}

/** The export command or query. An exception is treated like `c.refuse`. */
export type PluginFunction = (c: Call) => Answer;

/** One of the concurrent versions of a key, or their base. */
export declare class Version {
  private constructor();
  /** The hybrid logical timestamp of the write. */
  readonly time: bigint;
  /** Identifies the node that wrote it, and that start of the node. */
  readonly origin: bigint;
  /** The version is a delete, and its value is empty. */
  readonly deleted: boolean;
  /** The expiry time in Unix milliseconds, or 0 for never. */
  readonly expires: number;
  readonly value: Uint8Array;
  /** Throws if the value is not UTF-8. */
  text(): string;
  /** Throws if the value is not JSON. Integers above 2^53 lose digits. */
  json<T = any>(): T;
}

/** The input of a handler. */
export declare class Conflict {
  private constructor();
  readonly key: Uint8Array;
  /** Throws if the key is not UTF-8. */
  keyText(): string;
  /** Two or more, oldest first, in the same order on every node. */
  readonly versions: Version[];
  /** The value from which the versions were changed, or null if it is unknown or the key is new. */
  readonly base: Version | null;
  /** Every side created the key independently, so there is no base. */
  readonly isNew: boolean;
  /** The total size of the versions and the base in bytes. */
  readonly size: number;
  /** The newest version's timestamp, which is the only clock. */
  readonly now: bigint;
  /** The same on every node, and the only source of randomness. */
  readonly seed: bigint;
  /** The table's handler configuration. It is empty if there is none. */
  readonly config: Uint8Array;
  /** Throws if the configuration is not UTF-8. */
  configText(): string;
  /** Returns undefined if there is no configuration, and throws if it is not JSON. */
  configJSON<T = unknown>(): T | undefined;
  /** It is set in a call for a rule "own". The versions and the base then have only the JSON of that place. */
  readonly place: RawPlace | null;
  /** The newest known change of up to 128 places, if the plugin exports listChanges. */
  readonly stamps: Stamp[];
  /** The index of the version whose change is being applied to the other, if there are stamps. */
  readonly edit: number;
  stampAt(place: bigint): Stamp | undefined;
  /** Hashes a place or a value, with 64-bit FNV-1a. */
  hash(data: string | Uint8Array): bigint;
  /** Reports a place where the handler had to choose between changes. Call it before set or setJSON. */
  overlap(place: string | number): void;
  /** Keeps all versions. */
  keep(): Verdict;
  set(value: string | Uint8Array): Verdict;
  setJSON(value: {} | null): Verdict;
  delete(): Verdict;
  /** Chooses `versions[index]`, and throws if there is none. */
  pick(index: number): Verdict;
  /** Reports that the handler cannot decide. All versions are kept, and the journal shows the message. */
  fail(message: string): Verdict;
}

/** What a handler has decided. Only the methods of Conflict make one. */
export declare class Verdict {
  private constructor();
  private readonly brand: never;
  readonly verdict: "keep" | "set" | "delete" | "pick" | "error";
}

/** One key of a call. If a command changes it several times, the last change counts. */
export declare class Record {
  private constructor();
  readonly key: Uint8Array;
  /** Throws if the key is not UTF-8. */
  keyText(): string;
  /** The key does not exist, which is different from an empty value. */
  readonly absent: boolean;
  /** The time left until the key expires, or 0 if it never does. */
  readonly ttlMillis: number;
  /** It is empty if the key is absent. */
  readonly value: Uint8Array;
  /** Throws if the value is not UTF-8. */
  text(): string;
  /** Throws if the key is absent, or its value is not JSON. */
  json<T = any>(): T;
  /** Stores a value. An existing key keeps its expiry time unless ttlMillis is given, where 0 means never. */
  set(value: string | Uint8Array, ttlMillis?: number): void;
  setJSON(value: {} | null, ttlMillis?: number): void;
  delete(): void;
}

/** The input of a command or query. */
export declare class Call {
  private constructor();
  /** From 1 to 64 keys, in the caller's order. */
  readonly records: Record[];
  readonly arg: Uint8Array;
  /** Throws if the argument is not UTF-8. */
  argText(): string;
  /** Throws if the argument is not JSON. */
  argJSON<T = any>(): T;
  /** The time in Unix milliseconds. It can go backwards between calls. */
  readonly now: number;
  /** Random for each run. */
  readonly seed: bigint;
  /** Replies, and stores the changes. */
  reply(value?: string | Uint8Array): Answer;
  replyJSON(value: {} | null): Answer;
  /** Refuses the call, and stores nothing. */
  refuse(reason: string): Answer;
}

/** The result of a function. Only the methods of Call make one. */
declare class Answer {
  private constructor();
  private readonly brand: never;
}

export type { Answer };
