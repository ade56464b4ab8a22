// Shows the command line that matches a view.

import { address } from "../lib/api.js";
import { printable, toBytes } from "../lib/bytes.js";
import { shellQuote } from "../lib/format.js";
import { button } from "./controls.js";
import { h } from "./dom.js";

/** @typedef {Data | Data[] | boolean | undefined} FlagValue */

const DEFAULT_ADDRESS = /^http:\/\/(127\.0\.0\.1|localhost):7070$/;

/**
 * @param {string} name Such as "table info".
 * @param {Data[]} [operands]
 * @param {Record<string, FlagValue>} [flags]
 */
export function command(name, operands = [], flags = {}) {
  const options = Object.entries({ ...flags, addr: !DEFAULT_ADDRESS.test(address) && address }).flatMap(flagWords);
  const needsSeparator = operands.some((operand) => printable(operand).startsWith("-"));
  const words = needsSeparator ? [...options, "--", ...operands] : [...operands, ...options];
  if (words.some((word) => toBytes(word).includes(0))) return h("p.muted", "A command line cannot hold a zero byte.");
  const code = h("code", ["kvnode", name, ...words.map(shellQuote)].join(" "));
  const copy = button("Copy", async () => {
    getSelection()?.selectAllChildren(code);
    if (navigator.clipboard) await navigator.clipboard.writeText(code.innerText);
    else document.execCommand("copy"); // the only way over plain HTTP
    copy.textContent = "Copied";
    setTimeout(() => { copy.textContent = "Copy"; }, 1500);
  }, "quiet");
  return h("div.command", code, copy);
}

/** @param {[string, FlagValue]} flag */
function flagWords([name, value]) {
  if (!value) return [];
  if (Array.isArray(value)) return value.flatMap((one) => [`--${name}`, one]);
  return value === true ? [`--${name}`] : [`--${name}`, value];
}
