// Access tokens from a function, and origins that a node refuses. The nodes are simulated.

import assert from "node:assert/strict";
import test from "node:test";
import { AccessError, Client, OutcomeUnknownError, UnavailableError } from "kvnode";
import { LOGOUTS, NETWORK_FAILURES } from "./login-errors.js";

const REFUSAL = { code: "unauthenticated", message: "the token has expired" };

/** Returns a client, and the requests that it sends apart from health checks. `respond` gets the token of each. */
function connect(token, respond) {
  const requests = [];
  async function fetch(url, init) {
    if (url.endsWith("/healthz")) return Response.json({});
    const request = { token: init.headers.get("Authorization").replace("Bearer ", ""), since: new URL(url).searchParams.get("since") };
    requests.push(request);
    return await respond(request.token) ?? Response.json(REFUSAL, { status: 401 });
  }
  return { client: new Client("node:1", { token, fetch }), requests };
}

const lines = (...all) => new Response(all.map((line) => `${JSON.stringify(line)}\n`).join(""));

test("a refused request is repeated with the next token", async () => {
  const tokens = ["old", "new"];
  const { client, requests } = connect(async () => tokens.shift(), (token) => token === "new" ? Response.json({}) : null);
  await client.request("POST", "/v1/any");
  assert.deepEqual(requests.map((r) => r.token), ["old", "new"]);
});

test("tokens that stay refused end the request", async () => {
  let n = 0;
  for (const [token, numRequests] of [[() => "same", 1], [() => `other${n++}`, 2]]) {
    const { client, requests } = connect(token, () => null);
    await assert.rejects(client.tables(), { code: "unauthenticated" });
    assert.equal(requests.length, numRequests);
  }
});

test("a function that fails does not hide an attempt that may have been applied", async () => {
  const tokens = ["only"];
  const { client } = connect(() => tokens.shift(), () => Promise.reject(new TypeError("connection reset")));
  const write = () => client.request("POST", "/v1/any", { isIdempotent: () => true });
  await assert.rejects(write(), OutcomeUnknownError);
  await assert.rejects(write(), AccessError);
});

test("a provider that is not reached is not a logout, and the write has not been sent", async () => {
  for (const [failures, type] of [[NETWORK_FAILURES, UnavailableError], [LOGOUTS, AccessError]]) {
    for (const failure of failures) {
      let numCalls = 0;
      const { client, requests } = connect(() => Promise.reject(failure).finally(() => numCalls++), () => null);
      await assert.rejects(client.table("t").put("k", "v"), (error) => error instanceof type && error.cause === failure);
      assert.deepEqual([numCalls, requests], [1, []]);
    }
  }
});

test("an unanswered save is repeated only by its author", async () => {
  const jwt = (sub, exp) => `e30.${btoa(`{"iss":"i","sub":${sub},"exp":${exp}}`).replaceAll("=", "")}.x`;
  for (const [author, other] of [['"anna"', '"ben"'], ["9007199254740992", "9007199254740993"]]) {
    let token = jwt(author, 1);
    const { client, requests } = connect(() => token, () => {
      if (requests.length > 1) return Response.json({ entries: [{ context: "c" }] });
      token = jwt(other, 1);
      throw new TypeError("connection reset");
    });
    const save = (idempotencyKey) => client.table("t").save({ key: "k", absent: true }, "1", { idempotencyKey });
    const error = await save().catch((error) => error);
    assert.ok(error instanceof OutcomeUnknownError);
    await assert.rejects(save(error.idempotencyKey), /its author has logged in again/);
    token = jwt(author, 2);
    await save(error.idempotencyKey);
    assert.deepEqual(requests.map((r) => r.token), [jwt(author, 1), jwt(author, 2)]);
  }
});

test("a watch waits for a new token, and resumes", async () => {
  let token = "old";
  const { client, requests } = connect(() => token, (token) => {
    if (token === "new") return lines({ type: "ready" }, { type: "synced", token: "second" });
    return requests.length === 1 ? lines({ type: "ready" }, { type: "synced", token: "first" }, { error: REFUSAL }) : null;
  });
  const onRetry = () => { if (requests.length === 2) token = "new"; };
  for await (const change of await client.table("t").watch({ onRetry })) if (change.token === "second") break;
  assert.deepEqual(requests, [{ token: "old", since: "now" }, { token: "old", since: "first" }, { token: "new", since: "first" }]);
});

test("a watch with a fixed token ends when that is refused", async () => {
  const { client } = connect("fixed", () => lines({ type: "ready" }, { error: REFUSAL }));
  await assert.rejects((await client.table("t").watch())[Symbol.asyncIterator]().next(), AccessError);
});

test("a page learns at once that its origin is refused", async (t) => {
  globalThis.location = { origin: "https://app.test" };
  t.after(() => delete globalThis.location);
  async function fetch(url) {
    if (url.startsWith("http://allowing")) return Response.json({ tables: [] });
    if (url === "http://refusing/healthz?origin") return Response.json({ code: "cross_origin", message: "refused" }, { status: 403 });
    throw new TypeError("Failed to fetch");
  }
  const refused = new Client("refusing", { fetch, retryTimeout: Infinity });
  await assert.rejects(refused.tables(), { code: "cross_origin" });
  await assert.rejects(refused.table("t").put("k", "v"), { code: "cross_origin" });
  assert.deepEqual(await new Client("refusing,allowing", { fetch }).tables(), []);
  await assert.rejects(new Client("down", { fetch, retryTimeout: 0 }).tables(),
    (error) => error instanceof UnavailableError && error.message.includes("--allow-origin https://app.test"));
});
