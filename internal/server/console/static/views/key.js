// One key, with its value and time to live.

import { apiPath, client, hasCode, may } from "../lib/api.js";
import { field, printable, toBytes } from "../lib/bytes.js";
import { counterTotal, plural, size } from "../lib/format.js";
import { isStrong, keepsHistory, kindOf } from "../lib/kinds.js";
import { collectionViewer, isCollection } from "../ui/collection.js";
import { command } from "../ui/command.js";
import { button, download } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { imageDownload, siblingDownload, valueDownload } from "../ui/download.js";
import { live } from "../ui/live.js";
import { stateBadge } from "../ui/outcome.js";
import { url, urlWith } from "../ui/router.js";
import { preview, valueViewer } from "../ui/value.js";
import { empty, facts, notice, timeAgo } from "../ui/widgets.js";
import { createKey, deleteKey, editKey, removeValue } from "./edit.js";

const MAX_BAG_VALUES = 100;

/**
 * @param {AbortSignal} signal
 * @param {TableInfo} table
 * @param {User} user
 * @param {Data} key
 */
export function keyPane(signal, table, user, key) {
  const canWrite = may(user, "write", key);
  const render = (/** @type {Entry | undefined} */ entry) => [
    h("div.row", h("h2.key.grow", printable(key)),
      keepsHistory(table) && h("a", { href: url(["tables", table.name, "history"], { key }) }, "History"),
      entry && canWrite && actions(table, key, entry), closeButton()),
    entry?.pending && notice("warn", "This write is pending: the cluster may not have it yet."),
    entry ? [details(table, key, entry), values(table, entry, canWrite)] : empty("This key does not exist"),
  ];
  return h("div.stack.padded", live(signal, reader(signal, table, key), render), command("get", [table.name, key]));
}

function closeButton() {
  const element = button("✕", () => { location.hash = urlWith({ key: "" }); }, "quiet");
  element.ariaLabel = element.title = "Close";
  return element;
}

/**
 * Returns a function that reads the key, and transfers its value only if it has changed.
 * @param {AbortSignal} signal
 * @param {TableInfo} table
 * @param {Data} key
 */
function reader(signal, { name }, key) {
  /** @type {{tag?: string, entry?: Entry}} */
  let last = {};
  return async () => {
    try {
      const options = { query: { key, siblings: true }, headers: { "If-None-Match": last.tag }, signal };
      const reply = await client.request("GET", apiPath(["tables", name, "keys"]), options);
      if (reply.status !== 304) last = { tag: reply.headers.get("ETag") ?? undefined, entry: await reply.json() };
    } catch (error) {
      if (!hasCode(error, "not_found")) throw error;
      last = {};
    }
    return last.entry;
  };
}

/** @type {(table: TableInfo, key: Data, entry: Entry) => Child} */
function actions(table, key, entry) {
  return [
    field(entry, "value") !== undefined && !isCollection(entry) &&
      button("Edit", () => editKey(table, entry), "primary"),
    entry.values && button("Add value", () => createKey(table, key), "primary"),
    button("Delete", () => deleteKey(table, entry), "danger"),
  ];
}

/** @type {typeof actions} */
function details(table, key, entry) {
  const { siblings = [], conflict, ttl_ms: ttl } = entry;
  const [value, newest] = [field(entry, "value"), siblings.at(-1)];
  return [
    conflict && notice("info", `This key has ${plural(siblings.length, "sibling")}. `,
      h("a", { href: url(["conflicts"], { table: table.name, key, id: conflict }) }, "Compare them")),
    conflict && kindOf(table) === "content" && h("div.row",
      siblings.map((_, i) => siblingDownload({ ...entry, table: table.name, versions: siblings }, i))),
    facts({
      Type: entry.type ?? entry.content?.type,
      Count: table.active?.plugin === "counter" && counterTotal(value),
      Size: sizeOf(entry),
      Expires: ttl === undefined ? "never" : timeAgo(new Date(Date.now() + ttl).toISOString()),
      Written: !isStrong(table) && newest && timeAgo(newest.time),
      Version: newest?.dot,
      State: conflict && stateBadge(entry.state),
    }),
  ];
}

/** @param {Entry} entry */
function sizeOf(entry) {
  const value = field(entry, "value");
  return value === undefined ? entry.content && size(entry.content.size) : size(toBytes(value).length);
}

/**
 * @param {TableInfo} table
 * @param {Entry} entry
 * @param {boolean} canWrite
 */
function values(table, entry, canWrite) {
  if (isCollection(entry)) return collectionViewer(entry);
  const all = entry.values ?? [entry];
  const viewers = all.slice(0, MAX_BAG_VALUES).map((item) => {
    const value = field(item, "value");
    const file = item.content && valueDownload(table.name, entry);
    if (value === undefined) {
      const body = h("div.contents", notice("neutral", preview(item)));
      return [body, file && h("div.row", imageDownload(table.name, entry, (viewer) => fill(body, viewer)), file)];
    }
    return valueViewer(value, file ?? button("Download", () => download("value", value), "quiet"),
      entry.values && canWrite && removeButton(table, entry, value));
  });
  return [viewers, all.length > viewers.length && notice("warn", `Only the first ${MAX_BAG_VALUES} values are shown.`)];
}

/** @type {(table: TableInfo, entry: Entry, value: Data) => Child} */
function removeButton(table, entry, value) {
  const element = button("Remove", () => removeValue(table, entry, value), "quiet");
  element.title = `Remove ${printable(value.slice(0, 200))}`; // tells it from the others; see ui/lifetime.js
  return element;
}
