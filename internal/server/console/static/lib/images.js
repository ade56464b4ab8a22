// Recognizes raster images by their first bytes.
//
// A stored content type is never trusted, because any writer chooses it. SVG is absent on purpose: it can
// hold scripts.

import { toBytes } from "./bytes.js";

/** @type {[string, RegExp][]} The patterns match the bytes in hexadecimal. */
const SIGNATURES = [
  ["PNG", /^89504e470d0a1a0a/],
  ["JPEG", /^ffd8ff/],
  ["GIF", /^474946383[79]61/],
  ["WebP", /^52494646.{8}57454250/],
  ["AVIF", /^.{8}6674797061766966/],
];
const SIGNATURE_BYTES = 12;

/**
 * Returns the name of an image's format, which in lower case is also its media subtype.
 * @param {Data} value The whole value, or its start.
 */
export function imageFormat(value) {
  const start = toBytes(value.slice(0, SIGNATURE_BYTES));
  const digits = Array.from(start, (byte) => byte.toString(16).padStart(2, "0")).join("");
  return SIGNATURES.find(([, pattern]) => pattern.test(digits))?.[0];
}

/**
 * Reports whether a content type claims one of these formats.
 * @param {string} [type]
 */
export function claimsImage(type = "") {
  return SIGNATURES.some(([format]) => type.toLowerCase().startsWith(`image/${format.toLowerCase()}`));
}
