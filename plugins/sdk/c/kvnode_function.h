// What a plugin with functions in C includes. It needs no library. A complete command, which stores its argument and replies with the old value:
//
//     #include "kvnode_function.h"
//
//     static int32_t swap(struct kv_call *c) {
//         struct kv_record old = c->record[0];
//         kv_record_set(&c->record[0], c->arg, c->arg_len);
//         return kv_reply(c, old.value, old.value_len);
//     }
//
//     KVNODE_COMMAND(swap)
//
// Build it like a handler. A function may run more than once for one call, reaches nothing outside, and keeps nothing between calls. If it refuses
// or traps, the caller gets an error and nothing is written.
//
// The node copies values and the reply after the function has returned. They may be in the call, in a literal, in a static variable or in
// kv_scratch, but not in a local array.
#ifndef KVNODE_FUNCTION_H
#define KVNODE_FUNCTION_H

#include "kvnode.h"

#ifdef __cplusplus
extern "C" {
#endif

// What a command does to a key.
enum { KV_ACTION_KEEP, KV_ACTION_SET, KV_ACTION_DELETE, KV_ACTION_SET_WITH_TTL };

// One key of a call. Change it only with the kv_record_ functions. If several are called on one record, the last one counts.
struct kv_record {
	const uint8_t *key;
	uint32_t key_len;
	const uint8_t *value;
	uint32_t value_len;
	uint32_t absent : 1; // the key does not exist, which is different from an empty value
	uint32_t reserved_flags : 31;
	uint32_t action;
	uint64_t ttl_ms; // the time left until the key expires; 0 if it never does
};

// The input of a function, and where its answer goes.
struct kv_call {
	uint32_t size; // bytes of all of it, the argument, keys and values included
	uint32_t n;    // number of records, from 1 to 64, in the caller's order
	uint32_t reserved_key[2];
	const uint8_t *arg;
	uint32_t arg_len;
	uint64_t now;  // Unix milliseconds; it can step back between calls
	uint64_t seed; // random for each run
	uint32_t reserved_out[2];
	const uint8_t *reply;
	uint32_t reply_len;
	uint32_t reserved[2];
	struct kv_record record[];
};

// kv_record_set stores a value. An existing key keeps its expiry time, and a new one gets the table's time to live.
static inline void kv_record_set(struct kv_record *r, const void *value, uint32_t n) {
	r->value = (const uint8_t *)value, r->value_len = n;
	r->absent = 0, r->action = KV_ACTION_SET;
}

// kv_record_set_with_ttl stores a value that expires after ttl_ms milliseconds, or never if that is 0.
static inline void kv_record_set_with_ttl(struct kv_record *r, const void *value, uint32_t n, uint64_t ttl_ms) {
	kv_record_set(r, value, n);
	r->ttl_ms = ttl_ms, r->action = KV_ACTION_SET_WITH_TTL;
}

// kv_record_delete removes the key.
static inline void kv_record_delete(struct kv_record *r) {
	r->value_len = 0, r->ttl_ms = 0;
	r->absent = 1, r->action = KV_ACTION_DELETE;
}

// kv_reply answers the caller with n bytes, and lets the node store the changes. A function returns its result, or 0 for an empty reply.
static inline int32_t kv_reply(struct kv_call *c, const void *reply, uint32_t n) { return c->reply = (const uint8_t *)reply, c->reply_len = n, 0; }

// kv_refuse gives the caller an error with this reason, and discards the changes. A function returns its result.
static inline int32_t kv_refuse(struct kv_call *c, const char *reason) {
	uint32_t n = 0;
	while (reason[n]) n++;
	return kv_reply(c, reason, n), -1;
}

// kv_parse_numbers reads n bytes as decimal numbers with one space between them, and returns how many there are. It returns 0 if there are more
// than max, if one exceeds 64 bits, or if the text has anything else.
static inline uint32_t kv_parse_numbers(const uint8_t *text, uint32_t n, uint64_t *numbers, uint32_t max) {
	for (uint32_t count = 0, i = 0; count < max; i++) {
		uint32_t start = i;
		uint64_t number = 0;
		for (; i < n && text[i] != ' '; i++) {
			uint64_t digit = (uint64_t)text[i] - '0';
			if (digit > 9 || number > (UINT64_MAX - digit) / 10) return 0;
			number = 10 * number + digit;
		}
		if (i == start) return 0;
		numbers[count++] = number;
		if (i == n) return count;
	}
	return 0;
}

// kv_format_number writes a number in decimal, which takes at most 20 bytes, and returns the address after it.
static inline char *kv_format_number(char *to, uint64_t number) {
	char *end = to + 1;
	for (uint64_t rest = number; rest >= 10; rest /= 10) end++;
	for (char *at = end; at > to; number /= 10) *--at = (char)('0' + number % 10);
	return end;
}

// kv_format_text writes a text without its zero byte, and returns the address after it.
static inline char *kv_format_text(char *to, const char *text) {
	while (*text) *to++ = *text++;
	return to;
}

// The exports, which KVNODE_COMMAND and KVNODE_QUERY define.
int32_t kv_command(struct kv_call *c);
int32_t kv_query(struct kv_call *c);

#ifdef __wasm__

_Static_assert(sizeof(struct kv_record) == 32, "kv_record");
_Static_assert(sizeof(struct kv_call) == 64, "kv_call");

#define KVNODE_EXPORT(name) __attribute__((export_name(name)))

// Every module must answer conflicts, but the author of functions need not write kv_handle. The macro renames the author's kv_handle to a weak
// symbol, which is null if there is none.
__attribute__((weak)) int32_t kv_optional_handle(struct kv_frame *f);
int32_t kv_handle(struct kv_frame *f) { return kv_optional_handle ? kv_optional_handle(f) : kv_fail(f, "the plugin has no conflict handler"); }
#define kv_handle kv_optional_handle

#else

#define KVNODE_EXPORT(name)

#endif

#ifdef __cplusplus
}
#endif

// KVNODE_COMMAND makes an int32_t function(struct kv_call *) this module's command, which may change its keys.
#define KVNODE_COMMAND(function)                                                                                                                     \
	KVNODE_EXPORT("command") int32_t kv_command(struct kv_call *c) { return function(c); }

// KVNODE_QUERY makes such a function this module's query. Changing a key in a query is a trap.
#define KVNODE_QUERY(function)                                                                                                                       \
	KVNODE_EXPORT("query") int32_t kv_query(struct kv_call *c) { return function(c); }

#endif
