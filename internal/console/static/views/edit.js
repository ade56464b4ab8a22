// The dialogs that write a key. Each write is conditional on what the user has seen.

import { client, hasCode } from "../lib/api.js";
import { field, keyOf, printable, toBytes } from "../lib/bytes.js";
import { comparison } from "../ui/comparison.js";
import { labelled, openDialog } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { urlWith } from "../ui/router.js";
import { preview, valueEditor } from "../ui/value.js";
import { notice } from "../ui/widgets.js";

/**
 * @param {TableInfo} table
 * @param {Data} prefix
 */
export function createKey({ name, options }, prefix) {
  const input = h("input.mono", { required: true, value: printable(prefix) });
  const ttl = h("input", { placeholder: "The table's default; or 30m, 7d, none" });
  const editor = valueEditor("");
  const isBag = options.type === "bag";
  const fields = [labelled("Key", input), editor.element, labelled("Time to live", ttl)];
  openDialog(isBag ? "Add a value" : "New key", fields, "Save", async () => {
    const key = typedKey(input.value, prefix);
    const ifExists = isBag ? undefined : false;
    await client.table(name).put(key, editor.read(), { ifExists, ttl: ttl.value || undefined });
    location.hash = urlWith({ key });
    return "Saved.";
  });
}

/**
 * Restores the bytes of the prefix, which the field may show as escapes.
 * @param {string} text
 * @param {Data} prefix
 */
function typedKey(text, prefix) {
  const shown = printable(prefix);
  return text.startsWith(shown) ? Uint8Array.from([...toBytes(prefix), ...toBytes(text.slice(shown.length))]) : text;
}

/**
 * @param {TableInfo} table
 * @param {Entry} opened
 */
export function editKey({ name }, opened) {
  const [table, key] = [client.table(name), keyOf(opened)];
  const ttl = h("input", { placeholder: "Unchanged; or 30m, 7d, none" });
  const editor = valueEditor(field(opened, "value") ?? "");
  const clash = h("div.contents");
  let seen = opened;
  openDialog(`Edit ${printable(key)}`, [clash, editor.element, labelled("Time to live", ttl)], "Save", async () => {
    try {
      await table.put(key, editor.read(), { ifUnchanged: seen.context, ...expiry(seen, ttl.value) });
      return "Saved.";
    } catch (error) {
      if (!hasCode(error, "conflict")) throw error;
      seen = /** @type {Entry} */ ((await table.get(key)).raw);
      fill(clash, clashReport(opened, seen, editor.read()));
      clash.firstElementChild?.scrollIntoView({ block: "nearest" });
      return undefined;
    }
  });
}

/**
 * Keeps the key's expiry time, unless the user has given a time to live.
 * @param {Expiring} entry
 * @param {string} [ttl]
 */
export function expiry({ persistent, expires }, ttl) {
  return ttl || persistent ? { ttl: ttl || "none" } : { expires };
}

/**
 * @param {Entry} opened
 * @param {Entry} current
 * @param {Data} edited
 */
function clashReport(opened, current, edited) {
  return [
    notice("bad", h("strong", "Not saved: someone else has changed this key. "), "Saving again replaces their value."),
    comparison([
      { title: "Original", detail: "when you began", value: field(opened, "value") },
      { title: "Theirs", detail: "stored now", value: field(current, "value"), placeholder: preview(current) },
      { title: "Yours", detail: "not saved", value: edited, tone: "info" },
    ]),
  ];
}

/**
 * @param {TableInfo} table
 * @param {Entry} entry
 */
export function deleteKey({ name }, entry) {
  openDialog(`Delete ${printable(keyOf(entry))}?`, h("p", "This cannot be undone."), "Delete", async () => {
    await client.table(name).delete(keyOf(entry), { ifUnchanged: entry.context });
    return "Deleted.";
  });
}

/**
 * @param {TableInfo} table A bag.
 * @param {Entry} entry
 * @param {Data} value
 */
export function removeValue({ name }, entry, value) {
  openDialog("Remove this value?", h("p.mono.clip", printable(value.slice(0, 200))), "Remove", async () => {
    await client.table(name).remove(keyOf(entry), value);
    return "Removed.";
  });
}
