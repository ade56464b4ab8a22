// Lets a person choose a side for one overlap, and names the rule that would have avoided it.
//
// The node computes the key's value for each choice, so no JSON is parsed here and no number is rounded. A choice is
// an edit of the entry that came with it. A three-way table merges that with later edits, and any other refuses it.

import { client, get } from "../lib/api.js";
import { field, keyOf, printable } from "../lib/bytes.js";
import { mergesEdits } from "../lib/kinds.js";
import { command } from "../ui/command.js";
import { comparison } from "../ui/comparison.js";
import { button, openDialog } from "../ui/controls.js";
import { h } from "../ui/dom.js";
import { live } from "../ui/live.js";
import { notice } from "../ui/widgets.js";
import { expiry, reportSave } from "./edit.js";
import { saver } from "./save.js";

/**
 * @param {AbortSignal} signal
 * @param {Conflict} conflict
 * @param {number} index Into the conflict's details.
 * @param {boolean} canWrite
 */
export function choiceBar(signal, conflict, index, canWrite) {
  /** @type {() => Promise<Choices>} */
  const load = () => get(signal, ["conflicts", conflict.id, "choices"], { overlap: index + 1 });
  return live(signal, load, ({ entry, choices, prose }) => {
    const buttons = choices.map((choice) =>
      button(`Use side ${choice.side} here`, () => choose(signal, conflict, index, entry, choice)));
    const none = "This place has changed since, or cannot be replaced alone. To use the other side, edit the key.";
    return [
      canWrite && (buttons.length > 0 ? h("div.row", buttons) : h("p.muted", none)),
      prose && proseAdvice(conflict.table, prose),
    ];
  }, { once: true });
}

/**
 * @param {string} table
 * @param {NonNullable<Choices["prose"]>} advice
 */
function proseAdvice(table, { paths: [path], handler_config: config }) {
  return [
    notice("info", "By default, one side's string wins whole. If people type this text, the rule ", h("code", "prose"),
      " at ", path ? h("code", printable(path)) : "the whole document", " merges their edits."),
    command("table alter", [table], { "handler-config": config }),
  ];
}

/**
 * @param {AbortSignal} signal
 * @param {Conflict} conflict
 * @param {number} index
 * @param {Entry | undefined} entry
 * @param {Choice} choice
 */
async function choose(signal, conflict, index, entry, choice) {
  /** @type {TableInfo} */
  const info = await get(signal, ["tables", conflict.table]);
  const [table, key, value] = [client.table(info.name), keyOf(conflict), field(choice, "value")];
  const save = entry && mergesEdits(info) && saver(info, entry);
  const fields = comparison([
    { title: "Now", value: entry && field(entry, "value"), placeholder: "The key is absent." },
    { title: "Afterwards", value, placeholder: "The key is deleted.", tone: "info" },
  ]);
  const dialog = openDialog(`Use side ${choice.side} here?`, fields, "Save", async () => {
    if (value === undefined) await table.delete(key, { ifUnchanged: entry?.context });
    else if (save) return reportSave(dialog, info, entry, await save(value, undefined));
    else if (entry) await table.put(key, value, { ifUnchanged: entry.context, ...expiry(entry) });
    else {
      const version = conflict.details?.[index].sides[choice.side - 1].version;
      await table.put(key, value, { ifExists: false, expires: version?.expires });
    }
    return "Saved.";
  });
}
