// The search above the keys: by a part of the key, or by the value of an indexed field.
//
// The search is in the URL, which follows the typing after a pause. The fields are not rendered again when it
// does, so that they keep the cursor.

import { printable } from "../lib/bytes.js";
import { segmented } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { goTo } from "../ui/keyboard.js";
import { currentRoute, urlWith } from "../ui/router.js";

const TYPING_PAUSE_MS = 300;
const NO_SEARCH = { filter: "", equal: "", from: "", to: "" };
/** The label and the placeholder of each parameter's field. */
const FIELDS = {
  filter: ["Filter keys", "Filter by text or glob"],
  equal: ["Equal to", 'Olga, 42, "42" or true'],
  from: ["From", "From, included"],
  to: ["Below", "To, excluded"],
};

/**
 * @param {AbortSignal} signal
 * @param {TableInfo} table
 * @param {HTMLElement} results It contains the list.
 */
export function searchBar(signal, { indexes = [] }, results) {
  const fields = h("div.contents");
  const source = h("select", { "aria-label": "Search by" }, h("option", { value: "" }, "Key"),
    h("optgroup", { label: "Indexes" }, indexes.map(({ field }) => h("option", { value: field }, field))));
  const form = h("form.search", { role: "search" }, indexes.length > 0 && source, fields);
  let [written, timer] = ["", 0];
  const apply = () => {
    clearTimeout(timer);
    const { query } = currentRoute();
    const typed = Object.fromEntries([...form.querySelectorAll("input")].map(({ name, value }) => [name, value]));
    const search = { ...NO_SEARCH, ...typed, index: source.value };
    if ((written = searchOf(search)) === searchOf(query)) return;
    const to = urlWith({ ...search, key: "", page: "", ...search.index && { prefix: "" } });
    // Back leaves a search in one step, however it was typed.
    location[Object.keys(NO_SEARCH).some((name) => query[name]) ? "replace" : "assign"](to);
  };
  const follow = () => {
    const { query } = currentRoute();
    if (searchOf(query) === written) return;
    clearTimeout(timer);
    written = searchOf(query);
    source.value = String(query.index ?? "");
    fill(fields, fieldsOf(query, apply));
  };
  source.addEventListener("change", () => {
    fill(fields, fieldsOf({ index: source.value }, apply));
    apply();
  });
  fields.addEventListener("input", () => {
    clearTimeout(timer);
    timer = setTimeout(apply, TYPING_PAUSE_MS);
  });
  fields.addEventListener("keydown", (event) => onKey(event, apply, results));
  addEventListener("hashchange", follow, { signal });
  signal.addEventListener("abort", () => clearTimeout(timer));
  follow();
  return form;
}

/**
 * Returns a string that is equal for equal searches.
 * @param {Query} query
 */
function searchOf(query) {
  return JSON.stringify(["index", ...Object.keys(NO_SEARCH)].map((name) => printable(query[name] ?? "")));
}

/**
 * @param {Query} query
 * @param {() => void} apply
 */
function fieldsOf(query, apply) {
  const input = (/** @type {keyof typeof FIELDS} */ name) => h("input", {
    "type": "search", name, "value": printable(query[name] ?? ""), "autocomplete": "off", "spellcheck": "false",
    "aria-label": FIELDS[name][0], "placeholder": FIELDS[name][1],
  });
  if (!query.index) return input("filter");
  const inputs = h("div.contents");
  const modes = segmented(["Equal", "Range"], (mode) => {
    const between = h("span.muted.clip", `≤ ${printable(query.index ?? "")} <`);
    fill(inputs, mode === "Equal" ? input("equal") : h("div.range", input("from"), between, input("to")));
    if (inputs.isConnected) apply();
  }, query.from || query.to ? "Range" : "Equal");
  modes.ariaLabel = "Comparison";
  return [modes, inputs];
}

/**
 * Enter and Down open the first result. Escape clears the field, and goes back to the list.
 * @param {KeyboardEvent} event
 * @param {() => void} apply
 * @param {HTMLElement} results
 */
async function onKey(event, apply, results) {
  const { target: input, key } = event;
  if (!(input instanceof HTMLInputElement) || event.isComposing) return;
  if (key !== "Enter" && key !== "ArrowDown" && key !== "Escape") return;
  event.preventDefault();
  if (key === "Escape") input.value = "";
  const [{ value }, { hash }] = [input, location];
  apply();
  if (location.hash !== hash) await new Promise((resolve) => addEventListener("hashchange", resolve, { once: true }));
  const isStillWanted = () => document.activeElement === input && input.value === value;
  while (isStillWanted() && results.querySelector(".loading")) await new Promise(requestAnimationFrame);
  if (!isStillWanted()) return;
  const link = results.querySelector(key === "Escape" ? ".items a[tabindex='0']" : ".items a");
  if (key === "Escape") input.blur();
  if (!(link instanceof HTMLElement)) return;
  if (key === "Escape") link.focus();
  else goTo(link);
}
