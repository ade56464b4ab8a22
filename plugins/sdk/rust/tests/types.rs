//! What handlers see and answer, on the machine that builds them.
use kvnode::{Answer, Conflict, Verdict, Version};

fn newest(c: Conflict) -> Verdict {
    Verdict::Pick(c.versions.len() - 1)
}

kvnode::handler!(newest);

#[test]
fn a_conflict_shows_what_it_was_made_of() {
    let (versions, base) = ([Version::new("a", 1, 7), Version::delete(2, 8)], Version::new("o", 0, 0));
    let c = Conflict::new("k", &versions).with_base(&base);
    assert_eq!((c.key, c.now, c.versions.len()), (&b"k"[..], 2, 2));
    let seen: Vec<_> = c.versions.iter().map(|v| (v.value(), v.time(), v.origin(), v.deleted())).collect();
    assert_eq!(seen, [(&b"a"[..], 1, 7, false), (&b""[..], 2, 8, true)]);
    assert_eq!(c.base.map(Version::value), Some(&b"o"[..]));
    assert!(Conflict::new("k", &versions).base.is_none());
    assert_eq!((c.size(), Conflict::new("k", &versions).size()), (2, 1));
}

#[test]
fn a_new_key_is_told_from_a_base_that_is_not_known() {
    let (versions, base) = ([Version::new("a", 1, 7), Version::new("b", 2, 8)], Version::new("o", 0, 0));
    let c = Conflict::new("k", &versions);
    let seen = |c: Conflict| (c.base.is_some(), c.is_new);
    assert_eq!(
        [seen(c), seen(c.with_base(&base).as_new()), seen(c.as_new().with_base(&base))],
        [(false, false), (false, true), (true, false)]
    );
}

#[test]
fn verdicts_are_made_of_borrowed_and_owned_bytes() {
    assert_eq!(Verdict::set("x"), Verdict::Set(b"x"));
    assert_eq!(Verdict::set(&b"x"[..]), Verdict::set(vec![b'x']));
    assert_eq!(Verdict::error("no"), Verdict::error(String::from("no")));
}

#[test]
fn an_error_becomes_a_verdict() {
    let (good, bad): (Result<_, &str>, _) = (Ok(Verdict::Keep), Err::<Verdict, _>("no"));
    assert_eq!(good.into_verdict(), Verdict::Keep);
    assert_eq!(bad.into_verdict(), Verdict::error("no"));
    assert_eq!(newest(Conflict::new("k", &[Version::new("", 1, 1), Version::new("", 2, 1)])), Verdict::Pick(1));
}

#[test]
fn an_error_may_outlive_the_conflict() {
    fn refuse(_: Conflict) -> Result<Verdict, &'static str> {
        Err("no")
    }
    kvnode::handler!(refuse);
    assert_eq!(refuse(Conflict::new("k", &[])).into_verdict(), Verdict::error("no"));
}

#[test]
fn a_version_can_be_binary() {
    assert_eq!(Version::from_bytes(&[0xff, 0], 1, 7).value(), [0xff, 0]);
}

#[test]
fn a_version_tells_when_it_expires() {
    let v = Version::new("a", 1, 7);
    assert_eq!((v.expires(), v.expiring(&1790000000123).expires()), (0, 1790000000123));
}
