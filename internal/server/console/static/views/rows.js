// The rows of the key list: a name, the start of the value, a state, a size and an expiry time.

import { field, hexLines, keyOf, printable, toBytes, toData } from "../lib/bytes.js";
import { counterTotal, NONE, plural, size } from "../lib/format.js";
import { imageFormat } from "../lib/images.js";
import { h } from "../ui/dom.js";
import { urlWith } from "../ui/router.js";
import { badge, timeAgo } from "../ui/widgets.js";

/** @import { Listed, Preview } from "../lib/listing.js" */

const HEX_BYTES = 24;

/** @param {Child} checkbox */
export function headerRow(checkbox) {
  const titles = { check: checkbox, name: "Key", preview: "Value", state: "State", size: "Size", expiry: "Expires" };
  return h("div.key-row.head", { role: "row" },
    Object.entries(titles).map(([name, title]) => h(`div.${name}`, { role: "columnheader" }, title)));
}

/**
 * @param {TableInfo} table
 * @param {Listed} row
 * @param {Data} prefix The part of the key to leave out.
 * @param {Child} checkbox
 */
export function keyRow(table, row, prefix, checkbox) {
  const key = keyOf(row);
  const label = h("span.mono.clip", printable(toData(toBytes(key).slice(toBytes(prefix).length)) || key));
  const href = urlWith(row.folder ? { prefix: key, key: "", page: "" } : { key });
  const link = h("a", { href, class: row.folder && "folder", title: printable(key) }, label);
  const { preview, ttl_ms: ttl } = row;
  const details = preview && {
    preview: summary(table, row, preview),
    state: badges(row, preview),
    size: size(preview.size),
    expiry: ttl === undefined ? NONE : timeAgo(new Date(Date.now() + ttl).toISOString()),
  };
  return h("div.key-row", { role: "row" }, Object.entries({ check: checkbox, name: link, ...details })
    .map(([name, content]) => h(`div.${name}`, { role: "cell" }, content)));
}

/**
 * @param {TableInfo} table
 * @param {Listed} row
 * @param {Preview} preview
 */
function summary(table, { content }, preview) {
  const start = field(preview, "value");
  if (start === undefined) return h("em", content?.type ?? "File");
  const format = imageFormat(start);
  if (format) return h("em", `${format} image`);
  if (preview.size === 0) return h("em", "Empty");
  if (typeof start !== "string") return h("code", hexLines(start, HEX_BYTES)[0], preview.size > HEX_BYTES && " …");
  const isCut = toBytes(start).length < preview.size;
  if (table.active?.plugin === "counter" && !isCut) return h("code", counterTotal(start) ?? printable(start));
  return h("code", printable(start.replace(/\s*[\t\r\n]\s*/g, " ")), isCut && "…");
}

/**
 * @param {Listed} row
 * @param {Preview} preview
 */
function badges({ type, state = "", pending, num_overlaps: overlaps }, preview) {
  const { num_siblings: siblings, num_values: values } = preview;
  return [
    pending && badge("warn", "pending"),
    siblings && conflictBadge(state, overlaps),
    type && badge("neutral", type),
    values && badge("neutral", plural(values, "value")),
  ];
}

/**
 * @param {string} state
 * @param {number} [overlaps]
 */
function conflictBadge(state, overlaps) {
  if (state !== "resolved") return badge("warn", "unresolved");
  return overlaps ? badge("info", plural(overlaps, "overlap")) : badge("good", "merged");
}
