// Numbers, sizes, times and names as people read them.

import { escapeBytes, printable } from "./bytes.js";

const numbers = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });
/** @type {[string, number][]} */
const TIME_UNITS = [["d", 86_400_000], ["h", 3_600_000], ["min", 60_000], ["s", 1000], ["ms", 1]];

/** Stands for a figure that is unknown or does not apply. */
export const NONE = "–";

/** @param {number} [n] */
export function count(n) {
  return n === undefined ? NONE : numbers.format(n);
}

/**
 * @param {number} n
 * @param {string} noun
 */
export function plural(n, noun) {
  return `${count(n)} ${noun}${n === 1 ? "" : "s"}`;
}

/** @param {number} [bytes] */
export function size(bytes) {
  if (bytes === undefined) return NONE;
  const power = Math.min(4, Math.floor(Math.log2(bytes || 1) / 10));
  return `${count(bytes / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** @param {number} [ms] */
export function duration(ms) {
  if (ms === undefined) return NONE;
  const [unit, length] = TIME_UNITS.find(([, length]) => ms >= length) ?? ["µs", 0.001];
  return `${count(unit === "ms" ? ms : Math.round(ms / length))} ${unit}`;
}

/** @param {string} time */
export function relativeTime(time) {
  const age = Date.now() - Date.parse(time);
  if (Math.abs(age) < 1000) return "just now";
  return age > 0 ? `${duration(age)} ago` : `in ${duration(-age)}`;
}

/** @param {string | number} time */
export function clockTime(time) {
  return new Date(time).toLocaleTimeString("en-GB");
}

/** @param {string[]} names */
export function list(names) {
  return new Intl.ListFormat("en-GB").format(names);
}

/** @param {string} text */
export function sentence(text) {
  return text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith(".") ? "" : ".");
}

/** @param {Handler} handler */
export function handlerName({ plugin, number }) {
  return number ? `${plugin}@${number}` : plugin;
}

/**
 * Quotes an argument for a shell, so that pasting a command never runs part of a key. Backslashes go
 * outside the quotes, because fish treats them as escapes even inside.
 * @param {Data} word
 */
export function shellQuote(word) {
  if (printable(word) !== word) return `$'${escapeBytes(word, /[\w :/.-]/, "\\x")}'`;
  return /^[\w@:/.,-]+$/.test(word) ? word : `'${word.replace(/['\\]/g, "'\\$&'")}'`;
}

/**
 * Adds up the lines "NAME PLUS MINUS" of a counter; see package internal/base/counter.
 * @param {Data} [value]
 */
export function counterTotal(value) {
  if (typeof value !== "string") return undefined;
  let total = 0n;
  for (const line of value.trim().split("\n")) {
    const match = /^\S+ (\d{1,20}) (\d{1,20})$/.exec(line);
    if (!match) return undefined;
    total += BigInt(match[1]) - BigInt(match[2]);
  }
  return numbers.format(total);
}

/**
 * WebAssembly names the trap of a panic after its instruction "unreachable", which would read like a network fault.
 * @param {string | undefined} reason
 */
export function explainReason(reason) {
  const explanation = "The handler panicked or aborted (WebAssembly's 'unreachable' instruction)";
  if (reason === "unreachable") return `${explanation}.`;
  return reason?.replace(/^unreachable: (?=panic)/, "").replace(/^unreachable(?= \()/, explanation);
}
