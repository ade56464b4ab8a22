// URLs such as #/tables/carts?key=anna. Being in the fragment, they work under any path prefix.

import { escapeBytes, toBytes, toData } from "../lib/bytes.js";
import { fill, h } from "./dom.js";

/** @returns {Route} */
export function currentRoute() {
  const [path, query] = (location.hash.slice(2) || "cluster").split("?");
  const pairs = query?.split("&").map((pair) => pair.split("=").map(decode)) ?? [];
  return { path: path.split("/").map((segment) => String(decode(segment))), query: Object.fromEntries(pairs) };
}

/**
 * @param {string[]} path
 * @param {Query} [query] Empty parameters are left out.
 */
export function url(path, query = {}) {
  const pairs = Object.entries(query).flatMap(([name, value]) => value?.length ? `${name}=${encode(value)}` : []);
  return `#/${path.map(encode).join("/")}${pairs.length > 0 ? "?" : ""}${pairs.sort().join("&")}`;
}

/**
 * Returns the current URL with some parameters changed.
 * @param {Query} changes
 */
export function urlWith(changes) {
  const { path, query } = currentRoute();
  return url(path, { ...query, ...changes });
}

/**
 * Returns an element that is rendered again whenever its part of the URL changes.
 * @param {AbortSignal} signal
 * @param {(route: Route) => unknown} partOf
 * @param {(signal: AbortSignal, route: Route) => Child} render Its signal aborts when it is replaced.
 */
export function region(signal, partOf, render) {
  const element = h("div.contents");
  let lifetime = new AbortController();
  let shown = "";
  const update = () => {
    const route = currentRoute();
    const part = JSON.stringify([partOf(route)]);
    if (part === shown) return;
    lifetime.abort();
    [shown, lifetime] = [part, new AbortController()];
    fill(element, render(lifetime.signal, route));
  };
  signal.addEventListener("abort", () => lifetime.abort());
  addEventListener("hashchange", update, { signal }); // before those of inner regions, which it may remove
  update();
  return element;
}

/** @param {Data} data */
function encode(data) {
  return escapeBytes(data, /[\w.:@~-]/, "%");
}

/**
 * Unlike decodeURIComponent, accepts bytes that are not UTF-8.
 * @param {string} text
 */
function decode(text) {
  const bytes = text.split(/%([\da-f]{2})/i).flatMap((part, i) => i % 2 ? parseInt(part, 16) : [...toBytes(part)]);
  return toData(Uint8Array.from(bytes));
}
