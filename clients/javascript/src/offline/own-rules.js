// Runs a plugin that has rules of its own, as plugins/rules.go does in a node. The plugin contains a copy of
// json-merge, which merges the documents and lists the places for the rules. own-places.js puts their answers in.
// If the plugin has a shape, own-shapes.js first upgrades the documents, for which the plugin is called as for a rule.
//
// The rules of one merge share a budget of fuel. If the module is not metered, they share a time limit instead, which
// can only be checked between two calls.

import { toBytes, toText } from "../encoding.js";
import { withoutRuns } from "./editing/rule-values.js";
import { resettingGuests } from "./guest-reset.js";
import { Guest, Status } from "./guest.js";
import { Budget, descriptionOf } from "./handler-limits.js";
import { applyRules, MergeError, pointerOf } from "./own-places.js";
import { upgrade, withShape } from "./own-shapes.js";
import { isSameDocument } from "./same-document.js";
import { isEqual } from "./wire.js";

/** @import { WithGuest } from "./guest-reset.js" */
/** @import { Conflict, Output } from "./guest.js" */
/** @import { Limits } from "./handler-limits.js" */
/** @import { Place, Result } from "./own-places.js" */
/** @import { Bytes } from "./wire.js" */

/**
 * Choices has the places at which a rule has preferred one side's change: it has reported an overlap, or has gone by
 * the order of the sides. The real order is known only to the cluster.
 * @typedef {{reported: string[], byOrder: string[]}} Choices
 */

/** @typedef {Conflict & {budget: Budget}} Merge */

const SECTION = "kvnode.json-merge";
const MAX_RULES_MS = 2000;
const EMPTY = new Uint8Array();
/** The place of a call that upgrades a whole document. */
const UPGRADE = { rule: toBytes("upgrade"), pointer: EMPTY, older: EMPTY, newer: EMPTY, base: EMPTY };

/**
 * Reports whether a module has rules, so that it must never get whole documents.
 * @param {WebAssembly.Module} module
 */
export function hasOwnRules(module) {
  return WebAssembly.Module.exports(module).some(({ name }) => name === "merge_rules");
}

/**
 * Brings a document to the shape of a plugin, as a node does before a check. It returns the same bytes if the plugin
 * has no shape, if they already have it, or if they are not a JSON object.
 * It throws a MergeError where a node would refuse the write, and another error for a trap.
 * @param {OwnRules} plugin
 * @param {Bytes} document
 * @param {Pick<Conflict, "key" | "config"> & {limits?: Limits}} table
 */
export function upgradeDocument(plugin, document, { key, config, limits }) {
  return plugin.upgraded({ key, config, limits, base: null, older: null, newer: document }).newer;
}

/** OwnRules is a plugin together with its copy of json-merge. */
export class OwnRules {
  #jsonMerge;
  #withGuest;
  #declaredLimits;

  /**
   * @param {WebAssembly.Module} module
   * @param {Uint8Array} [bytes] Those of the module, which make its calls faster.
   */
  static async load(module, bytes) {
    const [jsonMerge] = WebAssembly.Module.customSections(module, SECTION);
    if (!jsonMerge) throw new TypeError("the plugin has rules but no json-merge: build it with 'kvnode plugin build'");
    const withGuest = await resettingGuests(module, bytes);
    return new OwnRules(await WebAssembly.compile(jsonMerge), withGuest, descriptionOf(module)?.limits);
  }

  /**
   * @param {WebAssembly.Module} jsonMerge
   * @param {WithGuest} withGuest
   * @param {Limits} [declaredLimits] Only a metered module has them.
   */
  constructor(jsonMerge, withGuest, declaredLimits) {
    this.#declaredLimits = declaredLimits;
    this.#jsonMerge = jsonMerge;
    this.#withGuest = withGuest;
    /** Linking has renamed the export, so that a client which cannot run the plugin does not load it. */
    this.abiVersion = withGuest(({ exports }) => (exports.kv_own_version ?? exports.kv_doc_version)?.());
    /** @type {number} The shape to which the plugin upgrades documents, or 0. */
    this.shape = withGuest(({ exports }) => exports.kv_doc_version ? exports.document_shape() : 0);
    /** A plugin that takes no configuration of its own leaves the table's to json-merge. */
    this.takesTableRules = withGuest(({ exports }) => !("check_config" in exports));
    /** The plugin's configuration of json-merge. */
    this.rules = toText(withGuest((guest) => guest.mergeRules())).trim();
  }

  /**
   * Returns the configuration of json-merge in a table.
   * A path that the plugin and the table share gets the rules of both.
   * @param {Conflict["config"]} config
   * @returns {string}
   */
  rulesWith(config) {
    if (!config?.length || !this.takesTableRules) return this.rules;
    /** @type {Record<string, string | string[]>} */
    const rules = JSON.parse(this.rules || "{}");
    for (const [path, names] of Object.entries(JSON.parse(typeof config === "string" ? config : toText(config)))) {
      rules[path] = [...new Set([rules[path] ?? [], names].flat())];
    }
    return JSON.stringify(rules);
  }

  /**
   * Merges two documents. It returns undefined where a node would leave the key unresolved, and throws for a trap.
   * @param {Conflict & {limits?: Limits}} conflict
   * @param {Choices} [choices] It is filled in, for which each rule is called twice.
   * @returns {Output | undefined}
   */
  resolve(conflict, choices) {
    try {
      return this.#merge(conflict, choices);
    } catch (error) {
      if (error instanceof MergeError) return undefined;
      throw error;
    }
  }

  /**
   * Returns a conflict whose documents have the plugin's shape, with the fuel that is left for its rules.
   * @param {Conflict & {limits?: Limits}} conflict
   * @returns {Merge}
   */
  upgraded(conflict) {
    const merge = this.#withBudget(conflict);
    if (this.shape === 0) return merge;
    const rules = this.rulesWith(conflict.config);
    const convert = (/** @type {Uint8Array} */ document) => {
      const { status, value } = this.#call(merge, UPGRADE, document);
      if (status !== Status.KEEP && !value) throw new MergeError("the upgrade of a document has failed");
      return value ?? undefined;
    };
    const [base, older, newer] = [merge.base, merge.older, merge.newer].map((one) =>
      upgrade(one, this.shape, rules, convert));
    return { ...merge, base, older, newer };
  }

  /**
   * @param {Conflict & {limits?: Limits}} conflict
   * @returns {Merge}
   */
  #withBudget(conflict) {
    return { ...conflict, budget: new Budget(conflict.limits ?? this.#declaredLimits, conflict) };
  }

  /**
   * @param {Conflict & {limits?: Limits}} conflict
   * @param {Choices} [choices]
   * @returns {Output | undefined}
   */
  #merge(conflict, choices) {
    const asGiven = this.upgraded(conflict), swapped = this.#withBudget(conflict);
    const config = this.rulesWith(conflict.config), offer = new Guest(this.#jsonMerge).resolve({ ...asGiven, config });
    if (offer.status === Status.DELETE) return offer;
    if (offer.status !== Status.SET || !offer.value) return undefined;
    const deadline = this.#declaredLimits ? Infinity : performance.now() + MAX_RULES_MS;
    const result = applyRules({ ...offer, value: offer.value }, (listed, offered) => {
      if (performance.now() > deadline) throw new RangeError(`the rules of one merge take over ${MAX_RULES_MS} ms`);
      const { place, merged, restore } = withoutRuns(listed, offered, config);
      const answer = this.#decide(asGiven, place, merged);
      if (choices && answer) this.#noteChoice(choices, swapped, place, merged, answer);
      return answer && { ...answer, value: restore(answer.value) };
    });
    // A rule for "" may leave the member out, and the result would then be upgraded a second time.
    return { status: Status.SET, ...result, value: this.shape ? withShape(result.value, this.shape) : result.value };
  }

  /**
   * @param {Merge} conflict
   * @param {Place} place
   * @param {Uint8Array} merged
   * @returns {Result | undefined}
   */
  #decide(conflict, place, merged) {
    const { status, value, overlaps, numOverlaps } = this.#call(conflict, place, merged);
    if (status === Status.KEEP) return undefined;
    if (!value) throw new MergeError(`the rule for "${pointerOf(place)}" has failed, or has deleted its value`);
    return { value, overlaps, numOverlaps };
  }

  /**
   * Calls a rule again, as a node would if the other side had changed the place last.
   * @param {Choices} choices
   * @param {Merge} conflict
   * @param {Place} place
   * @param {Uint8Array} merged
   * @param {Result} answer
   */
  #noteChoice(choices, conflict, place, merged, answer) {
    if (answer.numOverlaps > 0) {
      choices.reported.push(pointerOf(place));
      return;
    }
    const { older, newer } = place;
    // If json-merge has let the newer side win, it would then offer the other one.
    const offered = place.numOverlaps > 0 && isEqual(merged, newer) ? older : merged;
    const { status, value } = this.#call(conflict, { ...place, older: newer, newer: older }, offered);
    const other = status === Status.KEEP ? offered : value ?? null;
    if (!isSameDocument(answer.value, other)) choices.byOrder.push(pointerOf(place));
  }

  /**
   * @param {Merge} conflict
   * @param {Pick<Place, "rule" | "pointer" | "older" | "newer" | "base">} place
   * @param {Uint8Array} merged
   */
  #call({ key, config, budget }, place, merged) {
    const { rule, pointer, older, newer } = place, base = place.base.length > 0 ? place.base : null;
    try {
      const ownConfig = this.takesTableRules ? undefined : config;
      const input = { key, config: ownConfig, older, newer, base, place: { rule, pointer, merged } };
      return this.#withGuest((guest) => budget.resolve(guest, input));
    } catch (cause) {
      const message = cause instanceof Error ? cause.message : cause;
      const where = `the rule for "${toText(rule)}", at "${pointerOf(place)}"`;
      throw new Error(`${message}, in ${place === UPGRADE ? "the upgrade of a document" : where}`, { cause });
    }
  }
}
