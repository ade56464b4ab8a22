//! Reads the JSON of a write.

use std::str::from_utf8;

use serde::de::{DeserializeOwned, IgnoredAny};

use super::{are_same_container, child, decode, is_equal, pairs};
use crate::write::{Blob, Span};
use crate::{Field, User, Write};

/// The decoded names of a JSON Pointer.
type Path = [Vec<u8>];

impl<'a> Write<'a> {
    /// Says whether the value at a JSON Pointer was added, removed or changed. `*` matches any member or element. If the
    /// value before or after is not JSON, every place counts as changed. It panics for a malformed pointer.
    pub fn changed(&self, pointer: &str) -> bool {
        let path = parse_pointer(pointer.as_bytes());
        self.changes.iter().any(|change| self.affects(change, &path).unwrap_or(true))
    }

    /// Decodes the value at a JSON Pointer before the write. It is `None` if there is none.
    pub fn before<T: DeserializeOwned>(&self, pointer: &str) -> Result<Option<T>, String> {
        decode_part(self.old_text(&parse_pointer(pointer.as_bytes())), pointer, "the old value")
    }

    /// Decodes the value at a JSON Pointer after the write. It is `None` if there is none.
    pub fn after<T: DeserializeOwned>(&self, pointer: &str) -> Result<Option<T>, String> {
        decode_part(self.new_text(&parse_pointer(pointer.as_bytes())), pointer, "the new value")
    }

    /// Returns `None` if a value is not JSON, as do the next three methods.
    fn affects(&self, change: &Field<'a>, path: &Path) -> Option<bool> {
        let changed = parse_pointer(change.pointer());
        if !path.iter().zip(&changed).all(|(pattern, name)| matches(pattern, name)) {
            return Some(false);
        }
        if changed.len() >= path.len() {
            return Some(true);
        }
        // A value around the path was added, removed or replaced, which may have left the path itself as it was.
        if !changed.is_empty() {
            return Some(differs_at(&path[changed.len()..], text(change.before(self))?, text(change.after(self))?));
        }
        let (start, rest) = path.split_at(if path[0] == b"*" { 0 } else { 1 });
        Some(differs_at(rest, self.old_text(start)?, self.new_text(start)?))
    }

    fn old_text(&self, path: &Path) -> Option<&'a str> {
        self.text_at(path, self.before, |member| member.before(self))
    }

    fn new_text(&self, path: &Path) -> Option<&'a str> {
        self.text_at(path, self.after, |member| member.after(self))
    }

    fn text_at(
        &self,
        path: &Path,
        value: Option<&'a [u8]>,
        part_of: impl Fn(&Field<'a>) -> Option<&'a [u8]>,
    ) -> Option<&'a str> {
        let (start, rest) = match path.split_first() {
            Some((name, rest)) if !self.members.is_empty() => {
                let pointer = append_name(b"", name);
                (text(self.members.iter().find(|member| member.pointer() == pointer).and_then(part_of))?, rest)
            }
            _ => (validated(value)?, path),
        };
        Some(rest.iter().fold(start, |text, name| child(text, name)))
    }

    /// Makes a write for a test. `before` is `None` for a creation, and `after` for a delete.
    pub fn new(user: User<'a>, before: Option<&'a str>, after: Option<&'a str>) -> Self {
        let (before, after) = (before.map(str::as_bytes), after.map(str::as_bytes));
        let mut write = Write { key: b"key", user, before, after, ..Write::default() };
        let texts = match (validated(before), validated(after)) {
            (Some(before), Some(after)) => [before, after],
            _ => return Write { changes: vec![write.field(Vec::new(), ["", ""])].leak(), ..write },
        };
        write.changes = write.changes_at(Vec::new(), texts).leak();
        if !texts.iter().any(|text| text.starts_with('[')) {
            let members = pairs(texts[0], texts[1]).into_iter();
            write.members =
                Vec::leak(members.map(|(name, texts)| write.field(append_name(b"", &name), texts)).collect());
        }
        write
    }

    fn changes_at(&self, pointer: Vec<u8>, [before, after]: [&str; 2]) -> Vec<Field<'a>> {
        if is_equal(before, after) {
            Vec::new()
        } else if are_same_container(before, after) {
            let children = pairs(before, after).into_iter();
            children.flat_map(|(name, texts)| self.changes_at(append_name(&pointer, &name), texts)).collect()
        } else {
            vec![self.field(pointer, [before, after])]
        }
    }

    fn field(&self, pointer: Vec<u8>, [before, after]: [&str; 2]) -> Field<'a> {
        let span = |value, part: &str| {
            let offset = text(value).and_then(|value| value.find(part)).unwrap_or_default();
            Span { offset: offset as u32, len: part.len() as u32 }
        };
        Field { pointer: Blob::new(pointer.leak()), before: span(self.before, before), after: span(self.after, after) }
    }
}

impl User<'_> {
    /// Decodes one of the claims. It is `None` if the user lacks it.
    pub fn claim<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, String> {
        decode_part(Some(child(self.claims.trim(), name.as_bytes())), name, "the claims")
    }
}

fn decode_part<T: DeserializeOwned>(text: Option<&str>, part: &str, whole: &str) -> Result<Option<T>, String> {
    match text {
        None => Err(format!("{whole} must be JSON")),
        Some("") => Ok(None),
        Some(text) => decode(text).map(Some).map_err(|e| format!("decode \"{part}\" of {whole}: {e}")),
    }
}

fn text(value: Option<&[u8]>) -> Option<&str> {
    from_utf8(value.unwrap_or_default()).ok()
}

fn validated(value: Option<&[u8]>) -> Option<&str> {
    text(value).filter(|text| value.is_none() || serde_json::from_str::<IgnoredAny>(text).is_ok()).map(str::trim)
}

fn differs_at(path: &Path, before: &str, after: &str) -> bool {
    match path.split_first() {
        _ if before == after => false,
        None => !is_equal(before, after),
        Some((first, rest)) => {
            pairs(before, after).iter().any(|(name, [a, b])| matches(first, name) && differs_at(rest, a, b))
        }
    }
}

fn matches(pattern: &[u8], name: &[u8]) -> bool {
    pattern == b"*" || pattern == name
}

fn parse_pointer(pointer: &[u8]) -> Vec<Vec<u8>> {
    let pointer = String::from_utf8_lossy(pointer);
    let mut names = pointer.split('/');
    assert!(names.next() == Some(""), "\"{pointer}\" is not a JSON Pointer: start it with \"/\"");
    names.map(|name| name.replace("~1", "/").replace("~0", "~").into_bytes()).collect()
}

fn append_name(pointer: &[u8], name: &[u8]) -> Vec<u8> {
    [pointer, b"/", String::from_utf8_lossy(name).replace('~', "~0").replace('/', "~1").as_bytes()].concat()
}
