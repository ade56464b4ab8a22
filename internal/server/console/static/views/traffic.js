// Live request rates and latencies, from successive readings of /metrics.

import { client } from "../lib/api.js";
import { count, duration } from "../lib/format.js";
import { parseMetrics, trafficBetween } from "../lib/metrics.js";
import { svg } from "../ui/dom.js";
import { live } from "../ui/live.js";
import { empty, facts } from "../ui/widgets.js";

/** @typedef {ReturnType<typeof trafficBetween>} Traffic */

const NUM_POINTS = 60;

/** @param {AbortSignal} signal */
export async function readMetrics(signal) {
  return parseMetrics(await (await client.request("GET", "/metrics", { signal })).text());
}

/**
 * @param {AbortSignal} signal
 * @param {User} user
 */
export function trafficPanel(signal, user) {
  if (!user.metrics) return empty("You may not read this node's metrics");
  /** @type {Traffic[]} */
  let history = [];
  /** @type {{samples: Sample[], time: number} | undefined} */
  let last;
  return live(signal, async () => {
    const samples = await readMetrics(signal);
    const time = performance.now() / 1000;
    if (last) history = [...history, trafficBetween(last.samples, samples, time - last.time)].slice(-NUM_POINTS);
    last = { samples, time };
    return history;
  }, tiles);
}

/** @param {Traffic[]} history */
function tiles(history) {
  /** @type {(name: keyof Traffic, format: typeof count) => Child} */
  const tile = (name, format) => [format(history.at(-1)?.[name]), sparkline(history.map((point) => point[name] ?? 0))];
  return facts({
    "Reads per second": tile("reads", count),
    "Writes per second": tile("writes", count),
    "Errors per second": tile("errors", count),
    "Median latency": tile("median", duration),
    "99th percentile": tile("p99", duration),
  }, "tiles");
}

/** @param {number[]} values */
function sparkline(values) {
  const [peak, width] = [Math.max(...values) || 1, Math.max(1, values.length - 1)];
  const points = values.map((value, i) => `${i / width},${1 - value / peak}`).join(" ");
  return svg("svg", { "class": "sparkline", "viewBox": "0 0 1 1", "preserveAspectRatio": "none", "aria-hidden": true },
    svg("polygon", { points: `0,1 ${points} 1,1` }), svg("polyline", { points }));
}
