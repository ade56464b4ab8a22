// A page of the release, which knows no runs, types in one note with two of today's pages. The table's schema allows no
// unknown member. browser.sh runs this file, and each test continues from the one before.

/* global document, docs, editor, store */

import assert from "node:assert/strict";
import test, { after } from "node:test";
import { Browser, eventually, expectIn } from "../../../../clients/browsers/browser.js";
import { Network, startCluster } from "../../../../clients/browsers/cluster.js";
import { startSite } from "../../../../clients/browsers/site.js";
import { killAll } from "../../../server/console/test/nodes.js";
import { blocked, install, numPending, openStore, sync } from "./pages.js";

const KEY = "team/all/note", KEY_MS = 120;

const browser = new Browser();
after(() => browser.close().finally(killAll));

install("today");
const site = await startSite();
const [node] = await startCluster(site, ["typing"]);
const table = await node.client.table("docs").create({
  documents: true,
  handlerConfig: { "/note": "prose", "/n": "sum" },
  schema: { additionalProperties: false, properties: { note: { type: "string" }, n: { type: "integer" } } },
});
await table.put(KEY, { note: "Old:\nNew:", n: 0 });

async function openTab(version, user) {
  const tab = await browser.open(site.url), network = await Network.start(node.url);
  await tab.evaluate(openStore, version, network.url, user);
  await sync(tab);
  await tab.evaluate(async (version, key) => {
    const { bindText } = await import(`/package/${version}/src/offline/index.js`);
    globalThis.editor = await docs.edit(key);
    bindText(document.body.appendChild(document.createElement("textarea")), editor, "/note");
  }, version, KEY);
  return Object.assign(tab, { network });
}

const old = await openTab("released", "olga");
const anna = await openTab("today", "anna"), ben = await openTab("today", "ben"), tabs = [old, anna, ben];

/** Puts each caret behind some words, and then lets all type at once. */
async function typeAll(...typists) {
  for (const [tab, words] of typists) {
    await tab.$eval("textarea", (field, words) => {
      field.focus();
      field.selectionStart = field.selectionEnd = field.value.indexOf(words) + words.length;
    }, words);
  }
  await Promise.all(typists.map(([tab, , text]) => tab.keyboard.type(text, { delay: KEY_MS })));
}

/** Expects one of some notes at the node and in all pages, with nothing left to deliver. Returns the document. */
async function expectNote(...notes) {
  for (const tab of tabs) {
    await tab.evaluate(() => editor.flush());
    await expectIn(tab, numPending, 0);
    assert.deepEqual(await tab.evaluate(blocked), []);
  }
  return eventually(async () => {
    const stored = (await table.get(KEY)).json();
    assert.ok(notes.includes(stored.note), stored.note);
    for (const tab of tabs) assert.equal(await tab.$eval("textarea", (field) => field.value), stored.note);
    return stored;
  });
}

let newLine;

test("two sentences at one spot stay whole while the old page types in the line above", async () => {
  await typeAll([old, "Old:", " feed the cat"], [anna, "New:", " Buy milk"], [ben, "New:", " Call Tom"]);
  const lines = ["New: Buy milk Call Tom", "New: Call Tom Buy milk"];
  const stored = await expectNote(...lines.map((line) => `Old: feed the cat\n${line}`));
  assert.deepEqual(Object.keys(stored).sort(), ["n", "note", "note~"]);
  newLine = stored.note.split("\n")[1];
});

test("what the old page types offline, within the others' runs, counts once", async () => {
  old.network.cut();
  await expectIn(old, () => store.status().connected, false);
  await typeAll([old, "Buy", " fresh"], [anna, "milk", " and eggs"], [ben, "cat", " twice"]);
  for (const tab of tabs) await tab.evaluate(() => editor.change((page) => page.n++));
  old.network.heal();
  newLine = newLine.replace("Buy milk", "Buy fresh milk and eggs");
  assert.equal((await expectNote(`Old: feed the cat twice\n${newLine}`)).n, 3);
});

test("what today's page types offline survives an old form that drops the runs", async () => {
  anna.network.cut();
  await expectIn(anna, () => store.status().connected, false);
  await typeAll([anna, "Tom", " today"]);
  await old.evaluate(async (key) => {
    const form = await docs.get(key), { note, n } = form.json();
    await docs.save(form, { note: note.replace("cat", "dog"), n });
  }, KEY);
  await sync(old);
  anna.network.heal();
  await expectNote(`Old: feed the dog twice\n${newLine.replace("Tom", "Tom today")}`);
  for (const tab of tabs) assert.deepEqual(await tab.evaluate(() => store.status().overlaps), []);
});
