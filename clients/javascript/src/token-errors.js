// What it means when the function that gives the access token throws. The person has to log in again only if the
// provider has said so, but each provider's library has its own errors for a request that got no answer.

import { AccessError, UnavailableError } from "./errors.js";

/** The names and codes of those errors. */
const NETWORK_ERRORS = new Set([
  "unreachable", // kvnode
  "NetworkError", // Amplify, for Cognito
  "auth/network-request-failed", "auth/timeout", // Firebase
  "ErrorTimeout", // oidc-client-ts
  "server_error", "temporarily_unavailable", // OAuth 2.0
  "AuthRetryableFetchError", // Supabase
  "clerk_offline", "network_error", // Clerk
  "timeout", // Auth0
  "no_network_connectivity", "post_request_failed", "get_request_failed", // MSAL, for Entra
]);
/** A chain of causes may be a cycle. */
const MAX_CAUSES = 8;

/**
 * Returns the error for a token function that has thrown. Its request has not been sent.
 * @param {unknown} cause
 */
export function tokenError(cause) {
  const isOffline = globalThis.navigator?.onLine === false;
  if (!isOffline && !isNetworkFailure(cause)) return logoutError(cause);
  return new UnavailableError("unreachable", describe(cause), { cause, details: { lacksToken: true } });
}

/** @param {unknown} cause */
export function logoutError(cause) {
  return new AccessError("unauthenticated", describe(cause), { cause });
}

/** @param {unknown} cause */
function describe(cause) {
  return `the function that gives the access token failed: ${cause instanceof Error ? cause.message : cause}`;
}

/** @param {any} error */
function isNetworkFailure(error) {
  for (let depth = 0; error && depth < MAX_CAUSES; depth++, error = error.cause) {
    // After a logout, auth.currentUser.getIdToken() throws a TypeError too, in which every browser names the null.
    const isFromFetch = error instanceof TypeError && !/\b(null|undefined)\b/.test(error.message);
    const isKnown = [error.name, error.code, error.error, error.errorCode].some((name) => NETWORK_ERRORS.has(name));
    if (isFromFetch || isKnown || error instanceof DOMException) return true;
  }
  return false;
}
