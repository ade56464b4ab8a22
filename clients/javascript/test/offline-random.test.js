// Plays random scenarios against the browser's queue and the Go device's, and compares every result. It needs Go. Run
// it from the root of the repository. FIRST_SEED (1) and SCENARIOS (600) select the seeds.
//
// The scenarios avoid only what internal/sync/device/queue/testdata/scenarios/differences.txt lists. A failure
// is printed in the format of that folder.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import test from "node:test";
import { Player } from "./player.js";

const FIRST_SEED = Number(process.env.FIRST_SEED ?? 1), SCENARIOS = Number(process.env.SCENARIOS ?? 600);
const STEPS = 50;
const KEYS = ["tea", "tea", "tea", "rice"], ENTRIES = ["a", "b", "c"];
const REFUSALS = [
  "later", "forbidden", "diverged", "erased", "invalid_value", "value_too_large", "too_large", "quota_exceeded",
];

const VERDICTS = ["lost", "lost", "lost", "undecided", "present", "replaced", "gone"];

/** Scenario chooses commands that are possible in the state of the browser's queue, and records their results. */
class Scenario {
  lines = [];
  #player = new Player();
  #random;
  /** Makes values and contexts unique. */
  #counter = 100;
  #values = ["10"];
  #numInFlight = 0;
  #hasEnded = false;
  #usesDocuments;
  #losesWrites;
  #lastDocument = {};

  /** @param {number} seed */
  constructor(seed) {
    this.#random = createHash("shake128", { outputLength: 32 * STEPS }).update(String(seed)).digest().values();
    this.#usesDocuments = seed % 3 === 0;
    this.#losesWrites = seed % 4 === 1;
    this.lines.push(`scenario Seed ${seed}`);
    this.#readAll();
    // Either command takes the Go queue out of the format of 0.1.0, which has no log of delivered writes.
    this.#run(this.#pick("announce 9000", "save a 10 a"));
    const steps = [
      this.#put, this.#put, this.#save, this.#save, this.#read, this.#exchange, this.#exchange, this.#exchange,
      this.#exchange, this.#decide, this.#feed, this.#feed, this.#wait,
      ...this.#losesWrites ? [this.#ask, this.#ask] : [],
    ];
    for (let i = 0; i < STEPS && !this.#hasEnded; i++) this.#pick(...steps).call(this);
    if (!this.#hasEnded) this.#drain();
  }

  #put() {
    const key = this.#pick(...KEYS), value = this.#value();
    this.#run(`put ${key} ${this.#pick(value, value, value, `${value} ${this.#pick(30, 90)}`, "-")}`);
  }

  #save() {
    this.#run(`save ${this.#pick(...ENTRIES)} ${this.#value()} ${this.#pick(...ENTRIES)}`);
  }

  #read() {
    this.#run(`read ${this.#pick(...ENTRIES)} ${this.#pick(...KEYS)}`);
  }

  #readAll() {
    for (const name of ENTRIES) this.#run(`read ${name} tea`);
  }

  /** Starts a push, or ends the one that is in flight. */
  #exchange() {
    if (this.#numInFlight === 0) return this.#push();
    const outcome = this.#pick("lost", "unsent", ...Array(8).fill("answered"));
    if (outcome === "unsent") this.#run("unsent");
    if (outcome === "answered") this.#answer(() => this.#pick(this.#dot(), this.#pick(...REFUSALS)));
    this.#numInFlight = 0;
    this.#run("list");
  }

  #push() {
    const result = this.#run("push");
    this.#numInFlight = result === "none" ? 0 : result.split(";").length;
  }

  #answer(choose) {
    this.#run(["answer", ...Array.from({ length: this.#numInFlight }, choose)].join(" "));
  }

  /** Decides on the first two kept writes. */
  #ask() {
    const questions = this.#run("ask"), count = questions === "none" ? 0 : Math.min(questions.split(";").length, 2);
    this.#run(["ask", ...Array.from({ length: count }, () => this.#pick(...VERDICTS))].join(" "));
  }

  /** Does what a person does about a blocked write. */
  #decide() {
    const key = this.#pick(...KEYS), reason = this.#player.first(key)?.reason;
    if (!reason) return;
    const command = this.#pick("due", `retry ${key}`, `discard ${key}`);
    this.#run(command);
    if (!command.startsWith("discard") || reason === "diverged") return;
    // Only a browser keeps the key's independent writes, and refuses a save from a discarded one.
    this.#hasEnded = this.#player.first(key) !== undefined;
    if (!this.#hasEnded) this.#readAll();
  }

  #feed() {
    const value = this.#value(), entry = `${value} copy${String(this.#counter++).padStart(4, "0")}`;
    const copy = `copy ${this.#pick(...KEYS)} ${this.#pick(entry, entry, "-")}`;
    if (this.#pick(true, false, false, false)) this.#run(`conflict ${this.#pick(...KEYS)}`);
    // Announced times are ahead of the clock, since the two devices estimate the time differently.
    this.#run(this.#pick("confirm", "confirm", "confirm", "reconnect", copy, `announce ${100 * this.#counter}`));
  }

  #wait() {
    const command = this.#pick("wait 1", "wait 30", "wait 60", "due", "restart");
    if (command === "restart") {
      // Only a browser remembers that a forbidden write has not been applied.
      const writes = KEYS.flatMap((key) => this.#player.first(key) ?? []);
      if (writes.some(({ reason, unanswered }) => reason === "forbidden" && unanswered === 0)) return;
      this.#numInFlight = 0;
    }
    this.#run(command);
  }

  /** Delivers all writes, which reveals their bases and contexts. */
  #drain() {
    for (let round = 0; this.#run("list") !== "none"; round++) {
      assert.ok(round < 2 * STEPS, `a write is never sent:\n${this.lines.join("\n")}`);
      for (const key of new Set(KEYS)) if (this.#player.first(key)?.reason) this.#run(`retry ${key}`);
      this.#run("due");
      this.#push();
      if (this.#numInFlight === 0) this.#run("confirm");
      else this.#answer(() => this.#dot());
    }
  }

  /** Returns a new value, or else a recent one, which may undo an edit. */
  #value() {
    const fresh = this.#usesDocuments ? JSON.stringify(this.#document()) : String(this.#counter++);
    this.#values.push(this.#pick(fresh, fresh, fresh, "10", this.#pick(...this.#values.slice(-3))));
    return this.#values.at(-1);
  }

  /** Changes one or two members of the last document. */
  #document() {
    const n = this.#counter++, member = () => this.#pick(n, n, null, undefined, {}, [], [n], [{ n }, { m: 1 }], { n });
    const members = [{ [this.#pick("a", "b")]: member() }, this.#pick({}, {}, { a: member() })];
    return Object.assign(this.#lastDocument, ...members);
  }

  #dot() {
    return `${this.#losesWrites ? this.#pick("dot", "alone") : "dot"}${this.#counter++}`;
  }

  #pick(...choices) {
    return choices[this.#random.next().value % choices.length];
  }

  #run(command) {
    const result = this.#player.run(command);
    this.lines.push(result ? `${command} -> ${result}` : command);
    return result;
  }
}

/**
 * Returns the lines of each scenario with the results of the Go queue.
 * @param {string[][]} scenarios
 */
function playInGo(scenarios) {
  const directory = mkdtempSync(join(tmpdir(), "kvnode-")), file = join(directory, "random.txt");
  try {
    writeFileSync(file, scenarios.map((lines) => lines.join("\n")).join("\n\n").replace(/ -> .*/g, ""));
    const args = ["test", "./internal/sync/device/queue", "-run", "^TestScenarios$", "-scenarios", file, "-rewrite"];
    execFileSync("go", args, { stdio: "inherit" });
    return readFileSync(file, "utf8").split("\n\n").map((text) => text.split("\n"));
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** A value is a stock, plus this amount if it has a mistake. */
const MISTAKE = 1_000_000;

/** Sells from several forms, and corrects what is shown after each refusal. Returns the sales that went missing. */
function sellAndCorrect(seed) {
  const random = createHash("shake128", { outputLength: 8 * STEPS }).update(String(seed)).digest().values();
  const pick = (...choices) => choices[random.next().value % choices.length];
  const player = new Player(), values = {};
  let missing = 0;
  const read = (name) => { values[name] = Number(player.read(name, "tea")); };
  const save = (name, change, mistake, result) => {
    values[result] = values[name] % MISTAKE + change + mistake;
    player.save(name, String(values[result]), result);
    missing += change;
  };
  const exchange = (step) => {
    player.confirm();
    const [, base, value] = /(\d+)>(\d+)/.exec(player.push()) ?? [];
    if (value < MISTAKE) missing -= value - base % MISTAKE;
    player.answer(value < MISTAKE ? `dot${step}` : "invalid_value");
  };
  ENTRIES.forEach(read);
  for (let step = 0; step < STEPS; step++) {
    const sell = () => save(pick(...ENTRIES), pick(0, 1, 7), pick(0, MISTAKE), pick(...ENTRIES));
    pick(sell, sell, exchange, () => read(pick(...ENTRIES)))(step);
  }
  for (let step = STEPS; player.first("tea"); step++) {
    assert.ok(step < 4 * STEPS, `seed ${seed} stays blocked: ${player.list()}`);
    read("shown");
    if (player.first("tea").reason) save("shown", 0, 0, "shown");
    exchange(step);
  }
  return missing;
}

test("correcting what is shown ends every refusal, and each edit counts once", () => {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SCENARIOS; seed++) {
    assert.equal(sellAndCorrect(seed), 0, `seed ${seed}`);
  }
});

test(`both queues give the same results in ${SCENARIOS} random scenarios`, () => {
  const inBrowser = Array.from({ length: SCENARIOS }, (_, i) => new Scenario(FIRST_SEED + i).lines);
  const inGo = playInGo(inBrowser);
  const differing = inBrowser.flatMap((lines, i) => {
    const at = lines.findIndex((line, j) => line !== inGo[i][j]);
    return at < 0 ? [] : [[...lines.slice(0, at), `${inGo[i][at]} | browser: ${lines[at].split(" -> ")[1] ?? "ok"}`]];
  });
  const shortest = differing.sort((a, b) => a.length - b.length).slice(0, 3).map((lines) => lines.join("\n"));
  assert.equal(differing.length, 0, `${differing.length} differ. The shortest are:\n\n${shortest.join("\n\n")}`);
});
