//! The probe for rules and checks of writes, in Zig.
const std = @import("std");
const kvnode = @import("kvnode");

pub const panic = kvnode.panic;

comptime {
    kvnode.mergeRules(
        \\{"/n":"sum","/items/*":"own"}
    );
    kvnode.handler(rule);
    kvnode.checkWrite(check);
}

fn rule(c: kvnode.Conflict) !kvnode.Verdict {
    const p = c.place orelse return .{ .fail = "no place" };
    const base = if (c.base) |v| v.value() else "-";
    const items = .{ p.rule, p.pointer, c.versions[0].value(), c.versions[1].value(), base, p.merged };
    return .{ .set = try std.fmt.allocPrint(c.allocator, "\"{s}|{s}|{s}|{s}|{s}|{s}|\"", items) };
}

fn check(w: kvnode.Write) !?[]const u8 {
    if (!w.changed(w.key)) return null;
    var text = std.ArrayListUnmanaged(u8){};
    const out = text.writer(w.allocator);
    try out.print("{s}|{s}|{s}|{d}|", .{ w.user.name, w.user.role, w.user.claims, @intFromBool(w.user.is_end_user) });
    try out.print("{d}|{d}|{s}|{s}|", .{ w.now, w.expires, w.before orelse "-", w.after orelse "-" });
    for (w.changes) |change| try field(out, change);
    if (w.member("/n")) |member| try field(out, member);
    return text.items;
}

fn field(out: anytype, f: kvnode.Field) !void {
    try out.print("{s}|{s}|{s}|", .{ f.pointer, f.before orelse "-", f.after orelse "-" });
}
