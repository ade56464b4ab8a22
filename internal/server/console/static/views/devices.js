// The devices that a cluster knows, with what each had pending when it was last heard.

import { count, duration, NONE } from "../lib/format.js";
import { h } from "../ui/dom.js";
import { badge, card, dataTable } from "../ui/widgets.js";

/** @type {Record<string, Tone>} */
const TONES = { following: "good", copying: "info", silent: "warn", offline: "neutral" };

/**
 * Lists a page of devices: those with blocked writes first, and then those that were heard longest ago.
 * @param {ReadReplica[]} devices
 * @param {(HTMLElement | false)[]} pageButtons
 */
export function devicesCard(devices, pageButtons) {
  if (devices.length === 0 && !pageButtons.some(Boolean)) return false;
  const blocked = (/** @type {ReadReplica} */ { device }) => device?.pending?.blocked ?? 0;
  const hours = (/** @type {ReadReplica} */ device) => Math.floor(device.silence_ns / 3.6e12); // so that rows stay put
  const shown = [...devices].sort((a, b) => blocked(b) - blocked(a) || hours(b) - hours(a));
  const columns = ["Device", "User", "State", "Node", "Last heard", "#Pending", "#Blocked"];
  return card("Devices", dataTable(columns, shown.map(row)), ...pageButtons);
}

/** @param {ReadReplica} replica */
function row({ name, user, state, core, silence_ns: silence, device }) {
  const pending = device?.pending;
  return [
    h("strong", name || (device?.id ?? NONE)),
    user ?? NONE,
    badge(TONES[state], state),
    core || NONE,
    `${duration(silence / 1e6)} ago`,
    pending ? count(pending.writes) : NONE,
    pending?.blocked ? badge("bad", count(pending.blocked)) : count(pending?.blocked),
  ];
}
