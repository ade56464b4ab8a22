// Failover and retries.
//
// A request goes to the address that worked last. A write sent to a frozen node cannot be taken back,
// so a node that has not responded recently must pass a health check first.
//
// A request is repeated at the next address if it certainly changed nothing, or if it is idempotent.
// Once an attempt may have been applied, only a definitive response settles the outcome: "no_quorum"
// from a second node says nothing about what the first one did.
//
// Each attempt takes one of maxInFlight slots, and chooses its address only then. A health check that fails while
// a request waits for a slot counts for that request too, so a long queue fails as fast as a short one. No slot is
// held between attempts, or by a stream, so a request never waits for one that its caller has yet to finish.
//
// Each attempt asks for the current access token. If a node refuses it, nothing was written, and the attempt is made
// once more, provided that the token has changed meanwhile. All attempts at a write are by the same end user.
//
// The writes of Table.modify and Table.save have rules of their own; see EditCall and SaveCall.

import { concat, definedEntries, queryString, stringifyJSON, toBytes } from "./encoding.js";
import { Endpoint, failedToConnect } from "./endpoint.js";
import {
  CommittedError, isAmbiguous, KvnodeError, outcomeUnknown, StaleContextError, UnavailableError, unconfirmedSave,
} from "./errors.js";
import { Limiter } from "./limiter.js";
import { Login, requireSameUser } from "./login.js";
import { makePatch } from "./patch.js";
import { RecentSaves } from "./recent-saves.js";
import { Remembered } from "./remembered.js";
import { abortable, backoff, sleep } from "./wait.js";

/** @import { SaveKey } from "./idempotency.js" */
/** @import { ClientOptions, Data, RequestOptions } from "./types.js" */

const DEFINITIVE_CODES = ["conflict", "duplicate", "not_found", "not_number", "refused", "trapped"];
const MAX_UNCONFIRMED_SAVES = 1000;

/** Transport sends each request to one of a client's addresses. */
export class Transport {
  #endpoints;
  #retryTimeout;
  #limiter;
  /** @type {Map<string, string | undefined>} The authors of the latest unconfirmed saves, by idempotency key. */
  #authors = new Map();
  remembered = new Remembered();
  /** @type {RecentSaves<import("./save.js").SaveNote>} */
  saves = new RecentSaves();

  /**
   * @param {string[]} addresses
   * @param {ClientOptions} options
   */
  constructor(addresses, options) {
    if (addresses.length === 0) throw new TypeError("a client needs an address");
    this.#endpoints = withSchemes(addresses.map((address) => address.trim())).map((url) => new Endpoint(url, options));
    this.login = new Login(options);
    this.#retryTimeout = options.retryTimeout ?? 10_000;
    const slots = options.maxInFlight ?? 64;
    if (!(slots >= 1 && Math.floor(slots) === slots)) throw new TypeError("maxInFlight must be a positive integer, or Infinity");
    this.#limiter = new Limiter(slots);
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
    return this.#run(new Call(method, path, options, this.login, this.#retryTimeout));
  }

  /**
   * Sends a request without waiting for a slot, and tries each address only once.
   * @param {string} method
   * @param {string} path
   * @param {RequestOptions} options
   */
  async sendNow(method, path, options) {
    return this.#run(new Call(method, path, { ...options, unqueued: true }, this.login, 0));
  }

  /**
   * Sends a put or delete with a context and an idempotency key.
   * @param {string} method
   * @param {string} path
   * @param {RequestOptions} options
   * @param {Uint8Array | null} base The value that was read, if any.
   */
  async sendEdit(method, path, options, base) {
    const call = new EditCall(base, method, path, options, this.login, this.#retryTimeout);
    await call.preparePatch();
    return this.#run(call);
  }

  /**
   * Sends the put of a save.
   * @param {string} path
   * @param {RequestOptions} options
   * @param {Uint8Array | null} base The value that was read, if any.
   * @param {SaveKey} key The idempotency key in the request.
   */
  async sendSave(path, options, base, key) {
    const call = new SaveCall(key, base, "PUT", path, options, this.login, this.#retryTimeout);
    call.author = this.#authors.get(key.text);
    await call.preparePatch();
    try {
      return await this.#run(call);
    } catch (error) {
      // A key that the caller has chosen is not remembered, because another user may choose the same.
      if (call.isInDoubt && key.isNew) this.#authors.set(key.text, call.author);
      const [oldest] = this.#authors.keys();
      if (this.#authors.size > MAX_UNCONFIRMED_SAVES) this.#authors.delete(oldest);
      throw call.isAbortedWith(error) && call.isInDoubt ? unconfirmedSave(key.text, error) : error;
    }
  }

  /** @param {Call} call */
  async #run(call) {
    /** @type {Set<Endpoint>} */
    const tried = new Set();
    for (;;) {
      try {
        return await this.#attempt(call, tried);
      } catch (error) {
        if (!(error instanceof KvnodeError) || call.isAbortedWith(error)) throw error;
        await call.failUnlessRepeatable(error);
        if (tried.size < this.#endpoints.length) continue;
        await call.backOff(error);
        tried.clear();
      }
    }
  }

  /**
   * Makes one attempt at the first address that is not in `tried`, and adds it.
   * @param {Call} call
   * @param {Set<Endpoint>} tried
   */
  async #attempt(call, tried) {
    const queued = performance.now();
    if (call.needsSlot) await this.#limiter.acquire(call.signal);
    call.extendDeadline(performance.now() - queued);
    const endpoint = this.#endpoints.find((endpoint) => !tried.has(endpoint)) ?? this.current;
    tried.add(endpoint);
    try {
      endpoint.throwIfFailedSince(queued);
      return await call.attempt(endpoint);
    } catch (error) {
      if (error instanceof KvnodeError && call.blamesNode(error)) this.skip(endpoint);
      throw error;
    } finally {
      if (call.needsSlot) this.#limiter.release();
    }
  }
}

/** Call is one request, and what is known about its attempts. */
class Call {
  #target;
  #options;
  /** @type {Login | undefined} Absent if the caller has given the header itself. */
  #login;
  #isWrite;
  #retryTimeout;
  #deadline = Infinity;
  #rounds = 0;
  #isBodySpent = false;
  /** Every node so far has refused the origin of this page, so waiting does not help. */
  #hasMetOnlyOriginRefusals = true;
  /** @type {boolean | undefined} */
  #isIdempotent;
  /** @type {KvnodeError | undefined} The error of an attempt that may have been applied. */
  ambiguous;
  /** @type {string | undefined} The Authorization header of the first attempt. */
  author;

  /**
   * @param {string} method
   * @param {string} path
   * @param {RequestOptions} options
   * @param {Login} login
   * @param {number} retryTimeout
   */
  constructor(method, path, options, login, retryTimeout) {
    if (!path.startsWith("/")) throw new TypeError("a path starts with a slash");
    const headers = new Headers(definedEntries(options.headers ?? {}));
    if (!headers.has("Authorization")) this.#login = login;
    if (options.json !== undefined) headers.set("Content-Type", "application/json");
    const body = options.json === undefined ? options.body : stringifyJSON(options.json);
    this.#target = path + queryString(options.query);
    this.init = { method, headers, body: /** @type {BodyInit | undefined} */ (body) };
    this.#options = options;
    this.#retryTimeout = retryTimeout;
    this.#isWrite = !(options.readOnly ?? ["GET", "HEAD"].includes(method));
    this.signal = options.signal;
    this.needsSlot = !(options.unqueued || options.stream || body instanceof ReadableStream);
  }

  /** @param {number} ms */
  extendDeadline(ms) {
    this.#deadline += ms;
  }

  /**
   * The reason of an abort can be a KvnodeError too, as that of a lock's signal is.
   * @param {unknown} error
   */
  isAbortedWith(error) {
    return this.signal?.aborted === true && error === this.signal.reason;
  }

  /** @param {Endpoint} endpoint */
  async attempt(endpoint) {
    await this.#updateLogin();
    try {
      return await this.#sendAndReceive(endpoint);
    } catch (error) {
      const mayRenew = error instanceof KvnodeError && error.code === "unauthenticated" && !this.#isBodySpent;
      if (!mayRenew || !await this.#updateLogin()) throw error;
    }
    return this.#sendAndReceive(endpoint);
  }

  /** Sets the Authorization header, and reports whether it has changed. */
  async #updateLogin() {
    const header = await this.#login?.header(this.signal);
    if (!header || header === this.init.headers.get("Authorization")) return false;
    this.author ??= header;
    if (this.#isWrite) requireSameUser(this.author, header);
    this.init.headers.set("Authorization", header);
    return true;
  }

  /** @param {Endpoint} endpoint */
  async #sendAndReceive(endpoint) {
    const { signal, stream } = this.#options;
    const isUpload = this.init.body instanceof ReadableStream;
    signal?.throwIfAborted();
    if (isUpload || this.#isWrite && !endpoint.isLive) await abortable(endpoint.probe(), signal);
    this.#isBodySpent = isUpload;
    try {
      const reply = await this.send(endpoint);
      if (!stream) await reply.bytes();
      return reply;
    } catch (error) {
      const mayHaveWritten = this.#isWrite && !failedToConnect(error);
      if (mayHaveWritten && error instanceof KvnodeError && isAmbiguous(error)) this.ambiguous = error;
      throw error;
    }
  }

  /**
   * Reports whether later requests should prefer another address.
   * @param {KvnodeError} error
   */
  blamesNode(error) {
    if (error.details.lacksToken) return false;
    return error instanceof UnavailableError || isAmbiguous(error) || error.code === "cross_origin";
  }

  /** @param {KvnodeError} error */
  async failUnlessRepeatable(error) {
    this.#deadline = Math.min(this.#deadline, performance.now() + this.#retryTimeout);
    if (error.code !== "cross_origin") this.#hasMetOnlyOriginRefusals = false;
    if (!await this.isRepeatable(error)) throw await this.outcome(error);
  }

  /**
   * Waits after all addresses have failed, or throws if no time is left.
   * @param {KvnodeError} last
   */
  async backOff(last) {
    const delay = 1000 * Number(last.headers.get("Retry-After")) || backoff(++this.#rounds);
    if (this.#hasMetOnlyOriginRefusals || performance.now() + delay >= this.#deadline) throw await this.outcome(last);
    await sleep(delay, this.#options.signal);
  }

  /**
   * @param {Endpoint} endpoint
   * @param {Uint8Array | null} [patch] Is sent instead of the body of a put, whose target has a query.
   */
  send(endpoint, patch) {
    if (!patch) return endpoint.send(this.#target, this.init, this.#options.signal);
    return endpoint.send(`${this.#target}&patch=true`, { ...this.init, body: /** @type {BodyInit} */ (patch) }, this.#options.signal);
  }

  /** @param {KvnodeError} error */
  async isRepeatable(error) {
    const isTemporary = error instanceof UnavailableError || ["outcome_unknown", "cross_origin"].includes(error.code);
    if (!isTemporary || this.#isBodySpent || error.details.lacksToken) return false;
    return !this.ambiguous || this.#askIsIdempotent();
  }

  async #askIsIdempotent() {
    this.#isIdempotent ??= await this.#options.isIdempotent?.();
    return Boolean(this.#isIdempotent);
  }

  /**
   * Returns the error for all attempts together.
   * @param {KvnodeError} last
   */
  async outcome(last) {
    if (last.code === "not_acknowledged" && await this.#askIsIdempotent()) { // so the table is strong
      return new CommittedError(last.code, last.message, last);
    }
    return this.ambiguous && !DEFINITIVE_CODES.includes(last.code) ? outcomeUnknown(this.ambiguous) : last;
  }
}

/**
 * EditCall is a write that must count exactly once.
 *
 * A large value is sent as a patch against the base. A node that refuses that has written nothing, and gets the whole.
 *
 * After "stale_context" it is sent again with its base. After an attempt that may have been applied, it is
 * repeated with Kvnode-Retry, which a node refuses unless it can tell whether it has that attempt. No refusal
 * then shows that nothing was written, so none is passed on: the caller would read again, and edit twice.
 */
class EditCall extends Call {
  #base;
  /** @type {Uint8Array | null} */
  #patch = null;
  /** @type {StaleContextError | undefined} The error after which the base was added. */
  #stale;
  /** @type {number[] | undefined} */
  #firstSent;

  /**
   * @param {Uint8Array | null} base
   * @param {ConstructorParameters<typeof Call>} call
   */
  constructor(base, ...call) {
    super(...call);
    this.#base = base;
  }

  async preparePatch() {
    const { body } = this.init;
    if (this.#base && body instanceof Uint8Array) this.#patch = await makePatch(this.#base, body);
  }

  /** @param {Endpoint} endpoint */
  async attempt(endpoint) {
    try {
      return await super.attempt(endpoint);
    } catch (error) {
      if (!(error instanceof StaleContextError) || this.#stale || !this.#base) throw error;
      this.#stale = error;
      this.#patch = null;
      this.init.headers.set("Kvnode-Base-Length", String(this.#base.length));
      const value = toBytes(/** @type {Data | undefined} */ (this.init.body) ?? "");
      this.init.body = /** @type {BodyInit} */ (concat([this.#base, value]));
    }
    return super.attempt(endpoint);
  }

  /** @param {Endpoint} endpoint */
  async send(endpoint) {
    this.markAttempt();
    try {
      return await super.send(endpoint, this.#patch);
    } catch (error) {
      const lacksSource = error instanceof KvnodeError && error.code === "bad_patch";
      if (!this.#patch || !lacksSource) throw error;
    }
    this.#patch = null;
    this.markAttempt();
    return super.send(endpoint);
  }

  /** Sets the headers that tell the node about earlier attempts. */
  markAttempt() {
    this.#firstSent ??= readClocks();
    if (this.ambiguous) this.init.headers.set("Kvnode-Retry", String(secondsSince(this.#firstSent)));
  }

  /** @param {KvnodeError} error */
  async isRepeatable(error) {
    return this.ambiguous ? error.code !== "conflict" : super.isRepeatable(error);
  }

  /** @param {KvnodeError} last */
  async outcome(last) {
    return this.ambiguous ? outcomeUnknown(this.ambiguous, "not_acknowledged") : this.#stale ?? last;
  }
}

/**
 * SaveCall is an edit of a read of any age. It follows kv.Save in Go.
 *
 * Its caller cannot read again, so it moves on to the next address if a node lacks the version that was read.
 * While its idempotency key is new and no attempt is in doubt, it is marked as the first attempt, which a node applies
 * even if it has forgotten the keys of earlier writes.
 */
class SaveCall extends EditCall {
  #key;
  /** @type {number[] | undefined} No later than the first attempt that may have been applied, if that is known. */
  #firstSent;
  /** An attempt has been sent, and has neither been answered nor failed. */
  #isInFlight = false;
  /** @type {KvnodeError | undefined} The error that says most about why nothing was written. */
  #refusal;

  /**
   * @param {SaveKey} key
   * @param {ConstructorParameters<typeof EditCall>} edit
   */
  constructor(key, ...edit) {
    super(...edit);
    this.#key = key;
    const { ageMs } = key;
    if (ageMs !== undefined) this.#firstSent = readClocks().map((now) => now - ageMs);
  }

  /** Whether an attempt may have been applied. */
  get isInDoubt() {
    return this.#isInFlight || this.ambiguous !== undefined;
  }

  /** @param {Endpoint} endpoint */
  async send(endpoint) {
    this.#isInFlight = true;
    try {
      const reply = await super.send(endpoint);
      await reply.json(); // without the new context, the save has to be repeated
      return reply;
    } catch (error) {
      this.#isInFlight = this.isAbortedWith(error);
      throw error;
    }
  }

  markAttempt() {
    const isFirst = this.#key.isNew && !this.ambiguous;
    this.init.headers.set("Kvnode-Save", isFirst ? "first" : "true");
    if (isFirst) this.#firstSent = readClocks();
    else if (this.#firstSent) this.init.headers.set("Kvnode-Retry", String(secondsSince(this.#firstSent)));
  }

  /** @param {KvnodeError} error */
  blamesNode(error) {
    return super.blamesNode(error) || error instanceof StaleContextError;
  }

  /** @param {KvnodeError} error */
  async isRepeatable(error) {
    return this.blamesNode(error);
  }

  /** @param {KvnodeError} error */
  async failUnlessRepeatable(error) {
    // Any response says more than none.
    const isAnswered = (/** @type {KvnodeError | undefined} */ one) => one && one.code !== "unreachable";
    if (isAnswered(error) || !isAnswered(this.#refusal)) this.#refusal = error;
    await super.failUnlessRepeatable(error);
  }

  /** @param {KvnodeError} last */
  async outcome(last) {
    if (!this.ambiguous) return this.#refusal ?? last;
    return unconfirmedSave(this.#key.text, this.ambiguous, isAmbiguous(last) ? undefined : last);
  }
}

/** Reads both clocks: the monotonic one may stop while the machine sleeps, and the wall clock may be set back. */
function readClocks() {
  return [performance.now(), Date.now()];
}

/** @param {number[]} start A result of readClocks. */
function secondsSince(start) {
  return Math.ceil(Math.max(...readClocks().map((now, i) => now - start[i])) / 1000);
}

/**
 * Takes host:port for HTTPS if another address uses it, so that a failover does not expose the login.
 * @param {string[]} addresses
 */
function withSchemes(addresses) {
  const scheme = addresses.some((address) => /^https:\/\//i.test(address)) ? "https" : "http";
  return addresses.map((address) => address.includes("://") ? address : `${scheme}://${address}`);
}
