// Buttons, fields, forms and dialogs. They run one action at a time, and show its error.

import { toBytes } from "../lib/bytes.js";
import { fill, h } from "./dom.js";
import { closeOnNavigation, whenWithdrawn } from "./lifetime.js";
import { refresh } from "./live.js";
import { errorNotice, notice } from "./widgets.js";

const TOAST_MS = 6000;
/** The attributes of a field for a duration. A node would take the number 30 for seconds. */
export const WITH_UNIT = { pattern: "(?![\\d. ]*$).*", title: "Give a unit, as in 30m, 12h or 30d." };

/** @type {HTMLElement | undefined} The button that was pressed last. */
let pressed;

/**
 * @param {string} label
 * @param {() => unknown} action
 * @param {"plain" | "primary" | "danger" | "quiet"} [look]
 */
export function button(label, action, look = "plain") {
  const element = h(`button.${look}`, { type: "button" }, label);
  element.addEventListener("click", () => { pressed = element; });
  element.addEventListener("click", () => whileBusy(element, action).catch((error) => {
    const problem = element.form?.querySelector(".problem"); // a modal dialog would cover a toast
    if (problem) problem.replaceChildren(errorNotice(error));
    else toast(errorNotice(error));
  }));
  return element;
}

/**
 * @param {HTMLElement} control It is not disabled, because it would lose the focus.
 * @param {() => unknown} action
 */
async function whileBusy(control, action) {
  if (control.ariaBusy) return;
  control.ariaBusy = "true";
  try {
    await action();
  } finally {
    control.ariaBusy = null;
  }
}

/**
 * Reports a successful change, and reloads what the page shows.
 * @param {string} message
 */
export function announce(message) {
  const element = notice("good", message);
  toast(element);
  setTimeout(() => element.remove(), TOAST_MS);
  refresh();
}

/** @param {HTMLElement} message It stays until the user's next click. */
export function toast(message) {
  document.querySelector(".toasts")?.replaceChildren(message);
  addEventListener("click", () => message.remove(), { once: true, capture: true });
}

/**
 * @param {string} label
 * @param {HTMLElement} control
 */
export function labelled(label, control) {
  control.ariaLabel = label;
  return h("label", h("span", label), control);
}

/**
 * @param {string[]} choices
 * @param {Data} [chosen]
 */
export function select(choices, chosen) {
  return h("select", choices.map((choice) => h("option", { selected: choice === chosen }, choice)));
}

/**
 * Returns a group of buttons of which one is pressed.
 * @template {string} T
 * @param {T[]} choices
 * @param {(choice: T) => void} choose If it throws, the choice does not change.
 * @param {T} [initial]
 */
export function segmented(choices, choose, initial = choices[0]) {
  const buttons = choices.map((choice) => button(choice, () => press(choice), "quiet"));
  /** @param {T} choice */
  function press(choice) {
    choose(choice);
    buttons.forEach((element, i) => { element.ariaPressed = String(choices[i] === choice); });
  }
  press(initial);
  return h("div.segmented", { "role": "group", "aria-label": "Format" }, buttons);
}

/**
 * @param {Child} fields
 * @param {string} label
 * @param {() => unknown} action
 * @param {Child} [otherButtons]
 */
export function form(fields, label, action, otherButtons) {
  const problem = h("div.contents.problem");
  const submit = h("button.primary", label);
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    fill(problem);
    whileBusy(submit, action).catch((error) => fill(problem, errorNotice(error)));
  };
  return h("form.stack", { onsubmit }, fields, problem, h("div.row.end", otherButtons, submit));
}

/**
 * Keeps a double click, or a key that is held down, from pressing a second button. After the first press, that may
 * mean something that the user has not read yet: "Overwrite" instead of "Save", or "Undo" in another row.
 */
export function ignoreRepeatedPresses() {
  addEventListener("click", (event) => {
    const isOnButton = event.target instanceof Element && event.target.closest("button");
    if (event.detail < 2 || !isOnButton) return;
    event.preventDefault();
    event.stopPropagation();
  }, { capture: true });
  addEventListener("keydown", (event) => {
    const isEnter = event.key === "Enter" && !(event.target instanceof HTMLTextAreaElement);
    if (event.repeat && isEnter) event.preventDefault();
  }, { capture: true });
}

/**
 * Opens a form in a modal dialog, and returns that. It closes when the URL changes, unless it has an edited value.
 * A question, which is a dialog without fields, also closes when the page no longer has the button that asked it.
 * @param {string} title
 * @param {Child} fields
 * @param {string} label
 * @param {() => Promise<string | undefined>} action Returns a message, or nothing to stay open.
 */
export function openDialog(title, fields, label, action) {
  const dialog = h("dialog", { "aria-label": title }, h("h2", title));
  const submit = async () => {
    const message = await action().catch((error) => {
      if (dialog.open) throw error;
      toast(errorNotice(error));
    });
    if (!message) return;
    dialog.close();
    announce(message);
  };
  dialog.append(form(fields, label, submit, button("Cancel", () => dialog.close())));
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
  closeOnNavigation(dialog, () => dialog.querySelector(".problem")?.replaceChildren(
    notice("warn", "Your edits are not saved. Save them, or discard them with Cancel.")));
  if (pressed?.ariaBusy && !dialog.querySelector("input, textarea, select")) {
    whenWithdrawn(dialog, pressed, () => {
      dialog.close();
      toast(notice("neutral", `“${title}” was closed, because what it asked about has changed or is gone.`));
    });
  }
  return dialog;
}

/**
 * Saves data as a file. Its media type keeps the browser from opening it as a page of this origin.
 * @param {string} name
 * @param {Data | Blob} data
 */
export function download(name, data) {
  const part = data instanceof Blob ? data : toBytes(data).slice();
  const href = URL.createObjectURL(new Blob([part], { type: "application/octet-stream" }));
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
