// What the test of functions in C or C++ includes, on the machine that builds it:
//
//     #include "swap.c"
//     #include "kvnode_function_test.h"
//     int main(void) { kv_expect_command("reply old; set key new", kv_with_key(kv_new_call("new"), "key", "old")); }
//
// What it allocates stays until the test ends.
#ifndef KVNODE_FUNCTION_TEST_H
#define KVNODE_FUNCTION_TEST_H

#include "kvnode_function.h"
#include "kvnode_test.h"

// kv_expect_command fails the test unless the command's outcome is want. That is "refuse REASON", or "reply TEXT" and then, for each key that
// changed, "; set KEY VALUE", "; set KEY VALUE ttl MILLISECONDS" or "; delete KEY". An empty reply is "reply".
#define kv_expect_command(want, call) kv_test_expect_call(__FILE__, __LINE__, want, kv_command, call)

// kv_expect_query does the same for the query.
#define kv_expect_query(want, call) kv_test_expect_call(__FILE__, __LINE__, want, kv_query, call)

// kv_new_call makes a call without keys. Its time is 0 and its seed 1.
static inline struct kv_call *kv_new_call(const char *arg) {
	struct kv_call *c = (struct kv_call *)calloc(1, sizeof(struct kv_call) + 64 * sizeof(struct kv_record));
	c->arg = kv_test_copy(arg);
	c->arg_len = (uint32_t)strlen(arg);
	c->size = 64 + c->arg_len + 7;
	c->seed = 1;
	return c;
}

// kv_with_key adds a key to a call, and returns the call. The key is absent if value is null.
static inline struct kv_call *kv_with_key(struct kv_call *c, const char *key, const char *value) {
	struct kv_record *r = &c->record[c->n++];
	r->absent = !value;
	if (!value) value = "";
	r->key = kv_test_copy(key), r->key_len = (uint32_t)strlen(key);
	r->value = kv_test_copy(value), r->value_len = (uint32_t)strlen(value);
	c->size += 32 + r->key_len + 7 + r->value_len + 7;
	return c;
}

// kv_with_ttl sets the time left of the key that was added last, and returns the call.
static inline struct kv_call *kv_with_ttl(struct kv_call *c, uint64_t ttl_ms) { return c->record[c->n - 1].ttl_ms = ttl_ms, c; }

// kv_at sets the time of a call in Unix milliseconds, and returns the call.
static inline struct kv_call *kv_at(struct kv_call *c, uint64_t now) { return c->now = now, c; }

// kv_test_append writes a prefix and n bytes, and returns the address after them.
static inline char *kv_test_append(char *to, const char *prefix, const uint8_t *bytes, uint32_t n) {
	to = kv_format_text(to, prefix);
	if (n) memcpy(to, bytes, n);
	return to + n;
}

// kv_test_outcome formats the outcome of a call.
static inline char *kv_test_outcome(const struct kv_call *c, int32_t status) {
	size_t size = 32 + c->reply_len;
	for (uint32_t i = 0; i < c->n; i++) size += 64 + c->record[i].key_len + c->record[i].value_len;
	char *text = (char *)calloc(1, size);
	char *at = kv_format_text(text, status < 0 ? "refuse" : status == 0 ? "reply" : "an unknown status");
	if (c->reply_len) at = kv_test_append(at, " ", c->reply, c->reply_len);
	for (const struct kv_record *r = c->record; status == 0 && r < c->record + c->n; r++) {
		if (r->action == KV_ACTION_KEEP) continue;
		at = kv_test_append(at, r->action == KV_ACTION_DELETE ? "; delete " : "; set ", r->key, r->key_len);
		if (r->action != KV_ACTION_DELETE) at = kv_test_append(at, " ", r->value, r->value_len);
		if (r->action == KV_ACTION_SET_WITH_TTL) at = kv_format_number(kv_format_text(at, " ttl "), r->ttl_ms);
	}
	return text;
}

static inline void kv_test_expect_call(const char *file, int line, const char *want, int32_t (*function)(struct kv_call *), struct kv_call *c) {
	const char *got = kv_test_outcome(c, function(c));
	if (strcmp(got, want) == 0) return;
	fprintf(stderr, "%s:%d: the outcome is\n%s\nnot\n%s\n", file, line, got, want);
	exit(1);
}

#endif
