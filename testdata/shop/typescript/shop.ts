import { derived, jsonMerge, type Write } from "./kvnode/javascript/rules.js";

type Line = { qty: number; price: number };
type Order = { status: string; paid: boolean; notes: string; lines?: Line[]; total: number };

const rank = (status: string) => ["open", "cancelled", "shipped"].indexOf(status);
const sum = (lines: Line[] = []) => Math.round(100 * lines.reduce((n, line) => n + line.qty * line.price, 0)) / 100;

export default jsonMerge<Order>({
  "/notes": "prose",
  "/lines/*/qty": "sum",
  "/status": ({ older, newer }) => (rank(older) > rank(newer) ? older : newer),
  "/total": derived(["lines"], ({ lines }) => sum(lines)),
});

export function checkWrite(write: Write<Order>) {
  if (!write.user.isEndUser || write.user.role === "owner") return;
  const staysUnpaid = !write.before?.paid && write.after?.paid === false;
  if (write.changed("/paid") && !staysUnpaid) return "only staff can change the payment";
  const changes = (place: "/status" | "/total") => write.changed(place) || write.changed("/lines");
  if (changes("/status") && write.before?.status === "shipped") return "the order has been shipped";
  if (changes("/total") && write.after?.total !== sum(write.after?.lines)) return "the total must be the sum of the lines";
  if (write.expires) return "only staff can choose when an order expires";
}
