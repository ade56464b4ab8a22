// The ways to end a conflict.

import { client, get } from "../lib/api.js";
import { field, keyOf, printable, toBase64 } from "../lib/bytes.js";
import { count, list, plural } from "../lib/format.js";
import { isCollection } from "../ui/collection.js";
import { command } from "../ui/command.js";
import { openDialog } from "../ui/controls.js";
import { h } from "../ui/dom.js";
import { valueEditor } from "../ui/editor.js";
import { preview } from "../ui/value.js";
import { deleteWarning, expiry } from "./edit.js";

/**
 * @param {Conflict} conflict
 * @param {number} index
 */
export function pickSibling(conflict, index) {
  const version = conflict.versions[index];
  const text = [h("p", "It replaces all siblings, on every node."), h("pre.value", preview(version))];
  openDialog(`Keep only sibling ${index + 1}?`, text, "Resolve", () => resolve(conflict, { pick: index + 1 }, version));
}

/** @param {Conflict} conflict */
export function editSiblings(conflict) {
  const shown = field(conflict, "value") ?? "";
  if (isCollection(conflict) && /\\ufffd|\ufffd/.test(String(shown))) {
    throw new Error(`this ${conflict.type} has bytes that are not UTF-8, which an edit would replace: pick a sibling`);
  }
  const editor = valueEditor(shown);
  const form = isCollection(conflict) &&
    ` Write the ${conflict.type} as a JSON ${conflict.type === "hash" ? "object" : "array"} of strings.`;
  const fields = [h("p", "This value replaces all siblings, on every node.", form), editor.element];
  openDialog(`Resolve ${printable(keyOf(conflict))}`, fields, "Resolve", () => {
    const value = editor.read();
    return resolve(conflict, { value }, { value_base64: toBase64(value) });
  });
}

/**
 * @param {AbortSignal} signal
 * @param {Conflict} conflict
 */
export async function deleteSiblings(signal, conflict) {
  const table = await get(signal, ["tables", conflict.table]);
  const text = [h("p", "This deletes the key with all its siblings."), deleteWarning(table)];
  openDialog(`Delete ${printable(keyOf(conflict))}?`, text, "Delete",
    () => resolve(conflict, { delete: true }, { deleted: true }));
}

/**
 * Replaces exactly the siblings that the user has seen, or fails.
 * @param {Conflict} conflict
 * @param {Parameters<typeof client.resolve>[1]} resolution The request for a conflict in the journal.
 * @param {Partial<Version>} result What to write for any other.
 */
async function resolve(conflict, resolution, result) {
  const { id, table, context: ifUnchanged } = conflict;
  const [key, value, contentType] = [keyOf(conflict), field(result, "value"), result.content?.type];
  if (!ifUnchanged) await client.resolve(id, resolution);
  else if (result.deleted) await client.table(table).delete(key, { ifUnchanged });
  else if (isCollection(result)) {
    throw new Error(`the journal lacks this conflict: settle it, or change the ${result.type} with a Redis client`);
  }
  else if (value === undefined) throw new Error("this value is too large to write from here: use 'kvnode put'");
  else await client.table(table).put(key, value, { ifUnchanged, contentType, ...expiry(conflict) });
  return "The conflict has ended.";
}

/** @param {Conflict} conflict */
export function settleKey(conflict) {
  const key = keyOf(conflict);
  openDialog(`Settle ${printable(key)}?`, h("p", "The verdict replaces all siblings, on every node."), "Settle",
    async () => reportSettled(await client.table(conflict.table).settle([key])));
}

/** @param {string} table */
export function settleTable(table) {
  const text = [
    h("p", "Each verdict becomes the only version of its key. Conflicts without a verdict stay open."),
    command("conflict settle", [table], { all: true }),
  ];
  openDialog(`Settle all conflicts of ${table}?`, text, "Settle",
    async () => reportSettled(await client.table(table).settleAll()));
}

/** @param {Record<string, number>} counts */
function reportSettled({ settled, ...others }) {
  const skipped = Object.entries(others).filter(([, n]) => n > 0).map(([state, n]) => `${count(n)} ${state}`);
  const message = `Settled ${plural(settled, "conflict")}${skipped.length > 0 ? `; skipped ${list(skipped)}` : ""}.`;
  if (settled === 0) throw new Error(`${message} Settling needs a verdict: activate a handler, or pick siblings`);
  return message;
}
