//! Handler configuration and overlaps, on the machine that builds them.
use kvnode::{Conflict, Context, Verdict, Version};

kvnode::handler!(merge);
kvnode::check_config!(check);

fn check(config: &[u8]) -> Result<(), String> {
    std::str::from_utf8(config).map(drop).map_err(|e| e.to_string())
}

/// Reports every version as an overlap. The configuration is the value.
fn merge<'a>(c: Conflict<'a>, cx: &mut Context<'a>) -> Verdict<'a> {
    for v in c.versions {
        cx.overlap(v.value());
    }
    Verdict::Set(cx.config)
}

#[test]
fn a_handler_reads_the_configuration_and_reports_overlaps() {
    let (versions, mut cx) = ([Version::new("/a", 1, 1), Version::new("", 2, 2)], Context::new("rules"));
    assert_eq!(merge(Conflict::new("k", &versions), &mut cx), Verdict::set("rules"));
    assert_eq!((cx.num_overlaps(), cx.overlaps()), (2, &b"/a\n\n"[..]));
}

#[test]
fn only_whole_lines_are_listed() {
    let mut cx = Context::new("");
    for place in ["two\nlines", &"x".repeat(4096), &"y".repeat(4095), ""] {
        cx.overlap(place);
    }
    assert_eq!((cx.num_overlaps(), cx.overlaps()), (4, ("y".repeat(4095) + "\n").as_bytes()));
}
