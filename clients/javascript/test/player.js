// Plays the scenarios of internal/sync/device/queue against the browser's queue.

const internal = (name) => import(new URL(name, import.meta.resolve("kvnode/offline")));
const { BLOCKED, DELIVERED, LATER } = await internal("push-codec.js");
const { mergeBlocked } = await internal("queue/blocked-merges.js");
const { keptChecksOf } = await internal("queue/checks.js");
const { showRetained } = await internal("queue/retained.js");
const { Queue } = await internal("queue/queue.js");
const { idOf } = await internal("wire.js");

const EPOCH = Date.parse("2026-01-01T00:00:00Z");
const valueOf = (text) => text === "-" ? null : new TextEncoder().encode(text);
const textOf = (value) => value ? new TextDecoder().decode(value) : "-";

/** Player has a method for each command in internal/sync/device/queue/scenario_test.go. */
export class Player {
  #now = { wall: EPOCH, elapsed: 0 };
  #stored = new Map();
  #copies = new Map();
  #entries = new Map();
  #numIDs = 0;
  #queue;
  #sent;
  #maxBytes;
  #hasHandler = false;

  constructor(maxBytes = 1 << 20) {
    this.#maxBytes = maxBytes;
    this.restart();
    this.report(0);
  }

  /** Runs a line without a result, and returns its result or the code of its error. */
  run(command) {
    const [verb, ...args] = command.split(" ");
    try {
      const result = this[verb](...args);
      if (this.#hasHandler) this.#mergeBlocked();
      return result;
    } catch (error) {
      if (error.code !== "stale_context") throw error;
      return error.code;
    }
  }

  /** Returns the first undelivered write of a key. */
  first(key) {
    return this.#queue.undelivered().find((write) => write.key === key);
  }

  copy(key, value, context = "") {
    this.#copies.set(key, { tableID: 1n, value: valueOf(value), context });
  }

  handler() {
    this.#hasHandler = true;
  }

  #mergeBlocked() {
    for (const write of this.#queue.undelivered()) {
      mergeBlocked(this.#queue, idOf(write), this.#copyOf(write.key), mergeFields);
    }
  }

  conflict(key) {
    this.#copies.set(key, { ...this.#copyOf(key), isUnresolved: true });
  }

  put(key, value, seconds) {
    this.#queue.write(this.#now, { ...this.#editOf(key, value), ttl: seconds && seconds * 1000 });
  }

  move(key, movedTo) {
    this.put(movedTo, this.read("", key));
    this.#queue.write(this.#now, { ...this.#editOf(key, "-"), movedTo });
  }

  read(name, key) {
    const last = this.#shown(key), { value, context } = this.#copyOf(key);
    const seen = last ? this.#queue.show(last, this.#now) : { value, origin: { tableID: 1n, positions: [], context } };
    this.#entries.set(name, { key, seen });
    return textOf(seen.value);
  }

  save(name, text, result) {
    const { key, seen } = this.#entries.get(name), edit = this.#editOf(key, text);
    edit.copy = { ...edit.copy, isUnresolved: false }; // a save replaces only the sibling that was read
    const shown = this.#hasHandler && valueOf(this.read("", key));
    if (shown) edit.merged = mergeFields(shown, { base: seen.value, value: edit.value }).value;
    const origin = this.#queue.write(this.#now, { ...edit, seen, keepsExpiry: true, ttl: this.#shown(key)?.ttl });
    this.#entries.set(result, { key, seen: { value: edit.value, origin } });
  }

  push() {
    const lacking = this.#queue.pushes.lackingContext();
    const copies = new Map(lacking.map(({ position, key }) => [position, this.#copyOf(key)]));
    this.#sent = this.#queue.pushes.next(this.#now, { isLarge: false, limit: 256, copies });
    const checksOf = (sent) => keptChecksOf(this.#queue, sent).replace(/ seen=\S+/, ""); // see keptChecks in Go
    return this.#sent.map((sent) => describeSent(sent) + checksOf(sent)).join("; ") || "none";
  }

  answer(...words) {
    this.#sent.forEach((sent, i) => this.#queue.pushes.answer(this.#now, sent, answerOf(words[i])));
  }

  unsent() {
    for (const sent of this.#sent) this.#queue.pushes.notApplied(sent);
  }

  confirm() {
    for (const delivery of this.#queue.deliveries.unconfirmed()) this.#queue.deliveries.confirm(delivery);
  }

  ask(...verdicts) {
    const questions = this.#queue.keeping.questions(256);
    verdicts.forEach((verdict, i) => this.#queue.keeping.decide(questions[i], verdict));
    return questions.map(({ key, answer }) => `${key} @${answer.context}`).join("; ") || "none";
  }

  limit(bytes) {
    this.#maxBytes = Number(bytes);
    this.restart();
  }

  reconnect() {
    this.#queue.deliveries.forgetConfirmations();
    showRetained(this.#queue);
  }

  needs() {
    return this.#queue.deliveries.unconfirmed().map(({ key, context }) => `${key} @${context}`).join("; ") || "none";
  }

  wait(seconds) {
    this.#now = { wall: this.#now.wall + seconds * 1000, elapsed: this.#now.elapsed + seconds * 1000 };
  }

  restart(seconds = 0) {
    for (const [name, record] of this.#queue?.changes ?? []) this.#stored.set(name, structuredClone(record));
    this.#now = { wall: this.#now.wall + seconds * 1000, elapsed: 0 };
    this.#queue = new Queue(this.#maxBytes, () => String(++this.#numIDs));
    for (const name of [...this.#stored.keys()].sort()) this.#queue.load(name, this.#stored.get(name));
  }

  report(seconds, waited = 0) {
    this.#queue.observeTime(EPOCH + seconds * 1000, this.#now, waited * 1000);
  }

  announce(seconds) {
    this.#queue.observeSendTime("stock", EPOCH + seconds * 1000);
  }

  due() {
    this.#queue.makeAllDue();
  }

  list() {
    const describe = ({ key, value, reason, state }) => `${key} ${textOf(value)} ${reason ?? state}`;
    return this.#queue.undelivered().map(describe).join("; ") || "none";
  }

  discard(key) {
    this.#queue.discard(this.first(key).position);
  }

  retry(key) {
    this.#queue.retry(this.#now, this.first(key).position);
  }

  #editOf(key, text) {
    return { table: "stock", key, value: valueOf(text), copy: this.#copyOf(key) };
  }

  #shown(key) {
    return this.#queue.shown(idOf({ table: "stock", key }));
  }

  #copyOf(key) {
    return this.#copies.get(key) ?? { tableID: 1n, value: valueOf("10"), context: "copy" };
  }
}

function mergeFields(value, change) {
  const [shown, saved, base] = [value, change.value, change.base].map((bytes) => textOf(bytes).split(","));
  let hasOverlap = false;
  const fields = saved.map((field, i) => {
    if (/^\d+$/.test(field)) return Number(shown[i]) + Number(field) - Number(base[i]);
    if (field === base[i]) return shown[i];
    hasOverlap ||= ![base[i], field].includes(shown[i]);
    return field;
  });
  return { value: valueOf(fields.join(",")), hasOverlap };
}

function answerOf(word) {
  if (word === "dotRestored") return { outcome: DELIVERED, context: word, tableID: 2n };
  if (word.startsWith("dot")) return { outcome: DELIVERED, context: word };
  if (word.startsWith("alone")) return { outcome: DELIVERED, context: word, reason: "no_majority" };
  if (word === "receipts_full") return { outcome: LATER, reason: word };
  return word === "later" ? { outcome: LATER } : { outcome: BLOCKED, reason: word };
}

function describeSent({ key, base, value, context, device, number, mark, editTime, sendTime, ttl, keepsExpiry }) {
  return [
    `${key} ${textOf(base)}>${textOf(value)} @${context}`,
    `id${device} #${number - EPOCH * 1000 + 1} mark${mark - EPOCH * 1000 + 1}`,
    editTime !== EPOCH && `edited${(editTime - EPOCH) / 1000}`,
    sendTime && `sent${(sendTime - EPOCH) / 1000}`,
    ttl && `ttl${ttl / 1000}`,
    value && !keepsExpiry && "sets-expiry",
  ].filter(Boolean).join(" ");
}
