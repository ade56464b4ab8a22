// The list beside a detail pane. It is one tab stop; ui/keyboard.js moves within it.

import { h } from "./dom.js";
import { currentRoute, url } from "./router.js";

/**
 * Returns a scrolling container that marks the link whose parameter equals that of the URL.
 * @param {AbortSignal} signal
 * @param {string} parameter
 * @param {Child} links
 */
export function itemList(signal, parameter, links) {
  const element = h("div.items", links);
  const mark = () => {
    const wanted = url([], { [parameter]: currentRoute().query[parameter] }).split("?")[1];
    const all = [...element.querySelectorAll("a")];
    for (const link of all) link.ariaCurrent = link.hash.split(/[?&]/).includes(wanted) ? "true" : null;
    const stop = all.find((link) => link === document.activeElement) ?? all.find((link) => link.ariaCurrent) ?? all[0];
    for (const link of all) link.tabIndex = link === stop ? 0 : -1;
  };
  new MutationObserver(mark).observe(element, { childList: true, subtree: true });
  element.addEventListener("focusin", mark);
  addEventListener("hashchange", mark, { signal });
  return element;
}
