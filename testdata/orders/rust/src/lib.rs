//! A three-way handler for orders, whose prices are in cents.
use kvnode::{Conflict, Verdict, Version};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

kvnode::handler!(handle);
kvnode::three_way!();

#[derive(Default, Deserialize, Serialize)]
struct Order {
    status: String,
    note: String,
    lines: Vec<Line>,
    total: i64,
}

#[derive(Default, Deserialize, Serialize)]
struct Line {
    sku: String,
    name: String,
    quantity: i64,
    price: i64,
}

fn handle(c: Conflict) -> Result<Verdict, String> {
    if c.versions.len() != 2 || (c.base.is_none() && !c.is_new) {
        return Err("a merge needs two versions and their base".into());
    }
    let (older, newer) = (order_of(c.versions.first())?, order_of(c.versions.last())?);
    let merged = merge(&older, &newer, &order_of(c.base)?);
    serde_json::to_vec(&merged).map(Verdict::set).map_err(|e| e.to_string())
}

fn order_of(version: Option<&Version>) -> Result<Order, String> {
    match version {
        Some(v) if !v.deleted() => serde_json::from_slice(v.value()).map_err(|e| format!("not an order: {e}")),
        _ => Ok(Order::default()),
    }
}

fn merge(older: &Order, newer: &Order, base: &Order) -> Order {
    let lines = merge_lines([older, newer, base]);
    // A concurrent edit does not cancel an order that has been shipped.
    let has_shipped = older.status == "shipped" && base.status != "shipped";
    Order {
        status: if has_shipped { older.status.clone() } else { changed(&older.status, &newer.status, &base.status) },
        note: changed(&older.note, &newer.note, &base.note),
        total: lines.iter().map(|line| line.price * line.quantity).sum(),
        lines,
    }
}

/// Counts both sides' changes of a quantity, and drops the lines of which nothing is left.
fn merge_lines(orders: [&Order; 3]) -> Vec<Line> {
    let mut by_sku = BTreeMap::<&str, [Option<&Line>; 3]>::new();
    for (side, order) in orders.iter().enumerate() {
        for line in &order.lines {
            by_sku.entry(&line.sku).or_default()[side] = Some(line);
        }
    }
    let absent = Line::default();
    let merged = by_sku.into_iter().map(|(sku, [x, y, was])| {
        let was = was.unwrap_or(&absent);
        let quantity = x.unwrap_or(&absent).quantity + y.unwrap_or(&absent).quantity - was.quantity;
        let (x, y) = (x.unwrap_or(was), y.unwrap_or(was));
        let (name, price) = (changed(&x.name, &y.name, &was.name), changed(&x.price, &y.price, &was.price));
        Line { sku: sku.into(), name, quantity, price }
    });
    merged.filter(|line| line.quantity > 0).collect()
}

/// Returns the side that has changed a field, or the newer if both have.
fn changed<T: Clone + PartialEq>(older: &T, newer: &T, base: &T) -> T {
    T::clone(if newer == base { older } else { newer })
}
