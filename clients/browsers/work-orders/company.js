// The servers and the people of the story of the work orders.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import process from "node:process";
import { pathToFileURL } from "node:url";
import {
  env, freeAddress, repositoryFile, scratch, shell, startNode,
} from "../../../internal/server/console/test/nodes.js";
import { addUsers, Network } from "../cluster.js";
import { signToken } from "../site.js";
import { Page } from "./page.js";

/** The folders of the application's two versions. Each has the example's files and its built plugin. */
export const VERSIONS = ["v1", "v2"].map((name) => join(process.env.PACKAGE_DIR, "project", name));
export const GUIDE = readFileSync(repositoryFile("docs/start/business-app.md"), "utf8");

const load = (...path) => import(pathToFileURL(join(...path)));
const { open } = await load(process.env.PACKAGE_DIR, "package/src/offline/index.js");
const { inMemory } = await load(process.env.PACKAGE_DIR, "package/src/offline/memory.js");
export const models = await Promise.all(VERSIONS.map((folder) => load(folder, "model.js")));

/** Routes carries all traffic between the nodes, and can cut each node off from all others. */
class Routes {
  #isCut = false;
  #sockets = new Set();

  /** Returns the address at which other nodes reach the route that `target` returns. */
  async add(target) {
    const address = await freeAddress(), portOf = (one) => Number(one.split(":")[1]);
    const server = createServer((near) => {
      if (this.#isCut) return void near.destroy();
      const far = connect(portOf(target()), "127.0.0.1");
      for (const [from, to] of [[near, far], [far, near]]) {
        this.#sockets.add(from.unref());
        from.on("error", () => {}).on("close", () => to.destroy()).pipe(to);
      }
    });
    await once(server.listen(portOf(address), "127.0.0.1").unref(), "listening");
    return address;
  }

  cut() {
    this.#isCut = true;
    for (const socket of this.#sockets) socket.destroy();
    this.#sockets.clear();
  }

  heal() {
    this.#isCut = false;
  }
}

/** Starts three nodes, and sets them up with the commands of the guide. */
export async function startCompany(site) {
  const token = await addUsers(/^kvnode user issuer add app --dev (.*?[^\\])$/ms.exec(GUIDE)[1]);
  const routes = new Routes(), nodes = [], advertised = [];
  for (const name of ["a", "b", "c"]) {
    const route = await freeAddress();
    advertised.push(await routes.add(() => route));
    const access = ["--users", "users.yaml", "--cluster-secret-file", "cluster.secret", "--allow-origin", site.url];
    const peers = ["--advertise", advertised.at(-1), ...nodes.length > 0 ? ["--join", advertised[0]] : []];
    nodes.push(await startNode(name, ["--data", name, ...access, ...peers], { token }, route));
  }
  const login = { KVNODE_ADDR: nodes.map(({ http }) => http).join(), KVNODE_TOKEN: token };
  const run = (line) => shell(`export KVNODE_ADDR=${nodes[0].http} KVNODE_TOKEN=${token}; ${line}`);
  for (const [line] of GUIDE.matchAll(/^kvnode table create .*/gm)) await run(line);
  return { nodes, routes, login, run };
}

/** BackEnd keeps the example's back end running, as a supervisor would. */
export class BackEnd {
  /** The keys of the invoices that it has reported. */
  invoiced = [];
  folder = VERSIONS[0];
  numStarts = 0;
  #child;
  #running;
  #isStopped = false;

  constructor(login) {
    this.#running = this.#supervise({ ...env, ...login });
  }

  async #supervise(variables) {
    while (!this.#isStopped) {
      this.numStarts++;
      const args = [join(this.folder, "back-end.js"), join(scratch, "cursor")];
      this.#child = spawn(process.execPath, args, { env: variables, stdio: ["ignore", "pipe", "pipe"] });
      const [output, errors] = await Promise.all([this.#child.stdout.toArray(), this.#child.stderr.toArray()]);
      this.invoiced.push(...output.join("").match(/co\/\S+/g) ?? []);
      if (errors.length > 0) console.log("the back end has failed:", /^\w*Error.*/m.exec(errors.join(""))?.[0]);
    }
  }

  kill() {
    this.#child.kill("SIGKILL");
  }

  async stop() {
    this.#isStopped = true;
    this.kill();
    await this.#running;
  }
}

/** Returns a person whose store runs in this process. `connect` names the node that it uses, or none. */
export async function personInNode(name, claims, node) {
  let link = new AbortController();
  const switchedFetch = async (url, init) => {
    if (!node) throw new TypeError("offline");
    const { pathname, search } = new URL(url);
    const signal = AbortSignal.any([link.signal, init.signal ?? []].flat());
    return fetch(node.url + pathname + search, { ...init, signal });
  };
  const token = signToken(name, { claims });
  const store = await open({ url: "http://localhost", tables: ["orders"], token, fetch: switchedFetch, ...inMemory() });
  const page = new Page(store, models);
  return {
    user: `app:${name}`, token,
    call: (method, ...args) => page[method](...args),
    connect(next) {
      node = next;
      link.abort(new TypeError("the link is cut"));
      link = new AbortController();
    },
    close: () => store.close(),
  };
}

/** Returns a person whose store runs in a browser, which always uses one node. */
export async function personInBrowser(name, claims, node, site, browser) {
  const network = await Network.start(node.url), tab = await browser.open(site.url);
  const token = signToken(name, { claims });
  await tab.evaluate(async (url, token) => {
    const paths = ["kvnode/offline", "/work-orders/page.js", "/project/v1/model.js", "/project/v2/model.js"];
    const [{ open }, { Page }, ...versions] = await Promise.all(paths.map((path) => import(path)));
    globalThis.page = new Page(await open({ url, token, tables: ["orders"] }), versions);
  }, network.url, token);
  return {
    user: `app:${name}`, token,
    call: (...call) => tab.evaluate((method, ...args) => globalThis.page[method](...args), ...call),
    connect: (next) => next ? network.heal() : network.cut(),
    close: () => browser.close(),
  };
}
