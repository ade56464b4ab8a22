// Tests of creating and changing tables, of merge rules, and of the inbox's groups.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";
import { kindOf } from "../static/lib/kinds.js";
import { currentValues, defaultValues, KINDS, OPTIONS, toRequest, valuesToCreate } from "../static/lib/options.js";
import {
  confirm, makeConflict, press, repositoryFile, section, see, shell, startNode, stopAll, visit,
} from "./harness.js";

const { client, url } = await startNode("a", ["--data", "data"]);
const ui = `${url}/ui/#`;
after(stopAll);

/** Returns the properties of a schema in the API's description, each with the values that it lists. */
function schema(name) {
  const text = readFileSync(repositoryFile("internal/server/httpserver/openapi.yaml"), "utf8")
    .split("\n  schemas:\n")[1];
  const body = new RegExp(`^    ${name}:\\n[^]*?^      properties:\\n((?:        .*\\n)+)`, "m").exec(text)[1];
  const valuesOf = (property) => /enum: \[(.*?)\]/.exec(property)?.[1].match(/[\w-]+/g) ?? [];
  return new Map(body.split(/^ {8}(?=\w)/m).slice(1).map((property) => [property.split(":")[0], valuesOf(property)]));
}

/** Opens the form for a new table with all its options shown. */
async function newTable(page, name, kind) {
  await page.goto(`${ui}/tables`);
  await press(page, "New table");
  await page.getByLabel("Name", { exact: true }).fill(name);
  await page.getByLabel("Kind").selectOption(kind);
  await page.getByText("More options").click();
  return page.getByRole("dialog");
}

async function choose(dialog, label, value) {
  const control = dialog.getByLabel(label, { exact: true });
  if (value === true) await dialog.getByLabel(label).check();
  else if (await control.evaluate(({ tagName }) => tagName === "SELECT")) await control.selectOption(value);
  else await control.fill(value);
}

test("the forms have every option, value and kind of the API", () => {
  const offered = new Map([["refuse_old_writes", []], ["shards", []]]); // a switch turned off, and a group
  offered.set("if_not_exists", []); // only for programs
  const offer = (name, values) => offered.set(name, [...offered.get(name) ?? [], ...values]);
  for (const { name, kinds, choices } of OPTIONS) {
    offer(name, kinds.flatMap((kind) => Object.keys(choices?.(kind) ?? {})));
  }
  for (const { selects } of Object.values(KINDS)) Object.entries(selects).forEach(([name, one]) => offer(name, [one]));
  offer("consistency", ["eventual"]); // the default
  offer("storage", ["disc"]); // another spelling

  const shards = [...schema("ShardPolicy")].map(([name, values]) => [`shards.${name}`, values]);
  const api = new Map([...schema("TableOptions"), ...shards]);
  assert.deepEqual([...offered.keys()].sort(), [...api.keys()].sort());
  for (const [name, values] of api) {
    assert.deepEqual(values.filter((one) => !offered.get(name).includes(one)), [], name);
  }
  assert.deepEqual(Object.keys(KINDS).sort(), schema("TableInfo").get("kind").sort());
});

/** Values that differ from the default, for the options that have no menu. */
const SAMPLES = {
  "copies": "3", "owned": "forever", "handler": "json-merge", "handler_config": '{"/n":"sum"}', "sync": "never",
  "ttl": "1h", "watch_previous": "true", "accept_old_writes": "true", "shards.min": "2", "shards.max": "3",
  "shards.separator": "/", "shards.keys": "500", "shards.bytes": "64", "shards.load": "900",
  "schema": "true", "history": "30d",
};

/** Reports whether a node makes a table of the kind with this value, as opposed to refusing or ignoring it. */
async function takesEffect(kind, name, value) {
  const table = client.table("trial");
  const handler = ["merge", "handler_config", "removals", "history"].includes(name) && { handler: "json-merge" };
  if (name === "history") Object.assign(handler, { deletes: "visible" });
  try {
    await table.create(toRequest({ ...valuesToCreate(kind, defaultValues(kind)), ...handler, [name]: value }));
  } catch (error) {
    assert.match(error.code, /^(bad_option|unsupported)$/, `${kind} ${name}=${value}: ${error.message}`);
    return false;
  }
  const info = await table.info();
  await table.drop();
  const effective = { ...currentValues(info), handler_config: info.active?.config };
  return kindOf(info) === kind && effective[name] === value;
}

test("each kind offers exactly the choices that a node gives it", async () => {
  const api = schema("TableOptions");
  const wrong = [];
  for (const kind of Object.keys(KINDS)) {
    for (const { name, kinds, choices } of OPTIONS) {
      // A node records these two without effect in the other kinds.
      if (["storage", "accept_old_writes"].includes(name) && !kinds.includes(kind)) continue;
      if (name === "documents") continue; // a table has only the parts of the preset
      const taken = [];
      const tried = choices ? api.get(name).filter((value) => value !== "disc") : [SAMPLES[name]];
      for (const value of tried) if (await takesEffect(kind, name, value)) taken.push(value);
      const offered = kinds.includes(kind) ? tried.filter((value) => !choices || value in choices(kind)) : [];
      const isChoice = !choices || taken.length > 1;
      if (String(offered) !== String(isChoice ? taken : [])) wrong.push(`${kind} ${name}: ${offered}, not ${taken}`);
    }
  }
  assert.deepEqual(wrong, []);
});

test("the form creates each kind, and so does the command that it shows", async (t) => {
  const page = await visit(t, url);
  for (const [kind, choices, expected] of [
    ["eventual", { "Handler": "max", "Order of writes": "home", "Sync to disk": "1s" }, { order: "home", sync: "1s" }],
    ["redis", { "Handler": "json-merge", "Merge mode": "whole" }, { handler: "json-merge" }],
    ["content", { Copies: "1" }, { copies: 1, storage: "disc" }],
    ["owned", { "Grace period": "forever" }, { owned: "forever" }],
    ["local", { "When memory is full": "lru" }, { evict: "lru" }],
    ["strong", { "the previous value": true }, { watch_previous: true }],
    ["strong-redis", { "Time to live": "1h" }, { ttl: "1h" }],
    ["bag", { "Acknowledgement level": "all" }, { ack: "all" }],
    ["sharded", { "Most shards": "4", "MiB per shard": "64", "Key group separator": "/" },
      { shards: { min: 1, max: 4, separator: "/", keys: -1, bytes: 64 << 20, load: -1 } }],
  ]) {
    const dialog = await newTable(page, `new-${kind}`, kind);
    for (const [label, value] of Object.entries(choices)) await choose(dialog, label, value);
    assert.equal(await dialog.getByLabel("Copies").count(), kind === "content" ? 1 : 0);
    const line = await dialog.locator(".command code").textContent();
    await confirm(page, "Create");
    await see(page.locator("h1"), `new-${kind}`);
    const info = await client.table(`new-${kind}`).info();
    assert.equal(info.kind, kind);
    assert.deepEqual(info.options, { ...info.options, ...expected });
    if (kind === "redis") assert.equal(info.active.merge, "whole");
    await client.table(info.name).drop();
    await shell(line);
    assert.deepEqual((await client.table(info.name).info()).options, info.options, line);
  }
});

test("the preset for documents fills in its parts, which the user can change", async (t) => {
  const page = await visit(t, url);
  const dialog = await newTable(page, "boards", "eventual");
  await choose(dialog, "JSON documents", true);
  assert.equal(await dialog.getByLabel("Handler", { exact: true }).inputValue(), "json-merge");
  await choose(dialog, "Schema", '{\n  "required": ["title"]\n}');
  await choose(dialog, "Type", "set");
  const line = await dialog.locator(".command code").textContent();
  assert.match(line, /--documents/);
  await confirm(page, "Create");
  await see(page.locator("h1"), "boards");
  const table = client.table("boards");
  const { options } = await table.info();
  assert.deepEqual([options.handler, options.type, options.deletes, options.storage, options.schema],
    ["json-merge", "set", "visible", "disc", '{"required":["title"]}']);
  await table.drop();
  await shell(line);
  assert.deepEqual((await table.info()).options, options, line);

  await page.goto(`${ui}/tables/boards/options`);
  await press(page, "Alter");
  await choose(page.getByRole("dialog"), "Schema", "none");
  await confirm(page, "Save");
  assert.equal((await table.info()).options.schema, undefined);
});

test("a new table is on disk if a node has one, and listings show those that are only in memory", async (t) => {
  const page = await visit(t, url);
  for (const name of ["durable", "volatile"]) {
    await newTable(page, name, "eventual");
    assert.ok(await page.getByLabel("On disk").isChecked());
    if (name === "volatile") await page.getByLabel("Only in memory").check();
    await confirm(page, "Create");
  }
  await see(page.locator(".heading"), "only in memory");
  await page.goto(`${ui}/tables`);
  await see(page.getByRole("row", { name: /^durable/ }), "on disk");
  await see(page.getByRole("row", { name: /^volatile/ }), "only in memory");

  const diskless = await startNode("a");
  await diskless.client.table("orders").create({ consistency: "strong" });
  await page.goto(`${diskless.url}/ui/#/tables`);
  await see(page.getByRole("row", { name: /^orders/ }), "only in memory");
  await press(page, "New table");
  assert.ok(await page.getByLabel("Only in memory").isChecked());
  await see(page, "Needs a node that was started with --data");
});

test("altering sends only what was changed, and shows what the node refuses", async (t) => {
  const table = await client.table("altered").create({ storage: "memory", acceptOldWrites: true });
  const page = await visit(t, `${ui}/tables/altered/options`);
  await see(page.locator(".heading"), "only in memory");
  await press(page, "Alter");
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("On disk").check();
  assert.equal(await dialog.getByLabel("Type", { exact: true }).count(), 0);
  await dialog.getByLabel("Accept what devices wrote").uncheck();
  await choose(dialog, "Handler", "json-merge");
  await choose(dialog, "Time to live", "soon");
  await press(dialog, "Save");
  await see(dialog.getByRole("alert"), "soon");
  await choose(dialog, "Time to live", "2h");
  await table.alter({ ack: "quorum" });
  await confirm(page, "Save");
  const { options, active } = await table.info();
  assert.deepEqual([options.storage, options.ttl, options.ack, options.accept_old_writes, active.merge],
    ["disc", "2h", "quorum", undefined, "three-way"]);
  await page.getByText("only in memory").waitFor({ state: "detached" });

  await press(page, "Alter");
  await dialog.getByLabel("Only in memory").check();
  await see(dialog, "altered will lose its 0 keys when all nodes stop");
});

test("the limits of a sharded table are altered", async (t) => {
  const table = await client.table("spread").create({ consistency: "strong", shards: { max: 2, keys: 1000 } });
  const page = await visit(t, `${ui}/tables/spread/options`);
  await press(page, "Alter");
  await choose(page, "Most shards", "3");
  await choose(page, "Keys per shard", "none");
  await confirm(page, "Save");
  assert.deepEqual((await table.info()).options.shards, { min: 1, max: 3, keys: -1, bytes: 256 << 20, load: -1 });
});

test("clearing and dropping ask with the name and the number of keys, until the user navigates", async (t) => {
  const table = await client.table("doomed").create();
  const page = await visit(t, `${ui}/tables/doomed`);
  await page.getByRole("link", { name: "Options" }).click();
  await table.putMany([["a", "1"], ["b", "2"], ["c", "3"]]);
  const dialog = page.getByRole("dialog");
  for (const action of ["Clear", "Drop"]) {
    await press(page, action);
    await see(dialog, /3 keys of doomed|doomed and its 3 keys/);
    await page.goBack();
    await dialog.waitFor({ state: "detached" });
    await page.goForward();
  }
  assert.equal((await table.info()).keys, 3);
  await press(page, "Clear");
  await confirm(page, "Clear the table");
  assert.equal((await table.info()).keys, 0);
  await press(page, "Drop");
  await confirm(page, "Drop the table");
  await see(page.locator("h1"), "Tables");
  await assert.rejects(table.info(), { code: "no_table" });
});

test("merge rules are previewed on recorded conflicts before they are saved", async (t) => {
  const table = await client.table("carts").create({ handler: "json-merge" });
  await makeConflict(table, "anna", '{"n":10}', '{"n":11}', '{"n":12}');
  await makeConflict(table, "bob", "{}", '{"a":1}', '{"b":1}');
  const page = await visit(t, `${ui}/tables/carts/handler`);
  const dialog = page.getByRole("dialog");
  await press(page, "Edit the rules");
  await press(dialog, "Add a rule");
  await choose(dialog, "Path", "/~");
  await press(dialog, "Preview");
  await see(dialog.getByRole("alert"), /configuration/i);
  await choose(dialog, "Path", "/n");
  await choose(dialog, "Rule", "manual");
  await press(dialog, "Preview");
  await see(dialog, "1 of them would need a person");
  await choose(dialog, "Rule", "sum");
  await page.keyboard.press("Escape");
  await see(dialog, "Your edits are not saved");
  await press(dialog, "Preview");
  await see(dialog, "1 of 2 recorded conflicts would end differently");
  await see(section(dialog, "Current result"), "12");
  await see(section(dialog, "New result"), "13");
  assert.deepEqual((await table.get("anna")).json(), { n: 12 });
  await confirm(page, "Save");
  assert.deepEqual((await table.get("anna")).json(), { n: 13 });
  await see(section(page, "Merge rules"), "Add up both changes");

  await press(page, "Edit the rules");
  await press(dialog, "Remove");
  await press(dialog, "Preview");
  await see(section(dialog, "New result"), "12");
  await table.alter({ handlerConfig: '{"/n":"max"}' });
  await press(dialog, "Save");
  await see(dialog, "have changed since you opened this form");
  assert.equal((await table.info()).active.config, '{"/n":"max"}');
});

test("a new table takes merge rules", async (t) => {
  const page = await visit(t, url);
  const dialog = await newTable(page, "ruled", "eventual");
  await choose(dialog, "Handler", "json-merge");
  await press(dialog, "Add a rule");
  await choose(dialog, "Path", "/items");
  await choose(dialog, "Rule", "id:");
  await choose(dialog, "Member", "sku");
  await confirm(page, "Create");
  assert.equal((await client.table("ruled").info()).active.config, '{"/items":"id:sku"}');

  await newTable(page, "texts", "eventual");
  await choose(dialog, "Handler", "text-merge");
  await choose(dialog, "changed the same lines", true);
  await confirm(page, "Create");
  assert.equal((await client.table("texts").info()).active.config, '{"":"manual"}');
});

test("a user without the right is told which role is missing, and counts only her conflicts", async (t) => {
  const token = await shell("kvnode user add root --admin '*' --token --users users.yaml");
  const annas = await shell("kvnode user add anna --write t --token --users users.yaml");
  const node = await startNode("a", ["--users", "users.yaml"], { token });
  const anyBytes = { handler: "json-merge", schema: "none" };
  await makeConflict(await node.client.table("t").create(anyBytes), "k", "{}", "{", "1");
  await makeConflict(await node.client.table("payroll").create(), "k", "0", "1", "2");
  const page = await visit(t, `${node.url}/ui/#/tables/t/options`);
  await page.getByLabel("Password").fill(annas);
  await press(page, "Log in");
  for (const name of ["Options", "Clear or drop"]) await see(section(page, name), "anna lacks the admin role on t");
  assert.deepEqual(await page.getByRole("button", { name: /Alter|Clear|Drop/ }).allTextContents(), ["Clear"]);
  await page.getByRole("link", { name: "Handler" }).click();
  await see(section(page, "Merge rules"), "anna lacks the admin role on t");
  await see(page.locator(".heading"), "1 needs a person");
  await page.getByRole("link", { name: "Conflicts 1", exact: true }).waitFor();
  await page.getByRole("link", { name: "Tables" }).click();
  await press(page, "New table");
  await page.getByLabel("Name", { exact: true }).fill("other");
  await press(page, "Create");
  await see(page.getByRole("alert"), /Not allowed.*other/);
});

test("the inbox separates what needs a person, also after 100,000 merged conflicts", async (t) => {
  const node = await startNode("a");
  const docs = await node.client.table("docs").create({ handler: "json-merge", schema: "none" });
  await makeConflict(docs, "broken", "{}", "{", "1");
  await makeConflict(docs, "clash", '{"a":0}', '{"a":1}', '{"a":2}');
  await makeConflict(docs, "clean", "{}", '{"a":1}', '{"b":1}');
  const notes = await node.client.table("notes").create();
  await makeConflict(notes, "left-open", "0", "1", "2");
  await makeConflict(notes, "equal", "0", "1", "1");
  const page = await visit(t, `${node.url}/ui/#/conflicts`);
  const badge = (text) => page.getByRole("link", { name: `Conflicts ${text}`.trim(), exact: true }).waitFor();
  const seeKeys = async (tab, keys) => {
    await page.getByRole("link", { name: tab, exact: true }).click();
    await page.waitForFunction((expected) =>
      [...document.querySelectorAll(".items .name")].map((name) => name.textContent).sort().join() === expected, keys);
  };
  await seeKeys("Overlaps", "clash");
  await seeKeys("Others", "clean");
  await seeKeys("Needs a person", "broken,left-open");
  await badge(2);

  await node.client.table("busy").create({ unresolved: "lww" });
  const siblings = [{ value: "1" }, { value: "2" }];
  for (let first = 0; first < 100_000; first += 10_000) {
    const entries = Array.from({ length: 10_000 }, (_, i) => ({ key: `k${first + i}`, siblings }));
    await node.client.request("POST", "/v1/tables/busy/entries", { json: { entries } });
  }
  assert.equal((await node.client.table("busy").info()).conflicts, 100_000);
  await page.reload();
  await seeKeys("Needs a person", "broken,left-open");
  await badge(2);
  for (const [table, key, left] of [["docs", "broken", 1], ["notes", "left-open", ""]]) {
    await page.getByRole("link", { name: key }).click();
    await see(page, `${table} / ${key}`);
    await press(page, "Pick sibling 2");
    await confirm(page, "Resolve");
    await badge(left);
  }
  await see(page, "Nothing needs a person");
});

test("every node shows the whole size of a content table", async (t) => {
  const a = await startNode("a");
  const b = await startNode("b", ["--join", a.route]);
  await (await a.client.table("media").create({ copies: 1 })).put("film", Buffer.alloc(512 << 10, "x"));
  const page = await visit(t, a.url);
  for (const node of [a, b]) {
    await page.goto(`${node.url}/ui/#/tables`);
    await see(page.getByRole("row", { name: /^media/ }), /^512(\.\d)? KiB/);
  }
});

test("a built-in handler has passed its check, and its notes are explained", async (t) => {
  await client.table("newest").create({ handler: "lww" });
  const page = await visit(t, `${ui}/plugins`);
  const row = page.getByRole("row", { name: /^lww@/ });
  await see(row, "passed");
  await row.getByRole("link", { name: "1 note" }).click();
  await see(page, "it lacks them by design");
  await see(page.getByRole("row", { name: /^commutativity/ }), "which value was written first");
});
