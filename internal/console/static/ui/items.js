// The list beside a detail pane.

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
    for (const link of element.querySelectorAll("a")) {
      link.ariaCurrent = link.hash.split(/[?&]/).includes(wanted) ? "true" : null;
    }
  };
  new MutationObserver(mark).observe(element, { childList: true, subtree: true });
  addEventListener("hashchange", mark, { signal });
  return element;
}
