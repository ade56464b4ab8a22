import { Decimal } from "decimal.js";

export interface Order {
  status: string;
  note: string;
  lines: Line[];
  total: string;
}

interface Line {
  sku: string;
  name: string;
  quantity: number;
  price: string;
}

// Without a largest exponent, the total of a price such as 1e999999999 would have as many digits.
Decimal.set({ maxE: 20 });

export function merge(older: Order, newer: Order, base: Order): Order {
  const lines = mergeLines(older.lines, newer.lines, base.lines);
  const total = lines.reduce((sum, line) => sum.plus(Decimal.mul(line.price, line.quantity)), new Decimal(0));
  // A concurrent edit does not cancel an order that has been shipped.
  const hasShipped = older.status === "shipped" && base.status !== "shipped";
  return {
    status: hasShipped ? older.status : changed(older.status, newer.status, base.status),
    note: changed(older.note, newer.note, base.note),
    lines,
    total: total.toFixed(2),
  };
}

/** Counts both sides' changes of a quantity, and drops the lines of which nothing is left. */
function mergeLines(...sides: Line[][]): Line[] {
  const [older, newer, base] = sides.map((lines) => new Map(lines.map((line) => [line.sku, line])));
  const merged: Line[] = [];
  for (const sku of [...new Set([...older.keys(), ...newer.keys()])].sort()) {
    const was = base.get(sku) ?? { sku, name: "", quantity: 0, price: "" };
    const [x, y] = [older, newer].map((side) => side.get(sku) ?? { ...was, quantity: 0 });
    const quantity = x.quantity + y.quantity - was.quantity;
    if (quantity <= 0) continue;
    merged.push({ sku, name: changed(x.name, y.name, was.name), quantity, price: changed(x.price, y.price, was.price) });
  }
  return merged;
}

/** Returns the side that has changed a field, or the newer if both have. */
function changed<T>(older: T, newer: T, base: T): T {
  return newer === base ? older : newer;
}
