//! Upgrades documents of an earlier shape.

use std::fmt;

use serde::de::DeserializeOwned;
use serde::Serialize;

use super::encode::encode;
use super::{children, decode, unquote};
use crate::{Context, Verdict};

/// A JSON object that an upgrade converts. Its members keep their order and their text, even if they are renamed.
/// `to_string` returns its JSON.
pub struct Document {
    /// Each name has its quotes.
    members: Vec<(String, String)>,
}

impl Document {
    /// Reads a JSON object, for a test.
    pub fn parse(text: &str) -> Result<Self, String> {
        serde_json::from_str::<serde::de::IgnoredAny>(text).map_err(|e| e.to_string())?;
        Self::of_valid(text.trim()).ok_or_else(|| "the document is not an object".into())
    }

    fn of_valid(text: &str) -> Option<Self> {
        let members = || children(text).iter().map(|child| (child.quoted.into(), child.text.into())).collect();
        text.starts_with('{').then(|| Document { members: members() })
    }

    /// Decodes a member, or returns `None` if it is absent.
    pub fn get<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, String> {
        let decoded = self.index(name).map(|i| decode(&self.members[i].1));
        decoded.transpose().map_err(|e| format!("decode the member {name:?}: {e}"))
    }

    /// Replaces a member, or adds it at the end.
    pub fn set<T: Serialize>(&mut self, name: &str, value: T) -> Result<(), String> {
        let text = encode(&value).map_err(|e| format!("JSON cannot store the member {name:?}: {e}"))?;
        match self.index(name) {
            Some(i) => self.members[i].1 = text,
            None => self.members.push((quote(name), text)),
        }
        Ok(())
    }

    /// Removes a member, if it is present.
    pub fn remove(&mut self, name: &str) {
        self.members.retain(|(quoted, _)| *unquote(quoted) != *name.as_bytes());
    }

    /// Gives a member another name, if it is present. It then replaces one of that name.
    pub fn rename(&mut self, from: &str, to: &str) {
        if from != to && self.index(from).is_some() {
            self.remove(to);
        }
        if let Some(i) = self.index(from) {
            self.members[i].0 = quote(to);
        }
    }

    /// Converts a member that is an object, or each object in one that is an array. Other values stay as they are.
    pub fn each(
        &mut self,
        name: &str,
        mut convert: impl FnMut(&mut Document) -> Result<(), String>,
    ) -> Result<(), String> {
        let mut converted = |text: &str| match Self::of_valid(text) {
            Some(mut object) => convert(&mut object).map(|()| object.to_string()),
            None => Ok(text.into()),
        };
        if let Some(i) = self.index(name) {
            let text = &self.members[i].1;
            self.members[i].1 = if text.starts_with('[') {
                let elements: Result<Vec<_>, _> = children(text).iter().map(|child| converted(child.text)).collect();
                format!("[{}]", elements?.join(","))
            } else {
                converted(text)?
            };
        }
        Ok(())
    }

    fn index(&self, name: &str) -> Option<usize> {
        self.members.iter().position(|(quoted, _)| *unquote(quoted) == *name.as_bytes())
    }
}

impl fmt::Display for Document {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{")?;
        for (i, (quoted, text)) in self.members.iter().enumerate() {
            write!(f, "{}{quoted}:{text}", if i > 0 { "," } else { "" })?;
        }
        f.write_str("}")
    }
}

fn quote(name: &str) -> String {
    serde_json::Value::from(name).to_string()
}

/// Returns `None` unless the call asks for an upgrade. For the macro.
#[doc(hidden)]
pub fn serve_upgrade<'a>(cx: &Context<'a>, upgrade: fn(&mut Document) -> Result<(), String>) -> Option<Verdict<'a>> {
    let place = cx.place.filter(|place| place.rule == b"upgrade")?;
    let mut document = Document::of_valid(std::str::from_utf8(place.merged).ok()?.trim())?;
    Some(match upgrade(&mut document) {
        Ok(()) => Verdict::set(document.to_string()),
        Err(reason) => Verdict::error(reason),
    })
}
