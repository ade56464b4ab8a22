// The messages of a device's feed, and the hashes of a comparison. internal/sync/feed/README.md describes them.

import { concat, fromBase64, isEqual, toBase64 } from "../encoding.js";
import { applySteps, encodeSteps } from "../patch.js";
import { DIFFERENCES_MARK, Window } from "./differences.js";
import { deflate, keyBytes, need, Reader, toKey, Writer } from "./wire.js";
import { hashOfValue, xxh3 } from "./xxh3.js";

/** @import { Bytes, Key } from "./wire.js" */

/**
 * Version is a sibling or a base. It has a hash if the node has sent that in place of its value.
 * @typedef {{value: Bytes, deleted: boolean, time: number, dot: string, hash?: bigint}} Version
 */
/**
 * Row is an entry of the copy. Times are Unix microseconds.
 * @typedef {object} Row
 * @property {Key} key
 * @property {Uint8Array} value
 * @property {string} context
 * @property {number} expires
 * @property {boolean} persistent
 * @property {string} state
 * @property {string} [reason]
 * @property {string} [conflict]
 * @property {Version[]} siblings
 * @property {Version} [base]
 * @property {number} [numOverlaps]
 * @property {string[]} [overlaps]
 * @property {bigint} [sum] Its hash, if the node has sent that.
 */
/** @typedef {{bytes: number, sum: bigint}} Reference */
/** @typedef {{key: Key, row?: Row, reference?: Reference, forms?: Uint8Array}} Item A delete has only a key. */
/**
 * @typedef {object} Section
 * @property {number} kind
 * @property {string} table
 * @property {bigint} id The ID of the table or of the comparison.
 * @property {Record<string, any>} announcement
 * @property {number} bucket The number of buckets for COMPARE.
 * @property {Key} key That of a DELIVERY, whose token is the context of the write.
 * @property {Item[]} items
 * @property {string} token
 */
/** @typedef {{origins: bigint[], ancestors: bigint[], restoredAt: number, acceptedAt: number}} Lineage */
/** @typedef {Lineage & {name: string, isMajority: boolean}} Cluster */
/** @typedef {ReturnType<typeof decodeFrame>} Frame */
/** @typedef {{table: string, tableID: bigint, key: Key, context: string}} Delivery */
/** @typedef {{table: string, comparison: bigint, buckets: bigint[]}} Sums */
/** @typedef {{device: string, writes: number, blocked: number, bytes: number, maxBytes: number, ageMs: number}} Report */

export const LIVE = 1, BEGIN = 2, RESUME = 3, FULL_COPY = 4, CATCH_UP = 5, SYNCED = 6, ALTER = 7, ABSENT = 8;
export const FORBIDDEN = 9, LOCAL = 10, FORWARDED = 11, COMPARE = 12, BUCKET = 13, DELIVERY = 14;
const REPORTS = 15, IDENTITY = 16;
/** The ID of a comparison that uses the sums which the request has offered. */
export const OFFERED_COMPARISON = 0n;

/** A response has at most this much of one large entry. */
export const MAX_PART_BYTES = 512 << 10;

const DELETED = 1, STORED = 2, OVERLAPS = 3, REFERENCE = 4, PATCHED = 5, HASHES = 6;
const PATCHED_VALUE = 1, SAME_VALUE = 2;
const FRAME_VERSION = 1, DEVICE_VERSION = 2, PREFIXES_VERSION = 3, OPENING_VERSION = 4;
const MAX_BLOCK_BYTES = 64 << 10, MAX_FRAME_BYTES = 128 << 20;
const LENGTH_BYTES = 4, ACTOR_BYTES = 16, DIGEST_BYTES = 32;
const XXH3 = 2;
/** The first byte of a context that has a tag and a token, and those of a token that is full or partial. */
const PAIR = 3, FULL_TOKEN = 4, PARTIAL_TOKEN = 5;
/** The digits of a context, which is base64url without padding. */
const DIGITS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/**
 * @param {string} name
 * @param {string[]} tables
 * @param {{table: string, id: bigint, token: string, mustCompare: boolean, keys?: Key[]}[]} copies
 * @param {Key[]} [prefixes]
 */
export function encodeRequest(name, tables, copies, prefixes) {
  const out = new Writer().number(prefixes ? PREFIXES_VERSION : DEVICE_VERSION).text(name);
  out.list(tables, (table) => out.text(table));
  out.list(copies, (copy) => out.text(copy.table).number(copy.id).text(copy.token).flags(copy.mustCompare));
  out.number(0, 0, 0); // it has no strong position and no time of its start
  if (!prefixes) return out.finish();
  out.list(prefixes, (prefix) => out.text(keyBytes(prefix)));
  for (const { keys } of copies) {
    out.flags(keys);
    if (keys) out.list(keys, (prefix) => out.text(keyBytes(prefix)));
  }
  return out.finish();
}

/**
 * Adds the first sync to a request.
 * @param {Uint8Array} request
 * @param {{user?: string, sync: Uint8Array, sums: bigint[][]}} opening It has sums, or an empty list, for each copy.
 */
export function encodeOpening(request, { user = "", sync, sums }) {
  const out = new Writer().number(OPENING_VERSION).text(request).text(user).text(sync);
  for (const buckets of sums) out.list(buckets, (sum) => out.fixed(sum));
  return out.finish();
}

/** @param {{id: number, isUrgent: boolean, isCaughtUp: boolean, deliveries: Delivery[], sums?: Sums, report: Report}} sync */
export function encodeSync({ id, isUrgent, isCaughtUp, deliveries, sums, report }) {
  const out = new Writer().number(DEVICE_VERSION, id).flags(isUrgent, isCaughtUp);
  out.number(0, 0, 0, 0, 0, 0, 0); // it selects no more tables, and reports no changes and no full copy
  out.flags(true, sums).text(report.device).number(0, report.writes, report.blocked, report.bytes, report.maxBytes);
  out.number(BigInt(report.ageMs) * 1_000_000n);
  out.list(deliveries, ({ table, tableID, key, context }) => out.text(table).number(tableID).text(keyBytes(key)).text(context));
  if (sums) {
    const buckets = [...sums.buckets];
    while (buckets.at(-1) === 0n) buckets.pop();
    out.text(sums.table).number(sums.comparison).list(buckets, (sum) => out.fixed(sum));
  }
  return out.finish();
}

/**
 * Cuts chunks into records, and yields those that have arrived together. An incomplete last one is left out.
 * @param {AsyncIterator<Uint8Array, void>} chunks
 * @param {(bytes: Uint8Array) => number} sizeOfFirst Without a complete header, it returns a lower bound beyond the
 *   end of the bytes.
 * @returns {AsyncGenerator<Uint8Array[], void>}
 */
async function* readRecords(chunks, sizeOfFirst) {
  /** @type {Uint8Array} */
  let left = new Uint8Array();
  for (;;) {
    const parts = left.length > 0 ? [left] : [], records = [];
    for (let lacking = sizeOfFirst(left) - left.length; lacking > 0;) {
      const { value } = await chunks.next();
      if (!value) return;
      parts.push(value);
      lacking -= value.length;
    }
    left = parts.length > 1 ? concat(parts) : parts[0];
    for (let size; (size = sizeOfFirst(left)) <= left.length; left = left.subarray(size)) {
      records.push(left.subarray(0, size));
    }
    if (records.length > 0) yield records;
  }
}

/**
 * Yields the contents of the complete blocks of a response. Small ones that have arrived together are joined.
 * @param {AsyncIterator<Uint8Array, void>} chunks
 * @returns {AsyncGenerator<Uint8Array, void>}
 */
export async function* readBlocks(chunks) {
  const window = new Window();
  for await (const blocks of readRecords(chunks, sizeOfBlock)) {
    const contents = [];
    let bytes = 0;
    for (const block of blocks) {
      const hasDifferences = block[0] === DIFFERENCES_MARK, from = new Reader(block.subarray(hasDifferences ? 1 : 0));
      const isCompressed = from.number() % 2 === 1;
      const data = isCompressed ? await deflate(from.take(), DecompressionStream) : from.take();
      const content = hasDifferences ? window.expand(data) : data;
      contents.push(content);
      bytes += content.length;
      if (bytes < MAX_BLOCK_BYTES && block !== blocks.at(-1)) continue;
      yield concat(contents.splice(0));
      bytes = 0;
    }
  }
}

/** @param {Uint8Array} bytes */
function sizeOfBlock(bytes) {
  const start = bytes[0] === DIFFERENCES_MARK ? 1 : 0;
  for (let i = start, header = 0; i < bytes.length; i++) {
    header += (bytes[i] & 127) * 128 ** (i - start);
    need(header <= 2 * MAX_BLOCK_BYTES + 1);
    if (bytes[i] < 128) return i + 1 + (header >> 1);
  }
  return bytes.length + 1;
}

/**
 * Returns the size of a frame or a head, with the length that precedes it.
 * @param {Uint8Array} bytes
 */
function sizeOfFrame(bytes) {
  if (bytes.length < LENGTH_BYTES) return LENGTH_BYTES;
  const size = new DataView(bytes.buffer, bytes.byteOffset).getUint32(0);
  need(size <= MAX_FRAME_BYTES);
  return LENGTH_BYTES + size;
}

/**
 * Yields the frames of a feed. Changes that have arrived together come as one frame, so a device that falls behind in
 * a busy document stores and shows only the latest value.
 * @param {AsyncIterator<Uint8Array, void>} contents
 */
export async function* readFrames(contents) {
  for await (const records of readRecords(contents, sizeOfFrame)) {
    const frames = records.map((record) => decodeFrame(new Reader(record.subarray(LENGTH_BYTES))));
    for (const frame of joinFrames(frames)) yield frame;
  }
}

/**
 * Joins consecutive frames of which nothing is used but the last row of each key.
 * @param {Frame[]} frames
 */
export function joinFrames(frames) {
  /** @type {Frame[]} */
  const joined = [];
  for (const [i, frame] of frames.entries()) {
    const continues = i > 0 && mayBeSuperseded(frames[i - 1]) && hasOnlyPuts(frame);
    const earlier = continues ? joined.pop()?.sections : undefined;
    joined.push(earlier ? { ...frame, sections: earlier.concat(frame.sections) } : frame);
  }
  return joined;
}

/**
 * Reports whether a frame has nothing but new rows and confirmations.
 * @param {Frame} frame
 */
function hasOnlyPuts({ feed, answered, cluster, refusal, sections, reports }) {
  if (feed || answered || cluster || refusal || reports !== undefined) return false;
  return sections.every(({ kind, items }) => kind === DELIVERY || kind === LIVE && items.every(({ row }) => row));
}

/**
 * The row that the copy has when a write is confirmed must be looked at.
 * @param {Frame} frame
 */
function mayBeSuperseded(frame) {
  return hasOnlyPuts(frame) && frame.sections.every(({ kind }) => kind === LIVE);
}

/** @param {Reader} from */
function decodeFrame(from) {
  need(from.byte() === FRAME_VERSION);
  const [hasCluster, hasStrong, hasRefusal, hasReplicas, , hasLineage, hasConfirmed, acceptsPatches] = from.flags();
  const feed = from.text(), time = from.time(), answered = from.number();
  const cluster = hasCluster ? decodeCluster(from, hasLineage) : undefined;
  if (hasStrong) void [from.number(), from.number(), from.time(), from.number()];
  const refusal = hasRefusal ? { code: from.text(), message: from.text() } : undefined;
  if (hasReplicas) from.number();
  const confirmed = [];
  for (let left = hasConfirmed ? from.number() : 0; left > 0; left -= 8) confirmed.push(...from.flags().slice(0, left));
  const sections = [];
  while (from.peek() !== undefined) sections.push(decodeSection(from));
  const reports = sections.at(-1)?.kind === REPORTS ? sections.pop()?.token : undefined;
  const identity = sections.at(-1)?.kind === IDENTITY ? sections.pop()?.token : undefined;
  return { feed, time, answered, acceptsPatches, cluster, refusal, confirmed, sections, reports, identity };
}

/**
 * @param {Reader} from
 * @param {boolean} hasLineage
 * @returns {Cluster}
 */
function decodeCluster(from, hasLineage) {
  const [name] = [from.text(), from.text()];
  const reached = from.list(() => [from.text(), from.text(), from.byte()][2]);
  const ids = hasLineage ? from.list(() => from.id()) : [];
  const [, acceptedAt = 0, ...ancestors] = ids.includes(0n) ? ids.splice(ids.indexOf(0n)) : [];
  const restoredAt = hasLineage ? from.number() : 0;
  const isMajority = 2 * reached.filter(Boolean).length > reached.length;
  return { name, isMajority, origins: ids, ancestors, restoredAt, acceptedAt: Number(acceptedAt) };
}

/**
 * @param {Reader} from
 * @returns {Section}
 */
function decodeSection(from) {
  const kind = from.byte(), table = from.text();
  need(kind >= LIVE && kind <= IDENTITY);
  const announces = [BEGIN, ALTER, LOCAL, FORWARDED].includes(kind);
  const id = announces || kind === COMPARE ? from.id() : 0n;
  const announcement = announces ? JSON.parse(from.text()) : {};
  const bucket = kind === COMPARE || kind === BUCKET ? from.number() : 0;
  const key = kind === DELIVERY ? toKey(from.bytes()) : "";
  const items = [];
  while (from.peek() !== 0) items.push(decodeItem(from));
  from.byte();
  return { kind, table, id, announcement, bucket, key, items, token: from.text() };
}

/**
 * @param {Reader} from
 * @returns {Item}
 */
export function decodeItem(from) {
  const form = from.byte();
  const reference = () => ({ bytes: from.number(), sum: from.fixed() });
  if (form === PATCHED) return { reference: reference(), forms: from.bytes(), ...decodeItem(from) };
  const key = toKey(from.bytes());
  if (form === DELETED) return { key };
  if (form === REFERENCE) return { key, reference: reference() };
  need(form === STORED);

  const [persistent, , isBag, hasConflict, hasBase] = from.flags();
  const value = isBag ? from.list(() => from.bytes())[0] : from.bytes(); // a bag is strong, and so is never copied
  /** @type {Row} */
  const row = { key, value, persistent, context: from.text(), expires: from.time(), state: "single", siblings: [] };
  if (hasConflict) [row.state, row.reason, row.conflict] = [from.text(), from.text(), from.text()];
  row.siblings = from.list(() => decodeVersion(from, value));
  if (hasBase) row.base = decodeVersion(from, value);
  if (from.peek() === OVERLAPS) [, row.numOverlaps, row.overlaps] = [from.byte(), from.number(), from.list(() => from.text())];
  if (from.peek() === HASHES) decodeHashes(from, row);
  return { key, row };
}

/** @type {(from: Reader, row: Row) => void} */
function decodeHashes(from, { siblings, base }) {
  from.byte();
  need(from.number() === siblings.length);
  for (const sibling of siblings) Object.assign(sibling, { value: null, hash: from.fixed() });
  if (base) base.value = null;
}

/**
 * Returns the hash of a sibling's value, or 0 for a delete.
 * @param {Version} sibling
 */
export function hashOfSibling({ value, hash }) {
  return hash ?? (value ? xxh3(value) : 0n);
}

/**
 * @param {Reader} from
 * @param {Uint8Array} shown
 * @returns {Version}
 */
function decodeVersion(from, shown) {
  const [deleted, isShown, hasValue, hasActor] = from.flags();
  const value = isShown ? shown : hasValue ? from.bytes() : null;
  if (hasActor) from.take(ACTOR_BYTES);
  const [, time, dot] = /** @type {const} */ ([from.number(), from.time(), from.text(), from.time()]);
  return { value, deleted, time, dot };
}

/**
 * Decodes the response to a request for a large entry, which may have only a part of it.
 * @param {Uint8Array} contents
 */
export function decodeFetched(contents) {
  const from = new Reader(contents);
  const head = new Reader(from.take(Number(from.fixed(LENGTH_BYTES))));
  need(head.byte() === FRAME_VERSION);
  const [offset, bytes] = [head.number(), head.number()];
  return { offset, bytes, digest: head.take(DIGEST_BYTES), sum: head.fixed(), context: head.text(), data: from.take() };
}

/**
 * Encodes a request for several large entries.
 * @param {string} table
 * @param {bigint} id
 * @param {{key: Key, hashes: bigint[], context?: string}[]} requests
 */
export function encodeBatch(table, id, requests) {
  const out = new Writer().number(FRAME_VERSION).text(table).number(id);
  return out.list(requests, ({ key, hashes, context = "" }) => {
    out.text(keyBytes(key)).flags(hashes.length > 0).number(hashes[0] ?? 0, hashes[1] ?? 0).text(context);
  }).finish();
}

/**
 * Yields the entries of the response to such a request.
 * @param {AsyncIterator<Uint8Array, void>} contents
 */
export async function* readBatch(contents) {
  for await (const records of readRecords(contents, sizeOfFetched)) {
    for (const record of records) yield decodeFetched(record);
  }
}

/** @param {Uint8Array} bytes */
function sizeOfFetched(bytes) {
  const size = sizeOfFrame(bytes);
  return size > bytes.length ? size : size + Math.min(decodeFetched(bytes).bytes, MAX_PART_BYTES);
}

/** @param {Uint8Array} value */
export function checksum(value) {
  return new Writer().fixed(hashOfValue(value)).finish();
}

/**
 * @param {Uint8Array} source
 * @param {Uint8Array} result
 */
export function makePatch(source, result) {
  const parts = encodeSteps(XXH3, source, result);
  return parts && concat([parts.head, checksum(result), ...parts.steps]);
}

/**
 * Returns the result of a patch, or null if that is damaged, or was made from another value.
 * @param {Uint8Array} source
 * @param {Uint8Array} patch
 */
function patched(source, patch) {
  try {
    const { result, expected } = applySteps(XXH3, source, patch);
    return isEqual(checksum(result), expected) ? result : null;
  } catch {
    return null;
  }
}

/**
 * Replaces the patches of an item by values, and reports whether they fit one of the sources.
 * @param {Item} item
 * @param {(Bytes | undefined)[]} sources
 */
export function expand({ row, forms }, sources) {
  if (!row || !forms) return true;
  for (const [i, version] of [row, ...row.siblings, ...row.base ? [row.base] : []].entries()) {
    if (forms[i] === SAME_VALUE) version.value = row.value;
    if (forms[i] !== PATCHED_VALUE) continue;
    const patch = /** @type {Uint8Array} */ (version.value);
    let value;
    for (const source of i > 0 ? [row.value] : sources) value ??= source && patched(source, patch);
    if (!value) return false;
    version.value = value;
  }
  return true;
}

/**
 * @param {Key} key
 * @param {number} buckets
 */
export function bucketOf(key, buckets) {
  return Number(xxh3(keyBytes(key)) * BigInt(buckets) >> 64n);
}

/**
 * Returns what a row adds to the sum of its bucket.
 * @param {Row} row
 */
export function sumOf(row) {
  if (row.sum !== undefined) return row.sum;
  const context = decodeContext(row.context);
  const tag = context[0] === PAIR ? encodeContext(context.subarray(2, 2 + context[1])) : row.context;
  const out = new Writer().text(keyBytes(row.key)).text(tag).flags(row.persistent).fixed(xxh3(row.value));
  if (row.siblings.length > 1) out.text(row.state);
  if (row.expires) out.signed(row.expires);
  return xxh3(out.finish());
}

/**
 * Reports whether the value of a row contains the write that was answered with a context.
 * @type {(row: Row | undefined, context: string) => boolean}
 */
export function hasMerged(row, context) {
  const [own] = dotsOf(context), isMerged = row?.siblings.length === 1 || row?.state === "resolved";
  if (!row || !own || !isMerged) return false;
  return dotsOf(row.context).some(({ actor, counter }) => actor === own.actor && counter >= own.counter);
}

/**
 * Reports whether two contexts name the same version, and no other.
 * @type {(a: string, b: string) => boolean}
 */
export function namesOneVersion(a, b) {
  const all = [dotsOf(a), dotsOf(b)], [[first], [second]] = all;
  return all.every((dots) => dots.length === 1) && first.actor === second.actor && first.counter === second.counter;
}

/**
 * Returns the versions in the tag of a context. The tag of very many is a hash, which is shorter than one of them.
 * @param {string} context
 */
function dotsOf(context) {
  const HEADER_BYTES = 2, CHECK_BYTES = 8, bytes = decodeContext(context), dots = [];
  if (bytes[0] !== PAIR) return [];
  /** @type {Uint8Array} */
  let rest = bytes.subarray(2, 2 + bytes[1]).subarray(HEADER_BYTES, -CHECK_BYTES);
  while (rest.length > ACTOR_BYTES) {
    const from = new Reader(rest);
    dots.push({ actor: from.take(ACTOR_BYTES).join(), counter: from.number() });
    rest = from.take();
  }
  return dots;
}

/**
 * Returns the context that names only the sibling which an unresolved key shows. Others stay as they are.
 * @param {string} context
 */
export function narrow(context) {
  const token = startOfToken(context);
  if (byteOf(context, token) !== FULL_TOKEN) return context;
  // PARTIAL_TOKEN differs only in the lowest bit, so one digit changes.
  const bit = 8 * token + 7, at = Math.floor(bit / 6);
  const digit = DIGITS.indexOf(context[at]) | (PARTIAL_TOKEN - FULL_TOKEN) << 5 - bit % 6;
  return context.slice(0, at) + DIGITS[digit] + context.slice(at + 1);
}

/**
 * Returns when the value of a context was created, in Unix milliseconds, or 0 if the context does not say. A node
 * refuses an edit of a value that was created before an erasure of its key.
 * @param {string} context
 */
export function creationOf(context) {
  const token = startOfToken(context), hasCreation = byteOf(context, token) !== 1 && byteOf(context, token + 9) >= 0x80;
  const minLength = 22; // 16 bytes in base64
  if (context.length < minLength || !hasCreation) return 0;
  let time = 0;
  for (let i = token + 10; i < token + 16 && byteOf(context, i) >= 0; i++) time = time * 256 + byteOf(context, i);
  return time;
}

/** @param {string} context */
function startOfToken(context) {
  return byteOf(context, 0) === PAIR ? 2 + byteOf(context, 1) : 0;
}

/**
 * Decodes one byte of a context, or returns -1 beyond its end. Each typed key looks at dozens of contexts.
 * @param {string} context
 * @param {number} index
 */
function byteOf(context, index) {
  const at = Math.floor(8 * index / 6);
  if (at + 1 >= context.length) return -1;
  const bits = DIGITS.indexOf(context[at]) << 6 | DIGITS.indexOf(context[at + 1]);
  return bits >> 4 - 8 * index % 6 & 255;
}

/** @param {string} context */
function decodeContext(context) {
  return fromBase64(context.replaceAll("-", "+").replaceAll("_", "/"));
}

/** @param {Uint8Array} bytes */
function encodeContext(bytes) {
  return toBase64(bytes).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}
