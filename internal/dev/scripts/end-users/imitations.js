// Imitations of the identity providers in the manual, on loopback. Each follows its provider's documentation in what
// decides whether a login works: which scopes and parameters it needs, and which claims its tokens then have.

import { createHash, createPrivateKey, createPublicKey, randomUUID, sign } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { newKey } from "./provider.js";

/**
 * @typedef {{scopes: string[], audience: string | null, issuer: string, origin: string}} Grant A page's request.
 * @typedef {object} Behavior
 * @property {string} audience The value that the manual describes for --audience, unless that is the page's origin.
 * @property {(grant: Grant) => object | undefined} claims Those of the access token, which is opaque without them.
 * @property {object} [profile] What the scope "profile" adds to the ID token.
 * @property {string[]} [scopes] Any other scope is refused.
 * @property {boolean} [alwaysRefreshes] A refresh token needs no scope "offline_access".
 * @property {boolean} [hasNoDiscovery]
 * @property {string} [shared] The prefix that the manual's claim for sharing gives.
 */

const NAME = "Anna Adler", UUID = "7d3f1c52-9a0b-4c6e-8f21-5b7a90c4d1e3";
const GRAPH = "00000003-0000-0000-c000-000000000000";

/** @type {Record<string, Behavior>} */
export const BEHAVIORS = {
  Keycloak: {
    audience: "kvnode", alwaysRefreshes: true, profile: { name: NAME }, shared: "7",
    claims: () => ({ sub: UUID, aud: ["kvnode", "account"], azp: "shopping", name: NAME, groups: ["7"] }),
  },
  Auth0: {
    audience: "API_ID", profile: { name: "anna@example.com", nickname: "anna" }, shared: "7",
    claims: ({ audience, issuer }) => audience ? {
      sub: "auth0|65f1c2", aud: [audience, `${issuer}userinfo`], azp: "shopping", "https://example.com/teams": [7],
    } : undefined,
  },
  Cognito: {
    audience: "shopping", scopes: ["openid", "profile"], alwaysRefreshes: true, profile: { name: NAME }, shared: "7",
    claims: () => ({ sub: UUID, client_id: "shopping", token_use: "access", username: UUID, "cognito:groups": ["7"] }),
  },
  Zitadel: {
    audience: "1700", profile: { name: NAME }, shared: "7",
    claims: () => ({
      sub: "170848145649959169", aud: ["shopping", "1700"],
      "urn:zitadel:iam:org:project:roles": { editor: { 7: "example.com" } },
    }),
  },
  Entra: {
    audience: "API_ID", profile: { name: NAME, preferred_username: "anna@example.com" }, shared: "7",
    claims: ({ scopes }) => ({
      sub: "AAAAbx-7_Q", aud: scopes.includes("api://API_ID/data") ? "API_ID" : GRAPH, name: NAME, groups: ["7"],
    }),
  },
  Firebase: {
    audience: "PROJECT", shared: "7",
    claims: () => ({ sub: "k3J", aud: "PROJECT", name: NAME, teams: [7], firebase: { sign_in_provider: "password" } }),
  },
  Supabase: {
    audience: "authenticated", hasNoDiscovery: true, shared: "7",
    claims: () => ({
      sub: UUID, aud: "authenticated", aal: "aal2", is_anonymous: false, email: "anna@example.com",
      app_metadata: { teams: [7] }, user_metadata: { full_name: NAME },
    }),
  },
  Clerk: { audience: "", claims: ({ origin }) => ({ sub: "user_2aXk", azp: origin, sts: "active", v: 2 }) },
};

/** Imitation logs the same user in without a form. */
export class Imitation {
  /** The lifetime of the next access tokens. */
  seconds = 3600;
  numLogins = 0;
  numRefreshes = 0;
  /** @type {((response: import("node:http").ServerResponse) => void) | undefined} Answers the refreshes instead. */
  fault;
  #key = newKey();
  /** @type {Map<string, Grant & {challenge?: string | null}>} By code or refresh token, each of which works once. */
  #grants = new Map();
  #behavior;
  #server = createServer((request, response) => void this.#serve(request, response));

  /** @param {Behavior} behavior */
  constructor(behavior) {
    this.#behavior = behavior;
  }

  /** @param {string} path What follows the host in the provider's issuer. */
  async start(path) {
    await once(this.#server.listen(0, "127.0.0.1").unref(), "listening");
    this.url = `http://127.0.0.1:${this.#server.address().port}`;
    this.issuer = this.url + path;
    return this;
  }

  /** @param {object} claims */
  sign(claims) {
    const encode = (part) => Buffer.from(JSON.stringify(part)).toString("base64url");
    const iat = Math.floor(Date.now() / 1000), header = { alg: "RS256", typ: "JWT", kid: this.#key.kid };
    const payload = { iss: this.issuer, iat, exp: iat + this.seconds, jti: randomUUID(), ...claims };
    const signed = `${encode(header)}.${encode(payload)}`, key = createPrivateKey({ key: this.#key, format: "jwk" });
    return `${signed}.${sign("sha256", Buffer.from(signed), key).toString("base64url")}`;
  }

  async #serve(request, response) {
    const { pathname, searchParams } = new URL(request.url, this.url), base = this.issuer.replace(/\/$/, "");
    response.setHeader("Access-Control-Allow-Origin", "*").setHeader("Content-Type", "application/json");
    if (pathname === "/authorize") return response.writeHead(302, { Location: this.#authorize(searchParams) }).end();
    if (pathname === "/token") return this.#exchange(new URLSearchParams(await text(request)), response);
    const publicKey = createPublicKey({ key: this.#key, format: "jwk" }).export({ format: "jwk" });
    const documents = {
      [`${base}/.well-known/jwks.json`]: { keys: [{ ...publicKey, kid: this.#key.kid }] },
      [`${base}/.well-known/openid-configuration`]: !this.#behavior.hasNoDiscovery && {
        issuer: this.issuer, jwks_uri: `${base}/.well-known/jwks.json`,
        authorization_endpoint: `${this.url}/authorize`, token_endpoint: `${this.url}/token`,
      },
    };
    const document = documents[this.url + pathname];
    return response.writeHead(document ? 200 : 404).end(JSON.stringify(document || {}));
  }

  /** @param {URLSearchParams} query */
  #authorize(query) {
    const scopes = query.get("scope").split(" "), back = new URL(query.get("redirect_uri")), code = randomUUID();
    const isRefused = scopes.some((scope) => this.#behavior.scopes?.includes(scope) === false);
    const asked = { audience: query.get("audience"), challenge: query.get("code_challenge") };
    this.#grants.set(code, { ...asked, scopes, issuer: this.issuer, origin: back.origin });
    this.numLogins++;
    back.search = new URLSearchParams(isRefused ? { error: "invalid_scope" } : { code });
    back.searchParams.set("state", query.get("state"));
    return back.href;
  }

  /** @param {URLSearchParams} form */
  #exchange(form, response) {
    const isRefresh = form.has("refresh_token"), secret = form.get(isRefresh ? "refresh_token" : "code");
    if (isRefresh && this.fault) return this.fault(response);
    const grant = this.#grants.get(secret), proof = createHash("sha256").update(form.get("code_verifier") ?? "");
    const isValid = this.#grants.delete(secret) && (isRefresh || grant.challenge === proof.digest("base64url"));
    if (!isValid) return response.writeHead(400).end('{"error":"invalid_grant"}');
    if (isRefresh) this.numRefreshes++;
    return response.end(JSON.stringify(this.#tokensOf(grant)));
  }

  /** @param {Grant} grant */
  #tokensOf(grant) {
    const { alwaysRefreshes, claims, profile } = this.#behavior, access = claims(grant);
    const refreshToken = alwaysRefreshes || grant.scopes.includes("offline_access") ? randomUUID() : undefined;
    this.#grants.set(refreshToken, grant);
    const identity = { sub: access?.sub ?? "anna", aud: "shopping", ...grant.scopes.includes("profile") && profile };
    return {
      token_type: "Bearer", expires_in: this.seconds, refresh_token: refreshToken, id_token: this.sign(identity),
      access_token: access ? this.sign(access) : randomUUID(),
    };
  }
}
