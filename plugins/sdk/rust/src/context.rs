//! The table's handler configuration, the field stamps, and the overlaps that a handler reports.

use core::fmt;

use crate::{Answer, Conflict, Stamp, Verdict};

/// The most bytes that the list of overlaps can have, with a line end after each place.
pub(crate) const OVERLAP_BYTES: usize = 4096;

/// The part of a document for which json-merge calls a handler. The versions and the base have only its JSON.
#[derive(Clone, Copy, Debug, Default)]
pub struct RawPlace<'a> {
    /// The path of the rule, such as `/lines/*/price`.
    pub rule: &'a [u8],
    /// The actual place, such as `/lines/2/price`.
    pub pointer: &'a [u8],
    /// What json-merge offers. [`Verdict::Keep`] takes it.
    pub merged: &'a [u8],
}

/// The optional second parameter of a handler.
///
/// ```
/// use kvnode::{Conflict, Context, Verdict};
///
/// kvnode::handler!(newest);
///
/// fn newest<'a>(c: Conflict<'a>, cx: &mut Context) -> Verdict<'a> {
///     cx.overlap("/title");
///     Verdict::Set(c.versions[c.versions.len() - 1].value())
/// }
/// ```
pub struct Context<'a> {
    /// The table's handler configuration, which is empty if it has none. See [`check_config!`](crate::check_config).
    pub config: &'a [u8],
    /// The newest known change of up to 128 places. See [`list_changes!`](crate::list_changes).
    pub stamps: &'a [Stamp],
    /// If there are stamps, the index of the version whose change is being applied to the other.
    pub edit: usize,
    /// It is set in a call for a rule `own`. See [`merge_rules!`](crate::merge_rules).
    pub place: Option<RawPlace<'a>>,
    count: u32,
    len: usize,
    list: [u8; OVERLAP_BYTES],
}

impl<'a> Context<'a> {
    /// Makes a context with this configuration, for a test.
    pub fn new(config: &'a (impl AsRef<[u8]> + ?Sized)) -> Self {
        Context {
            config: config.as_ref(),
            stamps: &[],
            edit: 0,
            place: None,
            count: 0,
            len: 0,
            list: [0; OVERLAP_BYTES],
        }
    }

    /// Returns the stamp of a place, if there is one.
    pub fn stamp_at(&self, place: u64) -> Option<&'a Stamp> {
        self.stamps.iter().find(|stamp| stamp.change.place == place)
    }

    /// Reports that the handler had to choose between changes at a place, such as a JSON Pointer or a line number. It counts only with
    /// [`Verdict::Set`]. A place that no longer fits in 4 KiB, or has a line end in it, is counted but not listed.
    pub fn overlap(&mut self, place: impl AsRef<[u8]>) {
        let place = place.as_ref();
        self.count = self.count.saturating_add(1);
        if place.len() >= OVERLAP_BYTES - self.len || place.contains(&b'\n') {
            return;
        }
        let end = self.len + place.len();
        self.list[self.len..end].copy_from_slice(place);
        self.list[end] = b'\n';
        self.len = end + 1;
    }

    /// Returns how many overlaps were reported.
    pub fn num_overlaps(&self) -> u32 {
        self.count
    }

    /// Returns the places that are listed, each followed by a line end.
    pub fn overlaps(&self) -> &[u8] {
        &self.list[..self.len]
    }
}

impl fmt::Debug for Context<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context")
            .field("config", &self.config)
            .field("num_overlaps", &self.count)
            .field("overlaps", &self.overlaps())
            .finish()
    }
}

/// A handler with or without a [`Context`]. `Signature` only tells the two implementations apart. For the macro.
#[doc(hidden)]
pub trait Handler<'a, Signature> {
    fn resolve(self, c: Conflict<'a>, cx: &mut Context<'a>) -> Verdict<'a>;
}

impl<'a, A: Answer<'a>, F: FnOnce(Conflict<'a>) -> A> Handler<'a, (A,)> for F {
    fn resolve(self, c: Conflict<'a>, _: &mut Context<'a>) -> Verdict<'a> {
        self(c).into_verdict()
    }
}

impl<'a, A: Answer<'a>, F: FnOnce(Conflict<'a>, &mut Context<'a>) -> A> Handler<'a, (A, ())> for F {
    fn resolve(self, c: Conflict<'a>, cx: &mut Context<'a>) -> Verdict<'a> {
        self(c, cx).into_verdict()
    }
}

/// Lets tables configure the handler. The node calls a function from `&[u8]` to `Result<(), E>` before it accepts a configuration. `E` is text
/// or bytes, borrowed or owned, and is the reason for refusing. A crate uses it once, next to [`handler!`](crate::handler) or
/// [`plugin!`](crate::plugin).
///
/// ```
/// kvnode::check_config!(check);
///
/// fn check(config: &[u8]) -> Result<(), &str> {
///     match config {
///         b"oldest" | b"newest" => Ok(()),
///         _ => Err("use oldest or newest"),
///     }
/// }
/// ```
#[macro_export]
macro_rules! check_config {
    ($check:path) => {
        const _: () = {
            #[allow(dead_code)]
            fn kvnode_answer(c: $crate::Call<'_>) -> ::core::result::Result<&[u8], &[u8]> {
                $check(c.arg).map(|()| &[][..]).map_err($crate::IntoBytes::into_bytes)
            }

            // Its frame is that of a function without keys.
            #[cfg(target_arch = "wasm32")]
            #[export_name = "check_config"]
            unsafe extern "C" fn kvnode_export(frame: u32) -> i32 {
                $crate::serve_call(frame, kvnode_answer)
            }
        };
    };
}

/// Lets json-merge merge the documents, with this configuration. The handler is called only for the paths with the rule
/// `own`, and gets [`Context::place`]. `json_merge!` is the typed form.
///
/// ```
/// kvnode::merge_rules!(r#"{"/notes": "prose", "/status": "own"}"#);
/// ```
#[macro_export]
macro_rules! merge_rules {
    ($rules:expr) => {
        const _: () = {
            #[allow(dead_code)]
            fn kvnode_answer() -> &'static [u8] {
                $crate::IntoBytes::into_bytes($rules)
            }

            #[cfg(target_arch = "wasm32")]
            #[export_name = "merge_rules"]
            unsafe extern "C" fn kvnode_export(frame: u32) -> i32 {
                $crate::serve_rules(frame, kvnode_answer())
            }
        };
    };
}
