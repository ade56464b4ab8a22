// Loads one page of a table's keys, with a preview of each value.

import { get } from "./api.js";
import { keyOf, toBase64 } from "./bytes.js";
import { isStrong } from "./kinds.js";

/**
 * A key or a folder.
 * @typedef {Partial<Entry> & {folder?: boolean, preview?: Preview}} Listed
 */
/** @typedef {Valued & {size: number, num_values?: number, num_siblings?: number}} Preview */
/** @typedef {{rows: Listed[], next?: Data}} Page */

export const PAGE_SIZE = 100;
const PREVIEW_BYTES = 200;
/** A tree or a sorted list reads all keys of an eventual set, so a larger one opens as an unsorted list. */
const MAX_SORTED_KEYS = 100_000;

/**
 * @param {TableInfo} table
 * @param {Query} query
 */
export function showsTree(table, { filter, index, view }) {
  return !filter && !index && (view ? view === "tree" : isCheapToSort(table));
}

/** @param {TableInfo} table */
function isCheapToSort(table) {
  return table.keys <= MAX_SORTED_KEYS || isStrong(table) || table.options.type === "ordered_set";
}

/** @param {Data} filter */
export function globOf(filter) {
  return typeof filter === "string" && !/[*?[\\]/.test(filter) ? `*${filter}*` : filter;
}

/**
 * Identifies a key in a Map or a Set.
 * @param {Keyed} keyed
 */
export function idOf(keyed) {
  return toBase64(keyOf(keyed));
}

/**
 * @param {AbortSignal} signal
 * @param {TableInfo} table
 * @param {Query} query
 */
export async function loadPage(signal, table, query) {
  const load = showsTree(table, query) ? loadTree : loadList;
  return load(signal, table, query);
}

/** @type {(signal: AbortSignal, table: TableInfo, query: Query) => Promise<Page>} */
async function loadTree(signal, { name }, { prefix, page }) {
  /** @type {{children: (Listed & {entry?: Listed})[], next?: Keyed}} */
  const { children, next } =
    await get(signal, ["tables", name, "tree"], { prefix, from: page, limit: PAGE_SIZE, preview: PREVIEW_BYTES });
  return { rows: children.map((child) => child.entry ?? child), next: next && keyOf(next) };
}

/** @type {typeof loadTree} */
async function loadList(signal, table, { prefix, filter, index, equal, from, to, page }) {
  const search = index ? { index, equal, from, to } : { prefix, key: filter && globOf(filter) };
  const query = { ...search, after: page, limit: PAGE_SIZE, preview: PREVIEW_BYTES };
  const route = index || isCheapToSort(table) ? "scan" : "entries";
  /** @type {{entries: Listed[], next?: string}} */
  const { entries, next } = await get(signal, ["tables", table.name, route], query);
  // An index of array elements has a key once for each element.
  return { rows: [...new Map(entries.map((entry) => [idOf(entry), entry])).values()], next };
}
