// The people in their browsers, and a record of what they have done.

import assert from "node:assert/strict";
import { after } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { chromium } from "playwright-core";
import { kvnode, until } from "../harness.js";

const args = ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args });
after(() => browser.close());

/** Each photo is a chunk of its own. */
export const photoOf = (key) => key.repeat(100);

/** Anna and Ben share a space, from which Eve was removed. Each newcomer has one of her own. */
export class People {
  /** Each element has a key, and once a node has acknowledged it, that time in `at`. */
  edits = [];
  photos = [];
  erasures = [];
  #everyone = [];
  #url;

  async start(url) {
    this.#url = url;
    [this.anna, this.ben] = [await this.logIn("anna"), await this.logIn("ben")];
    this.space = await this.#createSpace(this.anna);
    for (const guest of [this.ben, await this.logIn("eve")]) {
      await guest("join", await this.anna("invite", this.space.id));
    }
    await this.anna("remove", this.space.id, "app:eve");
    return this;
  }

  /** Returns a function that calls those of page.js by their names. */
  async logIn(user) {
    const page = await browser.newPage();
    await page.goto(this.#url);
    const person = (...call) => page.evaluate(
      async ([name, ...values]) =>
        (await import("/internal/dev/scripts/end-users/lost-server/page.js"))[name](...values), call);
    await person("logIn", user, await kvnode("user", "issuer", "sign", "app", user, "--users=users.yaml"));
    this.#everyone.unshift(person); // the latest login recovers first
    return person;
  }

  async #createSpace(person) {
    const space = await person("createSpace");
    await person("put", `${space.prefix}list`, { count: 0 });
    await person("sync");
    return space;
  }

  async signUp(newcomer) {
    const space = await this.#createSpace(newcomer);
    await this.#edit(newcomer, space);
    await this.#upload(newcomer, space);
  }

  async #edit(person, { prefix }) {
    const edit = { key: `${prefix}list` };
    this.edits.push(edit);
    await person("addOne", edit.key);
    await person("sync");
    edit.at = Date.now();
  }

  async #upload(person, { prefix }) {
    const photo = { key: `${prefix}photo${this.photos.length}` };
    this.photos.push(photo);
    await person("upload", photo.key, photoOf(photo.key));
    await person("sync");
    photo.at = Date.now();
  }

  /** Stores a document and a photo, and returns a function that erases both. */
  async addSecret() {
    const erasure = { key: `${this.space.prefix}secret${this.erasures.length}` };
    this.erasures.push(erasure);
    await this.anna("put", erasure.key, { secret: true });
    await this.anna("upload", erasure.key, photoOf(erasure.key));
    await this.anna("sync");
    return () => this.#erase(erasure);
  }

  async #erase(erasure) {
    await this.anna("erase", erasure.key);
    erasure.at = Date.now();
  }

  /** Waits until a node has acknowledged a new edit. */
  untilEdited() {
    const numEdits = this.edits.length;
    return until(() => this.edits.slice(numEdits).some(({ at }) => at));
  }

  /** Ben makes an edit that no node acknowledges yet. */
  async editOffline() {
    this.edits.push({ key: `${this.space.prefix}list` });
    await this.ben("addOne", `${this.space.prefix}list`);
  }

  /**
   * Anna and Ben keep working until `during` has ended. What they have begun by then may fail, or stay pending.
   * `during` gets a function that ends only their edits of the sum, and waits until both have them all.
   */
  async work(during) {
    let isOver = false, isEditing = true;
    const repeat = async (pauseMs, action, isWanted = () => true) => {
      try {
        for (; !isOver && isWanted(); await sleep(pauseMs)) await action();
      } catch (error) {
        if (!isOver) throw error;
      }
    };
    const editors = [this.anna, this.ben].map((one) => repeat(500, () => this.#edit(one, this.space), () => isEditing));
    const finishEdits = async () => {
      isEditing = false;
      await Promise.all(editors);
      for (const person of [this.anna, this.ben]) await person("sync");
    };
    const uploader = repeat(3000, () => this.#upload(this.ben, this.space));
    const eraser = repeat(1000, async () => {
      const erase = await this.addSecret();
      await sleep(1000);
      await erase();
    });
    const story = during(finishEdits).finally(async () => {
      isOver = true;
      for (const person of [this.anna, this.ben]) await person("stopWaiting");
    });
    await Promise.all([...editors, uploader, eraser, story]);
    for (const person of [this.anna, this.ben]) await person("resumeWaiting");
  }

  /** Checks that a server has all that was acknowledged before a time, and no edit twice. */
  async check(client, time) {
    const older = (all) => all.filter(({ at = Number.MAX_VALUE }) => at < time);
    for (const key of new Set(this.edits.map((edit) => edit.key))) {
      const made = this.edits.filter((edit) => edit.key === key), least = older(made).length;
      const count = (await client.table("lists").get(key)).json()?.count ?? 0;
      assert.ok(least <= count && count <= made.length, `${key} counts ${count} edits, not ${least} to ${made.length}`);
    }
    for (const keys = older(this.photos).map(({ key }) => key); keys.length > 0;) {
      await Promise.all(keys.splice(0, 16).map(async (key) => {
        assert.ok((await client.table("photos").get(key)).text() === photoOf(key), `${key} is missing or wrong`);
      }));
    }
    await this.checkErasures(client, time);
  }

  async checkErasures(client, time) {
    for (const { key } of this.erasures.filter(({ at }) => at < time)) {
      for (const table of ["lists", "photos"]) {
        assert.ok(!(await client.table(table).get(key)).exists, `${key} has returned to ${table}`);
      }
      assert.deepEqual((await client.table("lists").history(key)).edits, []);
    }
    assert.deepEqual((await client.spaces.members(this.space.id)).map(({ user }) => user), ["app:anna", "app:ben"]);
  }

  /** Lets everyone recover what a restore has lost, until the server has everything. Returns the number of entries. */
  async recover(client, state) {
    // The erasures after the restored state are lost. Anna repeats them, as the manual says.
    for (const erasure of this.erasures.filter(({ at }) => at >= state)) await this.#erase(erasure);
    let numRecovered = 0, failure;
    const attempt = async () => {
      for (const person of this.#everyone) await person("sync");
      for (const person of this.#everyone) numRecovered += await person("recover");
      for (const person of this.#everyone) assert.deepEqual(await person("unsettled"), []);
      await this.check(client, Infinity);
      const key = `${this.space.prefix}list`, stored = (await client.table("lists").get(key)).json();
      for (const person of [this.anna, this.ben]) assert.deepEqual(await person("get", key), stored);
      return true;
    };
    await until(() => attempt().catch((error) => {
      if (error.message.includes("has changed since the entry was lost")) throw error; // waiting does not help
      failure = error;
    }), () => failure.message);
    for (const erasure of this.erasures.filter(({ at }) => !at)) await this.#erase(erasure);
    for (const write of [...this.edits, ...this.photos]) write.at ??= Date.now();
    return numRecovered;
  }
}
