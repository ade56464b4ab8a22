// Takes the README's picture: Anna edits the board offline, while Ben edits it online.

import { killAll, repositoryFile } from "../../internal/server/console/test/nodes.js";
import { expectStatus, logIn, press, startDemo, typeAfter } from "./board.js";
import { Browser } from "./browser.js";

const PHONE = { width: 390, height: 545, deviceScaleFactor: 1.5 };
const demo = await startDemo(), browser = new Browser(), shots = [];
const anna = await logIn(browser, demo, "anna", PHONE), ben = await logIn(browser, demo, "ben", PHONE);

async function shoot(page, caption) {
  await page.evaluate(() => globalThis.document.activeElement.blur());
  await page.mouse.move(0, 0);
  shots.push(`<figure><img src="data:image/png;base64,${await page.screenshot({ encoding: "base64" })}">${caption}</figure>`);
}

await anna.click("#network");
await expectStatus(anna, "Offline · all delivered");
await typeAfter(anna, "#note", "Monday", " at nine");
await press(anna, "Book a band", ".vote");
await press(anna, "Print the menus", ".forward");
await typeAfter(ben, "#note", "mug", " and a friend");
await press(ben, "Book a band", ".vote");
await typeAfter(ben, ".card textarea", "Print the", " new");
await expectStatus(ben, "Online · all delivered");
await shoot(anna, "Anna edits without a network.");
await shoot(ben, "Ben edits the same note and cards.");
await anna.click("#network");
await anna.waitForSelector(".vote::-p-text(5)");
await expectStatus(anna, "Online · all delivered");
await shoot(anna, "She is back, and every edit counts.");

const sheet = await browser.open("about:blank", { width: 3 * PHONE.width + 4 * 24, height: PHONE.height + 84, deviceScaleFactor: 1.5 });
await sheet.setContent(`<style>
  body { display: flex; gap: 24px; margin: 24px 24px 0; color: #fff; background: #2b3040; font: 18px Inter, system-ui; text-align: center; }
  figure { margin: 0; }
  img { display: block; width: ${PHONE.width}px; margin-bottom: 16px; border-radius: 18px; }
</style>${shots.join("")}`);
await sheet.screenshot({ path: repositoryFile("docs/images/board.png") });
await browser.close();
killAll();
