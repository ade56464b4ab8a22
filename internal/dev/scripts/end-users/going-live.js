// The operator and the users of docs/start/going-live.md. going-live.sh runs this, and provides the shell
// functions. Each test continues where the last one has ended.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { get } from "node:https";
import test, { after } from "node:test";
import { promisify } from "node:util";
import Provider from "oidc-provider";
import { chromium } from "playwright-core";
import { until } from "./harness.js";
import { newKey } from "./provider.js";
import { startS3 } from "./s3.js";

const { CHROMIUM, ISSUER, ROOT, S3, SITE } = process.env, origin = `https://${SITE}`;
const shell = async (line) => (await promisify(execFile)("bash", ["-euo", "pipefail", "-c", line])).stdout;
const follow = (...headings) => shell(headings.map((heading) => `follow "${heading}"`).join("\n"));

const provider = new Provider(ISSUER, {
  clients: [{
    client_id: "shopping", token_endpoint_auth_method: "none", redirect_uris: [`${origin}/`],
    grant_types: ["authorization_code", "refresh_token"],
  }],
  jwks: { keys: [newKey()] },
  cookies: { keys: ["secret"] },
  clientBasedCORS: (_, from) => from === origin,
  issueRefreshToken: () => true,
  // The page renews a token 30 seconds before it expires.
  ttl: { AccessToken: 33, RefreshToken: 3600, IdToken: 3600, Grant: 3600, Interaction: 3600, Session: 3600 },
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub }) }),
  features: {
    resourceIndicators: {
      defaultResource: () => "urn:kvnode",
      useGrantedResource: () => true,
      getResourceServerInfo: () => ({ scope: "", audience: "kvnode", accessTokenFormat: "jwt" }),
    },
  },
});
let numRenewals = 0;
provider.on("refresh_token.consumed", () => numRenewals++);
provider.listen(new URL(ISSUER).port, "127.0.0.1").unref();
await startS3(new URL(S3).port);

// The provider's forms name a web font, which must not be looked up.
const args = [`--host-resolver-rules=MAP ${SITE} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1`];
const browser = await chromium.launch({ executablePath: CHROMIUM, args });
after(() => browser.close());
let anna, ben;

/** Unlike the browser, this verifies the certificate. */
async function statusOf(path) {
  const ca = readFileSync(`${ROOT}/var/lib/caddy/.local/share/caddy/pki/authorities/local/root.crt`);
  const request = get({ host: "127.0.0.1", servername: SITE, headers: { Host: SITE }, path, ca });
  const [response] = await once(request, "response");
  return response.resume().statusCode;
}

async function logIn(user, url) {
  const page = await browser.newPage({ ignoreHTTPSErrors: true });
  page.setDefaultTimeout(60_000);
  page.on("pageerror", console.error);
  if (url.includes("#join=")) page.once("dialog", (dialog) => dialog.accept());
  await page.goto(url, { waitUntil: "commit" });
  await page.fill("[name=login]", user);
  await page.fill("[name=password]", "any");
  await page.getByRole("button", { name: "Sign-in" }).click();
  await page.getByRole("button", { name: "Continue" }).click();
  await page.waitForSelector("#add");
  return page;
}

async function expectList(page, items, status = "Online, 0 to deliver") {
  let shown;
  await until(async () => {
    shown = await page.locator("#status, #items").allTextContents();
    return shown[0] === status && shown[1] === items;
  }, () => shown.join(": "));
}

test("the server publishes the page and the API over HTTPS, and nothing else", async () => {
  await follow("Start the node", "Create the tables", "Serve it over HTTPS");
  await until(() => statusOf("/").catch(() => false));
  const expected = { "/": 200, "/readyz": 200, "/v1/tables": 401, "/ui/": 404, "/metrics": 404, "/anna.txt": 404 };
  for (const [path, status] of Object.entries(expected)) assert.equal(await statusOf(path), status, path);
});

test("an invitation outlasts the login, and a stranger gets a list of her own", async () => {
  anna = await logIn("provider|anna", origin);
  await anna.fill("#add input", "milk");
  await anna.click("#add button");
  const [link] = await Promise.all([
    anna.waitForEvent("dialog").then((dialog) => dialog.accept().then(() => dialog.defaultValue())),
    anna.getByText("Share").click(),
  ]);
  ben = await logIn("ben", link);
  await ben.click("#items button");
  for (const page of [anna, ben]) await expectList(page, "2 × milk +");
  const mia = await logIn("mia", origin);
  await expectList(mia, "");
  await mia.close();
  assert.ok(!(await shell("inside journalctl")).includes(link.split("=")[1]));
});

test("an upgrade keeps the data, and the pages continue with renewed tokens", async () => {
  const pid = () => shell("inside systemctl show kvnode --property MainPID"), before = await pid();
  await follow("Back up continuously");
  await shell("offer_later");
  await follow("Upgrade");
  assert.match(await shell("inside dpkg-query --show kvnode"), /\+later/);
  assert.notEqual(await pid(), before);
  await anna.click("#items button");
  for (const page of [anna, ben]) await expectList(page, "3 × milk +");
  assert.ok(numRenewals > 0);
});

test("a new server gets the list and its members, and every edit counts", async () => {
  await shell("inside systemctl stop kvnode-backup"); // which saves the last changes
  await anna.click("#items button");
  for (const page of [anna, ben]) await expectList(page, "4 × milk +");
  await shell("inside cp /etc/kvnode/backup.{key,env} /srv");
  await shell("inside apt-get purge -y kvnode; inside systemctl stop caddy");
  await ben.click("#items button");
  await expectList(ben, "5 × milk +", "Offline, 1 to deliver");
  await ben.context().setOffline(true);

  await follow("Start the node");
  await shell("inside cp /srv/backup.{key,env} /etc/kvnode");
  await follow("Replace a lost server", "Serve it over HTTPS");
  await expectList(anna, "3 × milk +");
  await Promise.all([anna.waitForEvent("load"), anna.getByText("Recover what the server has lost").click()]);
  await expectList(anna, "4 × milk +");
  await ben.context().setOffline(false);
  for (const page of [anna, ben]) await expectList(page, "5 × milk +");
  await ben.reload();
  await expectList(ben, "5 × milk +");
});

test("the new server continues the backup", async () => {
  const list = `inside bash -ac '. /etc/kvnode/backup.env; kvnode backup ls "$DESTINATION" --output json'`;
  await until(async () => JSON.parse(await shell(list)).periods.length === 2);
  assert.equal(await statusOf("/statusz"), 200);
});
