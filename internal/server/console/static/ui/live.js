// Keeps parts of the page current by polling.
//
// A browser opens at most six connections to a node, for all tabs together. So each part has one
// request at a time, and a hidden tab has none.

import { hasCode } from "../lib/api.js";
import { fill, h } from "./dom.js";
import { errorNotice } from "./widgets.js";

const INTERVAL_MS = 2000;
/** Data is marked as stale when its reload takes this long. */
const OVERDUE_MS = 2000;
const MAX_CLICK_MS = 3000;
const refreshes = new EventTarget();
let numRefreshes = 0;
/** @type {Promise<unknown> | undefined} */
let clickEnded;

/** Delays rendering during a click, which is lost if its target is replaced between press and release. */
export function protectClicks() {
  addEventListener("pointerdown", () => {
    clickEnded = new Promise((resolve) => {
      addEventListener("pointerup", () => setTimeout(resolve), { once: true });
      setTimeout(resolve, MAX_CLICK_MS); // a menu or a drag swallows the release
    });
  });
}

/** Reloads all live parts now, as is needed after a write. */
export function refresh() {
  numRefreshes++;
  refreshes.dispatchEvent(new Event("refresh"));
}

/**
 * Returns an element that shows a placeholder, and then the loaded data. After a failure it keeps the
 * last data, marks it as stale, and tries again.
 * @template T
 * @param {AbortSignal} signal
 * @param {() => Promise<T>} load
 * @param {(data: T) => Child} render Called only if the data has changed.
 * @param {{once?: boolean, every?: number}} [options] With `every: Infinity`, only `refresh` reloads.
 */
export function live(signal, load, render, { once = false, every = INTERVAL_MS } = {}) {
  const problem = h("div.contents");
  const content = h("div.contents", h("div.loading", { "role": "progressbar", "aria-label": "Loading" }));
  let shown = "";
  poll(signal, async () => {
    const overdue = setTimeout(() => content.classList.add("stale"), OVERDUE_MS);
    try {
      const data = await load().finally(() => clearTimeout(overdue));
      const version = JSON.stringify([data], (name, value) => name === "ttl_ms" ? undefined : value);
      if (version !== shown) await clickEnded;
      signal.throwIfAborted();
      if (version !== shown) fill(content, render(data));
      shown = version;
      fill(problem);
      content.classList.remove("stale");
      return once ? undefined : every;
    } catch (error) {
      if (hasCode(error, "forbidden", "no_table", "no_plugin")) shown = "";
      if (!shown) fill(content);
      const notice = failureNotice(error, shown !== "");
      if (notice?.textContent !== problem.textContent) fill(problem, notice);
      content.classList.add("stale");
      return INTERVAL_MS;
    }
  });
  return h("div.contents", problem, content);
}

/**
 * Says little about an unreachable node, which the header reports once for the whole page.
 * @param {unknown} error
 * @param {boolean} hasData
 */
function failureNotice(error, hasData) {
  if (!hasCode(error, "unreachable")) return errorNotice(error);
  return hasData ? undefined : h("div.empty", "Waiting for the node…");
}

/**
 * Repeats a step while the tab is visible.
 * @param {AbortSignal} signal
 * @param {() => Promise<number | undefined>} step Returns the next pause, or undefined to stop.
 */
export async function poll(signal, step) {
  while (!signal.aborted) {
    const seen = numRefreshes;
    const ms = document.hidden ? Infinity : await step();
    if (ms === undefined || signal.aborted) return;
    if (seen === numRefreshes) await pause(signal, ms);
  }
}

/**
 * Waits for a time, a refresh, a change of visibility or the signal, whichever comes first.
 * @param {AbortSignal} signal
 * @param {number} ms
 */
async function pause(signal, ms) {
  const listeners = new AbortController();
  let timer;
  await new Promise((resolve) => {
    if (ms < Infinity) timer = setTimeout(resolve, ms);
    signal.addEventListener("abort", resolve, { signal: listeners.signal });
    refreshes.addEventListener("refresh", resolve, { signal: listeners.signal });
    document.addEventListener("visibilitychange", resolve, { signal: listeners.signal });
  });
  clearTimeout(timer);
  listeners.abort();
}
