// The fields of a form that creates or alters a table.

import { optionsOf } from "../lib/options.js";
import { labelled, WITH_UNIT } from "./controls.js";
import { fill, h } from "./dom.js";
import { rulesEditor } from "./rules.js";

/** @import { Option, Values } from "../lib/options.js" */
/**
 * @typedef {object} Context
 * @property {Kind} kind
 * @property {Values} values The fields keep it current.
 * @property {boolean} isNew
 * @property {boolean} hasDisk
 * @property {string[]} handlers The names to suggest.
 */

const INPUTS = {
  number: { type: "number", min: 1, required: true },
  limit: { pattern: "none|\\d+(\\.\\d+)?", title: "A number, or none.", required: true },
};
/** The options that most users need to see, besides the required ones. */
const PROMINENT = ["documents", "handler", "merge", "handler_config", "schema"];

/**
 * Returns the fields of a kind. Each edit causes an input event, when the values are already current.
 * @param {Context} context
 */
export function optionFields(context) {
  const { kind, values, isNew } = context;
  const fields = optionsOf(kind, isNew).map((option) => ({ option, element: field(option, context) }));
  const showApplicable = () => {
    for (const { option, element } of fields) element.hidden = element.disabled = option.applies?.(values) === false;
  };
  const grid = (/** @type {boolean} */ isFirst) => h("div.fields", fields
    .filter(({ option }) => isFirst === (option.isRequired || PROMINENT.includes(option.name)))
    .map(({ element }) => element));
  const others = isNew ? h("details.more", { id: "more" }, h("summary", "More options"), grid(false)) : grid(false);
  others.addEventListener("invalid", () => others.setAttribute("open", ""), { capture: true });
  const all = h("div.contents", { oninput: showApplicable }, grid(true), others);
  followHandler(all, context);
  showApplicable();
  return all;
}

/**
 * @param {Option} option
 * @param {Context} context
 */
function field(option, context) {
  const { name, label, help, input } = option;
  const { values } = context;
  const element = h("fieldset", { name });
  if (input === "rules") return element; // see followHandler
  element.addEventListener("input", ({ target }) => {
    const control = /** @type {HTMLInputElement} */ (target);
    values[name] = control.type === "checkbox" ? String(control.checked || "") : control.value.trim();
  });
  if (name === "storage") fill(element, h("legend", label), storageChoice(option, context));
  else if (input === "switch") {
    const box = h("input", { type: "checkbox", checked: Boolean(values[name]) });
    fill(element, h("label.switch", box, h("span", label)));
  } else fill(element, labelled(label, control(option, context)), help && h("small.muted", help));
  return element;
}

/**
 * @param {Option} option
 * @param {Context} context
 */
function control({ name, choices, input, initial }, { kind, values, isNew }) {
  const value = values[name];
  if (choices) {
    return h("select", Object.entries(choices(kind)).map(([choice, text]) =>
      h("option", { value: choice, selected: choice === value }, text)));
  }
  if (input === "number" || input === "limit") return h("input", { value, ...INPUTS[input] });
  if (input === "json") return h("textarea", { rows: 2, required: true, spellcheck: "false" }, value);
  // To the API, an empty option means no change. So an option that has a value cannot be emptied.
  const required = Boolean(initial || (!isNew || values.documents) && value);
  return h("input", { value, required, list: name === "handler" && "handlers", placeholder: !required && "none" },
    input === "duration" && WITH_UNIT);
}

/**
 * @param {Option} option
 * @param {Context} context
 */
function storageChoice({ choices }, { kind, values, hasDisk }) {
  /** @type {Values} */
  const consequences = {
    disk: hasDisk ? "Keeps its keys when all nodes stop." : "Needs a node that was started with --data.",
    memory: "Loses its keys when all nodes stop.",
  };
  return h("div.choices", Object.entries(choices?.(kind) ?? {}).map(([value, text]) =>
    h("label.choice", h("input", { type: "radio", name: "storage", value, checked: value === values.storage }),
      h("span", text), h("small.muted", consequences[value]))));
}

/**
 * The merge mode and the rules belong to a handler, so they start again when the user names another.
 * @param {HTMLElement} fields
 * @param {Context} context
 */
function followHandler(fields, { values, isNew, handlers }) {
  const [handler, rules] = ["handler", "handler_config"].map((name) => fields.querySelector(`[name=${name}]`));
  const mode = fields.querySelector("[name=merge]")?.querySelector("select");
  const first = { ...values };
  const warning = h("small.warn.missing", { role: "status" });
  const follow = () => {
    // A node accepts any name, since the plugin may be installed later.
    const isMissing = values.handler && !handlers.some((name) => values.handler.split("@")[0] === name);
    fill(warning, isMissing && "No plugin has this name. Nothing is merged until one is installed.");
    const isFirst = values.handler === first.handler;
    if (mode) {
      mode.value = values.merge = isFirst ? first.merge : "";
      mode.options[0].hidden = isFirst && !isNew; // a handler that is active has a mode
    }
    if (!(rules instanceof HTMLElement)) return;
    const editor = rulesEditor(values.handler, values.handler_config = isFirst ? first.handler_config : "");
    editor.element.addEventListener("input", () => { values.handler_config = editor.read(); });
    fill(rules, h("legend", "Merge rules"), editor.element);
  };
  handler?.append(warning, h("datalist", { id: "handlers" }, handlers.map((name) => h("option", name))));
  handler?.addEventListener("input", follow);
  follow();
}
