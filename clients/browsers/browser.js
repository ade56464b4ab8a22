// Drives the headless browser that BROWSER names, which is Chromium or Firefox.

import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, readdirSync } from "node:fs";
import { basename, join } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import puppeteer from "puppeteer-core";
import { scratch, TIMEOUT_MS } from "../../internal/server/console/test/nodes.js";

export const isFirefox = basename(process.env.BROWSER).includes("firefox");

/** Neither browser may look up a name, so they reach nothing but the tests' own servers. */
const CHROMIUM_FLAGS = ["--disable-gpu", "--disable-quic", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];
const FIREFOX_SETTINGS = { "network.dns.disabled": true, "dom.storageManager.prompt.testing": true };
/**
 * Firefox reports a request that gets no answer, or nginx's own 502, like an exception, even if a script catches it.
 * While connections are being cut, it sometimes names a repeated header, which Network cannot send.
 */
const FAILED_REQUEST = /^Cross-Origin Request Blocked.*(request did not succeed|Status code: 502|Multiple CORS header)/;

const HANDLED = "the page has handled: ";

/** Runs in the page. Firefox reports a rejection even if a listener has handled it with preventDefault. */
function logHandledRejections(prefix) {
  globalThis.addEventListener("unhandledrejection", (event) => setTimeout(() => {
    if (event.defaultPrevented) console.debug(prefix + event.reason?.message);
  }));
}

export class Browser {
  /** The exceptions that no script has caught. */
  problems = [];
  #handled = [];
  #profile = mkdtempSync(join(scratch, "profile-"));
  #settings;
  #running;

  /** @param settings Further settings for Firefox. */
  constructor(settings = {}) {
    this.#settings = settings;
  }

  /** Opens a tab, after starting the browser if it is not running. */
  async open(url, viewport = { width: 390, height: 844 }) {
    this.#running ??= puppeteer.launch({
      browser: isFirefox ? "firefox" : "chrome",
      executablePath: process.env.BROWSER,
      userDataDir: this.#profile,
      args: isFirefox ? [] : [...CHROMIUM_FLAGS, ...process.getuid() === 0 ? ["--no-sandbox"] : []],
      extraPrefsFirefox: { ...FIREFOX_SETTINGS, ...this.#settings },
      timeout: 2 * TIMEOUT_MS,
    });
    const page = await (await this.#running).newPage({ type: "window" });
    page.setDefaultTimeout(TIMEOUT_MS);
    page.on("pageerror", (error) => FAILED_REQUEST.test(error?.message) || this.problems.push(error?.stack ?? error));
    if (isFirefox) {
      page.on("console", (log) => this.#handled.push(...log.text().split(HANDLED).slice(1)));
      await page.evaluateOnNewDocument(logHandledRejections, HANDLED);
    }
    await page.setViewport(viewport);
    await page.goto(url);
    return page;
  }

  /** Kills all its processes. The next tab starts it again, with the same profile. */
  async kill() {
    const child = (await this.#running).process();
    this.#running = undefined;
    process.kill(-child.pid, "SIGKILL");
    await once(child, "exit");
    // Puppeteer now restores Firefox's settings, and deletes its own. A start in the middle of that would fail.
    const isPuppeteers = (name) => name.endsWith(".puppeteer") || name === "user.js";
    await eventually(() => assert.deepEqual(readdirSync(this.#profile).filter(isPuppeteers), []));
  }

  async close() {
    await (await this.#running)?.close();
    const isHandled = (problem) => this.#handled.some((message) => `${problem}\n`.includes(`: ${message}\n`));
    assert.deepEqual(this.problems.filter((problem) => !isHandled(problem)), []);
  }
}

/** Repeats a check until it no longer throws, and returns its result. */
export async function eventually(check, timeoutMs = TIMEOUT_MS) {
  for (const deadline = Date.now() + timeoutMs; ; await sleep(100)) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
}

/** Waits until a function returns the expected value in a page. */
export function expectIn(page, read, expected, ...args) {
  return eventually(async () => assert.deepEqual(await page.evaluate(read, ...args), expected));
}
