// Opens a feed, also behind a proxy that passes on only complete responses, or a load balancer with a frozen node.
//
// If no byte arrives, the request is sent again, and then once more for a feed that is polled. The earlier attempts
// continue, because the link may merely be slow. The first to get an answer is used.

import { onAbort, sleep } from "../wait.js";
import { asKvnodeError } from "./remote.js";
import { now, pauseAfter } from "./tasks.js";

/** @import { Remote } from "./remote.js" */

const HEADERS = {
  "Replica-Ancestors": "true", "Replica-Fetches": "true", "Replica-Patches": "true", "Replica-Pauses": "true",
  "Replica-Reports": "true", "Replica-Differences": "true",
};
const ATTEMPT_DELAY_MS = 2000;
/**
 * The error of a repetition counts only this long after the first attempt, so that a quick 502 does not cancel a slow
 * answer. The wait has to end, because the first attempt may never do so.
 */
const GRACE_MS = 10_000;

/**
 * Yields the bytes of a feed.
 * @param {Remote} remote
 * @param {{body: Uint8Array, login: {token?: string}}} request
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<Uint8Array, void>}
 */
export async function* openFeed(remote, { body, login }, signal) {
  const attempts = [false, false, true].map((isPolled) => ({ isPolled, controller: new AbortController() }));
  onAbort(signal, (reason) => attempts.forEach(({ controller }) => controller.abort(reason)));
  const graceEnd = now().elapsed + GRACE_MS;
  const { chunks, first, winner } = await Promise.race(attempts.map(async ({ isPolled, controller }, i) => {
    if (i > 0) await sleep(i * ATTEMPT_DELAY_MS, controller.signal);
    const chunks = readFeed(remote, { body, login, isPolled }, controller.signal);
    try {
      return { chunks, first: await chunks.next(), winner: controller };
    } catch (error) {
      if (i > 0) await sleep(Math.max(graceEnd - now().elapsed, 0), controller.signal);
      throw error;
    }
  }));
  for (const { controller } of attempts) {
    if (controller !== winner) controller.abort();
  }
  if (first.value) yield first.value;
  yield* chunks;
}

/**
 * @param {Remote} remote
 * @param {{body: Uint8Array, login: {token?: string}, isPolled: boolean}} attempt
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<Uint8Array, void>}
 */
async function* readFeed(remote, { body, login, isPolled }, signal) {
  let pollID = ""; // it stays empty for an endless response
  const onHeaders = (/** @type {Headers} */ headers) => { pollID = headers.get("Replica-Poll-Id") ?? ""; };
  /** @type {Record<string, string>} */
  const headers = { ...HEADERS };
  if (isPolled) headers["Replica-Polls"] = "true";
  if (remote.omitsSiblingValues) headers["Replica-Hashes"] = "true";
  let response = remote.stream("/v1/feed", { body, login, headers, onHeaders, isEndless: true }, signal);
  for (let offset = 0; ;) {
    for await (const chunk of response) {
      offset += chunk.length;
      yield chunk;
    }
    if (!pollID) return;
    const poll = { method: "POST", login, headers: { "Replica-Offset": String(offset) }, isEndless: true };
    response = repeatWhileThrottled(() => remote.stream(`/v1/feed/${pollID}/poll`, poll, signal), signal);
  }
}

/**
 * A poll that a rate limit refuses, as after a large push, has taken no bytes. So the feed continues at its offset.
 * @param {() => AsyncGenerator<Uint8Array, void>} poll
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<Uint8Array, void>}
 */
async function* repeatWhileThrottled(poll, signal) {
  for (let failures = 0; ; failures++) {
    try {
      return yield* poll();
    } catch (error) {
      if (asKvnodeError(error).status !== 429) throw error;
      await sleep(pauseAfter(failures, error), signal);
    }
  }
}
