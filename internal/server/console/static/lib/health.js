// Sums up the cluster's health check in one sentence and one next step. The node decides what is a problem or
// a warning, with the same code as 'kvnode cluster health'.

import { list, sentence } from "./format.js";

/** The part of their share from which a node's data are a reason to warn. */
export const WARNING_PERCENT = 80;

/**
 * Returns how much of their share of memory a node's data take, without those that can be evicted.
 * It is undefined if that is unknown, or if the node has no limit.
 * @param {Status} [status]
 */
export function dataPercent(status) {
  const memory = status?.memory;
  if (!memory?.data_limit) return undefined;
  return Math.floor(100 * (memory.data_bytes - (memory.evictable_bytes ?? 0)) / memory.data_limit);
}

/**
 * Returns what 'kvnode cluster health' shows in its column HEALTH.
 * @param {MemberHealth} member
 */
export function shownHealth({ health, warnings }) {
  return health === "healthy" && warnings ? "warning" : health;
}

/**
 * Reports whether one member is connected to another, or undefined if it has not answered.
 * @param {MemberHealth} from
 * @param {MemberHealth} to
 */
export function sees(from, to) {
  return from.status?.members.some(({ name, connected }) => name === to.name && connected);
}

/**
 * Groups the members that have answered into the sides of a network split.
 * @param {MemberHealth[]} members
 */
export function sidesOf(members) {
  /** @type {MemberHealth[][]} */
  let sides = [];
  for (const member of members.filter(({ status }) => status)) {
    const joined = sides.filter((side) => side.some((other) => sees(member, other) && sees(other, member)));
    sides = [...sides.filter((side) => !joined.includes(side)), [...joined.flat(), member]];
  }
  return sides;
}

/**
 * @param {MemberHealth[]} members
 * @returns {{tone: Tone, title: string, next: string}}
 */
export function summarize(members) {
  const sides = sidesOf(members).map(namesOf);
  const unhealthy = members.filter(({ health }) => health !== "healthy");
  const unavailable = unhealthy.filter(({ health }) => health === "unavailable");
  if (sides.length > 1) {
    return {
      tone: "bad",
      title: `The network is split: ${sides[0]} cannot reach ${sides.slice(1).join(", or ")}.`,
      next: "Restore the network between them. Eventual tables stay writable on each side, and merge afterwards.",
    };
  }
  if (unhealthy.length === 0) return summarizeWarnings(members) ?? { tone: "good", ...summarizeHealthy(members) };
  const worst = unavailable.length > 0 ? unavailable : unhealthy;
  const first = worst.find(({ status }) => !status) ?? worst[0];
  const step = first.problems?.at(-1);
  return {
    tone: unavailable.length > 0 ? "bad" : "warn",
    title: `${worst.length > 1 ? `Nodes ${namesOf(worst)} are` : `Node ${first.name} is`} ${first.health}.`,
    next: first.status
      ? sentence(`node ${first.name}: ${step}`)
      : `Check that ${first.name} is running and reachable. The health check says: ${step}.`,
  };
}

/**
 * @param {MemberHealth[]} members
 * @returns {{tone: Tone, title: string, next: string} | undefined}
 */
function summarizeWarnings(members) {
  const warned = members.filter(({ warnings }) => warnings);
  if (warned.length === 0) return undefined;
  const [{ name, warnings = [] }] = warned;
  return {
    tone: "warn",
    title: `${warned.length > 1 ? `Nodes ${namesOf(warned)} have` : `Node ${name} has`} a warning.`,
    next: sentence(`node ${name}: ${warnings[0]}`),
  };
}

/** @param {MemberHealth[]} members */
function summarizeHealthy(members) {
  const replica = members[0].status?.read_replica;
  if (replica) {
    return { title: `This read replica follows ${replica.core}.`, next: "Open a node's console to check the cluster." };
  }
  if (members.length === 1) {
    return { title: "The only node is healthy.", next: "To survive its loss, start two more with --join." };
  }
  const hasNotes = members.some(({ notes }) => notes);
  return {
    title: `All ${members.length} nodes are healthy.`,
    next: hasNotes ? "Read the notes below before you stop one." : "Nothing to do. Any one of them can be taken down.",
  };
}

/** @param {MemberHealth[]} members */
function namesOf(members) {
  return list(members.map(({ name }) => name));
}
