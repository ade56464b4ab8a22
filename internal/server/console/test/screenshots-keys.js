// The pictures of the key browser and the editor; see screenshots.js.

import { freeAddress, makeConflict, press, see, shell, startNode } from "./harness.js";
import { png } from "./png.js";

const NAMES = ["Anna", "Ben", "Carla", "Dev", "Emil", "Fatima", "Gus", "Hana", "Ivo", "Jun", "Kofi", "Lena", "Mateo"];

async function fillShop({ client, url }) {
  const table = await client.table("shop").create({ handler: "json-merge" });
  for (const [i, name] of NAMES.entries()) {
    const customer = { name, age: 23 + 3 * i, email: `${name}@example.com`, member: i % 2 === 0, tags: ["tea"] };
    await table.put(name.toLowerCase(), JSON.stringify(customer), i % 3 === 1 ? { ttl: `${5 * i}h` } : {});
  }
  await table.putMany([
    ["archive/2025", "{}"], ["banner.png", png(480, 270)], ["empty", ""], ["hash", Uint8Array.of(222, 173, 190, 239)],
    ["export.csv", "name,age\r\nAnna,23\r\nBen,26\r\n".repeat(900)],
  ]);
  await makeConflict(table, "cart", '{"tea":1}', '{"tea":1,"milk":2}', '{"tea":3}');
  await makeConflict(table, "draft", "{}", "Dear Anna,", "Hello Anna,");
  await shell(`kvnode table index add shop age --addr ${url}`);
  return table;
}

/** @param {(name: string, text: string) => Promise<void>} shoot */
export async function browse(page, shoot) {
  const resp = await freeAddress();
  const node = await startNode("a", ["--resp", resp]);
  const table = await fillShop(node);
  for (const command of ["HSET cart:17 tea 2 milk 1", "SADD tags soft green", "INCRBY visits 17", "SET id 5f EX 900"]) {
    await shell(`until redis-cli -e -u redis://${resp} ${command}; do sleep 0.1; done`);
  }
  for (const [name, route, text] of [
    ["keys", "shop", "unresolved"], ["keys-redis", "0?view=list", "counter"],
    ["keys-index", "shop?index=age&from=30&to=50", "6 keys"], ["keys-image", "shop?key=banner.png", "pixels"],
    ["keys-document", "shop?key=anna", '"age": 23'],
  ]) {
    await page.goto(`${node.url}/ui/#/tables/${route}`);
    await shoot(name, text);
  }
  await press(page, "Edit");
  await shoot("editor", "Valid JSON");
  await page.getByLabel("Value").fill((await page.getByLabel("Value").inputValue()).replace("23,", "23"));
  await press(page, "Save");
  await shoot("editor-invalid", "Save anyway");
  await press(page, "Cancel");
  await page.goto(`${node.url}/ui/#/tables/shop`);
  for (const key of ["ben", "carla", "draft"]) await page.getByLabel(`Select ${key}`).check();
  await shoot("keys-selected", "3 selected");
  await press(page, "Delete 3 keys");
  await shoot("keys-delete", "cannot be undone");
  await table.put("ben", "{}");
  await press(page.getByRole("dialog"), "Delete 3 keys");
  await see(page, "1 selected");
  await shoot("keys-partly-deleted", "Not all keys");
  await press(page, "Close");
}
