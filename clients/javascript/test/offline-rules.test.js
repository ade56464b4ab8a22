// The golden files and the scenarios that the Go device reads too. Run it from the root of the repository.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readdirSync, readFileSync } from "node:fs";
import test from "node:test";
import { Player } from "./player.js";

const internal = (name) => import(new URL(name, import.meta.resolve("kvnode/offline")));
const feed = await internal("feed-codec.js");
const { BLOCKED, decodeAnswers, DELIVERED, encodePush, LATER } = await internal("push-codec.js");
const { creationOfEntry, entryOf, seenOf } = await internal("entries.js");
const { keptChecksOf } = await internal("queue/checks.js");
const { Queue } = await internal("queue/queue.js");
const { Reader } = await internal("wire.js");

const bytes = (text, encoding) => new Uint8Array(Buffer.from(text, encoding));
const hex = (message) => Buffer.from(message).toString("hex");
const linesOf = (path) => readFileSync(path, "utf8").trim().split("\n").map((line) => line.split(" "));
const golden = new Map(linesOf("internal/sync/feed/testdata/browser.golden"));
const GOLDEN_TIME = Date.parse("2026-01-02T03:04:05.006Z");

test("requests are encoded as in Go", async () => {
  const copies = [{ table: "t", id: 1n << 63n, token: "w1", mustCompare: true }];
  assert.equal(hex(feed.encodeRequest("browser", ["s", "t"], copies)), golden.get("request"));
  const narrowed = [{ table: "s", id: 1n, token: "w1" }, { table: "t", id: 2n, token: "w2", keys: [""] }];
  const request = feed.encodeRequest("", ["s", "t"], narrowed, ["a/", "\xc3\xa9/"]);
  assert.equal(hex(request), golden.get("prefixes"));
  const report = { device: "", writes: 0, blocked: 0, bytes: 0, maxBytes: 0, ageMs: 0 };
  const sync = feed.encodeSync({ id: 1, isUrgent: true, deliveries: [], report }), sums = [[], [(1n << 64n) - 2n, 0n]];
  assert.equal(hex(feed.encodeOpening(request, { user: "anna", sync, sums })), golden.get("opening"));
  assert.equal(hex(feed.encodeSync({
    id: 5, isUrgent: true, deliveries: [{ table: "t", tableID: 2n, key: "\xff", context: "ctx" }],
    report: { device: "0a1b", writes: 3, blocked: 1, bytes: 700, maxBytes: 1 << 28, ageMs: 3_600_000 },
    sums: { table: "t", comparison: 1n, buckets: [0n, (1n << 64n) - 2n, 0n] },
  })), golden.get("sync"));
  const common = { device: `${"01".padEnd(30, "0")}ff`, mark: 900, table: "t", tableID: 1n << 63n, context: "" };
  assert.equal(hex(await encodePush([
    {
      ...common, number: 1000, key: "tea", context: "ctx", value: bytes('{"n":7}'), base: bytes('{"n":10}'),
      editTime: GOLDEN_TIME, expires: GOLDEN_TIME + 3_600_000, sendTime: GOLDEN_TIME,
    },
    { ...common, number: 900, key: "new", value: bytes(""), base: null, ttl: Infinity, editTime: GOLDEN_TIME - 3_600_000 },
    { device: "09".padEnd(32, "0"), number: 1, mark: 1, table: "s", tableID: 0n, key: "\xff", context: "", value: null, base: bytes("b"), encoding: 2, sendTime: 1 },
  ])), golden.get("push"));
});

test("siblings have the same hashes with and without their values", () => {
  const rowOf = (name) => feed.decodeItem(new Reader(bytes(golden.get(name), "hex"))).row;
  const whole = rowOf("sibling-values"), hashed = rowOf("sibling-hashes");
  assert.deepEqual(hashed.siblings.map(feed.hashOfSibling), whole.siblings.map(feed.hashOfSibling));
  assert.deepEqual([...hashed.siblings, hashed.base].map(({ value }) => value), [null, null, null, null]);
  assert.deepEqual([hashed.value, hashed.overlaps, feed.sumOf(hashed)], [whole.value, ["/x"], feed.sumOf(whole)]);
});

test("hashes and partial contexts are those of Go", () => {
  let numChecked = 0;
  for (const [name, message] of golden) {
    const [kind, number, bucket] = name.split("/");
    if (kind === "xxh3") assert.equal(hex(feed.checksum(bytes("\xffabcdefghijkl".repeat(number).slice(0, number), "latin1"))), message, name);
    if (kind === "entry") {
      const { row } = feed.decodeItem(new Reader(bytes(message, "hex")));
      assert.deepEqual([feed.sumOf(row), feed.bucketOf(row.key, 1 << 18)], [BigInt(number), Number(bucket)]);
      assert.equal(hex(feed.narrow(row.context)), golden.get("narrowed"));
    }
    if (number) numChecked++;
  }
  assert.equal(numChecked, 22);
});

test("blocks of differences are expanded as in Go, and a copy from outside the window is refused", async () => {
  const read = async (blocks) => {
    const oneByOne = Array.from(blocks, (byte) => Uint8Array.of(byte)).values();
    return (await Array.fromAsync(feed.readBlocks(oneByOne))).map((contents) => new TextDecoder().decode(contents));
  };
  const blocks = bytes(golden.get("differences"), "hex");
  assert.deepEqual(await read(blocks), ["one 1, two 2", "two 2, one 1!", "one 3, two 2"]);
  await assert.rejects(read([1, 6, 0, 4, 0]), { code: "bad_answer" });
});

test("frames and answers are decoded as in Go, however they are divided", async () => {
  const frames = {};
  for (const dump of readFileSync("internal/sync/feed/testdata/messages.golden", "utf8").trim().split("\n\n")) {
    const [name, ...lines] = dump.split("\n");
    const message = bytes(lines.map((line) => line.slice(10, 58).replaceAll(" ", "")).join(""), "hex");
    const oneByOne = Array.from(message, (byte) => Uint8Array.of(byte)).values();
    if (!/^(request|sync)/.test(name)) frames[name] = (await feed.readFrames(oneByOne).next()).value;
  }
  const { device, live, first, answer, refusal } = frames;
  assert.deepEqual([first.feed, answer.answered, answer.time, refusal.refusal], ["ID", 5, GOLDEN_TIME * 1000, { code: "overrun", message: "too slow" }]);
  assert.deepEqual(frames["lineage with ancestors"].cluster, {
    name: "shop", isMajority: false, origins: [7n], ancestors: [0n, 3n], restoredAt: 1767323045006, acceptedAt: 1767323045007,
  });
  assert.deepEqual(device.confirmed.map(Number), [1, 0, 0, 1, 0, 0, 0, 0, 1]);
  assert.deepEqual(device.sections.map(({ kind, id, bucket }) => [kind, id, bucket]), [[feed.BEGIN, 2n, 0], [feed.COMPARE, 1n, 1024], [feed.BUCKET, 0n, 300]]);
  const { row } = live.sections[0].items.at(-1);
  assert.deepEqual([row.state, row.conflict, row.base.value, ...row.siblings.map(({ value }) => value)], ["failed", "c1", bytes("o"), bytes("a"), null, bytes("b")]);
  const [delivered] = (await feed.readFrames([bytes(golden.get("delivered"), "hex")].values()).next()).value.sections;
  assert.deepEqual([delivered.kind, delivered.key, delivered.token], [feed.DELIVERY, "\xff", "ctx"]);
  assert.ok(frames.patches.sections[0].items.some(({ forms }) => forms));

  const answers = await decodeAnswers(bytes(new Map(linesOf("internal/model/push/testdata/messages.golden")).get("answers"), "hex"));
  assert.deepEqual(answers.map(Object.values), [[DELIVERED, "ctx", 7n, "", ""], [LATER, "", 0n, "", "no quorum"], [BLOCKED, "", 0n, "forbidden", "no right"]]);
});

test("a delivered write that frees space repeats those that are blocked by the quota", () => {
  for (const [value, expected] of [["-", /^tea [^;]*$/], ["1", /^tea [^;]*$/], ["11", /^none$/]]) {
    const player = new Player();
    player.put("tea", "1000");
    player.put("rum", "1000");
    player.push();
    player.answer("quota_exceeded", "forbidden");
    player.put("jam", value);
    player.push();
    player.answer("dot1");
    assert.match(player.push(), expected);
  }
});

test("a save from a discarded write is refused however many follow, unless that had diverged", () => {
  const player = new Player();
  const discard = (key, reason) => {
    player.put(key, "7");
    player.read(key, key);
    player.push();
    player.answer(reason);
    player.discard(key);
  };
  for (let i = 0; i < 100; i++) discard(`k${i}`, "forbidden");
  discard("tea", "diverged");
  for (const key of ["k0", "k99"]) assert.throws(() => player.save(key, "6"), { code: "stale_context" });
  player.save("tea", "6");
  assert.match(player.push(), /^tea 7>6 @\(rebase\)/);
});

const SCENARIOS = "internal/sync/device/queue/testdata/scenarios";
for (const file of readdirSync(SCENARIOS)) {
  for (const scenario of readFileSync(`${SCENARIOS}/${file}`, "utf8").split(/^scenario /m).slice(1)) {
    const [name, ...lines] = scenario.trim().split("\n");
    test(`${file}: ${name}`, () => {
      const player = new Player();
      lines.forEach((line, i) => {
        if (line.startsWith("#")) return;
        const [command, results] = line.split(" -> "), expected = results?.split(" | browser: ").at(-1);
        assert.deepEqual([i + 1, command, player.run(command) ?? "ok"], [i + 1, command, expected ?? "ok"]);
      });
    });
  }
}

test("a full queue takes a correction that needs no room", () => {
  const player = new Player(2000);
  player.put("tea", "9".repeat(1500));
  player.push();
  player.answer("invalid_value");
  assert.throws(() => player.put("tea", "9".repeat(2500)), { code: "overloaded" });
  player.put("tea", "9");
  assert.equal(player.push(), "tea 10>9 @copy id1 #1 mark1");
});

test("a full queue combines edits of different fields", () => {
  const player = new Player(300);
  player.put("tea", '{"price":2,"note":"a"}');
  player.put("tea", '{"price":2,"note":"b"}');
  assert.equal(player.list(), 'tea {"price":2,"note":"b"} waiting');
});

test("a pending entry keeps its context while its write is delivered, and has its creation time and last read", () => {
  const CREATED = 1_799_000_000_000, now = { wall: 1_000_000, elapsed: 0 }, token = Buffer.alloc(30);
  token.set([4], 0);
  token.set([0x80], 9);
  token.writeUIntBE(CREATED, 10, 6);
  const copy = { tableID: 1n, value: bytes("{}"), context: token.toString("base64url") };
  const queue = new Queue(1 << 20, () => "device"), step = { queue, now, meta: { issuer: "i" } };
  queue.write(now, { table: "notes", key: "k", value: bytes("[]"), copy, keepsExpiry: true });
  const entry = entryOf(step, "notes", "k", undefined);
  assert.equal(creationOfEntry({ context: `pending.i.1..${copy.context}` }), CREATED);
  assert.deepEqual([creationOfEntry(entry), seenOf("i", entry).origin.lastRead], [CREATED, copy.context]);

  const [sent] = queue.pushes.next(now, { isLarge: false, limit: 1, copies: new Map() });
  queue.pushes.answer(now, sent, { outcome: DELIVERED, context: `${copy.context}AAAA` });
  assert.equal(entryOf(step, "notes", "k", undefined).context, entry.context);
});

test("a resent write without a context still says what its author has last read", () => {
  const now = { wall: 1_000_000, elapsed: 0 }, queue = new Queue(1 << 20, () => "device");
  const next = () => queue.pushes.next(now, { isLarge: false, limit: 1, copies: new Map() })[0];
  const seen = { value: bytes("7"), origin: { tableID: 1n, positions: [], lastRead: "read" } };
  const copy = { tableID: 1n, value: bytes("6"), context: "copy" };
  queue.write(now, { table: "notes", key: "k", value: bytes("5"), copy, seen, keepsExpiry: true });
  for (const awaited of queue.unconfirmed()) queue.deliveries.confirm(awaited);
  queue.pushes.answer(now, next(), { outcome: DELIVERED, context: "dot", reason: "no_majority" });
  queue.keeping.decide(queue.keeping.questions(1)[0], "lost");
  assert.equal(keptChecksOf(queue, next()), " resent seen=read");
});
