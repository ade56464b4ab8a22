//! The key of a write names a library. The check accepts the write if that library makes "want" of "input".
use chrono::{NaiveDate, TimeZone, Utc};
use kvnode::Write;
use std::error::Error;
use std::time::SystemTime;

kvnode::json_merge! {
    "/notes" => "prose",
}
kvnode::check_write!(check);

fn check(write: &Write) -> Result<(), String> {
    let input: String = write.after("/input")?.unwrap_or_default();
    let got = run(&String::from_utf8_lossy(write.key), &input).map_err(|e| e.to_string())?;
    if Some(&got) != write.after::<String>("/want")?.as_ref() {
        return Err(format!("got {got}"));
    }
    Ok(())
}

fn run(library: &str, input: &str) -> Result<String, Box<dyn Error>> {
    Ok(match library {
        "regex" => regex::Regex::new(r"^[\w.]+@[\w.]+$")?.is_match(input).to_string(),
        "url" => url::Url::parse(input)?.to_string(),
        "semver" => semver::VersionReq::parse("^1.2")?.matches(&input.parse()?).to_string(),
        "chrono" => (input.parse::<NaiveDate>()? < Utc::now().date_naive()).to_string(),
        "chrono-tz" => input.parse::<chrono_tz::Tz>()?.timestamp_opt(1593561600, 0).unwrap().to_string(),
        "time" => (input.parse::<i32>()? < time::OffsetDateTime::now_utc().year()).to_string(),
        "humantime" => (humantime::parse_rfc3339(input)? < SystemTime::now()).to_string(),
        "rust_decimal" => (input.parse::<rust_decimal::Decimal>()? * rust_decimal::Decimal::new(119, 2)).to_string(),
        "bigdecimal" => input.parse::<bigdecimal::BigDecimal>()?.square().to_string(),
        "uuid" => uuid::Uuid::parse_str(input)?.get_version_num().to_string(),
        _ => return Err("no such library".into()),
    })
}

#[test]
fn cases() {
    for line in include_str!("../cases.txt").lines() {
        let case: Vec<_> = line.split(" | ").collect();
        assert_eq!(run(case[0], case[1]).unwrap(), case[2], "{line}");
    }
}
