// The cluster's time, as a device estimates it: the last report, plus the time since.
//
// Tabs share only the wall clock, and no other clock of a browser counts sleep. So that measures the time since, and
// each report corrects the writes that have not been sent. In doubt a write stays too old rather than too new, so that
// an old edit never beats a newer one. Times are Unix milliseconds.

/**
 * @typedef {object} Clock
 * @property {number} at The cluster's time when the wall clock read `wall`.
 * @property {number} wall
 * @property {number} reportedAt The last report.
 * @property {number} reportedAfter The position of the last write before that report.
 * @property {number} [lostAfter] The position of the last write before the wall clock was seen to go back.
 */

/** Delays of the network below this change no write. */
const MIN_CORRECTION_MS = 500;

/**
 * Counts no time if the wall clock has gone back.
 * @param {Clock | undefined} clock
 * @param {number} wall
 */
export function clusterTime(clock, wall) {
  return clock ? clock.at + Math.max(wall - clock.wall, 0) : wall;
}

/**
 * Returns the clock for an edit that follows the write at a position.
 * @param {Clock} clock
 * @param {number} wall
 * @param {number} position
 * @returns {Clock}
 */
export function advance(clock, wall, position) {
  return { ...clock, at: clusterTime(clock, wall), wall, lostAfter: wall < clock.wall ? position : clock.lostAfter };
}

/** @param {number} error */
export function needsCorrection(error) {
  return Math.abs(error) >= MIN_CORRECTION_MS;
}

/**
 * Returns the part of the clock's error that it already had when a write was made.
 * @param {Clock} clock
 * @param {number} error
 * @param {{position: number, editTime: number}} write
 */
export function errorOf(clock, error, { position, editTime }) {
  if (!needsCorrection(error) || position <= clock.reportedAfter) return 0;
  if (error > 0) return position > (clock.lostAfter ?? Infinity) ? error : 0;
  // The wall clock has jumped ahead. If the write would become older than the last report, it was made before that jump.
  return editTime + error >= clock.reportedAt - MIN_CORRECTION_MS ? error : 0;
}
