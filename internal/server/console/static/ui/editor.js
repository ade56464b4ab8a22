// Edits one value as JSON, text or hexadecimal. A value that is not edited is saved as it was.

import { hexLines, parseHex, toBytes, toData } from "../lib/bytes.js";
import { withLineEnds, withSpacing } from "../lib/edits.js";
import { indentJSON, isDocument, jsonProblem } from "../lib/json.js";
import { hideRuns } from "../lib/runs.js";
import { button, labelled, segmented } from "./controls.js";
import { fill, h } from "./dom.js";

/** A text area becomes too slow beyond this. */
const MAX_EDITED_BYTES = { JSON: 1 << 20, Text: 1 << 20, Hex: 64 << 10 };
const MAX_INDENTED_LENGTH = 4 << 20;

/**
 * Returns a field for a value. `read` returns the value to save. It throws for a value that should be JSON and
 * is not, until the user insists.
 * @param {Data} value
 * @param {boolean} [prefersJSON] Whether an empty value is going to be JSON.
 */
export function valueEditor(value, prefersJSON = false) {
  const area = h("textarea", { spellcheck: "false", autocapitalize: "off" });
  const status = h("span.status.grow");
  const wasJSON = typeof value === "string" && isDocument(value);
  let [read, format] = [() => value, /** @type {Format} */ ("Text")];
  const problem = () => {
    const mustBeJSON = format === "JSON" || format === "Text" && (wasJSON || !value && /^\s*[{[]/.test(area.value));
    return mustBeJSON ? jsonProblem(area.value) : undefined;
  };
  const indent = button("Format", () => { if (!problem()) type(area, formatted(area.value), true); }, "quiet");
  const guard = jsonGuard(area, problem);
  const update = () => {
    const found = area.value && problem();
    fill(status, found ? `Not valid JSON: ${found.message}` : format === "JSON" && area.value && "Valid JSON");
    status.className = `status grow ${found ? "warn" : "good"}`;
    indent.hidden = format !== "JSON";
    guard.reset();
  };
  const formats = segmented(["JSON", "Text", "Hex"], (chosen) => {
    read = show(area, read(), chosen);
    format = chosen;
    update();
  }, firstFormat(value, wasJSON || prefersJSON && !value));
  area.addEventListener("input", update);
  area.addEventListener("keydown", (event) => onKey(event, area, format));
  const element = h("div.editor", labelled("Value", area), h("div.row", formats, status, indent));
  return { element, read: () => { guard.check(); return read(); } };
}

/** @type {(value: Data, isJSON: boolean) => Format} */
function firstFormat(value, isJSON) {
  if (isJSON) return "JSON";
  return isEditableText(value) ? "Text" : "Hex";
}

/** @param {Data} value */
function isEditableText(value) {
  return typeof value === "string" && !value.includes("\0");
}

/**
 * Puts a value into a text area, and returns the function that reads it back.
 * @param {HTMLTextAreaElement} area
 * @param {Data} value
 * @param {Format} format
 * @returns {() => Data}
 */
function show(area, value, format) {
  if (format !== "Hex" && !isEditableText(value)) throw new Error("these bytes can be edited only as hex");
  if (toBytes(value).length > MAX_EDITED_BYTES[format]) {
    throw new Error(`this value is too large to edit as ${format === "Hex" ? "hex" : "text"}: use 'kvnode put'`);
  }
  if (format === "Hex") {
    area.value = hexLines(value, 16).join("\n");
    return () => toData(parseHex(area.value));
  }
  const isJSON = format === "JSON" && isDocument(String(value));
  const { text, restore } = isJSON ? hideRuns(String(value)) : { text: String(value), restore: String };
  const isIndented = isJSON && !/[\r\n]/.test(text.trim());
  area.value = isIndented ? formatted(text) : text;
  area.setSelectionRange(0, 0);
  return () => {
    if (jsonProblem(area.value)) return withLineEnds(text, area.value);
    return restore(isIndented ? withSpacing(text, area.value) : withLineEnds(text, area.value));
  };
}

/** @param {string} json */
function formatted(json) {
  const indented = indentJSON(json);
  return indented.length > MAX_INDENTED_LENGTH ? json : indented;
}

/**
 * Stops the first attempt to save invalid JSON, and offers a button that saves it. A second click on the form's
 * own button is not enough, because a double click would skip the warning.
 * @param {HTMLTextAreaElement} area
 * @param {() => ReturnType<typeof jsonProblem>} problem
 */
function jsonGuard(area, problem) {
  let isAccepted = false;
  const insist = button("Save anyway", () => {
    isAccepted = true;
    area.form?.requestSubmit();
    insist.remove();
  }, "danger");
  const check = () => {
    const found = !isAccepted && problem();
    if (!found) return;
    area.form?.querySelector("button.primary")?.before(insist);
    area.setSelectionRange(found.offset, found.offset + 1);
    area.focus();
    throw new Error("not saved, because this is not valid JSON: correct it, or save it anyway");
  };
  const reset = () => {
    if (insist.isConnected) area.form?.querySelector(".problem")?.replaceChildren();
    insist.remove();
    isAccepted = false;
  };
  return { check, reset };
}

/**
 * Control-Enter saves, and in JSON a new line keeps the indentation.
 * @param {KeyboardEvent} event
 * @param {HTMLTextAreaElement} area
 * @param {Format} format
 */
function onKey(event, area, format) {
  if (event.key !== "Enter" || event.isComposing) return;
  if (event.ctrlKey || event.metaKey) {
    if (!event.repeat) area.form?.requestSubmit();
  } else if (format === "JSON") {
    const line = area.value.slice(0, area.selectionStart).split("\n").at(-1) ?? "";
    type(area, `\n${/^[ \t]*/.exec(line)?.[0]}${/[{[]$/.test(line) ? "  " : ""}`);
  } else {
    return;
  }
  event.preventDefault();
}

/**
 * Replaces the selection or all text. Only execCommand does that in a way that can be undone.
 * @param {HTMLTextAreaElement} area
 * @param {string} text
 * @param {boolean} [replacesAll]
 */
function type(area, text, replacesAll = false) {
  area.focus();
  if (replacesAll) area.select();
  document.execCommand("insertText", false, text);
}
