// Which places with the rule own both sides have changed, and in which order. The merge comes to most of them by
// itself, but not to those within a value that it copies. stamps.h adds those that a side has changed and changed back.
#ifndef OWN_H
#define OWN_H

#include "places.h"
#include "runs.h"
#include "stamps.h"

// is_older_changed_last reports whether the stamps say that the older version has the later change of a value.
static bool is_older_changed_last(struct scope *s, uint32_t older, uint32_t newer, uint32_t base) {
	// The whole document was last changed by the newer version.
	if (s == scopes || node(older)->class == node(newer)->class || !stamps_of_call() || !locate(s)) return false;
	enum shape shape = shape_of_node(s, newer);
	if (shape != shape_of_node(s, older) || !has_stamped_children(s, shape))
		return by_stamps(s, older, newer, base) == older;
	// An address has no stamp of its own when only its street is corrected.
	uint64_t time = newest_within(s, older);
	bool is_later = time > newest_within(s, newer) && time > newest_within(s, base);
	return is_later && can_spend(FUEL_PER_LOOKUP); // otherwise some stamps have not been looked up
}

// note_merged lists a value that the merge has just written.
static __attribute__((noinline)) void note_merged(struct scope *s, uint32_t older, uint32_t newer, uint32_t base,
                                                  uint32_t start, uint32_t end) {
	swap_budgets();
	bool is_swapped = is_older_changed_last(s, older, newer, base);
	struct own_place *place =
	    add_place(s, node(is_swapped ? newer : older)->text, node(is_swapped ? older : newer)->text, node(base)->text);
	swap_budgets();
	if (!place) return;
	place->start = start;
	place->end = end;
	place->num_overlaps = offers[s->depth].num_overlaps;
	place->flags |= offers[s->depth].needs_decision * PLACE_NEEDS_DECISION;
}

static __attribute__((noinline)) void add_agreed(const struct scope *s, uint32_t older, uint32_t newer, uint32_t base) {
	if (is_runs(s, node(newer)->text)) return;
	if (!own.agreed) {
		own.agreed = temporary(4ull * json.count);
		if (!own.agreed) return;
		__builtin_memset(own.agreed, 0, 4 * json.count);
	}
	if (add_place(s, node(older)->text, node(newer)->text, node(base)->text)) own.agreed[newer] = count_places();
}

static inline bool is_agreed_change(uint32_t older, uint32_t newer, uint32_t base) {
	return older && newer && node(newer)->class != node(base)->class;
}

static void find_agreed(struct scope *s, uint32_t older, uint32_t newer, uint32_t base) {
	enum kind kind = kind_of(node(newer)->class);
	if (kind < ARRAY || !s->has_own || action_of(s) == NEWEST || s->depth == MAX_DEPTH) return;
	const struct children *c = match_children(s, kind, older, newer, base);
	for (uint32_t i = 0; c && i < c->steps.len && !call.error; i++) {
		const struct step *step = &c->steps.at[i];
		uint32_t of_older = child_of(c, step, OLDER), of_newer = child_of(c, step, NEWER),
		         of_base = child_of(c, step, BASE);
		if (!is_agreed_change(of_older, of_newer, of_base)) continue;
		if (moves.is_any && moved_at(of_newer)) continue; // the merge comes to it
		if (moves.is_any && moved_at(of_base)) of_base = 0;
		struct scope *inner = enter(s, kind == OBJECT ? node(of_newer - 1)->class : 0, step->index[NEWER]);
		if (inner->own) add_agreed(inner, of_older, of_newer, of_base);
		find_agreed(inner, of_older, of_newer, of_base);
	}
}

// note_agreed lists the places within a value that both sides have changed alike, before the newer one is copied. A
// rule that counts must make 12 of {"n":10}, changed to {"n":11} and {"n":11}.
static __attribute__((noinline)) void note_agreed(struct scope *s, uint32_t older, uint32_t newer, uint32_t base) {
	swap_budgets();
	find_agreed(s, older, newer, base);
	swap_budgets();
}

// note_copied gives their positions to the places in a value that has been copied byte by byte.
static __attribute__((noinline)) void note_copied(uint32_t value, uint32_t start) {
	for (uint32_t n = value; n < node(value)->next; n++) {
		if (!own.agreed[n]) continue;
		struct own_place *place = nth_place(own.agreed[n] - 1);
		place->start = start + (uint32_t)(node(n)->text.at - node(value)->text.at);
		place->end = place->start + node(n)->text.len;
	}
}

// note_rewritten lists a value that has been copied with the moved objects in it. One side drags a card into a column,
// and the other changes the card's estimate. That counts as its change of the column, whose total is now out of date.
static __attribute__((noinline)) void note_rewritten(const struct scope *s, uint32_t value, const struct buffer *out,
                                                     uint32_t start) {
	if (offers[s->depth].is_open || call.error) return;
	struct span copied = node(value)->text, written = {out->at + start, out->len - start};
	struct own_place *place = own.agreed && own.agreed[value] ? nth_place(own.agreed[value] - 1) : 0;
	swap_budgets();
	if (!place && !is_same(copied, written)) place = add_place(s, copied, written, copied);
	swap_budgets();
	if (!place) return;
	place->start = start;
	place->end = out->len;
}

// note_deriving lists an object with derived fields that has just been written, unless it is that of one side.
static __attribute__((noinline)) void note_deriving(const struct scope *s, uint32_t older, uint32_t newer,
                                                    const struct buffer *out, uint32_t start) {
	if (call.error) return;
	struct span written = {out->at + start, out->len - start};
	bool is_of_one_side = is_same(written, node(older)->text) || is_same(written, node(newer)->text);
	if (is_of_one_side && !s->has_own) return; // a rule can still change what both sides have made alike
	swap_budgets();
	add_deriving_object(s, node(older)->text, node(newer)->text, start, out->len);
	swap_budgets();
}

#endif
