// The process of y-websocket's server or of Hocuspocus, each with its defaults.

import { once } from "node:events";
import { join } from "node:path";
import { WebSocketServer } from "ws";
import * as Y from "yjs";
import { ownCpuMs, serve, until } from "./processes.js";

/** @import { Server } from "./session.js" */
/** @typedef {Pick<Server, "port" | "create" | "flush" | "read">} Peer */

/** @returns {Promise<Peer>} */
async function startYWebsocket() {
  const { getYDoc, setupWSConnection } = await import("@y/websocket-server/utils");
  const server = new WebSocketServer({ host: "127.0.0.1", port: 0 }).on("connection", setupWSConnection);
  await once(server, "listening");
  return {
    port: server.address().port,
    create: async (name, text) => getYDoc(name).getText().insert(0, text),
    flush: async () => {}, // it stores nothing
    read: async (name) => getYDoc(name).getText().toString(),
  };
}

/**
 * @param {string} folder
 * @returns {Promise<Peer>}
 */
async function startHocuspocus(folder) {
  const { Server } = await import("@hocuspocus/server"), { SQLite } = await import("@hocuspocus/extension-sqlite");
  const sqlite = new SQLite({ database: join(folder, "documents.sqlite") });
  const server = new Server({ address: "127.0.0.1", port: 0, quiet: true, extensions: [sqlite] });
  const hocuspocus = await server.listen(), { debouncer, documents } = hocuspocus;
  const isStoring = (/** @type {string} */ name) => debouncer.isCurrentlyExecuting(`onStoreDocument-${name}`);
  return {
    port: server.address.port,
    async create(documentName, text) {
      const doc = new Y.Doc();
      doc.getText().insert(0, text);
      await sqlite.configuration.store({ documentName, state: Buffer.from(Y.encodeStateAsUpdate(doc)) });
    },
    async flush() {
      hocuspocus.flushPendingStores();
      await until(() => ![...documents.keys()].some(isStoring));
    },
    async read(documentName) {
      const doc = new Y.Doc();
      Y.applyUpdate(doc, await sqlite.configuration.fetch({ documentName }));
      return doc.getText().toString();
    },
  };
}

/** @type {Peer} */
let peer;
serve({
  /** @type {(kind: string, folder: string) => Promise<number>} */
  async start(kind, folder) {
    peer = await (kind === "hocuspocus" ? startHocuspocus(folder) : startYWebsocket());
    return peer.port;
  },
  create: (/** @type {string} */ name, /** @type {string} */ text) => peer.create(name, text),
  read: (/** @type {string} */ name) => peer.read(name),
  flush: () => peer.flush(),
  cpuMs: ownCpuMs,
});
