// Simulates people who type in one note. Each has the real bindText, editor, table, queue and folding, and every merge
// is that of the real module. The storage, the network and the clock are simulated, and so are the nodes, which replay
// concurrent edits as a three-way table does.

import { readFileSync } from "node:fs";
import { setImmediate as settle } from "node:timers/promises";
import { bindText } from "kvnode/offline";
import { Field } from "../field.js";

const internal = (name) => import(new URL(name, import.meta.resolve("kvnode/offline")));
const { copyOf } = await internal("entries.js"), { Guest } = await internal("guest.js");
const { loadHandler } = await internal("handler.js"), { DELIVERED, LATER } = await internal("push-codec.js");
const { Queue } = await internal("queue/queue.js"), { DeviceTable } = await internal("table.js");
const { isEqual } = await internal("wire.js");

const CONFIG = '{"/note":"prose"}', KEY = { table: "notes", key: "k" };
const fromRoot = (path) => readFileSync(new URL(`../../../../${path}`, import.meta.url));
const module = new WebAssembly.Module(fromRoot("plugins/examples/jsonmerge/jsonmerge.wasm"));
const current = await loadHandler("json-merge");
const released = await loadHandler("json-merge", {
  module: fromRoot("internal/plugintools/builtin/previous/json-merge/json-merge.wasm"),
});
const encode = (value) => new TextEncoder().encode(JSON.stringify(value));
const decode = (bytes) => JSON.parse(new TextDecoder().decode(bytes));

let guest = new Guest(module);

function merge(older, newer, base) {
  if (guest.exports.memory.buffer.byteLength > 4 << 20) guest = new Guest(module); // each call takes more memory
  return guest.resolve({ key: KEY.key, older, newer, base, config: CONFIG }).value;
}

/** Room has a note, its nodes and the clock. Times are in milliseconds. */
export class Room {
  now = 1_000_000;
  pages = [];
  /** The letters that the people have typed, and those that their Backspace has erased. */
  typed = "";
  erased = "";
  #events = [];
  #numEdits = 0;
  /** What each context names: some edits, all their ancestors, and their merged value. */
  #reads = new Map();

  /** @param {{note: string, numNodes: number, nodeDelay: number, settles: () => boolean}} options */
  constructor({ note, numNodes, nodeDelay, settles }) {
    Object.assign(this, { nodeDelay, settles });
    const first = this.#plan([this.#newEdit(encode({ note }), null, { edits: [], past: new Set() })]);
    this.nodes = Array.from({ length: numNodes }, () => ({ row: first }));
  }

  /** The note at each node and on each screen. */
  get notes() {
    return [...this.nodes.map(({ row }) => decode(row.value).note), ...this.pages.map(({ field }) => field.value)];
  }

  after(delay, action) {
    const due = this.now + delay;
    this.#events.splice(this.#events.findLastIndex((event) => event.due <= due) + 1, 0, { due, action });
  }

  async run() {
    for (let event; (event = this.#events.shift());) {
      this.now = event.due;
      await event.action();
      await settle();
    }
  }

  /** Reports whether a row has all the edits that a context names. */
  has({ past }, context) {
    return this.#reads.get(context).edits.every((edit) => past.has(edit));
  }

  /** Applies a device's write, and returns the answer. */
  write(node, { value, base, context }) {
    if (!this.has(node.row, context)) return { outcome: LATER };
    const read = this.#reads.get(context), isOfRead = isEqual(read.value, base);
    const edit = this.#newEdit(isOfRead ? value : merge(read.value, value, base), read.value, read);
    this.#store(node, edit, true);
    return { outcome: DELIVERED, context: this.#plan([edit]).context };
  }

  /** Changes the document as a program does that knows no runs. */
  modify(change) {
    const [node] = this.nodes, { value, context } = node.row;
    this.write(node, { value: encode(change(decode(value))), base: value, context });
  }

  #newEdit(value, base, { edits, past }) {
    const readTime = Math.max(0, ...edits.map(({ time }) => time));
    const edit = { value, base, parents: edits, readTime, time: ++this.#numEdits, past: new Set(past) };
    edit.past.add(edit);
    return edit;
  }

  /** Begins with the edit that has read most recently, and applies all that it lacks, ancestors first. */
  #plan(edits) {
    const [start, ...others] = edits.toSorted((a, b) => b.readTime - a.readTime || a.time - b.time);
    const row = { edits, past: new Set(start.past), value: start.value, context: `c${this.#reads.size}` };
    let latest = start.time;
    const apply = (edit) => {
      if (row.past.has(edit)) return;
      edit.parents.forEach(apply);
      const sides = edit.time > latest ? [row.value, edit.value] : [edit.value, row.value];
      if (edit.value !== edit.base) row.value = merge(...sides, edit.base);
      latest = Math.max(latest, edit.time);
      row.past.add(edit);
    };
    others.forEach(apply);
    this.#reads.set(row.context, row);
    return row;
  }

  #store(node, edit, isOwn) {
    if (node.row.past.has(edit)) return;
    const row = this.#plan([...node.row.edits.filter((sibling) => !edit.past.has(sibling)), edit]);
    node.row = row;
    for (const other of isOwn ? this.nodes : []) this.after(this.nodeDelay, () => this.#store(other, edit, false));
    for (const page of this.pages) if (page.node === node) page.transmit(() => page.receive(row));
    const isSettled = isOwn && row.edits.length > 1 && this.settles();
    if (isSettled) this.#store(node, this.#newEdit(row.value, row.value, row), true);
  }
}

/** Page is a browser with a field that is bound to the note. */
export class Page {
  field = new Field();
  numFolded = 0;
  #queue = new Queue(1 << 24, () => "device");
  #listeners = [];
  #isSending = false;

  /**
   * An old page knows no runs, and has the module of the last release, with which it folds nothing.
   * @param {Room} room
   * @param {{node: object, delay: number, offline?: [number, number], isOld?: boolean}} options
   */
  constructor(room, { node, delay, offline = [Infinity, Infinity], isOld = false }) {
    Object.assign(this, { room, node, delay, isOld, row: node.row, offline: offline.map((time) => room.now + time) });
    const copy = {
      id: 1n, read: [""], write: [""], allowsOfflineWrites: true, hasSchema: true, handler: "json-merge",
      handlerHash: current.hash, config: CONFIG, runRules: isOld ? undefined : CONFIG,
    };
    this.meta = { issuer: "i", tables: new Map([[KEY.table, { copy }]]) };
    room.pages.push(this);
    if (offline[1] < Infinity) room.after(offline[1], () => this.#push());
  }

  async open() {
    const table = new DeviceTable({
      forwarder() {},
      awaitTable() {},
      status: () => ({ blocked: [] }),
      database: { meta: this.meta },
      handlers: new Map([["json-merge", this.isOld ? released : current]]),
      rights: { transact: (_table, mode, work) => this.#transact(mode, work) },
    }, KEY.table);
    const typing = table.forTyping();
    const subscribe = (_range, listener) => void this.#listeners.push(listener);
    table.forTyping = () => ({ ...typing, subscribe, guardUnload() {} });
    this.editor = await table.edit(KEY.key, { onError: (error) => { throw error; } });
    bindText(this.field, this.editor, "/note");
  }

  /** Carries a message, which waits while the page is offline. */
  transmit(deliver) {
    this.room.after((this.#isOffline ? this.offline[1] - this.room.now : 0) + this.delay, deliver);
  }

  receive(row) {
    this.row = row;
    return this.#confirm();
  }

  get #isOffline() {
    return this.offline[0] <= this.room.now && this.room.now < this.offline[1];
  }

  get #step() {
    const { value, context } = this.row, { now } = this.room;
    const row = async () => ({ value, context, state: "single", siblings: [] });
    return { queue: this.#queue, meta: this.meta, now: { wall: now, elapsed: now }, rights: [], row };
  }

  async #transact(mode, work) {
    const result = await work(this.#step);
    if (mode !== "read") this.room.after(0, () => this.#notify());
    return result;
  }

  #confirm() {
    const { deliveries } = this.#queue;
    deliveries.noteInCopy({ ...KEY, context: this.row.context });
    for (const version of this.#queue.unconfirmed().filter(({ context }) => this.room.has(this.row, context))) {
      deliveries.confirm(version);
      deliveries.noteInCopy(version);
    }
    return this.#notify();
  }

  async #notify() {
    await this.#push();
    this.#queue.changes.clear();
    for (const listener of this.#listeners) listener();
  }

  async #push() {
    if (this.#isSending || this.#isOffline) return;
    const { folds, pushes } = this.#queue, step = this.#step, copy = await copyOf(step, KEY.table, KEY.key);
    const apply = (shown, { value, base }) => current.fold({ ...KEY, shown, value, seen: base, config: CONFIG });
    for (const write of folds.candidates(step.now)) {
      const wasOffline = write.begunAt < this.offline[1] && this.offline[1] <= this.room.now;
      folds.fold(step.now, write, copy, this.isOld || wasOffline ? undefined : apply);
    }
    const copies = new Map(pushes.lackingContext().map(({ position }) => [position, copy]));
    this.#queue.makeAllDue();
    const [sent] = pushes.next(step.now, { isLarge: false, limit: 1, copies });
    if (!sent) return;
    this.#isSending = true;
    if (sent.parts) this.numFolded++;
    this.transmit(() => {
      const answer = this.room.write(this.node, sent);
      this.transmit(() => {
        this.#isSending = false;
        pushes.answer(this.#step.now, sent, answer);
        return this.#confirm();
      });
    });
  }
}
