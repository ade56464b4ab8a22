// Keys and values as text, JSON and hexadecimal.

import { indentJSON, isDocument } from "./json.js";

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Characters that reorder text, break a line or have no width. Joiners are left to emoji and scripts. */
const UNPRINTABLE = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}\u00ad\u200b\u2060\ufeff]/gu;
const LINE_ENDS = new Map([["\n", "\\n"], ["\r", "\\r"]]);

/** How much of a value the page shows. */
export const MAX_SHOWN_BYTES = 128 * 1024;

/** @param {Data} data */
export function toBytes(data) {
  return typeof data === "string" ? new TextEncoder().encode(data) : data;
}

/**
 * Returns a string if the bytes are UTF-8.
 * @param {Uint8Array} bytes
 */
export function toData(bytes) {
  try {
    return decoder.decode(bytes);
  } catch {
    return bytes;
  }
}

/**
 * Returns the field NAME or NAME_base64 of a response.
 * @param {Record<string, any>} json
 * @param {string} name
 * @returns {Data | undefined}
 */
export function field(json, name) {
  const base64 = json[`${name}_base64`];
  return base64 === undefined ? json[name] : fromBase64(base64);
}

/**
 * Avoids Uint8Array.from, which takes seconds for a large value.
 * @param {string} base64
 */
function fromBase64(base64) {
  const text = atob(base64);
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}

/** @param {Keyed} json */
export function keyOf(json) {
  return field(json, "key") ?? "";
}

/** @param {Data} data */
export function toBase64(data) {
  return btoa(Array.from(toBytes(data), (byte) => String.fromCharCode(byte)).join(""));
}

/** @param {number} byte */
function hex(byte) {
  return byte.toString(16).padStart(2, "0");
}

/**
 * Writes each byte that is not a safe character as a prefix and two hexadecimal digits.
 * @param {Data} data
 * @param {RegExp} safe
 * @param {string} prefix
 */
export function escapeBytes(data, safe, prefix) {
  return Array.from(toBytes(data), (byte) => {
    const char = String.fromCharCode(byte);
    return safe.test(char) ? char : prefix + hex(byte);
  }).join("");
}

/**
 * Returns one line in which control characters are visible, and cannot reorder the text around them.
 * @param {Data} data
 * @returns {string}
 */
export function printable(data) {
  if (typeof data !== "string") return escapeBytes(data, /[ -~]/, "\\x");
  return data.replace(UNPRINTABLE, (char) => LINE_ENDS.get(char) ?? printable(toBytes(char)));
}

/**
 * Returns the formats that suit all the values, the best first.
 * @param {Data[]} values
 * @returns {Format[]}
 */
export function formatsOf(values) {
  if (!values.every((value) => typeof value === "string")) return ["Hex", "Text"];
  const isJSON = values.every((text) => shownPart(text) === text && isDocument(text));
  return isJSON ? ["JSON", "Text", "Hex"] : ["Text", "Hex"];
}

/**
 * Reports whether the values have line ends, and all are CRLF. Otherwise a carriage return is a difference, and
 * has to be visible.
 * @param {Data[]} values
 */
export function usesCRLF(values) {
  const texts = values.filter((value) => typeof value === "string");
  return texts.some((text) => text.includes("\r\n")) && !texts.some((text) => /(?<!\r)\n/.test(text));
}

/**
 * @param {Data} value
 * @param {Format} format
 * @param {boolean} [isCRLF] Whether lines end with CRLF.
 */
export function toLines(value, format, isCRLF = usesCRLF([value])) {
  const shown = shownPart(value);
  if (format === "Hex") return hexLines(shown, 8);
  if (typeof shown !== "string") return [printable(shown)];
  const lines = format === "JSON" ? indentJSON(shown).split("\n") : shown.split(isCRLF ? "\r\n" : "\n");
  return lines.map((line) => line.split("\t").map(printable).join("\t"));
}

/**
 * Cuts a value after MAX_SHOWN_BYTES, but not within a character.
 * @param {Data} value
 */
function shownPart(value) {
  if (typeof value !== "string") return value.subarray(0, MAX_SHOWN_BYTES);
  return value.slice(0, new TextEncoder().encodeInto(value, new Uint8Array(MAX_SHOWN_BYTES)).read);
}

/**
 * @param {Data} data
 * @param {number} width The bytes in a line.
 */
export function hexLines(data, width) {
  const bytes = toBytes(data);
  return Array.from({ length: Math.ceil(bytes.length / width) }, (_, line) =>
    Array.from(bytes.subarray(line * width, (line + 1) * width), hex).join(" "));
}

/**
 * Returns lines with an offset, sixteen bytes, and those bytes as ASCII.
 * @param {Data} data
 */
export function hexDump(data) {
  const bytes = toBytes(data).subarray(0, MAX_SHOWN_BYTES);
  return hexLines(bytes, 16).map((line, i) => {
    const text = String.fromCharCode(...bytes.subarray(16 * i, 16 * (i + 1))).replace(/[^ -~]/g, ".");
    return `${(16 * i).toString(16).padStart(6, "0")}  ${line.padEnd(47)}  ${text}`;
  });
}

/** @param {string} text */
export function parseHex(text) {
  const digits = text.replace(/\s/g, "");
  if (digits.length % 2 || /[^\da-f]/i.test(digits)) throw new Error("write each byte as two hexadecimal digits");
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => parseInt(pair, 16));
}

/** @type {(data: Data, prefix: Data) => boolean} */
export function startsWith(data, prefix) {
  const bytes = toBytes(data);
  return toBytes(prefix).every((byte, i) => byte === bytes[i]);
}
