//! The feature `json`. This file reads JSON as text, because decoding rounds numbers and drops unknown members.
//!
//! Every text here is valid JSON without white space around it, or empty for a value that is absent.

pub mod derived;
mod encode;
mod restore;
pub mod rules;
pub mod shape;
mod write;

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::de::DeserializeOwned;

/// A decoded name, or an index. Bytes can also hold half of a surrogate pair.
type Name<'a> = Cow<'a, [u8]>;

/// A member of an object, or an element of an array.
struct Child<'a> {
    name: Name<'a>,
    /// A member's name as it was written.
    quoted: &'a str,
    text: &'a str,
}

/// Like `serde_json::from_str`, but of a repeated name the last member counts, where a struct would refuse both.
fn decode<T: DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_str(text).or_else(|_| serde_json::from_value(serde_json::from_str(text)?))
}

/// Returns what an object or array contains. Of a repeated name the last member counts, as in json-merge.
fn children(text: &str) -> Vec<Child<'_>> {
    let mut all: Vec<Child> = Vec::new();
    let mut indexes = BTreeMap::new();
    let mut rest = text.strip_prefix(['{', '[']).unwrap_or_default().trim_start();
    while rest.len() > 1 {
        let first = take_value(&mut rest);
        if text.starts_with('[') {
            all.push(Child { name: all.len().to_string().into_bytes().into(), quoted: "", text: first });
            continue;
        }
        let member = Child { name: unquote(first), quoted: first, text: take_value(&mut rest) };
        let index = *indexes.entry(member.name.clone()).or_insert(all.len());
        match all.get_mut(index) {
            Some(earlier) => *earlier = member,
            None => all.push(member),
        }
    }
    all
}

/// Removes the first value, and the separators that follow, from the inside of a container.
fn take_value<'a>(rest: &mut &'a str) -> &'a str {
    let (mut end, mut depth, mut in_string) = (0, 0, false);
    loop {
        match rest.as_bytes()[end] {
            b'"' => in_string = !in_string,
            b'\\' => end += 1,
            _ if in_string => {}
            b'{' | b'[' => depth += 1,
            b'}' | b']' | b',' | b':' | 0..=b' ' if depth == 0 => break,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        end += 1;
    }
    let (value, after) = rest.split_at(end);
    *rest = after.trim_start_matches(|c| matches!(c, ',' | ':' | '\0'..=' '));
    value
}

fn unquote(text: &str) -> Name<'_> {
    if !text.contains('\\') {
        return text.as_bytes()[1..text.len() - 1].into();
    }
    // "\ud800" cannot be decoded. No decoded string starts with the byte 0xff.
    serde_json::from_str(text).map_or_else(|_| [b"\xff", text.as_bytes()].concat(), String::into_bytes).into()
}

/// Matches the children of two values by name.
fn pairs<'a>(first: &'a str, second: &'a str) -> BTreeMap<Name<'a>, [&'a str; 2]> {
    let mut all: BTreeMap<Name, [&str; 2]> = BTreeMap::new();
    for (side, text) in [first, second].into_iter().enumerate() {
        for child in children(text) {
            all.entry(child.name).or_default()[side] = child.text;
        }
    }
    all
}

fn child<'a>(text: &'a str, name: &[u8]) -> &'a str {
    children(text).iter().find(|child| child.name == name).map_or("", |child| child.text)
}

/// Says whether both are objects, or both are arrays.
fn are_same_container(a: &str, b: &str) -> bool {
    a.starts_with(['{', '[']) && b.starts_with(&a[..1])
}

/// Compares by meaning, as json-merge does.
fn is_equal(a: &str, b: &str) -> bool {
    if a == b {
        true
    } else if are_same_container(a, b) {
        pairs(a, b).values().all(|[a, b]| is_equal(a, b))
    } else if a.starts_with('"') && b.starts_with('"') {
        unquote(a) == unquote(b)
    } else {
        matches!((number(a), number(b)), (Some(a), Some(b)) if a == b)
    }
}

/// Returns a number's sign, digits and exponent, which are the same for 19.90 and 1.99e1.
fn number(text: &str) -> Option<(bool, String, i64)> {
    let unsigned = Some(text.trim_start_matches('-')).filter(|t| t.starts_with(|c: char| c.is_ascii_digit()))?;
    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all = [whole, fraction].concat();
    let digits = all.trim_end_matches('0');
    if digits.is_empty() {
        return Some(Default::default());
    }
    let exponent = i64::from(exponent.parse::<i32>().ok()?) + whole.len() as i64 - digits.len() as i64;
    Some((text.starts_with('-'), digits.trim_start_matches('0').into(), exponent))
}
