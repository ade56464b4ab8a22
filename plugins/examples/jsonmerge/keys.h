// merge_keys merges sequences whose elements have unique keys: the members of an object, records with an ID, and the elements of a set.
//
// The result is built as a linked list, which begins as the base. A side has moved the fewest elements that explain its order. Each of those goes
// after the place that its predecessor has on that side. Each added element then goes after its predecessor, with the older side's additions first.
// The places of removed and moved elements stay in the list, for their successors.
#ifndef KEYS_H
#define KEYS_H

#include "../textmerge/positions.h"

// The flags of a step of keys, in the bits that positions have for theirs. Both sides have moved the element to different places, or one has moved it
// and the other lacks it; both have replaced an element, differently.
enum { STEP_MOVED = STEP_BOTH_INSERTED, STEP_REPLACED = STEP_CHOSEN };

// What merge_keys does besides. It produces steps for elements that both sides have removed; it sets STEP_REPLACED.
enum key_options { KEEPS_REMOVED = 1, FINDS_REPLACED = 2 };

enum { FUEL_PER_MOVE_LEVEL = 70 };

// An item has an element's index on each side, and the item after it. Item 0 is the head of the list, and those of the base follow it.
struct item {
	struct step step;
	uint32_t next;
};

#define UNLINKED_ITEM ((struct item){{{NONE, NONE, NONE}}, NONE})

struct items {
	struct item *at;
	uint32_t last_of_base, last;
};

// While a merge runs, the note of a key for the base is its item.
static inline uint32_t *item_of(uint32_t key) { return note_of(key, BASE); }

static inline bool has_repeats(struct sequence keys) {
	bool found = false;
	for (uint32_t i = 0; i < keys.len; i++) found = (*note_of(keys.at[i], BASE))++ || found;
	clear_notes(keys);
	return found;
}

// base_item returns the item of a side's element if the base has that too, and otherwise 0.
static inline uint32_t base_item(const struct items *items, struct sequence keys, enum side side, uint32_t i) {
	uint32_t item = *item_of(keys.at[i]);
	return item <= items->last_of_base && items->at[item].step.index[side] == i ? item : 0;
}

static inline bool is_reordered(const struct items *items, struct sequence keys, enum side side) {
	for (uint32_t i = 0, previous = 0; i < keys.len; i++) {
		uint32_t item = base_item(items, keys, side, i);
		if (item && item < previous) return true;
		if (item) previous = item;
	}
	return false;
}

// A move is what the sides have done with an item of the base, and with the gap after it.
struct move {
	uint32_t place, after[2];          // the item that replaces it; its predecessor on each side
	uint32_t first_in_gap, end_of_gap; // the first item that has been moved into the gap, and the place of the last
	bool has_stayed[2];
};

// find_stayed marks the longest run of items that a side has in the order of the base. Of two swapped neighbours either may count as moved, so the
// run prefers items that the other side has removed. best is a Fenwick tree of the items that end the heaviest runs.
static void find_stayed(const struct items *items, struct sequence keys, enum side side, struct move *moves) {
	uint32_t size = items->last_of_base + 1, end = 0;
	uint64_t *weight = temporary(8ull * size);
	uint32_t *best = temporary(4ull * size), *previous = temporary(4ull * size);
	if (!spend((uint64_t)FUEL_PER_MOVE_LEVEL * (uint32_t)(32 - __builtin_clz(size)) * keys.len)) return;
	__builtin_memset(best, 0, 4 * size), weight[0] = 0;
	for (uint32_t i = 0; i < keys.len; i++) {
		uint32_t item = base_item(items, keys, side, i), before = 0;
		if (!item) continue;
		for (uint32_t k = item - 1; k > 0; k &= k - 1) before = weight[best[k]] > weight[before] ? best[k] : before;
		previous[item] = before, weight[item] = weight[before] + size + (items->at[item].step.index[!side] == NONE);
		for (uint32_t k = item; k < size && weight[item] > weight[best[k]]; k += k & -k) best[k] = item;
		if (weight[item] > weight[end]) end = item;
	}
	for (; end; end = previous[end]) moves[end].has_stayed[side] = true;
}

static inline void link_after(struct items *items, uint32_t previous, uint32_t item) {
	items->at[item].next = items->at[previous].next, items->at[previous].next = item;
}

// link_moved gives each item that a side has moved a new place. The first place of an item counts. What the sides have moved into one gap keeps the
// order of the base.
static inline void link_moved(struct items *items, struct sequence keys, enum side side, struct move *moves) {
	for (uint32_t i = 0, previous = 0, previous_place = 0, gap = 0; i < keys.len; i++) {
		uint32_t item = base_item(items, keys, side, i), place = item;
		if (!item) continue;
		struct move *m = &moves[item];
		m->after[side] = previous;
		if (m->has_stayed[side]) {
			gap = item;
		} else {
			struct move *g = &moves[gap];
			if (previous == gap && g->first_in_gap && g->first_in_gap < item) previous_place = g->end_of_gap;
			items->at[place = ++items->last] = UNLINKED_ITEM;
			link_after(items, previous_place, place);
			g->first_in_gap = previous == gap ? item : g->first_in_gap, g->end_of_gap = place;
			bool is_contested = m->place ? m->after[OLDER] != m->after[NEWER] : items->at[item].step.index[!side] == NONE;
			if (is_contested) items->at[item].step.index[BASE] |= STEP_MOVED;
			if (!m->place) m->place = place;
		}
		previous = item, previous_place = place;
	}
}

static __attribute__((noinline)) void apply_moves(struct items *items, const struct sequence keys[3], const bool has_moved[2]) {
	struct move *moves = temporary((items->last_of_base + 1ull) * sizeof *moves);
	if (!moves) return;
	__builtin_memset(moves, 0, (items->last_of_base + 1) * sizeof *moves);
	for (int side = NEWER; side >= OLDER; side--) {
		if (has_moved[side]) find_stayed(items, keys[side], side, moves);
		if (has_moved[side] && !call.error) link_moved(items, keys[side], side, moves);
	}
	for (uint32_t item = 1; item <= items->last_of_base; item++) {
		uint32_t place = moves[item].place;
		if (!place) continue;
		*item_of(keys[BASE].at[items->at[item].step.index[BASE] & NONE]) = place;
		items->at[place].step = items->at[item].step, items->at[item].step = UNLINKED_ITEM.step;
	}
}

// link_added links the items of a side that are not in the list yet, each after the side's previous one.
static void link_added(struct items *items, struct sequence keys) {
	for (uint32_t i = 0, previous = 0; i < keys.len; i++) {
		uint32_t item = *item_of(keys.at[i]);
		if (items->at[item].next == NONE) link_after(items, previous, item);
		previous = item;
	}
}

static inline bool is_added_alone(const struct items *items, struct sequence keys, enum side side, uint32_t i) {
	if (i >= keys.len) return false;
	const struct step *step = &items->at[*item_of(keys.at[i])].step;
	return step->index[BASE] == NONE && step->index[!side] == NONE;
}

// has_two_replacements reports whether both sides have removed an element, and each has put one of its own where that was.
static inline bool has_two_replacements(const struct items *items, const struct sequence keys[3]) {
	uint32_t next[2] = {0, 0}; // the index after that of the last element of the base which a side has kept
	for (uint32_t item = 1; item <= items->last_of_base; item++) {
		const uint32_t *index = items->at[item].step.index;
		bool is_removed = index[OLDER] == NONE && index[NEWER] == NONE;
		if (is_removed && is_added_alone(items, keys[OLDER], OLDER, next[OLDER]) && is_added_alone(items, keys[NEWER], NEWER, next[NEWER]))
			return true;
		for (enum side side = OLDER; side <= NEWER; side++) next[side] = index[side] == NONE ? next[side] : index[side] + 1;
	}
	return false;
}

static inline bool is_same_sequence(struct sequence a, struct sequence b) {
	return a.len == b.len && equal_bytes((const uint8_t *)a.at, (const uint8_t *)b.at, 4 * a.len) == 4 * a.len;
}

// are_many_and_unchanged reports whether both sides have just the keys of a long base, as after edits within records.
static inline bool are_many_and_unchanged(const struct sequence keys[3]) {
	enum { MANY = 16 };
	if (keys[BASE].len < MANY) return false;
	return is_same_sequence(keys[OLDER], keys[BASE]) && is_same_sequence(keys[NEWER], keys[BASE]);
}

static inline struct steps steps_in_place(uint32_t count) {
	struct steps out = {temporary((uint64_t)count * sizeof(struct step)), 0};
	for (; out.at && out.len < count; out.len++) out.at[out.len] = (struct step){{out.len, out.len, out.len}};
	return out;
}

// If a side repeats a key, its first element counts.
static struct steps merge_keys(const struct sequence keys[3], enum key_options options) {
	if (are_many_and_unchanged(keys) && !has_repeats(keys[BASE])) return steps_in_place(keys[BASE].len);
	uint64_t of_sides = (uint64_t)keys[OLDER].len + keys[NEWER].len;
	struct items items = {temporary((of_sides + keys[BASE].len + 1) * sizeof(struct item)), 0, 0};
	struct steps out = {temporary((of_sides + (options & KEEPS_REMOVED ? keys[BASE].len : 0)) * sizeof(struct step)), 0};
	if (call.error) return out;
	for (int side = BASE; side >= OLDER; side--) {
		for (uint32_t i = 0; i < keys[side].len; i++) {
			uint32_t *item = item_of(keys[side].at[i]);
			if (!*item) items.at[ *item = ++items.last] = UNLINKED_ITEM;
			items.at[*item].step.index[side] = min(items.at[*item].step.index[side], i);
		}
		if (side == BASE) items.last_of_base = items.last;
	}
	for (uint32_t item = 0; item <= items.last_of_base; item++) items.at[item].next = item < items.last_of_base ? item + 1 : 0;
	bool is_replaced = options & FINDS_REPLACED && has_two_replacements(&items, keys);
	const bool has_moved[2] = {is_reordered(&items, keys[OLDER], OLDER), is_reordered(&items, keys[NEWER], NEWER)};
	if (has_moved[OLDER] || has_moved[NEWER]) apply_moves(&items, keys, has_moved);
	link_added(&items, keys[NEWER]), link_added(&items, keys[OLDER]);
	for (enum side side = OLDER; side <= BASE; side++) clear_notes(keys[side]);
	for (uint32_t item = items.at[0].next; item; item = items.at[item].next) {
		struct step step = items.at[item].step;
		if (step.index[OLDER] != NONE || step.index[NEWER] != NONE || (options & KEEPS_REMOVED && step.index[BASE] != NONE)) out.at[out.len++] = step;
	}
	if (is_replaced) out.at[0].index[BASE] |= STEP_REPLACED;
	return out;
}

#endif
