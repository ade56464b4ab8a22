//! The shop's rules and its check of writes.
use kvnode::{Place, Write};
use serde::Deserialize;

#[derive(Deserialize)]
struct Line {
    qty: f64,
    price: f64,
}

/// The members from which the total is derived.
#[derive(Deserialize)]
struct TotalInputs {
    #[serde(default)]
    lines: Vec<Line>,
}

kvnode::json_merge! {
    "/notes" => "prose",
    "/lines/*/qty" => "sum",
    "/status" => status,
    "/total" => kvnode::derived(total),
}
kvnode::check_write!(check);

fn status(place: &Place<String>) -> Result<String, String> {
    let rank = |status: &String| ["open", "cancelled", "shipped"].iter().position(|name| name == status);
    Ok(std::cmp::max_by_key(place.older()?, place.newer()?, rank))
}

fn total(inputs: TotalInputs) -> Result<f64, String> {
    Ok(sum(&inputs.lines))
}

fn sum(lines: &[Line]) -> f64 {
    let exact: f64 = lines.iter().map(|line| line.qty * line.price).sum();
    (100.0 * exact).round() / 100.0
}

fn check(write: &Write) -> Result<(), String> {
    if !write.user.is_end_user || write.user.role == "owner" {
        return Ok(());
    }
    let stays_unpaid = write.before("/paid")? != Some(true) && write.after("/paid")? == Some(false);
    if write.changed("/paid") && !stays_unpaid {
        return Err("only staff can change the payment".into());
    }
    let changes_shipment = write.changed("/lines") || write.changed("/status");
    if changes_shipment && write.before("/status")? == Some("shipped".to_string()) {
        return Err("the order has been shipped".into());
    }
    if write.changed("/lines") || write.changed("/total") {
        let lines: Vec<Line> = write.after("/lines")?.unwrap_or_default();
        if write.after("/total")? != Some(sum(&lines)) {
            return Err("the total must be the sum of the lines".into());
        }
    }
    if write.expires != 0 {
        return Err("only staff can choose when an order expires".into());
    }
    Ok(())
}
