// Edits a handler's configuration: in the terms of a built-in handler, or else as text.

import { send } from "../lib/api.js";
import { printable } from "../lib/bytes.js";
import { button } from "./controls.js";
import { fill, h } from "./dom.js";
import { notice } from "./widgets.js";

/** @typedef {{element: HTMLElement, read: () => string}} RulesEditor Each edit causes an input event. */

const JSON_RULES = {
  "sum": "Add up both changes",
  "max": "The largest wins",
  "min": "The smallest wins",
  "newest": "The newest value wins",
  "set": "Merge as a set",
  "list": "Merge by position",
  "id:": "Match elements by a member",
  "lines": "Merge line by line",
  "text": "Merge by lines, then by words",
  "prose": "Keep all typed text",
  "delete-wins": "A removal wins over an edit",
  "edit-wins": "An edit wins over a removal",
  "manual": "A person decides overlaps",
};
const MANUAL_TEXT = '{"":"manual"}';

/**
 * @param {string} handler
 * @param {string} config
 * @returns {RulesEditor}
 */
export function rulesEditor(handler, config) {
  const rules = parseRules(config);
  if (handler === "json-merge" && rules) return jsonRules(rules);
  if (handler === "text-merge" && ["", MANUAL_TEXT].includes(config)) return textRule(config);
  const area = h("textarea", { "rows": 6, "spellcheck": "false", "aria-label": "Configuration" }, config);
  const help = h("small.muted", `The configuration of ${handler}, which must accept it. Empty means none.`);
  return { element: h("div.rules", area, help), read: () => area.value };
}

/**
 * Returns the paths and rules of a configuration, unless it has anything that the rows cannot show.
 * @param {string} config
 * @returns {[string, string][] | undefined}
 */
export function parseRules(config) {
  try {
    const rules = Object.entries(JSON.parse(config || "{}"));
    const fits = (/** @type {[string, string]} */ [path, rule]) =>
      Object.hasOwn(JSON_RULES, splitRule(rule)[0]) && !/[\r\n]/.test(path + rule);
    return rules.every(fits) ? rules : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns a notice for each rule of json-merge that probably has no effect. A check that fails gives none, since it
 * must not keep anyone from saving.
 * @param {AbortSignal} signal
 * @param {string} table It need not exist.
 * @param {string} handler
 * @param {string} config
 */
export async function ruleWarnings(signal, table, handler, config) {
  if (handler.split("@")[0] !== "json-merge" || !config) return [];
  const options = { json: { handler_config: config }, readOnly: true, signal };
  const check = send("POST", ["tables", table, "handler", "check"], options);
  /** @type {{warnings: {message: string}[]}} */
  const { warnings } = await check.catch(() => ({ warnings: [] }));
  return warnings.map(({ message }) => notice("warn", h("strong", "Check this rule: "), printable(message)));
}

/** @param {string} rule */
function splitRule(rule) {
  return rule.startsWith("id:") ? ["id:", rule.slice("id:".length)] : [rule, ""];
}

/** @param {string} rule Of json-merge. */
export function explainRule(rule) {
  const [name, member] = splitRule(rule);
  return member ? `Match elements by ${member}` : new Map(Object.entries(JSON_RULES)).get(name);
}

/**
 * @param {[string, string][]} initial
 * @returns {RulesEditor}
 */
function jsonRules(initial) {
  const list = h("div.contents");
  /** @type {ReturnType<typeof ruleRow>[]} */
  let rows = [];
  const show = (/** @type {typeof rows} */ next) => {
    rows = next;
    fill(list, rows.map((row) => row.element));
    list.dispatchEvent(new Event("input", { bubbles: true }));
  };
  const newRow = (/** @type {[string, string]} */ [path, rule]) => {
    const row = ruleRow(path, rule, () => {
      show(rows.filter((other) => other !== row));
      add.focus();
    });
    return row;
  };
  const add = button("Add a rule", () => {
    show([...rows, newRow(["/", "sum"])]);
    const input = rows.at(-1)?.element.querySelector("input");
    input?.focus();
    input?.setSelectionRange(1, 1);
  });
  show(initial.map(newRow));
  const help = h("small.muted", "A path is a JSON Pointer, such as ", h("code", "/items/*/quantity"),
    ". An empty one is the whole document.");
  const read = () => {
    const rules = rows.map((row) => row.read());
    rows.forEach((row, i) => row.markRepeated(rules.findIndex(([path]) => path === rules[i][0]) < i));
    return rules.length > 0 ? JSON.stringify(Object.fromEntries(rules)) : "";
  };
  return { element: h("div.rules", list, h("div.row", add, help)), read };
}

/**
 * @param {string} path
 * @param {string} rule
 * @param {() => void} remove
 */
function ruleRow(path, rule, remove) {
  const [name, member] = splitRule(rule);
  const pathInput = h("input.mono", { "value": path, "placeholder": "the whole document", "aria-label": "Path" });
  const menu = h("select", { "aria-label": "Rule" },
    Object.entries(JSON_RULES).map(([value, text]) => h("option", { value, selected: value === name }, text)));
  const memberInput = h("input.mono", { "value": member, "placeholder": "member", "aria-label": "Member" });
  const showMember = () => {
    memberInput.required = menu.value === "id:";
    memberInput.hidden = !memberInput.required;
  };
  menu.addEventListener("input", showMember);
  showMember();
  return {
    element: h("div.rule", pathInput, menu, memberInput, button("Remove", remove, "quiet")),
    read: () => [pathInput.value, menu.value + (memberInput.hidden ? "" : memberInput.value)],
    markRepeated: (/** @type {boolean} */ isRepeated) =>
      pathInput.setCustomValidity(isRepeated ? "This path has a rule already." : ""),
  };
}

/**
 * @param {string} config
 * @returns {RulesEditor}
 */
function textRule(config) {
  const box = h("input", { type: "checkbox", checked: config === MANUAL_TEXT });
  const label = h("label.switch", box, h("span", "A person decides where both sides changed the same lines"));
  return { element: h("div.rules", label), read: () => box.checked ? MANUAL_TEXT : "" };
}
