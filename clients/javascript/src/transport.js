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
    this.#endpoints = withSchemes(addresses.map((address) => address.trim())).map((url) => new Endpoint(url, options));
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
    const call = new Call(method, path, options, this.#authorization, this.#retryTimeout);
    for (;;) {
      const round = this.#endpoints;
      for (const endpoint of round) {
        try {
          return await call.attempt(endpoint);
        } catch (error) {
          if (!(error instanceof KvnodeError)) throw error;
          if (error instanceof UnavailableError || isAmbiguous(error)) this.skip(endpoint);
          await call.failUnlessRepeatable(error);
          if (endpoint === round.at(-1)) await call.backOff(error);
        }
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
  #retryTimeout;
  #deadline = Infinity;
  #rounds = 0;
  #isBodySpent = false;
  /** @type {boolean | undefined} */
  #isIdempotent;
  /** @type {KvnodeError | undefined} The error of an attempt that may have been applied. */
  #ambiguous;

  /**
   * @param {string} method
   * @param {string} path
   * @param {RequestOptions} options
   * @param {string | undefined} authorization
   * @param {number} retryTimeout
   */
  constructor(method, path, options, authorization, retryTimeout) {
    if (!path.startsWith("/")) throw new TypeError("a path starts with a slash");
    const headers = new Headers(definedEntries(options.headers ?? {}));
    if (authorization && !headers.has("Authorization")) headers.set("Authorization", authorization);
    if (options.json !== undefined) headers.set("Content-Type", "application/json");
    const body = options.json === undefined ? options.body : stringifyJSON(options.json);
    this.#target = path + queryString(options.query);
    this.#init = { method, headers, body: /** @type {BodyInit | undefined} */ (body) };
    this.#options = options;
    this.#retryTimeout = retryTimeout;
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
  async failUnlessRepeatable(error) {
    this.#deadline = Math.min(this.#deadline, performance.now() + this.#retryTimeout);
    const isTemporary = error instanceof UnavailableError || error.code === "outcome_unknown";
    if (!isTemporary || this.#isBodySpent) throw this.#outcome(error);
    if (!this.#ambiguous) return;
    this.#isIdempotent ??= await this.#options.isIdempotent?.();
    if (!this.#isIdempotent) throw this.#outcome(error);
  }

  /**
   * Waits after all addresses have failed, or throws if no time is left.
   * @param {KvnodeError} last
   */
  async backOff(last) {
    const delay = 1000 * Number(last.headers.get("Retry-After")) || backoff(++this.#rounds);
    if (performance.now() + delay >= this.#deadline) throw this.#outcome(last);
    await sleep(delay, this.#options.signal);
  }

  /**
   * Returns the error for all attempts together.
   * @param {KvnodeError} last
   */
  #outcome(last) {
    return this.#ambiguous && !DEFINITIVE_CODES.includes(last.code) ? outcomeUnknown(this.#ambiguous) : last;
  }
}

/**
 * Takes host:port for HTTPS if another address uses it, so that a failover does not expose the login.
 * @param {string[]} addresses
 */
function withSchemes(addresses) {
  const scheme = addresses.some((address) => /^https:\/\//i.test(address)) ? "https" : "http";
  return addresses.map((address) => address.includes("://") ? address : `${scheme}://${address}`);
}

/** @param {ClientOptions} options */
function authorization({ token, user, password }) {
  if (token && (user || password) || password && !user) throw new TypeError("give a token, or a user and a password");
  // The error of Headers would quote the token.
  if (token && !/^[!-~]+$/.test(token.trim())) throw new TypeError("an access token is one word of ASCII characters");
  if (token) return `Bearer ${token.trim()}`;
  return user ? `Basic ${toBase64(`${user}:${password ?? ""}`)}` : undefined;
}
