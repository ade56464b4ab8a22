// Shows one value.

import { field, formatsOf, hexDump, MAX_SHOWN_BYTES, printable, toBytes, toLines, usesCRLF } from "../lib/bytes.js";
import { plural, size } from "../lib/format.js";
import { imageFormat } from "../lib/images.js";
import { segmented } from "./controls.js";
import { fill, h } from "./dom.js";
import { imageViewer } from "./image.js";
import { badge, notice } from "./widgets.js";

/** Each colored token is an element, so longer JSON stays plain. */
const MAX_COLORED_LENGTH = 50_000;
const PREVIEW_LENGTH = 120;

/** The format that the user has last chosen, and the URL at which that was. */
let chosen = { hash: "", format: "" };

/**
 * Returns the buttons that choose a format. The choice survives when a change renders the values again.
 * @param {Data[]} values
 * @param {(format: Format) => void} show
 */
export function formatSwitch(values, show) {
  return rememberedSwitch(formatsOf(values), show);
}

/**
 * @template {string} T
 * @param {T[]} formats
 * @param {(format: T) => void} show
 */
function rememberedSwitch(formats, show) {
  const { hash } = location;
  const element = segmented(formats, show, formats.find((format) => format === chosen.format && hash === chosen.hash));
  element.addEventListener("click", () => {
    chosen = { hash, format: element.querySelector("[aria-pressed=true]")?.textContent ?? "" };
  });
  return element;
}

/**
 * @param {Data} value
 * @param {...Child} actions
 */
export function valueViewer(value, ...actions) {
  const body = h("div.contents");
  /** @type {(Format | "Image")[]} */
  const all = imageFormat(value) ? ["Image", ...formatsOf([value])] : formatsOf([value]);
  const formats = rememberedSwitch(all, (format) =>
    fill(body, format === "Image" ? imageViewer(value) : [textViewer(value, format), truncationNotice([value])]));
  const lineEnds = usesCRLF([value]) && badge("neutral", "CRLF");
  return h("div.stack", h("div.row", formats, lineEnds, h("span.grow"), actions), body);
}

/**
 * @param {Data} value
 * @param {Format} format
 */
function textViewer(value, format) {
  const text = (format === "Hex" ? hexDump(value) : toLines(value, format)).join("\n");
  const isColored = format === "JSON" && text.length <= MAX_COLORED_LENGTH;
  return h("pre.value", { "data-format": format }, isColored ? colored(text) : text);
}

/** @param {string} json Indented. */
function colored(json) {
  const parts = json.split(/("(?:[^"\\]|\\.)*"|[\w.+-]+)/);
  return parts.map((part, i) => {
    if (i % 2 === 0) return part;
    if (!part.startsWith('"')) return h("span.json-literal", part);
    return h(parts[i + 1].startsWith(":") ? "span.json-name" : "span.json-string", part);
  });
}

/** @param {Data[]} values */
export function truncationNotice(values) {
  return values.some((value) => toBytes(value).length > MAX_SHOWN_BYTES)
    && notice("warn", `Only the first ${size(MAX_SHOWN_BYTES)} of a value are shown.`);
}

/** @param {Valued} json */
export function isGone({ deleted, absent }) {
  return deleted || absent;
}

/**
 * Returns the start of a value, or says why there is none.
 * @param {Valued} json
 */
export function preview(json) {
  const value = field(json, "value");
  if (isGone(json)) return "Deleted";
  if (value && value.length > PREVIEW_LENGTH) return `${printable(value.slice(0, PREVIEW_LENGTH))}…`;
  if (value !== undefined) return printable(value);
  if (json.values) return plural(json.values.length, "value");
  if (!json.content) return "Value left out";
  const { size: bytes, type, hash } = json.content;
  return `${size(bytes)}${type ? ` of ${type}` : ""} with the hash ${hash}`;
}
