// Which children of three containers belong together: members by their names, and elements by an ID, by their value, or by position.
#ifndef ELEMENTS_H
#define ELEMENTS_H

#include "keys.h"
#include "rules.h"
#include "similarity.h"

enum { FUEL_PER_CONTAINER = 2500, FUEL_PER_COUNTED_ELEMENT = 150 };

// The children of a container on each side, as their values' nodes and the keys that they are matched by.
struct children {
	uint32_t *nodes[3], *keys[3];
	struct sequence sequence[3]; // of the keys
	struct steps steps;
	uint32_t none;         // where an empty list points
	bool is_keyed, is_set; // the steps are those of keys; the keys are whole values
	bool suits_rule;
};

// list_children lists the children of containers of one kind. A base of another kind has none. The keys are the names, or else the values.
static struct children *list_children(const uint32_t containers[3], enum kind kind) {
	struct children *c = temporary(sizeof *c);
	for (enum side side = OLDER; c && side <= BASE; side++) {
		uint32_t parent = has_kind(containers[side], kind) ? containers[side] : 0, count = 0;
		uint32_t len = bytes_of(node(parent)->class).len / (kind == OBJECT ? 8 : 4);
		if (len > 0 && !(c->nodes[side] = temporary(8ull * len))) return 0;
		if (len == 0) c->nodes[side] = &c->none;
		c->keys[side] = c->nodes[side] + len;
		for (uint32_t key = parent + 1, value; key < node(parent)->next; key = node(value)->next) {
			value = key + (kind == OBJECT);
			if (node(key)->class) c->nodes[side][count] = value, c->keys[side][count++] = node(key)->class;
		}
		c->sequence[side] = (struct sequence){c->keys[side], len};
	}
	return c;
}

// set_keys makes a member of each element its key, or its whole value if name is 0. It reports false at an element
// that lacks the member.
static inline bool set_keys(struct children *c, uint32_t name) {
	for (enum side side = OLDER; side <= BASE; side++) {
		uint32_t *key = c->keys[side], *end = key + c->sequence[side].len;
		for (const uint32_t *element = c->nodes[side]; key < end; key++, element++) {
			*key = node(name ? member_of(*element, name) : *element)->class;
			if (!*key) return false;
		}
	}
	return true;
}

static inline bool are_keys_unique(const struct children *c) {
	if (are_many_and_unchanged(c->sequence)) return !has_repeats(c->sequence[BASE]);
	return !has_repeats(c->sequence[OLDER]) && !has_repeats(c->sequence[NEWER]) && !has_repeats(c->sequence[BASE]);
}

// key_by_member reports whether all elements have this member, with a value that is unique on their side. If so, those become the keys.
static bool key_by_member(struct children *c, struct span name) {
	uint32_t class = spend(4 * name.len) ? classify(STRING, name.at, name.len, false) : 0;
	if (!class) return false;
	bool is_first_lacking = c->sequence[BASE].len > 0 && !member_of(c->nodes[BASE][0], class);
	if (is_first_lacking) return false;
	if (set_keys(c, class) && are_keys_unique(c)) return true;
	return set_keys(c, 0), false;
}

// kinds_of returns a bit for each kind that an element has.
static inline uint32_t kinds_of(const struct children *c) {
	uint32_t kinds = 0;
	for (enum side side = OLDER; side <= BASE; side++)
		for (uint32_t i = 0; i < c->sequence[side].len; i++) kinds |= 1u << kind_of(c->keys[side][i]);
	return kinds;
}

// is_line reports whether a string ends with a line end.
static inline bool is_line(uint32_t class) {
	return kind_of(class) == STRING && bytes_of(class).len > 0 && bytes_of(class).at[bytes_of(class).len - 1] == '\n';
}

static inline bool has_lines(const struct children *c) {
	for (enum side side = OLDER; side <= BASE; side++)
		for (uint32_t i = 0; i < c->sequence[side].len; i++)
			if (is_line(c->keys[side][i])) return true;
	return false;
}

// is_permutation reports whether a side has exactly the elements of the base, in another order. It assumes that they are unique.
static inline bool is_permutation(struct sequence side, struct sequence base) {
	if (side.len != base.len) return false;
	uint32_t difference = 0, num_found = 0;
	for (uint32_t i = 0; i < base.len; i++) difference += side.at[i] - base.at[i];
	if (difference != 0) return false;
	for (uint32_t i = 0; i < base.len; i++) *note_of(base.at[i], BASE) = 1;
	for (uint32_t i = 0; i < side.len; i++) num_found += *note_of(side.at[i], BASE);
	clear_notes(base);
	return num_found == base.len;
}

// are_dragged reports whether an array of scalars has been reordered. By position, a swap would count as two replacements, of which one could lose.
// Without the rule list that takes both sides, since 1, 2 and 2, 1 may be coordinates.
static __attribute__((noinline)) bool are_dragged(const struct children *c, bool is_list) {
	bool by_older = is_permutation(c->sequence[OLDER], c->sequence[BASE]);
	bool is_dragged = by_older == is_list ? by_older : is_permutation(c->sequence[NEWER], c->sequence[BASE]);
	return is_dragged && are_keys_unique(c);
}

// match_elements sets the steps of three arrays.
static inline void match_elements(struct children *c, const struct scope *s) {
	enum action action = action_of(s);
	uint32_t kinds = kinds_of(c);
	c->is_set = action == SET;
	c->is_keyed = c->is_set || (action == BY_ID && key_by_member(c, s->rule->id));
	c->suits_rule = c->is_keyed || action == LIST;
	if (kinds == 1 << OBJECT && !c->suits_rule) c->is_keyed = key_by_member(c, SPAN("id")) || key_by_member(c, SPAN("_id"));
	if (kinds == 1 << STRING && !c->suits_rule) c->is_keyed = c->is_set = !has_lines(c) && are_keys_unique(c);
	bool may_be_dragged = !c->is_keyed && kinds < 1 << ARRAY && c->sequence[BASE].len > 2 && !s->has_cells;
	if (may_be_dragged && are_dragged(c, action == LIST)) c->is_keyed = c->is_set = true;
	struct element_rules rules = {.is_array = true, .are_scalars = kinds < 1 << ARRAY};
	// Counters that have gone from 1, 2, 3 to 2, 3, 4 must not look like a removal and an insertion.
	rules.has_fixed_positions = rules.are_scalars && s->has_cells;
	if (!rules.are_scalars) {
		rules.is_moved = is_moved;
		if (!s->has_sum) rules.is_shifted = is_shifted; // a counter often reaches its neighbor's old value
		if (kinds & 1 << OBJECT) rules.pair = pair_similar;
	}
	if (!call.error) c->steps = c->is_keyed ? merge_keys(c->sequence, c->is_set ? FINDS_REPLACED : 0) : merge_positions(c->sequence, &rules);
}

// match_children returns the children of containers of one kind with their steps, or null after an error.
static __attribute__((noinline)) struct children *match_children(const struct scope *s, enum kind kind, uint32_t older, uint32_t newer,
                                                                 uint32_t base) {
	struct children *c = spend(FUEL_PER_CONTAINER) ? list_children((const uint32_t[]){older, newer, base}, kind) : 0;
	if (!c) return 0;
	if (kind == OBJECT) {
		c->is_keyed = true, c->is_set = c->suits_rule = false;
		c->steps = merge_keys(c->sequence, s->has_sum ? KEEPS_REMOVED : 0); // a member that both have left out is a sum of two changes to 0
	} else {
		match_elements(c, s);
	}
	return call.error ? 0 : c;
}

// is_miscounted reports whether a merge by position has an element more or less often than both sides have it. One
// side turns [0] into [0,0], and the other into [9,0,0]. They may have added the same 0, or one each. With the rule
// list, repeats are expected.
static __attribute__((noinline)) bool is_miscounted(const struct children *c) {
	const struct sequence *in = c->sequence;
	bool are_cells = in[OLDER].len == in[BASE].len && in[NEWER].len == in[BASE].len;
	uint64_t fuel = FUEL_PER_COUNTED_ELEMENT * ((uint64_t)in[OLDER].len + in[NEWER].len);
	if (are_cells || c->suits_rule || !can_spend(fuel) || !spend(fuel)) return false;
	for (enum side side = OLDER; side <= NEWER; side++)
		for (uint32_t i = 0; i < in[side].len; i++) ++*note_of(in[side].at[i], side);
	for (uint32_t i = 0; i < c->steps.len; i++) { // the notes of the base count the result
		uint32_t class = winning_class(&c->steps.at[i], (const uint32_t *const *)c->keys);
		*note_of(class, BASE) += class != 0;
	}
	bool is_found = false;
	for (uint32_t i = 0; i < in[NEWER].len; i++) {
		const uint32_t *times = note_of(in[NEWER].at[i], 0);
		is_found |= times[OLDER] == times[NEWER] && times[BASE] != times[NEWER];
	}
	clear_notes(in[OLDER]);
	clear_notes(in[NEWER]);
	return is_found;
}

// child_of returns the node that a step has on one side, or 0.
static inline uint32_t child_of(const struct children *c, const struct step *step, enum side side) {
	return (step->index[side] & NONE) == NONE ? 0 : c->nodes[side][step->index[side] & NONE];
}

#endif
