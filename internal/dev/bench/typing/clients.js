// A process with some of the clients of a round.

import { writeFileSync } from "node:fs";
import { Session } from "node:inspector/promises";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { OPENERS } from "./editors.js";
import { ownCpuMs, serve, until } from "./processes.js";
import { now, Script } from "./script.js";

/** @import { Editor, Login } from "./editors.js" */
/** @import { Shape } from "./script.js" */
/** @import { Kind } from "./trials.js" */

/** @typedef {Login & {shape: Shape}} Role */
/** @typedef {{cpuMs: number, delays: number[], keys: number, writes: number, mistake?: string}} Tally */

class Client {
  /** @type {number[]} */
  delays = [];
  numTyped = 0;

  /**
   * @param {Editor} editor
   * @param {Role} role
   */
  constructor(editor, { shape, typist }) {
    this.editor = editor;
    this.typist = typist;
    this.script = new Script(shape);
  }

  /**
   * Types, and returns once all keys of the document are shown and its own are saved.
   * @param {number} start
   */
  async play(start) {
    const { editor, script } = this, hasSeenAll = this.#watch(start);
    const { keys, times } = script.typists[this.typist] ?? { keys: "", times: [] };
    for (const [i, time] of times.entries()) {
      await sleep(Math.max(Math.ceil(start + time - now()), 0));
      editor.insert(script.caret(editor.progress(script), this.typist), keys[i]);
      this.numTyped++;
    }
    await hasSeenAll;
    await until(() => editor.isSaved() && editor.text() === script.final);
  }

  /**
   * Records the delay of each key of the others. It counts from when the key was due, so a client that is too busy to
   * type on time cannot hide that.
   * @param {number} start
   */
  #watch(start) {
    const { editor, script } = this, numSeen = script.typists.map(() => 0);
    return new Promise((resolve) => editor.subscribe(() => {
      const elapsed = now() - start;
      editor.progress(script).forEach((numShown, typist) => {
        const { times } = script.typists[typist];
        for (; numSeen[typist] < Math.min(numShown, times.length); numSeen[typist]++) {
          if (typist !== this.typist) this.delays.push(elapsed - times[numSeen[typist]]);
        }
      });
      if (script.typists.every(({ times }, typist) => numSeen[typist] === times.length)) resolve();
    }));
  }
}

/** @type {Client[]} */
let clients = [];
let cpuMsAtStart = 0;
const inspector = new Session();

process.setMaxListeners(0); // each provider of y-websocket adds one
serve({
  /** @type {(kind: Kind, roles: Role[]) => Promise<void>} */
  async open(kind, roles) {
    clients = await Promise.all(roles.map(async (role) => new Client(await OPENERS[kind](role), role)));
    await until(() => clients.every(({ editor, script }) => editor.text() === script.initial));
  },

  /** @param {number} start */
  async play(start) {
    cpuMsAtStart = ownCpuMs();
    await Promise.all(clients.map((client) => client.play(start)));
  },

  /** @returns {Promise<Tally>} */
  async tally() {
    const cpuMs = ownCpuMs() - cpuMsAtStart;
    const writes = await Promise.all(clients.map(({ editor, numTyped }) => editor.numWrites?.() ?? numTyped));
    return {
      cpuMs,
      delays: clients.flatMap(({ delays }) => delays),
      keys: clients.reduce((sum, { numTyped }) => sum + numTyped, 0),
      writes: writes.reduce((sum, count) => sum + count, 0),
      mistake: clients.map(({ editor, script }) => script.mistakeIn(editor.text())).find(Boolean),
    };
  },

  async close() {
    const isExact = clients.every(({ editor, script }) => editor.text() === script.final);
    if (!isExact) throw new Error("a text has changed after it was complete");
    await Promise.all(clients.map(({ editor }) => editor.close()));
    clients = [];
  },

  async startProfile() {
    inspector.connect();
    await inspector.post("Profiler.enable");
    await inspector.post("Profiler.start");
  },

  /** @param {string} file */
  async saveProfile(file) {
    writeFileSync(file, JSON.stringify((await inspector.post("Profiler.stop")).profile));
    inspector.disconnect();
  },
});
