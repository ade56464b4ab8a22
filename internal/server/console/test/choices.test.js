// Tests the choice of a side for one overlap, and the advice about rules.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { confirm, makeConflict, press, see, startNode, stopAll, visit } from "./harness.js";

const node = await startNode("a");
after(stopAll);

async function openConflict(t, name, options, ...values) {
  const table = await node.client.table(name).create({ handler: "json-merge", ...options });
  const id = await makeConflict(table, "k", ...values);
  const page = await visit(t, `${node.url}/ui/#/conflicts?show=overlaps&id=${id}`);
  return { table, page, stored: async () => (await table.get("k")).raw.value };
}

test("each overlap gets its own side, and later edits and large numbers stay", async (t) => {
  const { table, page, stored } = await openConflict(t, "cards", {},
    '{"cards":[{"id":1,"n":0}],"title":"a","x":0}',
    '{"cards":[{"id":1,"n":9007199254740993}],"x":0}',
    '{"cards":[{"id":2,"n":1.10},{"id":1,"n":2}],"title":"b","x":0}');
  await press(page, "Use side 1 here");
  await see(page.getByRole("dialog"), "Afterwards");
  // This edit arrives after the page has read the key for the last time.
  await page.route(/\/keys\?/, async (route) => {
    await table.put("k", (await stored()).replace('"x":0', '"x":5'));
    await route.fallback();
  }, { times: 1 });
  await confirm(page, "Save");
  assert.equal(await stored(), '{"cards":[{"id":2,"n":1.10},{"id":1,"n":9007199254740993}],"title":"b","x":5}');

  await see(page, "Use side 2 here");
  await page.locator("summary", { hasText: "/title" }).click();
  await press(page, "Use side 1 here");
  await confirm(page, "Save");
  assert.equal(await stored(), '{"cards":[{"id":2,"n":1.10},{"id":1,"n":9007199254740993}],"x":5}');

  await table.put("k", '{"cards":[{"id":1,"n":7}],"title":"c"}');
  await see(page, "This place has changed since");
});

for (const merge of ["three-way", "siblings"]) {
  test(`a side's lines are chosen: ${merge}`, async (t) => {
    const { page, stored } = await openConflict(t, `notes-${merge}`, { handler: "text-merge", merge },
      "a\nb\nc\nd\n", "a\nolder\nc\nd\n", "a\nnewer\nc\nD\n");
    await press(page, "Use side 1 here");
    await confirm(page, "Save");
    assert.equal(await stored(), "a\nolder\nc\nD\n");
  });
}

for (const [removals, sides] of [["lose", [1, 2]], ["win", [2, 1]]]) {
  test(`a delete and an edit are chosen in turn, where removals ${removals}`, async (t) => {
    const table = await node.client.table(`deleted-${removals}`).create({ handler: "json-merge", removals });
    const { context } = await table.put("k", '{"a":0}');
    await table.delete("k", { context });
    await table.put("k", '{"a":1}', { context });
    await table.get("k");
    const page = await visit(t, `${node.url}/ui/#/conflicts?show=overlaps&table=${table.name}`);
    for (const side of sides) {
      await press(page, `Use side ${side} here`);
      await confirm(page, "Save");
      assert.deepEqual((await table.get("k")).json(), side === 1 ? null : { a: 1 });
    }
  });
}

test("a long string without a rule gets advice, in which names stay text", async (t) => {
  const docs = ["", "big ", "old "].map((word) => ({ "<img>": [{ id: 1, s: `The ${word}cat sat on the red mat.` }] }));
  const { page } = await openConflict(t, "typed", { handlerConfig: { "/n": "sum" } }, ...docs);
  await see(page, "the rule prose at /<img>/*/s merges");
  await see(page, `kvnode table alter typed --handler-config '{"/n":"sum","/<img>/*/s":"prose"}'`);
});

test("a rule that matches nothing, or is JSONPath, gets a warning before it is saved", async (t) => {
  const table = await node.client.table("polls").create({ handler: "json-merge" });
  await table.put("k", { votes: 1 });
  const page = await visit(t, `${node.url}/ui/#/tables/polls/handler`);
  const dialog = page.getByRole("dialog");
  await press(page, "Edit the rules");
  await press(dialog, "Add a rule");
  for (const [path, warning] of [["$.votes", /JSONPath.*did you mean "\/votes"/], ["/vote", /nothing.*"\/votes"/]]) {
    await dialog.getByLabel("Path").fill(path);
    await press(dialog, "Preview");
    await see(dialog, warning);
  }
  await dialog.getByLabel("Path").fill("/votes");
  await press(dialog, "Preview");
  await confirm(page, "Save");

  await page.goto(`${node.url}/ui/#/tables`);
  await press(page, "New table");
  await dialog.getByLabel("Name", { exact: true }).fill("carts");
  await dialog.getByLabel("Handler", { exact: true }).fill("json-merge");
  await press(dialog, "Add a rule");
  await dialog.getByLabel("Path").fill("/items[*].qty");
  await press(dialog, "Create");
  await see(dialog, 'did you mean "/items/*/qty"?');
  await dialog.getByLabel("Path").fill("/items/*/qty");
  await confirm(page, "Create");
  assert.equal((await node.client.table("carts").info()).active.config, '{"/items/*/qty":"sum"}');
});
