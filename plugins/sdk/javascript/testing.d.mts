// The types of testing.mjs, which runs plugins in Node.js.

import type { Change, ChangeLister, ConfigCheck, Handler, PluginFunction, WriteCheck } from "./kvnode.js";

/** A key or value as in a fixture. */
export type Bytes = string | { base64: string } | { json: unknown };

/** An integer. Give one above 2^53 as a string or a bigint. */
export type Integer = number | bigint | string;

export interface VersionFixture {
  value?: Bytes;
  time?: Integer;
  origin?: Integer;
  deleted?: boolean;
  /** In Unix milliseconds. */
  expires?: Integer;
}

export interface ConflictFixture {
  key?: Bytes;
  versions: VersionFixture[];
  base?: VersionFixture;
  /** Every side created the key independently. */
  new?: boolean;
  seed?: Integer;
  config?: string;
  stamps?: StampFixture[];
  /** With stamps, the index of the version that is being applied. */
  edit?: number;
}

export interface StampFixture extends Change {
  time: Integer;
  earliest?: Integer;
}

export interface PlaceFixture {
  older: Bytes;
  newer: Bytes;
  base?: Bytes;
  /** What json-merge would offer. The default is newer. */
  merged?: Bytes;
  pointer?: string;
  key?: Bytes;
  config?: string;
}

/** Without before, the write creates the key. Without after, it deletes it. */
export interface WriteFixture {
  before?: Bytes;
  after?: Bytes;
  user?: { name?: string; role?: string; end_user?: boolean; claims?: object };
  /** The time of the write, which Date shows too. The default is the present. */
  now?: Integer;
  expires?: Integer;
  key?: Bytes;
  config?: string;
}

export interface TestVersion {
  value: Uint8Array;
  time: Integer;
  origin: Integer;
  deleted: boolean;
  expires: number;
}

export interface TestConflict {
  key: Uint8Array;
  versions: TestVersion[];
  base?: TestVersion;
  new: boolean;
  seed?: Integer;
  config: Uint8Array;
}

/** A verdict. The overlaps are present only if the handler has reported any. */
export type Outcome = { overlaps?: string[]; numOverlaps?: number } & (
  | { verdict: "keep" | "delete"; value?: undefined; index?: undefined; message?: undefined }
  | { verdict: "set"; value: Uint8Array; index?: undefined; message?: undefined }
  | { verdict: "pick"; index: number; value?: undefined; message?: undefined }
  | { verdict: "error"; message: string; value?: undefined; index?: undefined }
);

export type Runner = (conflict: TestConflict) => Outcome;

export type FunctionOutcome =
  | { reply: string; writes: { key: string; value?: string; deleted?: true; ttl_ms?: number }[]; refused?: undefined }
  | { refused: string; reply?: undefined; writes?: undefined };

/** A key without a value is absent. */
export type FunctionRunner = (
  arg: Bytes, keys: { key: Bytes; value?: Bytes; ttl_ms?: Integer }[], options?: { now?: Integer; seed?: Integer },
) => FunctionOutcome;

/** Makes a conflict. Missing times and origins are 1, 2, 3 and so on. */
export declare function conflict(fixture: ConflictFixture): TestConflict;

/** Runs the source of a handler. */
export declare function judge(handler: Handler): Runner;

/** Runs a built module. */
export declare function load(file: URL | string): Runner;

/** Merges more than two versions two at a time, as a node does for a three-way handler. */
export declare function pairwise(runner: Runner): Runner;

/** Returns why a plugin refuses a configuration, or undefined if it accepts it. */
export declare function refusal(plugin: URL | { checkConfig: ConfigCheck }, config: string): string | undefined;

/** Reads the conflicts of a fixtures.json. `check` asserts that the verdict is the wanted one. */
export declare function fixtures(file: URL | string): { name: string; check(runner: Runner): void }[];

/** Runs the functions of an imported plugin, or of a built module. */
export declare function functions(
  plugin: URL | { command?: PluginFunction; query?: PluginFunction },
): { command: FunctionRunner; query: FunctionRunner };

/** Runs the rule for one path, and throws its error. isOffered says that it has taken json-merge's result. */
export declare function runRule(
  handler: Handler, path: string, place: PlaceFixture,
): { value: unknown; text: string; isOffered: boolean; overlaps: string[] };

/** Runs a plugin's upgrade, and throws its error. text is the result before a node sets its member `shape`. */
export declare function runUpgrade(
  plugin: { default: Handler; shape: number; upgrade: (document: any) => object }, document: PlaceFixture["newer"],
): { value: unknown; text: string };

/** Returns why a check refuses a write, or undefined if it accepts it. */
export declare function runCheck(checkWrite: WriteCheck, write: WriteFixture): string | undefined;

/** Returns the changes of an edit. With a time, they are stamps for `conflict`. */
export declare function runListChanges(
  listChanges: ChangeLister, edit: { base: Bytes; value: Bytes; key?: Bytes; config?: string },
): Required<Change>[];
