// The shortcut merges a few edits of a large document without parsing what all three sides share. Its result is exactly
// that of the full merge. Wherever that is not certain, and at any error, it declines, and the full merge begins anew.
//
// It outlines the base (outline.h), which shows that the shared bytes are JSON, and follows both sides through it
// (sides.h). Children with the same bytes are copied. It enters the objects and the arrays of records that differ, and
// gives any other value that differs to the full merge, with its rules. Prose has a reader of its own (shared_lines.h).
//
// That is right while the full merge would pair each child with the one at its place. So in the containers that it
// enters, the sides may add members, and append records with IDs, but nothing may be removed, moved or repeated, and no
// ID may change. A value that goes to the full merge must have no IDs in the base, since those may have been moved.
#ifndef SHORTCUT_H
#define SHORTCUT_H

#include "shared_lines.h"
#include "stamps.h"

// If the shortcut declines, the full merge still has its whole budget. So the shortcut's must fit in what begin_call
// leaves of the limit.
enum { SHORTCUT_FUEL = 3000000, SHORTCUT_FUEL_PER_BYTE = 30, MAX_SHORTCUT_INPUT = 16 << 20 };

static bool merge_changes(struct scope *s, uint32_t older, uint32_t newer, uint32_t base);

// A container that has been entered.
struct container {
	const struct entry *first;
	const uint8_t *start[2]; // on each side
	uint32_t offset;         // in the result
	struct span first_space; // before the newer side's first child
	uint32_t index;          // of the next child of the base
	uint32_t num_written;    // children
	uint32_t first_added;    // where its part of shortcut.added begins
	uint32_t changed;        // by which sides
	uint32_t outdated;       // the sides whose derived fields or inputs have other bytes than the result's
	uint32_t num_edited[2];  // children of the base
	bool is_object, has_more[2];
};

static struct {
	struct buffer *out;
	struct buffer added; // the nodes of the names and elements that the sides have added to the containers
	struct container containers[OUTLINED_LEVELS]; // the stack has no room for them
	uint32_t num_arrays;                          // around the current place
	uint32_t replaced;                            // the sides that have changed anything but prose and additions
	bool is_taken;
} shortcut;

static inline uint32_t count_added(void) { return shortcut.added.len / sizeof(uint32_t); }
static inline uint32_t nth_added(uint32_t i) { return ((const uint32_t *)shortcut.added.at)[i]; }

static inline bool is_id_name(uint32_t name) { return name == moves.id || name == moves.underscore_id; }

// is_id_in reports whether a name may be the ID of an object.
static inline bool is_id_in(const struct scope *object, uint32_t name) {
	bool has_rule = object != scopes && action_of(object - 1) == BY_ID;
	return is_id_name(name) || (has_rule && is_same(bytes_of(name), object[-1].rule->id));
}

static bool may_contain_ids(uint32_t value) {
	for (uint32_t n = value; n < node(value)->next; n++)
		if (is_id_name(node(n)->class) || (has_id_rule && has_kind(n, OBJECT))) return true;
	return false;
}

// merge_whole gives a value to the full merge.
static __attribute__((noinline)) uint32_t merge_whole(struct scope *s, const uint8_t *in_base) {
	uint32_t base = parse_in_base(in_base, s->depth);
	if (call.error || may_contain_ids(base)) return decline();
	uint32_t v[2], changed = 0;
	for (enum side side = OLDER; side <= NEWER; side++) {
		v[side] = parse_next(&sides[side].rest, s->depth);
		if (call.error) return 0;
		changed |= (uint32_t)(node(v[side])->class != node(base)->class) << side;
		shortcut.replaced |= (uint32_t)!is_same(node(v[side])->text, node(base)->text) << side;
	}
	if (changed != BY_BOTH) return changed;
	// If both have made the same change, they may have the container around it alike, and that would be copied whole.
	bool is_agreed = node(v[OLDER])->class == node(v[NEWER])->class && !s->has_sum;
	bool needs_ids_for_stamps = shortcut.num_arrays > 0 && stamps_of_call();
	if (is_agreed || needs_ids_for_stamps || s->own || s->has_own) return decline();
	merge_changes(s, v[OLDER], v[NEWER], base);
	return BY_BOTH;
}

// write_shared writes children as merge_children does, or the name of one.
static void write_shared(struct container *c, const uint8_t *start, const uint8_t *end) {
	if (c->num_written++ == 0) {
		append(shortcut.out, c->first_space);
	} else {
		append_byte(shortcut.out, ',');
		start = space_before(start).at;
	}
	append(shortcut.out, (struct span){start, (uint32_t)(end - start)});
	spend((uint64_t)(end - start) / 4);
}

// pass_comma moves from the end of a child to the next one, or to where the closing bracket must be.
static void pass_comma(struct container *c, enum side side) {
	struct cursor *rest = &sides[side].rest;
	skip_space_in(rest);
	c->has_more[side] = peek(rest) == ',';
	rest->at += c->has_more[side];
	skip_space_in(rest);
}

// pass_colon moves from the end of a name to its value.
static void pass_colon(struct cursor *rest) {
	skip_space_in(rest);
	if (peek(rest) != ':') return (void)decline();
	rest->at++;
	skip_space_in(rest);
}

// copy_shared copies the children from e on that both sides have as they were, and returns the entry after them.
static __attribute__((noinline)) const struct entry *copy_shared(struct container *c, const struct entry *e) {
	if (is_bracket(e) || !c->has_more[OLDER] || !c->has_more[NEWER]) return e;
	const uint8_t *start = e->start, *limit = equal_until(OLDER, start), *of_newer = equal_until(NEWER, start);
	if (of_newer < limit) limit = of_newer;
	const struct entry *last = 0;
	uint32_t count = 0;
	for (; !is_bracket(e) && e->next->start < limit; e = e->next, count++) last = e;
	if (!last) return e;
	write_shared(c, sides[NEWER].rest.at, sides[NEWER].rest.at + (end_of_child(last) - start));
	for (enum side side = OLDER; side <= NEWER; side++) {
		sides[side].rest.at += e->start - start;
		c->has_more[side] = !is_bracket(e);
	}
	c->index += count;
	return e;
}

// continues_with reports whether a side's next child is the one of an entry. Any element is taken to be.
static inline bool continues_with(const struct container *c, enum side side, const struct entry *e) {
	if (is_bracket(e) || !c->is_object) return !is_bracket(e);
	const uint8_t *end_of_name = end_of_string(e->start + 1, outline.text.at + outline.text.len);
	return equal_until(side, e->start) >= end_of_name;
}

// copy_added copies what a side has added before an entry. If it has removed that child, it runs out of children.
static __attribute__((noinline)) void copy_added(const struct scope *s, struct container *c, enum side side,
                                                 const struct entry *e) {
	struct cursor *rest = &sides[side].rest;
	while (c->has_more[side] && !call.error && !continues_with(c, side, e)) {
		const uint8_t *start = rest->at;
		uint32_t n = parse_next(rest, s->depth + 1);
		if (c->is_object) {
			if (!has_kind(n, STRING) || is_id_in(s, node(n)->class)) return (void)decline();
			if (s->has_prose && is_name_of_runs(s, bytes_of(node(n)->class))) return (void)decline();
			if (s->derives && is_derived_or_input(s, bytes_of(node(n)->class))) c->outdated |= 1u << !side;
			pass_colon(rest);
			parse_next(rest, s->depth + 1);
		}
		if (call.error) return;
		append(&shortcut.added, (struct span){(const uint8_t *)&n, sizeof n});
		c->changed |= 1u << side;
		write_shared(c, start, rest->at);
		pass_comma(c, side);
	}
	if (!c->has_more[side] && !is_bracket(e)) decline();
}

// id_in_base returns the class of an element's member, or 0. It needs names without escapes.
static uint32_t id_in_base(const struct entry *element, struct span name) {
	const uint8_t *value = 0;
	uint8_t first = *name.at;
	if (*element->start != '{') return 0;
	for (const struct entry *e = element + 1; !is_bracket(e); e = e->next) {
		const uint8_t *start = e->start + 1;
		if (*start != first) continue;
		const uint8_t *end = end_of_string(start, e->next->start) - 1;
		if (is_same((struct span){start, (uint32_t)(end - start)}, name)) value = pass_space(pass_space(end + 1) + 1);
	}
	uint32_t id = value ? parse_in_base(value, 0) : 0;
	return node(id)->class;
}

// name_of_ids returns the member by which match_elements tries first to match an array's elements.
static inline struct span name_of_ids(const struct scope *s, const struct container *c) {
	if (action_of(s) == BY_ID) return s->rule->id;
	return id_in_base(c->first, SPAN("id")) ? SPAN("id") : SPAN("_id");
}

// name_in_base returns the class of a member's name.
static inline uint32_t name_in_base(const struct entry *member) {
	const uint8_t *start = member->start + 1;
	if (!outline.has_escaped_name)
		return classify(STRING, start, (uint32_t)(end_of_string(start, member->next->start) - 1 - start), false);
	uint32_t name = parse_in_base(member->start, 0);
	return node(name)->class;
}

// has_unique_keys reports whether all children, also the added ones, have different names or IDs.
static __attribute__((noinline)) bool has_unique_keys(const struct scope *s, const struct container *c) {
	uint32_t count = c->index + count_added() - c->first_added, len = 0, first_node = json.count;
	struct span id = c->is_object ? SPAN("") : name_of_ids(s, c);
	uint32_t *keys = temporary(4ull * count), id_name = classify(STRING, id.at, id.len, false);
	for (const struct entry *e = c->first; !is_bracket(e) && !call.error; e = e->next) {
		keys[len] = c->is_object ? name_in_base(e) : id_in_base(e, id);
		if (!keys[len++]) return false;
		json.count = first_node;
	}
	for (uint32_t i = c->first_added; i < count_added() && !call.error; i++) {
		keys[len] = node(c->is_object ? nth_added(i) : member_of(nth_added(i), id_name))->class;
		if (!keys[len++]) return false;
	}
	return !call.error && !has_repeats((struct sequence){keys, len});
}

// is_paired_in_place reports whether the full merge would have paired the children as they have been. By position, it
// does so if no side has changed more than one element.
static inline bool is_paired_in_place(const struct scope *s, const struct container *c) {
	bool has_few_edits = max(c->num_edited[OLDER], c->num_edited[NEWER]) <= 1 && count_added() == c->first_added;
	if (!c->is_object && has_few_edits && action_of(s) != BY_ID) return true;
	bool may_have_keys = c->is_object || (action_of(s) != LIST && !outline.has_escaped_name);
	return may_have_keys && has_unique_keys(s, c);
}

static uint32_t merge_value(struct scope *s, const struct entry *e, const uint8_t *value);

static inline struct span passed_since(enum side side, const uint8_t *start) {
	return (struct span){start, (uint32_t)(sides[side].rest.at - start)};
}

// outdated_by returns the sides that have other bytes than the result for the child that has just been passed.
static __attribute__((noinline)) uint32_t outdated_by(uint32_t changed, const uint8_t *of_older,
                                                      const uint8_t *of_newer) {
	if (changed) return changed == BY_BOTH ? BY_BOTH : changed ^ BY_BOTH;
	return is_same(passed_since(OLDER, of_older), passed_since(NEWER, of_newer)) ? 0 : BY_OLDER;
}

static inline bool affects_derived_field(const struct scope *s, uint32_t name) {
	return s->derives && name && is_derived_or_input(s, bytes_of(node(name)->class));
}

static inline void merge_shared_child(struct scope *s, struct container *c, const struct entry *e) {
	const uint8_t *of_older = sides[OLDER].rest.at, *of_newer = sides[NEWER].rest.at, *value = e->start;
	uint32_t name = c->is_object ? parse_in_base(value, 0) : 0;
	if (!spend(FUEL_PER_CHILD)) return;
	if (name) {
		uint32_t len = node(name)->text.len;
		value = pass_space(pass_space(value + len) + 1);
		for (enum side side = OLDER; side <= NEWER; side++) {
			sides[side].rest.at += len;
			pass_colon(&sides[side].rest);
		}
	}
	uint32_t before = shortcut.out->len;
	write_shared(c, of_newer, sides[NEWER].rest.at);
	struct scope *inner = enter(s, node(name)->class, c->index++);
	uint32_t changed = call.error ? 0 : merge_value(inner, e, value);
	if (call.error || (changed && name && is_id_in(s, inner->name))) return (void)decline();
	if (changed != BY_BOTH) {
		shortcut.out->len = before;
		c->num_written--;
		write_shared(c, changed == BY_OLDER ? of_older : of_newer, sides[changed != BY_OLDER].rest.at);
	}
	c->changed |= changed;
	if (affects_derived_field(s, name)) c->outdated |= outdated_by(changed, of_older, of_newer);
	for (enum side side = OLDER; side <= NEWER; side++) {
		c->num_edited[side] += changed >> side & 1;
		pass_comma(c, side);
	}
}

// note_shared_object lists the object that has just been written. Its derived fields are up to date unless both sides
// are outdated, so an edit of a note against one of a line costs nothing more.
static __attribute__((noinline)) void note_shared_object(const struct scope *s, const struct container *c) {
	swap_budgets();
	add_deriving_object(s, passed_since(OLDER, c->start[OLDER]), passed_since(NEWER, c->start[NEWER]), c->offset,
	                    shortcut.out->len);
	swap_budgets();
}

static inline uint32_t merge_shared_container(struct scope *s, const struct entry *e, uint8_t opening) {
	struct container *c = &shortcut.containers[s->depth];
	*c = (struct container){.first = ++e, .first_added = count_added(), .is_object = opening == '{'};
	c->offset = shortcut.out->len;
	for (enum side side = OLDER; side <= NEWER; side++) {
		c->start[side] = sides[side].rest.at++;
		skip_space_in(&sides[side].rest);
		c->has_more[side] = !is_closing(peek(&sides[side].rest));
	}
	c->first_space = space_before(sides[NEWER].rest.at);
	append_byte(shortcut.out, opening);
	shortcut.num_arrays += !c->is_object;
	for (; !call.error; e = e->next) {
		e = copy_shared(c, e);
		for (enum side side = OLDER; side <= NEWER; side++) copy_added(s, c, side, e);
		if (is_bracket(e) || call.error) break;
		merge_shared_child(s, c, e);
	}
	shortcut.num_arrays -= !c->is_object;
	bool is_closed = peek(&sides[OLDER].rest) == opening + 2 && peek(&sides[NEWER].rest) == opening + 2;
	if (call.error || !is_closed || (c->changed == BY_BOTH && s->own)) return decline();
	if (c->changed && !is_paired_in_place(s, c)) return decline();
	shortcut.added.len = c->first_added * sizeof(uint32_t);
	append(shortcut.out, space_before(sides[NEWER].rest.at));
	append_byte(shortcut.out, opening + 2);
	for (enum side side = OLDER; side <= NEWER; side++) sides[side].rest.at++;
	if ((c->outdated & c->changed) == BY_BOTH) note_shared_object(s, c);
	return c->changed;
}

// is_entered reports whether a value is an object or an array of records, whose rule merges it child by child.
static inline bool is_entered(const struct scope *s, const struct entry *e, uint8_t first) {
	enum action action = action_of(s);
	bool has_no_rule = action == BY_DEFAULT || action == MANUAL;
	if (first != '[') return first == '{' && has_no_rule;
	return *e[1].start == '{' && (has_no_rule || action == BY_ID || action == LIST);
}

// merge_value moves both sides past a value, and returns who has changed it. If both have, it has written the result.
// Otherwise the caller replaces what it has written.
static uint32_t merge_value(struct scope *s, const struct entry *e, const uint8_t *value) {
	const uint8_t *end = end_of_child(e);
	const uint8_t *decisive_end = end + is_digit(end[-1]); // 12 also begins 123
	if (equal_until(OLDER, value) >= decisive_end && equal_until(NEWER, value) >= decisive_end) {
		for (enum side side = OLDER; side <= NEWER; side++) sides[side].rest.at += end - value;
		return 0;
	}
	if (may_be_runs(s)) return merge_shared_runs(value, shortcut.out);
	bool are_alike = peek(&sides[OLDER].rest) == *value && peek(&sides[NEWER].rest) == *value;
	if (are_alike && is_entered(s, e, *value)) return merge_shared_container(s, e, *value);
	if (are_alike && *value == '"' && action_of(s) == PROSE)
		return merge_shared_prose(s, (struct span){value, (uint32_t)(end - value)}, shortcut.out);
	bool is_too_large = 3ll * (FUEL_PER_ELEMENT + FUEL_PER_NODE) * (e->next - e) > call.fuel; // to parse it three times
	return is_too_large ? decline() : merge_whole(s, value);
}

// fuel_for_shared_parts returns an upper estimate of what the full merge spends on the parts that the shortcut skips.
static inline int64_t fuel_for_shared_parts(uint64_t input) {
	enum { PER_BYTE = 110, PER_ENTRY = 10000, PER_ESCAPE = 3000, PER_CONTAINER_AND_BYTE_OF_RULES = 50 };
	uint64_t entries = (uint64_t)(outline.free_entry - outline.root);
	uint64_t escapes = (uint64_t)(outline.free_escape - outline.escapes);
	uint64_t of_rules = (uint64_t)PER_CONTAINER_AND_BYTE_OF_RULES * call.frame->arg_len * (has_id_rule ? 4 : 1);
	return (int64_t)(PER_BYTE * input + PER_ENTRY * entries + PER_ESCAPE * escapes + of_rules * outline.num_containers);
}

static inline struct span merge_outlined(const struct span in[3]) {
	enum { BYTES_PER_CLASS = 64, FEW_CLASSES = 64 }; // each line of prose gets one
	begin_classes(BYTES_PER_CLASS * ((uint64_t)(outline.free_escape - outline.escapes) + FEW_CLASSES));
	begin_nodes(0);
	if (call.error) return (struct span){0};
	begin_shared_lines();
	forget_shared_runs();
	moves.is_any = false;
	moves.count = 0;
	moves.id = classify(STRING, SPAN("id").at, 2, false);
	moves.underscore_id = classify(STRING, SPAN("_id").at, 3, false);
	for (enum side side = OLDER; side <= NEWER; side++) {
		begin_side(side, in[side]);
		skip_space_in(&sides[side].rest);
	}
	*shortcut.out = (struct buffer){0};
	reserve(shortcut.out, max(in[OLDER].len, in[NEWER].len) + in[NEWER].len / 8ull + 256);
	append(shortcut.out, (struct span){in[NEWER].at, (uint32_t)(sides[NEWER].rest.at - in[NEWER].at)});
	uint32_t changed = call.error ? 0 : merge_value(scopes, outline.root, outline.root->start);
	append(shortcut.out, (struct span){sides[NEWER].rest.at, call.error ? 0 : bytes_left(&sides[NEWER].rest)});
	for (enum side side = OLDER; side <= NEWER; side++) {
		skip_space_in(&sides[side].rest);
		if (bytes_left(&sides[side].rest) > 0) decline();
	}
	return changed == BY_BOTH ? contents(shortcut.out) : in[changed == BY_OLDER ? OLDER : NEWER];
}

// take_shortcut returns the merged document. If it declines, that is absent, and the call is as it was before.
//
// A merge that is short of fuel gives other results. So while the shortcut runs, can_spend answers for the least that
// the full merge would have left, and one refusal makes it decline.
static __attribute__((noinline)) struct span take_shortcut(const struct span in[3], struct buffer *out) {
	uint64_t input = size_of(in);
	bool has_three_values = call.frame->n == 2 && in[OLDER].at && in[NEWER].at && in[BASE].at;
	if (!has_three_values || input > MAX_SHORTCUT_INPUT) return (struct span){0};
	struct call before = call;
	if (!make_outline(in[BASE])) {
		call = before; // in case there was no memory for it
		return (struct span){0};
	}
	struct scope root = *scopes;
	struct reported reported = reported_so_far();
	int64_t allowance = SHORTCUT_FUEL + SHORTCUT_FUEL_PER_BYTE * (int64_t)input;
	int64_t least_left = call.fuel - call.kept_fuel - fuel_for_shared_parts(input) - allowance;
	call.fuel = allowance;
	call.kept_fuel = allowance - least_left;
	__builtin_memset(&shortcut, 0, sizeof shortcut);
	shortcut.out = out;
	struct span merged = can_spend(0) ? merge_outlined(in) : (struct span){0};
	// How many comparisons two values take depends on the order in which their names were first parsed.
	bool is_certain = can_spend(0) && !call.was_short && call.spare_comparisons > before.spare_comparisons / 2;
	before.fuel -= is_certain ? allowance - call.fuel : 0;
	call = before;
	shortcut.is_taken = is_certain;
	if (is_certain) return merged;
	*scopes = root;
	withdraw_overlaps(reported);
	forget_places();
	return (struct span){0};
}

// may_have_changed_back reports whether the result of the shortcut can have a value that keep_changes_back replaces.
static inline bool may_have_changed_back(void) {
	return stamps_of_call() && shortcut.replaced >> stamps_of_call()->edit & 1;
}

#endif
