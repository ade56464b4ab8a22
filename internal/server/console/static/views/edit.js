// The dialogs that write a key. In a three-way table, an edit is merged with those of others; see save.js.
// Every other write is conditional on what the user has seen.
//
// An owned table takes neither conditions nor a time to live. There, the dialogs read the key again just
// before they write, which is not atomic. A device would forward a condition, so there they pass the
// causal context, which works offline.

import { client, hasCode, isDevice, KvnodeError } from "../lib/api.js";
import { field, keyOf, printable, toBase64, toBytes } from "../lib/bytes.js";
import { plural } from "../lib/format.js";
import { isBag, keepsHistory, kindOf, mergesEdits } from "../lib/kinds.js";
import { comparison } from "../ui/comparison.js";
import { labelled, openDialog, toast, WITH_UNIT } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { valueEditor } from "../ui/editor.js";
import { refresh } from "../ui/live.js";
import { urlWith } from "../ui/router.js";
import { isGone, preview } from "../ui/value.js";
import { notice } from "../ui/widgets.js";
import { mergeWarning, saver } from "./save.js";

const REPLACE_SIBLINGS = "Replace all siblings";

/**
 * @param {TableInfo} info
 * @param {Data} prefix
 */
export function createKey(info, prefix) {
  const [table, kind] = [client.table(info.name), kindOf(info)];
  const input = h("input.mono", { required: true, value: printable(prefix) });
  const ttl = h("input", { placeholder: "The table's default; or 30m, 7d, none" }, WITH_UNIT);
  const editor = valueEditor("", info.active?.plugin === "json-merge" || Boolean(info.indexes?.length));
  const type = typeInput();
  const file = fileInput(input, type);
  const fields = [
    labelled("Key", input), editor.element,
    kind === "content" && [labelled("File to store instead", file), labelled("Content type", type)],
    kind !== "owned" && labelled("Time to live", ttl),
  ];
  openDialog(isBag(info) ? "Add a value" : "New key", fields, "Save", async () => {
    const key = typedKey(input.value, prefix);
    const isUnconditional = kind === "owned" || isQueued(info);
    const condition = isBag(info) || isUnconditional ? {} : { ifExists: false };
    if (isUnconditional && (await table.get(key)).exists) throw new Error("this key exists already");
    const write = { ...condition, ttl: ttl.value || undefined, contentType: type.value || undefined };
    const chosen = file.files?.[0]?.slice(); // without its own type, which the user may have cleared
    await (chosen ? table.putStream(key, chosen, write) : table.put(key, editor.read(), write));
    if (input.isConnected) location.hash = urlWith({ key }); // the user may have left meanwhile
    return "Saved.";
  });
}

/**
 * Reports whether plain writes to a table become pending writes.
 * @param {TableInfo} table
 */
export function isQueued(table) {
  return isDevice && mergesEdits(table) && kindOf(table) === "eventual";
}

/** @param {string} [value] */
function typeInput(value) {
  return h("input.mono", { value, placeholder: "None; or image/png, text/plain" });
}

/**
 * Returns a field for a file. Choosing one fills in its type and, after a folder, its name.
 * @param {HTMLInputElement} key
 * @param {HTMLInputElement} type
 */
function fileInput(key, type) {
  const input = h("input", { type: "file" });
  input.addEventListener("change", () => {
    const file = input.files?.[0];
    type.value = file?.type ?? "";
    if (file && /(^|\/)$/.test(key.value)) key.value += file.name;
  });
  return input;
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
 * @param {TableInfo} info
 * @param {Entry} opened
 */
export function editKey(info, opened) {
  const [table, key] = [client.table(info.name), keyOf(opened)];
  const ttl = h("input", { placeholder: "Unchanged; or 30m, 7d, none" }, WITH_UNIT);
  const editor = valueEditor(field(opened, "value") ?? "");
  const clash = h("div.contents", siblingReport(opened));
  let seen = opened;
  const type = typeInput(opened.content?.type);
  const fields = [
    clash, editor.element, kindOf(info) === "content" && labelled("Content type", type),
    kindOf(info) !== "owned" && labelled("Time to live", ttl),
  ];
  // The editor of an unresolved key shows all siblings, and ends the conflict. A save would replace only the newest.
  let save = mergesEdits(info) && !isUnresolved(opened) ? saver(info, opened) : undefined;
  const write = async () => {
    const value = editor.read();
    // A key that is gone has no expiry time for a save to keep. The conditional write fails, and the user is asked.
    const keepsExpiry = !ttl.value && (opened.expires || opened.persistent);
    if (save && keepsExpiry && !(await table.get(key)).exists) save = undefined;
    try {
      if (save) return await reportSave(dialog, info, opened, await save(value, ttl.value || undefined));
    } catch (error) {
      // The table may have been altered meanwhile.
      if (!hasCode(error, "unsupported")) throw error;
    }
    const options = { ...expiry(seen, ttl.value), contentType: type.value || undefined };
    await table.put(key, value, { ...await unchanged(info, seen), ...options });
    return "Saved.";
  };
  const firstLabel = isUnresolved(opened) ? REPLACE_SIBLINGS : "Save";
  const dialog = openDialog(`Edit ${printable(key)}`, fields, firstLabel, async () => {
    try {
      return await write();
    } catch (error) {
      // A restore invalidates causal contexts.
      if (!hasCode(error, "conflict", "stale_context", "bad_context", "erased")) throw error;
      seen = /** @type {Entry} */ ((await table.get(key)).raw);
      save = undefined; // the user now decides with the stored value in view
      ttl.required = Boolean(isGone(seen) && (opened.expires || opened.persistent)); // there is none left to keep
      if (ttl.required) ttl.placeholder = "Required: 30m, 7d or none";
      showClash(clash, opened, seen, editor.read());
      return undefined;
    }
  });
}

/**
 * Returns the message for a save. If there is a warning instead, it closes the dialog and shows that, which stays.
 * @param {HTMLDialogElement} dialog
 * @param {TableInfo} info
 * @param {Entry} opened
 * @param {Entry} saved
 */
export async function reportSave(dialog, info, opened, saved) {
  const wasUnchanged = saved.context === opened.context;
  if (wasUnchanged || !saved.conflict) return "Saved.";
  // Only a read tells whether the handler has merged the siblings. The edit counts even if that fails.
  const current = await client.table(info.name).get(keyOf(saved)).catch(() => undefined);
  const warning = mergeWarning(info, saved, Boolean(current && isUnresolved(/** @type {Entry} */ (current.raw))));
  if (!warning) return "Saved, and merged with other edits.";
  dialog.close();
  toast(warning);
  refresh();
  return undefined;
}

/**
 * Returns the condition that a key is as the user has seen it. In an owned table it checks that instead.
 * @param {TableInfo} table
 * @param {Entry} seen
 */
async function unchanged(table, seen) {
  if (isQueued(table)) return { context: seen.context };
  if (kindOf(table) !== "owned") return { ifUnchanged: seen.context };
  const current = (await client.table(table.name).get(keyOf(seen))).raw;
  const [before, after] = [seen, current].map((entry) => toBase64(field(entry, "value") ?? ""));
  if (before !== after) throw new KvnodeError("conflict", "someone else has changed this key");
  return {};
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
 * Shows why an edit was not written, and turns the form's button into one that overwrites.
 * @param {HTMLElement} place
 * @param {Entry} opened
 * @param {Entry} current
 * @param {Data} edited
 */
function showClash(place, opened, current, edited) {
  fill(place, clashReport(opened, current, edited), siblingReport(current));
  const label = isUnresolved(current) ? REPLACE_SIBLINGS : "Overwrite";
  place.closest("form")?.querySelector("button.primary")?.replaceChildren(label);
  place.firstElementChild?.scrollIntoView({ block: "nearest" });
}

/**
 * @param {Entry} opened
 * @param {Entry} current
 * @param {Data} edited
 */
function clashReport(opened, current, edited) {
  const [cause, effect] = isGone(current)
    ? ["this key has expired or been deleted", "creates it again"]
    : ["someone else has changed this key", "replaces their value"];
  return [
    notice("bad", h("strong", `Not saved: ${cause}. `), `Overwrite ${effect}.`),
    comparison([
      { title: "Original", detail: "when you began", value: field(opened, "value") },
      { title: "Theirs", detail: "stored now", value: field(current, "value"), placeholder: preview(current) },
      { title: "Yours", detail: "not saved", value: edited, tone: "info" },
    ]),
  ];
}

/**
 * Reports whether a key's value is only the newest of its siblings.
 * @param {Entry} entry
 */
function isUnresolved({ state, siblings = [] }) {
  return siblings.length > 1 && state !== "resolved";
}

/**
 * Shows the siblings of an unresolved key, which a write discards.
 * @param {Entry} entry
 */
function siblingReport(entry) {
  const { siblings = [], state } = entry;
  return isUnresolved(entry) && [
    notice("warn", h("strong", `This key has ${plural(siblings.length, "sibling")} that are not merged (${state}). `),
      "Readers get only the newest one. Writing discards all of them, so copy what you want to keep."),
    comparison(siblings.map((sibling, i) => ({
      title: `Sibling ${i + 1}`,
      value: sibling.deleted ? undefined : field(sibling, "value"),
      placeholder: preview(sibling),
    }))),
  ];
}

/**
 * @param {TableInfo} table
 * @param {Entry} entry
 */
export function deleteKey(table, entry) {
  const text = [siblingReport(entry), deleteWarning(table)];
  openDialog(`Delete ${printable(keyOf(entry))}?`, text, "Delete", async () => {
    await client.table(table.name).delete(keyOf(entry), await unchanged(table, entry));
    return "Deleted.";
  });
}

/** @param {TableInfo} table */
export function deleteWarning(table) {
  if (!keepsHistory(table)) return h("p.irreversible", "This cannot be undone.");
  return h("p", `Deleted keys stay in the trash for up to ${table.options.history}.`);
}

/**
 * @param {TableInfo} table A bag.
 * @param {Entry} entry
 * @param {Data} value
 */
export function removeValue({ name }, entry, value) {
  const text = [h("p.mono.clip", printable(value.slice(0, 200))), h("p.irreversible", "This cannot be undone.")];
  openDialog("Remove this value?", text, "Remove", async () => {
    await client.table(name).remove(keyOf(entry), value);
    return "Removed.";
  });
}
