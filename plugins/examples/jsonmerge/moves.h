// Objects that a side has moved to another array or member: a card to another column, a node to another parent.
//
// An object of the base whose ID is unique in each version is one thing, wherever it is. find_moves pairs the three documents as a merge would. An
// object that is not paired with itself has been moved. One of its nodes is then chosen as its target: that of the newest side which has moved it.
//
// To the merge of the containers, each moved object is a placeholder. It has one class at its target and another everywhere else, whatever its
// content is. So an edit of the object is no edit of its old container, and the target is a change, which wins over a removal. The merge writes the
// object, merged from its three nodes, when it reaches the target, and nothing for the other nodes.
//
// If both sides have moved an object, all three of its nodes have the same class. Otherwise two equal arrays would
// look different, and be aligned differently with the base, which would double or drop the object's neighbors.
//
// A target may not be reached: its container has lost against another value, or two objects were moved into each other. The move is then undone by
// making the other side's node the target, and the merge is repeated.
#ifndef MOVES_H
#define MOVES_H

#include "elements.h"

enum { MAX_ATTEMPTS = 6, FUEL_PER_ATTEMPT_NODE = 450, FUEL_PER_OBJECT = 150 };

struct object {
	uint32_t id;
	uint32_t node[3], content[3]; // content is the class of a node that stands as a placeholder
	struct object *parent[2];     // the nearest moved object around it on each side, or null
	uint32_t visit;
	uint8_t target; // a side
	uint8_t times_written;
	bool is_ambiguous; // it is not one thing
	bool has_left[2], is_reordered[2];
	bool is_moved, is_contested, is_undone;
	bool is_moved_back; // its target is at its old place, by a field stamp
};

// marks has an entry for each node: twice the number of its object, counted from 1, plus HAS_OBJECTS if it contains any.
enum { HAS_OBJECTS = 1 };

static struct {
	struct buffer objects;
	uint32_t *marks;
	uint32_t count, id, underscore_id;
	bool is_any; // some object has been moved
} moves;

static inline struct object *nth_object(uint32_t number) { return (struct object *)moves.objects.at + number - 1; }
static inline bool has_objects(uint32_t n) { return moves.marks[n] & HAS_OBJECTS; }

// object_at returns the object of a node, or null.
static inline struct object *object_at(uint32_t n) {
	struct object *o = moves.marks[n] > HAS_OBJECTS ? nth_object(moves.marks[n] / 2) : 0;
	return o && !o->is_ambiguous ? o : 0;
}

static inline struct object *moved_at(uint32_t n) {
	struct object *o = object_at(n);
	return o && o->is_moved ? o : 0;
}

// is_elsewhere reports whether a node is a moved object that the result has at another place.
static inline bool is_elsewhere(uint32_t n) { return moved_at(n) && moved_at(n)->node[moved_at(n)->target] != n; }

// add_object notes a node with an ID. Until all are noted, the note of an ID is the number of its object.
static inline void add_object(uint32_t n, uint32_t id, enum side side, bool is_ambiguous) {
	uint32_t *number = note_of(id, BASE);
	if (!*number && side == BASE) {
		struct object *added = (struct object *)reserve(&moves.objects, sizeof *added);
		if (!added) return;
		*added = (struct object){.id = id}, moves.objects.len += sizeof *added, *number = ++moves.count;
	}
	if (!*number) return;
	struct object *o = nth_object(*number);
	o->is_ambiguous |= is_ambiguous || o->node[side];
	o->node[side] = n, moves.marks[n] |= 2 * *number;
}

// find_objects notes a container and those in it, and returns its mark. id_name is set for the elements of an array with the rule id:NAME.
static uint32_t find_objects(struct scope *s, uint32_t n, enum side side, uint32_t id_name) {
	bool is_object = *node(n)->text.at == '{';
	bool has_id_name = has_id_rule && !is_object && action_of(s) == BY_ID && spend(4ull * s->rule->id.len);
	uint32_t name_of_elements = has_id_name ? classify(STRING, s->rule->id.at, s->rule->id.len, false) : 0, id = 0;
	for (uint32_t key = n + 1, index = 0; key < node(n)->next && !call.error; key = node(key + is_object)->next, index++) {
		uint32_t value = key + is_object, name = is_object ? node(key)->class : 0;
		uint8_t first = *node(value)->text.at;
		if ((first | 0x20) == '{') {          // or '['
			if (is_object && !name) continue; // a later member replaces it
			// Only the rule id matters here. Without it, any scope but the root's will do.
			struct scope *inner = has_id_rule ? enter(s, name, index) : scopes + 1;
			if (find_objects(inner, value, side, name_of_elements)) moves.marks[n] |= HAS_OBJECTS;
		} else if (name && (id_name ? name == id_name : name == moves.id || (name == moves.underscore_id && !id))) {
			id = kind_of(node(value)->class) == LITERAL ? 0 : node(value)->class;
		}
	}
	if (id) add_object(n, id, side, s == scopes);
	return moves.marks[n];
}

// pair_with_base returns a step for each child of the base. Their indexes of the base have only flags.
static __attribute__((noinline)) struct step *pair_with_base(const struct children *c) {
	struct step *pairs = temporary((uint64_t)c->sequence[BASE].len * sizeof *pairs);
	for (uint32_t i = 0; pairs && i < c->sequence[BASE].len; i++)
		pairs[i] =
		    (struct step){{c->is_keyed ? NONE : min(walk.alignment[OLDER][i], NONE), c->is_keyed ? NONE : min(walk.alignment[NEWER][i], NONE), 0}};
	for (const struct step *s = c->steps.at; pairs && c->is_keyed && s < c->steps.at + c->steps.len; s++)
		if ((s->index[BASE] & NONE) != NONE) pairs[s->index[BASE] & NONE] = *s;
	return pairs;
}

static inline void note_place(struct object *o, enum side side, uint32_t paired, bool is_reordered) {
	o->has_left[side] = o->node[side] && o->node[side] != paired;
	o->is_reordered[side] = is_reordered && paired;
	moves.is_any |= o->has_left[side];
}

static inline bool is_within(uint32_t n, uint32_t container) { return container && n > container && n < node(container)->next; }

// follow_whole is follow for a value that wins or loses whole. An object has been moved only if it has left that value.
static inline void follow_whole(uint32_t older, uint32_t newer, uint32_t base) {
	for (uint32_t n = base + 1; n < node(base)->next; n++) {
		struct object *o = object_at(n);
		if (!o) continue;
		note_place(o, OLDER, is_within(o->node[OLDER], older) ? o->node[OLDER] : 0, false);
		note_place(o, NEWER, is_within(o->node[NEWER], newer) ? o->node[NEWER] : 0, false);
	}
}

// follow finds the objects in a container of the base that a side has taken elsewhere. Either side may be absent.
static void follow(struct scope *s, uint32_t older, uint32_t newer, uint32_t base) {
	if (!has_objects(base) || (node(older)->class == node(base)->class && node(newer)->class == node(base)->class)) return;
	if (action_of(s) == NEWEST) return follow_whole(older, newer, base);
	enum kind kind = kind_of(node(base)->class);
	struct children *c = match_children(s, kind, older, newer, base);
	struct step *pairs = c && spend(FUEL_PER_OBJECT * (uint64_t)c->steps.len) ? pair_with_base(c) : 0;
	for (uint32_t i = 0; pairs && i < c->sequence[BASE].len && !call.error; i++) {
		uint32_t child = c->nodes[BASE][i];
		if (!moves.marks[child]) continue;
		older = child_of(c, &pairs[i], OLDER), newer = child_of(c, &pairs[i], NEWER);
		struct object *o = object_at(child);
		if (o) {
			bool is_reordered = kind == ARRAY && pairs[i].index[BASE] & STEP_MOVED;
			note_place(o, OLDER, older, is_reordered), note_place(o, NEWER, newer, is_reordered);
		}
		if (!has_objects(child)) continue;
		older = o ? o->node[OLDER] : object_at(older) ? 0 : older, newer = o ? o->node[NEWER] : object_at(newer) ? 0 : newer;
		follow(enter(s, kind == OBJECT ? node(child - 1)->class : 0, i), older, newer, child);
	}
}

// known_class returns the class of a name, or 0 if the documents do not have it.
static inline uint32_t known_class(struct span name) {
	uint32_t count = classes.count, class = classify(STRING, name.at, name.len, false);
	return class < count ? class : 0;
}

// has_other_id reports whether two objects have different IDs.
static inline bool has_other_id(uint32_t first, uint32_t second) {
	uint32_t name = moves.id && member_of(first, moves.id) ? moves.id : moves.underscore_id;
	uint32_t a = name ? member_of(first, name) : 0, b = a ? member_of(second, name) : 0;
	return b && node(a)->class != node(b)->class && kind_of(node(a)->class) < ARRAY;
}

// find_moves sets moves.is_any, and chooses the targets.
static void find_moves(const uint32_t roots[3]) {
	moves.is_any = false, moves.count = moves.objects.len = 0;
	moves.id = known_class(SPAN("id")), moves.underscore_id = known_class(SPAN("_id"));
	for (enum side side = OLDER; side <= BASE; side++)
		if (!roots[side] || kind_of(node(roots[side])->class) < ARRAY) return;
	if ((!moves.id && !moves.underscore_id && !has_id_rule) || !(moves.marks = temporary(4ull * json.count))) return;
	__builtin_memset(moves.marks, 0, 4 * json.count);
	for (int side = BASE; side >= OLDER && (side == BASE || moves.count > 0); side--) find_objects(scopes, roots[side], side, 0);
	for (uint32_t i = 1; i <= moves.count; i++) *note_of(nth_object(i)->id, BASE) = 0;
	if (!call.error) follow(scopes, roots[OLDER], roots[NEWER], roots[BASE]);
	for (uint32_t i = 1; moves.is_any && i <= moves.count; i++) {
		struct object *o = nth_object(i);
		bool by_older = o->has_left[OLDER] || o->is_reordered[OLDER], by_newer = o->has_left[NEWER] || o->is_reordered[NEWER];
		o->is_moved = o->has_left[OLDER] || o->has_left[NEWER];
		o->is_contested = by_older && by_newer, o->target = by_newer ? NEWER : OLDER;
	}
}

// set_placeholders gives the moved objects at or below a node the classes of placeholders, and their containers the classes that follow.
static void set_placeholders(uint32_t n, enum side side, struct object *parent) {
	struct object *o = moved_at(n);
	if (has_objects(n)) {
		bool is_object = *node(n)->text.at == '{';
		uint32_t count = 0;
		for (uint32_t key = n + 1; key < node(n)->next; key = node(key + is_object)->next, count++)
			if (moves.marks[key + is_object]) set_placeholders(key + is_object, side, o ? o : parent);
		node(n)->class = is_object ? classify_object(n, count) : classify_array(n, count);
	}
	if (!o || call.error) return;
	if (has_objects(n) || !o->content[side]) o->content[side] = node(n)->class;
	if (side != BASE) o->parent[side] = parent;
	static uint64_t member; // no name has such a class. The stack has no room for it at each level
	bool is_moved_by_both = o->has_left[OLDER] && o->has_left[NEWER];
	bool is_change = side == o->target && !is_moved_by_both;
	member = (uint64_t)(is_change ? NONE : NONE - 1) << 32 | o->id;
	node(n)->class = classify(OBJECT, (const uint8_t *)&member, sizeof member, true);
}

// note_agreed_moves notes that the moves into a container do not overlap, if both sides have it alike. The contents of
// the moved objects may still differ.
static __attribute__((noinline)) void note_agreed_moves(uint32_t older, uint32_t newer) {
	if (older == newer || node(older)->class != node(newer)->class) return;
	for (uint32_t n = newer + 1; n < node(newer)->next;) {
		struct object *o = moved_at(n);
		if (o) o->is_contested = false;
		n = !o && has_objects(n) ? n + 1 : node(n)->next;
	}
}

// prefer_newer_insertions takes an element with objects from the newer side if both have inserted it, and only the
// older side's has a step. The targets are in the newer one, and missing them would cost another attempt.
static __attribute__((noinline)) void prefer_newer_insertions(struct children *c) {
	if (c->is_keyed) return;
	struct sequence newer = c->sequence[NEWER];
	struct step *end = c->steps.at + c->steps.len;
	for (uint32_t i = 0; i < newer.len; i++)
		if (moves.marks[c->nodes[NEWER][i]]) *note_of(newer.at[i], NEWER) = i + 1;
	for (const struct step *s = c->steps.at; s < end; s++)
		if (s->index[NEWER] != NONE) *note_of(newer.at[s->index[NEWER]], NEWER) = 0;
	for (struct step *s = c->steps.at; s < end; s++) {
		if (child_of(c, s, NEWER) || child_of(c, s, BASE)) continue;
		uint32_t number = *note_of(c->keys[OLDER][s->index[OLDER]], NEWER);
		if (!number) continue;
		s->index[OLDER] = NONE;
		s->index[NEWER] = number - 1;
	}
	clear_notes(newer);
}

static inline struct object *parent_of(const struct object *o) { return o->parent[o->target]; }

static inline void undo(struct object *o) { o->target = !o->target, o->is_undone = true; }

// undo_cycles undoes one of the older side's moves in each cycle of objects that would be inside each other. It reports whether there was any. The
// newer side has no cycle, so some object of a cycle has its target in the older side, and is the parent of one in the newer side.
static inline bool undo_cycles(void) {
	bool is_found = false;
	for (uint32_t i = 1; i <= moves.count; i++) nth_object(i)->visit = 0;
	for (uint32_t i = 1; i <= moves.count; i++) {
		struct object *o = nth_object(i)->is_moved ? nth_object(i) : 0;
		for (; o && !o->visit; o = parent_of(o)) o->visit = i;
		if (!o || o->visit != i) continue;
		while (o->target != NEWER || parent_of(o)->target != OLDER) o = parent_of(o);
		undo(parent_of(o)), is_found = true;
	}
	return is_found;
}

// begin_attempt prepares the nodes for a merge with the present targets.
static void begin_attempt(const uint32_t roots[3]) {
	if (!spend((uint64_t)FUEL_PER_ATTEMPT_NODE * json.count)) return;
	for (enum side side = OLDER; side <= BASE; side++) set_placeholders(roots[side], side, 0);
	bool has_changed = false;
	while (spend((uint64_t)FUEL_PER_OBJECT * moves.count) && undo_cycles()) has_changed = true;
	for (enum side side = OLDER; side <= NEWER && has_changed && !call.error; side++) set_placeholders(roots[side], side, 0);
	for (uint32_t i = 1; i <= moves.count; i++) nth_object(i)->times_written = 0;
}

// correct_targets reports whether another attempt can do better, and sets *is_lost if an object that both sides have is missing.
static inline bool correct_targets(bool *is_lost) {
	bool has_changed = false;
	*is_lost = false;
	for (uint32_t i = 1; i <= moves.count; i++) {
		struct object *o = nth_object(i);
		if (!o->node[OLDER] || !o->node[NEWER]) continue;
		if (o->times_written > 1) { // with placeholders in it, an array has been matched differently
			o->is_moved = o->is_contested = has_changed = true, o->target = NEWER;
		} else if (o->is_moved && o->times_written == 0) {
			bool is_cause = !parent_of(o) || parent_of(o)->times_written > 0;
			if (is_cause && !o->is_undone) undo(o), has_changed = true;
			*is_lost = true;
		}
	}
	return has_changed;
}

#endif
