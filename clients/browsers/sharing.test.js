// Sharing in the example board. Each test continues where the last one has ended.

/* global document */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import test, { after } from "node:test";
import { killAll, scratch } from "../../internal/server/console/test/nodes.js";
import { png } from "../../internal/server/console/test/png.js";
import {
  answer, click, expectNotices, expectStatus, expectValue, logIn, photoWidth, press, putCaret, startDemo, typeAfter,
} from "./board.js";
import { Browser, expectIn } from "./browser.js";
import { ROUND_TRIP_MS, startDelay } from "./cluster.js";

const demo = await startDemo(), browser = new Browser();
demo.url = `${await startDelay(demo.url, ROUND_TRIP_MS / 2)}/board/`;
after(() => browser.close().finally(killAll));
const anna = await logIn(browser, demo, "anna#user/anna/ideas");
const NOTE = "Only Anna and her friends can read this short note.";
let ben, mia, bensLink;

const texts = (selector) => [...document.querySelectorAll(selector)].map((one) => one.value || one.textContent);
const expectTexts = (page, selector, expected) => expectIn(page, texts, expected, selector);

async function inDialog(page, act) {
  await page.click("#share");
  await page.waitForSelector("#sharing[open]");
  const result = await act();
  await page.$eval("#sharing", (dialog) => dialog.close());
  return result;
}

function invite(role) {
  return inDialog(anna, async () => {
    await anna.select("#role", role);
    await anna.click("#invite");
    return (await anna.waitForSelector("#link", { visible: true })).evaluate((link) => link.value);
  });
}

async function openLink(link, user) {
  const page = await browser.open(link);
  page.once("dialog", (dialog) => dialog.accept());
  await click(page, `#login a[href$=${user}]`);
  await expectValue(page, "#title", "Ideas");
  return page;
}

/** Calls a table with the page's token, without its store. Returns the code of the error. */
function refusalOf(page, ...call) {
  return page.evaluate(async (table, method, ...args) => {
    const { Client } = await import("kvnode"), { token, url } = await import("./login.js");
    return new Client(url, { token }).table(table)[method](...args).then(() => "none", ({ code }) => code);
  }, ...call);
}

const boardKey = () => anna.evaluate(() => globalThis.location.hash.slice(1));

test("a private board is shared with its photo, by links that outlast the login", async () => {
  writeFileSync(join(scratch, "photo.png"), png(300, 20));
  await (await anna.$("#photo input")).uploadFile(join(scratch, "photo.png"));
  await expectIn(anna, photoWidth, 300);
  bensLink = await invite("writer");
  ben = await openLink(bensLink, "ben");
  mia = await openLink(await invite("reader"), "mia");
  await expectIn(mia, photoWidth, 300);
  await expectTexts(anna, "#boards small", ["Shared in Ideas", "Shared in Launch"]);
  await inDialog(mia, async () => {
    await expectTexts(mia, "#members :is(span, select:disabled)", ["anna", "owner", "ben", "writer", "mia", "reader"]);
  });
});

test("editors type together, while a viewer watches and is seen", async () => {
  await putCaret(anna, "#note", "Anna");
  await putCaret(ben, "#note", "this");
  await typeAfter(mia, "#note", "Only", " not");
  const slowly = { delay: 40 };
  await Promise.all([anna.keyboard.type(" and her friends", slowly), ben.keyboard.type(" short note", slowly)]);
  for (const page of [anna, ben, mia]) await expectValue(page, "#note", NOTE);
  await expectTexts(anna, "#people b", ["ben", "mia"]);
  assert.equal(await refusalOf(mia, "boards", "delete", await boardKey()), "forbidden");
});

test("a viewer can read the history, and is offered no way to change the board", async () => {
  await mia.click("#user");
  await click(mia, "#show-history");
  await click(mia, "#edits ::-p-text(List the)");
  await expectIn(mia, () => document.querySelectorAll("#history[open] article > button").length, 0);
  await mia.waitForSelector("#history[open] small::-p-text(anna, )");
  await mia.keyboard.press("Escape");
});

test("a viewer comments, and only she can edit that", async () => {
  await mia.type("#comments input", "Nice\n");
  await expectTexts(anna, "#comments p > :not([hidden])", ["mia", "Nice"]);
  mia.once("dialog", (dialog) => dialog.accept("<b>Very</b> nice"));
  await click(mia, "#comments .edit");
  await expectTexts(anna, "#comments span", ["<b>Very</b> nice"]);
  const key = (await boardKey()).replace(/[^/]+$/, "mia/$&/1");
  assert.equal(await refusalOf(anna, "comments", "put", key, { text: "Forged", time: 0 }), "forbidden");
  assert.equal(await refusalOf(mia, "comments", "delete", key), "none");
});

test("an open page follows a demotion and a promotion", async () => {
  const setBensRole = (role) => inDialog(anna, async () => {
    const row = await anna.$("#members p:nth-child(2)");
    await (await row.$("select")).select(role);
    await expectIn(anna, (row) => row.isConnected, false, row);
  });
  await setBensRole("reader");
  await expectTexts(ben, "#space", ["Shared in Ideas · view only"]);
  assert.equal(await refusalOf(ben, "boards", "delete", await boardKey()), "forbidden");
  await setBensRole("writer");
  await expectTexts(ben, "#space", ["Shared in Ideas"]);
  await press(ben, "Learn to roast coffee", ".vote");
  await expectTexts(anna, ".vote", ["▲ 1"]);
});

test("a member who is removed while offline delivers nothing, and can keep what he wrote", async () => {
  await expectStatus(ben, "Online · all delivered");
  await ben.click("#network");
  await expectStatus(ben, "Offline · all delivered");
  await press(ben, "Learn to roast coffee", ".vote");
  await ben.type("#comments input", "Too late\n");
  await expectStatus(ben, "Offline · 2 to deliver");
  await ben.reload();
  await expectTexts(ben, "#space", ["Shared in Ideas"]);
  await inDialog(anna, async () => {
    await answer(anna, true, () => anna.click("#members p:nth-child(2) button"));
    await expectTexts(anna, "#members span", ["anna", "mia"]);
  });
  await typeAfter(anna, "#title", "Ideas", " without Ben");
  await expectValue(mia, "#title", "Ideas without Ben");

  await ben.click("#network");
  const why = "was refused. You are no longer allowed to change this board.";
  await expectNotices(ben, [
    `A change to “Ideas” ${why} | Keep a private copy | Discard`, `Your comment “Too late” ${why} | Discard`,
  ]);
  await click(ben, ".notice ::-p-text(Keep a private copy)");
  await expectTexts(ben, "#title, #space", ["Ideas", "Private"]);
  await expectIn(ben, () => document.querySelector(".vote").textContent, "▲ 2");
  await expectIn(ben, () => document.querySelectorAll(".notice").length, 1);
  await answer(ben, true, () => click(ben, ".notice ::-p-text(Discard)"));
  await expectStatus(ben, "Online · all delivered");
  await expectTexts(ben, "#boards small", ["Private", "Shared in Launch", "Shared in Orchard"]);
  await expectTexts(anna, ".vote, #comments span", ["▲ 1", "<b>Very</b> nice"]);
});

test("his old link does not bring him back", async () => {
  ben.once("dialog", (dialog) => dialog.accept());
  await ben.evaluate((hash) => globalThis.location.hash = hash, new URL(bensLink).hash);
  await expectNotices(ben, ["This invitation is no longer valid. Ask for a new link. | OK"]);
  assert.equal(await refusalOf(ben, "boards", "get", await boardKey()), "forbidden");
});

test("the owner cannot abandon a member, and deletes the space once that has left", async () => {
  const leave = async (page) => {
    await page.click("#share");
    await answer(page, true, () => click(page, "#leave"));
  };
  await leave(anna);
  await expectNotices(anna, ["Make someone else an owner first. | OK"]);
  await leave(mia);
  await expectTexts(mia, "#boards small", ["Shared in Orchard"]);
  await leave(anna);
  await expectTexts(anna, "#boards small", ["Shared in Launch"]);
  for (const page of [anna, mia]) await page.waitForSelector("#nothing", { visible: true });
});
