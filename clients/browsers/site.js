// Serves a page without content, which has the packed package and an identity provider beside it.

import { Buffer } from "node:buffer";
import { generateKeyPairSync, sign } from "node:crypto";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { extname, join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

export const ISSUER = "https://login.example.com";
const TYPES = { ".js": "text/javascript", ".html": "text/html", ".wasm": "application/wasm" };
const PAGE = `<!doctype html><link rel="icon" href="data:,">
<script type="importmap">{"imports": {"kvnode/offline": "/package/src/offline/index.js"}}</script>`;

const { publicKey, privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
export const keySet = { keys: [{ ...publicKey.export({ format: "jwk" }), kid: "test", alg: "ES256", use: "sig" }] };

export function signToken(user, { teams = ["all"], seconds = 3600, claims: more } = {}) {
  const claims = { iss: ISSUER, aud: "kvnode", sub: user, teams, ...more, exp: Math.floor(Date.now() / 1000) + seconds };
  const signed = [{ alg: "ES256", kid: "test" }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${signed}.${sign("sha256", Buffer.from(signed), { key: privateKey, dsaEncoding: "ieee-p1363" }).toString("base64url")}`;
}

/** Starts an HTTP server that does not keep the tests running, and returns its URL. */
export async function serve(handler) {
  const server = createServer(handler).listen(0, "127.0.0.1").unref();
  await once(server, "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

/** Returns the site's URL, and `logins`, in which a test sets the options of each user's next tokens. */
export async function startSite() {
  const logins = {};
  const url = await serve(async (request, response) => {
    const { pathname } = new URL(request.url, "http://site");
    const [, first, user] = pathname.split("/");
    if (first === "token") return response.end(signToken(user, logins[user]));
    if (first === "clear") return response.setHeader("Clear-Site-Data", '"storage"').end();
    if (first === "") return response.setHeader("Content-Type", "text/html").end(PAGE);
    const isPacked = ["package", "project"].includes(first);
    const folder = isPacked ? process.env.PACKAGE_DIR : fileURLToPath(new URL(".", import.meta.url));
    const content = await readFile(join(folder, pathname)).catch(() => null);
    response.writeHead(content ? 200 : 404, { "Content-Type": TYPES[extname(pathname)] ?? "text/plain" }).end(content);
  });
  return { url, logins };
}
