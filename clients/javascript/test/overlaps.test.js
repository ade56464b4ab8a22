// The reports of overlaps, in the client, the store and the command line.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Browser, command, directory, Node, until } from "./nodes.js";

const LIMIT = { timeout: 120_000 }, USERS = ["--users", "users.yaml"];
const tokens = { root: command("user", "add", "root", "--admin", "*", "--token", ...USERS) };
for (const name of ["anna", "ben"]) tokens[name] = command("user", "add", name, "--write", "*", "--token", ...USERS);
const node = await new Node("a", ...USERS).start();
const [root, anna, ben] = Object.values(tokens).map((token) => node.client({ token }));
await root.table("boards").create({ documents: true });

/** Lets Ben's due date win against Anna's, while he adds a card in front. */
async function lose(key, due = "Tue") {
  await root.table("boards").put(key, { cards: [{ id: "c7", due: "Mon" }] });
  const seen = await ben.table("boards").get(key);
  await anna.table("boards").modify(key, () => ({ cards: [{ id: "c7", due }] }));
  await ben.table("boards").save(seen, { cards: [{ id: "new" }, { id: "c7", due: "Fri" }] });
}

test("a client lists its user's reports until it dismisses them", LIMIT, async () => {
  await lose("k");
  const reports = await anna.overlaps(), [{ key, place, outcome, base, loser, winner }] = reports;
  assert.deepEqual([reports.length, key, outcome, base], [1, "k", "lost", "Mon"]);
  assert.deepEqual(place, ["cards", { id: "c7" }, "due"]);
  assert.deepEqual([loser.user, loser.value, winner.user, winner.value], ["anna", "Tue", "ben", "Fri"]);
  assert.deepEqual(await root.overlaps({ user: "anna" }), reports);
  await assert.rejects(ben.overlaps({ user: "anna" }), { code: "forbidden" });
  await anna.dismiss(reports);
  assert.deepEqual([await anna.overlaps(), (await ben.overlaps()).map((one) => one.outcome)], [[], ["won"]]);
});

test("the command line shows a report as text, and dismisses it", LIMIT, async () => {
  await lose("cli", "\u009b2J\u202e");
  writeFileSync(join(directory, "anna.token"), tokens.anna);
  const list = (...flags) => {
    return command("conflict", "reports", "--addr", node.address, "--token-file", "anna.token", ...flags);
  };
  assert.match(list(), /^boards +cli +.*c7.* lost +anna +[ -~]+ ben +.*Fri/m);
  assert.equal(JSON.parse(list("--dismiss", "--output", "json"))[0].loser.value, "\u009b2J\u202e");
  assert.deepEqual(await anna.overlaps(), []);
});

test("each of a person's browsers shows a report, until one dismisses it, even offline", LIMIT, async (t) => {
  const options = { tables: ["boards"], token: tokens.anna, user: "anna" };
  const [phone, laptop] = [0, 1].map(() => new Browser([node], options));
  const open = async (browser) => {
    const store = await browser.open();
    t.after(() => store.close());
    return store;
  };
  const keysIn = (store) => store.status().overlaps.map(({ key }) => key);
  let onPhone = await open(phone);
  await onPhone.sync();
  await lose("browsers");
  await until(() => keysIn(onPhone).length > 0);
  const onLaptop = await open(laptop);
  await onLaptop.sync();
  assert.deepEqual([keysIn(onPhone), keysIn(onLaptop)], [["browsers"], ["browsers"]]);

  phone.goOffline();
  await onPhone.close();
  onPhone = await open(phone);
  assert.deepEqual(keysIn(onPhone), ["browsers"]);
  await onPhone.dismiss(onPhone.status().overlaps[0]);
  await onPhone.close();
  onPhone = await open(phone);
  assert.deepEqual([keysIn(onPhone), keysIn(onLaptop)], [[], ["browsers"]]);
  phone.isOffline = false;
  await onPhone.sync();
  await until(() => keysIn(onLaptop).length === 0);
  assert.deepEqual([keysIn(onPhone), await anna.overlaps()], [[], []]);
});

test("a form that has created its key and saved again tells each voter whom it has not seen", LIMIT, async (t) => {
  await root.table("polls").create({ documents: true, handlerConfig: '{"/cards/*/votes":"sum"}' });
  const store = await new Browser([node], { tables: ["polls"], token: tokens.ben, user: "ben" }).open();
  t.after(() => store.close());
  const polls = store.table("polls"), cardWith = (votes) => ({ cards: [{ id: "a", votes }] });
  await store.sync();
  let form = await polls.save(await polls.get("k"), cardWith(0));
  await store.sync();
  const vote = (entry) => cardWith(entry.json().cards[0].votes + 1);
  for (const voter of [anna, root]) await voter.table("polls").modify("k", vote);
  await store.sync();
  for (const change of [{ title: "Trip" }, { cards: [] }]) {
    form = await polls.save(form, { ...form.json(), ...change });
    await store.sync();
  }
  for (const voter of [anna, root]) {
    const reports = (await voter.overlaps()).filter(({ table }) => table === "polls");
    assert.deepEqual(reports.map(({ outcome }) => outcome), ["lost"]);
  }
});
