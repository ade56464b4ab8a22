// What field stamps decide in a merge. They matter only where the newest wins, both sides have a value, and the edit
// has changed it.
//
// If the other side has changed it too, the merge asks latest_of. If not, the merge copies the edit's value without
// looking at it. So keep_changes_back afterwards compares the result with the other side.
#ifndef STAMPS_H
#define STAMPS_H

#include "compare.h"
#include "moves.h"
#include "places.h"

enum { FUEL_PER_LOOKUP = 1000, FUEL_PER_ID_RANK = 150 };

// stamps_of_call returns null unless the call applies one edit and has stamps.
static inline const struct kv_stamp_list *stamps_of_call(void) {
	return call.frame->n == 2 ? kv_stamps(call.frame) : 0;
}

// class_as_written returns the class of a node without the placeholders of moved objects.
static __attribute__((noinline)) uint32_t class_as_written(const struct scope *s, uint32_t n) {
	if (!moves.is_any || !moves.marks[n]) return node(n)->class;
	return read_class(&(struct cursor){node(n)->text.at, node(n)->text.at + node(n)->text.len}, s->depth);
}

// id_of is read_id for the node of an element.
static uint32_t id_of(const struct scope *array, uint32_t element) {
	if (!has_kind(element, OBJECT) || !may_have_ids(array)) return 0;
	uint32_t id = 0;
	enum id_rank best = NO_ID;
	for (uint32_t name = element + 1; name < node(element)->next && best != BEST_ID; name = node(name + 1)->next) {
		enum id_rank rank = spend(FUEL_PER_ID_RANK) ? rank_as_id(array, node(name)->class) : NO_ID;
		if (rank <= best) continue;
		id = name + 1;
		best = rank;
	}
	return id ? class_as_written(array, id) : 0;
}

// locate sets the place of a scope, and reports whether it can have stamps. A merge that is short of fuel ignores them.
static bool locate(struct scope *s) {
	if (s->depth > STAMPED_LEVELS || !can_spend(FUEL_PER_LOOKUP)) return false;
	spend(FUEL_PER_LOOKUP);
	if (s == scopes || s->is_located) return true;
	uint32_t key = !locate(s - 1) ? 0 : s->name ? s->name : id_of(s - 1, s->element);
	if (!key) return false;
	set_place(s, key);
	s->has_unique_id = s->name ? s[-1].has_unique_id : moves.count > 0 && object_at(s->element);
	s->is_located = true;
	return true;
}

// stamp_of returns the stamp of a located scope, or null. Within an object whose ID is unique, that is the newest from
// any array in which the object has been.
static const struct kv_stamp *stamp_of(const struct scope *s) {
	if (!s->has_unique_id) return kv_stamp_at(call.frame, hash_place(s));
	const struct kv_stamp_list *list = stamps_of_call();
	const struct kv_stamp *newest = 0;
	uint64_t first = hash_place(s) & ~PATH_BITS;
	for (uint32_t i = kv_search_stamps(list, first); i < list->n && spend(FUEL_PER_STAMP); i++) {
		const struct kv_stamp *stamp = &list->stamp[i];
		if (stamp->change.place > (first | PATH_BITS)) break;
		if (stamp->change.kind != KV_REMOVED && (!newest || stamp->time > newest->time)) newest = stamp;
	}
	return newest;
}

static inline enum shape shape_of_node(const struct scope *s, uint32_t n) {
	return n ? shape_of(s, *node(n)->text.at) : WHOLE;
}

static bool matches(const struct scope *s, const struct kv_stamp *stamp, uint32_t n) {
	if (!stamp) return false;
	enum shape shape = shape_of_node(s, n);
	uint64_t hash = shape == WHOLE ? hash_class(class_as_written(s, n)) : shape;
	return stamp->change.value == hash || stamp->change.value == as_part_of_addition(hash);
}

// newest_within returns the time of the newest stamp that matches a field within a value, or 0.
static uint64_t newest_within(struct scope *s, uint32_t n) {
	if (!has_stamped_children(s, shape_of_node(s, n))) return 0;
	bool is_object = *node(n)->text.at == '{';
	uint64_t newest = 0;
	for (uint32_t key = n + 1, index = 0; key < node(n)->next; key = node(key + is_object)->next, index++) {
		struct scope *inner = enter(s, is_object ? node(key)->class : 0, index);
		inner->element = is_object ? 0 : key;
		if (!locate(inner)) break;
		const struct kv_stamp *stamp = stamp_of(inner);
		if (matches(inner, stamp, key + is_object) && stamp->time > newest) newest = stamp->time;
		uint64_t deeper = newest_within(inner, key + is_object);
		if (deeper > newest) newest = deeper;
	}
	return newest;
}

// last_edit_within returns when a side has last changed a value without replacing it, or 0.
static inline uint64_t last_edit_within(struct scope *s, uint32_t n, uint32_t base, enum side side) {
	if (shape_of_node(s, n) == WHOLE) return 0;
	uint64_t time = newest_within(s, n);
	// Sums and texts have no stamps, and older stamps are from before the base.
	bool has_unstamped_edit = shape_of_node(s, n) == shape_of_node(s, base) && time <= newest_within(s, base);
	return has_unstamped_edit ? call.frame->version[side].time : time;
}

static __attribute__((noinline)) uint32_t by_stamps(struct scope *s, uint32_t older, uint32_t newer, uint32_t base) {
	const struct kv_stamp *stamp = stamp_of(s);
	// One side has set the address to null on Monday, and the other has corrected its street on Tuesday. The stamp of
	// the address is Monday's, but the street's is newer.
	if (matches(s, stamp, newer)) {
		uint64_t time = last_edit_within(s, older, base, OLDER);
		return time > stamp->time && time > newest_within(s, newer) ? older : newer;
	}
	if (!matches(s, stamp, older)) return newer;
	uint64_t time = last_edit_within(s, newer, base, NEWER);
	return time > stamp->time && time > newest_within(s, older) ? newer : older;
}

// latest_of returns the one of two changed values that was changed last.
static inline uint32_t latest_of(struct scope *s, uint32_t older, uint32_t newer, uint32_t base) {
	return stamps_of_call() && locate(s) ? by_stamps(s, older, newer, base) : newer;
}

// A reversal replaces a value of the result by the other side's.
struct reversal {
	struct cursor of_result, of_other;
};

// The reversals ascend by their positions in the result.
static struct {
	struct reversal all[KV_MAX_STAMPS];
	uint32_t count;
	const uint8_t *result;
} reversals;

// is_after_edit reports whether a change was certainly made after the edit. Its time does not prove that: a write may
// be retried after the edit has already corrected it.
static inline bool is_after_edit(const struct kv_stamp *stamp) {
	return stamp->earliest > call.frame->version[stamps_of_call()->edit].time;
}

static struct span value_at(struct cursor c) {
	const uint8_t *start = c.at;
	pass_value(&c);
	return (struct span){start, (uint32_t)(c.at - start)};
}

// add_object_around lists an object with derived fields around a reversal, which may have hit a field or its input.
static void add_object_around(const struct scope *s) {
	const struct cursor *values = comparer.own_values[s->depth];
	uint32_t start = (uint32_t)(values[AFTER].at - reversals.result);
	if (peek(&values[AFTER]) != '{' || place_at(start, PLACE_HAS_DERIVED)) return;
	struct span before_reversal = value_at(values[AFTER]);
	add_deriving_object(s, before_reversal, value_at(values[BEFORE]), start, start + before_reversal.len);
}

// add_places_around lists the values with the rule own at and around a reversal, since both sides have changed them
// after all. A count goes from 10 to 11 on Monday, and elsewhere to 12 and back on Tuesday: its rule must be able to
// keep the 11.
static __attribute__((noinline)) void add_places_around(const struct scope *reversed) {
	swap_budgets();
	for (const struct scope *s = scopes; s <= reversed && !call.error; s++) {
		if (s->derives && s < reversed) add_object_around(s);
		if (!s->own) continue;
		const struct cursor *values = comparer.own_values[s->depth];
		uint32_t start = (uint32_t)(values[AFTER].at - reversals.result);
		struct own_place *place = place_at(start, 0);
		if (!place) {
			struct span of_edit = value_at(values[AFTER]), of_other = value_at(values[BEFORE]);
			place = add_place(s, of_edit, of_other, of_other);
			if (!place) break;
			place->start = start;
			place->end = start + of_edit.len;
		}
		place->num_overlaps += s == reversed && action_of(s) != NEWEST;
	}
	swap_budgets();
}

static inline void shift_places_by_reversals(void) {
	for (uint32_t i = reversals.count; i-- > 0;) {
		const struct reversal *r = &reversals.all[i];
		shift_places(0, count_places(), (uint32_t)(r->of_result.at - reversals.result),
		             (uint32_t)(r->of_result.end - reversals.result), bytes_left(&r->of_other));
	}
}

static void note_change_back(struct scope *s, struct cursor of_other, struct cursor of_result) {
	const struct kv_stamp *stamp = kv_stamp_at(call.frame, hash_place(s));
	if (!stamp || !is_after_edit(stamp) || reversals.count == KV_MAX_STAMPS) return;
	struct reversal reversal = {of_result, of_other};
	uint32_t class = read_class(&of_other, s->depth);
	if (hash_class(class) != stamp->change.value || class == read_class(&of_result, s->depth)) return;
	struct reversal *to = &reversals.all[reversals.count++];
	for (; to > reversals.all && to[-1].of_result.at > reversal.of_result.at; to--) *to = to[-1];
	*to = reversal;
	// The stamp may be from a later edit of the same person, who has ticked a box and cleared it again. So the rule
	// manual does not stop here.
	if (action_of(s) != NEWEST) report(s);
	if (has_own_rules()) add_places_around(s);
}

static inline struct span apply_reversals(struct span merged) {
	struct buffer out = {0};
	const uint8_t *from = merged.at;
	reserve(&out, merged.len);
	for (const struct reversal *r = reversals.all; r < reversals.all + reversals.count; r++) {
		append(&out, (struct span){from, (uint32_t)(r->of_result.at - from)});
		append(&out, (struct span){r->of_other.at, bytes_left(&r->of_other)});
		from = r->of_result.end;
	}
	append(&out, (struct span){from, (uint32_t)(merged.at + merged.len - from)});
	return contents(&out);
}

static inline bool has_stamp_after_edit(void) {
	const struct kv_stamp_list *list = stamps_of_call();
	for (uint32_t i = 0; list && i < list->n; i++)
		if (is_after_edit(&list->stamp[i])) return true;
	return false;
}

// keep_changes_back takes back the edit's changes of fields that the other side has later set to their old values. A
// device closes a ticket on Monday, and the office closes and reopens it on Tuesday: the ticket stays open.
static __attribute__((noinline)) struct span keep_changes_back(const struct span in[3], struct span merged) {
	static const struct visitor finder = {.replaced = note_change_back, .checks_ids = true};
	if (call.error || !has_stamp_after_edit() || !in[OLDER].at || !in[NEWER].at) return merged;
	struct reported before = reported_so_far();
	uint32_t places_before = own.places.len;
	reversals.count = 0;
	reversals.result = merged.at;
	compare_documents(in[!stamps_of_call()->edit], merged, &finder);
	struct span corrected = reversals.count > 0 ? apply_reversals(merged) : merged;
	if (!call.error) {
		shift_places_by_reversals();
		return corrected;
	}
	// A lack of fuel or memory must not fail a merge that has succeeded.
	call.error = 0;
	withdraw_overlaps(before);
	own.places.len = places_before;
	return merged;
}

#endif
