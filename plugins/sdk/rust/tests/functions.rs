//! What functions see and change, on the machine that builds them.
use kvnode::{Action, Call, Record};

kvnode::plugin!(command: command, query: query);

fn command(c: Call<'_>) -> Result<&[u8], &str> {
    let old = c.records[0].value().ok_or("absent")?;
    c.records[0].set(c.arg);
    Ok(old)
}

fn query(c: Call) -> Result<String, String> {
    Ok((c.now + c.records[0].ttl_ms()).to_string())
}

#[test]
fn a_function_is_called_directly() {
    let records = [Record::new("k", Some("old")).expiring(500)];
    assert_eq!(command(Call::new("new", &records)), Ok(&b"old"[..]));
    assert_eq!(records[0].value(), Some(&b"new"[..]));
    assert_eq!(query(Call::new("", &records).at(1000)), Ok("1500".into()));
    assert_eq!(command(Call::new("new", &[Record::new("k", None)])), Err("absent"));
}

#[test]
fn a_record_shows_its_last_change() {
    let r = Record::new("k", None);
    let seen = || (r.value(), r.ttl_ms(), r.action());
    assert_eq!(seen(), (None, 0, Action::Keep));
    r.set_with_ttl(String::from("a"), 7);
    assert_eq!(seen(), (Some(&b"a"[..]), 7, Action::SetWithTtl));
    r.delete();
    assert_eq!(seen(), (None, 0, Action::Delete));
    r.set("");
    assert_eq!(seen(), (Some(&b""[..]), 0, Action::Set));
}
