// A string and its runs are two members of an object, but change together. If both sides have changed such a pair, it
// is merged before the object's members are written (weave.h), and each of the two then gets its part of the result.
#ifndef TYPED_H
#define TYPED_H

#include "elements.h"
#include "weave.h"

// A node lets pages write runs only if the table's module has this export, or its copy of json-merge does.
#ifdef __wasm__
__attribute__((export_name("merge_runs"))) void kv_merge_runs(void) {}
#endif

enum { FUEL_PER_SEARCHED_MEMBER = 60 };

// A typed_step says what becomes of a member. One that is neither part of a pair is merged as usual.
struct typed_step {
	enum { UNTYPED, TYPED_STRING, TYPED_RUNS } part;
	struct typed_result result;
};

static inline uint32_t name_of_step(const struct children *c, const struct step *step) {
	enum side side = child_of(c, step, NEWER) ? NEWER : child_of(c, step, OLDER) ? OLDER : BASE;
	return c->keys[side][step->index[side] & NONE];
}

// step_of_string returns the index of the step after which some runs are named, or NONE. It usually is the previous
// one.
static uint32_t step_of_string(const struct children *c, uint32_t of_runs) {
	struct span name = bytes_of(name_of_step(c, &c->steps.at[of_runs]));
	uint32_t class = classify(STRING, name.at, name.len - 1, false);
	for (uint32_t back = 1; back < c->steps.len && spend(FUEL_PER_SEARCHED_MEMBER); back++) {
		uint32_t i = (of_runs + c->steps.len - back) % c->steps.len;
		if (name_of_step(c, &c->steps.at[i]) == class) return i;
	}
	return NONE;
}

// merge_typed_pair fills in the steps of a string and its runs, if both sides have changed them and one has typed.
static void merge_typed_pair(const struct children *c, uint32_t of_string, uint32_t of_runs, struct typed_step *steps) {
	struct span texts[3] = {0}, members[3] = {0};
	uint64_t pair[3];
	for (enum side side = OLDER; side <= BASE; side++) {
		uint32_t string = child_of(c, &c->steps.at[of_string], side), runs = child_of(c, &c->steps.at[of_runs], side);
		struct span written = node(runs)->text;
		if (has_kind(string, STRING)) texts[side] = bytes_of(node(string)->class);
		if (runs) members[side] = quoted_runs(written.at, written.at + written.len);
		if (runs && !members[side].at) return; // it is ordinary data
		pair[side] = (uint64_t)node(string)->class << 32 | node(runs)->class;
	}
	bool is_changed_by_both = pair[OLDER] != pair[BASE] && pair[NEWER] != pair[BASE];
	bool has_typist = (texts[OLDER].at && has_typed(members, OLDER)) || (texts[NEWER].at && has_typed(members, NEWER));
	if (!is_changed_by_both || !has_typist) return;
	steps[of_runs].part = TYPED_RUNS;
	if (pair[OLDER] == pair[NEWER]) {
		steps[of_runs].result.runs = members[NEWER];
	} else if (texts[OLDER].at && texts[NEWER].at) { // otherwise the string may lose, so its runs are dropped
		steps[of_runs].result = merge_typed(texts, members);
		steps[of_string] = (struct typed_step){TYPED_STRING, steps[of_runs].result};
	}
}

// find_typed_steps returns an entry for each step of an object, or null if that has no runs.
static __attribute__((noinline)) const struct typed_step *find_typed_steps(const struct scope *s,
                                                                           const struct children *c) {
	struct typed_step *steps = 0;
	for (uint32_t i = 0; i < c->steps.len && spend(FUEL_PER_SEARCHED_MEMBER); i++) {
		if (!is_name_of_runs(s, bytes_of(name_of_step(c, &c->steps.at[i])))) continue;
		if (!steps) {
			steps = temporary((uint64_t)c->steps.len * sizeof *steps);
			if (!steps) return 0;
			__builtin_memset(steps, 0, c->steps.len * sizeof *steps);
		}
		uint32_t of_string = step_of_string(c, i);
		if (of_string != NONE) merge_typed_pair(c, of_string, i, steps);
	}
	return steps;
}

#endif
