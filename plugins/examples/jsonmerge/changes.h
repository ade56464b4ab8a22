// The changes of an edit, from which a node makes field stamps: the values that it has replaced where the newest wins,
// the members and elements that it has removed, and those that it has added, with their fields.
//
// An element that is removed from one array and added to another has been moved. Only its location and the fields
// that differ are listed. Otherwise dragging a card would count as the newest change of its title.
//
// The sums and texts that it has edited come last. They decide nothing, but say whose edit a removal has discarded.
#ifndef CHANGES_H
#define CHANGES_H

#include "compare.h"

enum { MAX_EDITED = 64 }; // as many as a node keeps

static struct {
	struct kv_change all[KV_MAX_STAMPS];
	uint32_t count, num_changed; // those of the kind KV_CHANGED come first
	struct buffer removed;       // a cursor for each removed element
	uint64_t edited[MAX_EDITED];
	uint32_t num_edited;
	bool is_in_addition;
	bool has_missed_move; // an element was listed as new before its removal was found
} changes;

// The notes of an ID: the number of its element in changes.removed, counted from 1, and how it was listed.
enum { AS_NEW = 1, AS_MOVE };
static inline uint32_t *removal_of(uint32_t id) { return note_of(id, OLDER); }
static inline uint32_t *listing_of(uint32_t id) { return note_of(id, NEWER); }

// add_change lists a change. In a full list, additions and removals give way to other changes, as their stamps would.
static void add_change(uint64_t place, enum kv_change_kind kind, uint64_t value) {
	struct kv_change change = {place, value, kind, 0};
	if (kind == KV_CHANGED && changes.num_changed < changes.count) {
		struct kv_change displaced = changes.all[changes.num_changed];
		changes.all[changes.num_changed++] = change;
		change = displaced;
	}
	if (changes.count == KV_MAX_STAMPS) return;
	changes.all[changes.count++] = change;
	changes.num_changed += change.kind == KV_CHANGED;
}

// list_inside lists the differences within an added or moved value.
static inline void list_inside(struct scope *s, struct cursor before, struct cursor after, bool is_addition) {
	bool was_in_addition = changes.is_in_addition;
	changes.is_in_addition = is_addition;
	compare_texts(s, before, after);
	changes.is_in_addition = was_in_addition;
}

// list_new lists a value that has nothing to be compared with, and its fields.
static void list_new(struct scope *s, enum kv_change_kind kind, struct cursor value) {
	enum shape shape = shape_of(s, peek(&value));
	uint64_t hash = shape == WHOLE ? hash_class(read_class(&value, s->depth)) : shape;
	add_change(hash_place(s), kind, changes.is_in_addition ? as_part_of_addition(hash) : hash);
	if (!has_stamped_children(s, shape) || changes.count == KV_MAX_STAMPS) return;
	const uint8_t *empty = (const uint8_t *)(shape == MERGED_OBJECT ? "{}" : "[]");
	list_inside(s, (struct cursor){empty, empty + 2}, value, true);
}

static void list_replaced(struct scope *s, struct cursor before, struct cursor after) {
	if (changes.num_changed == KV_MAX_STAMPS) return;
	if (shape_of(s, peek(&before)) != shape_of(s, peek(&after))) return list_new(s, KV_CHANGED, after);
	uint32_t class = read_class(&after, s->depth);
	if (class != read_class(&before, s->depth)) add_change(hash_place(s), KV_CHANGED, hash_class(class));
}

static inline void list_removed(const struct scope *s, const struct child *child) {
	if (s->name || *listing_of(child->key) != AS_MOVE) add_change(hash_place(s), KV_REMOVED, 0);
	if (s->name) return;
	append(&changes.removed, (struct span){(const uint8_t *)&child->value, sizeof child->value});
	*removal_of(child->key) = changes.removed.len / sizeof child->value;
	changes.has_missed_move |= *listing_of(child->key) == AS_NEW;
}

// list_move replaces the removal of an element, so that the stamp of a removal names somebody who has meant one.
static __attribute__((noinline)) void list_move(const struct scope *s, uint32_t id) {
	for (uint32_t i = changes.count; i-- > changes.num_changed && spend(FUEL_PER_STAMP);) {
		bool is_of_element = (changes.all[i].place ^ hash_place(s)) <= PATH_BITS;
		if (changes.all[i].kind != KV_REMOVED || !is_of_element) continue;
		changes.all[i] = changes.all[--changes.count];
		break;
	}
	*listing_of(id) = AS_MOVE;
	if (changes.num_changed < KV_MAX_STAMPS) add_change(location_of(id), KV_CHANGED, places[s->depth].of_path);
}

static void list_unmatched(struct scope *s, struct child child) {
	if (child.text == BEFORE) return list_removed(s, &child);
	if (s->name) return list_new(s, KV_ADDED, child.value);
	uint32_t removal = *removal_of(child.key);
	if (removal) {
		list_move(s, child.key);
		return list_inside(s, ((struct cursor *)changes.removed.at)[removal - 1], child.value, false);
	}
	*listing_of(child.key) = AS_NEW;
	list_new(s, KV_ADDED, child.value);
}

static void note_edited(const struct scope *s) {
	uint64_t place = hash_place(s);
	bool is_noted = changes.num_edited > 0 && changes.edited[changes.num_edited - 1] == place;
	if (is_noted || changes.is_in_addition || changes.num_edited == MAX_EDITED) return;
	changes.edited[changes.num_edited++] = place;
}

static inline void list_differences(struct span base, struct span value) {
	static const struct visitor lister = {
	    .replaced = list_replaced,
	    .unmatched = list_unmatched,
	    .edited = note_edited,
	};
	changes.count = changes.num_changed = changes.num_edited = 0;
	compare_documents(base, value, &lister);
}

// find_changes fills changes.all.
static inline void find_changes(struct span base, struct span value) {
	changes.removed = (struct buffer){0};
	changes.has_missed_move = false;
	list_differences(base, value);
	if (changes.has_missed_move) list_differences(base, value);
	for (uint32_t i = 0; i < changes.num_edited && changes.count < KV_MAX_STAMPS; i++)
		changes.all[changes.count++] = (struct kv_change){changes.edited[i], KV_EDITED, KV_ADDED, 0};
}

#endif
