// A plugin whose functions do what their argument says. Numbers are decimal and may be negative;
// an absent key counts as 0. It uses no SDK, so that it can violate the ABI.
//
// command:
//   add N         adds N to every key; replies the first key's sum
//   take N        subtracts N from the first key; replies the rest, or refuses "sold out"
//   move N        moves N from the first key to the second; replies the rest, or refuses "sold out"
//   set V         sets every key to V; replies the first key's old value
//   setttl MS V   the same, with a time to live; 0 is no expiry
//   del           deletes every key; replies the first key's old value
//   keep          changes nothing; replies "kept"
//   fill N        sets every key to N zero bytes
//   badaction, badpointer, badttl   violate the ABI in the first record
//
// query:
//   write         sets the first key, which a query must not
//
// both:
//   get           replies the values, separated by commas, with "-" for an absent key
//   sum           replies the sum of the values
//   keys          replies the keys, separated by commas
//   echo TEXT     replies TEXT
//   refuse TEXT   marks the first key as deleted, and then refuses with TEXT
//   log TEXT      logs TEXT at level info
//   now, seed     reply that input
//   ttl           replies the first key's time to live in milliseconds
//   calls         replies how many calls this instance has seen since it was reset
//   reply N       replies N zero bytes
//   trap, loop    execute unreachable; never return
//   badstatus, badreply   violate the ABI in the status and in the reply
//
// A command that changes keys refuses "not a number" if N or a value that it needs is not one. Any
// other argument is refused with "unknown argument". handle_conflict answers with an error.
#include <stdbool.h>
#include <stdint.h>

#define EXPORT(name) __attribute__((export_name(name)))
#define TEXT(s) ((struct text){s, sizeof s - 1})

enum { KEEP, SET, DELETE, SET_WITH_TTL };
enum { ABSENT = 1, PAGE = 65536, MAX_KEYS = 64, DIGITS = 24 };

struct text {
	const char *at;
	uint32_t len;
};

struct record {
	struct text key, value;
	uint32_t flags, action;
	uint64_t ttl_ms;
};

struct frame {
	uint32_t size, n;
	struct text key, arg;
	uint64_t now, seed;
	struct text out, reply;
	uint32_t aux, flags;
	struct record records[];
};

__attribute__((import_module("kvnode"), import_name("log"))) void host_log(int32_t, const char *, uint32_t);

static char first_frame[PAGE] __attribute__((aligned(8)));
static char joined[4096];
static char digits[MAX_KEYS + 1][DIGITS];
static uint32_t calls;

// grow returns n new zero bytes, or 0.
static char *grow(uint32_t n) {
	uintptr_t page = __builtin_wasm_memory_grow(0, n / PAGE + 1);
	return page == (uintptr_t)-1 ? 0 : (char *)(page * PAGE);
}

EXPORT("kv_abi_version") int32_t kv_abi_version(void) { return 1; }

EXPORT("kv_alloc") char *kv_alloc(uint32_t n) { return n <= PAGE ? first_frame : grow(n); }

static int32_t reply(struct frame *f, struct text t) {
	f->reply = t;
	return 0;
}

static int32_t refuse(struct frame *f, struct text why) {
	f->reply = why;
	return -1;
}

EXPORT("handle_conflict") int32_t handle_conflict(struct frame *f) { return refuse(f, TEXT("this plugin has no handler")); }

// cut removes the first word and the space after it from t, and returns the word.
static struct text cut(struct text *t) {
	struct text word = {t->at, 0};
	while (word.len < t->len && t->at[word.len] != ' ') word.len++;
	uint32_t skip = word.len + (word.len < t->len);
	*t = (struct text){t->at + skip, t->len - skip};
	return word;
}

__attribute__((noinline)) static bool is(struct text t, const char *word) {
	for (uint32_t i = 0; i < t.len; i++)
		if (!word[i] || word[i] != t.at[i]) return false;
	return !word[t.len];
}

__attribute__((noinline)) static bool parse(struct text t, int64_t *n) {
	bool minus = t.len > 0 && t.at[0] == '-';
	uint64_t u = 0;
	for (uint32_t i = minus; i < t.len; i++) {
		if (t.at[i] < '0' || t.at[i] > '9') return false;
		u = u * 10 + (t.at[i] - '0');
	}
	*n = minus ? -u : u;
	return t.len > minus;
}

static bool number(struct record *r, int64_t *n) {
	*n = 0;
	return r->flags & ABSENT || parse(r->value, n);
}

// format writes a number into the buffer of a slot: a record's index, or MAX_KEYS for the reply.
__attribute__((noinline)) static struct text format(uint32_t slot, uint64_t u, bool minus) {
	char *end = digits[slot] + DIGITS, *at = end;
	do *--at = '0' + u % 10;
	while (u /= 10);
	if (minus) *--at = '-';
	return (struct text){at, end - at};
}

static struct text format_signed(uint32_t slot, int64_t n) { return format(slot, n < 0 ? -(uint64_t)n : (uint64_t)n, n < 0); }

static bool add(struct frame *f, uint32_t i, int64_t n) {
	int64_t old;
	if (!number(&f->records[i], &old)) return false;
	f->records[i].value = format_signed(i, (uint64_t)old + n);
	f->records[i].action = SET;
	return true;
}

static int32_t add_to_all(struct frame *f, struct text arg) {
	int64_t n;
	for (uint32_t i = 0; i < f->n; i++)
		if (!parse(arg, &n) || !add(f, i, n)) return refuse(f, TEXT("not a number"));
	return reply(f, f->records[0].value);
}

static int32_t take(struct frame *f, struct text arg, bool moves) {
	int64_t n, have;
	if (moves && f->n < 2) return refuse(f, TEXT("move needs two keys"));
	if (!parse(arg, &n) || !number(&f->records[0], &have)) return refuse(f, TEXT("not a number"));
	if (have < n) return refuse(f, TEXT("sold out"));
	if (!add(f, 0, -(uint64_t)n) || (moves && !add(f, 1, n))) return refuse(f, TEXT("not a number"));
	return reply(f, f->records[0].value);
}

__attribute__((noinline)) static int32_t write_all(struct frame *f, uint32_t action, struct text value, uint64_t ttl_ms) {
	f->reply = f->records[0].value;
	for (uint32_t i = 0; i < f->n; i++) {
		f->records[i].action = action;
		f->records[i].value = value;
		f->records[i].ttl_ms = ttl_ms;
	}
	return 0;
}

static int32_t join(struct frame *f, bool keys) {
	if (f->n == 1 && !keys && !(f->records[0].flags & ABSENT)) return reply(f, f->records[0].value);
	char *out = f->size <= sizeof joined ? joined : grow(f->size);
	uint32_t len = 0;
	if (!out) __builtin_trap();
	for (uint32_t i = 0; i < f->n; i++) {
		struct record *r = &f->records[i];
		struct text t = keys ? r->key : r->flags & ABSENT ? TEXT("-") : r->value;
		if (i > 0) out[len++] = ',';
		__builtin_memcpy(out + len, t.at, t.len);
		len += t.len;
	}
	return reply(f, (struct text){out, len});
}

static int32_t sum(struct frame *f) {
	uint64_t total = 0;
	for (uint32_t i = 0; i < f->n; i++) {
		int64_t n;
		if (!number(&f->records[i], &n)) return refuse(f, TEXT("not a number"));
		total += n;
	}
	return reply(f, format_signed(MAX_KEYS, total));
}

static struct text zeros(struct text arg) {
	int64_t n = 0;
	parse(arg, &n);
	char *at = grow(n);
	if (!at) __builtin_trap();
	return (struct text){at, n};
}

static const struct text outside = {(const char *)0xfffffff0, 8};

__attribute__((noinline)) static int32_t either(struct frame *f, struct text verb, struct text arg) {
	if (is(verb, "get")) return join(f, false);
	if (is(verb, "sum")) return sum(f);
	if (is(verb, "keys")) return join(f, true);
	if (is(verb, "echo")) return reply(f, arg);
	if (is(verb, "refuse")) return f->records[0].action = DELETE, refuse(f, arg);
	if (is(verb, "log")) return host_log(1, arg.at, arg.len), 0;
	if (is(verb, "now")) return reply(f, format(MAX_KEYS, f->now, false));
	if (is(verb, "seed")) return reply(f, format(MAX_KEYS, f->seed, false));
	if (is(verb, "ttl")) return reply(f, format(MAX_KEYS, f->records[0].ttl_ms, false));
	if (is(verb, "calls")) return reply(f, format(MAX_KEYS, calls, false));
	if (is(verb, "reply")) return reply(f, zeros(arg));
	if (is(verb, "trap")) __builtin_trap();
	if (is(verb, "loop"))
		for (;;) __asm__ volatile("");
	if (is(verb, "badstatus")) return 7;
	if (is(verb, "badreply")) return reply(f, outside);
	return refuse(f, TEXT("unknown argument"));
}

EXPORT("command") int32_t command(struct frame *f) {
	struct text arg = f->arg, verb = cut(&arg);
	calls++;
	if (is(verb, "add")) return add_to_all(f, arg);
	if (is(verb, "take")) return take(f, arg, false);
	if (is(verb, "move")) return take(f, arg, true);
	if (is(verb, "set")) return write_all(f, SET, arg, 0);
	if (is(verb, "setttl")) {
		int64_t ms;
		if (!parse(cut(&arg), &ms)) return refuse(f, TEXT("not a number"));
		return write_all(f, SET_WITH_TTL, arg, ms);
	}
	if (is(verb, "del")) return write_all(f, DELETE, TEXT(""), 0);
	if (is(verb, "keep")) return reply(f, TEXT("kept"));
	if (is(verb, "fill")) return write_all(f, SET, zeros(arg), 0), reply(f, TEXT(""));
	if (is(verb, "badaction")) return write_all(f, 4, arg, 0);
	if (is(verb, "badpointer")) return write_all(f, SET, outside, 0);
	if (is(verb, "badttl")) return write_all(f, SET_WITH_TTL, arg, UINT64_MAX);
	return either(f, verb, arg);
}

EXPORT("query") int32_t query(struct frame *f) {
	struct text arg = f->arg, verb = cut(&arg);
	calls++;
	if (is(verb, "write")) return write_all(f, SET, arg, 0);
	return either(f, verb, arg);
}
