// Replaces the engine's methods for locales, which ignore their arguments and give other results than Node.js does.
// A module has no room for the data of locales, so most of them fail by name. build.mjs puts this file into the modules
// that mention Intl or a locale.

export function install() {
  for (const [type, name] of [
    [Number, "toLocaleString"], [BigInt, "toLocaleString"],
    [Date, "toLocaleString"], [Date, "toLocaleDateString"], [Date, "toLocaleTimeString"],
  ]) {
    define(type.prototype, name, unavailable(`${type.name}'s ${name}`));
  }
  define(String.prototype, "localeCompare", localeCompare);
  define(String.prototype, "toLocaleLowerCase", inEnglish("toLocaleLowerCase", String.prototype.toLowerCase));
  define(String.prototype, "toLocaleUpperCase", inEnglish("toLocaleUpperCase", String.prototype.toUpperCase));
  // Libraries test for the newer members of Intl before they use them, so those stay undefined.
  const [Collator, NumberFormat] = [unavailable("Intl.Collator"), unavailable("Intl.NumberFormat")];
  define(globalThis, "Intl", { Collator, DateTimeFormat, NumberFormat });
}

/** @param {object} object @param {string} name @param {unknown} value */
function define(object, name, value) {
  Object.defineProperty(object, name, { value, writable: true, configurable: true });
}

/** @param {string} name */
function unavailable(name) {
  return function fail() {
    throw new ReferenceError(`${name} is not available in a plugin, which has no data on locales and time zones`);
  };
}

/** @param {unknown} locale */
function isEnglish(locale) {
  return locale === undefined || /^(en(-US|-GB)?)?$/.test(String(locale));
}

/** @param {string} name @param {(this: string) => string} convert */
function inEnglish(name, convert) {
  return function convertCase(locale) {
    return isEnglish(locale) ? convert.call(this) : unavailable(`${name} for ${locale}`)();
  };
}

/**
 * It only tells the locale and the time zone, for which libraries of dates ask before they do anything else.
 * @param {string} [locale] @param {{timeZone?: string}} [options]
 */
function DateTimeFormat(locale, { timeZone = "UTC" } = {}) {
  if (!isEnglish(locale)) unavailable(`Intl.DateTimeFormat for ${locale}`)();
  if (timeZone !== "UTC") unavailable(`Intl.DateTimeFormat for ${timeZone}`)();
  return {
    resolvedOptions: () => ({ locale: "en-US", calendar: "gregory", numberingSystem: "latn", timeZone }),
    format: unavailable("Intl.DateTimeFormat's format"),
    formatToParts: unavailable("Intl.DateTimeFormat's formatToParts"),
  };
}

/** @this {string} @param {unknown} other @param {unknown} [locale] @param {object} [options] */
function localeCompare(other, locale, options) {
  if (!isEnglish(locale) || options !== undefined) unavailable("localeCompare with a locale or options")();
  const a = sortKey(String(this)), b = sortKey(String(other));
  return a < b ? -1 : Number(a > b);
}

// The order of Unicode's default collation (UTS #10). The punctuation comes before all digits and letters.
const PUNCTUATION = "\t\n\v\f\r _-,;:!?.'\"()[]{}@*/\\&#%`^+<=>|~$";
const ACCENTS = "\u0301\u0300\u0306\u0302\u030c\u030a\u0308\u030b\u0303\u0307\u0327\u0328\u0304";

// A sort compares each string many times.
const sortKeys = new Map(), MAX_SORT_KEYS = 4096;

/**
 * Returns a string whose plain order is that of the letters, then of their accents, and then of their case.
 * @param {string} text
 */
function sortKey(text) {
  let key = sortKeys.get(text);
  if (key !== undefined) return key;
  const decomposed = text.normalize("NFD"), bare = decomposed.replace(/[\u0300-\u036f]+/g, "");
  const letters = bare.toLowerCase().replace(/[\t-\r -/:-@[-`{-~]/g, (c) => rankIn(PUNCTUATION, c));
  const accents = decomposed.replace(/[^\u0300-\u036f]+|./g, (part) =>
    (/[\u0300-\u036f]/.test(part) ? rankIn(ACCENTS, part) : "\x01".repeat(part.length)));
  key = `${letters}\0${accents}\0${bare.replace(/\P{Lu}+/gu, (run) => "\x01".repeat(run.length))}`;
  if (sortKeys.size < MAX_SORT_KEYS) sortKeys.set(text, key);
  return key;
}

/** @param {string} order @param {string} character */
function rankIn(order, character) {
  return order.includes(character) ? String.fromCharCode(2 + order.indexOf(character)) : character;
}
