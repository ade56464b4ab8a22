// Runs the browser's store of `kvnode torture --forms --browser` in a real page, with IndexedDB.
//
// BROWSER is the path of the browser. The arguments are a node's URL, a table, and the folder with the client's source.
// The page is reloaded from time to time, also while it is offline, so its pending writes must be in the database.

import { readFile } from "node:fs/promises";
import { request as forward } from "node:http";
import { basename, join } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";
import { Browser } from "../../../../clients/browsers/browser.js";
import { serve } from "../../../../clients/browsers/site.js";

/** @import { IncomingMessage, ServerResponse } from "node:http" */

const SAVES_PER_RELOAD = 50;
const PAGE = '<!doctype html><link rel="icon" href="data:,">';

const [nodeURL, table, folder] = process.argv.slice(2);

/**
 * Serves the page, the source and the node's API from one origin, so that the nodes need no flag for it.
 * @param {IncomingMessage} request
 * @param {ServerResponse} response
 */
async function respond(request, response) {
  const { pathname } = new URL(request.url, "http://site");
  if (pathname === "/") return response.setHeader("Content-Type", "text/html").end(PAGE);
  if (pathname.startsWith("/v1/")) return relay(request, response);
  const source = await readFile(join(folder, pathname)).catch(() => null);
  response.writeHead(source ? 200 : 404, { "Content-Type": "text/javascript" }).end(source);
}

/**
 * Passes a request on to the node. If that link is cut, the page loses its connection too.
 * @param {IncomingMessage} request
 * @param {ServerResponse} response
 */
function relay(request, response) {
  const hangUp = () => request.socket.destroy();
  const upstream = forward(nodeURL + request.url, { method: request.method, headers: request.headers }, (answer) => {
    response.writeHead(answer.statusCode, answer.headers).flushHeaders();
    answer.on("error", hangUp).pipe(response);
  });
  response.on("close", () => response.writableFinished || upstream.destroy());
  request.pipe(upstream.on("error", hangUp));
}

function openForms() {
  return page.evaluate(async (table) => {
    const { openForms } = await import("/forms.mjs");
    globalThis.formsOfPage = await openForms(globalThis.location.origin, table);
  }, table);
}

/** The browser has a process group of its own, which would outlast this process. */
async function exit() {
  await browser.kill();
  process.exit();
}

const browser = new Browser();
const page = await browser.open(await serve(respond));
process.removeAllListeners("SIGTERM").on("SIGTERM", exit); // Puppeteer's own listener would not exit
page.on("console", (message) => message.type() === "warn" && console.error("browser:", message.text()));
await openForms();

console.log(basename(process.env.BROWSER));
let numSaves = 0;
for await (const line of createInterface({ input: process.stdin })) {
  const edit = JSON.parse(line);
  const answer = await page.evaluate((edit) => globalThis.formsOfPage.answer(edit), edit);
  if (edit.action === "save") numSaves++;
  if (edit.action === "save" && numSaves % SAVES_PER_RELOAD === 0) {
    await page.reload();
    await openForms();
  }
  const [uncaught] = browser.problems;
  console.log(JSON.stringify(uncaught ? { outcome: "refused", message: `the page has thrown ${uncaught}` } : answer));
}
await exit();
