// Failover and retries.
//
// A request goes to the address that worked last. A write sent to a frozen node cannot be taken back,
// so a node that has not responded recently must pass a health check first.
//
// A request is repeated at the next address if it certainly changed nothing, or if it is idempotent.
// Once an attempt may have been applied, only a definitive response settles the outcome: "no_quorum"
// from a second node says nothing about what the first one did.

import { definedEntries, queryString, stringifyJSON, toBase64 } from "./encoding.js";
import { Endpoint, failedToConnect } from "./endpoint.js";
import { isAmbiguous, KvnodeError, outcomeUnknown, UnavailableError } from "./errors.js";
import { abortable, backoff, sleep } from "./wait.js";

/** @import { ClientOptions, RequestOptions } from "./types.js" */

const DEFINITIVE_CODES = ["conflict", "duplicate", "not_found", "not_number", "refused", "trapped"];

/** Transport sends each request to one of a client's addresses. */
export class Transport {
  #endpoints;
  #authorization;
  #retryTimeout;

  /**
   * @param {string[]} addresses
   * @param {ClientOptions} options
   */
  constructor(addresses, options) {
    if (addresses.length === 0) throw new TypeError("a client needs an address");
    this.#endpoints = addresses.map((address) => new Endpoint(address.trim(), options));
    this.#authorization = authorization(options);
    this.#retryTimeout = options.retryTimeout ?? 10_000;
  }

  get current() {
    return this.#endpoints[0];
  }

  /**
   * Moves on to the next address, unless another request has done so already.
   * @param {Endpoint} endpoint
   */
  skip(endpoint) {
    endpoint.markFailed();
    if (endpoint === this.current) this.#endpoints = [...this.#endpoints.slice(1), endpoint];
  }

  /**
   * @param {string} method
   * @param {string} path
   * @param {RequestOptions} options
   */
  async request(method, path, options) {
    const call = new Call(method, path, options, this.#authorization);
    let deadline;
    for (let attempt = 1; ; attempt++) {
      const endpoint = this.current;
      try {
        return await call.attempt(endpoint);
      } catch (error) {
        if (!(error instanceof KvnodeError)) throw error;
        if (error instanceof UnavailableError || isAmbiguous(error)) this.skip(endpoint);
        deadline ??= performance.now() + this.#retryTimeout;
        if (!await call.mayRepeat(error)) throw call.outcome(error);
        if (attempt % this.#endpoints.length !== 0) continue;
        const delay = 1000 * Number(error.headers.get("Retry-After")) || backoff(attempt);
        if (performance.now() + delay >= deadline) throw call.outcome(error);
        await sleep(delay, options.signal);
      }
    }
  }
}

/** Call is one request, and what is known about its attempts. */
class Call {
  #target;
  #init;
  #options;
  #isWrite;
  #isBodySpent = false;
  /** @type {boolean | undefined} */
  #isIdempotent;
  /** @type {KvnodeError | undefined} The error of an attempt that may have been applied. */
  #ambiguous;

  /**
   * @param {string} method
   * @param {string} path
   * @param {RequestOptions} options
   * @param {string} [authorization]
   */
  constructor(method, path, options, authorization) {
    if (!path.startsWith("/")) throw new TypeError("a path starts with a slash");
    const headers = new Headers(definedEntries({ authorization, ...options.headers }));
    if (options.json !== undefined) headers.set("Content-Type", "application/json");
    const body = options.json === undefined ? options.body : stringifyJSON(options.json);
    this.#target = path + queryString(options.query);
    this.#init = { method, headers, body: /** @type {BodyInit | undefined} */ (body) };
    this.#options = options;
    this.#isWrite = !(options.readOnly ?? ["GET", "HEAD"].includes(method));
  }

  /** @param {Endpoint} endpoint */
  async attempt(endpoint) {
    const { signal, stream } = this.#options;
    const isUpload = this.#init.body instanceof ReadableStream;
    signal?.throwIfAborted();
    if (isUpload || this.#isWrite && !endpoint.isLive) await abortable(endpoint.probe(), signal);
    this.#isBodySpent = isUpload;
    try {
      const reply = await endpoint.send(this.#target, this.#init, signal);
      if (!stream) await reply.bytes();
      return reply;
    } catch (error) {
      const mayHaveWritten = this.#isWrite && !failedToConnect(error);
      if (mayHaveWritten && error instanceof KvnodeError && isAmbiguous(error)) this.#ambiguous = error;
      throw error;
    }
  }

  /** @param {KvnodeError} error */
  async mayRepeat(error) {
    if (this.#isBodySpent || !(error instanceof UnavailableError || error.code === "outcome_unknown")) return false;
    return !this.#ambiguous || (this.#isIdempotent ??= await this.#options.isIdempotent?.());
  }

  /**
   * Returns the error for all attempts together.
   * @param {KvnodeError} last
   */
  outcome(last) {
    return this.#ambiguous && !DEFINITIVE_CODES.includes(last.code) ? outcomeUnknown(this.#ambiguous) : last;
  }
}

/** @param {ClientOptions} options */
function authorization({ token, user, password }) {
  if (token && (user || password) || password && !user) throw new TypeError("give a token, or a user and a password");
  if (token) return `Bearer ${token}`;
  return user ? `Basic ${toBase64(`${user}:${password ?? ""}`)}` : undefined;
}
