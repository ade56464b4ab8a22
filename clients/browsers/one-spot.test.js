// Two people type at the very same spot of the example board, over 150 ms of round trip.

import assert from "node:assert/strict";
import test, { after } from "node:test";
import { killAll } from "../../internal/server/console/test/nodes.js";
import { expectStatus, expectValue, logIn, startDemo } from "./board.js";
import { Browser, eventually, isFirefox } from "./browser.js";
import { ROUND_TRIP_MS, startDelay } from "./cluster.js";

const LINES = ["Buy milk and eggs", "Call the plumber"], KEY_MS = 120;

const demo = await startDemo(), browser = new Browser();
demo.url = `${await startDelay(demo.url, ROUND_TRIP_MS / 2)}/board/`;
after(() => browser.close().finally(killAll));
const anna = await logIn(browser, demo, "anna"), ben = await logIn(browser, demo, "ben"), pages = [anna, ben];

async function emptyNote() {
  await anna.$eval("#note", (field) => {
    field.focus();
    field.select();
  });
  await anna.keyboard.press("Backspace");
  for (const page of pages) {
    await expectValue(page, "#note", "");
    await page.focus("#note");
  }
}

/** Expects both pages to show two lines, each whole, in either order. */
async function expectWhole([one, other]) {
  for (const page of pages) await expectStatus(page, "Online · all delivered");
  await eventually(async () => {
    const [note, ofBen] = await Promise.all(pages.map((page) => page.$eval("#note", (field) => field.value)));
    assert.ok([one + other, other + one].includes(note), note);
    assert.equal(ofBen, note);
  });
}

for (let run = 1; run <= 3; run++) {
  test(`two sentences in an empty note stay whole, run ${run}`, async () => {
    await emptyNote();
    await Promise.all(pages.map((page, i) => page.keyboard.type(LINES[i], { delay: KEY_MS })));
    await expectWhole(LINES);
  });
}

test("so does one from an input method", { skip: isFirefox && "needs Chromium's protocol" }, async () => {
  await emptyNote();
  const input = await anna.createCDPSession();
  const compose = async (steps, word) => {
    for (const text of steps) {
      await input.send("Input.imeSetComposition", { text, selectionStart: text.length, selectionEnd: text.length });
      await new Promise((resolve) => setTimeout(resolve, KEY_MS));
    }
    await input.send("Input.insertText", { text: word });
  };
  const typeJapanese = async () => {
    await compose(["g", "ぎ", "ぎゅ", "ぎゅう", "ぎゅうn", "ぎゅうにゅ", "ぎゅうにゅう"], "牛乳");
    await compose(["w", "を"], "を");
    await compose(["k", "か", "かう"], "買う");
  };
  await Promise.all([typeJapanese(), ben.keyboard.type(LINES[1], { delay: KEY_MS })]);
  await expectWhole(["牛乳を買う", LINES[1]]);
});
