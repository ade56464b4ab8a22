//! The module's side of the contract: what the macros `handler` and `plugin` export, and the log.

use core::cell::UnsafeCell;
use core::mem::size_of;
use core::slice;

use crate::context::OVERLAP_BYTES;
use crate::function::bytes;
use crate::write::Blob;
use crate::{Call, Change, Changes, Conflict, Context, Edit, Record, Stamp, Verdict, Version};
use crate::{Field, RawPlace, User, Write};

/// The fixed part of the call frame; the versions follow it, and after them the base, when there is one.
/// In the frame of a function, `n` records follow instead.
#[repr(C)]
struct Header {
    size: u32,
    n: u32,
    key: *const u8,
    key_len: u32,
    arg: *const u8,
    arg_len: u32,
    now: u64,
    seed: u64,
    out: *const u8,
    out_len: u32,
    reply: *const u8,
    reply_len: u32,
    aux: u32,
    flags: u32,
}

/// The flag of a frame that has a base.
const BASE: u32 = 1;

/// The flag of a frame whose key every side has made anew.
const NEW: u32 = 2;

/// The flag of a frame that has field stamps.
const STAMPS: u32 = 4;

/// What follows the versions and the base in such a frame. The stamps come next.
#[repr(C)]
struct StampsHeader {
    n: u32,
    edit: u32,
}

/// The flag of a frame in which the rule, the pointer and the offer of a place follow instead.
const PLACE: u32 = 8;

/// What follows them in the frame of `check_write`. The changes and the members come next.
#[repr(C)]
struct WriteHeader<'a> {
    user: Blob<'a>,
    role: Blob<'a>,
    claims: Blob<'a>,
    flags: u32,
    changes: u32,
    members: u32,
    padding: u32,
}

/// The flag of a write by an end user.
const END_USER: u32 = 1;

const _: [(); 40] = [(); size_of::<WriteHeader>()];
const _: [(); 24] = [(); size_of::<Field>()];
const _: [(); 24] = [(); size_of::<Change>()];
const _: [(); 40] = [(); size_of::<Stamp>()];
const _: [(); 64] = [(); size_of::<Header>()];
const _: [(); 32] = [(); size_of::<Version>()];
const _: [(); 32] = [(); size_of::<Record>()];

const PAGE: u32 = 65536;

/// Memory that the host reads or writes between calls.
struct Buffer<T>(UnsafeCell<T>);

// A module has one thread.
unsafe impl<T> Sync for Buffer<T> {}

/// The host's buffer for all but the largest frames.
static BUFFER: Buffer<[u64; PAGE as usize / 8]> = Buffer(UnsafeCell::new([0; PAGE as usize / 8]));

/// The list of overlaps, which must outlive the handler's `Context`.
static OVERLAPS: Buffer<[u8; OVERLAP_BYTES]> = Buffer(UnsafeCell::new([0; OVERLAP_BYTES]));

/// The list of an edit's changes.
static CHANGES: Buffer<Changes> = Buffer(UnsafeCell::new(Changes::EMPTY));

/// Returns the address of a buffer of n bytes for the host, or 0 when the memory limit is reached. For the macro.
#[doc(hidden)]
pub fn alloc(n: u32) -> u32 {
    if n <= PAGE {
        return BUFFER.0.get() as u32;
    }
    match core::arch::wasm32::memory_grow(0, ((n - 1) / PAGE + 1) as usize) {
        usize::MAX => 0,
        page => page as u32 * PAGE,
    }
}

/// Decodes the frame at this address, asks the handler, and writes its verdict into the frame. For the macro.
///
/// # Safety
///
/// The frame is one that a host wrote into the buffer that `alloc` returned last.
#[doc(hidden)]
pub unsafe fn serve(frame: u32, handler: for<'a> fn(Conflict<'a>, &mut Context<'a>) -> Verdict<'a>) -> i32 {
    report_panics();
    let header = &mut *(frame as *mut Header);
    let (first, n) = ((header as *const Header).add(1) as *const Version, header.n as usize);
    let base = if header.flags & BASE != 0 { Some(&*first.add(n)) } else { None };
    let conflict = Conflict {
        key: slice::from_raw_parts(header.key, header.key_len as usize),
        versions: slice::from_raw_parts(first, n),
        base,
        is_new: header.flags & NEW != 0,
        now: header.now,
        seed: header.seed,
    };
    let mut context = Context::new(bytes(header.arg, header.arg_len));
    let extension = first.add(n + usize::from(base.is_some()));
    if header.flags & PLACE != 0 {
        let [rule, pointer, merged] = *(extension as *const [Blob; 3]);
        context.place = Some(RawPlace { rule: rule.get(), pointer: pointer.get(), merged: merged.get() });
    }
    if header.flags & STAMPS != 0 {
        let list = extension as *const StampsHeader;
        context.stamps = slice::from_raw_parts(list.add(1) as *const Stamp, (*list).n as usize);
        context.edit = (*list).edit as usize;
    }
    match handler(conflict, &mut context) {
        Verdict::Keep => 0,
        Verdict::Set(value) => {
            header.out = value.as_ptr();
            header.out_len = value.len() as u32;
            let places = context.overlaps();
            let list = &mut *OVERLAPS.0.get();
            list[..places.len()].copy_from_slice(places);
            header.reply = list.as_ptr();
            header.reply_len = places.len() as u32;
            header.aux = context.num_overlaps();
            1
        }
        Verdict::Delete => 2,
        Verdict::Pick(index) => {
            header.aux = index as u32;
            3
        }
        Verdict::Error(text) => {
            header.reply = text.as_ptr();
            header.reply_len = text.len() as u32;
            -1
        }
    }
}

/// Runs a function on the frame at this address, and writes its reply or refusal into the frame. For the macro.
///
/// # Safety
///
/// As for `serve`.
#[doc(hidden)]
pub unsafe fn serve_call(frame: u32, function: fn(Call<'_>) -> Result<&[u8], &[u8]>) -> i32 {
    report_panics();
    let first = (frame as *const Header).add(1) as *const Record;
    let header = &mut *(frame as *mut Header);
    let answer = function(Call {
        arg: bytes(header.arg, header.arg_len),
        records: slice::from_raw_parts(first, header.n as usize),
        now: header.now,
        seed: header.seed,
    });
    let (status, text) = match answer {
        Ok(reply) => (0, reply),
        Err(reason) => (-1, reason),
    };
    header.reply = text.as_ptr();
    header.reply_len = text.len() as u32;
    status
}

/// Lists the changes of the edit in the frame at this address, and writes them into the frame. For the macro.
///
/// # Safety
///
/// As for `serve`.
#[doc(hidden)]
pub unsafe fn serve_changes(frame: u32, list: for<'a> fn(Edit<'a>, &mut Changes) -> Result<(), &'a [u8]>) -> i32 {
    report_panics();
    let [value, base] = &*((frame as *const Header).add(1) as *const [Version; 2]);
    let header = &mut *(frame as *mut Header);
    let (key, config) = (bytes(header.key, header.key_len), bytes(header.arg, header.arg_len));
    let changes = &mut *CHANGES.0.get(); // empty, since the host resets the memory before each such call
    if let Err(reason) = list(Edit { key, base: base.value(), value: value.value(), config }, changes) {
        header.reply = reason.as_ptr();
        header.reply_len = reason.len() as u32;
        return -1;
    }
    header.out = changes.as_slice().as_ptr() as *const u8;
    header.out_len = core::mem::size_of_val(changes.as_slice()) as u32;
    0
}

/// Writes the rules for json-merge into the frame at this address. For the macro.
///
/// # Safety
///
/// As for `serve`.
#[doc(hidden)]
pub unsafe fn serve_rules(frame: u32, rules: &'static [u8]) -> i32 {
    let header = &mut *(frame as *mut Header);
    header.out = rules.as_ptr();
    header.out_len = rules.len() as u32;
    0
}

/// Checks the write in the frame at this address, and writes a refusal into the frame. For the macro.
///
/// # Safety
///
/// As for `serve`.
#[doc(hidden)]
pub unsafe fn serve_write(frame: u32, check: fn(Write<'_>) -> Result<(), &[u8]>) -> i32 {
    report_panics();
    let first = (frame as *const Header).add(1) as *const Version;
    let header = &mut *(frame as *mut Header);
    let versions = slice::from_raw_parts(first, 1 + usize::from(header.flags & BASE != 0));
    let record = first.add(versions.len()) as *const WriteHeader;
    let (fields, record) = (record.add(1) as *const Field, &*record);
    let write = Write {
        key: bytes(header.key, header.key_len),
        before: versions.get(1).map(Version::value),
        after: (!versions[0].deleted()).then(|| versions[0].value()),
        user: User {
            name: record.user.text(),
            role: record.role.text(),
            claims: record.claims.text(),
            is_end_user: record.flags & END_USER != 0,
        },
        now: header.now,
        expires: versions[0].expires(),
        config: bytes(header.arg, header.arg_len),
        changes: slice::from_raw_parts(fields, record.changes as usize),
        members: slice::from_raw_parts(fields.add(record.changes as usize), record.members as usize),
    };
    if let Err(reason) = check(write) {
        header.reply = reason.as_ptr();
        header.reply_len = reason.len() as u32;
        return -1;
    }
    0
}

#[link(wasm_import_module = "kvnode")]
extern "C" {
    #[link_name = "log"]
    fn host_log(level: i32, text: *const u8, len: u32);
}

const ERROR: i32 = 3;

/// Writes a line to the node's log, at level 0 (debug) to 3 (error). A node prints some lines a second of at most 1 KiB.
pub fn log(level: i32, text: &str) {
    unsafe { host_log(level, text.as_ptr(), text.len() as u32) }
}

/// Puts a panic's message and location into the reason of the trap, which is one line of at most 1 KiB.
#[cfg(feature = "std")]
fn report_panics() {
    const MAX_MESSAGE_BYTES: usize = 600;
    std::panic::set_hook(Box::new(|info| {
        let formatted = info.payload().downcast_ref::<String>().map(String::as_str);
        let message = formatted.or_else(|| info.payload().downcast_ref::<&str>().copied()).unwrap_or("no message");
        let start = message.char_indices().take_while(|&(at, _)| at < MAX_MESSAGE_BYTES);
        let message: String = start.map(|(_, c)| if c == '\n' { ' ' } else { c }).collect();
        let (file, line) = info.location().map_or(("", 0), |at| (at.file(), at.line()));
        log(ERROR, &format!("panic: {message} (at {file}:{line})"));
    }));
}

#[cfg(not(feature = "std"))]
fn report_panics() {}

/// Reports the location without `core::fmt`, which is larger than most modules that have no heap.
#[cfg(not(feature = "std"))]
#[panic_handler]
fn panic(info: &core::panic::PanicInfo) -> ! {
    let (file, line) = info.location().map_or(("", 0), |at| (at.file(), at.line()));
    let digits = (0..10).rev().filter_map(|n| line.checked_div(10u32.pow(n))).filter(|&n| n > 0);
    let text = "panic (at ".bytes().chain(file.bytes()).chain([b':']).chain(digits.map(|n| b'0' + (n % 10) as u8));
    let (mut buffer, mut len) = ([0; 256], 0);
    for (slot, byte) in buffer.iter_mut().zip(text.chain([b')'])) {
        *slot = byte;
        len += 1;
    }
    unsafe { host_log(ERROR, buffer.as_ptr(), len) };
    core::arch::wasm32::unreachable()
}
