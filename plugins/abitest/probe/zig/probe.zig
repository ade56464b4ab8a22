//! The probe of plugins/abitest, in Zig.
const std = @import("std");
const kvnode = @import("kvnode");

pub const panic = kvnode.panic;

comptime {
    kvnode.plugin(.{ .handler = probe, .command = probeCommand, .query = probeQuery });
    kvnode.checkConfig(checkConfig);
    kvnode.listChanges(listChanges);
}

fn listChanges(e: kvnode.Edit) ![]kvnode.Change {
    if (e.value.len == 0) return error.empty;
    return e.allocator.dupe(kvnode.Change, &.{
        .{ .place = kvnode.hash(e.key), .value = kvnode.hash(e.value) },
        .{ .place = kvnode.hash(e.config), .value = kvnode.hash(e.base), .kind = .removed },
    });
}

fn checkConfig(_: std.mem.Allocator, config: []const u8) ?[]const u8 {
    return if (config[0] == '!') config[1..] else null;
}

const Command = enum { keep, delete, pick, set, grow, echo, config, overlaps, stamp, @"error", log, trap };

fn probe(c: kvnode.Conflict) !kvnode.Verdict {
    const colon = std.mem.indexOfScalar(u8, c.key, ':') orelse c.key.len;
    const arg = c.key[@min(colon + 1, c.key.len)..];
    const command = std.meta.stringToEnum(Command, c.key[0..colon]) orelse return .{ .fail = "unknown command" };
    switch (command) {
        .keep => return .keep,
        .delete => return .delete,
        .pick => return .{ .pick = try std.fmt.parseInt(usize, arg, 10) },
        .set => return .{ .set = arg },
        .grow => return grow(c.allocator, try std.fmt.parseInt(usize, arg, 10)),
        .echo => return echo(c),
        .config => return .{ .set = c.config },
        .overlaps => {
            for (c.versions) |*v| c.overlap(v.value());
            return if (std.mem.eql(u8, arg, "error")) .{ .fail = arg } else .{ .set = arg };
        },
        .stamp => {
            const s = c.stamp(kvnode.hash(arg)) orelse return .keep;
            const fields = .{ s.change.value, @intFromEnum(s.change.kind), s.time, s.earliest, c.edit };
            return .{ .set = try std.fmt.allocPrint(c.allocator, "{d} {d} {d} {d} {d}", fields) };
        },
        .@"error" => return .{ .fail = arg },
        .log => {
            kvnode.say(1, arg);
            return .keep;
        },
        .trap => @panic("the key is trap"),
    }
}

fn grow(allocator: std.mem.Allocator, n: usize) !kvnode.Verdict {
    const value = try allocator.alloc(u8, n);
    for (value, 0..) |*byte, i| byte.* = @intCast(i % 251);
    return .{ .set = value };
}

fn echo(c: kvnode.Conflict) !kvnode.Verdict {
    var text = std.ArrayListUnmanaged(u8){};
    const out = text.writer(c.allocator);
    try out.print("key {d}:{s}\nnow {d}\nseed {d}\n", .{ c.key.len, c.key, c.now, c.seed });
    for (c.versions) |*v| try version(out, "version", v);
    if (c.base) |v| try version(out, "base", v) else try out.writeAll(if (c.is_new) "base new\n" else "base none\n");
    return .{ .set = text.items };
}

fn version(out: anytype, name: []const u8, v: *const kvnode.Version) !void {
    try out.print("{s} {d} {d} {d} {d}:", .{ name, v.time, v.origin, @intFromBool(v.deleted()), v.value().len });
    try out.writeAll(v.value());
    try out.writeByte('\n');
    if (v.expires() != 0) try out.print("expires {d}\n", .{v.expires()});
}

fn probeCommand(c: kvnode.Call) !kvnode.Answer {
    return function(c, "command");
}

fn probeQuery(c: kvnode.Call) !kvnode.Answer {
    return function(c, "query");
}

fn function(c: kvnode.Call, kind: []const u8) !kvnode.Answer {
    var parts = std.mem.splitScalar(u8, c.arg, ':');
    const Name = enum { reply, refuse, echo, write, log, trap };
    switch (std.meta.stringToEnum(Name, parts.first()) orelse return .{ .refuse = "unknown command" }) {
        .reply => return .{ .reply = parts.rest() },
        .refuse => return .{ .refuse = parts.rest() },
        .echo => return dumpCall(c, kind),
        .write => {
            for (c.records) |*r| try change(c.allocator, r);
            return dumpCall(c, kind);
        },
        .log => {
            kvnode.say(1, parts.rest());
            return .{ .reply = "" };
        },
        .trap => @panic("the argument is trap"),
    }
}

/// Does to a record what its key says.
fn change(allocator: std.mem.Allocator, r: *kvnode.Record) !void {
    var parts = std.mem.splitScalar(u8, r.key(), ':');
    switch (std.meta.stringToEnum(enum { set, append, expire, delete }, parts.first()) orelse return) {
        .set => r.set(parts.rest()),
        .append => r.set(try std.mem.concat(allocator, u8, &.{ r.value() orelse "", parts.rest() })),
        .expire => {
            const ttl_ms = try std.fmt.parseInt(u64, parts.next() orelse "", 10);
            r.setWithTtl(parts.rest(), ttl_ms);
        },
        .delete => r.delete(),
    }
}

fn dumpCall(c: kvnode.Call, kind: []const u8) !kvnode.Answer {
    var text = std.ArrayListUnmanaged(u8){};
    const out = text.writer(c.allocator);
    try out.print("{s} {d}:{s}\nnow {d}\nseed {d}\n", .{ kind, c.arg.len, c.arg, c.now, c.seed });
    for (c.records) |*r| {
        const value = r.value() orelse "";
        try out.print("key {d}:{s}\n", .{ r.key().len, r.key() });
        try out.print("value {d} {d} {d}:{s}\n", .{ @intFromBool(r.value() == null), r.ttl_ms, value.len, value });
    }
    return .{ .reply = text.items };
}
