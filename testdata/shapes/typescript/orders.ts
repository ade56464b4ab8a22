import { jsonMerge } from "./kvnode/javascript/rules.js";

export default jsonMerge({ "/quantity": "sum", "/report": "prose", "/notes": "prose" });

export const shape = 2;

export function upgrade({ parts, notes, ...order }: any) {
  if (typeof order.priority === "string") order.priority = Number(order.priority);
  return { quantity: parts, report: notes, ...order };
}
