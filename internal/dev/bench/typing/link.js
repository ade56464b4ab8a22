// A TCP proxy that delays and counts the bytes in both directions.

import { once } from "node:events";
import { connect, createServer } from "node:net";

export const ROUND_TRIP_MS = 150;

/**
 * Returns a slow link to a port on this machine.
 * @param {number} port
 */
export async function openLink(port) {
  const link = { address: "", bytes: 0, close: () => void server.close() };
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: "127.0.0.1", port, noDelay: true });
    for (const [from, to] of [[near, far], [far, near]]) {
      from.on("data", (chunk) => {
        link.bytes += chunk.length;
        setTimeout(() => to.write(chunk), ROUND_TRIP_MS / 2);
      });
      from.on("close", () => setTimeout(() => to.end(), ROUND_TRIP_MS / 2));
      from.on("error", () => {}); // "close" follows
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  link.address = `127.0.0.1:${server.address().port}`;
  return link;
}
