// The probe for rules and checks of writes, in C++.
#include "kvnode_rules.hpp"
#include "kvnode_write.hpp"

using kvnode::Buffer, kvnode::Bytes, kvnode::Field;

static Bytes value(kvnode::Version v) { return v ? v.value() : "-"; }

static kvnode::Verdict rule(const kvnode::Conflict &c) {
	kvnode::Place p(c);
	if (!p) return kvnode::error("no place");
	Buffer out(1024);
	out << "\"" << p.rule() << "|" << p.pointer() << "|" << value(c[0]) << "|" << value(c[1]) << "|";
	out << value(c.base()) << "|" << p.merged() << "|\"";
	return kvnode::set(out.bytes());
}

static void field(Buffer &out, Field f) {
	out << f.pointer << "|" << (f.before.empty() ? "-" : f.before) << "|" << (f.after.empty() ? "-" : f.after) << "|";
}

static Bytes check(const kvnode::Write &w) {
	static char pointer[64];
	__builtin_memcpy(pointer, w.key().data, w.key().size);
	if (!w.changed(pointer)) return {};
	Buffer out(1024);
	out << w.user() << "|" << w.role() << "|" << w.claims() << "|" << w.is_end_user() << "|" << w.now() << "|";
	out << (w.after() ? w.after().expires() : 0) << "|" << value(w.before()) << "|" << value(w.after()) << "|";
	for (uint32_t i = 0; i < w.num_changes(); i++) field(out, w.change(i));
	if (Field member = w.member("/n"); !member.pointer.empty()) field(out, member);
	return out.bytes();
}

KV_MERGE_RULES(R"({"/n":"sum","/items/*":"own"})")
KVNODE_HANDLER(rule)
KVNODE_CHECK_WRITE(check)
