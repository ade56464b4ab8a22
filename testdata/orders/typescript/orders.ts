// A three-way handler for orders, whose prices are decimal strings.
import type { Conflict, Verdict, Version } from "./kvnode/javascript/kvnode.js";
import { type Order, merge } from "./merge.ts";

export const threeWay = true;

export default function handle(c: Conflict): Verdict {
  if (c.versions.length !== 2 || !(c.base || c.isNew)) return c.fail("a merge needs two versions and their base");
  const [older, newer, base] = [...c.versions, c.base].map(orderOf);
  return c.setJSON(merge(older, newer, base));
}

function orderOf(version: Version | null): Order {
  if (!version || version.deleted) return { status: "", note: "", lines: [], total: "0.00" };
  const order = version.json<Order>();
  if (!Array.isArray(order?.lines)) throw new Error("not an order: it has no lines");
  return order;
}
