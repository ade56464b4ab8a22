// merge_keys merges sequences whose elements have unique keys: the members of an object, records with an ID, and the elements of a set.
//
// The result is built as a linked list. It begins with the base, in the order of the newest side that has moved elements. Each added element then
// goes after its predecessor, with the older side's additions first. Removed elements stay in the list, as places for their successors.
#ifndef KEYS_H
#define KEYS_H

#include "../textmerge/positions.h"

// An item has an element's index on each side, and the item after it. Item 0 is the head of the list.
struct item {
	struct step step;
	uint32_t next;
};

// While a merge runs, the note of a key for the base is its item.
static inline uint32_t *item_of(uint32_t key) { return note_of(key, BASE); }

static inline bool has_repeats(struct sequence keys) {
	bool found = false;
	for (uint32_t i = 0; i < keys.len; i++) found = (*note_of(keys.at[i], BASE))++ || found;
	clear_notes(keys);
	return found;
}

// has_moved reports whether a side has changed the order of the base's elements, which are the items up to last.
static inline bool has_moved(struct sequence keys, enum side side, const struct item *items, uint32_t last) {
	for (uint32_t i = 0, previous = 0; i < keys.len; i++) {
		uint32_t item = *item_of(keys.at[i]);
		if (item > last || items[item].step.index[side] != i) continue;
		if (item < previous) return true;
		previous = item;
	}
	return false;
}

// link_items links the items of a side that lie in a range and are not in the list yet, each after the side's previous item that is.
static void link_items(struct sequence keys, struct item *items, uint32_t last) {
	for (uint32_t i = 0, previous = 0; i < keys.len; i++) {
		uint32_t item = *item_of(keys.at[i]);
		if (item > last) continue;
		if (items[item].next == NONE) items[item].next = items[previous].next, items[previous].next = item;
		previous = item;
	}
}

// If a side repeats a key, its first element counts.
static struct steps merge_keys(const struct sequence keys[3]) {
	struct item *items = temporary(((uint64_t)keys[OLDER].len + keys[NEWER].len + keys[BASE].len + 1) * sizeof *items);
	struct steps out = {temporary(((uint64_t)keys[OLDER].len + keys[NEWER].len) * sizeof(struct step)), 0};
	if (call.error) return out;
	uint32_t count = 0, of_base = 0;
	for (int side = BASE; side >= OLDER; side--) {
		for (uint32_t i = 0; i < keys[side].len; i++) {
			uint32_t *item = item_of(keys[side].at[i]);
			if (!*item) items[ *item = ++count] = (struct item){{{NONE, NONE, NONE}}, NONE};
			items[*item].step.index[side] = min(items[*item].step.index[side], i);
		}
		if (side == BASE) of_base = count;
	}
	items[0].next = 0;
	if (has_moved(keys[NEWER], NEWER, items, of_base))
		link_items(keys[NEWER], items, of_base);
	else if (has_moved(keys[OLDER], OLDER, items, of_base))
		link_items(keys[OLDER], items, of_base);
	for (int side = BASE; side >= OLDER; side--) link_items(keys[side], items, count);
	for (enum side side = OLDER; side <= BASE; side++) clear_notes(keys[side]);
	for (uint32_t item = items[0].next; item; item = items[item].next)
		if (items[item].step.index[OLDER] != NONE || items[item].step.index[NEWER] != NONE) out.at[out.len++] = items[item].step;
	return out;
}

#endif
