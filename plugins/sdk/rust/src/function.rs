//! What the functions `command` and `query` see, and the macro that exports them.

use core::cell::Cell;
use core::fmt;
use core::marker::PhantomData;
use core::slice;

use crate::{Conflict, IntoBytes, Verdict};

/// The flag of a record whose key does not exist.
const ABSENT: u32 = 1;

/// A function's input.
#[derive(Clone, Copy, Debug)]
pub struct Call<'a> {
    /// The caller's argument.
    pub arg: &'a [u8],
    /// The keys of the call, from 1 to 64, in the caller's order.
    pub records: &'a [Record<'a>],
    /// The time in Unix milliseconds. It can step back between calls.
    pub now: u64,
    /// A random number for each run.
    pub seed: u64,
}

impl<'a> Call<'a> {
    /// Makes a call for a test. Its time is 0 and its seed 1.
    pub fn new(arg: &'a str, records: &'a [Record<'a>]) -> Self {
        Call { arg: arg.as_bytes(), records, now: 0, seed: 1 }
    }

    /// Returns the same call at a time in Unix milliseconds, for a test.
    pub fn at(self, now: u64) -> Self {
        Call { now, ..self }
    }
}

/// What a command has done to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub enum Action {
    /// Nothing.
    Keep = 0,
    /// [`Record::set`].
    Set = 1,
    /// [`Record::delete`].
    Delete = 2,
    /// [`Record::set_with_ttl`].
    SetWithTtl = 3,
}

/// One key of a call. If a command changes it several times, the last change counts. A change in a query is a trap.
//
// In a module this is the host's own record, which is matched to its key by position. The cells let a command change a
// record without being able to reorder the slice.
#[repr(C)]
pub struct Record<'a> {
    key: *const u8,
    key_len: u32,
    value: Cell<*const u8>,
    value_len: Cell<u32>,
    flags: Cell<u32>,
    action: Cell<Action>,
    ttl_ms: Cell<u64>,
    bytes: PhantomData<Cell<&'a [u8]>>,
}

impl<'a> Record<'a> {
    /// Makes a record for a test. The key is absent if there is no value.
    pub fn new(key: &'a str, value: Option<&'a str>) -> Self {
        let bytes = value.unwrap_or_default();
        Record {
            key: key.as_ptr(),
            key_len: key.len() as u32,
            value: Cell::new(bytes.as_ptr()),
            value_len: Cell::new(bytes.len() as u32),
            flags: Cell::new(if value.is_some() { 0 } else { ABSENT }),
            action: Cell::new(Action::Keep),
            ttl_ms: Cell::new(0),
            bytes: PhantomData,
        }
    }

    /// Returns the same record with some milliseconds left until it expires, for a test.
    pub fn expiring(self, ttl_ms: u64) -> Self {
        Record { ttl_ms: Cell::new(ttl_ms), ..self }
    }

    /// The key.
    pub fn key(&self) -> &'a [u8] {
        // The pointer comes from the host's frame or from a slice, and both live for 'a.
        unsafe { bytes(self.key, self.key_len) }
    }

    /// The value, or `None` if the key is absent.
    pub fn value(&self) -> Option<&'a [u8]> {
        // The pointer comes from the host's frame or from a slice, and both live for 'a.
        (self.flags.get() & ABSENT == 0).then(|| unsafe { bytes(self.value.get(), self.value_len.get()) })
    }

    /// The milliseconds left until the key expires, or 0 if it never does.
    pub fn ttl_ms(&self) -> u64 {
        self.ttl_ms.get()
    }

    /// The last change, for a test. A node discards it if the command refuses the call.
    pub fn action(&self) -> Action {
        self.action.get()
    }

    /// Stores a value. An existing key keeps its expiry time, and a new one gets the table's time to live.
    pub fn set(&self, value: impl IntoBytes<'a>) {
        let value = value.into_bytes();
        self.value.set(value.as_ptr());
        self.value_len.set(value.len() as u32);
        self.flags.set(self.flags.get() & !ABSENT);
        self.action.set(Action::Set);
    }

    /// Stores a value that expires after `ttl_ms` milliseconds, or never if that is 0. More than 100 years is a trap.
    pub fn set_with_ttl(&self, value: impl IntoBytes<'a>, ttl_ms: u64) {
        self.set(value);
        self.ttl_ms.set(ttl_ms);
        self.action.set(Action::SetWithTtl);
    }

    /// Removes the key.
    pub fn delete(&self) {
        self.ttl_ms.set(0);
        self.flags.set(self.flags.get() | ABSENT);
        self.action.set(Action::Delete);
    }
}

impl fmt::Debug for Record<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Record")
            .field("key", &self.key())
            .field("value", &self.value())
            .field("ttl_ms", &self.ttl_ms())
            .field("action", &self.action())
            .finish()
    }
}

/// Makes a slice of an address and a length. The address of no bytes may be null.
pub(crate) unsafe fn bytes<'a>(at: *const u8, len: u32) -> &'a [u8] {
    if len == 0 {
        return &[];
    }
    slice::from_raw_parts(at, len as usize)
}

/// The handler of a plugin whose author wrote none. For the macro.
#[doc(hidden)]
pub fn no_handler(_: Conflict) -> Verdict {
    Verdict::error("the plugin has no conflict handler")
}

/// Exports a plugin's `command`, `query` and `handler`, each of which is optional. A crate uses it once, in place of
/// [`handler!`](crate::handler). For other targets than WebAssembly it only checks the types.
///
/// A command or query takes a [`Call`] and returns a `Result` of text or bytes, borrowed or owned. `Ok` is the reply.
/// `Err` refuses the call: the caller sees the reason, and nothing is written.
///
/// ```
/// use kvnode::Call;
///
/// kvnode::plugin!(command: swap);
///
/// fn swap(c: Call<'_>) -> Result<&[u8], &str> {
///     let old = c.records[0].value().ok_or("the key is absent")?;
///     c.records[0].set(c.arg);
///     Ok(old)
/// }
/// ```
#[macro_export]
macro_rules! plugin {
    ($($kind:ident: $function:path),+ $(,)?) => {
        $($crate::plugin!(@export $kind $function);)+
        $crate::plugin!(@default_handler $($kind)+);
    };

    (@export handler $function:path) => { $crate::handler!($function); };
    (@export command $function:path) => { $crate::plugin!(@function "command" $function); };
    (@export query $function:path) => { $crate::plugin!(@function "query" $function); };
    (@export $kind:ident $function:path) => {
        compile_error!(concat!("a plugin has no ", stringify!($kind), ": use command, query or handler"));
    };

    (@default_handler) => { $crate::handler!($crate::no_handler); };
    (@default_handler handler $($rest:ident)*) => {};
    (@default_handler $other:ident $($rest:ident)*) => { $crate::plugin!(@default_handler $($rest)*); };

    (@function $name:literal $function:path) => {
        const _: () = {
            #[allow(dead_code)]
            fn kvnode_answer(c: $crate::Call<'_>) -> ::core::result::Result<&[u8], &[u8]> {
                $function(c).map($crate::IntoBytes::into_bytes).map_err($crate::IntoBytes::into_bytes)
            }

            #[cfg(target_arch = "wasm32")]
            #[export_name = $name]
            unsafe extern "C" fn kvnode_export(frame: u32) -> i32 {
                $crate::serve_call(frame, kvnode_answer)
            }
        };
    };
}
