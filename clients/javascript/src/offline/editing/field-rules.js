// What a table's rules say about typing in a string.

import { hasProseRule, pathsMatching } from "../prose.js";
import { toPointer } from "./pointer.js";

/** @typedef {{handler: string, config?: string, runRules?: string, allowsOfflineWrites?: boolean}} Described */

/** The handlers whose table's configuration has all their rules. */
const BUILT_IN = ["json-merge", "text-merge", "lww"];
/** @type {WeakMap<Described, FieldRules>} */
const known = new WeakMap();

/** FieldRules has the rules of one table. */
export class FieldRules {
  /** @type {Record<string, string | string[]> | undefined} They are unknown for a user's handler, or before a sync. */
  #rules;

  /** @param {Described} [table] */
  static of(table) {
    if (!table) return new FieldRules();
    const rules = known.get(table) ?? new FieldRules(table);
    known.set(table, rules);
    return rules;
  }

  /** @param {Described} [table] */
  constructor(table) {
    const isBuiltIn = table?.allowsOfflineWrites && BUILT_IN.includes(table.handler);
    const rules = table?.runRules ?? (isBuiltIn ? table.config || "{}" : undefined);
    this.#rules = rules === undefined ? undefined : JSON.parse(rules);
    /** Whether all nodes, and the table's handler, know runs. */
    this.allowsRuns = table?.runRules !== undefined;
  }

  /** @param {string[]} path */
  isProse = (path) => this.#rules !== undefined && hasProseRule(this.#rules, toPointer(path));

  /**
   * Reports whether it is certain that one of two people who type in a string at once would lose.
   * @param {string[]} path
   */
  losesTyping(path) {
    const rules = this.#rules;
    if (!rules || this.isProse(path)) return false;
    const enclosing = Array.from({ length: path.length + 1 }, (_, length) => toPointer(path.slice(0, length)));
    return !enclosing.flatMap((place) => pathsMatching(rules, place)).flatMap((one) => rules[one]).includes("own");
  }
}
