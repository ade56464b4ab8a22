// What two people get and are told, if both change the same thing in the example board. Each test continues where the
// last one has ended.

/* global document */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import test, { after } from "node:test";
import { killAll, scratch } from "../../internal/server/console/test/nodes.js";
import { png } from "../../internal/server/console/test/png.js";
import {
  answer, click, expectNotices, expectStatus, expectValue, goOffline, goOnline, lanes, logIn, marked, photoWidth, press,
  startDemo, typeAfter,
} from "./board.js";
import { Browser, expectIn } from "./browser.js";
import { ROUND_TRIP_MS, startDelay } from "./cluster.js";

const demo = await startDemo(), browser = new Browser();
demo.url = `${await startDelay(demo.url, ROUND_TRIP_MS / 2)}/board/`;
after(() => browser.close().finally(killAll));
const anna = await logIn(browser, demo, "anna"), ben = await logIn(browser, demo, "ben");

async function addPhoto(page, width) {
  const file = join(scratch, `${width}.png`);
  writeFileSync(file, png(width, 20));
  await (await page.$("#photo input")).uploadFile(file);
  await expectIn(page, photoWidth, width);
}

async function dismissAll(page) {
  await page.$$eval(".notice button:last-child", (buttons) => buttons.forEach((button) => button.click()));
  await expectNotices(page, []);
}

test("the loser of a move and a photo is told, although she was offline and has voted elsewhere first", async () => {
  await goOffline(anna);
  await press(anna, "Print the menus", ".vote");
  await press(anna, "Paint the sign", ".back");
  await addPhoto(anna, 100);
  await press(ben, "Paint the sign", ".forward");
  await addPhoto(ben, 200);
  await expectStatus(ben, "Online · all delivered");
  await goOnline(anna);

  await expectNotices(anna, [
    "You and ben both changed the photo. Your change was replaced. | Use mine | OK",
    "You and ben both moved the card “Paint the sign”. Your change was replaced. | Use mine | OK",
  ]);
  await expectNotices(ben, [
    "You and anna both changed the photo. Your change was kept. | OK",
    "You and anna both moved the card “Paint the sign”. Your change was kept. | OK",
  ]);
  for (const page of [anna, ben]) {
    await expectIn(page, lanes, [
      ["Print the menus ▲ 2", "Book a band ▲ 3"], [], ["Sign the lease ▲ 2", "Paint the sign ▲ 0"],
    ]);
    await expectIn(page, photoWidth, 200);
    await expectIn(page, marked, ["photo", "Paint the sign"], "overlap");
  }
});

test("the notices follow the card, outlast a reload, and let her use her own changes", async () => {
  await press(ben, "Sign the lease", ".back");
  await typeAfter(ben, ".lane:last-child textarea", "the", " big");
  await anna.reload();
  await expectIn(anna, marked, ["photo", "Paint the big sign"], "overlap");
  await anna.waitForSelector(".notice ::-p-text(ben both moved the card “Paint the big sign”)");
  for (const left of [1, 0]) {
    await click(anna, ".notice ::-p-text(Use mine)");
    await expectIn(anna, () => document.querySelectorAll(".notice").length, left);
  }
  await expectIn(ben, photoWidth, 100);
  await expectIn(ben, lanes, [
    ["Print the menus ▲ 2", "Book a band ▲ 3", "Paint the big sign ▲ 0"], ["Sign the lease ▲ 2"], [],
  ]);
  await dismissAll(ben);
});

for (const [card, votes, bensTurn] of [["Book a band", 3, "after"], ["Print the menus", 2, "before"]]) {
  test(`a removed card stays away if an offline vote comes ${bensTurn}, and Restore brings it back`, async () => {
    const cards = async () => (await ben.evaluate(lanes)).flat();
    const others = (await cards()).filter((one) => !one.startsWith(card)).sort();
    const texts = () => [...document.querySelectorAll(".card")]
      .map((one) => `${one.querySelector("textarea").value} ${one.querySelector(".vote").textContent}`).sort();
    await goOffline(ben);
    if (bensTurn === "before") await press(ben, card, ".vote");
    for (let n = votes; n < 8; n++) await press(anna, card, ".vote");
    const position = (await cards()).findIndex((one) => one.startsWith(card)) + 1;
    await typeAfter(anna, `.card:nth-child(${position}) textarea`, card, " today");
    await expectStatus(anna, "Online · all delivered");
    await press(anna, `${card} today`, ".remove");
    await expectStatus(anna, "Online · all delivered");
    if (bensTurn === "after") await press(ben, card, ".vote");
    await goOnline(ben);

    await expectNotices(ben, [`Your change to the card “${card}” was lost, because anna removed it. | Restore | OK`]);
    await expectNotices(anna, [`You removed the card “${card}” while ben was changing it. That change was lost. | OK`]);
    for (const page of [anna, ben]) {
      await expectIn(page, texts, others);
      await expectIn(page, marked, [], "overlap");
    }
    await (await ben.$(".notice button")).click({ count: 2 });
    for (const page of [anna, ben]) await expectIn(page, texts, [...others, `${card} today ▲ 9`].sort());
    await expectNotices(ben, []);
    await dismissAll(anna);
  });
}

test("a board that was deleted during an offline edit is restored with that edit", async () => {
  await goOffline(ben);
  await typeAfter(ben, "#note", "Monday", " at nine");
  await anna.click("#user");
  await answer(anna, true, () => anna.click("#delete"));
  await anna.waitForSelector("#nothing", { visible: true });
  await expectStatus(anna, "Online · all delivered");
  await goOnline(ben);
  const notice = "Your change to the board “Spring launch” was lost, because anna removed it.";
  await expectNotices(ben, [`${notice} | Restore | OK`]);

  await goOffline(ben);
  await click(ben, ".notice ::-p-text(Restore)");
  await click(ben, "::-p-xpath(//p[starts-with(., 'This needs a connection')]/../button)");
  await goOnline(ben);
  await click(ben, ".notice ::-p-text(Restore)");
  for (const page of [anna, ben]) await expectValue(page, "#note", "We open on Monday at nine. Bring your own mug.");
  await expectNotices(ben, []);
});
