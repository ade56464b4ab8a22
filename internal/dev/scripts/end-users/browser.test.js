// A page in Chromium, which reaches a node of another origin over TLS.

import assert from "node:assert/strict";
import { createHash, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import test, { after } from "node:test";
import { chromium } from "playwright-core";
import { cwd, expiryOf, kvnode, provider, setUpUsers, start, until } from "./harness.js";

const site = createServer((request, response) => {
  const isScript = /^\/[\w-]+\.js$/.test(request.url);
  response.writeHead(200, { "Content-Type": isScript ? "text/javascript" : "text/html" });
  const script = new URL(`../../../../clients/javascript/src${request.url}`, import.meta.url);
  response.end(isScript ? readFileSync(script) : "");
});
await once(site.listen(0, "127.0.0.1").unref(), "listening");
const { port } = site.address();

await setUpUsers();
await kvnode("cert", "create-ca");
await kvnode("cert", "create-node", "a", "127.0.0.1");
const node = await start("a", "--tls-cert=certs/node-a.crt", "--tls-key=certs/node-a.key", `--allow-origin=http://127.0.0.1:${port}`);
const url = node.address.includes("://") ? node.address : `https://${node.address}`;
await kvnode("table", "create", "notes", "--documents", "--addr", url, "--cacert=certs/ca.crt", "--token-file=root.token");

const publicKey = new X509Certificate(readFileSync(join(cwd, "certs/node-a.crt"))).publicKey.export({ type: "spki", format: "der" });
const trust = `--ignore-certificate-errors-spki-list=${createHash("sha256").update(publicKey).digest("base64")}`;
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: [trust] });
after(() => browser.close());

/** Opens a page whose global `notes` is a table, which gets its tokens from a function. */
async function openPage(host, token) {
  const page = await browser.newPage();
  await page.exposeFunction("token", token);
  await page.goto(`http://${host}:${port}/`);
  await page.evaluate(async (url) => {
    const { Client } = await import("/index.js");
    globalThis.notes = new Client(url, { token: () => globalThis.token() }).table("notes");
  }, url);
  return page;
}

test("ten watches do not stall a page, and outlast their token", async (t) => {
  let token;
  const page = await openPage("127.0.0.1", async () => token ??= await provider.logIn("anna", 8));
  await page.evaluate(async () => {
    globalThis.seen = [];
    const follow = async (watch) => { for await (const { type, entry } of watch) globalThis.seen.push(entry?.key ?? type); };
    for (let i = 0; i < 10; i++) follow(await globalThis.notes.watch({ prefix: "anna/", signal: AbortSignal.timeout(120_000) }));
  });
  const put = (key) => page.evaluate(async (key) => {
    const start = performance.now();
    await globalThis.notes.put(key, {});
    return Math.round(performance.now() - start);
  }, key);
  const count = (key) => page.evaluate((key) => globalThis.seen.filter((seen) => seen === key).length, key);
  t.diagnostic(`a put beside the watches took ${await put("anna/before")} ms`);

  const expiring = token;
  token = await provider.logIn("anna");
  await expiryOf(expiring);
  await put("anna/after");
  await until(async () => await count("anna/after") >= 10);
  assert.deepEqual([await count("anna/before"), await count("anna/after"), await count("reset")], [10, 10, 0]);
});

test("a page of another origin and the node's log name --allow-origin", async (t) => {
  const token = await provider.logIn("anna");
  const page = await openPage("localhost", () => token);
  for (const method of ["get", "delete"]) {
    const { code, message, ms } = await page.evaluate((method) => {
      const start = performance.now();
      return globalThis.notes[method]("anna/before").catch(({ code, message }) => ({ code, message, ms: Math.round(performance.now() - start) }));
    }, method);
    assert.equal(code, "cross_origin");
    assert.match(message, /--allow-origin/);
    t.diagnostic(`a ${method} failed after ${ms} ms`);
  }
  await until(() => /localhost.*--allow-origin/.test(node.log), () => node.log);
});
