// compare_documents finds the places at which two documents differ. It runs for every save, so it parses only what has
// changed.
//
// Two cursors move through the texts together. Bytes that both have are scanned once, to find the member or element in
// which they end, and not at all if they reach the end of both texts. If the next two children have the same name or
// ID, they are compared. Otherwise one is set aside, until the cursors are in step again. At the end of a container,
// the children that were set aside are matched, and those that remain have been added or removed.
#ifndef COMPARE_H
#define COMPARE_H

#include "hashes.h"
#include "runs.h"
#include "scan.h"

enum { BEFORE, AFTER };
enum { FUEL_PER_CHILD = 1500 };

// A child is a member or element that has been set aside.
struct child {
	struct cursor value;
	uint32_t key;     // the class of its name or ID, or 0
	uint32_t index;   // in its container, if it is from the text AFTER
	uint32_t partner; // the number of the child with the same key in the other text, counted from 1
	uint32_t text;    // BEFORE or AFTER
};

// A visitor is told of the differences. The place of the scope is set.
struct visitor {
	// replaced gets two values that are not merged with each other. They may still have the same meaning.
	void (*replaced)(struct scope *s, struct cursor before, struct cursor after);
	// unmatched, which may be null, gets a child that only one text has.
	void (*unmatched)(struct scope *s, struct child child);
	// edited, which may be null, gets a value that differs, but has no places within it: a sum, a text, or an array
	// whose elements have no IDs. It also gets an array whose order may have changed.
	void (*edited)(const struct scope *s);
	// checks_ids leaves out the arrays in which an ID is missing or repeated, at the cost of reading all elements.
	bool checks_ids;
};

// A level is a container that the last scan has entered.
struct level {
	const uint8_t *start, *child; // where the scan began in it, and where its last child or its closing bracket is
	uint32_t passed;              // the children between those
};

static struct {
	const struct visitor *visitor;
	struct cursor text[2];
	const uint8_t *equal_until[2]; // where the last run of equal bytes ends
	struct level levels[STAMPED_LEVELS + 1];
	struct cursor own_values[STAMPED_LEVELS + 1][2]; // where values with own rules begin, around the cursors
	struct buffer children;                          // of all containers around the cursors
} comparer;

// scan_levels scans from p to the end of its container, but not beyond end, and fills the levels from depth on.
static void scan_levels(const uint8_t *p, const uint8_t *end, uint32_t depth) {
	struct level *outermost = &comparer.levels[depth], *level = outermost;
	*level = (struct level){p, p, 0};
	while (p < end) {
		uint8_t byte = *p++;
		if (byte == '"') {
			p = end_of_string(p, end);
			if (p < end && *p == ':') p++;
		} else if (byte == ',') {
			level->child = p;
			level->passed++;
		} else if (is_opening(byte)) {
			level = &comparer.levels[min(++depth, STAMPED_LEVELS)];
			*level = (struct level){p, p, 0};
		} else if (is_closing(byte)) {
			level->child = p - 1;
			if (level == outermost) break;
			level = &comparer.levels[min(--depth, STAMPED_LEVELS)];
		}
	}
	spend(FUEL_PER_SCANNED_BYTE * (uint64_t)(p - outermost->start));
}

// pass_equal_children moves both cursors past the children that have the same bytes, and returns their number.
static uint32_t pass_equal_children(uint32_t depth) {
	struct cursor *before = &comparer.text[BEFORE], *after = &comparer.text[AFTER];
	ptrdiff_t equal = comparer.equal_until[AFTER] - after->at;
	bool is_in_last_run = equal > 0 && equal == comparer.equal_until[BEFORE] - before->at;
	if (!is_in_last_run) equal = count_equal(before, after);
	comparer.equal_until[BEFORE] = before->at + equal;
	comparer.equal_until[AFTER] = after->at + equal;
	if (before->at + equal == before->end && after->at + equal == after->end) {
		before->at = before->end;
		after->at = after->end;
		return 0;
	}
	const struct level *level = &comparer.levels[depth];
	bool is_scanned = is_in_last_run && level->start == after->at && level->child <= after->at + equal;
	if (!is_scanned) scan_levels(after->at, after->at + equal, depth);
	before->at += level->child - after->at;
	after->at = level->child;
	return level->passed;
}

// read_id returns the class of an element's ID, or 0.
static __attribute__((noinline)) uint32_t read_id(const struct scope *array, struct cursor c) {
	if (peek(&c) != '{' || !may_have_ids(array)) return 0;
	uint32_t id = 0;
	enum id_rank best = NO_ID;
	c.at++;
	for (pass_separators(&c); best != BEST_ID && has_child(&c); pass_separators(&c)) {
		enum id_rank rank = rank_as_id(array, read_class(&c, array->depth));
		pass_separators(&c);
		if (rank > best) {
			id = read_class(&c, array->depth);
			best = rank;
		} else {
			pass_value(&c);
		}
	}
	return id;
}

// The next child of each text. Its value reaches to the end of the text.
static struct child upcoming[2];

// look_ahead sets the upcoming child of a text, and reports whether there is one.
static bool look_ahead(const struct scope *s, uint32_t text, bool is_object) {
	struct child *child = &upcoming[text];
	pass_separators(&comparer.text[text]);
	*child = (struct child){.value = comparer.text[text], .text = text};
	if (!has_child(&child->value)) return false;
	child->key = is_object ? read_class(&child->value, s->depth) : read_id(s, child->value);
	pass_separators(&child->value);
	return true;
}

static inline uint32_t count_children(void) { return comparer.children.len / sizeof(struct child); }
static inline struct child *nth_child(uint32_t i) { return (struct child *)comparer.children.at + i; }

// set_aside moves past the upcoming child of a text. It keeps the child if that has a key.
static __attribute__((noinline)) void set_aside(const struct scope *s, uint32_t text, uint32_t index) {
	struct child *child = &upcoming[text];
	if (!child->key && comparer.visitor->edited) comparer.visitor->edited(s);
	comparer.text[text] = child->value;
	pass_value(&comparer.text[text]);
	child->value.end = comparer.text[text].at;
	child->index = index;
	if (child->key) append(&comparer.children, (struct span){(const uint8_t *)child, sizeof *child});
}

// find_partners matches the children from first on. It reports false if a text repeats a key.
static bool find_partners(uint32_t first) {
	bool are_unique = true;
	for (uint32_t i = first; i < count_children(); i++) {
		struct child *child = nth_child(i);
		uint32_t *earlier = note_of(child->key, BASE);
		if (*earlier) {
			struct child *other = nth_child(*earlier - 1);
			are_unique = are_unique && !other->partner && other->text != child->text;
			other->partner = i + 1;
			child->partner = *earlier;
		}
		*earlier = i + 1;
	}
	for (uint32_t i = first; i < count_children(); i++) *note_of(nth_child(i)->key, BASE) = 0;
	return are_unique;
}

static struct scope *enter_child(struct scope *parent, uint32_t key, uint32_t index, bool is_member) {
	struct scope *s = enter(parent, is_member ? key : 0, index);
	set_place(s, key);
	return s;
}

static void compare_values(struct scope *s);

// The runs beside a text change with it, and are no place of their own.
static inline bool has_runs(const struct scope *s, struct cursor value) {
	return is_runs(s, (struct span){value.at, bytes_left(&value)});
}

static inline void set_cursors(struct cursor before, struct cursor after) {
	comparer.text[BEFORE] = before;
	comparer.text[AFTER] = after;
	comparer.equal_until[BEFORE] = before.at;
	comparer.equal_until[AFTER] = after.at;
}

static inline bool have_same_bytes(struct cursor before, struct cursor after) {
	return bytes_left(&before) == bytes_left(&after) && count_equal(&before, &after) == bytes_left(&after);
}

// compare_texts compares two values away from the cursors, and leaves those where they were.
static void compare_texts(struct scope *s, struct cursor before, struct cursor after) {
	if (have_same_bytes(before, after)) return;
	struct cursor outer_before = comparer.text[BEFORE], outer_after = comparer.text[AFTER];
	set_cursors(before, after);
	compare_values(s);
	set_cursors(outer_before, outer_after);
}

// compare_set_aside deals with the children from first on.
static void compare_set_aside(struct scope *s, uint32_t first, bool is_object) {
	if (!find_partners(first)) return;
	for (uint32_t i = first; i < count_children() && spend(FUEL_PER_CHILD); i++) {
		const struct child *child = nth_child(i);
		if (child->partner && child->text == BEFORE) continue;
		bool is_reordered = child->partner && !is_object;
		if (is_reordered && comparer.visitor->edited) comparer.visitor->edited(s);
		struct scope *inner = enter_child(s, child->key, child->index, is_object);
		if (child->partner)
			compare_texts(inner, nth_child(child->partner - 1)->value, child->value);
		else if (comparer.visitor->unmatched && !has_runs(inner, child->value))
			comparer.visitor->unmatched(inner, *child);
	}
}

// walk_in_step moves both cursors to the ends of their containers. Of two children that differ in their keys, it sets
// aside the one with more text after it, which is the one that a single edit has inserted or removed.
static inline void walk_in_step(struct scope *s, bool is_object) {
	struct cursor *before = &comparer.text[BEFORE], *after = &comparer.text[AFTER];
	for (uint32_t index = 0; spend(FUEL_PER_CHILD);) {
		index += pass_equal_children(s->depth);
		bool has_before = look_ahead(s, BEFORE, is_object), has_after = look_ahead(s, AFTER, is_object);
		if (!has_before && !has_after) return;
		if (upcoming[AFTER].key && upcoming[AFTER].key == upcoming[BEFORE].key) {
			*before = upcoming[BEFORE].value;
			*after = upcoming[AFTER].value;
			compare_values(enter_child(s, upcoming[AFTER].key, index++, is_object));
		} else if (has_before && has_after ? bytes_left(before) > bytes_left(after) : has_before) {
			set_aside(s, BEFORE, 0);
		} else {
			set_aside(s, AFTER, index++);
		}
		pass_separators(before);
		pass_separators(after);
	}
}

// set_all_aside moves both cursors to the ends of their arrays, and reports whether all elements have an ID.
static inline bool set_all_aside(const struct scope *s) {
	bool have_ids = true;
	for (uint32_t text = BEFORE; text <= AFTER; text++) {
		for (uint32_t index = 0; spend(FUEL_PER_CHILD) && look_ahead(s, text, false); index++) {
			have_ids = have_ids && upcoming[text].key;
			set_aside(s, text, index);
		}
	}
	return have_ids;
}

static inline void pass_brackets(void) {
	for (struct cursor *c = comparer.text; c <= &comparer.text[AFTER]; c++) c->at += c->at < c->end;
}

static inline void compare_containers(struct scope *s, bool is_object) {
	uint32_t first = count_children();
	bool have_keys = true;
	pass_brackets();
	if (comparer.visitor->checks_ids && !is_object)
		have_keys = set_all_aside(s);
	else
		walk_in_step(s, is_object);
	pass_brackets();
	if (have_keys) compare_set_aside(s, first, is_object);
	comparer.children.len = first * sizeof(struct child);
}

static inline bool has_stamped_children(const struct scope *s, enum shape shape) {
	return (shape == MERGED_OBJECT || shape == MERGED_ARRAY) && s->depth < STAMPED_LEVELS;
}

// compare_values compares the values at the cursors, and moves past them.
static void compare_values(struct scope *s) {
	struct cursor before = comparer.text[BEFORE], after = comparer.text[AFTER];
	if (s->own || s->derives) __builtin_memcpy(comparer.own_values[s->depth], comparer.text, sizeof comparer.text);
	enum shape shape = shape_of(s, peek(&after));
	bool are_merged = shape != WHOLE && shape == shape_of(s, peek(&before));
	if (are_merged && has_stamped_children(s, shape)) return compare_containers(s, shape == MERGED_OBJECT);
	pass_value(&comparer.text[BEFORE]);
	pass_value(&comparer.text[AFTER]);
	before.end = comparer.text[BEFORE].at;
	after.end = comparer.text[AFTER].at;
	if (has_runs(s, before) && has_runs(s, after)) return;
	if (!are_merged)
		comparer.visitor->replaced(s, before, after);
	else if (comparer.visitor->edited && !have_same_bytes(before, after))
		comparer.visitor->edited(s);
}

static inline struct cursor cursor_at_root(struct span text) {
	struct cursor c = {text.at + (begins_with(text, UTF8_MARK) ? UTF8_MARK.len : 0), text.at + text.len};
	pass_separators(&c);
	return c;
}

// compare_documents needs the rules, classes and nodes to have begun.
static void compare_documents(struct span before, struct span after, const struct visitor *visitor) {
	comparer.visitor = visitor;
	comparer.children = (struct buffer){0};
	compare_texts(scopes, cursor_at_root(before), cursor_at_root(after));
}

#endif
