import { concat, parseJSON, toText } from "./encoding.js";
import { KvnodeError } from "./errors.js";
import { onAbort } from "./wait.js";

/** @import { Watchdog } from "./watchdog.js" */

const NEWLINE = 10;

/** Reply is a node's response. Reading it fails with UnavailableError if the node dies or freezes. */
export class Reply {
  #reader;
  #watchdog;
  /** @type {Uint8Array | undefined} */
  #body;

  /**
   * @param {Response} response
   * @param {Watchdog} watchdog
   */
  constructor(response, watchdog) {
    this.status = response.status;
    /** @type {Headers} */
    this.headers = response.headers;
    this.#reader = response.body?.getReader();
    this.#watchdog = watchdog;
    onAbort(watchdog.signal, () => this.close());
  }

  /**
   * Yields the body as it arrives, and closes it afterwards.
   * @returns {AsyncGenerator<Uint8Array, void>}
   */
  async *chunks() {
    try {
      if (this.#body) yield this.#body;
      while (this.#reader) {
        const { done, value } = await this.#watchdog.wait(this.#reader.read());
        if (done) return;
        yield value;
      }
    } finally {
      this.close();
    }
  }

  /**
   * Yields each line of the body, parsed as JSON. An incomplete last line is dropped.
   * @returns {AsyncGenerator<any, void>}
   */
  async *lines() {
    let pending = [];
    for await (let chunk of this.chunks()) {
      for (let end; (end = chunk.indexOf(NEWLINE)) >= 0; chunk = chunk.subarray(end + 1)) {
        yield parse(concat([...pending, chunk.subarray(0, end)]));
        pending = [];
      }
      pending.push(chunk);
    }
  }

  async bytes() {
    if (this.#body) return this.#body;
    const chunks = [];
    for await (const chunk of this.chunks()) chunks.push(chunk);
    this.#body = concat(chunks);
    return this.#body;
  }

  async text() {
    return toText(await this.bytes());
  }

  /** Parses the body. An integer beyond 2^53 becomes a decimal string. */
  async json() {
    return parse(await this.bytes());
  }

  /** Discards the rest of the body. */
  close() {
    this.#watchdog.stop();
    this.#reader?.cancel().catch(() => {}); // fails only if the body has failed already
  }
}

/** @param {Uint8Array} bytes */
function parse(bytes) {
  try {
    return parseJSON(toText(bytes));
  } catch (cause) {
    throw new KvnodeError("bad_answer", "the response is not JSON: check the address", { cause });
  }
}
