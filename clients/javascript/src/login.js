import { fromBase64, toBase64, toText } from "./encoding.js";
import { AccessError } from "./errors.js";
import { logoutError, tokenError } from "./token-errors.js";
import { abortable } from "./wait.js";

/** @import { ClientOptions, TokenSource } from "./types.js" */

/** Login gives the Authorization header of a client's requests. */
export class Login {
  /** @type {TokenSource | undefined} */
  #source;
  /** @type {string | undefined} */
  #fixed;

  /** @param {ClientOptions} options */
  constructor({ token, user, password }) {
    if (token && (user || password) || password && !user) throw new TypeError("give a token, or a user and a password");
    if (typeof token === "function") this.#source = token;
    else if (token) this.#fixed = bearer(token);
    else if (user) this.#fixed = `Basic ${toBase64(`${user}:${password ?? ""}`)}`;
  }

  /** Whether the header comes from a function, so that a login that was refused may succeed later. */
  get isRenewable() {
    return this.#source !== undefined;
  }

  /**
   * Returns the current header, if there is a login. Throws a KvnodeError if the function gives no token.
   * @param {AbortSignal} [signal]
   */
  async header(signal) {
    return this.#source ? abortable(ask(this.#source), signal) : this.#fixed;
  }
}

/**
 * Refuses to continue a write with the token of another end user. A node keeps the idempotency keys of end users
 * apart, so the write would count twice, and as theirs.
 * @param {string} first The Authorization header of the write's first attempt.
 * @param {string} next
 */
export function requireSameUser(first, next) {
  if (first === next || userOf(first) === userOf(next)) return;
  const advice = "repeat the write when its author has logged in again";
  throw new AccessError("unauthenticated", `the access token is now another user's: ${advice}`);
}

/**
 * Returns the issuer and subject of a JWT, or "" for any other login.
 * @param {string} header
 */
function userOf(header) {
  try {
    const payload = header.split(".")[1].replaceAll("-", "+").replaceAll("_", "/");
    // Integers become strings, because rounding could give two users the same ID.
    const text = toText(fromBase64(payload)).replace(/("sub"\s*:\s*)(\d+)(?=\s*[,}])/g, '$1"$2"');
    const { iss, sub } = JSON.parse(text);
    return JSON.stringify([iss, sub]);
  } catch {
    return "";
  }
}

/** @param {TokenSource} source */
async function ask(source) {
  return headerOfResult(await callSource(source));
}

/** @param {TokenSource} source */
export async function callSource(source) {
  try {
    return await source();
  } catch (cause) {
    throw tokenError(cause);
  }
}

/**
 * Is `bearer` for the result of a token function, which has none after a logout.
 * @param {unknown} token
 */
export function headerOfResult(token) {
  try {
    return bearer(token);
  } catch (cause) {
    throw logoutError(cause);
  }
}

/** @param {unknown} token */
export function bearer(token) {
  // The error of Headers would quote the token.
  if (typeof token !== "string" || !/^[!-~]+$/.test(token.trim())) throw new TypeError("an access token is one word of ASCII characters");
  return `Bearer ${token.trim()}`;
}
