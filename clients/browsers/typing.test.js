// People type together with real keys, over 150 ms of round trip to three nodes. TYPING_SECONDS (60) is the length of
// each of the two tests with faults.

/* global document, editor, provider, store */

import assert from "node:assert/strict";
import { once } from "node:events";
import process from "node:process";
import test, { after } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { killAll } from "../../internal/server/console/test/nodes.js";
import { expectValue, putCaret, typeAfter } from "./board.js";
import { Browser, eventually, expectIn, isFirefox } from "./browser.js";
import { Network, startBalancer, startCluster } from "./cluster.js";
import { startSite } from "./site.js";
import { buildPages } from "./typing-pages.js";

const DURATION_MS = 1000 * Number(process.env.TYPING_SECONDS ?? 60), KEY_MS = 120;
const NAMES = ["anna", "ben", "mia"];
const WORDS = "book the room for Monday and send our offer to Carla then call all three teams about it".split(" ");

const browser = new Browser();
after(() => browser.close().finally(killAll));
await buildPages();
const site = await startSite(), nodes = await startCluster(site, ["a", "b", "c"]);
const handlerConfig = { "/note": "prose", "/title": "prose", "/votes": "sum" };
const pages = await nodes[0].client.table("pages").create({ documents: true, ack: "quorum", handlerConfig });
await nodes[0].client.table("presence").create({ storage: "memory" });
const balancer = await startBalancer(nodes);
const networks = await Promise.all(NAMES.map(() => Network.start(balancer)));

let numKeys = 0;

const fieldValues = () => [...document.querySelectorAll("textarea, input")].map(({ value }) => value);

/** Creates a document, and lets some people open it. */
async function meet(t, kind, value, count) {
  const key = `team/all/${numKeys++}`, people = [];
  await pages.put(key, value, { ack: "all" });
  for (const [i, name] of NAMES.slice(0, count).entries()) {
    const network = networks[i];
    const openTab = async () => {
      const page = await browser.open(`${site.url}/?${new URLSearchParams({ url: network.url, name, key })}`);
      t.after(() => page.isClosed() || page.close());
      await page.evaluate(async (kind) => { await import(`/package/typing/${kind}.js`); }, kind);
      return page;
    };
    let seed = 7919 * (i + 1);
    const random = (limit) => (seed = seed * 48271 % 0x7fffffff) % limit;
    people.push({ name, key, network, openTab, random, page: await openTab(), typed: "" });
  }
  return people;
}

async function shortcut(page, ...keys) {
  for (const key of keys) await page.keyboard.down(key);
  for (const key of keys.reverse()) await page.keyboard.up(key);
}

async function type(person, text) {
  await person.page.keyboard.type(text, { delay: KEY_MS });
  person.typed += text;
}

const flush = (page) => page.evaluate(() => (globalThis.provider ?? editor).flush());

async function deliver(people) {
  for (const { page } of [...people, ...people]) {
    await flush(page);
    await page.evaluate(() => store.sync());
  }
}

/** Anna types in a tab that follows, and Ben in one that leads. Both their leading tabs are closed on the way. */
async function typeThroughFaults(t, people, { placeCaret, typeWord }) {
  const [anna, ben, mia] = people, annasLeader = anna.page, bensFollower = await ben.openTab();
  anna.page = await anna.openTab();
  const faults = [
    () => mia.network.cut(),
    () => annasLeader.close(),
    () => mia.network.heal(),
    () => Promise.all([once(nodes[1].process, "exit"), nodes[1].process.kill("SIGKILL")]),
    () => [anna, ben].forEach(({ network }) => network.cut()),
    () => { ben.nextTab = bensFollower; },
    () => [anna, ben].forEach(({ network }) => network.heal()),
    () => nodes[1].start(),
  ];
  let isOver = false;
  const injectFaults = async () => {
    for (const fault of faults) await sleep(DURATION_MS / 10).then(fault);
    await sleep(DURATION_MS / 5);
  };
  const keepTyping = async (person) => {
    await placeCaret(person);
    while (!isOver) {
      await typeWord(person, WORDS[person.random(WORDS.length)]);
      if (!person.nextTab) continue;
      await flush(person.page);
      await person.page.close();
      Object.assign(person, { page: person.nextTab, nextTab: undefined });
      await placeCaret(person);
    }
  };
  await Promise.all([injectFaults().finally(() => { isOver = true; }), ...people.map(keepTyping)]);
  const endedAt = Date.now(), counts = people.map(({ typed }) => typed.length).join(" + ");
  await deliver(people);
  t.diagnostic(`${counts} characters, all delivered ${Date.now() - endedAt} ms after the last`);
}

function valueAtAllNodes(key) {
  return eventually(async () => {
    const values = await Promise.all(nodes.map(async ({ client }) => (await client.table("pages").get(key)).json()));
    for (const value of values) assert.deepEqual(value, values[0]);
    return values[0];
  });
}

test("the selection and undo survive somebody else's typing", async (t) => {
  const [{ page: anna }, { page: ben }] = await meet(t, "plain", { note: "We meet today. Bye" }, 2);
  await typeAfter(anna, "textarea", "today", "?");
  await anna.$eval("textarea", (field) => field.setSelectionRange(3, 7, "backward"));
  await typeAfter(ben, "textarea", "We", " all");
  await typeAfter(ben, "textarea", "Bye", "!");
  await expectValue(anna, "textarea", "We all meet today?. Bye!");
  const selection = (field) => [field.selectionStart, field.selectionEnd, field.selectionDirection];
  assert.deepEqual(await anna.$eval("textarea", selection), [7, 11, "backward"]);
  for (let i = 0; i < 2; i++) await shortcut(anna, "Control", "z");
  for (const page of [anna, ben]) await expectValue(page, "textarea", "We all meet today. Bye!");
  await shortcut(anna, "Control", "Shift", "Z");
  await expectValue(ben, "textarea", "We all meet today?. Bye!");
});

test("a composition survives somebody else's typing", { skip: isFirefox && "needs Chromium's protocol" }, async (t) => {
  const people = await meet(t, "plain", { note: "We go to ." }, 2), [{ page: anna }, { page: ben }] = people;
  const input = await anna.createCDPSession();
  const compose = (text) => input.send("Input.imeSetComposition", { text, selectionStart: 1, selectionEnd: 1 });
  await putCaret(anna, "textarea", "to ");
  await compose("に");
  await typeAfter(ben, "textarea", "We", " all");
  await deliver(people);
  await compose("にほん");
  await input.send("Input.insertText", { text: "日本" });
  for (const page of [anna, ben]) await expectValue(page, "textarea", "We all go to 日本.");
  await shortcut(anna, "Control", "z");
  await expectValue(ben, "textarea", "We all go to .");
});

test("a composition does not hide other fields", { skip: isFirefox && "needs Chromium's protocol" }, async (t) => {
  const people = await meet(t, "form", { note: "We go\r\nto .", title: "Trip" }, 2);
  const [{ page: anna, key }, { page: ben }] = people, input = await anna.createCDPSession();
  const compose = (text) => input.send("Input.imeSetComposition", { text, selectionStart: 1, selectionEnd: 1 });
  await putCaret(anna, "textarea", "to ");
  await compose("に");
  await typeAfter(ben, "textarea", "We", " all");
  await typeAfter(ben, "input", "Trip", "s");
  await expectIn(anna, fieldValues, ["We go\nto に.", "Trips"]);
  await compose("にほん");
  await expectValue(ben, "textarea", "We all go\nto にほん.");
  await input.send("Input.insertText", { text: "日本" });
  await anna.keyboard.type("!");
  for (const page of [anna, ben]) await expectIn(page, fieldValues, ["We all go\nto 日本!.", "Trips"]);
  await deliver(people);
  assert.equal((await valueAtAllNodes(key)).note, "We all go\r\nto 日本!.");
});

test("line ends that a field converts or leaves out stay as they are", async (t) => {
  const people = await meet(t, "form", { note: "milk\r\neggs\r\ntea", title: "To\nbuy\r\n" }, 2);
  const [{ page: anna, key }, { page: ben }] = people;
  const expectStored = (expected) => deliver(people).then(async () => {
    const members = Object.entries(await valueAtAllNodes(key));
    assert.deepEqual(Object.fromEntries(members.filter(([name]) => !name.endsWith("~"))), expected);
  });
  await Promise.all([typeAfter(anna, "textarea", "milk", " 2l"), typeAfter(ben, "textarea", "eggs", " x6")]);
  await typeAfter(ben, "input", "buy", "!");
  await expectStored({ note: "milk 2l\r\neggs x6\r\ntea", title: "To\nbuy!\r\n" });
  await expectIn(anna, fieldValues, ["milk 2l\neggs x6\ntea", "Tobuy!"]);
  await anna.keyboard.press("Delete");
  await expectStored({ note: "milk 2leggs x6\r\ntea", title: "To\nbuy!\r\n" });
  await shortcut(anna, "Control", "z");
  await anna.keyboard.type("jam\n");
  await expectStored({ note: "milk 2l\r\njam\r\neggs x6\r\ntea", title: "To\nbuy!\r\n" });
});

test("a returning visitor can tell a document that has not arrived from an empty one", async (t) => {
  const [{ page, network }] = await meet(t, "rich", {}, 1), key = "team/all/new";
  t.after(() => network.heal());
  network.cut();
  await pages.put(key, { title: "New" }, { ack: "all" });
  await page.reload();
  await page.evaluate(async (url, key) => {
    const { open, KvnodeProvider, Y } = await import("/package/typing/library.js").then(() => globalThis.library);
    const token = await (await fetch("/token/anna")).text();
    const table = (await open({ url, user: "anna", token, tables: ["pages"] })).table("pages");
    const all = await Promise.all([key, "team/all/absent"].map(async (key) => {
      const provider = new KvnodeProvider(new Y.Doc(), { table, key, pointer: "/body" });
      await provider.ready;
      return { provider, editor: await table.edit(key) };
    }));
    globalThis.states = () => Promise.all(all.map(async ({ provider, editor }) => {
      return [provider.loaded, editor.loaded, (await table.get(editor.key)).loaded, editor.value];
    }));
  }, network.url, key);
  const states = () => globalThis.states();
  assert.deepEqual(await page.evaluate(states), [[false, false, false, null], [false, false, false, null]]);
  network.heal();
  await expectIn(page, states, [[true, true, true, { title: "New" }], [true, true, true, null]]);
});

test("the recipe for React", async (t) => {
  const people = await meet(t, "react", { note: "anna: ben:" }, 2);
  await Promise.all(people.map(async ({ page, name }) => {
    await expectIn(page, () => document.querySelector("textarea")?.value.includes("ben:"), true);
    await typeAfter(page, "textarea", `${name}:`, " hello world");
    await page.click("button");
  }));
  for (const { page } of people) {
    await expectValue(page, "textarea", "anna: hello world ben: hello world");
    await expectIn(page, () => document.querySelector("button").textContent, "2 votes");
  }
});

test("people see each other's words without pausing", async (t) => {
  const people = await meet(t, "plain", { note: "anna:. ben:." }, 2), startedAt = Date.now();
  let isSeen = false;
  const typing = people.map(async (person) => {
    await putCaret(person.page, "textarea", `${person.name}:`);
    while (!isSeen) await type(person, " go");
  });
  const countStarts = () => document.querySelector("textarea").value.match(/: go/g)?.length;
  await Promise.all(people.map(({ page }) => expectIn(page, countStarts, 2))).finally(() => { isSeen = true; });
  t.diagnostic(`both saw the other's first word ${Date.now() - startedAt} ms after they began`);
  await Promise.all(typing);
});

test("two new lines at one place stay whole", async (t) => {
  const people = await meet(t, "plain", { note: "Notes:" }, 2);
  const lines = ["book the room for Monday", "send our offer to Carla!"];
  for (const { page } of people) await putCaret(page, "textarea", "Notes:");
  await Promise.all(people.map((person, i) => type(person, `\n${lines[i]}`)));
  await deliver(people);
  assert.deepEqual((await valueAtAllNodes(people[0].key)).note.split("\n").sort(), ["Notes:", ...lines]);
});

test("three people type in a textarea through faults", async (t) => {
  const people = await meet(t, "plain", { note: "anna:. ben:. mia:." }, 3);
  await typeThroughFaults(t, people, {
    async placeCaret({ page, name, typed }) {
      // Without the full stop, Ben's second tab might still show an x that he has deleted in the first.
      await expectIn(page, (own) => document.querySelector("textarea").value.includes(own), true, `${name}:${typed}.`);
      await putCaret(page, "textarea", `${name}:${typed}`);
    },
    async typeWord(person, word) {
      await type(person, (person.random(8) ? " " : "\n") + word);
      if (person.random(6) > 0) return;
      for (const key of ["x", "Backspace"]) await person.page.keyboard.press(key, { delay: KEY_MS });
    },
  });
  const note = people.map(({ name, typed }) => `${name}:${typed}.`).join(" ");
  assert.equal((await valueAtAllNodes(people[0].key)).note, note);
  for (const { page } of people) await expectValue(page, "textarea", note);
});

/** Runs in the page. */
function moveToEndOfBlock(index) {
  const { doc, selection } = editor.state, end = doc.resolve(doc.resolve(0).posAtIndex(index + 1));
  editor.view.focus();
  editor.commands.setTextSelection(selection.constructor.near(end, -1).from);
}

test("three people type in Tiptap through faults, with bold and lists", async (t) => {
  const people = await meet(t, "rich", {}, 3);
  const content = `<p>#</p>${"<ul><li><p>#</p></li></ul><p>#</p>".repeat(3)}`;
  await people[0].page.evaluate((content) => editor.commands.setContent(content), content);
  for (const { page } of people) await expectIn(page, () => editor.state.doc.childCount, 7);
  let numItems = 3;
  // All type at the very end of the first paragraph, and each adds items to a list.
  await typeThroughFaults(t, people, {
    placeCaret: ({ page }) => page.evaluate(moveToEndOfBlock, 0),
    async typeWord(person, word) {
      const { page, name, random } = person, isItem = random(4) === 0;
      await page.evaluate(moveToEndOfBlock, isItem ? 2 * NAMES.indexOf(name) + 1 : 0);
      numItems += Number(isItem);
      if (isItem) await page.keyboard.press("Enter");
      if (random(3) === 0) await shortcut(page, "Control", "b");
      await type(person, `${word} `);
    },
  });
  await valueAtAllNodes(people[0].key);
  const reader = await people[2].openTab(), html = await reader.evaluate(() => editor.getHTML());
  const letters = (text) => [...text].sort().join("");
  const expected = "#".repeat(7) + people.map(({ typed }) => typed).join("");
  assert.equal(letters(await reader.evaluate(() => editor.state.doc.textContent)), letters(expected));
  assert.equal(html.match(/<li>/g).length, numItems);
  assert.match(html, /<strong>/);
  for (const { page } of people) {
    await expectIn(page, () => editor.getHTML(), html);
    await page.evaluate(() => editor.state.doc.check());
  }
  const present = () => [...new Set([...provider.awareness.getStates().values()].map(({ user }) => user?.name))].sort();
  await expectIn(reader, present, NAMES);
  await people[0].page.bringToFront();
  await people[0].page.click("main p");
  await reader.waitForSelector(".collaboration-carets__label::-p-text(anna)");
});
