// Follows the changes of a table. This is the console's only stream. It is closed while the tab is
// hidden, because six open streams would block every other request of the browser to the node.

import { client } from "../lib/api.js";
import { printable } from "../lib/bytes.js";
import { clockTime } from "../lib/format.js";
import { command } from "../ui/command.js";
import { button } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { live, poll } from "../ui/live.js";
import { url } from "../ui/router.js";
import { preview } from "../ui/value.js";
import { badge, card, dataTable, empty, errorNotice } from "../ui/widgets.js";
import { withinPrefix } from "./prefixes.js";

/** @typedef {{time: number, type: string, key?: Data, text: string}} Change */

const MAX_CHANGES = 100;

/**
 * @param {AbortSignal} signal
 * @param {TableInfo} table
 * @param {User} user
 */
export function changesTab(signal, { name }, user) {
  return withinPrefix(signal, user, (signal, prefix) => changesCard(signal, name, prefix));
}

/** @type {(signal: AbortSignal, name: string, prefix?: Data) => Child} */
function changesCard(signal, name, prefix) {
  /** @type {Change[]} */
  const changes = [];
  /** @type {Change[] | undefined} */
  let frozen;
  const [state, problem] = [h("span"), h("div.contents")];
  const onOpen = () => {
    fill(state, badge("good", "watching"));
    fill(problem);
    if (changes[0]?.key) changes.unshift({ time: Date.now(), type: "gap", text: "Changes may have been missed here." });
  };
  poll(signal, async () => {
    await follow(signal, { name, prefix }, changes, onOpen).catch((error) => fill(problem, errorNotice(error)));
    fill(state, badge("warn", "reconnecting"));
    return 1000;
  });
  const pause = button("Pause", () => {
    frozen = frozen ? undefined : [...changes];
    fill(pause, frozen ? "Resume" : "Pause");
  });
  const list = live(signal, async () => frozen ?? changes, (shown) => changeTable(name, shown), { every: 250 });
  return card("Latest changes", [problem, list], state, command("watch", [name], { prefix }), pause);
}

/**
 * Records changes until the watch is interrupted or the tab is hidden. It does not resume, because
 * that could transfer the whole table.
 * @param {AbortSignal} signal
 * @param {{name: string, prefix?: Data}} keys
 * @param {Change[]} changes Newest first.
 * @param {() => void} onOpen
 */
async function follow(signal, { name, prefix }, changes, onOpen) {
  /** @type {() => void} */
  const close = () => watch.close();
  const watch = await client.table(name).watch({ ...prefix && { prefix }, signal, onRetry: close });
  document.addEventListener("visibilitychange", close, { once: true, signal });
  if (document.hidden) close();
  onOpen();
  for await (const { type, entry } of watch) {
    if (type === "reset") return;
    if (!entry) continue;
    changes.unshift({ time: Date.now(), type, key: entry.key, text: entry.exists ? preview(entry.raw) : "" });
    changes.splice(MAX_CHANGES);
  }
}

/**
 * @param {string} table
 * @param {Change[]} changes
 */
function changeTable(table, changes) {
  if (changes.length === 0) return empty("No changes yet", "Writes to this table appear here as they happen.");
  return dataTable(["Received", "Change", "Key", "Value"], changes.map(({ time, type, key, text }) => [
    clockTime(time),
    badge(type === "put" ? "good" : "bad", type),
    key && h("a.mono", { href: url(["tables", table], { key }) }, printable(key)),
    h("p.mono.wrap", text),
  ]));
}
