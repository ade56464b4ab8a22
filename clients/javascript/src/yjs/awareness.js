// Carries Yjs's awareness in a presence. A participant's state is its latest update of the awareness, in base64.
//
// A participant can name any client ID, and only its author is certain. So an ID belongs to the author who was first
// seen with it. Whoever else names it is shown under a spare ID, and replaces nobody.

import { applyAwarenessUpdate, encodeAwarenessUpdate, removeAwarenessStates } from "y-protocols/awareness";
import { fromBase64, toBase64 } from "../encoding.js";

/** @import { Awareness } from "y-protocols/awareness" */
/** @import { Participant, Presence } from "../offline/editing/presence.js" */

/** @typedef {{client: number, update: string}} State */

/** Yjs draws its client IDs below this. */
const FIRST_SPARE_ID = 2 ** 32;

/** @type {WeakMap<object, Awareness>} The latest awareness of each Y.Doc. */
const latest = new WeakMap();

/**
 * @param {Awareness} awareness
 * @param {Presence<State>} presence
 * @param {(error: Error) => void} onError
 */
export function shareAwareness(awareness, presence, onError) {
  const { clientID: client } = awareness;
  // A Y.Doc gets a second provider. The others would ignore its updates until their clock had passed the first one's.
  const earlier = latest.get(awareness.doc)?.meta.get(client);
  if (earlier) awareness.meta.set(client, { ...earlier, clock: earlier.clock + 1 });
  latest.set(awareness.doc, awareness);
  const announce = () => {
    try {
      const update = toBase64(encodeAwarenessUpdate(awareness, [client]));
      presence.set(awareness.getLocalState() && { client, update });
    } catch (error) {
      onError(/** @type {Error} */ (error));
    }
  };
  awareness.on("update", announce);
  announce();
  /** @type {Map<string, number>} The ID under which each claim is shown. */
  const ids = new Map();
  presence.subscribe((all) => {
    const others = all.filter(({ state }) => Number.isSafeInteger(state.client) && state.client !== client);
    const present = new Set(others.map(claimOf)), gone = [...ids].filter(([claim]) => !present.has(claim));
    removeAwarenessStates(awareness, gone.map(([, id]) => id), presence);
    for (const [claim, id] of gone) {
      ids.delete(claim);
      // After an offline spell, the same updates come again. The awareness would ignore them if it knew their clocks.
      awareness.meta.delete(id);
    }
    for (const other of others) {
      const id = ids.get(claimOf(other)) ?? chooseID(other, others, new Set([client, ...ids.values()]));
      ids.set(claimOf(other), id);
      try {
        applyAwarenessUpdate(awareness, updateAs(id, other.state), presence);
      } catch {
        // Anybody with the right can write anything there.
      }
    }
  });
}

/** @param {Participant<State>} participant */
function claimOf({ authorPrefix = "", state }) {
  return authorPrefix + state.client;
}

/**
 * @param {Participant<State>} participant
 * @param {Participant<State>[]} all
 * @param {Set<number>} used
 */
function chooseID({ authorPrefix, state: { client } }, all, used) {
  // Someone who enters the room cannot tell which of two authors had the ID first, so neither gets it.
  const isContested = all.some((other) => other.state.client === client && other.authorPrefix !== authorPrefix);
  if (!isContested && !used.has(client)) return client;
  let spare = FIRST_SPARE_ID;
  while (used.has(spare)) spare++;
  return spare;
}

/**
 * Returns a state's update for another ID. It throws if the update is not about the state's client alone.
 * @param {number} id
 * @param {State} state
 */
function updateAs(id, { client, update }) {
  const bytes = fromBase64(update), header = headerOf(client);
  if (header.some((byte, i) => bytes[i] !== byte)) throw new TypeError("the update names other clients");
  return Uint8Array.from([...headerOf(id), ...bytes.subarray(header.length)]);
}

/**
 * Returns how an update about one client begins: with the count and the ID, as varints.
 * @param {number} id
 */
function headerOf(id) {
  const bytes = [1];
  let rest = id;
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push(128 + rest % 128);
  return [...bytes, rest];
}
