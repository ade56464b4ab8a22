// The development logins of `kvnode demo --app`, where anyone may be anyone. To run the board against
// your own cluster, change this file: name the cluster, and ask your identity provider's library.

/** The address of a node or a load balancer. */
export const url = new URL("/kv", location.href).href;

/** The ID of the person, or null. It must be known without a network. */
export const user = new URLSearchParams(location.search).get("user");

/** @type {string | undefined} The name that the members of a board see. Without it, they see the one in the token. */
export const memberName = undefined;

/** @type {{token: string, renewAt: number} | undefined} */
let current;

/** Returns an access token that has not expired. */
export async function token() {
  if (current && Date.now() < current.renewAt) return current.token;
  const response = await fetch(`/login/${encodeURIComponent(user ?? "")}`, { method: "POST", signal: AbortSignal.timeout(10_000) });
  if (response.status >= 500) throw new DOMException("the login service is down", "NetworkError");
  if (!response.ok) throw new Error(await response.text());
  const { access_token: token, expires_in: seconds } = await response.json();
  current = { token, renewAt: Date.now() + 1000 * seconds / 2 };
  return token;
}

export function logOut() {
  location.href = location.pathname;
}
