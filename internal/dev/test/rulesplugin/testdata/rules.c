// The plugin of package rulesplugin. `make modules` builds it.
#include "kvnode.h"

struct text {
	const uint8_t *at;
	uint32_t len;
};

struct place {
	struct text rule, pointer, merged;
};

#define SPACES_32 "                                "
#define SPACES_256 SPACES_32 SPACES_32 SPACES_32 SPACES_32 SPACES_32 SPACES_32 SPACES_32 SPACES_32
#define TEXT(literal) ((struct text){(const uint8_t *)(literal), sizeof(literal) - 1})

// Tests write their rules over this text in the module.
static const char rules[] = "{\"/overwritten\":\"own\"}" SPACES_256 SPACES_256;

__attribute__((export_name("merge_rules"))) int32_t merge_rules(struct kv_frame *f) {
	kv_set(f, (const uint8_t *)rules, sizeof rules - 1);
	return 0;
}

KV_CHECK_CONFIG(kv_keep)

static struct text text_of(const struct kv_version *v) {
	return v ? (struct text){v->value, v->value_len} : TEXT("null");
}

static int is_mode(const struct kv_frame *f, struct text mode) {
	return kv_compare(f->arg, f->arg_len, mode.at, mode.len) == 0;
}

static int32_t set_joined(struct kv_frame *f, const struct text *parts, uint32_t count) {
	uint8_t *out = kv_scratch(f->size);
	uint32_t len = 0;
	if (!out) return kv_fail(f, "no memory");
	for (uint32_t i = 0; i < count; len += parts[i++].len) __builtin_memcpy(out + len, parts[i].at, parts[i].len);
	return kv_set(f, out, len);
}

static int32_t number_of(struct text t) {
	int32_t n = 0;
	for (uint32_t i = *t.at == '-'; i < t.len && t.at[i] >= '0' && t.at[i] <= '9'; i++) n = 10 * n + t.at[i] - '0';
	return *t.at == '-' ? -n : n;
}

static int32_t set_number(struct kv_frame *f, int32_t n) {
	static uint8_t digits[12];
	uint32_t at = sizeof digits;
	for (uint32_t rest = n < 0 ? -(uint32_t)n : (uint32_t)n; rest > 0 || at == sizeof digits; rest /= 10)
		digits[--at] = '0' + rest % 10;
	if (n < 0) digits[--at] = '-';
	return kv_set(f, digits + at, sizeof digits - at);
}

static int32_t decide(struct kv_frame *f) {
	static volatile int32_t calls;
	const struct place *p = (const struct place *)&f->version[f->n + f->has_base];
	struct text older = text_of(&f->version[0]), newer = text_of(&f->version[1]), base = text_of(kv_base(f));
	if (f->arg_len == 0) return kv_keep(f);
	if (is_mode(f, TEXT("older"))) return kv_pick(f, 0);
	if (is_mode(f, TEXT("newer"))) return kv_pick(f, 1);
	if (is_mode(f, TEXT("sum"))) return set_number(f, number_of(older) + number_of(newer) - number_of(base));
	if (is_mode(f, TEXT("count"))) return set_number(f, ++calls);
	if (is_mode(f, TEXT("wrap"))) return set_joined(f, (struct text[]){TEXT("["), p->merged, TEXT("]")}, 3);
	if (is_mode(f, TEXT("sides")))
		return set_joined(f, (struct text[]){TEXT("["), older, TEXT(","), newer, TEXT(","), base, TEXT("]")}, 7);
	if (is_mode(f, TEXT("names")))
		return set_joined(f, (struct text[]){TEXT("\""), p->rule, TEXT(" "), p->pointer, TEXT("\"")}, 5);
	if (is_mode(f, TEXT("garbage"))) return set_joined(f, (struct text[]){p->merged, TEXT(",1")}, 2);
	if (is_mode(f, TEXT("delete"))) return kv_delete(f);
	if (is_mode(f, TEXT("trap"))) __builtin_trap();
	if (is_mode(f, TEXT("overlap"))) {
		kv_overlap(f, "", 0);
		return kv_set(f, older.at, older.len);
	}
	if (is_mode(f, TEXT("slow"))) {
		while (calls < 100000) calls++;
		return kv_keep(f);
	}
	return kv_fail(f, "cannot decide");
}

int32_t kv_handle(struct kv_frame *f) { return f->reserved_flags & 1 ? decide(f) : kv_fail(f, "no place"); }
