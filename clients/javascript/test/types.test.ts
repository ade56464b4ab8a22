// Compiled against the installed package, and never run. Each expected error is a mistake that the types must catch.

import { Client, Entry, UnconfirmedSaveError, type Change, type Lock, type LockHolder } from "kvnode";
import { bindText, open, type Status } from "kvnode/offline";
import { inMemory } from "kvnode/offline/memory";
import { startNode } from "kvnode/testing";

interface Cart {
  pears: number;
}

const client = new Client("127.0.0.1:7070", { maxInFlight: 8 });
// @ts-expect-error a misspelled option
new Client("127.0.0.1:7070", { maxInflight: 8 });

const table = await client.table("t").create({ consistency: "strong", storage: "disk", ttl: 60, shards: { max: 4 } });
await table.create({ handler: "json-merge", handlerConfig: { "/n": "sum" }, watchPrevious: true });
// @ts-expect-error a misspelled option
await table.create({ consistancy: "strong" });
// @ts-expect-error a misspelled value
await table.create({ storage: "dsik" });
// @ts-expect-error an option that cannot be altered
await table.alter({ consistency: "strong" });
// @ts-expect-error a misspelled kind
void ((await table.alter({ ack: "all" })).kind === "strnog");

const cart: Cart = { pears: 2 };
await table.put("k", cart, { expires: new Date(), idempotencyKey: 7 });
await table.putMany([["a", [1]], ["b", "text"], ["c", 1]]);
await table.putStream("k", new Uint8Array());
// @ts-expect-error null is not a value
await table.put("k", null);
// @ts-expect-error a key is not an object
await table.put(cart, "v");
// @ts-expect-error a misspelled condition
await table.put("k", "v", { ifUnchange: "" });

const entry = await table.get("k");
void (entry.state === "failed");
// @ts-expect-error a misspelled state
void (entry.state === "faild");
void entry.json().anything;
await table.save(entry, { ...entry.json(), pears: 1 });
// @ts-expect-error a misspelled member
void entry.json<Cart>().paers;
(await table.modify("k", async (read) => ({ pears: read.json<Cart>().pears + 1 }))) satisfies Cart;
// @ts-expect-error a function that returns nothing
await table.update("k", () => {});

const saved: Entry = await table.save(entry, cart, { ttl: "1h" });
await table.save(saved.raw, cart, { idempotencyKey: new UnconfirmedSaveError("", "").idempotencyKey });
Entry.from(JSON.parse("{}")).json<Cart>() satisfies Cart;
// @ts-expect-error a key is not an entry
await table.save("k", cart);
// @ts-expect-error a save that was not awaited
await table.save(table.save(entry, cart), cart);
// @ts-expect-error a save takes no condition
await table.save(entry, cart, { ifExists: true });

declare const change: Change;
if (change.type === "put") change.entry satisfies Entry;
if (change.type === "delete") change.entry satisfies Entry;
if (change.type === "synced") change.entry satisfies undefined;
// @ts-expect-error not every change has an entry
void change.entry.key;

// @ts-expect-error a misspelled operation
await client.txn({ then: [{ op: "delete", table: "t", key: "k" }] });

const lock: Lock = await table.lock("k", { ttl: "30s", wait: Infinity });
await client.txn({ if: [lock.condition], then: [{ op: "put", table: "t", key: "k", value: cart }] }, { signal: lock.signal });
(await table.withLock("k", async ({ token }) => token)) satisfies bigint;
for await (const holder of table.watchLock("k")) holder satisfies LockHolder | null;
// @ts-expect-error a lock may have no holder
void (await table.lockHolder("k")).name;

const [conflict] = await client.conflicts({ table: "t", open: true });
await client.resolve(conflict.id, { value: conflict.versions[0].json<Cart>() });
// @ts-expect-error two resolutions
await client.resolve(conflict.id, { pick: 1, delete: true });
// @ts-expect-error a misspelled state
void (conflict.state === "by-hand");
// @ts-expect-error a misspelled outcome
void (await table.settleAll()).setled;

// @ts-expect-error the name of a file is not a module
await client.installPlugin("sum", "sum.wasm");
// @ts-expect-error a misspelled mode
await table.setHandler("sum", { merge: "threeway" });
// @ts-expect-error a misspelled state
void ((await table.addIndex("email", { unique: true })).state === "faild");

const store = await open({ url: "https://kv.example.com", user: "anna", token: async () => "token", tables: ["carts"], ...inMemory() });
const carts = store.table("carts");
const editor = await carts.edit<Cart>("anna");
editor.change((draft) => draft.pears++);
bindText(document.createElement("textarea"), editor, "/note");
bindText(document.createElement("input"), editor, ({ pears }) => `/notes/${pears}`);
// @ts-expect-error the key may be absent
void editor.value.pears;
// @ts-expect-error the editor must be awaited
bindText(document.createElement("textarea"), carts.edit("anna"), "/note");
// @ts-expect-error rich text needs Yjs
bindText(document.createElement("div"), editor, "/note");
// @ts-expect-error a misspelled member
store.presence<{ name: string }>("presence", "room").subscribe((others) => others[0].state.nam);
const savedHere: Entry = await carts.save(await carts.get("anna"), { pears: 1 });
carts.subscribe({ prefix: "a" }, (entries) => entries.map((entry) => entry.json<Cart>().pears));
store.subscribe(({ blocked }: Status) => blocked.map((write) => store.replace(write, savedHere.json())));
const typed = store.table<Cart>("carts");
const read = await typed.get("anna");
await typed.putMany(new Map([["anna", read.doc!]]), { ttl: "1h" });
// @ts-expect-error a document of another type
await typed.putMany([["anna", { ...read.doc!, pears: "1" }]]);
if (read.doc) await typed.save(read, { ...read.doc, pears: read.doc.pears + 1 });
await typed.modify("anna", ({ doc }) => doc ? { ...doc, pears: 0 } : null);
(await typed.edit("anna")).change((draft) => draft.pears++);
// @ts-expect-error the key may be absent
void read.doc.pears;
// @ts-expect-error a misspelled member
typed.subscribe({}, (entries) => entries.filter(({ doc }) => doc?.peers));
// @ts-expect-error a member of another type
await typed.put("anna", { ...read.doc!, pears: "1" });
// @ts-expect-error a member of another type
await typed.save(read, { ...read.doc!, pears: "1" });
// @ts-expect-error a member of another type
await typed.modify("anna", ({ doc }) => ({ ...doc!, pears: "1" }));
// @ts-expect-error a misspelled member
(await typed.edit("anna")).change((draft) => draft.peers++);
// @ts-expect-error a table without a type still needs a value
await carts.put("anna", undefined);
// @ts-expect-error a store needs its tables
await open({ url: "https://kv.example.com" });
// @ts-expect-error a view has no entries until they have been read
void carts.view().getSnapshot().length;

{
  await using node = await startNode({ write: ["carts"] });
  const carts = (await (await node.device("anna")).open({ tables: ["carts"] })).table<Cart>("carts");
  await carts.apply("k", { pears: 1 }, { pears: 2 }, { check: false });
  // @ts-expect-error a misspelled member
  await carts.apply("k", null, { paers: 2 });
  // @ts-expect-error a misspelled option
  await startNode({ writes: [] });
}
