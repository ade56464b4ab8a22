// Draws a picture for the tests, so that the repository needs no image files.

import { Buffer } from "node:buffer";
import { crc32, deflateSync } from "node:zlib";

/** Returns a PNG file with a gradient. */
export function png(width, height) {
  const header = Buffer.from([0, 0, 0, 0, 0, 0, 0, 0, 8, 2, 0, 0, 0]); // eight bits each of red, green and blue
  header.writeUInt32BE(width, 0);
  header.writeUInt32BE(height, 4);
  const line = (y) => [0, ...Array.from({ length: width }, (_, x) => [255 * x / width, 200 * y / height, 220]).flat()];
  const pixels = Buffer.from(Array.from({ length: height }, (_, y) => line(y)).flat());
  const chunks = [chunk("IHDR", header), chunk("IDAT", deflateSync(pixels)), chunk("IEND", Buffer.alloc(0))];
  return Buffer.concat([Buffer.from("\x89PNG\r\n\x1a\n", "latin1"), ...chunks]);
}

function chunk(type, data) {
  const bytes = Buffer.concat([Buffer.alloc(4), Buffer.from(type), data, Buffer.alloc(4)]);
  bytes.writeUInt32BE(data.length, 0);
  bytes.writeUInt32BE(crc32(bytes.subarray(4, -4)), bytes.length - 4);
  return bytes;
}
