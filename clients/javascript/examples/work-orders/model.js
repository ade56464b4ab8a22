// The edits of a work order. Each returns a new document, since those of a store are frozen.

/**
 * @typedef {object} Order
 * @property {number} [shape]
 * @property {string} title
 * @property {"open" | "done"} status
 * @property {number} priority
 * @property {number} labor The minutes that have been worked.
 * @property {{id: string, sku: string}[]} parts One element for each piece.
 * @property {Record<string, true | string>} holders
 */

/** How long a technician who was offline can still deliver her edits. */
const GRACE_MS = 30 * 24 * 60 * 60 * 1000;

/** @type {(order: Order) => Order} */
export function release(order) {
  const until = new Date(Date.now() + GRACE_MS).toISOString();
  const former = Object.entries(order.holders).map(([user, value]) => [user, value === true ? until : value]);
  return { ...order, holders: Object.fromEntries(former) };
}

/** @type {(order: Order, user: string) => Order} */
export function assign(order, user) {
  return { ...order, holders: { ...release(order).holders, [user]: true } };
}

/** @type {(order: Order, sku: string, minutes: number) => Order} */
export function fitPart(order, sku, minutes) {
  return { ...order, parts: [...order.parts, { id: crypto.randomUUID(), sku }], labor: order.labor + minutes };
}

export const shape = 2;

/** @type {(order: any) => Order} */
export function upgrade({ minutes, ...order }) {
  if (typeof order.priority === "string") order.priority = Number(order.priority);
  return { labor: minutes, ...order };
}

/** @type {(doc: any) => Order} */
export function read(doc) {
  if (doc.shape > shape) throw new Error("This page is out of date. Please reload it.");
  return doc.shape === shape ? doc : { ...upgrade(doc), shape };
}
