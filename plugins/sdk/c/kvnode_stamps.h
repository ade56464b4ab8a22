// Field stamps let a three-way handler find out which side has changed a field last.
#ifndef KVNODE_STAMPS_H
#define KVNODE_STAMPS_H

#include "kvnode.h"

#ifdef __cplusplus
extern "C" {
#endif

// A key keeps at most KV_MAX_STAMPS stamps. Those of additions and removals are dropped first.
enum { KV_MAX_STAMPS = 128 };
enum kv_change_kind { KV_CHANGED, KV_ADDED, KV_REMOVED };
// A change with the value KV_EDITED is that of a place whose edits are merged, such as a sum. It gets no stamp. The
// node notes its writer, who is told if that edit is lost.
#define KV_EDITED 0x646574696465766bull

// One difference between an edit's base and its value.
struct kv_change {
	uint64_t place, value; // the handler's own hashes of a place and of its new value
	uint32_t kind, padding;
};

// The newest known change of a place. A write that is retried gets a later time with each attempt, and earliest is
// the earliest that the edit may have seen, or else time.
struct kv_stamp {
	struct kv_change change;
	uint64_t time, earliest;
};

// The stamps of a conflict, which ascend by place.
struct kv_stamp_list {
	uint32_t n;
	uint32_t edit; // the index of the version whose change is being applied to the other
	struct kv_stamp stamp[];
};

// KV_LIST_CHANGES(function), on a line of its own outside any function, makes the node call the
// int32_t function(struct kv_frame *) for each edit. The function compares kv_base(f) with f->version[0], and returns
// kv_changes or kv_fail. If it fails or traps, the edit is saved without stamps.
int32_t kv_list_changes(struct kv_frame *f);
#ifdef __wasm__
#define KV_LIST_CHANGES(function)                                                                                      \
	__attribute__((export_name("list_changes"))) int32_t kv_list_changes(struct kv_frame *f) { return function(f); }
#else
#define KV_LIST_CHANGES(function)                                                                                      \
	int32_t kv_list_changes(struct kv_frame *f) { return function(f); }
#endif

// The edit has made these n changes, which must not be on the stack. The node reads the first KV_MAX_STAMPS.
static inline int32_t kv_changes(struct kv_frame *f, struct kv_change *changes, uint32_t n) {
	f->out = (uint8_t *)changes;
	f->out_len = n * (uint32_t)sizeof *changes;
	return 0;
}

// kv_stamps returns the stamps of a conflict, or 0 if it has none.
static inline const struct kv_stamp_list *kv_stamps(const struct kv_frame *f) {
	return f->has_stamps ? (const struct kv_stamp_list *)&f->version[f->n + f->has_base] : 0;
}

// kv_search_stamps returns the index of the first stamp whose place is not below the given one, or list->n.
static inline uint32_t kv_search_stamps(const struct kv_stamp_list *list, uint64_t place) {
	uint32_t low = 0, high = list->n;
	while (low < high) {
		uint32_t middle = (low + high) / 2;
		if (list->stamp[middle].change.place < place)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

// kv_stamp_at returns the stamp of a place, or 0.
static inline const struct kv_stamp *kv_stamp_at(const struct kv_frame *f, uint64_t place) {
	const struct kv_stamp_list *list = kv_stamps(f);
	if (!list) return 0;
	uint32_t i = kv_search_stamps(list, place);
	return i < list->n && list->stamp[i].change.place == place ? &list->stamp[i] : 0;
}

// kv_hash hashes a place or a value, with 64-bit FNV-1a.
static inline uint64_t kv_hash(const void *bytes, uint32_t n) {
	uint64_t hash = 0xcbf29ce484222325u;
	for (uint32_t i = 0; i < n; i++) hash = (hash ^ ((const uint8_t *)bytes)[i]) * 0x100000001b3u;
	return hash;
}

#ifdef __cplusplus
}
#endif

#endif
