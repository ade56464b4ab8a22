// The login form of a node that has users.

import { hasCode, logIn } from "../lib/api.js";
import { form, labelled } from "../ui/controls.js";
import { h } from "../ui/dom.js";
import { notice, pageHeading } from "../ui/widgets.js";
import { brand } from "./header.js";

/** @param {() => void} onLogin */
export function loginView(onLogin) {
  const user = h("input", { autocomplete: "username", autofocus: true, placeholder: "Leave empty for a token" });
  const secret = h("input", { type: "password", autocomplete: "current-password", required: true });
  const submit = async () => {
    try {
      await logIn(user.value ? { user: user.value.trim(), password: secret.value } : { token: secret.value.trim() });
    } catch (error) {
      if (error instanceof TypeError) throw new Error("this is not an access token: for a password, enter the user");
      throw hasCode(error, "unauthenticated") ? new Error("the node did not accept this login") : error;
    }
    onLogin();
  };
  return h("main.login", brand(), h("div.card.padded.stack",
    pageHeading("Log in"),
    !isSecureContext && notice("warn", "Without HTTPS, your login is sent unencrypted."),
    form([labelled("User", user), labelled("Password or access token", secret)], "Log in", submit)));
}
