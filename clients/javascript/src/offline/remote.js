// The requests of a device. Each has a current token, whose user must be the one that the database belongs to.

import { concat, queryString, toText } from "../encoding.js";
import { KvnodeError, nodeError, proxyError, UnavailableError } from "../errors.js";
import { bearer, callSource, headerOfResult } from "../login.js";
import { onAbort } from "../wait.js";
import { now } from "./tasks.js";

/** @import { Params } from "../types.js" */
/** @import { Identity } from "./identity.js" */
/** @import { OpenOptions } from "./types.js" */

/**
 * A request with a `series` is one that its caller repeats. It is given up early, unless those before it were slow too.
 * @typedef {object} Request
 * @property {string} [method] By default, it is POST with a body, and GET without.
 * @property {Uint8Array} [body]
 * @property {Params} [query]
 * @property {Record<string, string>} [headers]
 * @property {boolean} [isEndless] It has no time limit.
 * @property {{token?: string}} [login] An earlier result of `login` to use.
 * @property {(headers: Headers) => void} [onHeaders]
 * @property {string} [series]
 */

/** A request may be silent for this long, plus the time for its body at MIN_BYTES_PER_MS. */
export const SILENCE_MS = 20_000, MIN_BYTES_PER_MS = 2;
/** The limits that a series starts with. A load balancer may have given the request to a frozen node. */
const FIRST_WAIT_MS = 5000, USUAL_BYTES_PER_MS = 16;
/** This is less than SILENCE_MS, so that the error names the token and not the node. */
const TOKEN_WAIT_MS = 15_000;
/** The requests that start a copy, or carry pending writes or attachments. */
const PERSONAL_PATH = /^\/v1\/(feed$|push|overlaps|tables\/)/;

/** UnsentError means that a request was not sent, for lack of a token with the right user. */
export class UnsentError extends KvnodeError {}

/** Remote is the cluster, as the leading tab reaches it. */
export class Remote {
  #options;
  #checkUser;
  /** @type {string | undefined | null} The last token whose user was right, or null. */
  #checked = null;
  /** The login comes from a proxy or from `fetch`, so nothing shows when it changes. */
  #hasHiddenLogin = false;
  /** @type {Map<string, number>} How long the next request of each series may take. */
  #waits = new Map();

  /**
   * @param {OpenOptions} options
   * @param {(identity: Identity, token?: string) => Promise<void>} checkUser
   */
  constructor(options, checkUser) {
    this.#options = options;
    this.#checkUser = checkUser;
    this.omitsSiblingValues = options.siblingValues === false;
  }

  /**
   * Yields the body of the response as it arrives.
   * @param {string} path
   * @param {Request} request
   * @param {AbortSignal} signal
   * @returns {AsyncGenerator<Uint8Array, void>}
   */
  async *stream(path, request, signal) {
    const { token } = request.login ?? await this.login(path, signal);
    yield* this.#send(path, request, token, signal);
  }

  /**
   * Returns the checked token for a request.
   * @param {string} path
   * @param {AbortSignal} signal
   */
  async login(path, signal) {
    const login = await this.uncheckedLogin(signal), { token } = login;
    // A token's user gets another name when its issuer is renamed, which ends the feed.
    const mayHaveChanged = token ? path === "/v1/feed" : this.#hasHiddenLogin && PERSONAL_PATH.test(path);
    if (token === this.#checked && !mayHaveChanged) return login;
    try {
      await this.check(login, toText(await collect(this.#send("/v1/whoami", { series: "whoami" }, token, signal))));
    } catch (error) {
      throw asUnsent(error, false);
    }
    return login;
  }

  /**
   * Returns the token for a request whose response names its user. Pass that to `check` before you use the rest.
   * @param {AbortSignal} signal
   */
  async uncheckedLogin(signal) {
    try {
      return { token: await this.#token(signal) };
    } catch (error) {
      throw asUnsent(error, true);
    }
  }

  /**
   * Throws unless a login is that of the database's user.
   * @param {{token?: string}} login
   * @param {string} described What a node has said about it, in JSON.
   */
  async check({ token }, described) {
    const identity = JSON.parse(described);
    await this.#checkUser(identity, token);
    this.#checked = token;
    this.#hasHiddenLogin = !token && Boolean(identity.name);
  }

  /** @param {AbortSignal} signal */
  async #token(signal) {
    const { token: source } = this.#options, result = typeof source === "function" ? callSource(source) : source;
    const token = await within(result, TOKEN_WAIT_MS, signal, "token() has not returned").catch(async (error) => {
      // A library may have an error for a dead network that is not known here. It is a logout only if a node answers.
      if (error.code === "unauthenticated") await this.#requireAnswer(signal);
      throw error;
    });
    if (token) headerOfResult(token);
    return token ?? undefined;
  }

  /** @param {AbortSignal} signal */
  async #requireAnswer(signal) {
    await collect(this.#send("/healthz", { series: "health" }, undefined, signal)).catch((error) => {
      if (error.status === 0) throw error;
    });
  }

  /**
   * @param {string} path
   * @param {Request} request
   * @param {AbortSignal} signal
   */
  async call(path, request, signal) {
    return collect(this.stream(path, request, signal));
  }

  /**
   * @param {string} path
   * @param {Request} request
   * @param {string | undefined} token
   * @param {AbortSignal} signal
   * @returns {AsyncGenerator<Uint8Array, void>}
   */
  async *#send(path, { method, body, query, headers, isEndless, series, onHeaders }, token, signal) {
    const { url, fetch = globalThis.fetch } = this.#options;
    const controller = new AbortController();
    const unlink = onAbort(signal, (reason) => controller.abort(reason));
    const size = body?.length ?? 0, startedAt = now().elapsed;
    const wait = series ? this.#waits.get(series) ?? FIRST_WAIT_MS : Infinity;
    const limit = Math.min(wait + size / USUAL_BYTES_PER_MS, SILENCE_MS + size / MIN_BYTES_PER_MS);
    let isComplete = false;
    try {
      const response = await within(fetch(url + path + queryString(query), {
        method: method ?? (body ? "POST" : "GET"),
        body: /** @type {BodyInit} */ (body),
        headers: { ...headers, ...token && { Authorization: bearer(token) } },
        signal: controller.signal,
      }), isEndless ? Infinity : limit, signal).finally(() => {
        if (series) this.#waits.set(series, Math.max(2 * (now().elapsed - startedAt), FIRST_WAIT_MS));
      });
      await checkResponse(response, url, signal);
      onHeaders?.(response.headers);
      const reader = response.body?.getReader();
      for (let chunk; reader && (chunk = (await within(reader.read(), isEndless ? Infinity : SILENCE_MS, signal)).value);) yield chunk;
      isComplete = true;
    } catch (error) {
      throw asKvnodeError(error);
    } finally {
      unlink();
      if (!isComplete) controller.abort(); // it creates an exception, even if there is nothing to abort
    }
  }
}

/** @type {(error: unknown, lacksToken: boolean) => UnsentError} */
function asUnsent(error, lacksToken) {
  const { code, message, status, headers, details } = asKvnodeError(error);
  return new UnsentError(code, message, { status, headers, details: { ...details, lacksToken } });
}

/**
 * Throws unless a response is a node's, and a success.
 * @param {Response} response
 * @param {string} url
 * @param {AbortSignal} signal
 */
async function checkResponse(response, url, signal) {
  const { ok, status, headers } = response;
  // A proxy whose session has expired shows its login page, with the status 200.
  const isPage = headers.get("Content-Type")?.startsWith("text/html") && !headers.has("Kvnode-Content");
  if (ok && !isPage) return;
  const details = await within(response.json(), SILENCE_MS, signal).catch(() => null);
  throw details?.code ? nodeError(details, response) : Object.assign(proxyError(url, status), { headers });
}

/**
 * Waits for an operation, but only for some time, and until the signal aborts.
 * @template T
 * @param {T | Promise<T>} operation
 * @param {number} ms
 * @param {AbortSignal} signal
 * @param {string} [message]
 * @returns {Promise<T>}
 */
export async function within(operation, ms, signal, message) {
  let timer, unlink = () => {};
  try {
    return await new Promise((resolve, reject) => {
      if (ms < Infinity) timer = setTimeout(() => reject(silentError(message)), ms);
      unlink = onAbort(signal, reject);
      Promise.resolve(operation).then(resolve, reject);
    });
  } finally {
    clearTimeout(timer);
    unlink();
  }
}

/** @param {AsyncIterable<Uint8Array>} chunks */
export async function collect(chunks) {
  const parts = [];
  for await (const chunk of chunks) parts.push(chunk);
  return concat(parts);
}

export function silentError(message = "the node does not answer") {
  return new UnavailableError("unreachable", message, { details: { isSilent: true } });
}

/** @param {any} cause */
export function asKvnodeError(cause) {
  return cause instanceof KvnodeError ? cause : new UnavailableError("unreachable", `no node is reached: ${cause?.message ?? cause}`, { cause });
}
