// A derived field is computed from other members of its object, its inputs, which the rule from:NAME names.
//
// The merge lists each object in which both sides may have changed such members (places.h). Afterwards, if the merged
// inputs are those of one side, the field gets that side's value. Otherwise the field's value is replaced by an object
// with a copy of the inputs, and listed as a place. The host gives that object to the plugin as the merged value, and
// puts the answer in its place. So to a host, a derived field is a place like any other.
//
// An input may have places itself, whose rules have not run yet. They are listed again for the copy, so that the
// plugin gets their results.
//
// A node may also put a part into a document without a merge, as when it restores a line. It then makes a call with
// that one version, in which each field is computed whose inputs are not those of the base.
#ifndef DERIVED_H
#define DERIVED_H

#include "elements.h"
#include "places.h"
#include "runs.h"
#include "scan.h"

// The members of an object that a rule names. Each may be absent.
struct parts {
	struct span field, inputs[MAX_INPUTS];
};

static struct {
	struct parts merged, side[2]; // the stack has no room for them
	struct span document;
	const struct own_place *listed; // what the merge has listed, with positions in document
	const uint64_t *next, *end;     // their sort keys, as far as they have not been written
	struct buffer out, value;
	// The object at the end of out begins at this offset, and its places at this index.
	uint32_t start, first_place;
} deriver;

static inline struct cursor cursor_of(struct span text) { return (struct cursor){text.at, text.at + text.len}; }
static inline uint32_t offset_of(struct span value) { return (uint32_t)(value.at - deriver.out.at); }

// pass_bracket moves into a container, or out of it.
static inline void pass_bracket(struct cursor *c) {
	c->at += c->at < c->end;
	pass_separators(c);
}

static uint32_t pass_member_name(struct cursor *c) {
	uint32_t name = read_class(c, 0);
	pass_separators(c);
	return name;
}

// begins_with_value reports whether a text continues with exactly this value.
static inline bool begins_with_value(const struct cursor *c, struct span value) {
	if (!value.at || bytes_left(c) <= value.len || !spend((uint64_t)FUEL_PER_EQUAL_BYTE * value.len)) return false;
	uint8_t after = c->at[value.len];
	return (after <= ' ' || after == ',' || after == '}') && is_same((struct span){c->at, value.len}, value);
}

// read_parts finds a rule's members. With expected parts, it reports whether the inputs have the same bytes, and stops
// at the first that has not. It then never scans an input, which may be most of the document.
static __attribute__((noinline)) bool read_parts(const struct rule *rule, struct span object, struct parts *parts,
                                                 const struct parts *expected) {
	struct cursor c = cursor_of(object);
	*parts = (struct parts){0};
	for (pass_bracket(&c); has_child(&c); pass_separators(&c)) {
		uint32_t name = pass_member_name(&c);
		if (call.error) return false;
		uint32_t input = index_of_input(rule, bytes_of(name));
		const uint8_t *start = c.at;
		if (input == NONE || !expected)
			pass_value(&c);
		else if (begins_with_value(&c, expected->inputs[input]))
			c.at += expected->inputs[input].len;
		else
			return false;
		struct span value = {start, (uint32_t)(c.at - start)};
		if (input != NONE) parts->inputs[input] = value;
		if (is_same(bytes_of(name), field_of(rule))) parts->field = value;
	}
	for (uint32_t i = 0; expected && i < rule->num_inputs; i++)
		if (expected->inputs[i].at && !parts->inputs[i].at) return false;
	return true;
}

static __attribute__((noinline)) uint32_t class_of_text(struct span value) {
	struct cursor c = cursor_of(value);
	return value.at ? read_class(&c, 0) : 0;
}

// has_equal_inputs reports whether a side has the merged inputs in any spelling. It parses them.
static bool has_equal_inputs(const struct rule *rule, struct span object, struct parts *parts) {
	read_parts(rule, object, parts, 0);
	for (uint32_t i = 0; i < rule->num_inputs; i++) {
		struct span own = parts->inputs[i], merged = deriver.merged.inputs[i];
		if (!is_same(own, merged) && class_of_text(own) != class_of_text(merged)) return false;
	}
	return true;
}

static inline bool is_place_in(const struct own_place *place, struct span value) {
	return value.at && place->end && place->start >= offset_of(value) && place->end <= offset_of(value) + value.len;
}

static bool has_undecided_input(const struct rule *rule) {
	spend((uint64_t)FUEL_PER_SEARCHED_PLACE * rule->num_inputs * (count_places() - deriver.first_place));
	for (uint32_t p = deriver.first_place; p < count_places() && !call.error; p++)
		for (uint32_t i = 0; i < rule->num_inputs; i++)
			if (is_place_in(nth_place(p), deriver.merged.inputs[i])) return true;
	return false;
}

// hide_runs overwrites the runs of typed text within a copied value with spaces, so that all else keeps its position.
static void hide_runs(struct scope *s, struct cursor *c) {
	if (!s->has_prose || !is_opening(peek(c)) || s->depth >= MAX_DEPTH) return pass_value(c);
	bool is_object = peek(c) == '{', is_first = true;
	const uint8_t *end_of_previous = c->at + 1;
	pass_bracket(c);
	for (uint32_t i = 0; has_child(c) && !call.error; i++) {
		struct scope *inner = enter(s, is_object ? pass_member_name(c) : 0, i);
		bool is_hidden = !call.error && is_runs(inner, (struct span){c->at, bytes_left(c)});
		hide_runs(inner, c);
		// The comma before the member goes with it. If nothing is before it, the one after it does.
		if (is_hidden && is_first) pass_separators(c);
		if (is_hidden) __builtin_memset((uint8_t *)end_of_previous, ' ', (uint32_t)(c->at - end_of_previous));
		is_first = is_first && is_hidden;
		end_of_previous = c->at;
		pass_separators(c);
	}
	c->at += c->at < c->end;
}

static inline struct scope *enter_member(struct scope *object, struct span name) {
	return enter(object, classify(STRING, name.at, name.len, false), 0);
}

// copy_input appends an input to deriver.value, which will be written at an offset. It lists its places again.
static __attribute__((noinline)) void copy_input(struct scope *s, struct span name, struct span input, uint32_t offset,
                                                 uint32_t num_places) {
	struct buffer *value = &deriver.value;
	if (value->len > 1) append_byte(value, ',');
	append_string(value, name);
	append_byte(value, ':');
	uint32_t start = value->len, shift = offset + start - offset_of(input);
	append(value, input);
	for (uint32_t i = deriver.first_place; i < num_places && !call.error; i++) {
		if (!is_place_in(nth_place(i), input)) continue;
		struct own_place copy = *nth_place(i);
		copy.start += shift;
		copy.end += shift;
		copy.flags |= PLACE_IS_COPY;
		copy.num_overlaps = 0;
		append_place(&copy);
	}
	struct scope *inner = enter_member(s, name);
	if (call.error || !inner->has_prose) return;
	struct cursor c = {value->at + start, value->at + value->len};
	hide_runs(inner, &c);
}

// replace_field replaces the merged field. Of the places, only the first num_places follow the change.
static void replace_field(struct span value, uint32_t num_places) {
	struct buffer *out = &deriver.out;
	uint32_t start = offset_of(deriver.merged.field), end = start + deriver.merged.field.len;
	for (uint32_t i = deriver.first_place; i < num_places; i++)
		if (is_place_in(nth_place(i), deriver.merged.field)) nth_place(i)->end = 0;
	shift_places(deriver.first_place, num_places, start, end, value.len);
	if (!reserve(out, value.len) || !spend((uint64_t)out->len - end + value.len)) return;
	__builtin_memmove(out->at + start + value.len, out->at + end, out->len - end);
	__builtin_memcpy(out->at + start, value.at, value.len);
	out->len += value.len - (end - start);
}

static inline struct span merged_object(void) {
	return (struct span){deriver.out.at + deriver.start, deriver.out.len - deriver.start};
}

// add_field appends the field to the object, with a value that is yet to be replaced.
static __attribute__((noinline)) void add_field(const struct rule *rule) {
	struct buffer *out = &deriver.out;
	out->len = offset_of(space_before(out->at + out->len - 1));
	if (out->len > deriver.start + 1) append_byte(out, ',');
	append_string(out, field_of(rule));
	append(out, SPAN(":0}"));
	if (!call.error) read_parts(rule, merged_object(), &deriver.merged, 0);
}

// ask_plugin lists the field as a place, whose value has the inputs.
static __attribute__((noinline)) void ask_plugin(struct scope *s, const struct rule *rule) {
	if (!deriver.merged.field.at) add_field(rule);
	uint32_t start = offset_of(deriver.merged.field), num_places = count_places();
	deriver.value.len = 0;
	append_byte(&deriver.value, '{');
	for (uint32_t i = 0; i < rule->num_inputs && !call.error; i++)
		if (deriver.merged.inputs[i].at) copy_input(s, rule->inputs[i], deriver.merged.inputs[i], start, num_places);
	append_byte(&deriver.value, '}');
	if (call.error) return;
	replace_field(contents(&deriver.value), num_places);
	struct own_place *place = add_place(enter_member(s, field_of(rule)), SPAN("null"), SPAN("null"), (struct span){0});
	if (!place) return;
	place->rule = rule->path;
	place->start = start;
	place->end = start + deriver.value.len;
	place->flags |= PLACE_NEEDS_DECISION; // the inputs must never stay in the document
}

static __attribute__((noinline)) void derive_field(struct scope *s, const struct rule *rule,
                                                   const struct own_place *object) {
	if (!read_parts(rule, merged_object(), &deriver.merged, 0)) return;
	if (has_undecided_input(rule)) return ask_plugin(s, rule);
	bool is_of_older = read_parts(rule, object->side[OLDER], &deriver.side[OLDER], &deriver.merged);
	bool is_of_newer = read_parts(rule, object->side[NEWER], &deriver.side[NEWER], &deriver.merged);
	if (!is_of_older && !is_of_newer) return ask_plugin(s, rule);
	if (is_of_older && is_of_newer) return; // the field merges like any other
	enum side side = is_of_older ? OLDER : NEWER, other = is_of_older ? NEWER : OLDER;
	struct span field = deriver.side[side].field;
	if (is_same(field, deriver.merged.field)) return;
	// One side has corrected a total, while the other's program has only printed the lines differently.
	if (has_equal_inputs(rule, object->side[other], &deriver.side[other])) return;
	if (field.at && deriver.merged.field.at)
		replace_field(field, count_places());
	else
		ask_plugin(s, rule);
}

// applies_in reports whether a rule is the one that derives its field in an object.
static bool applies_in(const struct scope *s, const struct rule *rule) {
	if (!derives_in(s, rule) || !spend(FUEL_PER_RULE * s->num_deeper)) return false;
	for (uint32_t i = 0; i < s->num_deeper; i++) {
		const struct rule *other = s->deeper[i];
		bool is_rival = other->depth == rule->depth && other->action != BY_DEFAULT;
		if (is_rival && is_same(field_of(other), field_of(rule)) && is_more_specific(other, rule)) return false;
	}
	return true;
}

// derive_fields completes the object at the end of the output. A field comes after those that it is derived from.
static __attribute__((noinline)) void derive_fields(const struct own_place *object) {
	struct scope *s = scopes;
	for (uint32_t i = 0; i < object->depth; i++) s = enter(s, object->path[i].name, object->path[i].index);
	for (uint32_t rank = 0; rank <= highest_rank && spend(FUEL_PER_RULE * s->num_deeper); rank++)
		for (uint32_t i = 0; i < s->num_deeper && !call.error; i++)
			if (s->deeper[i]->rank == rank && applies_in(s, s->deeper[i])) derive_field(s, s->deeper[i], object);
}

static __attribute__((noinline)) void copy_part(uint32_t start, uint32_t end) {
	append(&deriver.out, (struct span){deriver.document.at + start, end - start});
}

// write_derived copies a part of the document, lists its places anew, and derives its fields from the inside out.
static void write_derived(uint32_t start, uint32_t end) {
	while (deriver.next < deriver.end && *deriver.next >> 32 < end && !call.error) {
		const struct own_place *place = &deriver.listed[(uint16_t)*deriver.next++];
		copy_part(start, place->start);
		uint32_t offset = deriver.out.len, first_place = count_places();
		write_derived(place->start, place->end);
		start = place->end;
		if (call.error) return;
		if (place->flags & PLACE_HAS_DERIVED) {
			deriver.start = offset;
			deriver.first_place = first_place;
			derive_fields(place);
		} else if (append_place(place)) {
			nth_place(count_places() - 1)->start = offset;
			nth_place(count_places() - 1)->end = deriver.out.len;
		}
	}
	copy_part(start, end);
}

// with_derived_fields turns the listed objects into the places of their fields.
static __attribute__((noinline)) struct span with_derived_fields(struct span merged) {
	uint32_t count = 0, num_objects = 0;
	uint64_t *keys = allocate(16ull * count_places());
	for (uint32_t i = 0; keys && i < count_places(); i++) {
		// A rule for the object itself is around its derived fields, and so sees them.
		uint32_t is_object = (nth_place(i)->flags & PLACE_HAS_DERIVED) != 0;
		if (nth_place(i)->end) keys[count++] = (uint64_t)nth_place(i)->start << 32 | is_object << 16 | i;
		num_objects += is_object;
	}
	if (num_objects == 0 || count == 0) return merged;
	swap_budgets();
	deriver.next = count > 1 ? sort(keys, keys + count, count) : keys;
	deriver.end = deriver.next + count;
	deriver.listed = nth_place(0);
	deriver.document = merged;
	own.places = deriver.out = deriver.value = (struct buffer){0};
	reserve(&deriver.out, 2ull * merged.len);
	write_derived(0, merged.len);
	swap_budgets();
	return contents(&deriver.out);
}

static __attribute__((noinline)) void add_changed_object(const struct scope *s, uint32_t before, uint32_t after) {
	struct span old = before ? node(before)->text : SPAN("{}");
	uint32_t start = (uint32_t)(node(after)->text.at - call.frame->version[0].value);
	add_deriving_object(s, old, old, start, start + node(after)->text.len);
}

// find_changed_objects lists the objects with derived fields in which the only version differs from the base.
static void find_changed_objects(struct scope *s, uint32_t before, uint32_t after) {
	enum kind kind = kind_of(node(after)->class);
	if (kind < ARRAY || !s->has_derived || node(before)->class == node(after)->class || s->depth == MAX_DEPTH) return;
	if (!has_kind(before, kind)) before = 0;
	if (s->derives && kind == OBJECT) add_changed_object(s, before, after);
	uint32_t base = before ? before : after;
	const struct children *c = match_children(s, kind, base, after, base);
	for (uint32_t i = 0; c && i < c->steps.len && !call.error; i++) {
		const struct step *step = &c->steps.at[i];
		uint32_t child = child_of(c, step, NEWER);
		if (!child) continue;
		struct scope *inner = enter(s, kind == OBJECT ? node(child - 1)->class : 0, step->index[NEWER]);
		find_changed_objects(inner, before ? child_of(c, step, BASE) : 0, child);
	}
}

#endif
