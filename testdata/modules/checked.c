// A plugin with one rule and a check of writes. The first letter of its configuration gives it a fault.
#include "kvnode_rules.h"
#include "kvnode_write.h"

KV_MERGE_RULES("{\"/notes\":\"prose\",\"/lines/*/qty\":\"own\"}")

static int has_fault(const struct kv_frame *f, char letter) { return f->arg_len > 0 && f->arg[0] == letter; }

static int32_t accept_config(struct kv_frame *f) { return kv_keep(f); }

KV_CHECK_CONFIG(accept_config)

// The older quantity wins.
int32_t kv_handle(struct kv_frame *f) {
	const struct kv_version *base = kv_base(f);
	if (has_fault(f, 't') && base && base->value[0] == 'n') __builtin_trap(); // "types"
	if (has_fault(f, 'e')) return kv_fail(f, "TypeError: not a function"); // "errors"
	if (has_fault(f, 'o') && f->version[0].value[0] == 'n') return kv_fail(f, "TypeError: null"); // "other types"
	if (has_fault(f, 'g') && f->version[0].value[0] == 'n') return kv_fail(f, "ReferenceError: Buffer"); // "global"
	return kv_pick(f, 0);
}

// skips_step reports whether the digit at /step rises by more than 1.
static int skips_step(const struct kv_frame *f) {
	const struct kv_field *step = kv_member(f, "/step");
	if (!step || !step->before_len || !step->after_len) return 0;
	return *kv_field_after(f, step) > *kv_field_before(f, step) + 1;
}

static int32_t check(struct kv_frame *f) {
	if (!kv_write_of(f)->is_end_user) return 0;
	const struct kv_version *after = &f->version[0];
	if (has_fault(f, 'd') && after->deleted) __builtin_trap(); // "deletes"
	if (has_fault(f, 'b') && after->value_len > 0 && after->value[0] == 0xff) __builtin_trap(); // "binary"
	if (has_fault(f, 'm') && after->deleted) return kv_fail(f, "ReferenceError: Buffer"); // "missing"
	if (has_fault(f, 's') && skips_step(f)) return kv_fail(f, "one step at a time"); // "steps"
	if (has_fault(f, 'l') && after->value_len > 18000) { // "large"
		for (volatile uint32_t i = 0; i < 200000; i++) {}
	}
	return kv_changed(f, "/paid") ? kv_fail(f, "only staff can change the payment") : 0;
}

KV_CHECK_WRITE(check)
