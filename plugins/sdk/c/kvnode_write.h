// The handler of a three-way table can refuse a write.
#ifndef KVNODE_WRITE_H
#define KVNODE_WRITE_H

#include "kvnode.h"

#ifdef __cplusplus
extern "C" {
#endif

// A place in a JSON document. Its JSON is at kv_field_before and kv_field_after.
struct kv_field {
	const uint8_t *pointer;
	uint32_t pointer_len;
	uint32_t before_offset, before_len, after_offset, after_len;
};

// Who writes, and what changes.
struct kv_write {
	const uint8_t *user; // empty in a cluster without users
	uint32_t user_len;
	const uint8_t *role; // the user's role in the key's space or record, or empty
	uint32_t role_len;
	const uint8_t *claims; // a JSON object, or empty
	uint32_t claims_len;
	uint32_t is_end_user : 1;
	uint32_t reserved_flags : 31;
	uint32_t num_changes, num_members, padding;
	struct kv_field field[]; // the changes, and then either all members of the top-level object or none
};

// KV_CHECK_WRITE(function), on a line of its own outside any function, makes the node call the
// int32_t function(struct kv_frame *) before it accepts a write. The function returns 0 to accept it, or kv_fail.
// Only that function may use the rest of this file.
int32_t kv_check_write(struct kv_frame *f);
#ifdef __wasm__
#define KV_CHECK_WRITE(function)                                                                                       \
	__attribute__((export_name("check_write"))) int32_t kv_check_write(struct kv_frame *f) { return function(f); }
#else
#define KV_CHECK_WRITE(function)                                                                                       \
	int32_t kv_check_write(struct kv_frame *f) { return function(f); }
#endif

static inline const struct kv_write *kv_write_of(const struct kv_frame *f) {
	return (const struct kv_write *)&f->version[f->n + f->has_base];
}

// kv_before returns the value before the write, or 0 if the key is created.
static inline const struct kv_version *kv_before(const struct kv_frame *f) { return kv_base(f); }

// kv_after returns the value after the write, or 0 if the key is deleted.
static inline const struct kv_version *kv_after(const struct kv_frame *f) {
	return f->version[0].deleted ? 0 : &f->version[0];
}

// kv_field_before returns the field->before_len bytes of a field before the write, or 0 if it was absent.
static inline const uint8_t *kv_field_before(const struct kv_frame *f, const struct kv_field *field) {
	return field->before_len ? kv_before(f)->value + field->before_offset : 0;
}

// kv_field_after returns the field->after_len bytes of a field after the write, or 0 if it is absent.
static inline const uint8_t *kv_field_after(const struct kv_frame *f, const struct kv_field *field) {
	return field->after_len ? kv_after(f)->value + field->after_offset : 0;
}

static inline uint32_t kv_pointer_len(const char *pointer) {
	uint32_t n = 0;
	while (pointer[n]) n++;
	return n;
}

// kv_member returns the top-level member with a pointer such as "/status", or 0 if it is not listed. If num_members is
// 0, the values may still have it.
static inline const struct kv_field *kv_member(const struct kv_frame *f, const char *pointer) {
	const struct kv_write *w = kv_write_of(f);
	uint32_t n = kv_pointer_len(pointer);
	for (uint32_t i = 0; i < w->num_members; i++) {
		const struct kv_field *member = &w->field[w->num_changes + i];
		if (kv_compare(member->pointer, member->pointer_len, (const uint8_t *)pointer, n) == 0) return member;
	}
	return 0;
}

// kv_affects reports whether a change is at, within or around the place of a pointer.
static inline int kv_affects(const struct kv_field *change, const uint8_t *pointer, uint32_t n) {
	for (uint32_t i = 1, j = 1; i <= n && j <= change->pointer_len;) {
		uint32_t asked = kv_index(pointer + i, n - i, '/');
		uint32_t found = kv_index(change->pointer + j, change->pointer_len - j, '/');
		int is_wildcard = asked == 1 && pointer[i] == '*';
		if (!is_wildcard && kv_compare(pointer + i, asked, change->pointer + j, found) != 0) return 0;
		i += asked + 1;
		j += found + 1;
	}
	return 1;
}

// kv_changed reports whether the value at a JSON Pointer may have changed. "*" matches any member or element. It is
// also true if something around the value was added, removed or replaced, and for a pointer that lacks its first "/".
static inline int kv_changed(const struct kv_frame *f, const char *pointer) {
	const struct kv_write *w = kv_write_of(f);
	uint32_t n = kv_pointer_len(pointer);
	if (n > 0 && pointer[0] != '/') return 1;
	for (uint32_t i = 0; i < w->num_changes; i++)
		if (kv_affects(&w->field[i], (const uint8_t *)pointer, n)) return 1;
	return 0;
}

#ifdef __cplusplus
}
#endif

#endif
