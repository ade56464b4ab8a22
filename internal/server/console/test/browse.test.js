// Tests of the key list, the editor, and the lifetime of dialogs. They share one node.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { after, test } from "node:test";
import { confirm, freeAddress, makeConflict, press, see, shell, startNode, stopAll, visit } from "./harness.js";
import { png } from "./png.js";

const resp = await freeAddress();
const { client, url } = await startNode("a", ["--data", "data", "--resp", resp]);
const ui = `${url}/ui/#`;
after(stopAll);

/** Creates a table with the given keys, whose values are "value of KEY". */
async function tableOf(name, keys, options = {}) {
  const table = await client.table(name).create(options);
  await table.putMany(keys.map((key) => [key, `value of ${key}`]));
  return table;
}

function row(page, key) {
  return page.getByRole("row").filter({ has: page.getByRole("link", { name: key, exact: true }) });
}

/** Waits until the list has exactly these names. */
function listed(page, names) {
  return page.waitForFunction((want) => !document.querySelector(".keys .loading")
    && String([...document.querySelectorAll(".items a")].map((link) => link.textContent)) === String(want), names);
}

function focused(page, name) {
  return page.locator(".items a:focus", { hasText: name }).waitFor();
}

function closed(page) {
  return page.getByRole("dialog").waitFor({ state: "detached" });
}

async function keysOf(table) {
  return (await table.page()).entries.map(({ key }) => key);
}

for (const view of ["tree", "list"]) {
  test(`the ${view} shows previews, sizes, expiry and states, and loads no large value`, async (t) => {
    const table = await client.table(`rows-${view}`).create({ handler: "json-merge", schema: "none" });
    await table.put("large", `<b>${"x".repeat(2 << 20)}`, { ttl: "3h" });
    await table.put("binary", Uint8Array.of(255, 0));
    await table.put("picture", png(4, 4));
    await makeConflict(table, "broken", "{}", "not JSON", "{}");
    await makeConflict(table, "joined", "{}", '{"a":1}', '{"b":2}');
    const page = await visit(t, url);
    const listing = page.waitForResponse(/\/(tree|scan)\?/);
    await page.goto(`${ui}/tables/${table.name}?view=${view}`);
    assert.ok((await (await listing).body()).length < 5000);
    await see(row(page, "large"), /^large<b>x+…2 MiBin 3 h$/);
    await see(row(page, "binary"), /^binaryff 002 B–$/);
    await see(row(page, "picture"), "PNG image");
    await see(row(page, "broken"), "unresolved");
    await see(row(page, "joined"), /"a".*"b".*merged/);
    assert.ok((await row(page, "large").boundingBox()).width > 0.9 * page.viewportSize().width);
  });
}

test("the list shows Redis types, the values of a bag, and files", async (t) => {
  await shell(`until redis-cli -e -u redis://${resp} HSET cart tea 2; do sleep 0.1; done`);
  const bag = await client.table("bag").create({ consistency: "strong", type: "bag" });
  await bag.putMany([["k", "abc"], ["k", "de"]]);
  await (await client.table("files").create({ copies: 1 })).put("k", "x".repeat(2048), { contentType: "text/csv" });
  const page = await visit(t, `${ui}/tables/0`);
  await see(row(page, "cart"), /"tea".*hash/);
  await page.goto(`${ui}/tables/bag`);
  await see(row(page, "k"), /2 values5 B/);
  await page.goto(`${ui}/tables/files`);
  await see(row(page, "k"), /text\/csv2 KiB/);
});

for (const consistency of ["eventual", "strong"]) {
  test(`an index is searched for a value and for a range: ${consistency}`, async (t) => {
    const table = await client.table(`people-${consistency}`).create({ consistency });
    const ages = Object.entries({ a: 40, b: 9, c: 30, d: "30" });
    await table.putMany(ages.map(([key, age]) => [key, JSON.stringify({ age })]));
    await shell(`kvnode table index add ${table.name} age --addr ${url}`);
    const page = await visit(t, `${ui}/tables/${table.name}`);
    await page.getByLabel("Search by").selectOption("age");
    await listed(page, ["b", "c", "a", "d"]);
    for (const [text, keys] of [["30", ["c"]], ['"30"', ["d"]], ["31", []]]) {
      await page.getByLabel("Equal to").fill(text);
      await listed(page, keys);
    }
    await press(page, "Range");
    await page.getByLabel("From").fill("9");
    await page.getByLabel("Below").fill("40");
    await listed(page, ["b", "c"]);
    await page.reload();
    await listed(page, ["b", "c"]);
    assert.equal(await page.getByLabel("Below").inputValue(), "40");
    const output = await shell(`${await page.locator(".command code").textContent()} --keys-only`);
    assert.deepEqual(output.split("\n"), ["b", "c"]);
  });
}

test("Enter, Down and Escape lead from the filter to the keys", async (t) => {
  await tableOf("keyboard", ["anna", "ben", "bert"]);
  const page = await visit(t, `${ui}/tables/keyboard`);
  await listed(page, ["anna", "ben", "bert"]);
  await page.keyboard.type("/be\n");
  await focused(page, "ben");
  await see(page.locator(".value"), "value of ben");
  await page.keyboard.press("ArrowDown");
  await see(page.locator(".value"), "value of bert");
  await page.keyboard.press("Escape");
  await page.locator(".detail").waitFor({ state: "detached" });
  await page.keyboard.type("/nn");
  await page.keyboard.press("ArrowDown");
  await focused(page, "anna");
  await page.keyboard.press("ArrowUp");
  await page.keyboard.press("Escape");
  await listed(page, ["anna", "ben", "bert"]);
  await focused(page, "anna");
  assert.equal(await page.getByLabel("Filter keys").inputValue(), "");
  await page.goBack();
  await listed(page, ["anna"]);
  assert.equal(await page.getByLabel("Filter keys").inputValue(), "nn");
});

test("the list is one tab stop, which is the open key", async (t) => {
  await tableOf("stops", ["a", "b", "c"]);
  const page = await visit(t, `${ui}/tables/stops?key=b`);
  await see(page.locator(".value"), "value of b");
  await listed(page, ["a", "b", "c"]);
  await page.getByLabel("Select all").press("Tab");
  await focused(page, "b");
  await page.keyboard.press("Tab");
  assert.equal(await page.locator(":focus").textContent(), "Edit");
});

const KINDS = {
  eventual: {}, merging: { handler: "json-merge", schema: "none" }, strong: { consistency: "strong" },
  content: { copies: 1 },
  redis: { type: "redis" }, owned: { owned: "forever" }, bag: { consistency: "strong", type: "bag" },
  sharded: { consistency: "strong", shards: { max: 2 } },
};

test("selected keys are deleted from every kind of table", async (t) => {
  const page = await visit(t, url);
  for (const [kind, options] of Object.entries(KINDS)) {
    const table = await tableOf(`some-${kind}`, ["a/1", "a/2", "a/3", "a/4"], options);
    await page.goto(`${ui}/tables/${table.name}?prefix=a/`);
    await see(page.locator("h1"), table.name);
    await page.getByLabel("Select a/1").click();
    await page.getByLabel("Select a/3").click({ modifiers: ["Shift"] });
    await press(page, "Delete 3 keys");
    await see(page.getByRole("dialog"), /^a\/1a\/2a\/3$/);
    await confirm(page, "Delete 3 keys");
    await listed(page, ["4"]);
    assert.deepEqual(await keysOf(table), ["a/4"], kind);
  }
});

test("the keyboard selects keys, but no folders, and a selection outlives a reload of the list", async (t) => {
  const table = await tableOf("chosen", ["a", "b", "f/1"]);
  await makeConflict(table, "c", "0", "1", "2");
  const page = await visit(t, `${ui}/tables/chosen`);
  await page.getByRole("link", { name: "b", exact: true }).press(" ");
  await table.put("a", "changed");
  await see(row(page, "a"), "changed");
  await see(page, "1 selected");
  await page.keyboard.press("Escape");
  assert.equal(await page.locator(".items :checked").count(), 0);
  await page.keyboard.press("Control+a");
  await page.keyboard.press("Delete");
  await see(page.getByRole("dialog"), "the siblings of 1 unresolved key");
  await confirm(page, "Delete 3 keys");
  assert.deepEqual(await keysOf(table), ["f/1"]);
});

test("a delete of several keys says which were kept, and which may be gone", async (t) => {
  const table = await tableOf("partly", ["changed", "gone", "lost"]);
  const page = await visit(t, `${ui}/tables/partly`);
  await listed(page, ["changed", "gone", "lost"]);
  await page.route(/keys\?key=lost/, (route) => route.fulfill({ status: 502, body: "Bad Gateway" }));
  await page.getByLabel("Select all").check();
  await press(page, "Delete 3 keys");
  await table.put("changed", "new");
  const dialog = page.getByRole("dialog");
  await press(dialog, "Delete 3 keys");
  await see(dialog, "Deleted 1 of 3 keys. 1 was not deleted. The outcome of 1 is unknown.");
  await see(dialog, /^changedIt has changed/);
  await see(dialog, /^lostIt may have been deleted/);
  assert.deepEqual(await keysOf(table), ["changed", "lost"]);
  await listed(page, ["changed", "lost"]);
  await confirm(page, "Close");
});

test("an image is shown because of its bytes, and never because of its type", async (t) => {
  const table = await client.table("pictures").create({ copies: 1 });
  const svg = '<svg xmlns="http://www.w3.org/2000/svg"><script>document.title = "ran"</script></svg>';
  await table.put("small", png(30, 20), { contentType: "text/html" });
  await table.put("drawing", svg, { contentType: "image/png" });
  await table.put("disguised", `GIF89a${svg}`);
  const gifOf144Megapixels = "474946383961e02ee02e800000000000ffffff2c00000000010001000002024401003b";
  await table.put("huge", Buffer.from(gifOf144Megapixels, "hex"));
  await table.putStream("large", new Blob([png(50, 20), Buffer.alloc(9 << 20)], { type: "image/png" }));
  const page = await visit(t, `${ui}/tables/pictures?key=small`);
  await see(page, "PNG · 30 × 20 pixels");
  assert.equal((await page.getByRole("img", { name: "PNG image" }).boundingBox()).width, 30);
  for (const [key, text] of [["drawing", "<script>"], ["disguised", "cannot be decoded"], ["huge", "too large"]]) {
    await row(page, key).click();
    await see(page.locator(".detail"), text);
    assert.equal(await page.locator("main :is(img, svg)").count(), 0);
  }
  await row(page, "large").click();
  await press(page, "Show image");
  await see(page, "PNG · 50 × 20 pixels");
});

test("JSON is edited indented, and stored with its numbers, order and spacing", async (t) => {
  const [table, stored] = [await client.table("documents").create(), '{"z":1.0,"2":9007199254740993,"a":"old"}'];
  await table.put("k", stored);
  const page = await visit(t, `${ui}/tables/documents?key=k`);
  const area = page.getByLabel("Value");
  await press(page, "Edit");
  const shown = await area.inputValue();
  assert.equal(shown, '{\n  "z": 1.0,\n  "2": 9007199254740993,\n  "a": "old"\n}');
  const { width, height } = await area.boundingBox();
  assert.ok(width > 900 && height > 400);
  await area.fill(shown.replace("old", "new"));
  await confirm(page, "Save");
  assert.equal((await table.get("k")).text(), stored.replace("old", "new"));
});

test("invalid JSON is saved only after a warning", async (t) => {
  const table = await client.table("invalid").create();
  await table.put("k", '{"a":1}');
  const page = await visit(t, `${ui}/tables/invalid?key=k`);
  await press(page, "Edit");
  await page.getByLabel("Value").fill('{"a":1,}');
  await see(page, /Not valid JSON: .*line 1/);
  for (let i = 0; i < 2; i++) await press(page, "Save");
  await see(page, "Not saved, because this is not valid JSON");
  assert.equal((await table.get("k")).text(), '{"a":1}');
  await confirm(page, "Save anyway");
  assert.equal((await table.get("k")).text(), '{"a":1,}');
});

test("text with CRLF is shown and edited as text, and keeps its line ends", async (t) => {
  const table = await client.table("windows").create();
  await table.put("k", "one\r\ntwo\r\n");
  const page = await visit(t, `${ui}/tables/windows?key=k`);
  assert.equal(await page.locator(".value").textContent(), "one\ntwo\n");
  await press(page, "Edit");
  await page.getByLabel("Value").press("Control+End");
  await page.keyboard.type("three\n");
  await page.keyboard.press("Control+Enter");
  await closed(page);
  assert.equal((await table.get("k")).text(), "one\r\ntwo\r\nthree\r\n");
});

test("no dialog survives the Back button", async (t) => {
  const table = await tableOf("back", ["anna", "ben"]);
  const page = await visit(t, `${ui}/tables/back?key=ben`);
  for (const action of ["Delete", "Edit", "New key"]) {
    await row(page, "anna").click();
    await see(page.locator(".value"), "value of anna");
    await press(page, action);
    await page.getByRole("dialog").waitFor();
    await page.goBack();
    await closed(page);
    await see(page.locator(".value"), "value of ben");
  }
  assert.deepEqual(await keysOf(table), ["anna", "ben"]);
});

test("a question ends with its key or its conflict, and not with any other change", async (t) => {
  const table = await tableOf("fleeting", ["anna"]);
  const page = await visit(t, `${ui}/tables/fleeting?key=anna`);
  await press(page, "Delete");
  await table.put("anna", "changed");
  await see(page.locator(".value"), "changed");
  assert.ok(await page.getByRole("dialog").isVisible());
  await table.delete("anna");
  await closed(page);
  await see(page, "“Delete anna?” was closed");

  await page.goto(`${ui}/conflicts?table=fleeting&id=${await makeConflict(table, "k", "0", "1", "2")}`);
  await press(page, "Pick sibling 1");
  await page.getByRole("dialog").waitFor();
  await table.put("k", "3");
  await closed(page);
});
