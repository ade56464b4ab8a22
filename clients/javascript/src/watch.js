import { toBytes } from "./encoding.js";
import { entryOfRead } from "./entry.js";
import { KvnodeError, nodeError, UnavailableError } from "./errors.js";
import { makeOpaque } from "./opaque.js";
import { readRequest } from "./options.js";
import { PatchError } from "./patch.js";
import { onAbort, sleep } from "./wait.js";

/** @import { WatchedValues } from "./remembered.js" */
/** @import { Transport } from "./transport.js" */
/** @import { Change, Data, WatchOptions } from "./types.js" */

const RESUMABLE_CODES = ["compacted", "too_many_requests"];
const RESUME_DELAY_MS = 200;
/** The delay doubles up to this while the login is refused. */
const MAX_LOGIN_DELAY_MS = 5000;
/** Four default heartbeats. A connection can be lost although its node answers health checks. */
const MAX_SILENCE_MS = 60_000;

/**
 * Watch is a subscription to changes, for use with `for await`. When it is interrupted, it resumes
 * from its last token at any address, for as long as that takes. If the client has a function for its access token,
 * that includes waiting for one that is accepted. Leaving the loop closes it.
 */
export class Watch {
  #controller = new AbortController();
  #transport;
  #path;
  #options;
  #onRetry;
  #signal;
  #unlink;
  #since;
  #values;
  #lines;
  /** How often the login has been refused since a node last accepted it. */
  #numRefusals = 0;

  /**
   * Use Table.watch instead.
   * @param {Transport} transport
   * @param {string} path
   * @param {WatchOptions} options
   * @param {WatchedValues} values
   */
  static async open(transport, path, options, values) {
    const watch = new Watch(transport, path, options, values);
    try {
      await watch.#lines.next();
    } catch (error) {
      watch.close();
      throw error;
    }
    if (watch.#since === "now") watch.#since = "start"; // leaves no gap if no token arrives
    return watch;
  }

  /**
   * @private
   * @param {Transport} transport
   * @param {string} path
   * @param {WatchOptions} options
   * @param {WatchedValues} values
   */
  constructor(transport, path, { since, onRetry, signal, ...options }, values) {
    this.#transport = transport;
    this.#path = path;
    this.#options = { ...options, signal: this.#controller.signal };
    this.#onRetry = onRetry;
    this.#signal = signal;
    this.#unlink = onAbort(signal, (reason) => this.#controller.abort(reason));
    this.#since = since || "now";
    this.#values = values;
    this.#lines = this.#subscribe();
  }

  /** Ends the iteration without an error. */
  close() {
    this.#unlink();
    this.#controller.abort();
  }

  /** @returns {AsyncGenerator<Change, void>} */
  async *[Symbol.asyncIterator]() {
    try {
      for (;;) yield* this.#follow();
    } catch (error) {
      if (!this.#controller.signal.aborted || this.#signal?.aborted) throw error;
    } finally {
      this.close();
    }
  }

  /** Yields the changes of one subscription, and prepares the next. */
  async *#follow() {
    let delay = RESUME_DELAY_MS;
    try {
      for await (const line of this.#lines) {
        this.#controller.signal.throwIfAborted();
        this.#numRefusals = 0;
        this.#since = line.token ?? this.#since;
        if (line.type !== "ready" && line.type !== "heartbeat") yield decodeChange(line, this.#since);
      }
    } catch (error) {
      if (!(error instanceof KvnodeError)) throw error;
      const isRefused = error.code === "unauthenticated" && this.#transport.login.isRenewable;
      const needsToken = isRefused || error.details.lacksToken;
      if (!needsToken && !isResumable(error)) throw error;
      if (needsToken) delay = Math.min(delay * 2 ** this.#numRefusals++, MAX_LOGIN_DELAY_MS);
      this.#onRetry?.(error);
    }
    await sleep(delay, this.#controller.signal);
    this.#lines = this.#subscribe();
  }

  /** Yields the lines of one response, of which the first is "ready". */
  async *#subscribe() {
    const request = { ...readRequest({ ...this.#options, since: this.#since }), stream: true };
    request.headers = { ...request.headers, ...await this.#values.begin() };
    const reply = await this.#transport.request("GET", this.#path, request);
    const endpoint = this.#transport.current;
    try {
      for (const lines = reply.lines(); ;) {
        const timer = setTimeout(() => reply.close(), MAX_SILENCE_MS);
        const { done, value } = await lines.next().finally(() => clearTimeout(timer));
        if (done) throw new UnavailableError("unreachable", `the watch at ${endpoint.address} was interrupted`);
        if (value.error) throw nodeError(value.error);
        if (value.entry) await this.#values.expand(value.entry);
        yield value;
      }
    } catch (error) {
      if (error instanceof PatchError) throw new UnavailableError("unreachable", "the watch was interrupted by a patch that does not fit");
      if (error instanceof UnavailableError) this.#transport.skip(endpoint);
      throw error;
    } finally {
      reply.close();
    }
  }

  static {
    makeOpaque(this);
  }
}

/**
 * Returns the glob for the keys that start with a prefix.
 * @param {Data} prefix
 */
export function prefixGlob(prefix) {
  const special = toBytes("\\*?["), [backslash, star] = special;
  return Uint8Array.from([...toBytes(prefix)].flatMap((byte) => special.includes(byte) ? [backslash, byte] : byte).concat(star));
}

/** @param {KvnodeError} error */
function isResumable(error) {
  return RESUMABLE_CODES.includes(error.code) || error instanceof UnavailableError;
}

/**
 * @param {Record<string, any>} line
 * @param {string} token
 * @returns {Change}
 */
function decodeChange(line, token) {
  const entry = line.entry && entryOfRead({ ...line.entry, absent: line.type === "delete" });
  const previous = line.previous && entryOfRead({ ...line.previous, key: entry.key });
  return { type: line.type, token, entry, previous };
}
