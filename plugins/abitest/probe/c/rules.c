// The probe for rules and checks of writes, in C.
#include "kvnode_rules.h"
#include "kvnode_write.h"

KV_MERGE_RULES("{\"/n\":\"sum\",\"/items/*\":\"own\"}")

static uint8_t dump[1024];
static uint32_t dump_len;

// item adds bytes to the dump, or "-" if they are absent.
static void item(const void *bytes, uint32_t n) {
	if (bytes)
		__builtin_memcpy(dump + dump_len, bytes, n);
	else
		dump[dump_len++] = '-';
	dump_len += n;
	dump[dump_len++] = '|';
}

static void number(uint64_t n) {
	char digits[20];
	uint32_t at = sizeof digits;
	do digits[--at] = (char)('0' + n % 10);
	while (n /= 10);
	item(digits + at, sizeof digits - at);
}

static void value(const struct kv_version *v) { item(v ? v->value : 0, v ? v->value_len : 0); }

int32_t kv_handle(struct kv_frame *f) {
	const struct kv_place *p = kv_place_of(f);
	if (!p) return kv_fail(f, "no place");
	dump[dump_len++] = '"';
	item(p->rule, p->rule_len);
	item(p->pointer, p->pointer_len);
	value(&f->version[0]);
	value(&f->version[1]);
	value(kv_base(f));
	item(p->merged, p->merged_len);
	dump[dump_len++] = '"';
	return kv_set(f, dump, dump_len);
}

static void field(const struct kv_frame *f, const struct kv_field *at) {
	item(at->pointer, at->pointer_len);
	item(kv_field_before(f, at), at->before_len);
	item(kv_field_after(f, at), at->after_len);
}

static int32_t check(struct kv_frame *f) {
	static char pointer[64];
	__builtin_memcpy(pointer, f->key, f->key_len);
	if (!kv_changed(f, pointer)) return 0;
	const struct kv_write *w = kv_write_of(f);
	item(w->user, w->user_len);
	item(w->role, w->role_len);
	item(w->claims, w->claims_len);
	number(w->is_end_user);
	number(f->now);
	number(kv_expires(&f->version[0]));
	value(kv_before(f));
	value(kv_after(f));
	for (uint32_t i = 0; i < w->num_changes; i++) field(f, &w->field[i]);
	const struct kv_field *member = kv_member(f, "/n");
	if (member) field(f, member);
	return kv_fail(f, (const char *)dump);
}

KV_CHECK_WRITE(check)
