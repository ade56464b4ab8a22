// The plugin of the table of orders.

import { jsonMerge } from "./kvnode/javascript/rules.js";

export default jsonMerge({ "/minutes": "sum", "/labor": "sum" });

/** @type {import("./kvnode/javascript/rules.js").WriteCheck<import("./model.js").Order>} */
export function checkWrite({ user, before, changed }) {
  const isTechnician = user.role === "holder" || user.role === "former";
  if (!isTechnician) return;
  if (changed("/title") || changed("/priority")) return "only the office can change the title or the priority";
  if (changed("/status") && before?.status === "done") return "only the office can reopen an order";
}

export { shape, upgrade } from "./model.js";
