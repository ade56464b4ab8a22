// Tests of keys, conflicts and plugins. They share one node.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";
import { kindOf } from "../static/lib/kinds.js";
import {
  confirm, exampleModule, freeAddress, makeConflict, press, repositoryFile, section, see, shell, startNode, stopAll,
  visit,
} from "./harness.js";

const resp = await freeAddress();
const { client, url } = await startNode("a", ["--data", "data", "--resp", resp]);
const ui = `${url}/ui/#`;
after(stopAll);

test("markup in keys and values stays text", async (t) => {
  const markup = `-<img src=x onerror="alert('$(echo x)')"><b>&amp;#?%`;
  const table = await client.table("markup").create();
  const page = await visit(t, `${ui}/tables/markup/changes`);
  const seeAsText = async (scope) => {
    await see(page.locator(scope), markup);
    assert.equal(await page.locator("main :is(img, b, script)").count(), 0);
  };
  await see(page, "watching");
  await makeConflict(table, markup, "<b>", "<script>alert(1)</script>", markup);
  await seeAsText("tbody");
  await page.getByRole("link", { name: markup }).first().dispatchEvent("click");
  await seeAsText(".value");
  await seeAsText(".items");
  assert.equal(await shell(await page.locator(".command code").textContent()), markup);
  await page.getByText("Compare them").click();
  await seeAsText(".columns");
});

test("hashes, sets and counters are shown as such", async (t) => {
  for (const command of ["HSET cart '<b>tea' 2", "SADD tags soft", "INCRBY visits 17"]) {
    await shell(`until redis-cli -e -u redis://${resp} ${command}; do sleep 0.1; done`);
  }
  const page = await visit(t, `${ui}/tables/0?key=cart`);
  await see(page.locator("tbody"), "<b>tea");
  assert.equal(await page.getByRole("button", { name: "Edit" }).count(), 0);
  await page.getByRole("link", { name: "tags" }).click();
  await see(page, "1 member");
  await page.getByRole("link", { name: "visits" }).click();
  await see(page, "counter");
  await see(page.locator(".value"), "17");
});

test("keys are paged, filtered and reached by keyboard", async (t) => {
  const table = await client.table("many").create();
  await table.putMany(Array.from({ length: 150 }, (_, i) => [`user:eu/${100 + i}`, `value ${i}`]));
  const page = await visit(t, `${ui}/tables/many`);
  for (const name of ["user:", "eu/", "Next page"]) await page.getByRole("link", { name }).press("Enter");
  await see(page.locator(".items"), "249");
  assert.equal(await page.locator(".items a").count(), 50);
  await page.keyboard.type("jj");
  await see(page.locator(".value"), "value 101");
  await page.keyboard.type("/123");
  await see(page.locator(".items"), "user:eu/123");
  assert.equal(await page.locator(".items a").count(), 1);
  assert.match(await shell(await page.locator(".command code").textContent()), /user:eu\/123/);
});

for (const consistency of ["eventual", "strong"]) {
  test(`a clashing edit shows a diff, and keeps bytes and expiry: ${consistency}`, async (t) => {
    const [table, key] = [await client.table(consistency).create({ consistency }), Uint8Array.of(255)];
    await table.put(key, "a\r\n");
    const page = await visit(t, `${ui}/tables/${consistency}?key=%ff`);
    await press(page, "Edit");
    assert.equal(await page.getByLabel("Value").inputValue(), "a\n");
    await page.getByLabel("Value").fill("b\n");
    await table.put(key, "other\r\n", { ttl: "1h" });
    await press(page, "Save");
    await see(section(page, "Theirs").locator("mark"), "other");
    assert.equal((await table.get(key)).text(), "other\r\n");
    await confirm(page, "Overwrite");
    assert.equal((await table.get(key)).text(), "b\r\n");
    await see(page, /in (\d+ min|1 h)/);
    await press(page, "Delete");
    await confirm(page, "Delete");
    await see(page, "This key does not exist");
  });
}

test("each table's kind is named, also if a released core does not send it", async (t) => {
  const strong = { consistency: "strong" };
  const kinds = {
    "eventual": {}, "local": { local: true }, "owned": { owned: "forever" }, "content": { copies: 1 },
    "redis": { type: "redis" }, "strong": strong, "strong-redis": { ...strong, type: "redis" },
    "bag": { ...strong, type: "bag" }, "sharded": { ...strong, shards: { max: 2 } },
  };
  const page = await visit(t, url);
  for (const [kind, options] of Object.entries(kinds)) {
    const table = await client.table(`of-${kind}`).create(options);
    await page.goto(`${ui}/tables/${table.name}`);
    await see(page.locator("h1"), table.name);
    assert.equal(await page.locator("main .badges").first().textContent(), kind);
    assert.equal(kindOf({ options: (await table.info()).options }), kind);
    await table.drop();
  }
});

test("bags and content tables show what was written", async (t) => {
  const page = await visit(t, url);
  for (const [name, options] of [["bag", { consistency: "strong", type: "bag" }], ["files", { copies: 1 }]]) {
    await client.table(name).create(options);
    await page.goto(`${ui}/tables/${name}`);
    await see(page.locator("h1"), name);
    await see(page, "No keys yet");
    await press(page, "New key");
    await page.getByLabel("Key", { exact: true }).fill("k");
    await page.getByLabel("Value", { exact: true }).fill(name.repeat(50));
    await confirm(page, "Save");
    await see(page.locator(".value"), name.repeat(50));
  }
});

test("a file is uploaded with its type, and each of its siblings is downloaded", async (t) => {
  const table = await client.table("uploads").create({ copies: 1 });
  const page = await visit(t, `${ui}/tables/uploads`);
  await press(page, "New key");
  await page.getByLabel("File to store instead")
    .setInputFiles({ name: "notes.csv", mimeType: "text/csv", buffer: Buffer.from("a,b") });
  await confirm(page, "Save");
  await see(page, "text/csv");
  await press(page, "Edit");
  await page.getByLabel("Value", { exact: true }).fill("c,d");
  await confirm(page, "Save");
  assert.equal((await table.get("notes.csv")).content.type, "text/csv");

  const siblings = ["left", "right"].map((side) => side.repeat(100));
  await makeConflict(table, "notes.csv", "base", ...siblings);
  for (const [i, sibling] of siblings.entries()) {
    const [file] = await Promise.all([page.waitForEvent("download"), press(page, `Download sibling ${i + 1}`)]);
    assert.equal(file.suggestedFilename(), `notes.sibling-${i + 1}.csv`);
    assert.equal(await shell(`cat '${await file.path()}'`), sibling);
  }
});

test("a stored page or script does not run in the console's origin", async (t) => {
  const table = await client.table("site").create({ copies: 1 });
  const [page, keys] = [await visit(t, url), `${url}/v1/tables/site/keys`];
  for (const contentType of ["text/html", "image/svg+xml"]) {
    await table.put("page", "<script>document.title = 'ran'</script>", { contentType });
    await Promise.all([page.waitForEvent("download"), page.evaluate((to) => location.assign(to), `${keys}/page`)]);
  }
  await table.put("code", "export default 1", { contentType: "text/javascript" });
  await assert.rejects(page.evaluate(`import("${keys}/code")`), /Failed to fetch dynamically imported module/);
});

test("what lost an overlap is shown after the key was overwritten", async (t) => {
  const table = await client.table("overlapped").create({ handler: "json-merge" });
  await makeConflict(table, "k", '{"x":0}', '{"x":"<b>lost</b>"}', '{"x":"won"}');
  await table.put("k", "{}");
  const page = await visit(t, url);
  await page.goto(`${ui}/conflicts?table=overlapped&show=overlaps`);
  await see(page, "1 overlap");
  await see(section(page, "Side 1"), "<b>lost</b>");
  await see(section(page, "Side 2"), "won");
});

test("conflicts are exported, settled, picked and edited", async (t) => {
  const table = await client.table("scores").create({ handler: "max" });
  const page = await visit(t, url);
  const open = async (key) => {
    await page.goto(`${ui}/conflicts?table=scores&id=${await makeConflict(table, key, "1", "7", "3")}`);
    await see(page, `scores / ${key}`);
  };
  await open("a");
  const [file] = await Promise.all([page.waitForEvent("download"), press(page, "Export as fixture")]);
  const check = async (name) => shell(`kvnode plugin test '${exampleModule(name)}' --fixtures '${await file.path()}'`);
  await check("max");
  await assert.rejects(check("newest"), { code: 1 });
  await press(page, "Settle");
  await confirm(page, "Settle");
  await see(page, "stored as the only version");
  await open("b");
  await press(page, "Pick sibling 2");
  await confirm(page, "Resolve");
  await see(section(page, "Stored now"), "3");
  await open("c");
  await press(page, "Edit");
  await page.getByLabel("Value").fill("5");
  await confirm(page, "Resolve");
  const entries = await table.getMany(["a", "b", "c"]);
  assert.deepEqual(entries.map(({ siblings }) => siblings.map((one) => one.text())), [["7"], ["3"], ["5"]]);
  await open("gone");
  await press(page, "Delete");
  await confirm(page, "Delete");
  await see(section(page, "Stored now"), "Deleted");

  await makeConflict(table, "d", "1", "2", "4");
  await page.goto(`${ui}/conflicts?table=scores&key=d&id=not-in-the-journal`);
  await see(page, "scores / d");
  await see(section(page, "Base").locator(".line"), "1");
  await press(page, "Pick sibling 1");
  await confirm(page, "Resolve");
  assert.equal((await table.get("d")).text(), "2");
});

test("a conflict shows which of a plugin's rules has decided a place", async (t) => {
  const module = repositoryFile("internal/model/ownrules/testdata/linked.wasm");
  await client.request("PUT", "/v1/plugins/rules", { body: readFileSync(module) });
  const table = await client.table("ruled").create({ handler: "rules", handlerConfig: "older" });
  const id = await makeConflict(table, "k", '{"n":"open"}', '{"n":"<b>shipped</b>"}', '{"n":"cancelled"}');
  const page = await visit(t, `${ui}/conflicts?table=ruled&id=${id}`);
  await see(section(page, "Decided by your rules"), '/n, by the rule "/n"');
  await see(section(page, "Offered"), "cancelled");
  await see(section(page, "Result"), "<b>shipped</b>");
});

test("a three-way table shows its mode, and each call of a merge", async (t) => {
  const module = repositoryFile("internal/dev/test/sumhandler/sum.wasm");
  await client.request("PUT", "/v1/plugins/sum", { body: readFileSync(module) });
  const table = await client.table("sums").create({ handler: "sum" });
  const page = await visit(t, `${ui}/tables/sums/handler`);
  await see(page.locator(".badges"), "three-way");
  await see(section(page, "Active handler"), /Merge modethree-way/);

  await page.goto(`${ui}/conflicts?table=sums&id=${await makeConflict(table, "k", "10", "11", "11", "15")}`);
  await see(section(page, "Verdict"), "17");
  await see(section(page, "Calls of the handler"), "2 calls");
  await page.getByText("Call 2").click();
  await see(section(page, "Base of the edit"), "10");
  await see(section(page, "Result"), "17");
  const [file] = await Promise.all([page.waitForEvent("download"), press(page, "Export as fixture")]);
  assert.equal(JSON.parse(readFileSync(await file.path())).length, 2);
  await shell(`kvnode plugin test '${module}' --fixtures '${await file.path()}'`);
});

test("an edit of an unresolved key shows the siblings that it would discard", async (t) => {
  const table = await client.table("unmerged").create({ handler: "json-merge", schema: "none" });
  await table.put("k", "{}");
  const page = await visit(t, `${ui}/tables/unmerged?key=k`);
  const dialog = page.getByRole("dialog");
  await makeConflict(table, "k", '{"a":0}', "not JSON", '{"a":1}');
  await see(page, "This key has 2 siblings.");
  await press(page, "Delete");
  await see(section(dialog, "Sibling 1"), "not JSON");
  await press(dialog, "Cancel");
  await press(page, "Edit");
  await see(section(dialog, "Sibling 1"), "not JSON");
  assert.equal((await table.get("k")).siblings.length, 2);
  await confirm(page, "Replace all siblings");
  assert.deepEqual((await table.get("k")).siblings.map((one) => one.json()), [{ a: 1 }]);
});

test("a dropped module is tried, installed, shadowed, activated and rolled back", async (t) => {
  await makeConflict(await client.table("tried").create({ handler: "max" }), "k", "1", "7", "3");
  const page = await visit(t, `${ui}/tables/tried`);
  await page.locator("main").evaluate((main, bytes) => {
    const dataTransfer = new DataTransfer();
    dataTransfer.items.add(new File([Uint8Array.from(bytes)], "newest.wasm"));
    main.dispatchEvent(new DragEvent("drop", { dataTransfer, bubbles: true }));
  }, [...readFileSync(exampleModule("newest"))]);
  await see(section(page, "New verdict").locator("mark"), "3");
  await assert.rejects(client.request("GET", "/v1/plugins/newest"), { code: "no_plugin" });
  await press(page, "Install");
  await confirm(page, "Install");

  await page.goto(`${ui}/tables/tried/handler`);
  for (const [action, result] of [["Start a shadow", "Shadow's verdict"], ["Activate a plugin", "Previous"]]) {
    await press(page, action);
    await page.getByLabel("Plugin").fill("newest");
    await confirm(page, "Activate");
    await see(page, result);
  }
  await press(page, "Roll back");
  await confirm(page, "Roll back");
  assert.equal((await client.table("tried").info()).active.plugin, "max");
});

test("a function is called and counted", async (t) => {
  const table = await client.table("cells").create();
  await client.request("PUT", "/v1/plugins/register", { body: readFileSync(exampleModule("register")) });
  const page = await visit(t, `${ui}/plugins/register`);
  await page.getByLabel("Table").selectOption("cells");
  await page.getByLabel("Function", { exact: true }).selectOption("command");
  await page.getByLabel("Keys").fill("k");
  await page.getByLabel("Argument").fill("set blue");
  await press(page, "Call");
  await see(page.locator(".value"), "ok");
  await see(page, /Function calls1/);
  assert.equal((await table.get("k")).text(), "blue");
  await page.getByLabel("Argument").fill("set red");
  await shell(await page.locator("form .command code").textContent());
  assert.equal((await table.get("k")).text(), "red");
});

test("a new key keeps the bytes of its folder", async (t) => {
  const table = await client.table("binary").create();
  const page = await visit(t, `${ui}/tables/binary?prefix=%00%ff:`);
  await press(page, "New key");
  await page.getByLabel("Key", { exact: true }).fill("\\x00\\xff:a");
  await confirm(page, "Save");
  assert.ok((await table.get(Uint8Array.of(0, 255, 58, 97))).exists);
  await see(page, "A command line cannot hold a zero byte.");
});

test("a change of the data loses neither the chosen format nor a click", async (t) => {
  const table = await client.table("hot").create();
  await table.put("k", "a");
  const page = await visit(t, `${ui}/tables/hot?key=k`);
  await press(page, "Hex");
  await table.put("k", "bb");
  await see(page.locator(".value"), "62 62");

  await page.clock.install({ time: 0 });
  await page.clock.pauseAt(3_600_000); // however slow the machine is, the click takes no time
  await page.getByRole("button", { name: "Edit" }).hover();
  await page.mouse.down();
  const reloaded = page.waitForResponse((response) => response.url().includes("/keys?") && response.ok());
  await table.put("k", "c");
  await page.evaluate(async () => (await import("/ui/ui/live.js")).refresh());
  await reloaded;
  await page.mouse.up();
  await see(page.getByRole("dialog"), "Edit k");
});

test("a dialog shows the errors of its buttons", async (t) => {
  await (await client.table("bytes").create()).put("k", Uint8Array.of(255));
  const page = await visit(t, `${ui}/tables/bytes?key=k`);
  await press(page, "Edit");
  await press(page.getByRole("dialog"), "Text");
  await see(page.getByRole("dialog"), "only as hex");
});

test("the owner adds, edits and deletes a key of an owned table", async (t) => {
  await shell(`kvnode table create own --owned forever --addr ${url}`);
  const page = await visit(t, `${ui}/tables/own`);
  await press(page, "New key");
  await page.getByLabel("Key", { exact: true }).fill("a/k");
  await confirm(page, "Save");
  await press(page, "Edit");
  await page.getByLabel("Value").fill("mine");
  await client.table("own").put("a/k", "theirs");
  await press(page, "Save");
  await confirm(page, "Overwrite");
  await see(page.locator(".value"), "mine");
  await press(page, "Delete");
  await confirm(page, "Delete");
  await see(page, "This key does not exist");
});

test("the views of plugins agree with the commands that they show", async (t) => {
  await client.table("checked").create({ handler: "counter" });
  const page = await visit(t, `${ui}/plugins`);
  const listed = await shell(await page.locator(".command code").textContent());
  const [, numNotes] = /^counter.*passed, (\d+) notes/m.exec(listed);
  await see(page.getByRole("row", { name: /^counter@/ }), `${numNotes} notes`);
  await page.goto(`${ui}/tables/checked/handler`);
  await shell((await section(page, "Shadow").locator(".command code").textContent()).replace("PLUGIN", "max"));
  await see(page, "Stop the shadow");
  await page.goto(`${ui}/plugins/counter`);
  await page.getByLabel("Table").selectOption("checked");
  await page.getByLabel("Keys").fill("k");
  await press(page, "Call");
  await see(page, "This plugin has no such function");
});

test("a link to a counter opens its folder, and shows its total", async (t) => {
  const table = await client.table("counts").create({ handler: "counter" });
  for (const by of [5, -2]) await table.incr("page:home/views", by);
  const page = await visit(t, `${ui}/tables/counts?key=page:home/views`);
  await see(page.locator(".items [aria-current]"), "views");
  await see(page, /^Count3$/);
});

test("a key that disappears during an edit does not come back without a time to live", async (t) => {
  const table = await client.table("brief").create();
  await table.put("k", "v", { ttl: "1h" });
  const page = await visit(t, `${ui}/tables/brief?key=k`);
  await press(page, "Edit");
  await table.delete("k");
  await press(page, "Save");
  await see(page, "this key has expired or been deleted");
  await page.locator("input:invalid").fill("2h");
  await confirm(page, "Overwrite");
  assert.ok((await table.get("k")).raw.expires);
});

test("an edit that outlives its table shows a diff", async (t) => {
  const table = await client.table("again").create();
  await table.put("k", "old");
  const page = await visit(t, `${ui}/tables/again?key=k`);
  await press(page, "Edit");
  await client.request("DELETE", "/v1/tables/again");
  await (await table.create()).put("k", "new");
  await press(page, "Save");
  await see(section(page, "Theirs"), "new");
});

test("a large binary value is shown in part and not edited, and a glob is explained", async (t) => {
  await (await client.table("large").create()).put("u[1]", new Uint8Array(1_000_000).fill(255));
  const page = await visit(t, `${ui}/tables/large?key=u[1]&filter=u[1]`);
  await see(page, "This filter is a glob");
  await see(page, "Only the first 128 KiB");
  await press(page, "Edit");
  await see(page, "too large to edit as hex");
});

test("a health check that is overdue is marked as stale", async (t) => {
  const page = await visit(t, url);
  await page.locator(".health").waitFor();
  await page.route(/cluster\/health/, () => {});
  await page.locator(".stale > .health").waitFor();
});
