// The login form of a node that has users.

import { hasCode, logIn } from "../lib/api.js";
import { button, form, labelled } from "../ui/controls.js";
import { h } from "../ui/dom.js";
import { refresh } from "../ui/live.js";
import { notice, pageHeading } from "../ui/widgets.js";
import { brand } from "./header.js";

/** @param {() => void} onLogin */
export function loginView(onLogin) {
  return h("main.login", brand(), h("div.card.padded.stack", pageHeading("Log in"), loginForm(onLogin)));
}

/**
 * Covers a page whose login has ended during an edit. If the same user logs in again, the edit continues.
 * @param {string} name
 * @param {{onOtherUser: () => void, onDiscard: () => void}} outcomes
 */
export function loginDialog(name, { onOtherUser, onDiscard }) {
  let outcome = onDiscard;
  const onLogin = (/** @type {string | undefined} */ next) => {
    outcome = next === name ? refresh : onOtherUser;
    dialog.close();
  };
  /** @type {HTMLDialogElement} */
  const dialog = h("dialog.login", { "aria-label": "Log in again" }, h("h2", "Your login has ended"),
    h("div.stack", h("p", `Log in again as ${name} to continue your unsaved edit.`),
      loginForm(onLogin, button("Discard the edit", () => dialog.close()))));
  // A browser lets a page refuse the event "cancel" only once.
  dialog.addEventListener("keydown", (event) => event.key === "Escape" && event.preventDefault());
  dialog.addEventListener("close", () => {
    dialog.remove();
    outcome();
  });
  document.body.append(dialog);
  dialog.showModal();
}

/** @type {(onLogin: (name?: string) => void, otherButton?: Child) => Child} */
function loginForm(onLogin, otherButton) {
  const user = h("input", { autocomplete: "username", autofocus: true, placeholder: "Leave empty for a token" });
  const secret = h("input", { type: "password", autocomplete: "current-password", required: true });
  const submit = async () => {
    const login = user.value ? { user: user.value.trim(), password: secret.value } : { token: secret.value.trim() };
    try {
      onLogin(await logIn(login));
    } catch (error) {
      if (error instanceof TypeError) {
        throw new Error("this is not an access token: for a password, enter the user", { cause: error });
      }
      throw hasCode(error, "unauthenticated") ? new Error("the node did not accept this login") : error;
    }
  };
  return [
    !isSecureContext && notice("warn", "Without HTTPS, your login is sent unencrypted."),
    form([labelled("User", user), labelled("Password or access token", secret)], "Log in", submit, otherButton),
  ];
}
