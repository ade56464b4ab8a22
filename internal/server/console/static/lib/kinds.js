// The kinds of table. The views ask here, and do not look at the options that select a kind.

/**
 * Returns the word for a table's kind. A read replica passes on the answer of its core, which may be of a release
 * that sends no kind. The options then decide, as they do in internal/model/kinds.
 * @param {TableInfo} table
 * @returns {Kind}
 */
export function kindOf({ kind, options }) {
  if (kind) return kind;
  if (options.shards) return "sharded";
  if (options.type === "bag") return "bag";
  if (options.consistency === "strong") return options.type === "redis" ? "strong-redis" : "strong";
  if (options.copies) return "content";
  if (options.type === "redis") return "redis";
  if (options.owned) return "owned";
  return options.local ? "local" : "eventual";
}

/** @param {TableInfo} table */
export function isStrong(table) {
  return ["strong", "strong-redis", "bag", "sharded"].includes(kindOf(table));
}

/**
 * Reports whether a key has several values. A bag with shards is of the kind "sharded".
 * @param {TableInfo} table
 */
export function isBag({ options }) {
  return options.type === "bag";
}

/**
 * Reports whether a table merges a write that is based on an earlier read, instead of refusing it or keeping both.
 * @param {TableInfo} table
 */
export function mergesEdits({ active, options }) {
  return active?.merge === "three-way" && options.order !== "home";
}

/** @param {TableInfo} table */
export function takesHandler(table) {
  return !isStrong(table) && kindOf(table) !== "content";
}

/** @param {TableInfo} table */
export function keepsHistory({ options }) {
  return Boolean(options.history) && options.history !== "none";
}
