// The options of tables, as the forms offer them. The node decides what is valid; test/tables.test.js
// compares these lists with the API's description, and with what a node accepts for each kind.
//
// A form holds every option as text, under its name in the API. The fields of `shards` are named
// "shards.max" and so on, and a switch is "true" or empty.

import { isStrong, kindOf } from "./kinds.js";

/** @typedef {Record<string, string>} Values */

/**
 * @typedef {object} Option
 * @property {string} name
 * @property {string} label
 * @property {string} [help]
 * @property {Kind[]} kinds The kinds in which there is a choice.
 * @property {"number" | "limit" | "switch" | "rules" | "json" | "duration"} [input] By default a menu, or text
 *   without choices.
 * @property {(kind: Kind) => Record<string, string>} [choices] The label of each value. The first is the default.
 * @property {string} [initial] What a node chooses by default, or for a required option what the form proposes.
 * @property {boolean} [isRequired] A new table needs it, so the form shows it first.
 * @property {boolean} [isFixed] It cannot be altered.
 * @property {(values: Values) => boolean} [applies]
 * @property {string} [flag] Its name on the command line, if that differs.
 */

const MIB = 2 ** 20;

/** @type {Record<Kind, {summary: string, selects: Values}>} */
export const KINDS = {
  "eventual": { summary: "Stays writable during a network split, and merges concurrent writes.", selects: {} },
  "strong": {
    summary: "Has transactions and no conflicts, and needs a majority of the voters.",
    selects: { consistency: "strong" },
  },
  "redis": { summary: "Serves Redis clients, and stays writable during a network split.", selects: { type: "redis" } },
  "strong-redis": {
    summary: "Serves Redis clients, and needs a majority of the voters.",
    selects: { consistency: "strong", type: "redis" },
  },
  "content": { summary: "Stores large values, such as files, each on only some nodes.", selects: {} },
  "sharded": { summary: "A strong table that is spread over the cluster.", selects: { consistency: "strong" } },
  "bag": {
    summary: "A strong table with several values for each key.", selects: { consistency: "strong", type: "bag" },
  },
  "owned": { summary: "Each node writes its own keys, which are deleted when it is gone.", selects: {} },
  "local": { summary: "Has separate keys on each node.", selects: { local: "true" } },
};

/** @type {Kind[]} */
const EVENTUAL = ["eventual", "redis", "content", "owned", "local"];
/** @type {Kind[]} */
const STRONG = ["strong", "strong-redis", "sharded", "bag"];
/** @type {Kind[]} */
const WITH_HANDLER = ["eventual", "redis", "owned", "local"];

/** The parts of the preset "documents", apart from the storage, which the form always asks for. */
const DOCUMENTS = { handler: "json-merge", type: "ordered_set", deletes: "visible", schema: "true" };

/** @type {Option[]} */
export const OPTIONS = [
  {
    name: "documents", label: "JSON documents that people edit", kinds: ["eventual"], input: "switch", isFixed: true,
  },
  {
    name: "storage", label: "Storage", kinds: EVENTUAL, isRequired: true,
    choices: () => ({ disk: "On disk", memory: "Only in memory" }),
  },
  {
    name: "copies", label: "Copies", kinds: ["content"], input: "number", isRequired: true, initial: "2",
    help: "The number of nodes that store each value.",
  },
  {
    name: "owned", label: "Grace period", kinds: ["owned"], isRequired: true, isFixed: true, initial: "15s",
    input: "duration",
    help: "How long a node may be gone before its keys are deleted, or forever.",
  },
  { name: "shards.min", label: "Fewest shards", kinds: ["sharded"], input: "number", isRequired: true, initial: "1" },
  { name: "shards.max", label: "Most shards", kinds: ["sharded"], input: "number", isRequired: true, initial: "16" },
  {
    name: "handler", label: "Handler", kinds: WITH_HANDLER,
    help: "The plugin that merges concurrent writes, such as json-merge.",
  },
  {
    name: "merge", label: "Merge mode", kinds: ["eventual", "redis", "local"], choices: mergeModes,
    applies: ({ handler }) => Boolean(handler), help: "How a conflict is passed to the handler.",
  },
  {
    name: "handler_config", label: "Merge rules", kinds: WITH_HANDLER, input: "rules",
    applies: ({ handler }) => takesRules(handler),
  },
  {
    name: "removals", label: "Removals", kinds: WITH_HANDLER,
    choices: () => ({ "": "The handler's default", "win": "Win against an edit", "lose": "Lose against an edit" }),
    applies: ({ handler }) => Boolean(handler),
    help: "Whether a removal wins against a concurrent edit inside it, under json-merge or a plugin with rules.",
  },
  {
    name: "schema", label: "Schema", kinds: ["eventual"], input: "json", initial: "none",
    help: "The JSON Schema that values must match, true for any JSON, or none. A handler of JSON turns none into true.",
  },
  {
    name: "history", label: "History", kinds: ["eventual"], input: "duration", initial: "none",
    help: "How long the edits of documents can be listed and undone, such as 30d. With none, what was kept is removed.",
  },
  {
    name: "unresolved", label: "Conflicts without a handler", kinds: ["eventual", "content", "owned", "local"],
    choices: () => ({ keep: "Keep them for a person", lww: "The newest write wins", restart: "Restart the node" }),
  },
  {
    name: "deletes", label: "When a delete and a write conflict", kinds: ["eventual", "content", "local"],
    choices: () => ({ "": "The handler's default", hidden: "The write wins", visible: "Both are kept as a conflict" }),
  },
  {
    name: "ack", label: "Acknowledgement level", kinds: [...EVENTUAL, "strong", "strong-redis", "bag"],
    choices: ackLevels, help: "Which nodes must have a write before it succeeds.",
  },
  {
    name: "sync", label: "Sync to disk", kinds: EVENTUAL, initial: "always",
    applies: ({ storage }) => storage === "disk",
    help: "With never, or an interval such as 100ms, a crash of all nodes loses the latest writes.",
  },
  {
    name: "order", label: "Order of writes", kinds: ["eventual", "content"],
    choices: () => ({ any: "At any node", home: "At the key's home node" }),
    help: "Home nodes prevent conflicts while all nodes are connected.",
  },
  {
    name: "scope", label: "Scope", kinds: ["eventual", "redis", "owned"],
    choices: () => ({ cluster: "The whole cluster", site: "Each site" }),
    help: "A scope per site never waits for other sites, but conditions and counters are atomic only within a site.",
  },
  {
    name: "ttl", label: "Time to live", kinds: [...STRONG, "eventual", "redis", "content", "local"], initial: "none",
    input: "duration", help: "The default for keys, such as 30m or 7d.",
  },
  {
    name: "evict", label: "When memory is full", kinds: ["eventual", "redis", "local"],
    choices: () => ({ none: "Refuse writes", lru: "Delete the least recently used keys" }),
  },
  {
    name: "type", label: "Type", kinds: ["eventual", "content", "local", "strong", "sharded"], isFixed: true,
    choices: tableTypes,
  },
  {
    name: "shards.separator", label: "Key group separator", kinds: ["sharded"], isFixed: true,
    flag: "key-group-separator", help: "Keys that are equal up to this character, such as /, stay in one shard.",
  },
  shardLimit("keys", "Keys per shard", "none"),
  shardLimit("bytes", "MiB per shard", "256"),
  shardLimit("load", "Requests per second per shard", "none"),
  {
    name: "watch_previous", label: "Watches also deliver the previous value", kinds: STRONG, input: "switch",
    isFixed: true,
  },
  {
    name: "accept_old_writes", label: "Accept what devices wrote to an earlier table of this name",
    kinds: ["eventual"], input: "switch",
  },
];

/**
 * @param {string} name
 * @param {string} label
 * @param {string} initial
 * @returns {Option}
 */
function shardLimit(name, label, initial) {
  const help = "A shard splits above this limit, if there is one.";
  return { name: `shards.${name}`, label, kinds: ["sharded"], input: "limit", initial, flag: `shard-${name}`, help };
}

/** @type {NonNullable<Option["choices"]>} */
function mergeModes(kind) {
  return {
    "": "The handler's default",
    ...kind === "redis"
      ? { siblings: "Single strings and fields", whole: "Whole values, with their base" }
      : { "three-way": "Three-way: each edit with its base", "siblings": "All siblings at once" },
  };
}

/** @type {NonNullable<Option["choices"]>} */
function ackLevels(kind) {
  const [all, quorum] = ["All connected nodes", "A majority"];
  if (STRONG.includes(kind)) return Object.fromEntries([["quorum", quorum], ["all", all]]);
  const remote = kind !== "local" && { remote: "A majority, and another site" };
  return { all, quorum, one: "One other node", local: "Only the node that receives it", ...remote };
}

/** @type {NonNullable<Option["choices"]>} */
function tableTypes(kind) {
  const ordered = "Ordered set: fast scans of ranges";
  if (!STRONG.includes(kind)) return { set: "Set: fastest, unordered", ordered_set: ordered };
  return { ordered_set: "Ordered set", set: "Set", ...kind === "sharded" && { bag: "Bag: several values per key" } };
}

/**
 * Reports whether a handler may take a configuration. Only the node knows that of a user's plugin.
 * @param {string} [handler]
 */
export function takesRules(handler = "") {
  return !["", "lww", "max", "counter", "set-union"].includes(handler);
}

/**
 * Returns the options that can be chosen for a new table of a kind, or else altered. Merge rules are
 * altered in their own form, which has a preview.
 * @param {Kind} kind
 * @param {boolean} isNew
 */
export function optionsOf(kind, isNew) {
  return OPTIONS.filter(({ kinds, isFixed, input }) =>
    kinds.includes(kind) && (isNew || !isFixed && input !== "rules"));
}

/**
 * @param {Kind} kind
 * @returns {Values}
 */
export function defaultValues(kind) {
  return Object.fromEntries(optionsOf(kind, true).map(({ name, choices, initial = "" }) =>
    [name, choices ? Object.keys(choices(kind))[0] : initial]));
}

/**
 * Returns the values of a new eventual table after the user has turned the preset "documents" on or off.
 * @param {Values} values
 * @returns {Values}
 */
export function withPreset(values) {
  const source = values.documents ? { ...defaultValues("eventual"), ...DOCUMENTS } : defaultValues("eventual");
  const names = [...Object.keys(DOCUMENTS), ...source.handler === values.handler ? [] : ["merge", "handler_config"]];
  return { ...values, ...Object.fromEntries(names.map((name) => [name, source[name]])) };
}

/**
 * @param {TableInfo} table
 * @returns {Values}
 */
export function currentValues(table) {
  const { shards = {}, ...options } = table.options;
  const limits = Object.entries(shards).map(([name, value]) =>
    [`shards.${name}`, value === -1 ? "none" : name === "bytes" ? value / MIB : value]);
  const set = [...Object.entries(options), ...limits].filter(([, value]) => value);
  const { handler = "" } = options;
  return {
    ...defaultValues(kindOf(table)),
    ...Object.fromEntries(set.map(([name, value]) => [name, String(value)])),
    storage: isOnDisk(table) ? "disk" : "memory",
    handler: table.active?.plugin ?? (handler === table.name ? "" : handler),
    merge: table.active ? table.active.merge ?? "siblings" : "",
    removals: removalsOf(table),
  };
}

/** @param {TableInfo} table */
function removalsOf({ active }) {
  if (active?.removals_win) return "win";
  return active?.plugin === "json-merge" || active?.has_rules ? "lose" : "";
}

/** @param {TableInfo} table */
function isOnDisk({ options }) {
  return options.storage === "disc" || options.storage === "disk";
}

/**
 * Reports whether a table loses its keys when all nodes stop. A strong table is stored wherever the voters
 * store theirs, whatever its options say.
 * @param {TableInfo} table
 * @param {boolean} clusterHasDisk
 */
export function isOnlyInMemory(table, clusterHasDisk) {
  return isStrong(table) ? !clusterHasDisk : !isOnDisk(table);
}

/**
 * Returns what a request must say to create a table. It leaves out defaults.
 * @param {Kind} kind
 * @param {Values} values
 */
export function valuesToCreate(kind, values) {
  /** @type {Values} */
  const defaults = { ...defaultValues(kind), ...values.documents && DOCUMENTS };
  const needed = optionsOf(kind, true).filter(({ name, isRequired }) => isRequired || values[name] !== defaults[name]);
  return { ...KINDS[kind].selects, ...pick(needed, values) };
}

/**
 * Returns only what the user has changed, so that another user's change of another option survives.
 * @param {TableInfo} table
 * @param {Values} values
 */
export function valuesToAlter(table, values) {
  const before = currentValues(table);
  if (values.handler !== before.handler) before.merge = ""; // the mode belongs to the handler
  const changed = optionsOf(kindOf(table), false).filter(({ name }) => values[name] !== before[name]);
  const changes = pick(changed, values);
  if (before.accept_old_writes && !values.accept_old_writes) changes.refuse_old_writes = "true";
  return changes;
}

/**
 * @param {Option[]} options
 * @param {Values} values
 * @returns {Values}
 */
function pick(options, values) {
  const given = options.filter(({ name, applies }) => values[name] && (applies?.(values) ?? true));
  return Object.fromEntries(given.map(({ name }) => [name, values[name]]));
}

/**
 * Converts values to the options of the API.
 * @param {Values} values
 */
export function toRequest(values) {
  /** @type {Record<string, any>} */
  const request = {};
  for (const [name, text] of Object.entries(values)) {
    const [outer, inner] = name.split(".");
    request[outer] = inner ? { ...request[outer], [inner]: parse(name, text) } : parse(name, text);
  }
  return request;
}

/**
 * @param {string} name
 * @param {string} text
 */
function parse(name, text) {
  switch (OPTIONS.find((option) => option.name === name)?.input) {
    case "number": return Number(text);
    case "limit": return text === "none" ? -1 : Math.round(Number(text) * (name === "shards.bytes" ? MIB : 1));
    case "switch": return true;
    default: return name === "local" || name === "refuse_old_writes" ? true : text;
  }
}

/**
 * Converts values to the flags of 'kvnode table create' and 'kvnode table alter'.
 * @param {Values} changes
 * @param {Values} values All of the form's, since one flag has both numbers of shards.
 */
export function toFlags({ "shards.min": min, "shards.max": max, ...changes }, values) {
  const flags = Object.entries(changes).map(([name, text]) => {
    const value = parse(name, text);
    const flag = OPTIONS.find((option) => option.name === name)?.flag ?? name.replaceAll("_", "-");
    return [flag, value === true || (value === -1 ? text : String(value))];
  });
  return { ...Object.fromEntries(flags), shards: (min || max) && `${values["shards.min"]}..${values["shards.max"]}` };
}
