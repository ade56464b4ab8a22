// The spaces in a table's copy. It follows device_spaces.go in internal/sync/feed/follower.
//
// A node that lacks the user's memberships pauses the spaces in its feed. Their rows and rights then stay as they are.
// The tokens of such a feed are for fewer keys than the copy has, so the next feed with spaces compares the table.

import { covers, spanOf } from "./prefixes.js";

/** @import { Copied, Draft, Unfinished } from "./follower.js" */
/** @import { Key } from "./wire.js" */

const ROOT = "space/";

/** @param {Key} key */
function isOfSpaces(key) {
  return key.startsWith(ROOT);
}

/**
 * Reports whether the feed says nothing about a key for now.
 * @type {(copy: Copied, key: Key) => boolean}
 */
export function isPaused({ spacesPaused }, key) {
  return spacesPaused && isOfSpaces(key);
}

/**
 * Completes an announcement whose spaces are paused with those of the stored copy.
 * @type {(next: Copied, stored?: Copied) => void}
 */
export function addPausedSpaces(next, stored) {
  if (!next.spacesPaused || !stored) return;
  for (const role of /** @type {const} */ (["read", "write"])) {
    next[role] = [...next[role].filter((prefix) => !isOfSpaces(prefix)), ...stored[role].filter(isOfSpaces)].sort();
  }
  const { spaces, spacesEpoch, spacesProofs } = stored;
  Object.assign(next, { spaces, spacesEpoch, spacesProofs });
}

/**
 * Reports whether a comparison can continue an interrupted catch-up. A paused one would not complete its spaces.
 * @type {(next: Copied, unfinished: Unfinished) => boolean}
 */
export function canContinue({ id, spacesPaused }, { copy }) {
  return copy.id === id && Boolean(copy.spacesPaused || !spacesPaused);
}

/**
 * Returns the prefixes that a published copy has. A space that was first followed during a pause would look empty.
 * @type {(ofFeed: Key[], next: Copied, stored?: Copied) => Key[]}
 */
export function followedBy(ofFeed, next, stored) {
  if (!next.spacesPaused) return ofFeed;
  const mayHaveSpaces = (/** @type {Key} */ prefix) => isOfSpaces(prefix) || ROOT.startsWith(prefix);
  return ofFeed.filter((prefix) => !mayHaveSpaces(prefix) || covers(stored?.followed, spanOf(prefix)));
}

/**
 * Reports whether a followed table begins again with more spaces. The node would then compare all keys. A new feed
 * names those of the copy, and gets only the others.
 * @type {(next: Copied, last?: Draft) => boolean}
 */
export function addsSpace(next, last) {
  if (!last?.isComplete) return false;
  return last.copy.spaces !== undefined && next.read.length > last.copy.read.length;
}

/**
 * Reports whether the version of the memberships has fallen, as after a start from snapshots.
 * @type {(old: Copied, next?: Copied) => boolean}
 */
export function hasGoneBack(old, next) {
  return (next?.spaces ?? Infinity) < (old.spaces ?? 0);
}

/**
 * Returns the epoch of the members, followed by the proof of the user's membership in a key's space if there is one.
 * @type {(members: import("./lost.js").Members, key: Key) => string | undefined}
 */
export function epochOf({ spacesEpoch, spacesProofs }, key) {
  const proof = spacesProofs?.[key.slice(0, key.indexOf("/", ROOT.length) + 1)];
  return proof ? `${spacesEpoch}:${proof}` : spacesEpoch;
}
