// The entry point: it finds out who the user is, and shows the view that the URL names.
//
// A view is a function that returns elements. It gets an AbortSignal, which ends its requests and
// listeners when the user leaves. Two helpers replace parts of a page: `region` when the URL changes,
// and `live` when a node's response changes. All elements come from `h`, which never parses markup.
//
//   lib/    the API, and logic that needs no page
//   ui/     elements that several views use
//   views/  one file for each page or large panel

import { demoBar } from "./demo.js";
import { currentUser, detectDevice, followOtherTabs, get, isDevice, may, session } from "./lib/api.js";
import { isDemo } from "./settings.js";
import { ignoreRepeatedPresses } from "./ui/controls.js";
import { fill, h } from "./ui/dom.js";
import { listenToKeyboard } from "./ui/keyboard.js";
import { live, protectClicks } from "./ui/live.js";
import { region } from "./ui/router.js";
import { applyTheme } from "./ui/theme.js";
import { empty, keepTimesCurrent } from "./ui/widgets.js";
import { clusterView } from "./views/cluster.js";
import { deviceView } from "./views/device.js";
import { header } from "./views/header.js";
import { inboxView } from "./views/inbox.js";
import { loginDialog, loginView } from "./views/login.js";
import { overlapsView } from "./views/overlaps.js";
import { pluginView } from "./views/plugin.js";
import { pluginsView } from "./views/plugins.js";
import { acceptDroppedModules, replayView } from "./views/replay.js";
import { spacesView } from "./views/spaces.js";
import { tableView } from "./views/table.js";
import { tablesView } from "./views/tables.js";
import { usersView } from "./views/users.js";

let lifetime = new AbortController();
/** @type {User | undefined} The one whose page is shown. */
let shownUser;

/** @param {(signal: AbortSignal) => Child} render */
function replacePage(render) {
  lifetime.abort();
  lifetime = new AbortController();
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  fill(document.body, render(lifetime.signal));
}

function start() {
  replacePage((signal) => live(signal, () => identify(signal), (user) => frame(signal, user), { once: true }));
}

/** @param {AbortSignal} signal */
async function identify(signal) {
  const user = await currentUser(signal);
  await detectDevice(signal);
  const managesSpaces = user.name && may(user, "admin") && !isDevice;
  return managesSpaces ? { ...user, spaces: (await get(signal, ["whoami"])).spaces ?? [] } : user;
}

/**
 * @param {AbortSignal} signal
 * @param {User} user
 */
function frame(signal, user) {
  shownUser = user;
  const content = region(signal, ({ path }) => path.slice(0, 2), (signal, route) => view(signal, route, user));
  acceptDroppedModules(signal);
  return [header(signal, user), isDemo && demoBar(signal), h("main", content), h("div.toasts", { role: "status" })];
}

/**
 * @param {AbortSignal} signal
 * @param {Route} route
 * @param {User} user
 */
function view(signal, { path: [section, name] }, user) {
  switch (section) {
    case "cluster": return (isDevice ? deviceView : clusterView)(signal, user);
    case "tables": return name ? tableView(signal, name) : tablesView(signal, user);
    case "conflicts": return inboxView(signal);
    case "overlaps": return overlapsView(signal);
    case "plugins": return name ? pluginView(signal, name, user) : pluginsView(signal);
    case "spaces": return spacesView(signal, name, user);
    case "users": return usersView(signal);
    case "replay": return replayView(signal, user);
    default: return empty("There is no such page", h("a", { href: "#/cluster" }, "Go to the cluster"));
  }
}

function showLogin() {
  shownUser = undefined;
  replacePage(() => loginView(start));
}

/** Keeps the page behind the login if a dialog has something that the user may have typed. */
function askForLogin() {
  if (document.querySelector(".login")) return;
  const name = shownUser?.name, hasForm = document.querySelector("dialog[open] :is(input, textarea)");
  if (name && hasForm) loginDialog(name, { onOtherUser: start, onDiscard: showLogin });
  else showLogin();
}

session.addEventListener("ended", askForLogin);
followOtherTabs();
applyTheme();
listenToKeyboard();
protectClicks();
ignoreRepeatedPresses();
keepTimesCurrent();
start();
