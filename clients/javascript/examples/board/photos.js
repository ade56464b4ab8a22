// Photos are too large to copy to every browser, so they are attachments in a content table.

import { PlainError } from "./messages.js";

/** @import { Attachments } from "kvnode/offline" */

const MAX_PIXELS = 1280, TYPE = "image/jpeg";

/**
 * Saves a smaller copy of a picture.
 * @param {Attachments} photos
 * @param {string} key A key that is never written again.
 * @param {Blob} file
 */
export async function savePhoto(photos, key, file) {
  const image = await createImageBitmap(file).catch((cause) => {
    throw new PlainError("This file is not a picture that the browser can read.", { cause });
  });
  const scale = Math.min(1, MAX_PIXELS / Math.max(image.width, image.height));
  const canvas = new OffscreenCanvas(Math.ceil(image.width * scale), Math.ceil(image.height * scale));
  canvas.getContext("2d")?.drawImage(image, 0, 0, canvas.width, canvas.height);
  await photos.put(key, await canvas.convertToBlob({ type: TYPE }));
}

/**
 * @param {Attachments} photos
 * @param {string} key
 */
export function loadPhoto(photos, key) {
  return photos.get(key, { type: TYPE });
}
