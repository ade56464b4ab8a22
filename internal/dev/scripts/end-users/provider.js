// An OpenID Connect server on loopback, at which users log in with the authorization code flow.

import assert from "node:assert/strict";
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import Provider from "oidc-provider";

/** Nodes accept a token for this long after its claim exp. */
const TOLERANCE_SECONDS = 60;
const CLIENT = { client_id: "page", client_secret: "secret", redirect_uris: ["http://127.0.0.1/done"] };

export function newKey() {
  return { ...generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" }), kid: randomUUID() };
}

export class IdentityProvider {
  /** How often the keys were downloaded. */
  numFetches = 0;
  #handle;
  /** The lifetime of the token that is being issued. */
  #seconds;
  #server = createServer((request, response) => {
    if (request.url === "/jwks") this.numFetches++;
    this.#handle(request, response);
  });

  /** Starts the server, after an outage at the same address. */
  async start() {
    await once(this.#server.listen(Number(this.issuer ? new URL(this.issuer).port : 0), "127.0.0.1"), "listening");
    this.issuer = `http://127.0.0.1:${this.#server.address().port}`;
  }

  stop() {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  /** Publishes these keys, and signs with the first. */
  useKeys(...keys) {
    const resource = { scope: "data", audience: "kvnode", accessTokenFormat: "jwt", jwt: { sign: { kid: keys[0].kid } } };
    this.#handle = new Provider(this.issuer, {
      clients: [CLIENT],
      jwks: { keys },
      cookies: { keys: ["secret"] },
      pkce: { required: () => false },
      ttl: { AccessToken: 3600, IdToken: 3600, Grant: 3600, Interaction: 3600, Session: 3600 },
      findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub }) }),
      features: {
        resourceIndicators: { defaultResource: () => "urn:kvnode", useGrantedResource: () => true, getResourceServerInfo: () => resource },
      },
      formats: { customizers: { jwt: (_, __, { payload }) => { payload.exp = Date.now() / 1000 + this.#seconds - TOLERANCE_SECONDS; } } },
    }).callback();
  }

  /** Returns an access token that nodes accept for that many seconds. Calls must not overlap. */
  async logIn(user, seconds = 3600) {
    const code = await this.#authorize(user);
    this.#seconds = seconds;
    const response = await fetch(`${this.issuer}/token`, {
      method: "POST",
      headers: { Authorization: `Basic ${btoa(`${CLIENT.client_id}:${CLIENT.client_secret}`)}` },
      body: new URLSearchParams({ grant_type: "authorization_code", code, redirect_uri: CLIENT.redirect_uris[0] }),
    });
    const result = await response.json();
    assert.ok(result.access_token, JSON.stringify(result));
    return result.access_token;
  }

  /** Does what a browser does, and fills in the forms for the login and the consent. */
  async #authorize(user) {
    const cookies = new Map();
    const forms = [{ prompt: "login", login: user, password: "any" }, { prompt: "consent" }];
    const query = new URLSearchParams({ client_id: CLIENT.client_id, response_type: "code", scope: "openid data" });
    let url = new URL(`${this.issuer}/auth?${query}`);
    while (url.origin === this.issuer) {
      const form = url.pathname.startsWith("/interaction/") ? { method: "POST", body: new URLSearchParams(forms.shift()) } : {};
      const response = await fetch(url, { ...form, redirect: "manual", headers: { Cookie: [...cookies.values()].join("; ") } });
      assert.ok(response.headers.has("Location"), await response.text());
      for (const cookie of response.headers.getSetCookie()) cookies.set(cookie.split("=")[0], cookie.split(";")[0]);
      url = new URL(response.headers.get("Location"), url);
    }
    assert.ok(url.searchParams.has("code"), url.href);
    return url.searchParams.get("code");
  }
}
