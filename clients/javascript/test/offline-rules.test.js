// The golden files and the scenarios that the Go device reads too. Run it from the root of the repository.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readdirSync, readFileSync } from "node:fs";
import test from "node:test";

const internal = (name) => import(new URL(name, import.meta.resolve("kvnode/offline")));
const feed = await internal("feed-codec.js");
const { BLOCKED, decodeAnswers, DELIVERED, encodePush, LATER } = await internal("push-codec.js");
const { Queue } = await internal("queue/queue.js");
const { idOf, Reader } = await internal("wire.js");

const bytes = (text, encoding) => new Uint8Array(Buffer.from(text, encoding));
const hex = (message) => Buffer.from(message).toString("hex");
const linesOf = (path) => readFileSync(path, "utf8").trim().split("\n").map((line) => line.split(" "));
const golden = new Map(linesOf("internal/feed/testdata/browser.golden"));
const GOLDEN_TIME = Date.parse("2026-01-02T03:04:05.006Z");

test("requests are encoded as in Go", async () => {
  const copies = [{ table: "t", id: 1n << 63n, token: "w1", mustCompare: true }];
  assert.equal(hex(feed.encodeRequest("browser", ["s", "t"], copies)), golden.get("request"));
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

test("frames and answers are decoded as in Go, however they are divided", async () => {
  const frames = {};
  for (const dump of readFileSync("internal/feed/testdata/messages.golden", "utf8").trim().split("\n\n")) {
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
  assert.ok(frames.patches.sections[0].items.some(({ forms }) => forms));

  const answers = await decodeAnswers(bytes(new Map(linesOf("internal/device/push/testdata/messages.golden")).get("answers"), "hex"));
  assert.deepEqual(answers.map(Object.values), [[DELIVERED, "ctx", 7n, "", ""], [LATER, "", 0n, "", "no quorum"], [BLOCKED, "", 0n, "forbidden", "no right"]]);
});

const EPOCH = Date.parse("2026-01-01T00:00:00Z");
const valueOf = (text) => text === "-" ? null : bytes(text);
const textOf = (value) => value ? Buffer.from(value).toString() : "-";

/** Player has a method for each command in internal/device/queue/scenario_test.go. */
class Player {
  #now = { wall: EPOCH, elapsed: 0 };
  #stored = new Map();
  #copies = new Map();
  #entries = new Map();
  #numIDs = 0;
  #queue;
  #sent;

  constructor() {
    this.restart();
    this.report(0);
  }

  copy(key, value, context = "") {
    this.#copies.set(key, { tableID: 1n, value: valueOf(value), context });
  }

  put(key, value, seconds) {
    this.#queue.write(this.#now, { table: "stock", key, value: valueOf(value), copy: this.#copyOf(key), ttl: seconds && seconds * 1000 });
  }

  read(name, key) {
    const last = this.#last(key), { value, context } = this.#copyOf(key);
    const seen = last ? this.#queue.show(last, this.#now) : { value, origin: { tableID: 1n, positions: [], context } };
    this.#entries.set(name, { key, seen });
    return textOf(seen.value);
  }

  save(name, text, result) {
    const { key, seen } = this.#entries.get(name), value = valueOf(text);
    const origin = this.#queue.write(this.#now, { table: "stock", key, value, copy: this.#copyOf(key), seen, keepsExpiry: true, ttl: this.#last(key)?.ttl });
    this.#entries.set(result, { key, seen: { value, origin } });
  }

  push() {
    const copies = new Map(this.#queue.pushes.lackingContext().map(({ position, key }) => [position, this.#copyOf(key)]));
    this.#sent = this.#queue.pushes.next(this.#now, { isLarge: false, limit: 256, copies });
    return this.#sent.map(({ key, base, value, context, device, number, mark, editTime, sendTime, ttl, keepsExpiry }) => [
      `${key} ${textOf(base)}>${textOf(value)} @${context} id${device} #${number - EPOCH * 1000 + 1} mark${mark - EPOCH * 1000 + 1}`,
      editTime !== EPOCH && `edited${(editTime - EPOCH) / 1000}`, sendTime && `sent${(sendTime - EPOCH) / 1000}`, ttl && `ttl${ttl / 1000}`,
      value && !keepsExpiry && "sets-expiry",
    ].filter(Boolean).join(" ")).join("; ") || "none";
  }

  answer(...words) {
    const answerOf = (word) => word.startsWith("dot") ? { outcome: DELIVERED, context: word } : { outcome: word === "later" ? LATER : BLOCKED, reason: word };
    this.#sent.forEach((sent, i) => this.#queue.pushes.answer(this.#now, sent, answerOf(words[i])));
  }

  confirm() {
    for (const delivery of this.#queue.deliveries.unconfirmed()) this.#queue.deliveries.confirm(delivery);
  }

  reconnect() {
    this.#queue.deliveries.forgetConfirmations();
  }

  wait(seconds) {
    this.#now = { wall: this.#now.wall + seconds * 1000, elapsed: this.#now.elapsed + seconds * 1000 };
  }

  restart(seconds = 0) {
    for (const [name, record] of this.#queue?.changes ?? []) this.#stored.set(name, structuredClone(record));
    this.#now = { wall: this.#now.wall + seconds * 1000, elapsed: 0 };
    this.#queue = new Queue(1 << 20, () => String(++this.#numIDs));
    for (const name of [...this.#stored.keys()].sort()) this.#queue.load(name, this.#stored.get(name));
  }

  report(seconds) {
    this.#queue.observeTime(EPOCH + seconds * 1000, this.#now);
  }

  announce(seconds) {
    this.#queue.observeSendTime("stock", EPOCH + seconds * 1000);
  }

  due() {
    this.#queue.makeAllDue();
  }

  list() {
    return this.#queue.undelivered().map(({ key, value, reason, state }) => `${key} ${textOf(value)} ${reason ?? state}`).join("; ") || "none";
  }

  discard(key) {
    this.#queue.discard(this.#queue.undelivered().find((write) => write.key === key).position);
  }

  retry(key) {
    this.#queue.retry(this.#now, this.#queue.undelivered().find((write) => write.key === key).position);
  }

  #last(key) {
    return this.#queue.last(idOf({ table: "stock", key }));
  }

  #copyOf(key) {
    return this.#copies.get(key) ?? { tableID: 1n, value: bytes("10"), context: "copy" };
  }
}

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

const SCENARIOS = "internal/device/queue/testdata/scenarios";
for (const file of readdirSync(SCENARIOS)) {
  for (const scenario of readFileSync(`${SCENARIOS}/${file}`, "utf8").split(/^scenario /m).slice(1)) {
    const [name, ...lines] = scenario.trim().split("\n");
    test(`${file}: ${name}`, () => {
      const player = new Player();
      lines.forEach((line, i) => {
        const [command, expected] = line.split(" -> "), [verb, ...args] = command.split(" ");
        if (verb !== "#") assert.deepEqual([i + 1, command, player[verb](...args)], [i + 1, command, expected]);
      });
    });
  }
}
