// What field stamps decide about an element that has been moved to another array: its newest move wins. That is also so
// if it has put the element back, and its side therefore looks like the base.
#ifndef MOVE_STAMPS_H
#define MOVE_STAMPS_H

#include "stamps.h"

enum { FUEL_PER_PASSED_CHILD = 40 };

// path_of returns the of_path of a node, or 0 if that can have no stamps.
static uint64_t path_of(uint32_t root, uint32_t n) {
	struct scope *s = scopes;
	if (!can_spend((uint64_t)FUEL_PER_PASSED_CHILD * json.count)) return 0;
	for (uint32_t container = root; container != n;) {
		bool is_object = *node(container)->text.at == '{';
		uint32_t key = container + 1, index = 0;
		for (; node(key + is_object)->next <= n; index++) key = node(key + is_object)->next;
		spend((uint64_t)FUEL_PER_PASSED_CHILD * index);
		container = key + is_object;
		s = enter(s, is_object ? node(key)->class : 0, index);
		s->element = is_object ? 0 : container;
		if (!locate(s)) return 0;
	}
	return places[s->depth].of_path;
}

// may_be_move_back_by reports whether a stamp can be that of a side which has moved an element away and back.
static inline bool may_be_move_back_by(enum side side, const struct kv_stamp *stamp) {
	if (side != stamps_of_call()->edit) return is_after_edit(stamp);
	// The edit can stand for all that were made on one side of a network split.
	const struct kv_version *base = kv_base(call.frame);
	return base && stamp->earliest > base->time && stamp->time <= call.frame->version[side].time;
}

// may_have_moved_back is false if no stamp of a location can be that of a side which is equal to the base.
static inline bool may_have_moved_back(enum side side) {
	const struct kv_stamp_list *list = stamps_of_call();
	for (uint32_t i = 0; list && i < list->n; i++)
		if (!(list->stamp[i].change.place & PATH_BITS) && may_be_move_back_by(side, &list->stamp[i])) return true;
	return false;
}

// date_move corrects the target of a moved object.
static inline void date_move(struct object *o, const uint32_t roots[3]) {
	const struct kv_stamp *stamp = kv_stamp_at(call.frame, location_of(o->id));
	if (!stamp) return;
	bool is_in_older = path_of(roots[OLDER], o->node[OLDER]) == stamp->change.value;
	bool is_in_newer = path_of(roots[NEWER], o->node[NEWER]) == stamp->change.value;
	if (is_in_older == is_in_newer) return;
	enum side last = is_in_newer ? NEWER : OLDER;
	o->is_moved_back = !o->has_left[last] && may_be_move_back_by(last, stamp);
	if (o->is_moved_back || (o->has_left[OLDER] && o->has_left[NEWER])) o->target = last;
}

// find_dated_moves is find_moves with the stamps. It reports whether a side has moved an element back.
static __attribute__((noinline)) bool find_dated_moves(const uint32_t roots[3]) {
	find_moves(roots);
	if (!moves.is_any || !stamps_of_call()) return false;
	bool is_any_moved_back = false;
	for (uint32_t i = 1; i <= moves.count && can_spend(2 * FUEL_PER_LOOKUP); i++) {
		struct object *o = nth_object(i);
		if (!o->is_moved || !o->node[OLDER] || !o->node[NEWER]) continue;
		spend(FUEL_PER_LOOKUP);
		date_move(o, roots);
		is_any_moved_back |= o->is_moved_back;
	}
	return is_any_moved_back;
}

#endif
