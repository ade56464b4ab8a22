// A device: its connection, health and pending writes. Nothing here needs the cluster.

import { get, hasCode } from "../lib/api.js";
import { keyOf, printable } from "../lib/bytes.js";
import { count, duration, NONE, plural, sentence, size } from "../lib/format.js";
import { command } from "../ui/command.js";
import { h } from "../ui/dom.js";
import { live } from "../ui/live.js";
import { url } from "../ui/router.js";
import { preview } from "../ui/value.js";
import { badge, card, dataTable, empty, facts, notice, pageHeading } from "../ui/widgets.js";
import { trafficPanel } from "./traffic.js";

const MAX_ROWS = 100;
/** The list comes with all values, so a larger queue is not loaded. */
const MAX_LOADED_BYTES = 8 << 20;
/** @type {Record<string, Tone>} */
const TONES = { waiting: "neutral", sent: "info", blocked: "bad", delivered: "good" };

/**
 * @param {AbortSignal} signal
 * @param {User} user
 */
export function deviceView(signal, user) {
  return [
    pageHeading("Device", command("cluster health")),
    live(signal, () => loadHealth(signal), (device) => [summary(device), figures(device)]),
    card("Pending writes", live(signal, () => loadWrites(signal), writeTable), command("pending ls")),
    card("Traffic at this device", trafficPanel(signal, user), h("span.muted", "Requests on keys and transactions")),
  ];
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<MemberHealth>}
 */
async function loadHealth(signal) {
  const { members } = await get(signal, ["cluster", "health"], { status: true }).catch((error) => {
    if (hasCode(error, "not_ready") && error.details.members) return error.details;
    throw error;
  });
  return members[0];
}

/** @param {MemberHealth} device */
function summary({ health, problems = [], status }) {
  const { core, problem } = status?.read_replica ?? {};
  const banner = (/** @type {Tone} */ tone, /** @type {string} */ title, /** @type {string[]} */ lines) =>
    h(`section.health.${tone}`, h("div", h("h2", title), lines.map((line) => h("p", sentence(line)))));
  if (health === "degraded") return banner("warn", "This device needs attention.", problems);
  if (health !== "healthy") return banner("bad", "This device is not ready.", problems);
  if (core) return banner("good", `This device follows ${core}.`, ["Open a node's console to check the cluster"]);
  return banner("warn", "This device is offline.", ["It serves its copy, and queues its writes"].concat(problem ?? []));
}

/** @param {MemberHealth} device */
function figures({ status }) {
  const queue = status?.read_replica?.pending;
  return queue && card("Queue", h("div.padded", facts({
    Pending: count(queue.writes),
    Blocked: count(queue.blocked),
    Size: `${size(queue.bytes)} of ${size(queue.max_bytes)}`,
    Oldest: queue.writes > 0 ? duration(queue.age_ns / 1e6) : NONE,
  })));
}

/**
 * Returns the first writes, blocked ones before the others, or nothing if the queue is too large.
 * @param {AbortSignal} signal
 * @returns {Promise<{writes: PendingWrite[], total: number} | undefined>}
 */
async function loadWrites(signal) {
  /** @type {Status} */
  const status = await get(signal, ["cluster", "status"]);
  if ((status.read_replica?.pending?.bytes ?? 0) > MAX_LOADED_BYTES) return undefined;
  /** @type {{writes: PendingWrite[]}} */
  const { writes } = await get(signal, ["pending"]);
  writes.sort((a, b) => Number(b.state === "blocked") - Number(a.state === "blocked"));
  return { writes: writes.slice(0, MAX_ROWS), total: writes.length };
}

/** @param {{writes: PendingWrite[], total: number}} [loaded] */
function writeTable(loaded) {
  if (!loaded) return empty("Too many to show here", ["List them with ", h("code", "kvnode pending ls")]);
  const { writes, total } = loaded;
  if (total === 0) return empty("No pending writes", "The cluster has everything that was written here.");
  return [
    dataTable(["Table", "Key", "Value", "#Age", "State", "Reason"], writes.map((write) => [
      write.table,
      h("a.mono", { href: url(["tables", write.table], { key: keyOf(write) }) }, printable(keyOf(write))),
      h("p.wrap.mono", preview(write)),
      duration(write.age_ms),
      badge(TONES[write.state] ?? "neutral", write.state),
      h("p.wrap", write.reason && [h("code", write.reason), " "], write.message),
    ])),
    total > MAX_ROWS && h("div.padded", notice("neutral", `${plural(total - MAX_ROWS, "more write")} not shown.`)),
  ];
}
