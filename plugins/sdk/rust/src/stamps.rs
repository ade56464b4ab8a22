//! Field stamps, which tell a three-way handler which side has changed a field last.

/// The most changes of an edit that a node reads.
const MAX_CHANGES: usize = 128;

/// What an edit did at a place. When a key has too many stamps, those of additions and removals are dropped first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub enum ChangeKind {
    /// The place has another value.
    Changed,
    /// The base did not have the place.
    Added,
    /// Only the base had the place.
    Removed,
}

/// One difference between an edit's base and its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct Change {
    /// The handler's own hash of the place.
    pub place: u64,
    /// The handler's own hash of the new value.
    pub value: u64,
    /// What the edit did there.
    pub kind: ChangeKind,
}

/// The newest known change of a place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct Stamp {
    /// What the handler has listed.
    pub change: Change,
    /// The time of the edit, comparable with [`Version::time`](crate::Version::time).
    pub time: u64,
    /// A write that is retried gets a later time with each attempt. This is the earliest that the edit may have seen.
    pub earliest: u64,
}

/// What a client had read, and what it has saved.
#[derive(Clone, Copy, Debug, Default)]
pub struct Edit<'a> {
    /// The key.
    pub key: &'a [u8],
    /// The value that was read.
    pub base: &'a [u8],
    /// The value that was saved.
    pub value: &'a [u8],
    /// The table's handler configuration, which is empty if it has none.
    pub config: &'a [u8],
}

/// The changes of an edit.
#[derive(Debug)]
pub struct Changes {
    all: [Change; MAX_CHANGES],
    len: usize,
}

impl Changes {
    /// A list without changes, for a test.
    pub const EMPTY: Self =
        Changes { all: [Change { place: 0, value: 0, kind: ChangeKind::Changed }; MAX_CHANGES], len: 0 };

    /// Adds a change, unless there are already 128.
    pub fn push(&mut self, change: Change) {
        if let Some(free) = self.all.get_mut(self.len) {
            *free = change;
            self.len += 1;
        }
    }

    /// Returns the changes that were added.
    pub fn as_slice(&self) -> &[Change] {
        &self.all[..self.len]
    }
}

/// Hashes a place or a value, with 64-bit FNV-1a.
pub fn hash(bytes: impl AsRef<[u8]>) -> u64 {
    bytes.as_ref().iter().fold(0xcbf29ce484222325, |hash, &byte| (hash ^ u64::from(byte)).wrapping_mul(0x100000001b3))
}

/// Makes the node call a function for each edit, so that the handler gets [`Context::stamps`](crate::Context::stamps). After
/// an error or a panic, the edit is saved without stamps. A crate uses it once, next to [`three_way!`](crate::three_way).
///
/// ```
/// use kvnode::{hash, Change, ChangeKind, Changes, Edit};
///
/// kvnode::list_changes!(list);
///
/// fn list(edit: Edit, changes: &mut Changes) -> Result<(), &'static str> {
///     if edit.value != edit.base {
///         changes.push(Change { place: hash("price"), value: hash(edit.value), kind: ChangeKind::Changed });
///     }
///     Ok(())
/// }
/// ```
#[macro_export]
macro_rules! list_changes {
    ($list:path) => {
        const _: () = {
            #[allow(dead_code)]
            fn kvnode_answer<'a>(
                edit: $crate::Edit<'a>,
                changes: &mut $crate::Changes,
            ) -> ::core::result::Result<(), &'a [u8]> {
                $list(edit, changes).map_err($crate::IntoBytes::into_bytes)
            }

            #[cfg(target_arch = "wasm32")]
            #[export_name = "list_changes"]
            unsafe extern "C" fn kvnode_export(frame: u32) -> i32 {
                $crate::serve_changes(frame, kvnode_answer)
            }
        };
    };
}
