// The types of rules.js, which adds rules of your own to json-merge.

import type { Conflict, Handler } from "./kvnode.js";

export type { User, Write, WriteCheck } from "./kvnode.js";

/**
 * Returns a plugin's default export, which merges like json-merge with these rules. With the type of your documents,
 * as in `jsonMerge<Order>`, the compiler checks the paths and infers the type of each rule.
 */
export declare function jsonMerge<T = any>(rules: Rules<T>): Handler;

/**
 * The type of a plugin's export `upgrade`, which goes with `export const shape = 2`. It converts a document of any
 * earlier shape. The member `shape` says which, and is set afterwards. An exception leaves the key unresolved.
 */
export type Upgrade<T = any, Earlier = any> = (document: Earlier) => Omit<T, "shape">;

/** Rules by JSON Pointer. `*` matches any member or element, and "" is the whole document. */
export type Rules<T> = unknown extends T
  ? { [path: string]: Rule<any> }
  : { [P in Paths<T> as P["path"]]?: Rule<P["type"], P["parent"]> };

/** A list combines a function with built-in rules, which then produce `merged`. */
export type Rule<T, Parent = any> = SingleRule<T, Parent> | readonly SingleRule<T, Parent>[];

type SingleRule<T, Parent> = BuiltInRule | OwnRule<T> | Derived<T, Parent>;

/**
 * Makes a field a function of other members of its object. If a merge leaves those inputs as one side has them, the
 * field is that side's. Otherwise `compute` is called, with only the inputs. An exception leaves the key unresolved.
 */
export declare function derived<T, Parent, Input extends keyof Parent & string>(
  inputs: readonly Input[],
  compute: (inputs: Pick<Parent, Input>, place: Pick<Place, "key" | "pointer" | "raw">) => T,
): Derived<T, Parent>;

/** The result of `derived`. */
export interface Derived<T, Parent = any> {
  readonly inputs: readonly string[];
  readonly compute: (inputs: Parent) => T;
}

export type BuiltInRule =
  | "sum" | "max" | "min" | "set" | "list" | `id:${string}` | "lines" | "text" | "prose" | "newest" | "delete-wins"
  | "edit-wins" | "manual";

/** Returns the value for a place that both sides have changed. An exception leaves the key unresolved. */
export type OwnRule<T> = (place: Place<T>) => T | Picked;

/** A value that both sides have changed. Each of its versions is parsed when it is first read. */
export interface Place<T = any> {
  readonly older: T;
  /** The value of the side that changed this place last. */
  readonly newer: T;
  /** It is undefined if both sides have added the value. */
  readonly base: T | undefined;
  /** What json-merge offers, with the results of the rules for places within it. */
  readonly merged: T;
  readonly key: string;
  /** The actual place, such as /lines/2/price. */
  readonly pointer: string;
  /** The bytes, and the table's handler configuration. */
  readonly raw: Conflict;
  /** Return its result to choose a side without parsing it. */
  readonly pick: (side: "older" | "newer") => Picked;
  /** Reports that a change was lost at this place, or at a pointer within it. */
  readonly overlap: (pointer?: string) => void;
}

declare class Picked {
  private constructor();
  private readonly brand: never;
}

/** Every path of T with its type. Below five levels, and within unknown values, any path is allowed. */
type Paths<T, Path extends string = "", Depth extends 0[] = [], Parent = unknown> =
  | { path: Path; type: T; parent: Parent }
  | (unknown extends T ? AnyPath<Path> : Depth["length"] extends 5 ? AnyPath<Path> : Below<T, Path, [...Depth, 0]>);

type AnyPath<Path extends string> = { path: `${Path}/${string}`; type: any; parent: any };

type Below<T, Path extends string, Depth extends 0[]> = T extends readonly (infer Element)[]
  ? Paths<Element, `${Path}/*`, Depth>
  : T extends object
    ? { [K in keyof T]-?: Paths<Exclude<T[K], undefined>, `${Path}/${Segment<K>}`, Depth, T> }[keyof T]
    : never;

type Segment<K> = string extends K ? "*" : (K & (string | number)) | "*";

export type { Picked };
