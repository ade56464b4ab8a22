// Waits that an AbortSignal can end.

/**
 * All waits on a signal share one event listener, because Node.js warns of a leak if it has more than ten.
 * @type {WeakMap<AbortSignal, Set<(reason: unknown) => void>>}
 */
const listenersOf = new WeakMap();

/**
 * Returns a random delay in milliseconds, whose bound doubles with each attempt up to a second.
 * @param {number} attempt
 */
export function backoff(attempt) {
  return Math.random() * Math.min(10 * 2 ** attempt, 1000);
}

/**
 * @param {number} ms
 * @param {AbortSignal} [signal]
 */
export async function sleep(ms, signal) {
  let timer;
  try {
    await abortable(new Promise((resolve) => { timer = setTimeout(resolve, ms); }), signal);
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Waits for a promise, but only until the signal aborts.
 * @template T
 * @param {Promise<T>} promise
 * @param {AbortSignal} [signal]
 * @returns {Promise<T>}
 */
export function abortable(promise, signal) {
  return new Promise((resolve, reject) => {
    promise.then(resolve, reject).finally(onAbort(signal, reject));
  });
}

/**
 * Calls the listener once the signal has aborted. Returns a function that removes the listener.
 * @param {AbortSignal | undefined} signal
 * @param {(reason: unknown) => void} listener
 */
export function onAbort(signal, listener) {
  if (signal?.aborted) listener(signal.reason);
  if (!signal || signal.aborted) return () => {};
  const listeners = listenersOf.get(signal) ?? new Set();
  listenersOf.set(signal, listeners);
  if (listeners.size === 0) signal.addEventListener("abort", notifyAll);
  listeners.add(listener);
  return () => {
    listeners.delete(listener);
    if (listeners.size === 0) signal.removeEventListener("abort", notifyAll);
  };
}

/** @this {AbortSignal} */
function notifyAll() {
  for (const listener of listenersOf.get(this) ?? []) listener(this.reason);
}
