// Loads the handlers of a tab's tables before they are needed, because by then the network may be gone.

import { KvnodeError, UnavailableError } from "../errors.js";
import { abortable, sleep } from "../wait.js";
import { downloadModule, storedModule } from "./handler-download.js";
import { descriptionIn } from "./handler-limits.js";
import { loadHandler } from "./handler.js";
import { STAND_IN } from "./stand-in.js";
import { pauseAfter } from "./tasks.js";

/** @import { Database } from "./database.js" */
/** @import { Limits } from "./handler-limits.js" */
/** @import { Handler, ModuleSource } from "./handler.js" */
/** @import { Remote } from "./remote.js" */
/** @import { Status } from "./types.js" */

/** @typedef {{handler: string, handlerHash: string, handlerHasRules?: boolean, handlerLimits?: Limits}} Described */

/**
 * @typedef {object} Source
 * @property {string} id What a load is known by.
 * @property {string} name
 * @property {string} [hash] It is set if the module comes from the cluster.
 * @property {boolean} [canBeMetered] The cluster has the metered form.
 */

/**
 * @typedef {object} Load
 * @property {"running" | "done" | "failed"} state
 * @property {unknown} [error] Why it has failed.
 * @property {Promise<unknown>} usable It resolves when there is a handler or a failure, or after WAIT_MS.
 */

/**
 * @typedef {object} Tab
 * @property {Database} database
 * @property {Remote} remote
 * @property {AbortSignal} closed
 * @property {Record<string, ModuleSource>} [given] The option handlers.
 * @property {() => Status} status
 * @property {(warnings: Status["warnings"]) => void} setWarnings It also wakes whoever waits for a load.
 * @property {() => Promise<void>} onLoaded
 */

/** How long writes wait for a handler that is being loaded. */
const WAIT_MS = 2000;

/** HandlerLoads fills a map of handlers. */
export class HandlerLoads {
  #tab;
  #handlers;
  /** @type {Map<string, Load>} */
  #loads = new Map();

  /**
   * @param {Tab} tab
   * @param {Map<string, Handler>} handlers
   */
  constructor(tab, handlers) {
    this.#tab = tab;
    this.#handlers = handlers;
  }

  /**
   * Starts the loads that some tables need.
   * @param {string[]} tables
   * @param {boolean} [triesAgain] Whether to repeat those that have failed.
   */
  start(tables, triesAgain = false) {
    for (const source of this.#sourcesOf(tables)) {
      const earlier = this.#loads.get(source.id);
      if (earlier && !(triesAgain && earlier.state === "failed")) continue;
      let onUsable = () => {};
      const usable = new Promise((resolve) => { onUsable = () => resolve(undefined); });
      /** @type {Load} */
      const load = { state: "running", usable: abortable(usable, AbortSignal.timeout(WAIT_MS)).catch(() => {}) };
      this.#loads.set(source.id, load);
      this.#run(source, load, onUsable).catch(() => {}); // the store was closed
    }
  }

  /**
   * Waits briefly for the handler of a table.
   * @param {string} table
   */
  async awaitBriefly(table) {
    await Promise.all(this.#sourcesOf([table]).map(({ id }) => this.#loads.get(id)?.usable));
  }

  /**
   * Reports whether nothing is left to load for some tables. It throws if a download has been refused.
   * @param {string[]} tables
   */
  isComplete(tables) {
    return this.#sourcesOf(tables).every(({ id, name, hash }) => {
      const { state = "running", error } = this.#loads.get(id) ?? {};
      // A module that the page cannot run, or that the application has not supplied, has only its warning.
      const lacksDownload = hash && !this.#handlers.has(hash) && error instanceof KvnodeError;
      if (!lacksDownload) return state !== "running";
      if (error instanceof UnavailableError) return false; // the next connection tries again
      const message = `the writes are delivered, but the page cannot download the plugin ${name}: ${error.message}`;
      throw new KvnodeError("handler_missing", message, { cause: error });
    });
  }

  /**
   * @param {string[]} tables
   * @returns {Source[]}
   */
  #sourcesOf(tables) {
    return tables.flatMap((table) => {
      const copy = this.#tab.database.meta.tables.get(table)?.copy;
      if (!copy?.allowsOfflineWrites) return [];
      const standIn = copy.handlerHasRules ? [{ id: STAND_IN, name: "json-merge" }] : [];
      return [...standIn, this.#sourceOf(copy)];
    });
  }

  /**
   * @param {Described} table
   * @returns {Source}
   */
  #sourceOf({ handler: name, handlerHash: hash, handlerHasRules, handlerLimits }) {
    const isDownloaded = handlerHasRules && hash && !this.#tab.given?.[name];
    if (!isDownloaded) return { id: name, name };
    const canBeMetered = handlerLimits !== undefined;
    return { id: canBeMetered ? `${hash} metered` : hash, name, hash, canBeMetered };
  }

  /**
   * @param {Source} source
   * @param {Load} load
   * @param {() => void} onUsable
   */
  async #run(source, load, onUsable) {
    const { closed, status, setWarnings } = this.#tab;
    for (let failures = 0; load.state === "running"; failures++) {
      try {
        await this.#load(source, onUsable);
        load.state = "done";
      } catch (error) {
        closed.throwIfAborted();
        this.#warnOfFailure(source, error);
        onUsable();
        // A node may announce a handler before it has the module. Any other failure waits for the next connection.
        if (error instanceof UnavailableError && status().connected) await sleep(pauseAfter(failures, error), closed);
        else Object.assign(load, { state: "failed", error });
      }
    }
    onUsable();
    setWarnings(status().warnings);
  }

  /**
   * @param {Source} source
   * @param {() => void} onUsable
   */
  async #load(source, onUsable) {
    const { id, name, hash, canBeMetered } = source, given = id === STAND_IN ? undefined : this.#tab.given?.[name];
    if (name === "lww" && !given && !hash) return; // its result is the last saved value
    if (!hash) return this.#install(source, given);
    const stored = await storedModule(this.#tab.database, hash);
    const isOutdated = stored && canBeMetered && !descriptionIn(stored);
    // One without limits serves until the metered one has arrived.
    if (stored && !(isOutdated && this.#handlers.has(hash))) await this.#install(source, stored);
    if (stored) onUsable();
    if (!stored || isOutdated) await this.#install(source, await downloadModule(this.#tab, hash));
  }

  /**
   * @param {Source} source
   * @param {ModuleSource | undefined} module
   */
  async #install({ id, name, hash }, module) {
    const { status, setWarnings, onLoaded } = this.#tab;
    if (id === STAND_IN) {
      this.#handlers.set(id, await loadHandler(name));
      return;
    }
    const onTrap = (/** @type {unknown} */ error) => this.#warn("handler_failed", name, `has failed (${error})`);
    const handler = await loadHandler(name, { module, onTrap });
    this.#handlers.set(hash ?? name, handler);
    setWarnings(status().warnings.filter((warning) => warning.handler !== name));
    await onLoaded().catch(() => {}); // each later change of a key tries again
  }

  /**
   * @param {Source} source
   * @param {unknown} error
   */
  #warnOfFailure({ id, name, hash }, error) {
    if (id === STAND_IN) return; // the plugin fails for the same reason
    if (hash && this.#handlers.has(hash)) return; // only its metered form is missing
    const isForbidden = /Content.Security.Policy|CSP|unsafe-eval|disallowed by embedder/i.test(String(error));
    const policy = "is forbidden by the page's Content Security Policy (add 'wasm-unsafe-eval' to script-src)";
    if (isForbidden) this.#warn("handler_forbidden", name, policy);
    else this.#warn("handler_missing", name, `is not loaded (${error})`);
  }

  /**
   * @param {string} code
   * @param {string} handler
   * @param {string} problem
   */
  #warn(code, handler, problem) {
    const { warnings } = this.#tab.status();
    if (warnings.some((one) => one.code === code && one.handler === handler)) return;
    const message = `the handler ${handler} ${problem}, so a save may hide another until the cluster has merged them`;
    console.warn(`kvnode: ${message}`);
    this.#tab.setWarnings([...warnings, { code, handler, message }]);
  }
}
