// The hashes of places and values in field stamps. Nodes store them, so they must stay the same in every release.
//
// A place is a path of members' names and elements' IDs. Its upper bits depend only on the last ID and the names after
// it, and its lower bits on the whole path. So the stamps of a card can be found after it has been moved to another
// column, while user 1 and order 1 still have separate stamps.
#ifndef HASHES_H
#define HASHES_H

#include "kvnode_stamps.h"
#include "rules.h"
#include "similarity.h"

// Places deeper than STAMPED_LEVELS have no stamps, which bounds the stack.
enum { STAMPED_LEVELS = 32, FUEL_PER_HASH = 200, FUEL_PER_STAMP = 50 };

#define PATH_BITS 0xffffffull

// A place is {0} for the whole document.
struct place {
	uint64_t of_path, from_id;
};

// The place of each scope.
static struct place places[STAMPED_LEVELS + 1];

static inline uint64_t combine(uint64_t hash, uint64_t word) { return mix(mix(hash, 1), word); }

// hash_class hashes the meaning of a value. Unlike its class, that is the same in every call.
static uint64_t hash_class(uint32_t class) {
	const uint8_t *at = bytes_of(class).at;
	uint32_t len = bytes_of(class).len;
	uint64_t hash = combine(kind_of(class), len);
	if (!spend(FUEL_PER_HASH + 6ull * len)) return 0;
	if (kind_of(class) == OBJECT) { // a sum does not depend on the order of the members
		for (uint32_t i = 0; i < len; i += 8)
			hash += combine(hash_class(kv_word(at + i) >> 32), hash_class((uint32_t)kv_word(at + i)));
	} else if (kind_of(class) == ARRAY) {
		for (uint32_t i = 0; i < len / 4; i++) hash = combine(hash, hash_class(element_at(bytes_of(class), i)));
	} else {
		for (uint32_t i = 0; i + 8 < len; i += 8) hash = mix(hash, kv_word(at + i));
		hash = combine(hash, last_word(at, len));
	}
	return mix(hash, 0);
}

// as_part_of_addition returns the hash of a field that has come with a new object around it. Whoever puts a card back
// has not chosen its title, so that does not count as changing the title back.
static inline uint64_t as_part_of_addition(uint64_t hash) { return ~hash; }

// set_place derives the place of a scope from its parent's. key is the class of its name, or of its ID.
static inline void set_place(const struct scope *s, uint32_t key) {
	const struct place *parent = &places[s->depth - 1];
	uint64_t hash = s->name ? hash_class(key) : ~hash_class(key);
	places[s->depth] = (struct place){combine(parent->of_path, hash), s->name ? combine(parent->from_id, hash) : hash};
}

static inline uint64_t hash_place(const struct scope *s) {
	return (places[s->depth].from_id & ~PATH_BITS) | (places[s->depth].of_path & PATH_BITS);
}

// location_of returns the place of the stamp that says where an element was last moved to, given the class of its ID.
// That stamp's value is the element's new of_path.
static inline uint64_t location_of(uint32_t id) { return combine(~hash_class(id), 0) & ~PATH_BITS; }

// Two values of the same shape are merged, unless that is WHOLE: then the newest wins. The stamp of a value that is
// not WHOLE has its shape instead of a hash, so that it still matches after a merge.
enum shape { WHOLE, MERGED_OBJECT, MERGED_ARRAY, MERGED_STRING, MERGED_NUMBER };

// shape_of returns the shape of a value that begins with the byte first.
static inline enum shape shape_of(const struct scope *s, uint8_t first) {
	enum action action = action_of(s);
	bool is_compared = action == MAXIMUM || action == MINIMUM;
	if (action == NEWEST) return WHOLE;
	if (first == '{') return MERGED_OBJECT;
	if (first == '[') return MERGED_ARRAY;
	if (first == '"') return is_compared || is_text_action(action) ? MERGED_STRING : WHOLE;
	bool is_number = first == '-' || is_digit(first);
	bool suits_rule = action == SUM ? is_number || first == 'n' : is_number && is_compared;
	return suits_rule ? MERGED_NUMBER : WHOLE;
}

// id_rank says how well a member's name identifies an element of an array. The member of the highest rank is the ID.
enum id_rank { NO_ID, FALLBACK_UNDERSCORE_ID, FALLBACK_ID, BEST_ID };

static enum id_rank rank_as_id(const struct scope *array, uint32_t name) {
	struct span text = bytes_of(name);
	bool has_rule = action_of(array) == BY_ID;
	if (has_rule && is_same(text, array->rule->id)) return BEST_ID;
	if (is_same(text, SPAN("id"))) return has_rule ? FALLBACK_ID : BEST_ID;
	return is_same(text, SPAN("_id")) ? FALLBACK_UNDERSCORE_ID : NO_ID;
}

static inline bool may_have_ids(const struct scope *array) {
	return action_of(array) != SET && action_of(array) != LIST;
}

#endif
