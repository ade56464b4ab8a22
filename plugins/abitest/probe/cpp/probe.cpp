// The probe of plugins/abitest, in C++.
#include "kvnode_function.hpp"
#include "kvnode_stamps.hpp"

using kvnode::Answer, kvnode::Buffer, kvnode::Bytes, kvnode::Call, kvnode::Conflict, kvnode::Record, kvnode::Verdict, kvnode::Version;

static void blob(Buffer &out, Bytes bytes) { out << uint64_t(bytes.size) << ":" << bytes << "\n"; }

static void version(Buffer &out, const char *name, Version v) {
	out << name << " " << v.time() << " " << v.origin() << (v.deleted() ? " 1 " : " 0 ");
	blob(out, v.value());
	if (v.expires()) out << "expires " << v.expires() << "\n";
}

static Verdict echo(const Conflict &c) {
	Buffer out(2 * c.frame_bytes() + 128 * (c.size() + 3));
	out << "key ";
	blob(out, c.key());
	out << "now " << c.now() << "\nseed " << c.seed() << "\n";
	for (uint32_t i = 0; i < c.size(); i++) version(out, "version", c[i]);
	if (Version base = c.base())
		version(out, "base", base);
	else
		out << (c.is_new() ? "base new\n" : "base none\n");
	return out.full() ? kvnode::error("no memory") : kvnode::set(out.bytes());
}

static Verdict grow(uint64_t n) {
	kvnode::List<uint8_t> value(static_cast<uint32_t>(n));
	if (!value) return kvnode::error("no memory");
	for (uint32_t i = 0; i < n; i++) value.push(uint8_t(i % 251));
	return kvnode::set(Bytes(value.begin(), value.size()));
}

static Verdict overlaps(const Conflict &c, Bytes arg) {
	for (uint32_t i = 0; i < c.size(); i++) c.overlap(c[i].value());
	return arg == "error" ? kvnode::error(arg) : kvnode::set(arg);
}

static Verdict stamp(const Conflict &c, Bytes place) {
	const kv_stamp *s = kvnode::stamp_at(c, kvnode::hash(place));
	if (!s) return kvnode::keep();
	Buffer out(128);
	out << s->change.value << " " << s->change.kind << " " << s->time << " " << s->earliest;
	out << " " << kvnode::stamps(c)->edit;
	return kvnode::set(out.bytes());
}

static Bytes list_changes(const kvnode::Edit &e) {
	e.report(kvnode::hash(e.key()), kvnode::hash(e.value()));
	e.report(kvnode::hash(e.config()), kvnode::hash(e.base()), KV_REMOVED);
	return e.value().empty() ? "empty" : "";
}

static Verdict probe(const Conflict &c) {
	Bytes arg = c.key(), command = arg.cut(':');
	uint64_t n;
	if (command == "keep") return kvnode::keep();
	if (command == "delete") return kvnode::remove();
	if (command == "pick" && arg.number(n)) return kvnode::pick(static_cast<uint32_t>(n));
	if (command == "set") return kvnode::set(arg);
	if (command == "grow" && arg.number(n)) return grow(n);
	if (command == "config") return kvnode::set(c.config());
	if (command == "overlaps") return overlaps(c, arg);
	if (command == "stamp") return stamp(c, arg);
	if (command == "echo") return echo(c);
	if (command == "error") return kvnode::error(arg);
	if (command == "log") return kv_log(1, reinterpret_cast<const char *>(arg.data), arg.size), kvnode::keep();
	if (command == "trap") __builtin_trap();
	return kvnode::error("unknown command");
}

static Bytes check_config(Bytes config) { return config[0] == '!' ? Bytes(config.data + 1, config.size - 1) : Bytes(); }

KVNODE_HANDLER(probe)
KVNODE_CHECK_CONFIG(check_config)
KVNODE_LIST_CHANGES(list_changes)

static Answer echo(const Call &c, const char *kind) {
	uint32_t size = 128 + c.arg().size;
	for (uint32_t i = 0; i < c.size(); i++) size += 128 + c[i].key().size + c[i].value().size;
	Buffer out(size);
	blob(out << kind, c.arg());
	out << "now " << c.now() << "\nseed " << c.seed() << "\n";
	for (uint32_t i = 0; i < c.size(); i++) {
		blob(out << "key ", c[i].key());
		blob(out << (c[i].absent() ? "value 1 " : "value 0 ") << c[i].ttl_ms() << " ", c[i].value());
	}
	return out.full() ? kvnode::refuse("no memory") : kvnode::reply(out.bytes());
}

// change does to a record what its key says.
static void change(Record r) {
	Bytes rest = r.key(), action = rest.cut(':');
	uint64_t ttl_ms;
	if (action == "set") r.set(rest);
	if (action == "delete") r.remove();
	if (action == "expire" && rest.cut(':').number(ttl_ms)) r.set_with_ttl(rest, ttl_ms);
	if (action == "append") r.set((Buffer(r.value().size + rest.size) << r.value() << rest).bytes());
}

static Answer function(Call &c, const char *kind) {
	Bytes rest = c.arg(), name = rest.cut(':');
	if (name == "reply") return kvnode::reply(rest);
	if (name == "refuse") return kvnode::refuse(rest);
	if (name == "echo") return echo(c, kind);
	if (name == "log") return kv_log(1, reinterpret_cast<const char *>(rest.data), rest.size), kvnode::reply();
	if (name == "trap") __builtin_trap();
	if (name != "write") return kvnode::refuse("unknown command");
	for (uint32_t i = 0; i < c.size(); i++) change(c[i]);
	return echo(c, kind);
}

static Answer command(Call &c) { return function(c, "command "); }
static Answer query(Call &c) { return function(c, "query "); }

KVNODE_COMMAND(command)
KVNODE_QUERY(query)
