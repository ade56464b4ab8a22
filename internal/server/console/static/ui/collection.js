// The hashes and sets of Redis tables, which the API shows as JSON and writes only to resolve a conflict.

import { printable } from "../lib/bytes.js";
import { plural } from "../lib/format.js";
import { h } from "./dom.js";
import { dataTable } from "./widgets.js";

const MAX_ROWS = 1000;
const MAX_CELL = 500;

/** @param {Valued} item */
export const isCollection = ({ type }) => type === "hash" || type === "set";

/** @param {Valued} item */
export function collectionViewer({ type, value = "[]" }) {
  const isHash = type === "hash";
  /** @type {string[][]} */
  const rows = Object.entries(JSON.parse(value)).map(([name, text]) => (isHash ? [name, text] : [text]));
  const cell = (/** @type {string} */ text) =>
    h("code.cell", printable(text.slice(0, MAX_CELL)), text.length > MAX_CELL && "…");
  return [
    dataTable(isHash ? ["Field", "Value"] : ["Member"], rows.slice(0, MAX_ROWS).map((row) => row.map(cell))),
    h("p.muted", plural(rows.length, isHash ? "field" : "member"),
      rows.length > MAX_ROWS && `, of which ${MAX_ROWS} are shown`,
      `. Change a ${type} with a Redis client.`),
  ];
}
