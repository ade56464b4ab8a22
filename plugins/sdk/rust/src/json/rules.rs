//! Typed rules on top of json-merge.

use std::cell::{Cell, RefCell};
use std::marker::PhantomData;
use std::str::from_utf8;

use serde::de::DeserializeOwned;
use serde::Serialize;

use super::encode::encode;
use super::restore::{restore, Source};
use super::{decode, is_equal};
use crate::{Conflict, Context, RawPlace, Verdict};

/// The versions of a place, in the order in which a result is compared with them.
#[derive(Clone, Copy)]
enum Side {
    Merged,
    Newer,
    Older,
    Base,
}

const SIDE_NAMES: [&str; 4] = ["merged", "newer", "older", "base"];

/// A value that both sides have changed. Each of its versions is decoded when it is asked for.
pub struct Place<'a, T> {
    /// The key of the document.
    pub key: &'a [u8],
    /// The actual place, such as `/lines/2/price`.
    pub pointer: &'a [u8],
    /// The table's handler configuration, which is empty if it has none.
    pub config: &'a [u8],
    values: [&'a [u8]; 4],
    /// The text and the round trip of each side that has been decoded.
    decoded: RefCell<[(&'a str, String); 4]>,
    picked: Cell<Option<Side>>,
    overlaps: RefCell<Vec<String>>,
    value: PhantomData<T>,
}

impl<'a, T: Serialize + DeserializeOwned> Place<'a, T> {
    /// Returns the value of the side that changed this place first.
    pub fn older(&self) -> Result<T, String> {
        self.get(Side::Older)
    }

    /// Returns the value of the side that changed this place last.
    pub fn newer(&self) -> Result<T, String> {
        self.get(Side::Newer)
    }

    /// Returns the value that both sides have changed, or `None` if both have added it.
    pub fn base(&self) -> Result<Option<T>, String> {
        (!self.values[Side::Base as usize].is_empty()).then(|| self.get(Side::Base)).transpose()
    }

    /// Returns what json-merge offers, with the results of the rules for places within it.
    pub fn merged(&self) -> Result<T, String> {
        self.get(Side::Merged)
    }

    /// Return its result to choose that side, even if the other differs only in members that `T` does not know.
    pub fn pick_older(&self) -> Result<T, String> {
        self.picked.set(Some(Side::Older));
        self.older()
    }

    /// Like [`Place::pick_older`].
    pub fn pick_newer(&self) -> Result<T, String> {
        self.picked.set(Some(Side::Newer));
        self.newer()
    }

    /// Reports that a change was lost at a JSON Pointer within this place. `""` is the place itself.
    pub fn overlap(&self, pointer: &str) {
        self.overlaps.borrow_mut().push(pointer.into());
    }

    /// Makes a place of two JSON texts, for a test. It has no base, and json-merge offers `newer`.
    pub fn new(older: &'a str, newer: &'a str) -> Self {
        Place {
            key: b"key",
            pointer: b"",
            config: b"",
            values: [newer, newer, older, ""].map(str::as_bytes),
            decoded: Default::default(),
            picked: Cell::new(None),
            overlaps: Default::default(),
            value: PhantomData,
        }
    }

    /// Returns the same place with a base, for a test.
    pub fn with_base(mut self, base: &'a str) -> Self {
        self.values[Side::Base as usize] = base.as_bytes();
        self
    }

    /// Returns the same place with another offer, for a test.
    pub fn with_merged(mut self, merged: &'a str) -> Self {
        self.values[Side::Merged as usize] = merged.as_bytes();
        self
    }

    /// Calls a rule for a test, and returns the JSON of its result.
    pub fn run(&self, rule: impl FnOnce(&Self) -> Result<T, String>) -> Result<String, String> {
        self.finish(&rule(self)?).map(|(text, _)| text)
    }

    /// Returns the overlaps that the rule has reported, for a test.
    pub fn overlaps(&self) -> Vec<String> {
        self.overlaps.borrow().clone()
    }

    fn get(&self, side: Side) -> Result<T, String> {
        let explain = |e: &dyn std::fmt::Display| format!("decode the {} value: {e}", SIDE_NAMES[side as usize]);
        let text = from_utf8(self.values[side as usize]).map_err(|e| explain(&e))?.trim();
        let value = decode(text).map_err(|e| explain(&e))?;
        if !self.is_decoded(side) {
            self.decoded.borrow_mut()[side as usize] = (text, encode(&value).map_err(|e| explain(&e))?);
        }
        Ok(value)
    }

    fn is_decoded(&self, side: Side) -> bool {
        !self.decoded.borrow()[side as usize].0.is_empty()
    }

    /// Returns the JSON of a rule's result, and whether that is what json-merge has offered.
    fn finish(&self, value: &T) -> Result<(String, bool), String> {
        let result = encode(value).map_err(|e| format!("the rule returned a value that JSON cannot store: {e}"))?;
        let equal_side = self.decoded.borrow().iter().position(|(_, round_trip)| *round_trip == result);
        if equal_side.is_none() && !self.is_decoded(Side::Merged) {
            // A value that the rule has made from both sides gets the unknown members as json-merge has merged them.
            let _ = self.merged(); // if that fails, it gets those of a side
        }
        let decoded = self.decoded.borrow();
        let sources: Vec<_> = decoded.iter().map(|(text, round_trip)| Source { text, round_trip }).collect();
        let (text, is_offered) = match self.picked.get() {
            Some(side) => (restore(&result, &[sources[side as usize]]), false),
            None => (restore(&result, &sources), equal_side == Some(Side::Merged as usize)),
        };
        // A BTreeSet of structs sorts them, so each would get the text of another.
        let means_result = || decode::<T>(&text).and_then(|v| encode(&v)).map_or(false, |v| is_equal(&v, &result));
        if equal_side.is_none() && !means_result() {
            return Err("the rule's type reorders or renames what it decodes: use a Vec, and no alias".into());
        }
        Ok((text.into(), is_offered))
    }
}

pub(super) type Function = Box<dyn for<'a> Fn(Conflict<'a>, RawPlace<'a>, &mut Context<'a>) -> Verdict<'a>>;

/// The name of a built-in rule, a function, a [`derived`](crate::derived) field, or a tuple of two or three of those.
/// `Kind` only tells them apart.
pub trait Rule<Kind> {
    #[doc(hidden)]
    fn add_to(self, names: &mut Vec<String>) -> Option<Function>;
}

impl Rule<()> for &'static str {
    fn add_to(self, names: &mut Vec<String>) -> Option<Function> {
        names.push(self.into());
        None
    }
}

impl<T: Serialize + DeserializeOwned, F: Fn(&Place<T>) -> Result<T, String> + 'static> Rule<(T,)> for F {
    fn add_to(self, names: &mut Vec<String>) -> Option<Function> {
        names.push("own".into());
        Some(Box::new(move |c, raw, cx| {
            let base = c.base.map(|base| base.value()).unwrap_or_default();
            let values = [raw.merged, c.versions[1].value(), c.versions[0].value(), base];
            let place = Place { key: c.key, pointer: raw.pointer, config: cx.config, values, ..Place::new("", "") };
            let outcome = self(&place).and_then(|value| place.finish(&value));
            place.overlaps().iter().for_each(|pointer| cx.overlap(pointer));
            match outcome {
                Ok((_, is_offered)) if is_offered && cx.num_overlaps() == 0 => Verdict::Keep,
                Ok((text, _)) => Verdict::set(text),
                Err(reason) => Verdict::error(reason),
            }
        }))
    }
}

impl<KA, KB, A: Rule<KA>, B: Rule<KB>> Rule<(KA, KB)> for (A, B) {
    fn add_to(self, names: &mut Vec<String>) -> Option<Function> {
        self.0.add_to(names).or(self.1.add_to(names))
    }
}

impl<KA, KB, KC, A: Rule<KA>, B: Rule<KB>, C: Rule<KC>> Rule<(KA, KB, KC)> for (A, B, C) {
    fn add_to(self, names: &mut Vec<String>) -> Option<Function> {
        ((self.0, self.1), self.2).add_to(names)
    }
}

/// The rules of a plugin. For the macro.
#[doc(hidden)]
#[derive(Default)]
pub struct Rules(Vec<(&'static str, Vec<String>, Option<Function>)>);

impl Rules {
    pub fn with<Kind>(mut self, path: &'static str, rule: impl Rule<Kind>) -> Self {
        let mut names = Vec::new();
        let function = rule.add_to(&mut names);
        self.0.push((path, names, function));
        self
    }

    pub fn config(&self) -> String {
        let members = self.0.iter().map(|(path, names, _)| match &names[..] {
            [name] => (*path, serde_json::Value::from(name.as_str())),
            _ => (*path, names[..].into()),
        });
        members.collect::<serde_json::Value>().to_string()
    }

    pub fn resolve<'a>(&self, c: Conflict<'a>, cx: &mut Context<'a>) -> Result<Verdict<'a>, &'static str> {
        let place = cx.place.ok_or("these rules need json-merge: build the module with 'kvnode plugin build'")?;
        match self.0.iter().rfind(|(path, ..)| path.as_bytes() == place.rule) {
            Some((.., Some(function))) => Ok(function(c, place, cx)),
            _ => Err("this path has no function: write one in place of \"own\""),
        }
    }
}

/// Makes json-merge with these rules the module's handler, in place of [`handler!`](crate::handler). After a
/// semicolon, it takes a `command` and a `query` as [`plugin!`](crate::plugin) does. Before the rules, it takes
/// `shape 2 => upgrade,` with a function that converts a [`Document`](crate::Document) of an earlier shape.
///
/// ```
/// kvnode::json_merge! {
///     "/notes" => "prose",
///     "/stock" => ("sum", at_least_zero),
/// }
///
/// fn at_least_zero(place: &kvnode::Place<i64>) -> Result<i64, String> {
///     Ok(place.merged()?.max(0))
/// }
/// ```
#[macro_export]
macro_rules! json_merge {
    ($(shape $shape:literal => $upgrade:expr,)? $($path:literal => $rule:expr),* $(,)? $(; $($functions:tt)*)?) => {
        const _: () = {
            #[allow(dead_code)]
            fn kvnode_rules() -> $crate::Rules {
                $crate::Rules::default()$(.with($path, $rule))*
            }

            #[allow(dead_code)]
            fn kvnode_resolve<'a>(c: $crate::Conflict<'a>, cx: &mut $crate::Context<'a>) -> $crate::Verdict<'a> {
                $(if let Some(verdict) = $crate::serve_upgrade(cx, $upgrade) {
                    return verdict;
                })?
                $crate::Answer::into_verdict(kvnode_rules().resolve(c, cx))
            }

            $(#[cfg(target_arch = "wasm32")]
            #[export_name = "document_shape"]
            extern "C" fn kvnode_shape() -> i32 {
                $shape
            })?

            $crate::plugin!(handler: kvnode_resolve, $($($functions)*)?);
            $crate::three_way!();
            $crate::merge_rules!(kvnode_rules().config());
        };
    };
}
