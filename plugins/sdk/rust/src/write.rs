//! What a check of writes gets. The feature `json` adds the methods that read the values.

use core::marker::PhantomData;

use crate::function::bytes;

/// A write that a node is about to accept.
#[derive(Clone, Copy, Debug, Default)]
pub struct Write<'a> {
    /// The key.
    pub key: &'a [u8],
    /// The old value, or `None` if the write creates the key.
    pub before: Option<&'a [u8]>,
    /// The new value, or `None` if the write deletes the key.
    pub after: Option<&'a [u8]>,
    /// The writer.
    pub user: User<'a>,
    /// The node's time in Unix milliseconds.
    pub now: u64,
    /// The new expiry time in Unix milliseconds, or 0.
    pub expires: u64,
    /// The table's handler configuration, which is empty if it has none.
    pub config: &'a [u8],
    /// Up to 256 changed places. A value that was added or removed is one, whatever it contains.
    pub changes: &'a [Field<'a>],
    /// The members of the top-level object, changed or not. The list is complete or empty.
    pub members: &'a [Field<'a>],
}

/// The author of a write.
#[derive(Clone, Copy, Debug, Default)]
pub struct User<'a> {
    /// It is empty in a cluster without users.
    pub name: &'a str,
    /// The role in the key's space or record, or empty.
    pub role: &'a str,
    /// Whether this is an end user.
    pub is_end_user: bool,
    /// A JSON object with the claims of an end user's token, or empty.
    pub claims: &'a str,
}

/// One place of a JSON document.
#[derive(Clone, Copy, Debug)]
#[repr(C)]
pub struct Field<'a> {
    pub(crate) pointer: Blob<'a>,
    pub(crate) before: Span,
    pub(crate) after: Span,
}

impl<'a> Field<'a> {
    /// Returns its JSON Pointer.
    pub fn pointer(&self) -> &'a [u8] {
        self.pointer.get()
    }

    /// Returns its JSON before the write, if it existed.
    pub fn before(&self, write: &Write<'a>) -> Option<&'a [u8]> {
        self.before.within(write.before?)
    }

    /// Returns its JSON after the write, if it exists.
    pub fn after(&self, write: &Write<'a>) -> Option<&'a [u8]> {
        self.after.within(write.after?)
    }
}

#[derive(Clone, Copy, Debug, Default)]
#[repr(C)]
pub(crate) struct Span {
    pub offset: u32,
    pub len: u32,
}

impl Span {
    fn within(self, value: &[u8]) -> Option<&[u8]> {
        value.get(self.offset as usize..)?.get(..self.len as usize).filter(|part| !part.is_empty())
    }
}

/// A slice with the layout that it has in the frame.
#[derive(Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct Blob<'a>(*const u8, u32, PhantomData<&'a [u8]>);

impl<'a> Blob<'a> {
    #[cfg(feature = "json")]
    pub fn new(bytes: &'a [u8]) -> Self {
        Blob(bytes.as_ptr(), bytes.len() as u32, PhantomData)
    }

    pub fn get(self) -> &'a [u8] {
        // It points into the frame, which lives as long as the call, or comes from a slice.
        unsafe { bytes(self.0, self.1) }
    }

    #[cfg(target_arch = "wasm32")]
    pub fn text(self) -> &'a str {
        core::str::from_utf8(self.get()).expect("a user's name, role and claims must be UTF-8")
    }
}

/// Makes a node call a function before it accepts a write to a three-way table. An error or a panic refuses the write.
/// A crate uses it once, next to its handler.
///
/// ```
/// kvnode::check_write!(check);
///
/// fn check(write: &kvnode::Write) -> Result<(), &'static str> {
///     match write.after {
///         None if write.user.is_end_user => Err("only staff can delete an order"),
///         _ => Ok(()),
///     }
/// }
/// ```
#[macro_export]
macro_rules! check_write {
    ($check:path) => {
        const _: () = {
            #[allow(dead_code)]
            fn kvnode_answer(write: $crate::Write<'_>) -> ::core::result::Result<(), &[u8]> {
                $check(&write).map_err($crate::IntoBytes::into_bytes)
            }

            #[cfg(target_arch = "wasm32")]
            #[export_name = "check_write"]
            unsafe extern "C" fn kvnode_export(frame: u32) -> i32 {
                $crate::serve_write(frame, kvnode_answer)
            }
        };
    };
}
