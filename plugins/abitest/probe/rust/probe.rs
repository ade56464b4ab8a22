//! The probe of plugins/abitest, in Rust.
use kvnode::{hash, Call, Change, ChangeKind, Changes, Conflict, Context, Edit, Record, Verdict, Version};

kvnode::plugin!(command: command, handler: probe, query: query);
kvnode::check_config!(check_config);
kvnode::list_changes!(list_changes);

fn list_changes(edit: Edit, changes: &mut Changes) -> Result<(), &'static str> {
    if edit.value.is_empty() {
        return Err("empty");
    }
    changes.push(Change { place: hash(edit.key), value: hash(edit.value), kind: ChangeKind::Changed });
    changes.push(Change { place: hash(edit.config), value: hash(edit.base), kind: ChangeKind::Removed });
    Ok(())
}

fn check_config(config: &[u8]) -> Result<(), &[u8]> {
    config.strip_prefix(b"!").map_or(Ok(()), Err)
}

fn probe<'a>(c: Conflict<'a>, cx: &mut Context<'a>) -> Result<Verdict<'a>, String> {
    let (name, arg) = cut(c.key);
    Ok(match name {
        b"keep" => Verdict::Keep,
        b"delete" => Verdict::Delete,
        b"pick" => Verdict::Pick(number(arg)?),
        b"set" => Verdict::set(arg),
        b"grow" => Verdict::set((0..number::<usize>(arg)?).map(|i| (i % 251) as u8).collect::<Vec<_>>()),
        b"echo" => Verdict::set(echo(&c)),
        b"config" => Verdict::set(cx.config),
        b"overlaps" => {
            c.versions.iter().for_each(|v| cx.overlap(v.value()));
            match arg {
                b"error" => Verdict::error(arg),
                _ => Verdict::set(arg),
            }
        }
        b"error" => Verdict::error(arg),
        b"stamp" => match cx.stamp_at(hash(arg)) {
            Some(s) => Verdict::set(format!(
                "{} {} {} {} {}",
                s.change.value, s.change.kind as u32, s.time, s.earliest, cx.edit
            )),
            None => Verdict::Keep,
        },
        b"log" => {
            kvnode::log(1, &String::from_utf8_lossy(arg));
            Verdict::Keep
        }
        b"trap" => panic!("the key is trap"),
        _ => Verdict::error("unknown command"),
    })
}

/// Returns what is before and after the first colon.
fn cut(text: &[u8]) -> (&[u8], &[u8]) {
    let colon = text.iter().position(|&b| b == b':').unwrap_or(text.len());
    (&text[..colon], text.get(colon + 1..).unwrap_or_default())
}

fn number<T: std::str::FromStr>(text: &[u8]) -> Result<T, String> {
    let text = std::str::from_utf8(text).map_err(|e| e.to_string())?;
    text.parse().map_err(|_| format!("{:?} is no number", text))
}

fn echo(c: &Conflict) -> Vec<u8> {
    let mut out = b"key ".to_vec();
    blob(&mut out, c.key);
    out.extend(format!("now {}\nseed {}\n", c.now, c.seed).bytes());
    for v in c.versions {
        version(&mut out, "version", v);
    }
    match c.base {
        Some(v) => version(&mut out, "base", v),
        None if c.is_new => out.extend(b"base new\n"),
        None => out.extend(b"base none\n"),
    }
    out
}

fn version(out: &mut Vec<u8>, name: &str, v: &Version) {
    out.extend(format!("{} {} {} {} ", name, v.time(), v.origin(), v.deleted() as u8).bytes());
    blob(out, v.value());
    if v.expires() != 0 {
        out.extend(format!("expires {}\n", v.expires()).bytes());
    }
}

fn blob(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend(format!("{}:", bytes.len()).bytes());
    out.extend(bytes);
    out.push(b'\n');
}

fn command(c: Call) -> Result<Vec<u8>, Vec<u8>> {
    function(c, "command ")
}

fn query(c: Call) -> Result<Vec<u8>, Vec<u8>> {
    function(c, "query ")
}

fn function(c: Call, kind: &str) -> Result<Vec<u8>, Vec<u8>> {
    let (name, rest) = cut(c.arg);
    match name {
        b"reply" => Ok(rest.into()),
        b"refuse" => Err(rest.into()),
        b"echo" => Ok(dump_call(c, kind)),
        b"write" => {
            c.records.iter().try_for_each(change)?;
            Ok(dump_call(c, kind))
        }
        b"log" => {
            kvnode::log(1, &String::from_utf8_lossy(rest));
            Ok(Vec::new())
        }
        b"trap" => panic!("the argument is trap"),
        _ => Err("unknown command".into()),
    }
}

/// Does to a record what its key says.
fn change(r: &Record) -> Result<(), String> {
    match cut(r.key()) {
        (b"set", value) => r.set(value),
        (b"append", suffix) => r.set([r.value().unwrap_or_default(), suffix].concat()),
        (b"expire", rest) => {
            let (ttl, value) = cut(rest);
            r.set_with_ttl(value, number(ttl)?);
        }
        (b"delete", _) => r.delete(),
        _ => {}
    }
    Ok(())
}

fn dump_call(c: Call, kind: &str) -> Vec<u8> {
    let mut out = Vec::from(kind);
    blob(&mut out, c.arg);
    out.extend(format!("now {}\nseed {}\n", c.now, c.seed).bytes());
    for r in c.records {
        out.extend(b"key ");
        blob(&mut out, r.key());
        out.extend(format!("value {} {} ", r.value().is_none() as u8, r.ttl_ms()).bytes());
        blob(&mut out, r.value().unwrap_or_default());
    }
    out
}
