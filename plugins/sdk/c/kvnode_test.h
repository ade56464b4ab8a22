// What the test of a handler in C or C++ includes, on the machine that builds it:
//
//     #include "newest.c"
//     #include "kvnode_test.h"
//     int main(void) { kv_expect("pick 1", kv_conflict("key", "a", "b")); }
//
// What it allocates stays until the test ends.
#ifndef KVNODE_TEST_H
#define KVNODE_TEST_H

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "kvnode.h"

// kv_conflict makes a frame of a key and two or more values, oldest first, all of them texts.
#define kv_conflict(...) kv_test_conflict(__VA_ARGS__, (const char *)0)

// kv_expect ends the test unless the handler's verdict on a frame is want: "keep", "set TEXT", "delete", "pick INDEX", "error TEXT".
// After "set TEXT" comes "; overlap PLACE" for each overlap that is listed, and "; N more" for the others.
#define kv_expect(want, frame) kv_test_expect(__FILE__, __LINE__, want, frame)

// kv_expect_config ends the test unless the function given to KV_CHECK_CONFIG answers want for a configuration: "ok" or "error TEXT".
#define kv_expect_config(want, config) kv_test_expect_config(__FILE__, __LINE__, want, kv_check_config, config)

// kv_test_copy copies bytes to where an access outside them is noticed by a sanitizer.
static inline uint8_t *kv_test_copy(const char *text) {
	size_t n = strlen(text);
	return (uint8_t *)memcpy(malloc(n ? n : 1), text, n);
}

static inline struct kv_version kv_test_version(const char *value, uint64_t time) {
	struct kv_version v;
	memset(&v, 0, sizeof v);
	v.value = kv_test_copy(value);
	v.value_len = (uint32_t)strlen(value);
	v.time = v.origin = time;
	return v;
}

static inline struct kv_frame *kv_test_conflict(const char *key, ...) {
	struct kv_frame *f = (struct kv_frame *)calloc(1, sizeof(struct kv_frame) + 257 * sizeof(struct kv_version));
	f->size = 64 + (uint32_t)strlen(key);
	f->key = kv_test_copy(key);
	f->key_len = (uint32_t)strlen(key);
	f->seed = 1;
	va_list values;
	va_start(values, key);
	for (const char *value; (value = va_arg(values, const char *));) {
		f->version[f->n] = kv_test_version(value, f->n + 1);
		f->size += 32 + f->version[f->n].value_len + 7;
		f->now = ++f->n;
	}
	va_end(values);
	return f;
}

// kv_deleted makes version i of a frame a delete, and returns the frame.
static inline struct kv_frame *kv_deleted(struct kv_frame *f, uint32_t i) {
	f->version[i].value_len = 0;
	f->version[i].deleted = 1;
	return f;
}

// kv_expiring lets version i of a frame expire at a moment in Unix milliseconds, and returns the frame.
static inline struct kv_frame *kv_expiring(struct kv_frame *f, uint32_t i, uint64_t moment) {
	f->version[i].expires_ptr = (const uint64_t *)memcpy(malloc(sizeof moment), &moment, sizeof moment);
	f->size += sizeof moment;
	return f;
}

// kv_with_base gives a frame a base, and returns the frame.
static inline struct kv_frame *kv_with_base(struct kv_frame *f, const char *value) {
	f->has_base = 1;
	f->is_new = 0;
	f->version[f->n] = kv_test_version(value, 0);
	f->size += 32 + f->version[f->n].value_len + 7;
	return f;
}

// kv_as_new makes a frame one of a key that every side has made anew, and returns the frame. Otherwise a frame without a base is one whose base is
// not known.
static inline struct kv_frame *kv_as_new(struct kv_frame *f) {
	f->has_base = 0;
	f->is_new = 1;
	return f;
}

// kv_with_config gives a frame the table's handler configuration, and returns the frame.
static inline struct kv_frame *kv_with_config(struct kv_frame *f, const char *config) {
	f->arg = kv_test_copy(config);
	f->arg_len = (uint32_t)strlen(config);
	f->size += f->arg_len + 7;
	return f;
}

// kv_test_say_overlaps writes the overlaps of the verdict set as text.
static inline void kv_test_say_overlaps(const struct kv_frame *f, char *to, const char *end) {
	uint32_t left = f->aux;
	for (uint32_t at = 0, len; left > 0 && at < f->reply_len; at += len + 1, left--) {
		len = kv_index(f->reply + at, f->reply_len - at, '\n');
		to += snprintf(to, (size_t)(end - to), "; overlap %.*s", (int)len, (const char *)f->reply + at);
	}
	if (left > 0) snprintf(to, (size_t)(end - to), "; %u more", left);
}

// kv_test_say writes a verdict as text.
static inline char *kv_test_say(const struct kv_frame *f, int32_t status) {
	int set = status == 1;
	const uint8_t *text = set ? f->out : f->reply;
	size_t n = set ? f->out_len : f->reply_len;
	size_t size = n + 32 + (set && f->aux ? sizeof "; overlap " * f->reply_len : 0);
	char *said = (char *)calloc(1, size);
	if (set || status < 0) {
		strcpy(said, set ? "set " : "error ");
		if (n) memcpy(said + strlen(said), text, n);
		if (set) kv_test_say_overlaps(f, said + strlen(said), said + size);
	} else if (status == 3) {
		snprintf(said, 32, "pick %u", f->aux);
	} else {
		strcpy(said, status == 0 ? "keep" : status == 2 ? "delete" : "an unknown status");
	}
	return said;
}

static inline void kv_test_compare(const char *file, int line, const char *want, const char *got) {
	if (strcmp(got, want) == 0) return;
	fprintf(stderr, "%s:%d: the verdict is\n%s\nnot\n%s\n", file, line, got, want);
	exit(1);
}

static inline void kv_test_expect(const char *file, int line, const char *want, struct kv_frame *f) {
	f->aux = f->reply_len = 0;
	kv_test_compare(file, line, want, kv_test_say(f, kv_handle(f)));
}

static inline void kv_test_expect_config(const char *file, int line, const char *want, int32_t (*check)(struct kv_frame *), const char *config) {
	struct kv_frame *f = kv_with_config(kv_test_conflict("", (const char *)0), config);
	int32_t status = check(f);
	kv_test_compare(file, line, want, status == 0 ? "ok" : status < 0 ? kv_test_say(f, status) : "an unknown status");
}

#endif
