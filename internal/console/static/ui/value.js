// Shows and edits one value.

import {
  field, formatsOf, hexDump, hexLines, MAX_SHOWN_BYTES, parseHex, printable, toBytes, toData, toLines,
} from "../lib/bytes.js";
import { plural, size } from "../lib/format.js";
import { labelled, segmented } from "./controls.js";
import { fill, h } from "./dom.js";
import { notice } from "./widgets.js";

/** A text area becomes too slow beyond this. */
const MAX_EDITED_BYTES = { Text: 1 << 20, Hex: 64 << 10 };
const PREVIEW_LENGTH = 120;

/** The format that the user has last chosen, and the URL at which that was. */
let chosen = { hash: "", format: "" };

/**
 * Returns the buttons that choose a format. The choice survives when a change renders the values again.
 * @param {Data[]} values
 * @param {(format: Format) => void} show
 */
export function formatSwitch(values, show) {
  const [formats, { hash }] = [formatsOf(values), location];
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
  const text = h("pre.value");
  const formats = formatSwitch([value], (format) => {
    text.dataset.format = format;
    fill(text, (format === "Hex" ? hexDump(value) : toLines(value, format)).join("\n"));
  });
  return h("div.stack", h("div.row", formats, h("span.grow"), actions), text, truncationNotice([value]));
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

/**
 * Returns a field for a value. It uses hexadecimal for bytes that a text area would alter.
 * @param {Data} value
 */
export function valueEditor(value) {
  const area = h("textarea", { rows: 7, spellcheck: "false" });
  let read = () => value;
  const formats = segmented(isEditableText(value) ? ["Text", "Hex"] : ["Hex", "Text"], (format) => {
    const current = read();
    if (format === "Text" && !isEditableText(current)) throw new Error("these bytes can be edited only as hex");
    if (toBytes(current).length > MAX_EDITED_BYTES[format]) {
      throw new Error(`this value is too large to edit as ${format.toLowerCase()}: use 'kvnode put'`);
    }
    area.value = format === "Text" ? String(current) : hexLines(current, 16).join("\n");
    read = () => format === "Text" ? area.value : toData(parseHex(area.value));
  });
  return { element: [labelled("Value", area), h("div.row", formats)], read: () => read() };
}

/** @param {Data} value */
function isEditableText(value) {
  return typeof value === "string" && !/[\r\0]/.test(value);
}
