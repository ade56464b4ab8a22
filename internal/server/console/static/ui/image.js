// Shows a value as an image.
//
// The image is a blob whose media type follows from its bytes, and is always that of a raster format. So it
// cannot run a script, even if the user opens it in a tab of its own.

import { toBytes } from "../lib/bytes.js";
import { count } from "../lib/format.js";
import { imageFormat } from "../lib/images.js";
import { fill, h } from "./dom.js";
import { notice } from "./widgets.js";

/** A small file can describe a huge image, and a browser needs four bytes for each pixel that it draws. */
const MAX_PIXELS = 100_000_000;

/** @param {Data} value */
export function imageViewer(value) {
  const format = imageFormat(value);
  if (!format) return notice("warn", "This value is not a PNG, JPEG, GIF, WebP or AVIF image.");
  const element = h("div.contents", h("div.loading"));
  const src = URL.createObjectURL(new Blob([toBytes(value).slice()], { type: `image/${format.toLowerCase()}` }));
  const image = h("img", { src, alt: `${format} image` });
  const show = (/** @type {Child} */ content) => {
    URL.revokeObjectURL(src);
    fill(element, content);
  };
  image.onerror = () => show(notice("warn", `This value starts like a ${format} image, but cannot be decoded.`));
  image.onload = () => {
    const { naturalWidth: width, naturalHeight: height } = image;
    const caption = `${format} · ${count(width)} × ${count(height)} pixels`;
    show(width * height > MAX_PIXELS ? notice("warn", `This image is too large to show: ${caption}.`)
      : h("figure.image", h("div", image), h("figcaption.muted", caption)));
  };
  return element;
}
