//! Puts back into a rule's encoded result what decoding has lost: unknown members, and the digits of numbers.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::{are_same_container, child, children, is_equal, pairs, Child};

/// A value that a rule has read, or a part of one.
#[derive(Clone, Copy, Default)]
pub struct Source<'a> {
    /// The original. It is empty for a member that only the type has.
    pub text: &'a str,
    /// The text after decoding and encoding. It is empty for a member that the type does not know.
    pub round_trip: &'a str,
}

/// A part of the result that equals a source's round trip becomes that source's text. An object that the rule has
/// changed gets the unknown members of its first source.
pub fn restore<'a>(result: &'a str, sources: &[Source<'a>]) -> Cow<'a, str> {
    if let Some(same) = sources.iter().find(|source| source.round_trip == result) {
        return same.text.into();
    }
    let fits = |s: &Source| are_same_container(result, s.text) && are_same_container(result, s.round_trip);
    let containers: Vec<_> = sources.iter().copied().filter(fits).collect();
    if containers.is_empty() {
        result.into()
    } else if result.starts_with('{') {
        restore_object(result, &containers).into()
    } else {
        restore_array(result, &containers).into()
    }
}

fn restore_object<'a>(result: &'a str, sources: &[Source<'a>]) -> String {
    let objects: Vec<_> = sources.iter().map(|source| pairs(source.text, source.round_trip)).collect();
    let restored = |member: &Child<'a>| {
        let found = objects.iter().filter_map(|object| object.get(&member.name));
        restore(member.text, &found.map(|&[text, round_trip]| Source { text, round_trip }).collect::<Vec<_>>())
    };
    // Sorted by name, so that a HashMap gives the same result everywhere.
    let mut remaining: BTreeMap<_, _> = children(result).into_iter().map(|m| (m.name.clone(), m)).collect();
    let mut out = Vec::new();
    for old in children(sources[0].text) {
        let is_unknown = objects[0][&old.name][1].is_empty();
        if let Some(member) = remaining.remove(&old.name) {
            // If the rule has set a total to 0, it stays even though another source lacks it.
            let text = restored(&member);
            out.push((old.quoted, if text.is_empty() { member.text.into() } else { text }));
        } else if is_unknown {
            out.push((old.quoted, old.text.into()));
        }
    }
    out.extend(remaining.values().map(|member| (member.quoted, restored(member))).filter(|(_, text)| !text.is_empty()));
    let members: Vec<_> = out.iter().map(|(name, text)| [name, ":", text].concat()).collect();
    ["{", &members.join(","), "}"].concat()
}

/// Finds each element's source, even if the rule has sorted or filtered the array: an equal element, or else the one
/// with its ID, or else the one at its index.
fn restore_array(result: &str, sources: &[Source]) -> String {
    let elements = children(result);
    let arrays: Vec<_> = sources.iter().map(elements_of).collect();
    let mut unused = arrays.concat();
    let mut matches = vec![None; elements.len()];
    let keys: [fn(&str) -> &str; 2] = [|text| text, id_of];
    for key_of in keys {
        let mut by_key: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (i, source) in unused.iter().enumerate().rev() {
            by_key.entry(key_of(source.round_trip)).or_default().push(i);
        }
        by_key.remove("");
        for (element, found) in elements.iter().zip(&mut matches).filter(|(_, found)| found.is_none()) {
            *found = by_key.get_mut(key_of(element.text)).and_then(Vec::pop).map(|i| std::mem::take(&mut unused[i]));
        }
    }
    let restored = elements.iter().enumerate().map(|(i, element)| {
        // An element with an ID of its own is another thing, and must not get the old one's unknown members.
        let in_place = || (elements.len() == arrays[0].len() && id_of(element.text).is_empty()).then(|| unused[i]);
        restore(element.text, &[matches[i].or_else(in_place).unwrap_or_default()])
    });
    ["[", &restored.collect::<Vec<_>>().join(","), "]"].concat()
}

/// Returns nothing for a set whose elements the type has sorted, where that is easy to see.
fn elements_of<'a>(array: &Source<'a>) -> Vec<Source<'a>> {
    let (texts, round_trips) = (children(array.text), children(array.round_trip));
    let elements = texts.iter().zip(&round_trips).map(|(a, b)| Source { text: a.text, round_trip: b.text });
    if texts.len() == round_trips.len() && elements.clone().all(may_correspond) {
        elements.collect()
    } else {
        Vec::new()
    }
}

fn may_correspond(Source { text, round_trip }: Source) -> bool {
    let is_same_number = matches!((text.parse::<f64>(), round_trip.parse::<f64>()), (Ok(a), Ok(b)) if a == b);
    is_same_number || are_same_container(text, round_trip) || is_equal(text, round_trip)
}

fn id_of(text: &str) -> &str {
    match child(text, b"id") {
        "" => child(text, b"_id"),
        id => id,
    }
}
