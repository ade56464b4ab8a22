// Rules of your own: json-merge merges the documents, and calls kv_handle only for the paths with the rule "own".
#ifndef KVNODE_RULES_H
#define KVNODE_RULES_H

#include "kvnode.h"

#ifdef __cplusplus
extern "C" {
#endif

// A value that both sides have changed. The frame's two versions and its base have only the JSON of that value.
struct kv_place {
	const uint8_t *rule; // the path as the rules have it
	uint32_t rule_len;
	const uint8_t *pointer; // the JSON Pointer of the value in the result
	uint32_t pointer_len;
	const uint8_t *merged; // json-merge's result, which kv_keep takes
	uint32_t merged_len;
};

// KV_MERGE_RULES(rules), on a line of its own outside any function, declares a configuration of json-merge.
// rules must be a string literal.
#ifdef __wasm__
#define KV_MERGE_RULES(rules)                                                                                          \
	__attribute__((export_name("merge_rules"))) int32_t kv_merge_rules(struct kv_frame *f) {                           \
		kv_set(f, (const uint8_t *)"" rules, sizeof(rules) - 1);                                                       \
		return 0;                                                                                                      \
	}
#else
#define KV_MERGE_RULES(rules)
#endif

// kv_place_of returns the place that a rule is called for, or 0 if the versions are whole values.
static inline const struct kv_place *kv_place_of(const struct kv_frame *f) {
	int has_place = f->reserved_flags & 1; // bit 3 of the frame's flags
	return has_place ? (const struct kv_place *)&f->version[f->n + f->has_base] : 0;
}

#ifdef __cplusplus
}
#endif

#endif
