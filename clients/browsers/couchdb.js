// Starts CouchDB, which is PouchDB's server in the benchmark. COUCHDB names the program.

import { Buffer } from "node:buffer";
import { realpathSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { freeAddress, launch, scratch } from "../../internal/server/console/test/nodes.js";
import { eventually } from "./browser.js";

/** Returns its URL, and a function that sends JSON as its administrator. */
export async function startCouchDB(site) {
  const address = await freeAddress(), program = realpathSync(process.env.COUCHDB);
  writeFileSync(join(scratch, "vm.args"), "+Bd -noinput\n"); // without a name, Erlang opens no ports of its own
  writeFileSync(join(scratch, "couch.ini"), [
    "[couchdb]", "single_node = true", `database_dir = ${scratch}/couch`, `view_index_dir = ${scratch}/couch`,
    "[chttpd]", `port = ${address.split(":")[1]}`, "bind_address = 127.0.0.1", "enable_cors = true",
    "[cors]", `origins = ${site.url}`, "credentials = true", "max_age = 600",
    "[admins]", "admin = admin", "[log]", "level = critical", "",
  ].join("\n"));
  const settings = [`COUCHDB_ARGS_FILE=${scratch}/vm.args`, `COUCHDB_INI_FILES=${join(program, "../../etc/default.ini")} ${scratch}/couch.ini`];
  launch([...settings, program], "inherit", "env");

  const url = `http://${address}`;
  const headers = { "Authorization": `Basic ${Buffer.from("admin:admin").toString("base64")}`, "Content-Type": "application/json" };
  const send = async (method, path, body) => {
    const response = await fetch(url + path, { method, headers, body: JSON.stringify(body) });
    if (!response.ok) throw new Error(`CouchDB: ${method} ${path}: ${await response.text()}`);
    return response.json();
  };
  await eventually(() => send("GET", "/_up"));
  return { url, send };
}
