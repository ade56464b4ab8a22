// What the upgrade tests in a browser share. A version is "released" or "today", as browser.sh has built them.

/* global store, docs */

import { join } from "node:path";
import process from "node:process";
import { TIMEOUT_MS } from "../../../server/console/test/nodes.js";

/** Chooses the program of the nodes that start from now on. */
export function install(version) {
  process.env.KVNODE = join(process.env.WORK, version);
}

export function sync(tab) {
  return tab.evaluate((ms) => store.sync({ signal: AbortSignal.timeout(ms) }), TIMEOUT_MS);
}

/** Adds 1 to a document's sum, and the name to its edits. */
export async function edit(tab, key, name) {
  await tab.evaluate(openForm, key);
  await tab.evaluate(saveForm, name);
}

// These run in the page.
export const read = async (key) => (await docs.get(key)).json();
export const numPending = () => store.status().pending.length;
export const blocked = () => store.status().blocked.map(({ key, reason }) => [key, reason]);
export const pending = () => store.status().pending.map(({ id, key, reason, base, value }) =>
  ({ id, key, reason, base: base.json(), value: value.json() }));

export async function openStore(version, url, user, handlers) {
  const { open } = await import(`/package/${version}/src/offline/index.js`);
  const token = async () => (await fetch(`/token/${user}`)).text();
  globalThis.requests = [];
  const recordingFetch = (target, options) => {
    globalThis.requests.push(String(target));
    return fetch(target, options);
  };
  globalThis.store = await open({ url, user, token, tables: ["docs"], handlers, fetch: recordingFetch });
  globalThis.docs = store.table("docs");
}

export async function openForm(key) {
  globalThis.form = await docs.get(key);
}

export async function saveForm(name) {
  const { n, edits } = globalThis.form.json();
  await docs.save(globalThis.form, { n: n + 1, edits: { ...edits, [name]: true } });
}
