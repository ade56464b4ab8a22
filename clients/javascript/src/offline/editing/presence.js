// Who is in a room, and what they are doing there.
//
// Each participant keeps renewing one key with a time to live, ROOM/ID. It is written straight to a node, and never
// queued, because an old cursor is of no use. The others' keys come with the store's feed. A watch for each tab would
// soon use up the six connections that a browser has under HTTP/1.1.
//
// In an authored table, members write only under their own prefixes. There the room space/S/plan has the keys
// space/S/SUBJECT/plan/ID.

import { pathSegment, queryString, toBytes } from "../../encoding.js";
import { KvnodeError } from "../../errors.js";
import { makeOpaque } from "../../opaque.js";
import { sleep } from "../../wait.js";
import { Remote } from "../remote.js";
import { pauseAfter, randomHex, Wakeup } from "../tasks.js";
import { notify } from "../view.js";

/** @import { Entry } from "../../entry.js" */
/** @import { OpenOptions, Store } from "../types.js" */

/**
 * @template [T=any]
 * @typedef {{id: string, state: T, authorPrefix?: string}} Participant In an authored table, `authorPrefix` proves
 *   which member it is. Participants choose the other fields themselves.
 */

const RENEW_MS = 10_000, MIN_INTERVAL_MS = 200, TIMEOUT_MS = 5000;
/** The timers of a hidden tab may fire only once a minute. */
const TTL = "30s", HIDDEN_TTL = "90s";
const MAX_STATE_BYTES = 16 << 10;
/** These need no report, because the next attempt may succeed. */
const TRANSIENT_CODES = ["unreachable", "not_ready", "overloaded", "too_many_requests"];

/**
 * Presence is one tab's place in a room. Get one from `store.presence`.
 * @template [T=any]
 */
export class Presence {
  /** @readonly */
  id = randomHex(8);

  #remote;
  #path;
  /** @type {string} */
  #prefix;
  #key;
  #isAuthored;
  #onError;
  #store;
  #stops;
  #done;
  #controller = new AbortController();
  #wakeup = new Wakeup();
  /** @type {string | undefined} One's own state as JSON. */
  #state;
  #isDue = false;
  #isConnected = false;
  #mayHaveKey = false;
  #isPageHidden = false;
  /** @type {(() => Promise<unknown>) | undefined} Deletes the key with the token that has last written it. */
  #deleteAtOnce;
  #openChannel;
  /** @type {Set<Presence>} */
  #channels = new Set();
  /** @type {Entry[]} */
  #entries = [];
  /** @type {Participant<T>[]} */
  #others = [];
  /** @type {Set<{listener: (others: Participant<T>[]) => void}>} */
  #subscribers = new Set();

  /**
   * @param {Pick<Store, "table" | "subscribe" | "status">} store
   * @param {OpenOptions} options Those of the store.
   * @param {{table: string, room: string, authorPrefix?: string, onError?: (error: Error) => void}} place
   */
  constructor(store, { fetch = globalThis.fetch, ...options }, { table, room, authorPrefix, onError = console.error }) {
    this.#prefix = `${room}/`;
    this.#isAuthored = Boolean(authorPrefix);
    const watched = authorPrefix ? withoutAuthor(authorPrefix) : this.#prefix;
    if (!this.#prefix.startsWith(watched)) throw new TypeError("the room must be in the space of authorPrefix");
    this.#key = (authorPrefix || watched) + this.#prefix.slice(watched.length) + this.id;
    /** @type {typeof fetch} Lets the delete outlive the page. */
    const send = (url, init) => {
      if (init?.method === "PUT") {
        const own = options.url + this.#path + queryString({ key: this.#key });
        this.#deleteAtOnce = async () => {
          return send(own, { method: "DELETE", headers: init.headers, signal: AbortSignal.timeout(TIMEOUT_MS) });
        };
      }
      return fetch(url, { ...init, keepalive: init?.method === "DELETE" });
    };
    /** @type {(name: string) => Presence} */
    this.#openChannel = (name) => {
      return new Presence(store, { ...options, fetch }, { table, room: `${room}/${name}`, authorPrefix, onError });
    };
    this.#remote = new Remote({ ...options, fetch: send }, async () => {});
    this.#path = `/v1/tables/${pathSegment(table, "a table's name")}/keys`;
    this.#onError = onError;
    this.#store = store;
    if (store.status().closed) throw new TypeError("the store is closed: open it again");
    this.#stops = [
      store.table(table).subscribe({ prefix: watched }, (entries) => this.#show(entries)),
      store.subscribe(() => this.#noteStatus()),
    ];
    for (const type of ["pagehide", "pageshow"]) {
      globalThis.addEventListener?.(type, () => this.#notePage(type), { signal: this.#controller.signal });
    }
    this.#done = this.#run().catch(() => this.#remove()); // only leaving ends it
  }

  /** Everybody else who has set a state, and nobody while offline. It stays the same array until it changes. */
  get others() {
    return this.#others;
  }

  /**
   * Calls the listener now and whenever `others` changes, until the returned function is called.
   * @param {(others: Participant<T>[]) => void} listener
   * @returns {() => void}
   */
  subscribe = (listener) => {
    const subscriber = { listener };
    this.#subscribers.add(subscriber);
    notify(listener, this.#others);
    return () => void this.#subscribers.delete(subscriber);
  };

  /**
   * Replaces what the others see of this participant. Call it as often as you like: only the latest state is sent.
   * @param {T | null} state Any JSON. Null hides the participant.
   */
  set(state) {
    const text = state === null ? undefined : JSON.stringify(state);
    if (text === this.#state) return;
    if (text && toBytes(text).length > MAX_STATE_BYTES) {
      throw new KvnodeError("value_too_large", "a participant's state has at most 16 KiB: keep the rest in a document");
    }
    this.#state = text;
    this.#makeDue();
  }

  /**
   * Returns a presence with separate states, for a library that shares this room. It ends with this one at the latest.
   * @param {string} name
   * @returns {Presence}
   */
  channel(name) {
    if (this.#controller.signal.aborted) throw new TypeError("the presence has left: call store.presence again");
    const channel = this.#openChannel(name);
    this.#channels.add(channel);
    channel.#done.then(() => this.#channels.delete(channel));
    return channel;
  }

  /** Leaves the room. Closing the store does that too. */
  async leave() {
    this.#controller.abort();
    for (const stop of this.#stops) stop();
    this.#show([]);
    await Promise.all([this.#done, ...[...this.#channels].map((channel) => channel.leave())]);
  }

  /** @param {string} type */
  #notePage(type) {
    this.#isPageHidden = type === "pagehide";
    if (!this.#isPageHidden) this.#makeDue();
    // The page would be gone before token() had returned. If this fails, the key expires.
    else if (this.#mayHaveKey) this.#deleteAtOnce?.().catch(() => {});
  }

  #noteStatus() {
    const { connected, closed } = this.#store.status();
    if (closed) this.leave();
    if (connected === this.#isConnected) return;
    this.#isConnected = connected;
    this.#show(this.#entries);
    this.#makeDue();
  }

  #makeDue() {
    this.#isDue = true;
    this.#wakeup.raise();
  }

  /** @param {Entry[]} entries */
  #show(entries) {
    this.#entries = entries;
    const others = this.#isConnected ? entries.flatMap((entry) => this.#participantOf(entry) ?? []) : [];
    if (JSON.stringify(others) === JSON.stringify(this.#others)) return;
    this.#others = others;
    for (const { listener } of this.#subscribers) notify(listener, others);
  }

  /** @param {Entry} entry */
  #participantOf(entry) {
    const key = this.#isAuthored ? withoutAuthor(String(entry.key)) : String(entry.key);
    const id = key.slice(this.#prefix.length), isOfOtherRoom = !key.startsWith(this.#prefix) || id.includes("/");
    if (id === this.id || isOfOtherRoom) return undefined;
    try {
      const state = entry.json();
      if (state === null) return undefined;
      if (!this.#isAuthored) return { id, state };
      return { id, state, authorPrefix: `${String(entry.key).split("/", 3).join("/")}/` };
    } catch {
      return undefined; // anybody with the right can write anything there
    }
  }

  async #run() {
    const { signal } = this.#controller;
    for (let failures = 0, reported; ;) {
      if (!this.#isDue) await this.#wakeup.wait(signal, RENEW_MS);
      this.#isDue = false;
      try {
        if (this.#isConnected && !this.#isPageHidden) await this.#announce();
        failures = 0;
      } catch (/** @type {any} */ error) {
        if (!TRANSIENT_CODES.includes(error.code) && error.code !== reported) notify(this.#onError, error);
        reported = error.code;
        this.#isDue = true;
        await sleep(Math.min(pauseAfter(failures++, error), RENEW_MS), signal);
      }
      await sleep(MIN_INTERVAL_MS, signal);
    }
  }

  async #announce() {
    if (this.#state === undefined) return this.#remove();
    this.#mayHaveKey = true;
    const ttl = globalThis.document?.visibilityState === "hidden" ? HIDDEN_TTL : TTL;
    const request = { method: "PUT", query: { key: this.#key, ttl }, body: toBytes(this.#state) };
    await this.#remote.call(this.#path, request, AbortSignal.timeout(TIMEOUT_MS));
  }

  async #remove() {
    if (!this.#mayHaveKey) return;
    this.#mayHaveKey = false;
    const request = { method: "DELETE", query: { key: this.#key } };
    await this.#remote.call(this.#path, request, AbortSignal.timeout(TIMEOUT_MS)).catch(() => {}); // it expires anyway
  }

  static {
    makeOpaque(this);
  }
}

/** @param {string} key It starts with space/ID/SUBJECT/. */
function withoutAuthor(key) {
  return key.replace(/^(space\/[^/]+\/)[^/]+\//, "$1");
}
