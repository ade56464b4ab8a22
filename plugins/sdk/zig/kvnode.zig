//! What a plugin written in Zig imports. For functions, see plugin. A whole handler:
//!
//!     const kvnode = @import("kvnode");
//!     pub const panic = kvnode.panic;
//!
//!     comptime {
//!         kvnode.handler(newest);
//!     }
//!
//!     fn newest(c: kvnode.Conflict) kvnode.Verdict {
//!         return .{ .pick = c.versions.len - 1 };
//!     }
//!
//! built with plugins/sdk/zig/build.sh handler.zig handler.wasm; README.md has the compiler's own command.
//!
//! A handler is a pure function of the conflict: it reaches nothing outside, and nothing that it stores survives the
//! call. A panic is a trap, which restarts the node that merges: a handler that merely cannot decide answers .fail, or
//! returns an error, whose name people read.
const std = @import("std");
const builtin = @import("builtin");

const guest = builtin.target.cpu.arch == .wasm32;

// Zig 0.14 has renamed the tags of types and calling conventions, and its @export takes a pointer.
const since_0_14 = @hasField(std.builtin.Type, "fn");
const c_convention: std.builtin.CallingConvention = if (since_0_14) .c else .C;
const inline_convention: std.builtin.CallingConvention = if (since_0_14) .@"inline" else .Inline;
const function_tag: std.builtin.TypeId = if (since_0_14) .@"fn" else .Fn;
const error_union_tag: std.builtin.TypeId = if (since_0_14) .error_union else .ErrorUnion;

fn exportAs(comptime name: []const u8, comptime function: anytype) void {
    const exported = if (since_0_14) &function else function;
    @export(exported, .{ .name = name });
}

/// One of the concurrent versions of a key, or their base. In a module it is the host's own record.
pub const Version = extern struct {
    /// The hybrid time of the write: a number to compare, not a calendar.
    time: u64,
    /// Which incarnation of a node wrote it.
    origin: u64,
    ptr: [*]const u8,
    len: u32,
    flags: u32 = 0,
    /// What expires reads. A test points it to a moment.
    expires_ptr: ?*const u64 = null,

    /// Returns the value; empty for a delete.
    pub fn value(v: *const Version) []const u8 {
        return v.ptr[0..v.len];
    }

    /// Returns whether this version is a delete. Only tables with deletes = visible show them.
    pub fn deleted(v: *const Version) bool {
        return v.flags & 1 != 0;
    }

    /// Returns when this version expires, in Unix milliseconds; 0 for never, as with every delete and base.
    pub fn expires(v: *const Version) u64 {
        return if (v.expires_ptr) |moment| moment.* else 0;
    }

    /// Makes a version for a test.
    pub fn init(text: []const u8, time: u64, origin: u64) Version {
        return .{ .time = time, .origin = origin, .ptr = text.ptr, .len = @intCast(text.len) };
    }

    /// Makes a version that is a delete, for a test.
    pub fn delete(time: u64, origin: u64) Version {
        return .{ .time = time, .origin = origin, .ptr = "", .len = 0, .flags = 1 };
    }
};

/// What a handler decides about.
pub const Conflict = struct {
    key: []const u8,
    /// Two or more versions, ascending by time and origin on every node: the last is the newest.
    versions: []const Version,
    /// The value that all versions overwrote, where the node still knows it; it may be a delete.
    base: ?*const Version = null,
    /// Whether there never was a base: every side has made the key anew, and all that they have are additions. With neither this nor a base,
    /// what one side lacks may have been removed there, and nobody can tell: a handler that merges three ways decides where that makes no
    /// difference, and else answers .fail.
    is_new: bool = false,
    /// The time of the newest version. There is no other clock.
    now: u64,
    /// The same number on every node for the same conflict: seed random decisions with it.
    seed: u64 = 1,
    /// Memory of this call: its end frees all of it. The first 60 KiB are cheap.
    allocator: std.mem.Allocator,
    /// The table's handler configuration, which is empty if it has none. See checkConfig.
    config: []const u8 = "",
    /// Where overlap reports to. A test that wants to see them points it to an Overlaps.
    overlaps: ?*Overlaps = null,
    /// The field stamps, ascending by place. See listChanges.
    stamps: []const Stamp = &.{},
    /// With stamps, the index of the version whose change is being applied to the other.
    edit: usize = 0,
    /// The place that a rule is called for, or null if the versions are whole values. See mergeRules.
    place: ?Place = null,

    /// Returns the newest known change of a place.
    pub fn stamp(c: Conflict, place: u64) ?Stamp {
        var rest = c.stamps;
        while (rest.len > 0) {
            const middle = rest.len / 2;
            if (rest[middle].change.place == place) return rest[middle];
            rest = if (rest[middle].change.place < place) rest[middle + 1 ..] else rest[0..middle];
        }
        return null;
    }

    /// Reports that the handler had to choose between changes at a place, such as a JSON Pointer or a line number. It counts only with the
    /// verdict .set. The place is copied. One that no longer fits in 4 KiB, or has a line end in it, is counted but not listed.
    pub fn overlap(c: Conflict, place: []const u8) void {
        const all = c.overlaps orelse return;
        all.count +|= 1;
        if (place.len >= all.bytes.len - all.len or std.mem.indexOfScalar(u8, place, '\n') != null) return;
        @memcpy(all.bytes[all.len..][0..place.len], place);
        all.bytes[all.len + place.len] = '\n';
        all.len += place.len + 1;
    }

    /// Returns how many bytes the values of the versions and of the base have together. Fuel is used up by more of them: answer .fail for what
    /// is too much.
    pub fn size(c: Conflict) usize {
        var n: usize = if (c.base) |base| base.len else 0;
        for (c.versions) |v| n += v.len;
        return n;
    }

    /// Makes a conflict for a test. Its base is not known, unless you set base or is_new.
    pub fn init(allocator: std.mem.Allocator, key: []const u8, versions: []const Version) Conflict {
        return .{ .key = key, .versions = versions, .now = versions[versions.len - 1].time, .allocator = allocator };
    }
};

/// The overlaps that a handler has reported.
pub const Overlaps = struct {
    /// How many there are, listed or not.
    count: u32 = 0,
    len: usize = 0,
    bytes: [4096]u8 = undefined,

    /// Returns the places that are listed, each followed by a line end.
    pub fn list(all: *const Overlaps) []const u8 {
        return all.bytes[0..all.len];
    }
};

/// A handler's decision. All bytes are the handler's, and live until the call ends.
pub const Verdict = union(enum) {
    /// Decides nothing: all versions stay, and readers see the newest and that there are others.
    keep,
    /// These bytes are what readers see.
    set: []const u8,
    /// The key becomes absent for readers.
    delete,
    /// The version of this index is what readers see. An index that does not exist is a trap.
    pick: usize,
    /// The handler cannot decide, and says why: all versions stay. It is no trap.
    fail: []const u8,
};

/// Makes a function from Conflict to Verdict, or to an error union of it, the handler of this module. A module calls it
/// once, in a comptime block. For other targets than WebAssembly it does nothing.
pub fn handler(comptime decide: anytype) void {
    const exports = struct {
        fn version() callconv(c_convention) i32 {
            return 1;
        }

        fn handleConflict(frame: *Frame) callconv(c_convention) i32 {
            return frame.answer(@call(ownFrame(decide), decide, .{frame.conflict()}));
        }
    };
    if (guest) {
        exportAs("kv_abi_version", exports.version);
        exportAs("kv_alloc", alloc);
        exportAs("handle_conflict", exports.handleConflict);
    }
}

/// Keeps a function from being inlined unless it asks for that, so that a trap can name it.
fn ownFrame(comptime function: anytype) std.builtin.CallModifier {
    const info = @typeInfo(@TypeOf(function));
    if (info != function_tag) return .auto;
    const convention = @field(info, @tagName(function_tag)).calling_convention;
    return if (std.meta.eql(convention, inline_convention)) .auto else .never_inline;
}

/// Declares the handler three-way: given two versions and a base, it applies to one the change that the other made to the
/// base. Its tables then merge three-way by default. A module calls it once, in a comptime block.
pub fn threeWay() void {
    const exports = struct {
        fn marker() callconv(c_convention) void {}
    };
    if (guest) exportAs("merge_three_way", exports.marker);
}

/// Lets tables configure the handler. The node calls check(allocator, config) before it accepts a configuration. It returns null to accept it,
/// and otherwise the reason, or an error, whose name is the reason. A module calls it once, in a comptime block.
pub fn checkConfig(comptime check: anytype) void {
    const exports = struct {
        // Its frame is that of a function without keys.
        fn serve(c: Call) !Answer {
            const outcome: anyerror!?[]const u8 = check(c.allocator, c.arg);
            return if (try outcome) |reason| .{ .refuse = reason } else .{ .reply = "" };
        }
    };
    exportFunction("check_config", exports.serve);
}

/// One difference between an edit's base and its value.
pub const Change = extern struct {
    /// The handler's own hashes of a place and of its new value.
    place: u64,
    value: u64,
    kind: enum(u32) { changed, added, removed } = .changed,
    padding: u32 = 0,
};

/// The newest known change of a place.
pub const Stamp = extern struct {
    change: Change,
    time: u64,
    /// A write that is retried gets a later time with each attempt. This is the earliest that the edit may have seen.
    earliest: u64,
};

/// A write whose changes the node asks for.
pub const Edit = struct {
    key: []const u8,
    /// What the client had read, and what it has saved.
    base: []const u8,
    value: []const u8,
    config: []const u8 = "",
    allocator: std.mem.Allocator,
};

/// Hashes a place or a value, with 64-bit FNV-1a.
pub fn hash(bytes: []const u8) u64 {
    return std.hash.Fnv1a_64.hash(bytes);
}

/// Makes the node call list(edit) for each edit. It returns a slice of Change that is not on the stack, of which the
/// node reads 128. After an error, the edit is saved without stamps. A module calls this once, in a comptime block.
pub fn listChanges(comptime list: anytype) void {
    const exports = struct {
        fn serve(frame: *Frame) callconv(c_convention) i32 {
            const outcome: anyerror![]const Change = @call(ownFrame(list), list, .{frame.edit()});
            const changes = outcome catch |e| return frame.finish(e);
            return frame.output(std.mem.sliceAsBytes(changes));
        }
    };
    if (guest) exportAs("list_changes", exports.serve);
}

/// A value that both sides have changed. The conflict's two versions and its base have only the JSON of that value.
pub const Place = struct {
    /// The path as the rules have it.
    rule: []const u8,
    /// The JSON Pointer of the value in the result.
    pointer: []const u8,
    /// json-merge's result, which .keep takes.
    merged: []const u8,
};

/// Lets json-merge merge the documents with this configuration. The handler is then called only for the paths with the
/// rule "own". A module calls this once, in a comptime block.
pub fn mergeRules(comptime rules: []const u8) void {
    const exports = struct {
        fn serve(frame: *Frame) callconv(c_convention) i32 {
            return frame.output(rules);
        }
    };
    if (guest) exportAs("merge_rules", exports.serve);
}

/// A place in a JSON document, with its JSON before and after a write. That is null where it is absent.
pub const Field = struct {
    pointer: []const u8,
    before: ?[]const u8 = null,
    after: ?[]const u8 = null,

    /// Returns whether the field is at, within or around the place of a pointer.
    fn affects(field: Field, pointer: []const u8) bool {
        var asked = std.mem.splitScalar(u8, pointer, '/');
        var found = std.mem.splitScalar(u8, field.pointer, '/');
        while (asked.next()) |token| {
            const name = found.next() orelse break;
            if (!std.mem.eql(u8, token, "*") and !std.mem.eql(u8, token, name)) return false;
        }
        return true;
    }
};

/// Who writes.
pub const User = struct {
    /// Empty in a cluster without users.
    name: []const u8 = "",
    /// The role in the key's space or record, or empty.
    role: []const u8 = "",
    /// A JSON object, or empty.
    claims: []const u8 = "",
    is_end_user: bool = false,
};

/// What a check decides about.
pub const Write = struct {
    key: []const u8,
    /// Null if the key is created.
    before: ?[]const u8,
    /// Null if the key is deleted.
    after: ?[]const u8,
    /// The places at which the two values differ.
    changes: []const Field,
    /// Either all members of the top-level object, or none.
    members: []const Field = &.{},
    user: User = .{},
    /// The node's time, and the new expiry time or 0, in Unix milliseconds.
    now: u64 = 0,
    expires: u64 = 0,
    config: []const u8 = "",
    allocator: std.mem.Allocator,

    /// Returns whether the value at a JSON Pointer may have changed. "*" matches any member or element. It is also true
    /// if something around the value was added, removed or replaced, and for a pointer that lacks its first "/".
    pub fn changed(w: Write, pointer: []const u8) bool {
        if (pointer.len > 0 and pointer[0] != '/') return true;
        for (w.changes) |change| {
            if (change.affects(pointer)) return true;
        }
        return false;
    }

    /// Returns the top-level member with a pointer such as "/status". If members is empty, the values may still have it.
    pub fn member(w: Write, pointer: []const u8) ?Field {
        for (w.members) |field| {
            if (std.mem.eql(u8, field.pointer, pointer)) return field;
        }
        return null;
    }
};

/// Makes the node call check(write) before it accepts a write to a three-way table. It returns null to accept it, and
/// otherwise the reason, or an error, whose name is the reason. A module calls this once, in a comptime block.
pub fn checkWrite(comptime check: anytype) void {
    const exports = struct {
        fn serve(frame: *Frame) callconv(c_convention) i32 {
            return frame.finish(decide(frame));
        }

        fn decide(frame: *Frame) !Answer {
            const outcome: anyerror!?[]const u8 = @call(ownFrame(check), check, .{try frame.write()});
            return if (try outcome) |reason| .{ .refuse = reason } else .{ .reply = "" };
        }
    };
    if (guest) exportAs("check_write", exports.serve);
}

/// One key of a call. If a command changes it several times, the last change counts. A change in a query is a trap.
/// In a module it is the host's own record: change it through a pointer, and only with its methods.
pub const Record = extern struct {
    key_ptr: [*]const u8,
    key_len: u32,
    value_ptr: [*]const u8,
    value_len: u32,
    flags: u32 = 0,
    /// The last change, for a test. A node discards it if the command refuses the call.
    action: enum(u32) { keep, set, delete, set_with_ttl } = .keep,
    /// The milliseconds left until the key expires, or 0 if it never does.
    ttl_ms: u64 = 0,

    const absent: u32 = 1;

    /// Returns the key.
    pub fn key(r: *const Record) []const u8 {
        return r.key_ptr[0..r.key_len];
    }

    /// Returns the value, or null if the key is absent.
    pub fn value(r: *const Record) ?[]const u8 {
        return if (r.flags & absent != 0) null else r.value_ptr[0..r.value_len];
    }

    /// Stores a value, which must not be on the stack. An existing key keeps its expiry time, and a new one gets the
    /// table's time to live.
    pub fn set(r: *Record, bytes: []const u8) void {
        r.value_ptr = bytes.ptr;
        r.value_len = @intCast(bytes.len);
        r.flags &= ~absent;
        r.action = .set;
    }

    /// Stores a value that expires after ttl_ms milliseconds, or never if that is 0. More than 100 years is a trap.
    pub fn setWithTtl(r: *Record, bytes: []const u8, ttl_ms: u64) void {
        r.set(bytes);
        r.ttl_ms = ttl_ms;
        r.action = .set_with_ttl;
    }

    /// Removes the key.
    pub fn delete(r: *Record) void {
        r.flags |= absent;
        r.ttl_ms = 0;
        r.action = .delete;
    }

    /// Makes a record for a test. The key is absent if text is null.
    pub fn init(name: []const u8, text: ?[]const u8) Record {
        const bytes = text orelse "";
        return .{
            .key_ptr = name.ptr,
            .key_len = @intCast(name.len),
            .value_ptr = bytes.ptr,
            .value_len = @intCast(bytes.len),
            .flags = if (text == null) absent else 0,
        };
    }
};

/// A function's input.
pub const Call = struct {
    /// The caller's argument.
    arg: []const u8,
    /// The keys of the call, from 1 to 64, in the caller's order. Do not reorder them: the node matches them by position.
    records: []Record,
    /// The time in Unix milliseconds. It can step back between calls.
    now: u64 = 0,
    /// A random number for each run.
    seed: u64 = 1,
    /// Memory for values and the reply, which is freed after the call. The first 60 KiB are cheap.
    allocator: std.mem.Allocator,
};

/// A function's result. The node copies the bytes after the function has returned, so they must not be on the stack.
pub const Answer = union(enum) {
    /// Answers the caller, and lets the node store the changes.
    reply: []const u8,
    /// Gives the caller an error with this reason, and discards the changes.
    refuse: []const u8,
};

/// Exports a plugin's command, query and handler, each of which is optional. A module calls it once, in a comptime block,
/// in place of handler:
///
///     kvnode.plugin(.{ .command = take, .query = total });
///
/// A command or query takes a Call and returns an Answer, or an error union of it. An error refuses the call with its name.
pub fn plugin(comptime parts: anytype) void {
    const Parts = @TypeOf(parts);
    inline for (std.meta.fields(Parts)) |field| {
        if (std.mem.eql(u8, field.name, "command") or std.mem.eql(u8, field.name, "query")) {
            exportFunction(field.name, @field(parts, field.name));
        } else if (!std.mem.eql(u8, field.name, "handler")) {
            @compileError("a plugin has no " ++ field.name ++ ": use command, query or handler");
        }
    }
    handler(if (@hasField(Parts, "handler")) parts.handler else noHandler);
}

fn exportFunction(comptime name: []const u8, comptime function: anytype) void {
    const exports = struct {
        fn serve(frame: *Frame) callconv(c_convention) i32 {
            return frame.finish(function(frame.call()));
        }
    };
    if (guest) exportAs(name, exports.serve);
}

fn noHandler(_: Conflict) Verdict {
    return .{ .fail = "the plugin has no conflict handler" };
}

/// Bytes in a frame.
const Blob = extern struct {
    ptr: [*]const u8,
    len: u32,

    fn bytes(b: Blob) []const u8 {
        return if (b.len == 0) "" else b.ptr[0..b.len];
    }
};

/// A part of a value.
const Span = extern struct {
    offset: u32,
    len: u32,

    fn of(s: Span, value: ?[]const u8) ?[]const u8 {
        return if (s.len == 0) null else value.?[s.offset..][0..s.len];
    }
};

// The records that can follow a frame's versions.
const StampsRecord = extern struct { count: u32, edit: u32 };
const PlaceRecord = extern struct { rule: Blob, pointer: Blob, merged: Blob };
const WriteRecord = extern struct { user: Blob, role: Blob, claims: Blob, flags: u32, changes: u32, members: u32, padding: u32 };
const FieldRecord = extern struct { pointer: Blob, before: Span, after: Span };

/// The host's bytes: the versions follow the fixed part, and after them the base, when there is one. In the frame of a
/// function, records follow instead.
const Frame = extern struct {
    size: u32,
    n: u32,
    key: [*]const u8,
    key_len: u32,
    arg: [*]const u8,
    arg_len: u32,
    now: u64,
    seed: u64,
    out: [*]const u8,
    out_len: u32,
    reply: [*]const u8,
    reply_len: u32,
    aux: u32,
    flags: u32,

    const has_stamps = 4;
    const has_place = 8;

    comptime {
        if (guest) {
            std.debug.assert(@sizeOf(Frame) == 64);
            std.debug.assert(@sizeOf(Version) == 32);
            std.debug.assert(@sizeOf(Record) == 32);
        }
    }

    fn conflict(f: *const Frame) Conflict {
        const first: [*]const Version = @ptrFromInt(@intFromPtr(f) + @sizeOf(Frame));
        const stamps = if (f.flags & has_stamps != 0) f.afterVersions(StampsRecord, 0)[0] else std.mem.zeroes(StampsRecord);
        reported.count = 0;
        reported.len = 0;
        return .{
            .key = f.key[0..f.key_len],
            .versions = first[0..f.n],
            .base = if (f.flags & 1 != 0) &first[f.n] else null,
            .is_new = f.flags & 2 != 0,
            .now = f.now,
            .seed = f.seed,
            .allocator = emptyHeap(),
            .config = f.argument(),
            .overlaps = &reported,
            .stamps = f.afterVersions(Stamp, @sizeOf(StampsRecord))[0..stamps.count],
            .edit = stamps.edit,
            .place = f.place(),
        };
    }

    /// Returns the records that start some bytes after those of the versions and the base.
    fn afterVersions(f: *const Frame, comptime T: type, offset: usize) [*]const T {
        return @ptrFromInt(@intFromPtr(f) + @sizeOf(Frame) + @sizeOf(Version) * (f.n + (f.flags & 1)) + offset);
    }

    fn place(f: *const Frame) ?Place {
        if (f.flags & has_place == 0) return null;
        const record = f.afterVersions(PlaceRecord, 0)[0];
        return .{ .rule = record.rule.bytes(), .pointer = record.pointer.bytes(), .merged = record.merged.bytes() };
    }

    fn edit(f: *const Frame) Edit {
        const c = f.conflict();
        return .{ .key = c.key, .base = c.base.?.value(), .value = c.versions[0].value(), .config = c.config, .allocator = c.allocator };
    }

    fn write(f: *const Frame) !Write {
        const c = f.conflict();
        const before = if (c.base) |base| base.value() else null;
        const after = if (c.versions[0].deleted()) null else c.versions[0].value();
        const record = f.afterVersions(WriteRecord, 0)[0];
        const fields = try c.allocator.alloc(Field, record.changes + record.members);
        for (fields, f.afterVersions(FieldRecord, @sizeOf(WriteRecord))) |*field, raw| {
            field.* = .{ .pointer = raw.pointer.bytes(), .before = raw.before.of(before), .after = raw.after.of(after) };
        }
        return .{
            .key = c.key,
            .before = before,
            .after = after,
            .changes = fields[0..record.changes],
            .members = fields[record.changes..],
            .user = .{
                .name = record.user.bytes(),
                .role = record.role.bytes(),
                .claims = record.claims.bytes(),
                .is_end_user = record.flags & 1 != 0,
            },
            .now = c.now,
            .expires = c.versions[0].expires(),
            .config = c.config,
            .allocator = c.allocator,
        };
    }

    /// Writes the result of list_changes or merge_rules into the frame, and returns the status.
    fn output(f: *Frame, bytes: []const u8) i32 {
        f.out_len = @intCast(bytes.len);
        if (bytes.len > 0) f.out = bytes.ptr; // an empty allocation points outside the memory
        return 0;
    }

    /// Returns a function's argument or a handler's configuration. The address of no bytes may be 0.
    fn argument(f: *const Frame) []const u8 {
        return if (f.arg_len == 0) "" else f.arg[0..f.arg_len];
    }

    fn call(f: *Frame) Call {
        const first: [*]Record = @ptrFromInt(@intFromPtr(f) + @sizeOf(Frame));
        return .{ .arg = f.argument(), .records = first[0..f.n], .now = f.now, .seed = f.seed, .allocator = emptyHeap() };
    }

    /// Writes a function's reply or refusal into the frame, and returns the status.
    fn finish(f: *Frame, outcome: anyerror!Answer) i32 {
        const result = outcome catch |e| Answer{ .refuse = @errorName(e) };
        const text = switch (result) {
            .reply, .refuse => |bytes| bytes,
        };
        f.reply = text.ptr;
        f.reply_len = @intCast(text.len);
        return if (result == .reply) 0 else -1;
    }

    fn answer(f: *Frame, outcome: anytype) i32 {
        const verdict: Verdict = switch (@typeInfo(@TypeOf(outcome))) {
            error_union_tag => outcome catch |e| .{ .fail = @errorName(e) },
            else => outcome,
        };
        switch (verdict) {
            .keep => return 0,
            .set => |value| {
                f.out = value.ptr;
                f.out_len = @intCast(value.len);
                f.reply = &reported.bytes;
                f.reply_len = @intCast(reported.len);
                f.aux = reported.count;
                return 1;
            },
            .delete => return 2,
            .pick => |index| {
                f.aux = @intCast(index);
                return 3;
            },
            .fail => |text| {
                f.reply = text.ptr;
                f.reply_len = @intCast(text.len);
                return -1;
            },
        }
    }
};

const page = 64 << 10;

/// What handlers allocate from, and beyond it growing. It has no value until a call begins, so that a module has no room for it.
var heap: std.heap.StackFallbackAllocator(60 << 10) = undefined;

/// Frees what the last call has allocated from heap.
fn emptyHeap() std.mem.Allocator {
    heap.fallback_allocator = growing;
    // From Zig 0.12, get asserts that it is called once.
    if (comptime @hasField(@TypeOf(heap), "get_called") and std.debug.runtime_safety) heap.get_called = false;
    return heap.get();
}

/// Grows the memory. In a module, small allocations share a page.
const growing = if (guest) std.heap.wasm_allocator else std.heap.page_allocator;

/// The overlaps of this call. Like heap, it has no value until a call begins.
var reported: Overlaps = undefined;

/// The host's buffer for all but the largest frames.
var buffer: [page / 8]u64 = undefined;

fn alloc(n: u32) callconv(c_convention) usize {
    if (n <= page) return @intFromPtr(&buffer);
    const first = @wasmMemoryGrow(0, (n - 1) / page + 1);
    return if (first < 0) 0 else @as(usize, @intCast(first)) * page;
}

extern "kvnode" fn log(level: i32, text: [*]const u8, len: u32) void;

/// A line in the node's log, of at most 1 KiB; level is 0 (debug) to 3 (error). On other targets it does nothing.
pub fn say(level: i32, text: []const u8) void {
    if (guest) log(level, text.ptr, @intCast(text.len));
}

/// Says why in the reason of the trap. A module makes it its own with pub const panic = kvnode.panic.
pub fn panic(message: []const u8, trace: ?*std.builtin.StackTrace, at: ?usize) noreturn {
    if (!guest and since_0_14) std.debug.defaultPanic(message, at);
    if (!guest and !since_0_14) std.builtin.default_panic(message, trace, at);
    say(3, message);
    @trap();
}

test "a conflict shows what it was made of" {
    const versions = [_]Version{ Version.init("a", 1, 7), Version.delete(2, 8) };
    const c = Conflict.init(std.testing.allocator, "k", &versions);
    try std.testing.expectEqualStrings("a", c.versions[0].value());
    try std.testing.expectEqualStrings("", c.versions[1].value());
    try std.testing.expect(!c.versions[0].deleted() and c.versions[1].deleted());
    try std.testing.expect(c.now == 2 and c.base == null and !c.is_new);
}

test "a version tells when it expires" {
    const moment: u64 = 1790000000123;
    var v = Version.init("a", 1, 7);
    try std.testing.expect(v.expires() == 0);
    v.expires_ptr = &moment;
    try std.testing.expect(v.expires() == moment);
}

test "the frame tells a new key from a base that is not known" {
    var f = std.mem.zeroInit(Frame, .{ .key = "", .arg = "", .out = "", .reply = "" });
    try std.testing.expect(!f.conflict().is_new and f.conflict().base == null);
    f.flags = 2;
    try std.testing.expect(f.conflict().is_new and f.conflict().base == null);
    f.flags = 1;
    try std.testing.expect(!f.conflict().is_new and f.conflict().base != null);
}

test "verdicts and errors are written into the frame" {
    const c = Conflict.init(std.testing.allocator, "k", &.{ Version.init("", 1, 1), Version.init("", 2, 2) });
    var f = std.mem.zeroInit(Frame, .{ .key = c.key.ptr, .arg = c.key.ptr, .out = c.key.ptr, .reply = c.key.ptr });
    try std.testing.expectEqual(@as(i32, 0), f.answer(@as(Verdict, .keep)));
    try std.testing.expectEqual(@as(i32, 1), f.answer(Verdict{ .set = "plum" }));
    try std.testing.expectEqualStrings("plum", f.out[0..f.out_len]);
    try std.testing.expectEqual(@as(i32, 2), f.answer(@as(Verdict, .delete)));
    try std.testing.expectEqual(@as(i32, 3), f.answer(Verdict{ .pick = 1 }));
    try std.testing.expectEqual(@as(u32, 1), f.aux);
    const failed: error{NotANumber}!Verdict = error.NotANumber;
    try std.testing.expectEqual(@as(i32, -1), f.answer(failed));
    try std.testing.expectEqualStrings("NotANumber", f.reply[0..f.reply_len]);
}

test "a handler reads the configuration, and its overlaps are written into the frame" {
    var f = std.mem.zeroInit(Frame, .{ .key = "", .arg = "rules", .arg_len = 5, .out = "", .reply = "" });
    const c = f.conflict();
    try std.testing.expectEqualStrings("rules", c.config);
    c.overlap("/a");
    c.overlap("");
    try std.testing.expectEqual(@as(i32, 1), f.answer(Verdict{ .set = "plum" }));
    try std.testing.expectEqualStrings("/a\n\n", f.reply[0..f.reply_len]);
    try std.testing.expectEqual(@as(u32, 2), f.aux);
}

test "only whole lines are listed as overlaps" {
    var overlaps = Overlaps{};
    var c = Conflict.init(std.testing.allocator, "k", &.{ Version.init("", 1, 1), Version.init("", 2, 2) });
    c.overlaps = &overlaps;
    for ([_][]const u8{ "two\nlines", "x" ** 4096, "y" ** 4095, "" }) |place| c.overlap(place);
    try std.testing.expectEqualStrings("y" ** 4095 ++ "\n", overlaps.list());
    try std.testing.expectEqual(@as(u32, 4), overlaps.count);
}

test "a record shows its last change" {
    var r = Record.init("k", null);
    try std.testing.expect(r.value() == null and r.action == .keep);
    r.setWithTtl("a", 7);
    try std.testing.expectEqualStrings("a", r.value().?);
    try std.testing.expect(r.ttl_ms == 7 and r.action == .set_with_ttl);
    r.delete();
    try std.testing.expect(r.value() == null and r.ttl_ms == 0 and r.action == .delete);
}

test "a function's error is a refusal" {
    var f = std.mem.zeroInit(Frame, .{ .key = "", .arg = "", .out = "", .reply = "" });
    try std.testing.expectEqual(@as(i32, -1), f.finish(error.SoldOut));
    try std.testing.expectEqualStrings("SoldOut", f.reply[0..f.reply_len]);
}
