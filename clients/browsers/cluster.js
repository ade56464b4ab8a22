// Starts nodes that accept the site's tokens, a load balancer, and a network that can fail.

import { Buffer } from "node:buffer";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { request as forward } from "node:http";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { Transform } from "node:stream";
import { freeAddress, launch, scratch, shell, startNode } from "../../internal/server/console/test/nodes.js";
import { eventually } from "./browser.js";
import { ISSUER, keySet, serve } from "./site.js";

export const ROUND_TRIP_MS = 150;

/** Each node's `client` is an administrator's. */
export async function startCluster(site, names, ...more) {
  return startNodes(site, names, await addUsers("--write '*:user/{sub}/' --write '*:team/{teams}/'"), ...more);
}

/** Writes a users file with an administrator and the site's issuer, and returns the administrator's token. */
export async function addUsers(issuerFlags) {
  const token = await shell("kvnode user add root --admin '*' --token --users users.yaml");
  writeFileSync(join(scratch, "cluster.secret"), "the secret of a cluster in a test\n");
  writeFileSync(join(scratch, "keys.json"), JSON.stringify(keySet));
  await shell(`kvnode user issuer add app --users users.yaml --issuer ${ISSUER} --audience kvnode --keys keys.json ` +
    issuerFlags);
  return token;
}

/** Starts nodes with the users file and the token of addUsers. */
export async function startNodes(site, names, token, ...more) {
  const nodes = [];
  for (const name of names) {
    const access = ["--users", "users.yaml", "--cluster-secret-file", "cluster.secret", "--allow-origin", site.url];
    const flags = ["--data", name, "--storage", "disk", ...access, ...more];
    nodes.push(await startNode(name, nodes.length > 0 ? [...flags, "--join", nodes[0].route] : flags, { token }));
  }
  return nodes;
}

export async function restart(node, signal) {
  node.process.kill(signal);
  await once(node.process, "exit");
  await node.start();
}

/** Starts nginx, which gives each request to the next node, and returns its URL. */
export async function startBalancer(nodes) {
  const address = await freeAddress();
  writeFileSync(join(scratch, "nginx.conf"), `
    daemon off; master_process off; pid nginx.pid; error_log stderr crit;
    events {}
    http {
      access_log off;
      client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
      upstream nodes { ${nodes.map(({ http }) => `server ${http} fail_timeout=1s;`).join(" ")} }
      server {
        listen ${address};
        location / { proxy_pass http://nodes; proxy_http_version 1.1; proxy_set_header Host $http_host; }
      }
    }`);
  launch(["-p", scratch, "-c", "nginx.conf", "-e", "stderr"], "inherit", "nginx");
  await eventually(() => fetch(`http://${address}/readyz`));
  return `http://${address}`;
}

/** Starts a proxy that delays all bytes in both directions, and returns its URL. */
export async function startDelay(target, ms) {
  const { hostname: host, port } = new URL(target);
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host, port, noDelay: true });
    for (const [from, to] of [[near, far], [far, near]]) {
      from.on("data", (chunk) => setTimeout(() => to.write(chunk), ms));
      from.on("close", () => setTimeout(() => to.end(), ms));
      from.on("error", () => {}).unref(); // it also closes
    }
  }).listen(0, "127.0.0.1").unref();
  await once(server, "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

/** Network is one user's way to the cluster. It has latency, and another origin than the site. */
export class Network {
  /** It decides for each push whether the answer is lost, after the cluster has given it. */
  losesAnswer = () => false;
  lostAnswers = 0;
  /** The number of answers by status. */
  statuses = {};
  /** The bytes of the bodies in both directions. */
  bodyBytes = 0;
  /** The speed of each answer. */
  bytesPerMs = Infinity;
  /** It passes on an answer only when that is complete, like a proxy that scans for viruses. */
  holdsAnswers = false;
  #isUp = true;
  #sockets = new Set();

  static async start(url, roundTripMs = ROUND_TRIP_MS) {
    const network = new Network(), target = roundTripMs > 0 ? await startDelay(url, roundTripMs / 2) : url;
    network.url = await serve((request, response) => network.#relay(target, request, response));
    return network;
  }

  /** The bytes in both directions, including headers. */
  get bytes() {
    return [...this.#sockets].reduce((sum, socket) => sum + socket.bytesRead + socket.bytesWritten, 0);
  }

  cut() {
    this.#isUp = false;
    for (const socket of this.#sockets) socket.destroy();
  }

  heal() {
    this.#isUp = true;
  }

  #relay(target, request, response) {
    const hangUp = () => request.socket.destroy();
    if (!this.#isUp) return hangUp();
    this.#sockets.add(request.socket);
    const count = (chunk) => this.bodyBytes += chunk.length;
    const upstream = forward(target + request.url, { method: request.method, headers: request.headers }, (answer) => {
      this.statuses[answer.statusCode] = (this.statuses[answer.statusCode] ?? 0) + 1;
      if (request.method === "POST" && request.url.includes("push") && answer.statusCode === 200 && this.losesAnswer()) {
        this.lostAnswers++;
        return answer.resume().on("close", hangUp);
      }
      response.writeHead(answer.statusCode, answer.headers);
      if (this.holdsAnswers) return answer.toArray().then((chunks) => response.end(Buffer.concat(chunks)), hangUp);
      response.flushHeaders();
      answer.on("error", hangUp);
      const transform = (chunk, _, done) => setTimeout(done, chunk.length / this.bytesPerMs, null, chunk);
      const paced = this.bytesPerMs < Infinity ? answer.pipe(new Transform({ transform })) : answer;
      paced.on("data", count).pipe(response);
    });
    response.on("close", () => response.writableFinished || upstream.destroy());
    request.on("data", count).pipe(upstream.on("error", hangUp));
  }
}

/** Opens a store in a page, as the global `store`, and its table as `docs`. */
export function openStore(page, url, user, table = "docs") {
  return page.evaluate(async (url, user, table) => {
    const { open } = await import("kvnode/offline");
    const token = async () => (await fetch(`/token/${user}`)).text();
    const recordingFetch = (...args) => {
      globalThis.lastRequestAt = Date.now();
      return fetch(...args);
    };
    globalThis.store = await open({ url, user, token, tables: [table], fetch: recordingFetch });
    globalThis.docs = globalThis.store.table(table);
  }, url, user, table);
}
