// The form that calls a plugin's command or query.

import { client, hasCode, listTables } from "../lib/api.js";
import { toData } from "../lib/bytes.js";
import { command } from "../ui/command.js";
import { form, labelled, select } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { live, refresh } from "../ui/live.js";
import { valueViewer } from "../ui/value.js";
import { empty } from "../ui/widgets.js";

/**
 * @param {AbortSignal} signal
 * @param {string} plugin
 */
export function callForm(signal, plugin) {
  return live(signal, () => listTables(signal), (tables) => {
    if (tables.length === 0) return empty("No tables yet", "A function runs on the keys of a table.");
    const [table, kind] = [select(tables.map(({ name }) => name)), select(["command", "query"])];
    const [keys, argument] = [h("textarea", { rows: 2, required: true }), h("input.mono")];
    const [result, commandLine] = [h("div.contents"), h("div.contents")];
    const method = () => kind.value === "query" ? "query" : "call";
    const names = () => keys.value.split("\n").filter(Boolean);
    const oninput = () => {
      const [first = "KEY", ...others] = names();
      const operands = [table.value, plugin, first, argument.value].filter(Boolean);
      fill(commandLine, command(method(), operands, { "with-key": others }));
    };
    const call = async () => {
      fill(result);
      const reply = await client.table(table.value)[method()](plugin, names(), argument.value)
        .catch(explainMissingExport).finally(refresh);
      fill(result, h("h3", "Reply"), valueViewer(toData(reply)));
    };
    const fields = [
      h("div.row", labelled("Table", table), labelled("Function", kind)),
      labelled("Keys, one on each line", keys),
      labelled("Argument", argument),
      commandLine,
    ];
    oninput();
    return h("div.padded.stack", { oninput }, form(fields, "Call", call), result);
  }, { once: true });
}

/**
 * The API does not list a module's exports, and its error advises the plugin's author.
 * @param {unknown} error
 * @returns {never}
 */
function explainMissingExport(error) {
  const isMissing = hasCode(error, "unsupported") && error.message.includes("does not export");
  throw isMissing ? new Error("this plugin has no such function: choose the other function, or another plugin") : error;
}
