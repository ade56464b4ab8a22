//! Upgrades of documents.
#![cfg(feature = "json")]
use kvnode::{Context, Document, RawPlace, Verdict};

kvnode::json_merge! {
    shape 2 => upgrade,
    "/quantity" => "sum",
}

fn upgrade(order: &mut Document) -> Result<(), String> {
    order.rename("client", "customer");
    order.remove("obsolete");
    if let Ok(Some(priority)) = order.get::<String>("priority") {
        order.set("priority", priority.parse::<f64>().map_err(|e| e.to_string())?)?;
    }
    order.each("lines", |line| {
        line.rename("parts", "quantity");
        Ok(())
    })
}

fn upgraded(document: &str) -> Result<String, String> {
    let mut document = Document::parse(document)?;
    upgrade(&mut document).map(|()| document.to_string())
}

#[test]
fn an_upgrade_keeps_order_and_digits() {
    let order =
        r#"{"z":19.90,"client":[0.12345678901234567890],"customer":1,"obsolete":1,"lines":[7,{"parts":1.0,"a":1}]}"#;
    let want = r#"{"z":19.90,"customer":[0.12345678901234567890],"lines":[7,{"quantity":1.0,"a":1}]}"#;
    assert_eq!(upgraded(order).unwrap(), want);
    assert_eq!(upgraded(want).unwrap(), want);
    assert_eq!(upgraded(r#"{"priority":"2.5","lines":{}}"#).unwrap(), r#"{"priority":2.5,"lines":{}}"#);
    assert!(upgraded(r#"{"priority":"NaN"}"#).unwrap_err().contains("JSON cannot store"));
    assert!(upgraded("[]").unwrap_err().contains("not an object"));
}

#[test]
fn only_the_rule_upgrade_calls_it() {
    let mut cx = Context::new(b"");
    cx.place = Some(RawPlace { rule: b"upgrade", pointer: b"", merged: br#"{"client":1}"# });
    assert_eq!(kvnode::serve_upgrade(&cx, upgrade), Some(Verdict::Set(br#"{"customer":1}"#)));
    cx.place = Some(RawPlace { rule: b"", pointer: b"", merged: b"{}" });
    assert_eq!(kvnode::serve_upgrade(&cx, upgrade), None);
}
