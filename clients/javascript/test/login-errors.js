// Imitations of what the libraries of identity providers throw when they are asked for a token.

const errorWith = (message, fields) => Object.assign(new Error(message), fields);

export const NETWORK_FAILURES = [
  new TypeError("Failed to fetch"),
  new DOMException("signal timed out", "TimeoutError"),
  errorWith("Firebase: no network", { name: "FirebaseError", code: "auth/network-request-failed" }),
  errorWith("oidc-client-ts: no answer", { name: "ErrorTimeout" }),
  errorWith("oidc-client-ts: provider is down", { name: "ErrorResponse", error: "temporarily_unavailable" }),
  errorWith("Supabase: no network", { name: "AuthRetryableFetchError", status: 0 }),
  errorWith("Clerk: offline", { name: "ClerkOfflineError", code: "clerk_offline" }),
  errorWith("Clerk: no answer", { name: "ClerkRuntimeError", code: "network_error" }),
  errorWith("Auth0: no answer", { error: "timeout" }),
  errorWith("MSAL: no network", { name: "BrowserAuthError", errorCode: "post_request_failed" }),
  errorWith("Amplify: no network", { name: "NetworkError" }),
  new Error("the application's own wrapper", { cause: new TypeError("Load failed") }),
];

export const LOGOUTS = [
  errorWith("Firebase: revoked", { name: "FirebaseError", code: "auth/user-token-expired" }),
  errorWith("oidc-client-ts: revoked", { name: "ErrorResponse", error: "invalid_grant" }),
  errorWith("Supabase: no session", { name: "AuthSessionMissingError", status: 400 }),
  errorWith("MSAL: revoked", { name: "InteractionRequiredAuthError", errorCode: "login_required" }),
  new TypeError("Cannot read properties of null (reading 'getIdToken')"),
];
