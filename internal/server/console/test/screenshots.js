// Takes a picture of every view, in both themes and in a narrow window, into the given directory.

import { join } from "node:path";
import {
  exampleModule, makeConflict, openPage, press, section, see, shell, startDemo, startNode, stopAll,
} from "./harness.js";
import { browse } from "./screenshots-keys.js";

const LOOKS = [["narrow", "light", 390], ["dark", "dark", 1400], ["light", "light", 1400]];

const demo = await startDemo();
const page = await openPage(demo.url);

async function shoot(name, text) {
  await see(page, text);
  await page.waitForFunction(() => !document.querySelector(".loading"));
  for (const [look, colorScheme, width] of LOOKS) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 800 });
    await page.screenshot({ path: join(process.argv[2], `${name}-${look}.png`), fullPage: true });
  }
}

function open(route) {
  return page.goto(`${demo.url}/ada/ui/#/${route}`);
}

async function story() {
  await startNode("edge", ["--follow", `${demo.url}/bob`]);
  const traffic = setInterval(() => demo.client.table("sessions").update("web:5f2c", (entry) => entry.value), 200);
  await page.waitForFunction(() => document.querySelector("polyline")?.points.length > 3);
  await shoot("cluster", "are healthy");
  await open("tables/sessions/changes");
  await see(page, "web:5f2c");
  clearInterval(traffic);
  await shoot("changes", "web:5f2c");
  await press(page, "Cut the network");
  await page.getByTitle("ada does not see bob").waitFor();
  await shoot("split", "The network is split");
  await press(page, "Write on both sides");
  await shoot("key", '"apples": 3');
  await press(page, "Heal the network");
  await shoot("conflict", "by json-merge");
  await press(page, "Make a handler trap");
  await shoot("trap", "The handler crashed");
  await open("plugins/faulty");
  await shoot("plugin", "Handler calls");
  await open("conflicts?table=notes");
  await shoot("kept", "All siblings kept");
  await press(page, "Pick sibling 1");
  await press(page, "Resolve");
  await shoot("picked", "Stored now");
  await open("conflicts?show=open&scan=true");
  await shoot("scan", "No conflict selected");
}

async function tables() {
  await demo.client.table("orders").create({ consistency: "strong", shards: { max: 4 } });
  await open("tables");
  await shoot("tables", "orders");
  await open("tables/orders/options");
  await shoot("options", "unbounded");
  await open("tables/sessions?key=app:91be");
  await shoot("hex", "000000");
  await open("tables/notes?key=welcome");
  await see(page, "has no handler");
  await press(page, "Edit");
  await page.getByLabel("Value").fill("This table has no handler, so people resolve its conflicts.");
  await demo.client.table("notes").put("welcome", "This table has no plugin, so you resolve its conflicts.");
  await press(page, "Save");
  await shoot("clash", "Not saved");
  await press(page, "Cancel");
}

async function plugins() {
  await demo.client.request("PUT", "/v1/tables/carts/shadow", { json: { plugin: "lww" } });
  await open("tables/carts/handler");
  await shoot("shadow", "Shadow's verdict");
  await open("plugins");
  await shoot("plugins", "faulty@1");
  await page.locator("[type=file]").setInputFiles(exampleModule("newest"));
  await page.getByLabel("Table").selectOption("carts");
  await section(page, "New verdict").waitFor();
  await shoot("replay", "Would change");
}

async function forms() {
  const node = await startNode("a", ["--data", "forms"]);
  const carts = await node.client.table("carts").create({ handler: "json-merge", storage: "disk" });
  const cart = (apples, note) => JSON.stringify({ items: { apples }, note });
  await makeConflict(carts, "anna", cart(1, "Ring twice"), cart(2, "Ring twice"), cart(3, "Leave at the door"));
  await makeConflict(carts, "bob", cart(1, ""), cart(1, "Fragile"), cart(4, ""));
  await makeConflict(carts, "cyd", cart(1, ""), cart(2, ""), "{items: 3");
  await makeConflict(await node.client.table("notes").create(), "welcome", "Hello", "Hello, all", "Welcome");
  await node.client.table("sessions").create({ type: "redis", evict: "lru" });
  await (await node.client.table("media").create({ copies: 1 })).put("film", "x".repeat(3 << 20));
  await page.goto(`${node.url}/ui/#/conflicts`);
  await page.getByRole("link", { name: "Conflicts 2" }).waitFor();
  await shoot("inbox", "cyd");
  await page.getByRole("link", { name: "Tables" }).click();
  await shoot("storage", "only in memory");
  await press(page, "New table");
  await page.getByLabel("Name", { exact: true }).fill("orders");
  await shoot("create", "On disk");
  await page.getByLabel("Kind").selectOption("sharded");
  await page.getByText("More options").click();
  await shoot("create-sharded", "Keys per shard");
  await page.goto(`${node.url}/ui/#/tables/carts/options`);
  await shoot("manage", "Clear or drop");
  await press(page, "Alter");
  await shoot("alter", "Time to live");
  await press(page, "Cancel");
  await press(page, "Drop");
  await shoot("drop", "cannot be undone");
  await page.goto(`${node.url}/ui/#/tables/carts/handler`);
  await carts.alter({ handlerConfig: '{"/gifts":"id:sku"}' });
  await shoot("handler", "Match elements by sku");
  await press(page, "Edit the rules");
  await press(page, "Add a rule");
  await page.getByLabel("Path").last().fill("/items/*");
  await press(page, "Preview");
  await shoot("rules", "New result");
  await press(page, "Cancel");
  await page.goto(`${node.url}/ui/#/plugins/json-merge`);
  await shoot("check", "by design");
}

async function states() {
  const token = await shell("kvnode user add root --admin '*' --token --users users.yaml");
  const node = await startNode("a", ["--users", "users.yaml"]);
  await page.goto(`${node.url}/ui/#/conflicts`);
  await shoot("login", "Log in");
  await page.getByLabel("Password").fill(token);
  await press(page, "Log in");
  await shoot("empty", "Nothing needs a person");
  node.process.kill("SIGKILL");
  await page.getByRole("link", { name: "Cluster" }).click();
  await shoot("offline", "not answering");
}

for (const part of [story, tables, () => browse(page, shoot), plugins, forms, states]) await part();
await page.finish();
await stopAll();
