//! A bounded first-in, first-out queue. The value has one line for each item, the oldest first. An empty queue has no key.
const std = @import("std");
const kvnode = @import("kvnode");

pub const panic = kvnode.panic;

comptime {
    kvnode.plugin(.{ .command = command, .query = query });
}

/// The size of the largest queue, which the default fuel can handle.
const max_bytes = 128 << 10;

const usage = kvnode.Answer{ .refuse = "the argument must be pop, or push CAPACITY ITEM" };
const empty = kvnode.Answer{ .refuse = "the queue is empty" };

fn command(c: kvnode.Call) !kvnode.Answer {
    if (problem(c)) |reason| return .{ .refuse = reason };
    if (std.mem.eql(u8, c.arg, "pop")) return pop(&c.records[0]);
    if (!std.mem.startsWith(u8, c.arg, "push ")) return usage;
    if (c.arg.len > max_bytes) return .{ .refuse = "the item is too large: a queue has at most 128 KiB" };
    var words = std.mem.splitScalar(u8, c.arg["push ".len..], ' ');
    const digits = words.first();
    if (digits.len > 9) return usage;
    const capacity = std.fmt.parseUnsigned(u32, digits, 10) catch return usage;
    if (capacity == 0) return .{ .refuse = "the capacity must be at least 1" };
    return push(c.allocator, &c.records[0], capacity, words.rest());
}

fn query(c: kvnode.Call) !kvnode.Answer {
    if (problem(c)) |reason| return .{ .refuse = reason };
    const items = c.records[0].value() orelse "";
    if (std.mem.eql(u8, c.arg, "length")) return replyNumber(c.allocator, length(items));
    if (std.mem.eql(u8, c.arg, "head")) return .{ .reply = head(items) orelse return empty };
    return .{ .refuse = "the argument must be length or head" };
}

/// Returns why the call is not on one queue, or null if it is.
fn problem(c: kvnode.Call) ?[]const u8 {
    if (c.records.len != 1) return "a queue takes exactly one key";
    const items = c.records[0].value() orelse "";
    const is_queue = items.len == 0 or (items.len <= max_bytes and items[items.len - 1] == '\n');
    return if (is_queue) null else "the value is not a queue: use another key";
}

/// Appends an item, and replies with the new length.
fn push(allocator: std.mem.Allocator, record: *kvnode.Record, capacity: u32, item: []const u8) !kvnode.Answer {
    const items = record.value() orelse "";
    if (items.len + item.len + 1 > max_bytes) return .{ .refuse = "the queue is full: it would exceed 128 KiB" };
    if (item.len == 0 or head(item) != null) return .{ .refuse = "an item must be one line, and not empty" };
    const n = length(items);
    if (n >= capacity) return .{ .refuse = "the queue is full" };
    record.set(try std.mem.concat(allocator, u8, &.{ items, item, "\n" }));
    return replyNumber(allocator, n + 1);
}

/// Removes the oldest item, and replies with it.
fn pop(record: *kvnode.Record) kvnode.Answer {
    const items = record.value() orelse "";
    const item = head(items) orelse return empty;
    const rest = items[item.len + 1 ..];
    if (rest.len == 0) record.delete() else record.set(rest);
    return .{ .reply = item };
}

fn head(items: []const u8) ?[]const u8 {
    return items[0 .. std.mem.indexOfScalar(u8, items, '\n') orelse return null];
}

fn length(items: []const u8) usize {
    var n: usize = 0;
    for (items) |byte| n += @intFromBool(byte == '\n');
    return n;
}

fn replyNumber(allocator: std.mem.Allocator, n: usize) !kvnode.Answer {
    return .{ .reply = try std.fmt.allocPrint(allocator, "{d}", .{n}) };
}

test "a queue is bounded in bytes, whatever its capacity" {
    var arena = std.heap.ArenaAllocator.init(std.testing.allocator);
    defer arena.deinit();
    var records = [_]kvnode.Record{kvnode.Record.init("jobs", "x" ** (max_bytes - 3) ++ "\n")};
    const c = kvnode.Call{ .arg = "push 100 y", .records = &records, .allocator = arena.allocator() };
    try std.testing.expectEqualStrings("2", (try command(c)).reply);
    try std.testing.expectEqualStrings("the queue is full: it would exceed 128 KiB", (try command(c)).refuse);
}
