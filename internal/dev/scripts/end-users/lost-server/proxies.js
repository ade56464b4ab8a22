// The proxies in front of the node and the bucket.

import { EventEmitter, once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer, request } from "node:http";
import { pipeline } from "node:stream";
import { after } from "node:test";

const servers = [];
after(() => servers.forEach((server) => server.close().closeAllConnections()));

/** Returns the URL of a new server. If handle throws, the connection is reset. */
async function listen(handle) {
  const server = createServer((from, to) => handle(from, to).catch(() => to.destroy()));
  servers.push(server);
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

function forward(from, port) {
  return new Promise((resolve, reject) => {
    const { url: path, method, headers } = from;
    pipeline(from, request({ host: "127.0.0.1", port, path, method, headers }, resolve).on("error", reject), () => {});
  });
}

function relay(answer, to) {
  to.writeHead(answer.statusCode, answer.headers).flushHeaders();
  pipeline(answer, to, () => {});
}

/** Site serves the page, and passes the API on to the node at nodePort, if that is set. */
export class Site {
  nodePort;

  async start() {
    this.url = await listen(async (from, to) => {
      if (from.url === "/") return to.writeHead(200, { "Content-Type": "text/html" }).end();
      if (/^(\/[\w-]+)+\.js$/.test(from.url)) {
        const script = await readFile(new URL(`../../../../..${from.url}`, import.meta.url));
        return to.writeHead(200, { "Content-Type": "text/javascript" }).end(script);
      }
      return this.nodePort ? relay(await forward(from, this.nodePort), to) : to.destroy();
    });
    return this;
  }
}

const REFUSALS = { InternalError: 500, SlowDown: 503, QuotaExceeded: 403 };

/** FaultyBucket injects faults into the requests to an S3 service. It emits the kind of each that is answered. */
export class FaultyBucket extends EventEmitter {
  /**
   * Gets the kind of a request, such as "PUT log". It may return one of REFUSALS, "lost request" or "lost answer".
   * @type {((kind: string) => string | undefined) | undefined}
   */
  fault;
  #counts = new Map();

  async start(port) {
    this.url = await listen(async (from, to) => {
      const kind = kindOf(from), fault = this.fault?.(kind);
      if (fault === "lost request") return to.destroy();
      if (fault in REFUSALS) return to.writeHead(REFUSALS[fault]).end(`<Error><Code>${fault}</Code></Error>`);
      const answer = await forward(from, port);
      this.#counts.set(kind, this.count(kind) + 1);
      this.emit(kind);
      if (fault !== "lost answer") return relay(answer, to);
      answer.resume();
      return to.destroy();
    });
    return this;
  }

  /** Returns how many requests of a kind the service has answered. */
  count(kind) {
    return this.#counts.get(kind) ?? 0;
  }
}

function kindOf({ method, url }) {
  if (url.includes("continuation-token=")) return "next page";
  return url.includes("?") ? "list" : `${method} ${url.split("/")[3]}`; // of /BUCKET/PREFIX/FOLDER
}
