// Going back in the history of the example board.

/* global document */

import test, { after } from "node:test";
import { killAll } from "../../internal/server/console/test/nodes.js";
import { expectStatus, logIn, press, startDemo } from "./board.js";
import { Browser, expectIn } from "./browser.js";

const demo = await startDemo(), browser = new Browser();
after(() => browser.close().finally(killAll));
const anna = await logIn(browser, demo, "anna"), ben = await logIn(browser, demo, "ben");

/** It runs in the page. */
const votesOf = (texts) => texts.map((text) => [...document.querySelectorAll(".card")]
  .find((card) => card.querySelector("textarea").value === text)?.querySelector(".vote").textContent ?? "absent");

async function goBack(page, row) {
  await expectStatus(page, "Online · all delivered");
  await page.click("#user");
  await page.click("#show-history");
  const button = await page.waitForSelector(`#history[open] article:nth-child(${row}) ::-p-text(Go back)`);
  await Promise.all([page.waitForResponse((response) => response.url().includes("/go-back")), button.click()]);
}

test("going back to the newest row keeps a card that was added offline", async () => {
  const expectVotes = async (...votes) => {
    for (const page of [anna, ben]) await expectIn(page, votesOf, votes, ["Buy flowers", "Book a band"]);
  };
  await ben.click("#network");
  await expectStatus(ben, "Offline · all delivered");
  await ben.click(".lane .add");
  await ben.waitForFunction(() => document.activeElement.matches(".card textarea"));
  await ben.keyboard.type("Buy flowers");
  await ben.waitForFunction(() => /to deliver/.test(document.querySelector("#status").textContent));
  await expectIn(ben, votesOf, ["▲ 0"], ["Buy flowers"]);
  await press(anna, "Book a band", ".vote");
  await expectIn(anna, votesOf, ["absent", "▲ 4"], ["Buy flowers", "Book a band"]);
  await expectStatus(anna, "Online · all delivered");
  await ben.click("#network");
  await expectVotes("▲ 0", "▲ 4");

  await goBack(anna, 1);
  await press(anna, "Book a band", ".vote"); // whoever sees this vote has seen the result of going back
  await expectVotes("▲ 0", "▲ 5");
  await goBack(anna, 2);
  await expectVotes("▲ 0", "▲ 3");
});
