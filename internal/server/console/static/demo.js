// The guided steps of `kvnode demo --console`. The demo serves its nodes side by side, under /ada,
// /bob and /cyd, and has the route /split. Everything else here uses the public API.

import { editedBytes } from "./clients/javascript/src/digits.js";
import { toBytes, toText } from "./clients/javascript/src/encoding.js";
import { address, connect, get, send } from "./lib/api.js";
import { button } from "./ui/controls.js";
import { fill, h } from "./ui/dom.js";
import { poll, refresh } from "./ui/live.js";
import { region, url } from "./ui/router.js";
import { badge, navLink } from "./ui/widgets.js";

const NODES = ["ada", "bob", "cyd"];
const CART = "cart:42";
const STEP_ITEM = "kvnode demo step";

const STEPS = [
  { label: "Cut the network", run: cut, hint: "Three real nodes are running. First, cut ada off from the others." },
  { label: "Write on both sides", run: writeCarts, hint: "Eventual tables stay writable. Change a cart on each side." },
  { label: "Heal the network", run: heal, hint: "Now ada and bob have different carts. Look at both, and then heal." },
  { label: "Make a handler trap", run: trap, hint: "The carts are merged. Repeat steps 1 to 3, or crash a handler." },
  { label: "Roll it back", run: rollBack, hint: "One node restarts, and nothing is lost. Restore the old handler." },
];
const LAST_HINT = "The working handler resolves the conflict again. That is the tour: now try your own keys.";

/** @param {AbortSignal} signal */
export function demoBar(signal) {
  const [steps, hint, network] = [h("div.row.steps"), h("p.grow", { "aria-live": "polite" }), h("span")];
  const show = (/** @type {number} */ next) => {
    sessionStorage.setItem(STEP_ITEM, String(next));
    fill(hint, STEPS[next]?.hint ?? LAST_HINT);
    fill(steps, STEPS.map(({ label, run }, i) => button(label, async () => {
      location.hash = await run(signal);
      show(i + 1);
      refresh();
    }, i === next ? "primary" : "plain")));
  };
  show(Number(sessionStorage.getItem(STEP_ITEM)));
  poll(signal, async () => {
    const isCut = await split("GET").catch(() => false); // the header reports a demo that has stopped
    fill(network, isCut && badge("bad", "ada is cut off"));
    return 2000;
  });
  const nodes = region(signal, (route) => route, () =>
    NODES.map((name) => navLink(`/${name}/ui/${location.hash}`, address.endsWith(name), name)));
  return h("aside.demo", { "aria-label": "Demo" },
    h("div.row", steps, h("span.grow"), network, h("span.muted", "View from"), h("div.segmented", nodes)), hint);
}

/**
 * @param {string} method
 * @returns {Promise<boolean>} Whether the network is cut.
 */
async function split(method) {
  return (await (await fetch("/split", { method })).json()).cut;
}

async function cut() {
  await split("PUT");
  return url(["cluster"]);
}

async function writeCarts() {
  await writeConcurrently("carts", CART, [
    editCart((cart) => {
      cart.items.apples = (cart.items.apples ?? 0) + 2;
      delete cart.coupon;
    }),
    editCart((cart) => {
      cart.items.pears = (cart.items.pears ?? 0) + 2;
      cart.shipping = "express";
    }),
  ]);
  return url(["tables", "carts"], { prefix: "cart:", key: CART });
}

/** @param {(cart: {items: Record<string, number>, coupon?: string, shipping?: string}) => void} change */
function editCart(change) {
  return (/** @type {string} */ text) => {
    const cart = JSON.parse(text || "{}");
    cart.items ??= {};
    change(cart);
    return toText(editedBytes(cart, toBytes(text)));
  };
}

async function heal() {
  await split("DELETE");
  return url(["conflicts"], { table: "carts", show: "open" });
}

/** @param {AbortSignal} signal */
async function trap(signal) {
  await split("DELETE");
  // The writes come first. Otherwise the previous round's conflict would trap too, and restart a node meanwhile.
  await writeConcurrently("tags", "poison", [() => "bitter\ngreen", () => "green\nrare"]);
  const { active } = await get(signal, ["tables", "tags"]);
  if (active?.plugin !== "faulty") await send("PUT", ["tables", "tags", "handler"], { json: { plugin: "faulty" } });
  return poisonURL(signal);
}

/** @param {AbortSignal} signal */
async function rollBack(signal) {
  const { active } = await get(signal, ["tables", "tags"]);
  if (active?.plugin === "faulty") await send("POST", ["tables", "tags", "handler", "rollback"]);
  return poisonURL(signal);
}

/**
 * Waits briefly for the conflict, since this node may be the one that restarts.
 * @param {AbortSignal} signal
 */
async function poisonURL(signal) {
  let [id, attempts] = ["", 0];
  await poll(signal, async () => {
    const found = await get(signal, ["conflicts"], { table: "tags", key: "poison", open: true }).catch(() => undefined);
    id = found?.conflicts[0]?.id;
    return id || ++attempts === 25 ? undefined : 200;
  });
  return url(["conflicts"], { table: "tags", id });
}

/**
 * Reads a key at ada and at bob before either writes it, so the writes conflict even without a split.
 * @param {string} name
 * @param {string} key
 * @param {((text: string) => string)[]} edits
 */
async function writeConcurrently(name, key, edits) {
  const tables = edits.map((_, i) => connect(`${location.origin}/${NODES[i]}`).table(name));
  const entries = await Promise.all(tables.map((table) => table.get(key)));
  for (const [i, entry] of entries.entries()) {
    await tables[i].put(key, edits[i](entry.text() ?? ""), { context: entry.context, ack: "local" });
  }
}
