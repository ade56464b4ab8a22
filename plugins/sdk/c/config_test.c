// Handler configuration and overlaps in C: test.sh config_test.c
#include "kvnode_test.h"

static int32_t check_config(struct kv_frame *f) { return kv_index(f->arg, f->arg_len, '?') < f->arg_len ? kv_fail(f, "no questions") : 0; }

KV_CHECK_CONFIG(check_config)

// kv_handle reports every version as an overlap. The configuration is the value, or an error if it starts with an exclamation mark.
int32_t kv_handle(struct kv_frame *f) {
	for (uint32_t i = 0; i < f->n; i++) kv_overlap(f, f->version[i].value, f->version[i].value_len);
	return f->arg_len > 0 && f->arg[0] == '!' ? kv_fail(f, "refused") : kv_set(f, f->arg, f->arg_len);
}

int main(void) {
	kv_expect_config("ok", "fine");
	kv_expect_config("error no questions", "why?");
	kv_expect("set c; overlap /a; overlap ", kv_with_config(kv_conflict("k", "/a", ""), "c"));
	kv_expect("error refused", kv_with_config(kv_conflict("k", "/a", "/b"), "!"));
	kv_expect("set ; overlap /b; 1 more", kv_conflict("k", "two\nlines", "/b"));

	static char place[KV_OVERLAP_BYTES + 1], want[2 * KV_OVERLAP_BYTES];
	memset(place, 'x', KV_OVERLAP_BYTES - 1);
	snprintf(want, sizeof want, "set ; overlap %s; 1 more", place);
	kv_expect(want, kv_conflict("k", place, ""));
	place[KV_OVERLAP_BYTES - 1] = 'x';
	kv_expect("set ; overlap /b; 1 more", kv_conflict("k", place, "/b"));
}
