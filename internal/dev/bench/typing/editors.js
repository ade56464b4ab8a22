// One client of each system, behind a common interface.

import { Buffer } from "node:buffer";
import * as Y from "yjs";

/** @import { Script } from "./script.js" */
/** @import { Kind } from "./trials.js" */

/**
 * @typedef {object} Editor
 * @property {() => string} text
 * @property {(script: Script) => number[]} progress How many keys of each typist the text has.
 * @property {(index: number, character: string) => void} insert
 * @property {(listener: () => void) => void} subscribe
 * @property {() => boolean} isSaved Whether the server has answered all edits, if it answers them at all.
 * @property {() => Promise<number>} [numWrites] Without this, each key is one message.
 * @property {() => unknown} close
 */
/**
 * @typedef {object} Login
 * @property {string} address
 * @property {string} document
 * @property {number} [typist] Without it, the client only watches.
 * @property {string} [token]
 * @property {string} [client] The URL of the sources of kvnode's package.
 */

/** Typists have consecutive IDs in Yjs, which take as many bytes as random ones. */
const FIRST_CLIENT_ID = 2 ** 31;

/** @type {Record<Kind, (login: Login) => Promise<Editor>>} */
export const OPENERS = {
  async "kvnode"(login) {
    const { store, key, numWrites } = await openStore(login), editor = await store.table("notes").edit(key);
    return {
      text: () => editor.value?.text ?? "",
      progress: (script) => script.progress(editor.value?.text ?? ""),
      insert: (index, character) => editor.change((value) => {
        value.text = value.text.slice(0, index) + character + value.text.slice(index);
      }),
      subscribe: (listener) => editor.subscribe(listener),
      isSaved: () => !editor.unsaved && store.status().pending.length === 0,
      numWrites,
      close: () => editor.close().then(() => store.close()),
    };
  },

  async "kvnode-yjs"(login) {
    const { KvnodeProvider } = await import(`${login.client}yjs/index.js`);
    const { store, key, numWrites } = await openStore(login), doc = newDoc(login.typist);
    const provider = new KvnodeProvider(doc, { table: store.table("notes"), key, pointer: "/body" });
    await provider.ready;
    return {
      ...editing(doc),
      isSaved: () => !provider.unsaved && store.status().pending.length === 0,
      numWrites,
      close: () => provider.destroy().then(() => store.close()),
    };
  },

  async "y-websocket"({ address, document, typist }) {
    const { WebsocketProvider } = await import("y-websocket");
    const doc = newDoc(typist), options = { disableBc: true };
    const provider = new WebsocketProvider(`ws://${address}`, document, doc, options);
    return { ...editing(doc), isSaved: () => true, close: () => destroy(provider, doc) };
  },

  async "hocuspocus"({ address, document, typist }) {
    const { HocuspocusProvider } = await import("@hocuspocus/provider");
    const doc = newDoc(typist), options = { url: `ws://${address}` };
    const provider = new HocuspocusProvider({ ...options, name: document, document: doc });
    return { ...editing(doc), isSaved: () => !provider.hasUnsyncedChanges, close: () => destroy(provider, doc) };
  },
};

/** @param {number} [typist] */
function newDoc(typist) {
  const doc = new Y.Doc();
  if (typist !== undefined) doc.clientID = FIRST_CLIENT_ID + typist;
  return doc;
}

/**
 * @param {Y.Doc} doc
 * @returns {Pick<Editor, "text" | "progress" | "insert" | "subscribe">}
 */
function editing(doc) {
  const text = doc.getText();
  return {
    text: () => text.toString(),
    // Building a text of 100 kB for each key would cost more than Yjs itself does.
    progress: ({ typists }) => typists.map((_, typist) => Y.getState(doc.store, FIRST_CLIENT_ID + typist)),
    insert: (index, character) => text.insert(index, character),
    subscribe: (listener) => text.observe(listener),
  };
}

/** @param {{destroy: () => void}[]} objects */
function destroy(...objects) {
  for (const object of objects) object.destroy();
}

/**
 * Opens a device that keeps the answers to its pushes, so that its delivered writes can be counted afterwards.
 * @param {Login} login
 */
async function openStore({ address, document, token, client }) {
  const { open } = await import(`${client}offline/index.js`), { inMemory } = await import(`${client}offline/memory.js`);
  const { decodeAnswers, DELIVERED } = await import(`${client}offline/push-codec.js`);
  /** @type {Uint8Array[][]} The chunks of each answer. */
  const messages = [];
  /** @type {typeof fetch} */
  const recordingFetch = async (resource, init) => {
    const response = await fetch(resource, init);
    if (response.ok && /\/v1\/push($|\?)/.test(resource)) messages.push(recordChunks(response.body));
    return response;
  };
  const numWrites = async () => {
    const arrived = messages.filter((chunks) => chunks.length > 0);
    const answers = await Promise.all(arrived.map((chunks) => decodeAnswers(Buffer.concat(chunks))));
    return answers.flat().filter(({ outcome }) => outcome === DELIVERED).length;
  };
  const url = `http://${address}`;
  const options = { url, tables: ["notes"], token, siblingValues: false, fetch: recordingFetch };
  const store = await open({ ...options, ...inMemory() });
  await store.sync();
  return { store, key: `team/${document}/note`, numWrites };
}

/**
 * Returns a list that gets the chunks of a body as the client reads them. A copy of the response would count towards
 * the client's time.
 * @param {ReadableStream<Uint8Array>} body
 */
function recordChunks(body) {
  const reader = body.getReader(), chunks = [];
  const read = async () => {
    const result = await reader.read();
    if (result.value) chunks.push(result.value);
    return result;
  };
  Object.assign(body, { getReader: () => ({ read }) });
  return chunks;
}
