// The spaces and members that the cluster has lost. recover.go in package spaces in Go explains the rules.
//
// When the members have gone back, each space of the stored list gets an entry of lost.js, with no table, and with the
// space's prefix as its key. The record "owned" has the members that an owner would then name.

import { toBytes, toText } from "../encoding.js";
import { nodeError } from "../errors.js";
import { postJSON } from "./lost.js";
import { asKvnodeError } from "./remote.js";
import { epochOf } from "./space-copy.js";
import { readSpaces } from "./space-list.js";

/** @import { Step } from "./database.js" */
/** @import { Answer, Aside, Device, Members } from "./lost.js" */

/** @typedef {{changedAt: number, members: Record<string, string>}} Owned The members' roles by user. */

/** The members of so many spaces are kept. Those that have changed last are the most likely to be lost. */
const MAX_OWNED = 32;

/** @type {(step: Step) => Promise<Record<string, Owned>>} */
export async function readOwned(step) {
  return await step.records.get("owned") ?? {};
}

/**
 * Returns the next record "owned". It lacks the members that cannot be fetched, since one may have been removed.
 * @param {Device} device
 * @param {Record<string, number>} changed The times of a list of spaces.
 */
export async function fetchOwned({ database, remote, signal }, changed = {}) {
  const latest = latestOf(changed);
  const stored = latest.length > 0 ? await database.transact("read", readOwned) : {};
  const results = await Promise.allSettled(latest.map(async ([id, changedAt]) => {
    if (stored[id]?.changedAt === changedAt) return [id, stored[id]];
    /** @type {{members: {user: string, role: string}[]}} */
    const { members } = JSON.parse(toText(await remote.call(`/v1/spaces/${id}/members`, { series: "spaces" }, signal)));
    return [id, { changedAt, members: Object.fromEntries(members.map(({ user, role }) => [user, role])) }];
  }));
  signal?.throwIfAborted();
  return Object.fromEntries(results.flatMap((result) => result.status === "fulfilled" ? [result.value] : []));
}

/**
 * Stores the result of fetchOwned, and keeps the stored members that are still current. After a removal, the tab and
 * its feed both fetch them. If a restore fails the second request, the owner needs the first result to readmit anybody.
 * @param {Step} step
 * @param {Record<string, Owned>} fetched
 * @param {Record<string, number>} changed
 */
export async function storeOwned(step, fetched, changed = {}) {
  const stored = await readOwned(step);
  const current = latestOf(changed).filter(([id, changedAt]) => stored[id]?.changedAt === changedAt);
  step.records.put("owned", { ...Object.fromEntries(current.map(([id]) => [id, stored[id]])), ...fetched });
}

/** @param {Record<string, number>} changed */
function latestOf(changed) {
  return Object.entries(changed).sort((a, b) => b[1] - a[1]).slice(0, MAX_OWNED);
}

/** @type {(step: Step, former?: Members) => Promise<Aside[]>} */
export async function spaceEntries(step, former = {}) {
  const owned = await readOwned(step), joined = (await readSpaces(step)).filter(({ role }) => role);
  return joined.map(({ id, name, prefix, role }) => {
    const { changedAt = 0, members } = owned[id] ?? {};
    return {
      table: "", key: prefix, tableID: 0n, hash: BigInt(changedAt), context: "", epoch: epochOf(former, prefix),
      editedAt: changedAt || step.now.wall, seenAt: 0,
      value: toBytes(JSON.stringify({ id, name, role, members })), space: { changedAt },
    };
  });
}

/** @type {(device: Device, entry: Aside, recover: boolean) => Promise<Answer>} */
function postSpace(device, { value, space, epoch }, recover) {
  const { id, name, members } = JSON.parse(toText(value)), proof = epoch?.split(":")[1];
  const known = { name, member_name: device.memberName, members, changed_at_ms: space?.changedAt, proof };
  return postJSON(device, `/v1/spaces/${id}/lost`, { ...known, recover });
}

/** @type {(device: Device, entry: Aside) => Promise<string>} */
export async function recoverSpace(device, entry) {
  try {
    return (await postSpace(device, entry, true)).verdict;
  } catch (cause) {
    const { code, message } = asKvnodeError(cause);
    throw code === "no_space" ? nodeError({ code: "forbidden", message }) : cause; // as for the space's documents
  }
}

/** @type {(device: Device, entry: Aside) => Promise<Answer>} */
export async function askAboutSpace(device, entry) {
  try {
    return await postSpace(device, entry, false);
  } catch (cause) {
    const { status, code } = asKvnodeError(cause);
    if (status === 403 || status === 404 || code === "unsupported") return { verdict: "replaced" };
    const needsRetry = !status || [401, 429].includes(status);
    if (needsRetry) throw cause;
    // The other entries must not wait for a majority. After any other refusal, `recover` says what is wrong.
    return { verdict: status >= 500 ? "undecided" : "lost" };
  }
}
