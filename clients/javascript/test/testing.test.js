// kvnode/testing. Run it from the root of the repository.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { after, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { startNode } from "kvnode/testing";

const LIMIT = { timeout: 120_000 };
const scratch = mkdtempSync(join(tmpdir(), "kvnode-")), temporary = process.env.TMPDIR = join(scratch, "tmp");
mkdirSync(temporary);
after(() => rmSync(scratch, { recursive: true }));

/** Runs a program in a project that has the package, and has kvnode only on its PATH. */
async function runInProject(code, variables) {
  const project = mkdtempSync(join(scratch, "project-")), modules = join(project, "node_modules");
  mkdirSync(modules);
  symlinkSync(fileURLToPath(new URL("../..", import.meta.resolve("kvnode/testing"))), join(modules, "kvnode"));
  symlinkSync(resolve(process.env.KVNODE), join(project, "kvnode"));
  writeFileSync(join(project, "main.mjs"), code);
  const env = { PATH: project, TMPDIR: temporary, ...variables };
  return (await promisify(execFile)(process.execPath, ["main.mjs"], { cwd: project, env })).stdout;
}

test("the manual's test passes, whatever the developer's own settings are", LIMIT, async () => {
  const [, code] = /## Test your application\n.*?```js\n(.*?)```/s.exec(readFileSync("docs/guides/browser.md", "utf8"));
  const settings = { KVNODE_TOKEN_FILE: "missing", KVNODE_USERS: "missing", KVNODE_MAX_MEMORY: "nonsense" };
  assert.match(await runInProject(code, settings), /pass 1/);
  assert.deepEqual(readdirSync(temporary), []);
});

test("a node that is never closed does not keep the program running, and leaves no data", LIMIT, async () => {
  const url = await runInProject(`import { startNode } from "kvnode/testing"; console.log((await startNode()).url);`);
  assert.match(url, /^http:\/\/127.0.0.1:\d+/);
  assert.deepEqual(readdirSync(temporary), []);
});

test("a token has the grants of its claims, and closing ends the node and its stores", LIMIT, async () => {
  let store;
  {
    await using node = await startNode({
      issuer: "firm", read: ["news"], write: ["orders:{org}/"], issuerFlags: ["--require", "plan=paid"],
    });
    await node.run("table", "create", "orders", "--documents");
    const claims = { org: "acme", plan: "paid" }, whoami = (token) => node.client({ token }).whoami();
    const { name, grants } = await whoami(await node.token("-anna", claims));
    assert.equal(name, "firm:-anna");
    assert.deepEqual(grants.map((grant) => Object.values(grant).join()).sort(), ["read,news", "write,orders,acme/"]);
    await assert.rejects(whoami(await node.token("ben", { org: "acme" })), { code: "unauthenticated" });
    await assert.rejects(node.run("get", "missing", "k"), /missing/);
    store = await (await node.device("anna", claims)).open({ tables: ["orders"] });
    await store.sync();
    assert.match(node.log, /HTTP on/);
  }
  assert.equal(store.status().closed, true);
  assert.deepEqual(readdirSync(temporary), []);
});

test("an offline device hears nothing, sends nothing, and keeps its writes over a reload", LIMIT, async () => {
  await using node = await startNode({ write: ["orders"] });
  const orders = await node.client().table("orders").create({ documents: true }), anna = await node.device("anna");
  const first = await anna.open({ tables: ["orders"] });
  await first.sync();
  anna.goOffline();
  await new Promise((resolve) => first.subscribe(({ connected }) => connected || resolve()));
  await first.table("orders").put("hers", { n: 1 });
  await orders.put("theirs", { n: 2 });
  await first.close();
  const store = await anna.open({ tables: ["orders"] });
  await new Promise((resolve) => store.subscribe(({ error }) => error && resolve()));
  assert.deepEqual([store.status().error.code, store.status().pending.length], ["unreachable", 1]);
  assert.equal((await store.table("orders").get("theirs")).exists, false);
  anna.goOnline();
  await store.sync();
  assert.equal(await node.run("get", "orders", "hers"), '{"n":1}');
  assert.deepEqual((await store.table("orders").get("theirs")).doc, { n: 2 });
});

test("nodes form a cluster, and one starts again with its data and its URL", LIMIT, async () => {
  const flags = ["--cluster", "shop"];
  await using first = await startNode({ write: ["orders"], flags });
  await first.run("table", "create", "orders", "--documents");
  const second = await first.addNode({ flags }), { url } = second;
  const store = await (await second.device("anna")).open({ tables: ["orders"] });
  await store.sync();
  await second.stop();
  await store.table("orders").put("k", { n: 1 });
  await second.start();
  await store.sync();
  assert.equal(second.url, url);
  const atFirst = await (await first.device("ben")).open({ tables: ["orders"] });
  await new Promise((resolve) => atFirst.table("orders").subscribe({}, ([entry]) => entry && resolve()));
  assert.match(await first.run("cluster", "members"), /node1[^]*node2/);
});

test("a start that fails says why, and leaves nothing", LIMIT, async () => {
  await assert.rejects(startNode({ binary: join(scratch, "missing") }), /missing is not found: put kvnode on the PATH/);
  await assert.rejects(startNode({ flags: ["--no-such-flag"] }), /has exited[^]*no-such-flag/);
  await assert.rejects(startNode({ write: ["orders:{"] }), /orders:\{/);
  await assert.rejects(startNode({ writes: [] }), /writes/);
  assert.deepEqual(readdirSync(temporary), []);
});
