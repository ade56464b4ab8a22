// The buttons of the example board act once, ask where there is no way back, and keep the focus. Each test continues
// where the last one has ended.

/* global document */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import test, { after } from "node:test";
import { killAll, scratch } from "../../internal/server/console/test/nodes.js";
import { answer, click, expectNotices, expectStatus, goOffline, goOnline, lanes, logIn, startDemo } from "./board.js";
import { Browser, expectIn } from "./browser.js";

const OFFLINE = "This needs a connection. Try again when you are online.";
const demo = await startDemo(), browser = new Browser();
after(() => browser.close().finally(killAll));
const anna = await logIn(browser, demo, "anna"), ben = await logIn(browser, demo, "ben");

const doubleClick = async (selector) => (await anna.waitForSelector(selector, { visible: true })).click({ count: 2 });
const texts = (selector) => [...document.querySelectorAll(selector)].map((one) => one.textContent);
/** Runs in the page, and names the card, lane or comment that has the focus itself. */
function focused() {
  const label = document.activeElement.querySelector(":scope > :is(textarea, h2, span)");
  return label?.value ?? label?.textContent;
}

test("a double click votes twice, and adds, moves or removes one card", async () => {
  await doubleClick(".vote");
  await doubleClick(".add");
  await anna.keyboard.type("New");
  await doubleClick(".forward");
  await doubleClick(".remove");
  await expectIn(ben, lanes, [["New ▲ 0"], ["Paint the sign ▲ 0", "Print the menus ▲ 3"], ["Sign the lease ▲ 2"]]);
});

test("the focus stays near a card that is removed or moved, but not on another's button", async () => {
  await anna.bringToFront(); // in Firefox, Enter presses a button only in the window that has the focus
  await anna.focus(".lane:nth-child(2) .remove");
  await anna.keyboard.press("Enter");
  await expectIn(anna, focused, "Print the menus");
  await anna.keyboard.press("Enter");
  await anna.focus(".lane:nth-child(2) .forward");
  await anna.keyboard.press("Enter");
  await expectIn(anna, focused, "Print the menus");
  await expectIn(ben, lanes, [["New ▲ 0"], [], ["Sign the lease ▲ 2", "Print the menus ▲ 3"]]);

  await anna.focus(".card textarea");
  await ben.click(".remove");
  await expectIn(anna, focused, "To do");
});

test("a comment is sent once, and deleted only after a question", async () => {
  await anna.type("#comments input", "First");
  await doubleClick("#comments form button");
  await anna.type("#comments input", "Second");
  await anna.$eval("#comments form", (form) => [1, 2].forEach(() => form.requestSubmit()));
  await expectStatus(anna, "Online · all delivered");
  await expectIn(ben, texts, ["First", "Second"], "#comments span");
  assert.match(await answer(anna, false, () => anna.click("#comments .remove")), /Delete your comment “First”/);
  await answer(anna, true, () => anna.click("#comments p:last-child .remove"));
  await expectIn(ben, texts, ["First"], "#comments span");
  await expectIn(anna, focused, "First");
});

test("a link goes when the role beside it changes, even one that is still on its way", async () => {
  const isLinkShown = () => !document.querySelector("#link").hidden;
  await anna.click("#share");
  await click(anna, "#invite");
  await expectIn(anna, isLinkShown, true);
  await anna.select("#role", "reader");
  assert.equal(await anna.evaluate(isLinkShown), false);

  const wasShown = await anna.evaluate(async () => {
    const invited = document.querySelector("#invite").onclick(), role = document.querySelector("#role");
    role.value = "writer";
    role.dispatchEvent(new Event("change"));
    await invited;
    return !document.querySelector("#link").hidden;
  });
  assert.equal(wasShown, false);
});

test("nothing is left, removed, given up or deleted if the answer is no", async () => {
  assert.match(await answer(anna, false, () => anna.click("#members p:nth-child(2) button")), /Remove ben from/);
  assert.match(await answer(anna, false, () => anna.select("#members select", "reader")), /Stop being an owner/);
  await anna.keyboard.press("Escape");
  await anna.click("#user");
  assert.match(await answer(anna, false, () => anna.click("#delete")), /“Spring launch” for everyone.*trash/);
  await anna.click("#show-history");
  await anna.waitForSelector("#history[open]");
  await anna.keyboard.press("Escape");

  await ben.click("#share");
  assert.match(await answer(ben, false, () => click(ben, "#leave")), /Leave “Launch”.*new invitation/);
  await ben.reload();
  await click(ben, "#share");
  const roles = () => [...document.querySelectorAll("#members select")].map((one) => one.value);
  await expectIn(ben, roles, ["owner", "writer"]);
  await ben.keyboard.press("Escape");
});

test("errors are shown in plain words", async () => {
  const expectFailure = async (text) => {
    await expectNotices(ben, [`${text} | OK`]);
    await ben.click(".notice button");
    await expectNotices(ben, []);
  };
  writeFileSync(join(scratch, "text.png"), "This is no picture.");
  await (await ben.$("#photo input")).uploadFile(join(scratch, "text.png"));
  await expectFailure("This file is not a picture that the browser can read.");
  await goOffline(ben);
  for (const buttons of [["#user", "#show-history"], ["#user", "#show-trash"]]) {
    for (const button of buttons) await click(ben, button);
    await expectFailure(OFFLINE);
  }
  await ben.click("#share");
  await answer(ben, true, () => click(ben, "#leave"));
  await expectFailure(OFFLINE);
  await goOnline(ben);
});

test("a blocked account is not sent to the login, and an unknown error is not quoted", async () => {
  const messages = await ben.evaluate(async () => {
    const { AccessError } = await import("kvnode"), { explainError } = await import("./messages.js");
    const blocked = new AccessError("unauthenticated", "not logged in: this account is blocked");
    return [blocked, new TypeError("x is undefined")].map(explainError);
  });
  assert.deepEqual(messages, ["Your account is blocked.", "Something went wrong. Please try again later."]);
});

test("undoing the creation of a board asks before it deletes that", async () => {
  await anna.click("#user");
  await click(anna, "#spaces ::-p-text(Private)");
  await expectIn(anna, texts, ["Private"], "#space");
  await expectStatus(anna, "Online · all delivered");
  await anna.click("#user");
  await click(anna, "#show-history");
  await expectIn(anna, () => document.querySelector("#history[open] small")?.textContent.split(",")[0], "You");
  assert.match(await answer(anna, true, () => click(anna, "#edits ::-p-text(Undo)")), /deletes the board/);
  await anna.waitForSelector("#nothing", { visible: true });
});
