// Each provider in the manual, from the page to the node. The flags, settings and scripts are taken from the manual.
// oidc-client-ts, Chromium and the node are real, and the providers and their own libraries are imitations.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import test, { after } from "node:test";
import { chromium } from "playwright-core";
import { Client } from "../../../../clients/javascript/src/index.js";
import { kvnode, start, until, writeToken } from "./harness.js";
import { BEHAVIORS, Imitation } from "./imitations.js";

const read = (path) => readFileSync(new URL(path, import.meta.url), "utf8");
const guide = read("../../../../docs/guides/end-users.md"), goingLive = read("../../../../docs/start/going-live.md");
const codeIn = (cell) => Array.from(cell.matchAll(/`(.+?)`/g), (match) => match[1]);

/** Returns the cells of the table whose header starts with some text. */
function rowsOf(page, header) {
  const [, , ...rows] = page.slice(page.indexOf(header)).split("\n\n")[0].split("\n");
  return rows.map((row) => row.slice(2, -2).split(" | "));
}

const settings = new Map(rowsOf(goingLive, "| Provider | At the").map(([name, , cell]) => [name, codeIn(cell)[0]]));
const requirements = rowsOf(guide, "| Provider | To accept only");
/** @type {Map<string, string>} */
const files = new Map([
  ["/oidc.js", read("node_modules/oidc-client-ts/dist/esm/oidc-client-ts.js")],
  ["/idb.js", read("node_modules/idb-keyval/dist/index.js")],
  ["/jwt-decode.js", read("node_modules/jwt-decode/build/esm/index.js")],
]);
const site = createServer(({ url }, response) => {
  const imports = { "oidc-client-ts": "/oidc.js", "jwt-decode": "/jwt-decode.js", "idb-keyval": "/idb.js" };
  response.writeHead(200, { "Content-Type": files.has(url) ? "text/javascript" : "text/html" });
  response.end(files.get(url) ?? `<script type="importmap">${JSON.stringify({ imports })}</script>
    <script type="module">import * as login from "/login.js"; globalThis.login = login;</script>`);
});
await once(site.listen(0, "127.0.0.1").unref(), "listening");
const origin = `http://127.0.0.1:${site.address().port}`;

/** Starts the imitation of a row's provider, and adds it as an issuer with the flags of the manual. */
async function addIssuer([name, issuerCell, audienceCell, tokenCell]) {
  const path = /^`https:\/\/[^/`]+(.*)`$/.exec(issuerCell)?.[1] ?? "";
  const imitation = await new Imitation(BEHAVIORS[name]).start(path), code = codeIn(`${audienceCell} ${tokenCell}`);
  const required = requirements.filter(([provider]) => provider === name).map(([, , cell]) => codeIn(cell)[0]);
  const flags = [...code.filter((one) => /^--\S+ /.test(one)), ...required].flatMap((flag) => {
    return flag.replace("ISSUER_URL", imitation.issuer).replaceAll("'", "").split(" ");
  });
  const sharing = code.filter((one) => one.startsWith("{")).map((claim) => `--write=notes:${name}/${claim}/`);
  await kvnode("user", "issuer", "add", name, "--users=users.yaml", "--issuer", imitation.issuer, ...flags, ...sharing,
    "--audience", BEHAVIORS[name].audience || origin, `--spaces=members${name}`, `--shared=lists${name}`);
  return [name, imitation];
}

writeToken("root", await kvnode("user", "add", "root", "--admin=*", "--token", "--users=users.yaml"));
/** @type {Map<string, Imitation>} */
const imitations = new Map();
for (const row of rowsOf(guide, "| Provider | `--issuer`")) imitations.set(...await addIssuer(row));
const node = await start("a"), asRoot = ["--addr", node.address, "--token-file=root.token"];
for (const name of imitations.keys()) {
  await kvnode("table", "create", `members${name}`, "--consistency=strong", ...asRoot);
  await kvnode("table", "create", `lists${name}`, "--documents", ...asRoot);
}
const args = ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args });
after(() => browser.close());

async function openTab(context) {
  const page = await context.newPage();
  await page.goto(origin, { waitUntil: "commit" });
  await page.waitForFunction(() => globalThis.login);
  return page;
}

/** Logs in with the manual's login.js. Its tokens are so short-lived that each call of token() refreshes them. */
async function logIn(t, name) {
  const imitation = Object.assign(imitations.get(name), { seconds: 20, fault: undefined });
  const [, script] = /`login\.js`:\s+```js\n(.*?)```/s.exec(goingLive), context = await browser.newContext();
  t.after(() => context.close());
  const withSetting = script.replace("\n});", () => `\n${settings.get(name) ?? ""}\n});`);
  files.set("/login.js", withSetting.replace("https://login.example.com", imitation.issuer));
  return { imitation, context, page: await openTab(context) };
}

/** Returns the page's token, or the name of its error. */
const tokenOf = (page) => page.evaluate(() => globalThis.login.token().catch((error) => error.name));

/** Checks that a user has the shared prefix, and returns the name that the members of a space see. */
async function nameAtNode(name, token, memberName) {
  const client = new Client(node.address, { token }), { grants } = await client.whoami(), { shared } = BEHAVIORS[name];
  if (shared) assert.deepEqual(grants.map(({ prefix }) => prefix), [`${name}/${shared}/`]);
  const space = await client.spaces.create({ name: "Home", memberName });
  return (await client.spaces.members(space.id))[0].name;
}

for (const name of settings.keys()) {
  test(`${name}: the page logs in, refreshes its token, and has a name`, async (t) => {
    const { imitation, page } = await logIn(t, name);
    const memberName = await page.evaluate(() => globalThis.login.memberName);
    assert.equal(await nameAtNode(name, () => tokenOf(page), memberName), name === "Auth0" ? "anna" : "Anna Adler");
    assert.ok(imitation.numRefreshes > 1);
    assert.equal(imitation.numLogins, 1);
  });
}

/** Returns the manual's token function for a provider's own library, which gives a token or fails with an error. */
function ownTokenFunction(name, token, error) {
  const [, script] = /```js\n(const fromFirebase.*?)```/s.exec(guide);
  const get = async () => error ? Promise.reject(error) : token, isLoggedIn = Boolean(token || error);
  const auth = { authStateReady: async () => { auth.currentUser = isLoggedIn ? { getIdToken: get } : null; } };
  const getSession = async () => ({ data: { session: token ? { access_token: token } : null }, error });
  const clerk = { session: isLoggedIn ? { getToken: get } : null };
  const run = new Function("auth", "clerk", "supabase", `${script}; return from${name};`);
  return run(auth, clerk, { auth: { getSession } });
}

const OWN_LIBRARIES = {
  Firebase: {
    offline: { code: "auth/network-request-failed" }, refused: [{ firebase: { sign_in_provider: "anonymous" } }],
  },
  Supabase: { offline: { name: "AuthRetryableFetchError" }, refused: [{ aal: "aal1" }, { is_anonymous: true }] },
  Clerk: { offline: { code: "clerk_offline" }, refused: [{ sts: "pending" }], memberName: "Anna Adler" },
};

for (const [name, { offline, refused, memberName }] of Object.entries(OWN_LIBRARIES)) {
  test(`${name}: only a complete login is accepted, and a dead network is not a logout`, async () => {
    const sign = (claims) => imitations.get(name).sign({ ...BEHAVIORS[name].claims({ origin }), ...claims });
    const whoami = (...results) => new Client(node.address, { token: ownTokenFunction(name, ...results) }).whoami();
    assert.equal(await nameAtNode(name, ownTokenFunction(name, sign()), memberName), "Anna Adler");
    for (const claims of refused) await assert.rejects(whoami(sign(claims)), { code: "unauthenticated", status: 401 });
    await assert.rejects(whoami(), { code: "unauthenticated" });
    await assert.rejects(whoami(undefined, Object.assign(new Error("offline"), offline)), { code: "unreachable" });
  });
}

test("every provider in the manual has a way to log in", () => {
  assert.deepEqual([...imitations.keys()].sort(), [...settings.keys(), ...Object.keys(OWN_LIBRARIES)].sort());
});

test("a refresh that hangs or fails logs nobody out, and leaves the lock to the other tabs", async (t) => {
  const { imitation, context, page } = await logIn(t, "Keycloak");
  const other = await openTab(context), { numLogins } = imitation;
  for (const fault of [
    () => {},
    (response) => response.write("{"),
    (response) => response.writeHead(502, { "Content-Type": "text/html" }).end("Bad Gateway"),
    (response) => response.writeHead(503).end('{"error":"temporarily_unavailable"}'),
  ]) {
    imitation.fault = fault;
    assert.equal(await tokenOf(page), "NetworkError");
    imitation.fault = undefined;
    const tokens = await Promise.all([other, page].map(tokenOf));
    for (const token of tokens) await new Client(node.address, { token }).whoami();
  }
  assert.equal(imitation.numLogins, numLogins);
});

test("a refresh that is refused leads to the provider's login", async (t) => {
  const { imitation, page } = await logIn(t, "Auth0"), { numLogins } = imitation;
  imitation.fault = (response) => response.writeHead(403).end('{"error":"invalid_grant"}');
  await page.evaluate(() => void globalThis.login.token());
  await until(() => imitation.numLogins > numLogins);
});

test("two tabs never use the same refresh token", async (t) => {
  const { imitation, context, page } = await logIn(t, "Auth0");
  const other = await openTab(context), { numLogins } = imitation;
  for (let round = 0; round < 50; round++) {
    for (const token of await Promise.all([page, other].map(tokenOf))) assert.match(token, /^ey/);
  }
  assert.equal(imitation.numLogins, numLogins);
});
