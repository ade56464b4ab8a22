// Dates and durations.

/** @import { TTL } from "./types.js" */

/** @type {Record<string, number>} */
const UNIT_MS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const DURATION_PART = /(\d+(?:\.\d+)?)(ms|[smhd])/g;

/**
 * Returns a Date in RFC 3339.
 * @param {Date} date
 */
export function toTimestamp(date) {
  return new Date(unixMs(date)).toISOString();
}

/**
 * Returns a time to live as a node takes it. A Date becomes the time until then by this machine's clock.
 * @param {TTL} ttl
 */
export function ttlText(ttl) {
  return ttl instanceof Date ? `${Math.max(unixMs(ttl) - Date.now(), 1)}ms` : String(ttl);
}

/**
 * Returns the milliseconds of a number of seconds or a duration such as "1m30s", or NaN if it is neither.
 * @param {number | string} duration
 */
export function durationMs(duration) {
  if (typeof duration === "number") return duration * UNIT_MS.s;
  if (typeof duration !== "string" || duration === "" || duration.replace(DURATION_PART, "") !== "") return NaN;
  return [...duration.matchAll(DURATION_PART)].reduce((sum, [, count, unit]) => sum + Number(count) * UNIT_MS[unit], 0);
}

/** @param {Date} date */
function unixMs(date) {
  if (Number.isNaN(date.getTime())) throw new TypeError("the Date is invalid");
  return date.getTime();
}
