// The example board, as `kvnode demo --app` serves it. Each test continues where the last one has ended.

/* global document, caches, IDBKeyRange, indexedDB */

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import test, { after } from "node:test";
import { killAll, scratch } from "../../internal/server/console/test/nodes.js";
import { png } from "../../internal/server/console/test/png.js";
import {
  answer, expectStatus, expectValue, goOffline, goOnline, lanes, logIn, marked, photoWidth, press, putCaret, startDemo,
  typeAfter,
} from "./board.js";
import { Browser, eventually, expectIn } from "./browser.js";
import { ROUND_TRIP_MS, startDelay } from "./cluster.js";

const demo = await startDemo(), browser = new Browser();
demo.url = `${await startDelay(demo.url, ROUND_TRIP_MS / 2)}/board/`;
after(() => browser.close().finally(killAll));
const anna = await logIn(browser, demo, "anna"), ben = await logIn(browser, demo, "ben");

// It runs in the page.
const boards = () => [...document.querySelectorAll("#boards a")].map((link) => link.firstChild.textContent).sort();

test("edits from both sides of an offline spell merge", async () => {
  await goOffline(anna);
  await typeAfter(anna, "#note", "Monday", " at nine");
  await press(anna, "Book a band", ".vote");
  await press(anna, "Print the menus", ".forward");
  await expectIn(anna, marked, ["note", "Book a band", "Print the menus"], "pending");
  assert.match(await anna.$eval("#status", (status) => status.textContent), /^Offline · \d+ to deliver$/);

  await typeAfter(ben, "#note", "own", " big");
  await press(ben, "Book a band", ".vote");
  await typeAfter(ben, ".card textarea", "Print the", " new");
  await press(ben, "Sign the lease", ".remove");
  await expectStatus(ben, "Online · all delivered");
  await goOnline(anna);
  for (const page of [anna, ben]) {
    await expectValue(page, "#note", "We open on Monday at nine. Bring your own big mug.");
    await expectIn(page, lanes, [["Book a band ▲ 5"], ["Paint the sign ▲ 0", "Print the new menus ▲ 1"], []]);
    await expectIn(page, marked, [], "pending");
    await expectIn(page, marked, [], "overlap");
  }
});

test("an overlap is shown at its card", async () => {
  await goOffline(anna);
  await press(ben, "Paint the sign", ".back");
  await expectStatus(ben, "Online · all delivered");
  await press(anna, "Paint the sign", ".forward");
  await goOnline(anna);
  await expectIn(anna, marked, ["Paint the sign"], "overlap");
  for (const page of [anna, ben]) {
    await page.waitForSelector(".notice ::-p-text(both moved the card “Paint the sign”)");
    await page.click(".notice button:last-child");
    await expectIn(page, marked, [], "overlap");
  }
});

test("two people type into one note at once", async () => {
  await putCaret(anna, "#note", "nine");
  await putCaret(ben, "#note", "mug");
  await Promise.all([
    anna.keyboard.type(", when the bread comes out of the oven", { delay: 40 }),
    ben.keyboard.type(" and a friend who likes strong coffee", { delay: 40 }),
  ]);
  const text = "We open on Monday at nine, when the bread comes out of the oven. Bring your own big mug and a friend who likes strong coffee.";
  for (const page of [anna, ben]) await expectValue(page, "#note", text);
});

test("each sees who else is here, and their caret", async () => {
  await putCaret(anna, "#note", "We open");
  await expectIn(ben, () => document.querySelector("#people").textContent, "anna");
  const edge = (selector, side) => ben.$eval(selector, (part, name) => part.getBoundingClientRect()[name], side);
  assert.ok(await edge("#people b", "top") - await edge("#share", "bottom") >= 4, "the badge touches the button");
  await expectIn(ben, () => document.querySelector("#carets div")?.firstChild.textContent, "We open");
  await anna.evaluate(() => globalThis.location.hash = "user/anna/ideas");
  await expectIn(ben, () => document.querySelectorAll("#people b, #carets b").length, 0);
  await anna.$eval("#boards ::-p-text(Spring launch)", (link) => link.click());
  await expectIn(anna, () => document.querySelector("#people").textContent, "ben");
});

test("the caret stays in a card that someone else moves", async () => {
  await typeAfter(anna, ".card textarea", "Book a", " ja");
  await press(ben, "Book a ja band", ".forward");
  await expectIn(anna, () => document.querySelector(".lane").querySelectorAll(".card").length, 0);
  await anna.keyboard.type("zz");
  await expectIn(ben, lanes, [[], ["Print the new menus ▲ 1", "Book a jazz band ▲ 5"], ["Paint the sign ▲ 0"]]);
});

test("markup stays text", async () => {
  const markup = "<img src=x onerror=alert(1)>";
  await typeAfter(ben, "#title", "Spring launch", markup);
  await expectIn(anna, boards, ["Ideas", `Spring launch${markup}`]);
  assert.equal(await anna.$$eval("img", (images) => images.length), 1);
});

test("a photo is made smaller, and reaches the team", async () => {
  const file = join(scratch, "photo.png");
  writeFileSync(file, png(1600, 20));
  await (await ben.$("#photo input")).uploadFile(file);
  await expectIn(anna, photoWidth, 1280);
});

test("a photo that no board has leaves the cache", async () => {
  const cached = async () => {
    const resultOf = (request) => new Promise((resolve) => { request.onsuccess = () => resolve(request.result); });
    const { name } = (await indexedDB.databases()).find((one) => one.name.endsWith(" anna"));
    const database = await resultOf(indexedDB.open(name));
    const records = database.transaction("records").objectStore("records");
    return resultOf(records.getAllKeys(IDBKeyRange.bound("b", "c"))).finally(() => database.close());
  };
  const [old] = await anna.evaluate(cached);
  await (await ben.$("#photo input")).uploadFile(join(scratch, "photo.png"));
  await eventually(async () => assert.deepEqual((await anna.evaluate(cached)).map((name) => name === old), [false]));
});

test("the script in a colleague's SVG does not run when the photo is opened", async () => {
  const hasRun = await ben.evaluate(async () => {
    const { Client } = await import("kvnode"), { token, url } = await import("./login.js");
    const { loadPhoto } = await import("./photos.js");
    const photos = new Client(url, { token }).table("photos");
    const svg = '<svg xmlns="http://www.w3.org/2000/svg"><script>parent.hasRun = true</script></svg>';
    await photos.putStream("user/ben/svg", new Blob([svg], { type: "image/svg+xml" }));
    const store = await (await import("kvnode/offline")).open({ url, token, user: "ben", tables: ["boards"] });
    const blob = await loadPhoto(store.attachments("photos"), "user/ben/svg").finally(() => store.close());
    const frame = Object.assign(document.createElement("iframe"), { src: URL.createObjectURL(blob) });
    await new Promise((resolve) => {
      frame.onload = resolve;
      document.body.append(frame);
    });
    frame.remove();
    return globalThis.hasRun === true;
  });
  assert.equal(hasRun, false);
});

test("a board may have any key and any IDs, and an edit that is not saved outlasts a visit to another", async () => {
  const mia = await logIn(browser, demo, "mia"), first = await mia.$eval("#title", (title) => title.value);
  await mia.evaluate(async () => {
    const { Client } = await import("kvnode"), { token, url } = await import("./login.js");
    const card = (id) => ({ id, text: id, votes: 0 }), lanes = [{ id: "title", name: "", cards: ["note", "title", "note"].map(card) }];
    globalThis.remote = new Client(url, { token }).table("boards");
    await globalThis.remote.put("user/mia/ü 100%", { title: "Odd", note: "", lanes });
  });
  const choose = async (title) => {
    await mia.click("#user");
    await (await mia.waitForSelector(`#boards ::-p-text(${title})`)).click();
    await expectValue(mia, "#title", title);
  };
  await choose("Odd");
  await expectIn(mia, lanes, [["note ▲ 0", "title ▲ 0", "note ▲ 0"]]);

  await mia.evaluate(() => {
    const { prototype } = globalThis.IDBObjectStore, { put } = prototype;
    prototype.put = () => { throw new DOMException("", "QuotaExceededError"); };
    globalThis.freeSpace = () => { prototype.put = put; };
  });
  await mia.type("#note", "x");
  await choose(first);
  await mia.waitForSelector(".notice ::-p-text(“Odd” is not saved)");
  await mia.evaluate(() => globalThis.freeSpace());
  await mia.click(".notice button");
  await expectIn(mia, async () => (await globalThis.remote.get("user/mia/ü 100%")).json().note, "x");
  await mia.evaluate(() => globalThis.remote.delete("user/mia/ü 100%"));
  await expectIn(mia, boards, ["Harvest"]);
  await mia.click("#user");
  await mia.click("#logout");
  await eventually(async () => assert.equal(await mia.$eval("#login", (login) => login.hidden), false));
  await mia.close();
});

test("only the members of a space see its new board, and a logout removes the data", async () => {
  const mia = await logIn(browser, demo, "mia");
  for (const [space, title] of [["Private", "Diary"], ["Shared in Orchard", "Jam"]]) {
    await mia.click("#user");
    await (await mia.waitForSelector(`#spaces ::-p-text(${space})`)).click();
    await expectValue(mia, "#title", "");
    await mia.type("#title", title);
  }
  await expectIn(mia, boards, ["Diary", "Harvest", "Jam"]);
  await eventually(async () => assert.deepEqual((await ben.evaluate(boards)).slice(0, -1), ["Harvest", "Jam"]));
  assert.equal((await anna.evaluate(boards)).length, 2);

  await expectStatus(mia, "Online · all delivered");
  await mia.click("#user");
  await mia.click("#logout");
  await eventually(async () => assert.equal(await mia.$eval("#login", (login) => login.hidden), false));
  await expectIn(mia, async () => (await globalThis.indexedDB.databases()).filter(({ name }) => name.includes("mia")), []);
  await mia.close();
});

test("an edit is listed and undone, a version is saved again, and a deleted board comes back", async () => {
  const hash = await ben.$eval("#boards ::-p-text(Harvest)", (link) => link.hash);
  const mia = await logIn(browser, demo, `mia${hash}`), title = "Harvest <b>now";
  const choose = async (item) => {
    await expectStatus(mia, "Online · all delivered");
    await mia.click("#user");
    await mia.click(item);
  };
  const pick = async (selector) => (await mia.waitForSelector(`#history[open] ${selector}`)).click();
  await expectValue(mia, "#title", "Harvest");
  await putCaret(mia, "#title", "Harvest");
  await mia.evaluate(() => document.execCommand("insertText", false, " <b>now"));
  await eventually(async () => assert.ok((await ben.evaluate(boards)).includes(title)));
  await choose("#show-history");
  await expectIn(mia, () => document.querySelector("#edits p")?.textContent, `Changed “Harvest” to “${title}”`);
  await pick("::-p-text(Undo)");
  await expectValue(mia, "#title", "Harvest");
  await choose("#show-history");
  await pick("article:nth-child(2) ::-p-text(Go back)");
  await expectValue(mia, "#title", title);

  await answer(mia, true, () => choose("#delete"));
  await eventually(async () => assert.ok(!(await ben.evaluate(boards)).some((one) => one.startsWith("Harvest"))));
  await mia.click("#show-trash");
  await pick("::-p-xpath(.//article[contains(., 'Harvest')]/button)");
  await expectIn(mia, boards, ["Diary", title, "Jam"]);
  await expectIn(mia, () => document.querySelector("main").hidden, false);
  await mia.close();
});

test("the page loads without a network, with its photo and its pending edits", async () => {
  await expectIn(anna, async () => Boolean(await caches.match("node_modules/kvnode/src/offline/generated/handlers.js")), true);
  demo.process.kill("SIGINT");
  await once(demo.process, "exit");
  await press(anna, "Paint the sign", ".vote");
  await expectStatus(anna, "Offline · 1 to deliver");
  const unloaded = [];
  anna.on("requestfailed", (request) => request.url().endsWith(".js") && unloaded.push(request.url()));
  await anna.reload();
  assert.deepEqual(unloaded, []);
  await expectIn(anna, () => ({ hasOpenedStore: !document.querySelector("header").hidden }), { hasOpenedStore: true });
  await expectStatus(anna, "Offline · 1 to deliver");
  await expectIn(anna, marked, ["Paint the sign"], "pending");
  await expectIn(anna, photoWidth, 1280);
  const file = join(scratch, "offline.png");
  writeFileSync(file, png(300, 20));
  await (await anna.$("#photo input")).uploadFile(file);
  await expectIn(anna, photoWidth, 300);
});
