// Downloads and uploads that hold one chunk of a value at a time.

import { toBytes } from "./encoding.js";
import { ConflictError, KvnodeError, UnavailableError } from "./errors.js";

/** @import { Reply } from "./reply.js" */
/** @import { Transport } from "./transport.js" */
/** @import { Data, RequestOptions } from "./types.js" */

/**
 * Yields a value, and resumes it for as long as each response brings some bytes.
 * @param {Transport} transport
 * @param {string} path
 * @param {RequestOptions} request
 * @returns {AsyncGenerator<Uint8Array, void>}
 */
export async function* download(transport, path, request) {
  let identity;
  for (let offset = 0; ;) {
    const start = offset;
    const headers = { ...request.headers, Range: offset > 0 ? `bytes=${offset}-` : undefined };
    const reply = await transport.request("GET", path, { ...request, headers, stream: true }).catch((error) => {
      throw start > 0 && (error?.status === 416 || error?.code === "not_found") ? replacedError() : error;
    });
    const endpoint = transport.current;
    try {
      identity ??= identify(reply);
      if (identify(reply) !== identity) throw replacedError();
      for await (const chunk of chunksFrom(reply, offset)) {
        offset += chunk.length;
        yield chunk;
      }
      return;
    } catch (error) {
      if (!(error instanceof UnavailableError) || offset === start || !identity) throw error;
      transport.skip(endpoint);
    } finally {
      reply.close();
    }
  }
}

/**
 * Returns a text that changes when the value does.
 * @param {Reply} reply
 */
function identify({ headers }) {
  if (headers.get("Content-Type") !== "application/octet-stream") {
    throw new KvnodeError("unsupported", "the response is not a single value: read a bag with get");
  }
  return headers.get("Kvnode-Content") ?? headers.get("ETag");
}

function replacedError() {
  return new ConflictError("conflict", "the value was replaced while it was being read: read it again");
}

/**
 * Skips what was read before, since only content tables support Range.
 * @param {Reply} reply
 * @param {number} offset
 */
async function* chunksFrom(reply, offset) {
  let skip = reply.status === 206 ? 0 : offset;
  for await (const chunk of reply.chunks()) {
    if (skip < chunk.length) yield chunk.subarray(skip);
    skip = Math.max(skip - chunk.length, 0);
  }
}

/**
 * Passes the source to `send` as a stream. A failure of the source is thrown as it is.
 * @template T
 * @param {AsyncIterable<Data> | Iterable<Data>} source
 * @param {(body: ReadableStream<Uint8Array>) => Promise<T>} send
 */
export async function upload(source, send) {
  if (!canStreamRequests()) throw new TypeError("this browser cannot send a stream: use a Blob");
  let failure;
  const chunks = encodeChunks(source, (error) => { failure = error; });
  try {
    return await send(new ReadableStream({
      async pull(controller) {
        const { done, value } = await chunks.next();
        if (done && !value) controller.error(new Error("the upload was abandoned"));
        else if (done) controller.close();
        else controller.enqueue(value);
      },
    }));
  } catch (error) {
    throw failure ?? error;
  } finally {
    chunks.return(false); // not awaited, because the source may be blocked
  }
}

/**
 * Returns true only at the end of the source, so that a part of a value is never stored.
 * @param {AsyncIterable<Data> | Iterable<Data>} source
 * @param {(error: unknown) => void} onError
 * @returns {AsyncGenerator<Uint8Array, boolean>}
 */
async function* encodeChunks(source, onError) {
  try {
    // Each chunk is copied, because the source may refill its buffer before fetch has sent it.
    for await (const chunk of source) if (chunk.length !== 0) yield new Uint8Array(toBytes(chunk));
    return true;
  } catch (error) {
    onError(error);
    return false;
  }
}

/** A browser without support would send the text "[object ReadableStream]" as the value. */
function canStreamRequests() {
  const init = { method: "POST", body: new ReadableStream(), duplex: "half" };
  return !new Request("data:,", init).headers.has("Content-Type");
}
