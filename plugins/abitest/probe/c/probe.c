// The probe of plugins/abitest, in C.
#include "kvnode_function.h"
#include "kvnode_stamps.h"

// out is where a dump grows; there is room for it.
static uint8_t *out;

static void bytes(const uint8_t *b, uint32_t n) {
	__builtin_memcpy(out, b, n);
	out += n;
}

static void text(const char *s) {
	while (*s) *out++ = (uint8_t)*s++;
}

static void number(uint64_t n) {
	uint8_t digits[20];
	uint32_t at = sizeof digits;
	do {
		digits[--at] = (uint8_t)('0' + n % 10);
		n /= 10;
	} while (n);
	bytes(digits + at, sizeof digits - at);
}

static void blob(const uint8_t *b, uint32_t n) {
	number(n);
	text(":");
	bytes(b, n);
	text("\n");
}

static void version(const char *name, const struct kv_version *v) {
	text(name);
	number(v->time);
	text(" ");
	number(v->origin);
	text(v->deleted ? " 1 " : " 0 ");
	blob(v->value, v->value_len);
	if (!kv_expires(v)) return;
	text("expires ");
	number(kv_expires(v));
	text("\n");
}

static int32_t echo(struct kv_frame *f) {
	uint8_t *value = out = kv_scratch(2 * f->size + 128 * (f->n + 3));
	if (!out) return kv_fail(f, "no memory");
	text("key ");
	blob(f->key, f->key_len);
	text("now ");
	number(f->now);
	text("\nseed ");
	number(f->seed);
	text("\n");
	for (uint32_t i = 0; i < f->n; i++) version("version ", &f->version[i]);
	if (kv_base(f))
		version("base ", kv_base(f));
	else
		text(f->is_new ? "base new\n" : "base none\n");
	return kv_set(f, value, (uint32_t)(out - value));
}

static int32_t grow(struct kv_frame *f, uint32_t n) {
	uint8_t *value = kv_scratch(n);
	if (!value) return kv_fail(f, "no memory");
	for (uint32_t i = 0; i < n; i++) value[i] = (uint8_t)(i % 251);
	return kv_set(f, value, n);
}

static uint32_t decimal(const uint8_t *s, uint32_t n) {
	uint32_t value = 0;
	for (uint32_t i = 0; i < n; i++) value = 10 * value + s[i] - '0';
	return value;
}

// is says whether the n bytes at s are the command.
static int is(const char *command, const uint8_t *s, uint32_t n) {
	uint32_t i = 0;
	while (i < n && command[i] && (uint8_t)command[i] == s[i]) i++;
	return i == n && !command[i];
}

// overlaps reports each value as a place, and then fails if asked to.
static int32_t overlaps(struct kv_frame *f, uint8_t *arg, uint32_t arg_len) {
	for (uint32_t i = 0; i < f->n; i++) kv_overlap(f, f->version[i].value, f->version[i].value_len);
	return is("error", arg, arg_len) ? kv_fail(f, "error") : kv_set(f, arg, arg_len);
}

static int32_t check_config(struct kv_frame *f) {
	if (f->arg[0] != '!') return 0;
	return f->reply = f->arg + 1, f->reply_len = f->arg_len - 1, -1;
}

KV_CHECK_CONFIG(check_config)

static int32_t list_changes(struct kv_frame *f) {
	static struct kv_change all[2];
	const struct kv_version *saved = &f->version[0], *base = kv_base(f);
	if (saved->value_len == 0) return kv_fail(f, "empty");
	all[0] = (struct kv_change){kv_hash(f->key, f->key_len), kv_hash(saved->value, saved->value_len), KV_CHANGED, 0};
	all[1] = (struct kv_change){kv_hash(f->arg, f->arg_len), kv_hash(base->value, base->value_len), KV_REMOVED, 0};
	return kv_changes(f, all, 2);
}

KV_LIST_CHANGES(list_changes)

static int32_t stamp(struct kv_frame *f, const struct kv_stamp *s) {
	static uint8_t line[128];
	if (!s) return kv_keep(f);
	const uint64_t fields[] = {s->change.value, s->change.kind, s->time, s->earliest, kv_stamps(f)->edit};
	out = line;
	for (size_t i = 0; i < sizeof fields / sizeof *fields; i++) {
		if (i > 0) text(" ");
		number(fields[i]);
	}
	return kv_set(f, line, (uint32_t)(out - line));
}

int32_t kv_handle(struct kv_frame *f) {
	uint32_t n = 0;
	while (n < f->key_len && f->key[n] != ':') n++;
	uint8_t *arg = f->key + n + (n < f->key_len);
	uint32_t arg_len = (uint32_t)(f->key + f->key_len - arg);
	if (is("keep", f->key, n)) return kv_keep(f);
	if (is("delete", f->key, n)) return kv_delete(f);
	if (is("pick", f->key, n)) return kv_pick(f, decimal(arg, arg_len));
	if (is("set", f->key, n)) return kv_set(f, arg, arg_len);
	if (is("grow", f->key, n)) return grow(f, decimal(arg, arg_len));
	if (is("config", f->key, n)) return kv_set(f, f->arg, f->arg_len);
	if (is("overlaps", f->key, n)) return overlaps(f, arg, arg_len);
	if (is("stamp", f->key, n)) return stamp(f, kv_stamp_at(f, kv_hash(arg, arg_len)));
	if (is("echo", f->key, n)) return echo(f);
	if (is("log", f->key, n)) return kv_log(1, (const char *)arg, arg_len), kv_keep(f);
	if (is("trap", f->key, n)) __builtin_trap();
	if (!is("error", f->key, n)) return kv_fail(f, "unknown command");
	return f->reply = arg, f->reply_len = arg_len, -1;
}

// span is what is left of an instruction.
struct span {
	const uint8_t *at;
	uint32_t n;
};

// cut removes what is before the first colon from s, and returns it.
static struct span cut(struct span *s) {
	struct span before = {s->at, kv_index(s->at, s->n, ':')};
	uint32_t skip = before.n + (before.n < s->n);
	s->at += skip, s->n -= skip;
	return before;
}

static int32_t echo_call(struct kv_call *c, const char *kind) {
	uint32_t size = 128 + c->arg_len;
	for (uint32_t i = 0; i < c->n; i++) size += 128 + c->record[i].key_len + c->record[i].value_len;
	uint8_t *reply = out = kv_scratch(size);
	if (!out) return kv_refuse(c, "no memory");
	text(kind);
	blob(c->arg, c->arg_len);
	text("now ");
	number(c->now);
	text("\nseed ");
	number(c->seed);
	text("\n");
	for (const struct kv_record *r = c->record; r < c->record + c->n; r++) {
		text("key ");
		blob(r->key, r->key_len);
		text(r->absent ? "value 1 " : "value 0 ");
		number(r->ttl_ms);
		text(" ");
		blob(r->value, r->value_len);
	}
	return kv_reply(c, reply, (uint32_t)(out - reply));
}

// change does to a record what its key says.
static void change(struct kv_record *r) {
	struct span rest = {r->key, r->key_len}, action = cut(&rest);
	if (is("set", action.at, action.n)) kv_record_set(r, rest.at, rest.n);
	if (is("delete", action.at, action.n)) kv_record_delete(r);
	if (is("expire", action.at, action.n)) {
		struct span digits = cut(&rest);
		uint64_t ttl_ms;
		if (kv_parse_numbers(digits.at, digits.n, &ttl_ms, 1)) kv_record_set_with_ttl(r, rest.at, rest.n, ttl_ms);
	}
	if (is("append", action.at, action.n)) {
		uint8_t *value = out = kv_scratch(r->value_len + rest.n);
		if (!out) __builtin_trap();
		bytes(r->value, r->value_len);
		bytes(rest.at, rest.n);
		kv_record_set(r, value, (uint32_t)(out - value));
	}
}

static int32_t function(struct kv_call *c, const char *kind) {
	struct span rest = {c->arg, c->arg_len}, name = cut(&rest);
	if (is("reply", name.at, name.n)) return kv_reply(c, rest.at, rest.n);
	if (is("refuse", name.at, name.n)) return kv_reply(c, rest.at, rest.n), -1;
	if (is("echo", name.at, name.n)) return echo_call(c, kind);
	if (is("log", name.at, name.n)) return kv_log(1, (const char *)rest.at, rest.n), 0;
	if (is("trap", name.at, name.n)) __builtin_trap();
	if (!is("write", name.at, name.n)) return kv_refuse(c, "unknown command");
	for (uint32_t i = 0; i < c->n; i++) change(&c->record[i]);
	return echo_call(c, kind);
}

static int32_t command(struct kv_call *c) { return function(c, "command "); }
static int32_t query(struct kv_call *c) { return function(c, "query "); }

KVNODE_COMMAND(command)
KVNODE_QUERY(query)
