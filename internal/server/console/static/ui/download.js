// Buttons that fetch a value or one of its siblings, to save it as a file or to show it.
//
// A plain link would lack the login, so the page fetches the value itself. The browser keeps it as a Blob
// until it is saved.

import { client } from "../lib/api.js";
import { field, keyOf, printable } from "../lib/bytes.js";
import { size } from "../lib/format.js";
import { claimsImage } from "../lib/images.js";
import { button, download } from "./controls.js";
import { imageViewer } from "./image.js";

const MAX_BYTES = 1 << 30;
const MAX_IMAGE_BYTES = 64 << 20;

/**
 * @param {string} table
 * @param {Entry} entry
 */
export function valueDownload(table, entry) {
  return button("Download", async () => download(fileName(entry), await load(table, entry, entry)), "quiet");
}

/**
 * Returns a button that fetches a value that the node has left out, if its content type says that it is an image.
 * Its bytes still decide whether it is shown.
 * @param {string} table
 * @param {Entry} entry
 * @param {(viewer: HTMLElement) => void} show
 */
export function imageDownload(table, entry, show) {
  const { type, size: bytes = 0 } = entry.content ?? {};
  return claimsImage(type) && bytes <= MAX_IMAGE_BYTES && button("Show image", async () => {
    const loaded = await load(table, entry, entry);
    show(imageViewer(loaded instanceof Blob ? new Uint8Array(await loaded.arrayBuffer()) : loaded));
  });
}

/**
 * Returns the button for a sibling of an open conflict, unless that is a delete.
 * @param {Keyed & {table: string, versions: Version[]}} conflict
 * @param {number} index
 */
export function siblingDownload(conflict, index) {
  const version = conflict.versions[index];
  const name = fileName(conflict).replace(/(\.[^.]*)?$/, `.sibling-${index + 1}$1`);
  const save = async () => download(name, await load(conflict.table, conflict, version, version.dot));
  return !version.deleted && button(`Download sibling ${index + 1}`, save, "quiet");
}

/** @param {Keyed} keyed */
function fileName(keyed) {
  return printable(keyOf(keyed)).split("/").at(-1) || "value";
}

/**
 * Returns a value, and fetches it if the node has left it out.
 * @param {string} table
 * @param {Keyed} keyed
 * @param {Valued} valued
 * @param {string} [sibling] The dot of the version; by default, what readers see.
 */
async function load(table, keyed, valued, sibling) {
  const value = field(valued, "value");
  if (value !== undefined) return value;
  checkSize(valued.content?.size ?? 0, sibling);
  const parts = [];
  let bytes = 0;
  for await (const chunk of client.table(table).getStream(keyOf(keyed), { sibling })) {
    bytes += chunk.length;
    checkSize(bytes, sibling); // the key may have a larger value by now
    parts.push(new Blob([chunk.slice()]));
  }
  return new Blob(parts);
}

/**
 * @param {number} bytes
 * @param {string} [sibling]
 */
function checkSize(bytes, sibling) {
  const command = sibling ? `kvnode get --sibling ${sibling}` : "kvnode get";
  if (bytes > MAX_BYTES) throw new Error(`the console downloads at most ${size(MAX_BYTES)}: use '${command}'`);
}
