//! The plugin of docs/guides/schemas.md, in Rust.

kvnode::json_merge! {
    shape 2 => upgrade,
    "/quantity" => "sum",
    "/report" => "prose",
    "/notes" => "prose",
}

fn upgrade(order: &mut kvnode::Document) -> Result<(), String> {
    order.rename("parts", "quantity");
    order.rename("notes", "report");
    if let Ok(Some(priority)) = order.get::<String>("priority") {
        order.set("priority", priority.parse::<i64>().map_err(|e| e.to_string())?)?;
    }
    Ok(())
}
