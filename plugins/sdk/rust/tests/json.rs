//! Typed rules and checks.
#![cfg(feature = "json")]
use std::collections::BTreeSet;

use kvnode::{Conflict, Context, Place, RawPlace, Rules, User, Verdict, Version, Write};
use serde::{de::DeserializeOwned, Deserialize, Serialize};

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Line {
    #[serde(skip_serializing_if = "String::is_empty")]
    id: String,
    qty: u32,
    price: Option<f64>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    tags: BTreeSet<u32>,
}

fn edited<T: Serialize + DeserializeOwned>(merged: &str, edit: fn(&mut T)) -> String {
    let result = Place::new("not JSON", "not JSON").with_merged(merged).run(|place| {
        let mut value = place.merged()?;
        edit(&mut value);
        Ok(value)
    });
    result.unwrap_or_else(|reason| reason)
}

#[test]
fn a_rule_keeps_what_it_has_not_changed() {
    let (a, b) = (r#"{"id":"a","price":19.90,"x":1e999}"#, r#"{"id":"b","price":9007199254740993,"x":2}"#);
    let (both, lines) = (format!("[{a},{b}]"), edited::<Vec<Line>>);
    assert_eq!(lines(&both, |l| l.reverse()), format!("[{b},{a}]"));
    let moved = lines(&both, |l| *l = vec![Line { qty: 3, ..l.remove(1) }]);
    assert_eq!(moved, r#"[{"id":"b","price":9007199254740993,"x":2,"qty":3}]"#);
    assert_eq!(lines(&both, |l| l[0].id = "c".into()), format!(r#"[{{"id":"c","qty":0,"price":19.9}},{b}]"#));
    assert_eq!(lines(r#"[{"tags":[2,1],"x":1}]"#, |l| l[0].price = Some(2.0)), r#"[{"tags":[2,1],"x":1,"price":2}]"#);
    assert_eq!(edited::<Line>(r#"{"id":"a", "qty":1,"qty":5}"#, |l| l.id.clear()), r#"{"qty":5}"#);
}

#[test]
fn a_type_that_reorders_elements_gets_no_wrong_ones() {
    assert_eq!(edited::<BTreeSet<u32>>("[3,1,2]", |set| set.retain(|&n| n != 3)), "[1,2]");
    assert!(edited::<BTreeSet<[u32; 1]>>("[[3],[1]]", |set| set.retain(|&n| n != [3])).contains("use a Vec"));
}

#[test]
fn a_new_value_gets_the_merged_unknown_members() {
    let place = Place::<Line>::new(r#"{"price":1.50}"#, r#"{"qty":2}"#).with_merged(r#"{"price":3,"x":1}"#);
    let got = place.run(|p| Ok(Line { qty: p.newer()?.qty, ..p.older()? }));
    assert_eq!(got.unwrap(), r#"{"price":1.50,"x":1,"qty":2}"#);
}

#[test]
fn mistakes_are_errors() {
    assert!(edited::<Vec<Line>>("[{}]", |l| l[0].price = Some(f64::NAN)).ends_with("cannot store: NaN"));
    assert!(edited::<Line>("7", |_| ()).starts_with("decode the merged value"));
}

#[test]
fn the_rule_of_the_place_is_called() {
    let rules = Rules::default()
        .with("/offer", ("sum", |p: &Place<f64>| p.merged()))
        .with("/pick", |p: &Place<f64>| p.merged().and(p.pick_older()))
        .with("/side", |p: &Place<f64>| p.newer());
    assert_eq!(rules.config(), r#"{"/offer":["sum","own"],"/pick":"own","/side":"own"}"#);
    let versions = [Version::new("2.00", 1, 1), Version::new("2.0", 2, 2)];
    let (c, mut cx) = (Conflict::new("k", &versions), Context::new(""));
    assert!(rules.resolve(c, &mut cx).unwrap_err().contains("kvnode plugin build"));
    for (path, want) in [("/offer", Verdict::Keep), ("/pick", Verdict::set("2.00")), ("/side", Verdict::set("2.0"))] {
        cx.place = Some(RawPlace { rule: path.as_bytes(), pointer: b"", merged: b"2.0" });
        assert_eq!(rules.resolve(c, &mut cx), Ok(want));
    }
}

#[test]
fn a_derived_field_names_its_inputs_by_their_type() {
    #[derive(Deserialize)]
    struct Inputs {
        #[serde(default)]
        lines: Vec<Line>,
        #[serde(rename = "per")]
        people: f64,
    }
    let share = kvnode::derived(|inputs: Inputs| Ok(inputs.lines.len() as f64 / inputs.people));
    let rules = Rules::default().with("/share", ("delete-wins", share));
    assert_eq!(rules.config(), r#"{"/share":["delete-wins","own","from:lines","from:per"]}"#);
    let versions = [Version::new("null", 1, 1), Version::new("null", 2, 2)];
    for (inputs, want) in [
        (r#"{"lines":[{}],"per":2}"#, Verdict::set("0.5")),
        (r#"{"per":0}"#, Verdict::error("the rule returned a value that JSON cannot store: NaN")),
        ("{}", Verdict::error("decode the inputs: missing field `per`")),
    ] {
        let mut cx = Context::new("");
        cx.place = Some(RawPlace { rule: b"/share", pointer: b"/share", merged: inputs.as_bytes() });
        assert_eq!(rules.resolve(Conflict::new("k", &versions), &mut cx), Ok(want));
    }
}

#[test]
fn changed_is_exact() {
    let cases: Vec<serde_json::Value> = serde_json::from_str(include_str!("../../testdata/changed.json")).unwrap();
    for case in &cases {
        let write = Write::new(User::default(), case["before"].as_str(), case["after"].as_str());
        for (list, want) in [("changed", true), ("unchanged", false)] {
            for pointer in case[list].as_array().unwrap() {
                assert_eq!(write.changed(pointer.as_str().unwrap()), want, "{pointer} in {case}");
            }
        }
    }
}

#[test]
fn a_check_reads_typed_values() {
    let user = User { claims: r#"{"plan":3}"#, ..User::default() };
    let write = Write::new(user, None, Some(r#"{"paid":false,"paid":true,"lines":[{"qty":2}]}"#));
    assert_eq!((write.before::<bool>("/paid"), write.after("/paid")), (Ok(None), Ok(Some(true))));
    assert_eq!((write.after("/lines/0/qty"), user.claim("plan")), (Ok(Some(2)), Ok(Some(3))));
    assert!(write.after::<u32>("/paid").unwrap_err().starts_with(r#"decode "/paid" of the new value"#));
}

// Rules and functions can share a module.
kvnode::json_merge! { "/n" => ("sum", "manual", |p: &Place<u32>| p.merged()); query: echo }

fn echo(c: kvnode::Call<'_>) -> Result<&[u8], &str> {
    Ok(c.arg)
}
