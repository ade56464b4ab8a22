// Shows values side by side, with their differences from the first marked.

import { toLines, usesCRLF } from "../lib/bytes.js";
import { align, changedWords } from "../lib/diff.js";
import { plural } from "../lib/format.js";
import { sortFields } from "../lib/json.js";
import { hideRuns } from "../lib/runs.js";
import { fill, h } from "./dom.js";
import { formatSwitch, truncationNotice } from "./value.js";
import { badge, notice } from "./widgets.js";

/** @import { Cell, Row } from "../lib/diff.js" */

/**
 * @typedef {object} Column
 * @property {string} title
 * @property {Child} [detail]
 * @property {Data} [value]
 * @property {Child} [placeholder] Shown if there is no value.
 * @property {Child} [action]
 * @property {Tone} [tone]
 */

const CONTEXT_ROWS = 8;
const MAX_CELLS = 4000;
const TAGS = /** @type {const} */ ({ same: "span", added: "ins", removed: "del" });

/** @param {Column[]} columns */
export function comparison(columns) {
  const values = columns.flatMap(({ value }) => value === undefined ? [] : [value]);
  const reference = columns.find(({ value }) => value !== undefined);
  const body = h("div.contents");
  const formats = formatSwitch(values, (format) => fill(body, grid(columns, format)));
  const legend = reference && h("div.row.legend",
    formats, h("span.grow"), values.length > 1 && [
      h("span.muted", `Compared with ${reference.title.toLowerCase()}:`),
      h("span.row", badge("good", "+ added"), badge("warn", "≠ changed"), badge("bad", "− removed")),
    ]);
  return h("div.stack.comparison", legend, body, truncationNotice(values));
}

/**
 * @param {Column[]} columns
 * @param {Format} format
 */
function grid(columns, format) {
  const isCRLF = usesCRLF(columns.map(({ value }) => value ?? ""));
  const shown = (/** @type {Data} */ value) => format === "JSON" ? sortFields(hideRuns(String(value)).text) : value;
  const versions = columns.map(({ value }) => value === undefined ? undefined : toLines(shown(value), format, isCRLF));
  const all = fold(align(versions.find(Boolean) ?? [], versions, format === "JSON"));
  const rows = all.slice(0, MAX_CELLS / columns.length);
  const element = h("div.columns", columns.map((column, i) => {
    const lines = versions[i] && rows.map((row) => typeof row === "number" ? foldedLines(row) : line(row[i]));
    return h(`section.column.${column.tone ?? "neutral"}`, { "aria-label": column.title },
      h("header", h("h3", column.title), h("div.muted", column.detail)),
      lines ?? h("div.placeholder", column.placeholder),
      h("footer", column.action));
  }));
  element.style.setProperty("--rows", String(Math.max(1, rows.length)));
  const omitted = all.length - rows.length;
  return [element, omitted > 0 && notice("warn", `${plural(omitted, "line")} not shown.`)];
}

/**
 * Replaces each run of rows that are far from any difference by its length.
 * @param {Row[]} rows
 */
function fold(rows) {
  const differs = rows.map((row, i) => i === 0 || row.some((cell) => cell && cell.kind !== "same"));
  /** @type {(Row | number)[]} */
  const folded = [];
  rows.forEach((row, i) => {
    const last = folded.at(-1);
    if (differs.slice(Math.max(0, i - CONTEXT_ROWS), i + CONTEXT_ROWS + 1).includes(true)) folded.push(row);
    else if (typeof last === "number") folded[folded.length - 1] = last + 1;
    else folded.push(1);
  });
  return folded;
}

/** @param {number} length */
function foldedLines(length) {
  return h("div.line.folded", plural(length, "equal line"));
}

/** @param {Cell} [cell] */
function line(cell) {
  if (!cell) return h("div.line.gap");
  const { kind, text, was = "" } = cell;
  const indent = text.length - text.trimStart().length;
  const content = kind === "changed"
    ? changedWords(was, text).map((run) => run.isNew ? h("mark", run.text) : run.text)
    : [text.slice(0, indent), h(TAGS[kind], text.slice(indent))];
  return h(`div.line.${kind}`, h("span", content));
}
