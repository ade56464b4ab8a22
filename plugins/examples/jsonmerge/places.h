// The list of the places that a plugin's own rules decide. It is appended to the result, and the host calls the plugin
// for each place; package ownrules describes the format. Listing a place never changes the merge.
#ifndef PLACES_H
#define PLACES_H

#include "overlaps.h"

enum {
	MAX_OWN_PLACES = 16384,
	FUEL_PER_OWN_PLACE = 1500,
	FUEL_PER_SEARCHED_PLACE = 20,
	FUEL_FOR_ALL_PLACES = 100000000
};
// PLACE_HAS_DERIVED marks an object whose derived fields may be out of date. The host never gets those (derived.h).
enum { PLACE_IS_MANUAL = 1, PLACE_NEEDS_DECISION = 2, PLACE_IS_COPY = 4, PLACE_HAS_DERIVED = 8 };

// A token is the name and the index of a scope.
struct token {
	uint32_t name, index;
};

struct own_place {
	uint32_t start, end; // in the result; end is 0 unless the result has the place
	uint32_t flags, num_overlaps;
	struct span rule, pointer, side[3];
	// With PLACE_HAS_DERIVED, these replace the rule and the pointer.
	const struct token *path;
	uint32_t depth;
};

// A budget has the fields of call that a merge uses up.
struct budget {
	int64_t fuel;
	uint32_t spare_steps, spare_comparisons;
};

static struct {
	struct buffer places;
	// agreed has, for each node, the number of the place that it becomes when it is copied, counted from 1. It may be
	// null.
	uint32_t *agreed;
	struct budget budget;
} own;

static inline uint32_t count_places(void) { return own.places.len / sizeof(struct own_place); }
static inline struct own_place *nth_place(uint32_t i) { return (struct own_place *)own.places.at + i; }

static inline void forget_places(void) {
	own.places.len = 0;
	own.agreed = 0;
}

static inline struct budget budget_of_call(void) {
	return (struct budget){call.fuel, call.spare_steps, call.spare_comparisons};
}

static inline void begin_places(void) {
	own.places = (struct buffer){0};
	own.agreed = 0;
	own.budget = budget_of_call();
	own.budget.fuel += FUEL_FOR_ALL_PLACES;
}

// swap_budgets is called before and after work on the list. That has a budget of its own, because a merge that is short
// of fuel gives other results.
static inline void swap_budgets(void) {
	struct budget other = own.budget;
	own.budget = budget_of_call();
	call.fuel = other.fuel;
	call.spare_steps = other.spare_steps;
	call.spare_comparisons = other.spare_comparisons;
}

// append_place returns the listed place, or null after an error. It is valid until the next one is added.
static struct own_place *append_place(const struct own_place *from) {
	if (count_places() == MAX_OWN_PLACES)
		fail("both sides have changed more than 16,384 values that have rules: give the rule to the array or object "
		     "around them");
	struct own_place *place = (struct own_place *)reserve(&own.places, sizeof *place);
	if (!spend(FUEL_PER_OWN_PLACE + from->rule.len)) return 0;
	own.places.len += sizeof *place;
	*place = *from;
	return place;
}

// add_place is append_place for a value that has no position yet.
static struct own_place *add_place(const struct scope *s, struct span older, struct span newer, struct span base) {
	struct buffer pointer = {0};
	append(&pointer, place_of(s));
	return append_place(&(struct own_place){
	    .flags = s->is_manual * PLACE_IS_MANUAL,
	    .rule = s->own ? s->own->path : SPAN(""),
	    .pointer = contents(&pointer),
	    .side = {[OLDER] = older, [NEWER] = newer, [BASE] = base},
	});
}

// add_deriving_object lists an object of the result that has derived fields, with its text on both sides.
static __attribute__((noinline)) void add_deriving_object(const struct scope *s, struct span older, struct span newer,
                                                          uint32_t start, uint32_t end) {
	struct token *path = allocate((s->depth + 1) * sizeof *path);
	if (!path) return;
	for (uint32_t i = 0; i < s->depth; i++) path[i] = (struct token){scopes[i + 1].name, scopes[i + 1].index};
	append_place(&(struct own_place){
	    .start = start,
	    .end = end,
	    .flags = PLACE_HAS_DERIVED,
	    .side = {[OLDER] = older, [NEWER] = newer},
	    .path = path,
	    .depth = s->depth,
	});
}

// place_at returns the place that begins at an offset of the result, or null. kind is PLACE_HAS_DERIVED or 0.
static struct own_place *place_at(uint32_t start, uint32_t kind) {
	if (!spend(FUEL_PER_SEARCHED_PLACE * count_places())) return 0;
	for (uint32_t i = 0; i < count_places(); i++) {
		struct own_place *p = nth_place(i);
		if (p->end && p->start == start && (p->flags & PLACE_HAS_DERIVED) == kind) return p;
	}
	return 0;
}

// shift_places lets a range of the places follow the replacement of a value of the result by one of len bytes.
static void shift_places(uint32_t from, uint32_t to, uint32_t start, uint32_t end, uint32_t len) {
	uint32_t growth = len - (end - start);
	for (uint32_t i = from; i < to; i++) {
		struct own_place *p = nth_place(i);
		if (p->start > start && p->start < end) p->end = 0; // it was within the value
		if (p->start >= end) p->start += growth;
		if (p->end >= end) p->end += growth;
	}
}

static void append_word(struct buffer *out, uint32_t word) {
	append(out, (struct span){(const uint8_t *)&word, sizeof word});
}

static void append_with_length(struct buffer *out, struct span text) {
	append_word(out, text.len);
	append(out, text);
}

static __attribute__((noinline)) struct span with_places(struct span merged) {
	struct buffer out = {0};
	append(&out, merged);
	append_byte(&out, 0);
	for (uint32_t i = 0; i < count_places() && !call.error; i++) {
		const struct own_place *p = nth_place(i);
		if (!p->end) continue;
		append_word(&out, p->start);
		append_word(&out, p->end);
		append_word(&out, p->flags);
		append_word(&out, p->num_overlaps);
		append_with_length(&out, p->rule);
		append_with_length(&out, p->pointer);
		for (enum side side = OLDER; side <= BASE; side++) append_with_length(&out, p->side[side]);
	}
	return contents(&out);
}

#endif
