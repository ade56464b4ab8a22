// Small elements that only display something.

import { relativeTime, sentence } from "../lib/format.js";
import { h } from "./dom.js";

/**
 * Returns a page's heading, and names the browser's tab after it.
 * @param {string} title
 * @param {...Child} extras
 */
export function pageHeading(title, ...extras) {
  document.title = `${title} · kvnode`;
  return h("div.row.heading", h("h1", title), extras);
}

/**
 * @param {string} title
 * @param {Child} body
 * @param {...Child} extras They appear opposite the title.
 */
export function card(title, body, ...extras) {
  return h("section.card", { "aria-label": title }, h("header.row", h("h2.grow", title), extras), body);
}

/**
 * @param {Tone} tone
 * @param {Child} text
 */
export function badge(tone, text) {
  return h(`span.badge.${tone}`, text);
}

/**
 * @param {Tone} tone
 * @param {...Child} text
 */
export function notice(tone, ...text) {
  return h(`div.notice.${tone}`, { role: tone === "bad" && "alert" }, text);
}

/** @param {unknown} error */
export function errorNotice(error) {
  return notice("bad", sentence(error instanceof Error ? error.message : String(error)));
}

/**
 * @param {string} title
 * @param {...Child} advice
 */
export function empty(title, ...advice) {
  return h("div.empty", h("strong", title), advice.map((line) => h("div", line)));
}

/**
 * @param {string[]} columns A leading "#" marks a column of numbers.
 * @param {Child[][]} rows
 */
export function dataTable(columns, rows) {
  const titles = columns.map((title) => title.replace(/^#/, ""));
  const attributes = titles.map((title, i) => ({ "class": title !== columns[i] && "number", "data-label": title }));
  return h("div.scroll", h("table",
    h("thead", h("tr", titles.map((title, i) => h("th", attributes[i], title)))),
    h("tbody", rows.map((cells) => h("tr", cells.map((cell, i) => h("td", attributes[i], cell)))))));
}

/**
 * Lists named values, except absent ones.
 * @param {Record<string, Child>} values
 * @param {"facts" | "tiles"} [look]
 */
export function facts(values, look = "facts") {
  return h(`dl.${look}`,
    Object.entries(values).map(([name, value]) => value && h("div", h("dt", name), h("dd", value))));
}

/**
 * @param {string} href
 * @param {boolean} isCurrent
 * @param {...Child} text
 */
export function navLink(href, isCurrent, ...text) {
  return h("a", { href, "aria-current": isCurrent }, text);
}

/** @param {string} time */
export function timeAgo(time) {
  return h("time", { datetime: time, title: new Date(time).toLocaleString() }, relativeTime(time));
}

export function keepTimesCurrent() {
  setInterval(() => {
    for (const time of document.querySelectorAll("time")) time.textContent = relativeTime(time.dateTime);
  }, 1000);
}
