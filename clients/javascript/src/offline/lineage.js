// Which clusters may replace a device's copy. It follows device_lineage.go in internal/sync/feed/follower.
//
// A node that has lost its disk starts as a new cluster of the same name, and the copies are then all that is left of its
// tables. So a device refuses that cluster until an operator has restored a backup there, or has accepted it.

import { KvnodeError } from "../errors.js";
import { ABSENT, BEGIN, FORBIDDEN, FORWARDED, LOCAL } from "./feed-codec.js";

/** @import { Cluster, Section } from "./feed-codec.js" */

/** @typedef {{isProtected: boolean, origin?: bigint}} Held A copy is protected if it has keys that its cluster stored on disk. */

/** Stands for the cluster of a backup that does not name it. */
const UNKNOWN_ORIGIN = 0n;

/**
 * Throws if a frame must not be applied. A node announces all its tables in one frame.
 * @param {Cluster} cluster
 * @param {Cluster} known That of the copies.
 * @param {Map<string, Held>} copies
 * @param {Section[]} sections
 */
export function checkCluster(cluster, known, copies, sections) {
  const ours = sections.filter(({ table }) => copies.has(table));
  const has = (/** @type {number} */ kind) => ours.some((section) => section.kind === kind);
  const isKnown = overlap(cluster.origins, known.origins) || cluster.acceptedAt > known.acceptedAt;
  const hasAllTables = isKnown || cluster.restoredAt > known.restoredAt;
  const protects = known.origins.length > 0 && [...copies.values()].some((copy) => copy.isProtected);
  // An operator may restore the tables one by one, and the device connect in between.
  const isNotRestored = (/** @type {Section} */ { kind, table, announcement }) => {
    const { isProtected, origin = UNKNOWN_ORIGIN } = /** @type {Held} */ (copies.get(table));
    const discardsCopy = kind === BEGIN ? !announcement.access?.restored : [ABSENT, FORBIDDEN, LOCAL, FORWARDED].includes(kind);
    return discardsCopy && isProtected && !cluster.origins.includes(origin);
  };

  if (cluster.name !== known.name) {
    const advice = `check the URL, or start the nodes with --cluster ${known.name}`;
    throw new KvnodeError("other_cluster", `the node is of the cluster ${cluster.name}, and the device's copy of ${known.name}: ${advice}`);
  }
  if (protects && !isKnown && !isRestoredFrom(cluster, known)) refuse("its cluster is new, and was not restored from that of the copy");
  if (protects && !hasAllTables && ours.some(isNotRestored)) refuse("only some of the tables have been restored there");
  if (has(ABSENT) && !has(BEGIN) && !(cluster.isMajority && hasAllTables)) refuse("it has none of the tables");
}

/** @param {string} cause */
function refuse(cause) {
  const advice = "the device keeps its copy, which may be the last: restore a backup there, or run 'kvnode cluster accept'";
  throw new KvnodeError("other_cluster", `the node may have restarted empty, because ${cause}; ${advice}`);
}

/**
 * @param {Cluster} cluster
 * @param {Cluster} known
 */
function isRestoredFrom({ origins, ancestors, restoredAt }, known) {
  if (overlap(ancestors, known.origins)) return true;
  if (overlap(known.ancestors, origins)) return false; // the known cluster replaces this one
  return ancestors.length > 0 ? ancestors.includes(UNKNOWN_ORIGIN) : restoredAt > known.restoredAt;
}

/**
 * @param {bigint[]} a
 * @param {bigint[]} b
 */
function overlap(a, b) {
  return a.some((origin) => b.includes(origin));
}
