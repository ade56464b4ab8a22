// What a person can do. This module runs in the browser.

import { Client } from "../../../../../clients/javascript/src/index.js";
import { open } from "../../../../../clients/javascript/src/offline/index.js";

let store, client, options, waiting = new AbortController();

export async function logIn(user, token) {
  const url = globalThis.location.origin;
  client = new Client(url, { token });
  options = { url, user, token: () => token, tables: ["lists"] };
  await reopen();
}

export async function reopen() {
  store = await open(options);
}

export const close = () => store.close();
export const createSpace = () => store.spaces.create({ name: "Home" });
export const invite = async (id) => (await store.spaces.invite(id, { role: "writer" })).code;
export const join = (code) => store.spaces.join(code);
export const remove = (id, user) => store.spaces.remove(id, user);
export const put = (key, value) => store.table("lists").put(key, value).then(() => {});
export const get = async (key) => (await store.table("lists").get(key)).json();
export const upload = (key, text) => store.attachments("photos").put(key, new Blob([text]));
export const erase = (key) => Promise.all(["lists", "photos"].map((table) => client.table(table).erase(key)));
export const sync = () => store.sync({ signal: AbortSignal.any([waiting.signal, AbortSignal.timeout(60_000)]) });

/** Makes each sync fail at once, until resumeWaiting. The store still delivers its writes when it can. */
export const stopWaiting = () => waiting.abort();

export function resumeWaiting() {
  waiting = new AbortController();
}

export async function addOne(key) {
  await store.table("lists").modify(key, (entry) => ({ count: entry.json().count + 1 }));
}

/** Recovers all that is listed as lost, and returns how much that was. */
export async function recover() {
  const { lost } = store.status();
  for (const entry of lost) await store.recover(entry);
  return lost.length;
}

/** Lists what the store has yet to deliver or decide. */
export function unsettled() {
  const { pending, blocked, lost, undecided } = store.status();
  const entries = [...pending, ...blocked, ...lost].map(({ table, key, reason }) => `${table} ${key} ${reason ?? ""}`);
  return undecided > 0 ? [...entries, `${undecided} undecided`] : entries;
}
