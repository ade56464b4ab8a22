// The dialogs that create, alter, clear and drop a table.

import { durationMs } from "../clients/javascript/src/time.js";
import { apiPath, client, get, may } from "../lib/api.js";
import { list, plural } from "../lib/format.js";
import { isStrong, keepsHistory, kindOf } from "../lib/kinds.js";
import {
  currentValues, defaultValues, KINDS, optionsOf, toFlags, toRequest, valuesToAlter, valuesToCreate, withPreset,
} from "../lib/options.js";
import { command } from "../ui/command.js";
import { button, labelled, openDialog, select } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { optionFields } from "../ui/options.js";
import { url } from "../ui/router.js";
import { clusterHasDisk } from "../ui/storage.js";
import { ruleWarnings } from "../ui/rules.js";
import { card, notice } from "../ui/widgets.js";
import { deleteWarning } from "./edit.js";

/** @import { Values } from "../lib/options.js" */

/** A node lists a built-in handler only once a table has used it. */
const BUILT_IN_HANDLERS = ["json-merge", "text-merge", "lww", "max", "counter", "set-union"];

/** @param {AbortSignal} signal */
async function loadCluster(signal) {
  /** @type {[{plugins: PluginInfo[]}, boolean]} */
  const [{ plugins }, hasDisk] = await Promise.all([get(signal, ["plugins"]), clusterHasDisk(signal)]);
  signal.throwIfAborted();
  return { hasDisk, handlers: [...new Set([...BUILT_IN_HANDLERS, ...plugins.map(({ name }) => name)])] };
}

/** @param {AbortSignal} signal */
export async function createTable(signal) {
  const cluster = await loadCluster(signal);
  const name = h("input", { required: true, autofocus: true, spellcheck: "false" });
  const menu = select(Object.keys(KINDS));
  const [summary, options, line] = [h("small.muted"), h("div.contents"), h("div.contents")];
  const doubts = h("div.contents");
  const kind = () => /** @type {Kind} */ (menu.value);
  /** @type {Values} */
  let values = {};
  let storage = cluster.hasDisk ? "disk" : "memory";
  const showOptions = () => fill(options, !values.storage && strongStorage(cluster.hasDisk),
    optionFields({ ...cluster, kind: kind(), values, isNew: true }));
  const showKind = () => {
    storage = values.storage ?? storage;
    values = defaultValues(kind());
    if (values.storage) values.storage = storage;
    fill(summary, KINDS[kind()].summary);
    showOptions();
  };
  options.addEventListener("input", ({ target }) => {
    const preset = () => options.querySelector("[name=documents]")?.querySelector("input");
    if (target !== preset()) return;
    values = withPreset(values);
    showOptions();
    preset()?.focus();
  });
  const showCommand = () =>
    fill(line, command("table create", [name.value || "NAME"], toFlags(valuesToCreate(kind(), values), values)));
  menu.addEventListener("input", showKind);
  showKind();
  showCommand();
  const fields = h("div.stack.table-form", { oninput: () => { showCommand(); fill(doubts); } },
    h("div.fields", h("fieldset", labelled("Name", name)), h("fieldset", labelled("Kind", menu), summary)),
    options, line, doubts);
  openDialog("New table", fields, "Create", async () => {
    if (!await confirmRules(signal, name.value, values, doubts)) return undefined;
    await client.table(name.value).create(toRequest(valuesToCreate(kind(), values)));
    location.hash = url(["tables", name.value]);
    return `Table ${name.value} is ready.`;
  });
}

/**
 * Shows the warnings about a new table's rules, and reports whether there are none, or they were shown before.
 * @param {AbortSignal} signal
 * @param {string} table
 * @param {Values} values
 * @param {HTMLElement} place
 */
async function confirmRules(signal, table, { handler = "", handler_config: config = "" }, place) {
  if (place.hasChildNodes()) return true;
  const notices = await ruleWarnings(signal, table, handler, config);
  if (notices.length === 0) return true;
  fill(place, notices, h("p.muted", "To keep the rules as they are, press Create again."));
  place.lastElementChild?.scrollIntoView({ block: "nearest" });
  return false;
}

/** @param {boolean} hasDisk */
function strongStorage(hasDisk) {
  return hasDisk
    ? notice("neutral", "A strong table is stored on the disks of the voters.")
    : notice("warn", "No node was started with --data, so this table loses its keys when all nodes stop.");
}

/**
 * @param {AbortSignal} signal
 * @param {string} name
 */
export async function alterTable(signal, name) {
  /** @type {[TableInfo, Awaited<ReturnType<typeof loadCluster>>]} */
  const [table, cluster] = await Promise.all([get(signal, ["tables", name]), loadCluster(signal)]);
  const [kind, values, line] = [kindOf(table), currentValues(table), h("div.contents.consequences")];
  const showConsequences = () => {
    const changes = valuesToAlter(table, values);
    fill(line, warnings(table, changes).map((text) => notice("warn", text)),
      command("table alter", [name], toFlags(changes, values)));
  };
  const fixed = optionsOf(kind, true).filter(({ isFixed, input }) => isFixed && input !== "switch");
  const names = ["kind", ...fixed.map(({ label }) => label.toLowerCase()), ...isStrong(table) ? ["storage"] : []];
  const fields = h("div.stack.table-form", { oninput: showConsequences },
    optionFields({ ...cluster, kind, values, isNew: false }),
    h("small.muted", `The table's ${list(names)} cannot be changed.`),
    line);
  showConsequences();
  const dialog = openDialog(`Alter ${name}`, fields, "Save", async () => {
    const changes = valuesToAlter(table, values), loss = historyLoss(table, changes);
    if (Object.keys(changes).length === 0) return "Nothing was changed.";
    const alter = async () => {
      await client.table(name).alter(toRequest(changes));
      dialog.close();
      return `Table ${name} has its new options.`;
    };
    if (!loss) return alter();
    openDialog(`Shorten the history of ${name}?`, h("p.irreversible", loss), "Delete these edits", alter);
    return undefined;
  });
}

/**
 * Says what a change deletes from the history, if anything.
 * @param {TableInfo} table
 * @param {Values} changes
 */
function historyLoss(table, { history }) {
  if (!history || !keepsHistory(table)) return undefined;
  if (durationMs(history) >= durationMs(String(table.options.history))) return undefined;
  const edits = history === "none" ? "all edits" : `the edits that are older than ${history}`;
  return `This deletes ${edits} from the history and the trash, on every node. It cannot be undone.`;
}

/**
 * Says what a change may lose.
 * @param {TableInfo} table
 * @param {Values} changes
 */
function warnings({ name, keys, active }, { storage, evict, handler }) {
  return [
    storage === "memory" && `${name} will lose its ${plural(keys, "key")} when all nodes stop.`,
    evict === "lru" && `Keys of ${name} will be deleted whenever a node's memory is full.`,
    handler && active?.config && `The merge rules of ${active.plugin} will no longer apply.`,
  ].filter(Boolean);
}

/**
 * @param {AbortSignal} signal
 * @param {string} name
 * @param {User} user
 */
export function removalCard(signal, name, user) {
  /** @type {(text: string, label: string, role: Role, action: typeof clearTable) => Child} */
  const row = (text, label, role, action) => h("div.removal", h("p", text),
    may(user, role) ? button(label, () => action(signal, name), "danger") : refusal(user, role, name));
  return card("Clear or drop", [
    row("Clearing deletes all keys, and keeps the table with its options.", "Clear", "write", clearTable),
    row("Dropping deletes the table with all its keys.", "Drop", "admin", dropTable),
  ]);
}

/**
 * Takes the place of a button that the user may not use.
 * @param {User} user
 * @param {Role} role
 * @param {string} table
 */
export function refusal(user, role, table) {
  return h("span.muted.refusal", `Not allowed: ${user.name ?? "this login"} lacks the ${role} role on ${table}.`);
}

/**
 * @param {AbortSignal} signal
 * @param {string} name
 */
async function clearTable(signal, name) {
  /** @type {TableInfo} */
  const table = await get(signal, ["tables", name]);
  const [keys, where] = [plural(table.keys, "key"), kindOf(table) === "local" ? "on this node" : "on every node"];
  const text = [
    h("p", "This deletes the ", h("strong", keys), " of ", h("strong", name), ` ${where}.`),
    deleteWarning(table),
    command("table clear", [name]),
  ];
  openDialog(`Clear ${name}?`, text, "Clear the table", async () => {
    await client.request("DELETE", apiPath(["tables", name, "entries"]));
    return `Table ${name} was cleared.`;
  });
}

/**
 * @param {AbortSignal} signal
 * @param {string} name
 */
async function dropTable(signal, name) {
  /** @type {TableInfo} */
  const table = await get(signal, ["tables", name]);
  const where = kindOf(table) === "local" ? " on this node, and its keys on all others." : " on every node.";
  const text = [
    h("p.irreversible", "This deletes the table ", h("strong", name), " and its ",
      h("strong", plural(table.keys, "key")), where, " It cannot be undone."),
    command("table drop", [name]),
  ];
  openDialog(`Drop ${name}?`, text, "Drop the table", async () => {
    await client.table(name).drop();
    location.hash = url(["tables"]);
    return `Table ${name} was dropped.`;
  });
}
