// The console of a device, while its core is down.

import assert from "node:assert/strict";
import { once } from "node:events";
import { after, test } from "node:test";
import { confirm, press, section, see, shell, startNode, stopAll, visit } from "./harness.js";

after(stopAll);

test("a device shows its pending writes, and edits keys offline", async (t) => {
  const hub = await startNode("hub", ["--data", "hub", "--storage", "disk"]);
  await shell(`kvnode table create stock --handler lww --merge three-way --addr ${hub.http}`);
  await shell(`kvnode put stock tea 10 --addr ${hub.http}`);
  const shop = await startNode("shop", ["--follow", hub.http, "--data", "shop"]);
  hub.process.kill();
  await once(hub.process, "exit");

  const page = await visit(t, shop.url);
  await see(page, "This device is offline.");
  await see(page, "No pending writes");
  await page.getByRole("link", { name: "Tables" }).click();
  await page.getByRole("link", { name: "stock" }).click();
  await page.getByRole("link", { name: "tea" }).click();
  await press(page, "Edit");
  await page.getByRole("dialog").locator("textarea").fill("seven");
  await confirm(page, "Save");
  await see(page, "This write is pending");
  await press(page, "New key");
  await page.getByRole("dialog").getByLabel("Key", { exact: true }).fill("coffee");
  await confirm(page, "Save");
  await page.getByRole("link", { name: "List" }).click();
  await see(section(page, "Keys"), "pending");
  await page.getByRole("link", { name: "Device 2" }).click();
  await see(section(page, "Pending writes"), /tea.*seven.*waiting/);

  await hub.start();
  await shell(`kvnode pending wait --timeout 1m --addr ${shop.http}`);
  await see(page, "This device follows hub.");
  await see(page, "No pending writes");
  assert.equal(await shell(`kvnode get stock tea --addr ${hub.http}`), "seven");

  await page.goto(hub.url);
  await see(section(page, "Devices"), /shop.*following.*hub.*ago/);
});
