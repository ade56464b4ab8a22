// Tries a module from a file on a table's recorded conflicts, before it is installed.

import { client, listTables, may, send } from "../lib/api.js";
import { count, plural, size } from "../lib/format.js";
import { takesHandler } from "../lib/kinds.js";
import { command } from "../ui/command.js";
import { button, labelled, openDialog, select } from "../ui/controls.js";
import { h } from "../ui/dom.js";
import { live } from "../ui/live.js";
import { differenceList } from "../ui/outcome.js";
import { currentRoute, region, url, urlWith } from "../ui/router.js";
import { card, empty, errorNotice, facts, pageHeading } from "../ui/widgets.js";

const MAX_REPLAYED = 1000;

/** @type {File[]} The files that the user has chosen. The URL has an index into them. */
const files = [];

/** @param {AbortSignal} signal */
export function acceptDroppedModules(signal) {
  addEventListener("dragover", (event) => {
    if (event.dataTransfer?.types.includes("Files")) event.preventDefault();
  }, { signal });
  addEventListener("drop", (event) => {
    const file = event.dataTransfer?.files[0];
    if (file) event.preventDefault();
    tryFile(file);
  }, { signal });
}

export function dropZone() {
  const input = h("input", { type: "file", accept: ".wasm,.gz", hidden: true });
  input.onchange = () => tryFile(input.files?.[0]);
  return h("div.drop-zone", input, empty("Drop a .wasm file anywhere on the page",
    "See which past verdicts it would change, before you install it.", button("Choose a file", () => input.click())));
}

/** @param {File} [file] */
function tryFile(file) {
  if (!file) return;
  const { path, query } = currentRoute();
  const table = path[0] === "tables" ? path[1] : query.table;
  location.hash = url(["replay"], { table, file: String(files.push(file) - 1) });
}

/**
 * @param {AbortSignal} signal
 * @param {User} user
 */
export function replayView(signal, user) {
  const content = region(signal, ({ query }) => query, (signal, { query }) => {
    const file = files[Number(query.file)];
    if (!may(user, "admin")) return empty("You may not try modules", "That needs the admin role on all tables.");
    if (!file) return dropZone();
    return live(signal, () => listTables(signal), (tables) => trial(signal, file, tables, query.table), { once: true });
  });
  return [pageHeading("Try a module"), content];
}

/**
 * @param {AbortSignal} signal
 * @param {File} file
 * @param {TableInfo[]} tables
 * @param {Data} [chosen]
 */
function trial(signal, file, tables, chosen) {
  const names = tables.filter(takesHandler).sort((a, b) => b.conflicts - a.conflicts).map(({ name }) => name);
  const menu = select(names, chosen ?? pluginName(file));
  const table = menu.value;
  menu.ariaLabel = "Table";
  menu.onchange = () => location.assign(urlWith({ table: menu.value }));
  const options = { body: file, query: { limit: MAX_REPLAYED }, readOnly: true, signal };
  // An error is a result here, or the upload would be repeated forever.
  const load = () => send("POST", ["tables", table, "replay"], options).catch((error) => ({ error }));
  const result = table
    ? live(signal, load, ({ replayed, error }) => error ? errorNotice(error) : report(table, replayed), { once: true })
    : empty("No table can have a handler yet");
  return [
    card(`${file.name} · ${size(file.size)}`, result,
      table && [h("span.muted", "on the conflicts of"), menu], button("Install", () => install(file), "primary")),
    table && command("conflict replay", [], { table, module: file.name, limit: String(MAX_REPLAYED) }),
  ];
}

/**
 * @param {string} table
 * @param {Replayed[]} replayed
 */
function report(table, replayed) {
  if (replayed.length === 0) return empty("Nothing to replay", "This node has recorded no conflicts of this table.");
  const changed = replayed.filter(({ changed }) => changed);
  const numWith = (/** @type {string} */ verdict) => replayed.filter(({ after }) => after.verdict === verdict).length;
  return [
    facts({
      "Replayed": plural(replayed.length, "conflict"),
      "Would change": plural(changed.length, "verdict"),
      "Errors": count(numWith("error")),
      "Traps": count(numWith("trap")),
    }, "tiles"),
    differenceList(table, changed, "New verdict"),
  ];
}

/** @param {File} file */
function pluginName(file) {
  return file.name.replace(/\.wasm(\.gz)?$/, "");
}

/** @param {File} file */
function install(file) {
  const name = h("input", { required: true, value: pluginName(file) });
  const text = "A new plugin with a table's name becomes its handler at once. Activate any other module yourself.";
  openDialog(`Install ${file.name} on all nodes`, [labelled("Name", name), h("p.muted", text)], "Install", async () => {
    const plugin = await client.installPlugin(name.value, file);
    location.hash = url(["plugins", plugin.name]);
    return `Installed ${plugin.name}@${plugin.number}.`;
  });
}
