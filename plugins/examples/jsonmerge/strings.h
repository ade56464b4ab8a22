// Texts within a document: a string with a rule for texts, and an array of lines, such as a cell of a notebook.
#ifndef STRINGS_H
#define STRINGS_H

#include "../textmerge/text.h"
#include "overlaps.h"

// Each merged line gets the white space that one of the lines had, unless that has more than MAX_LINE_SPACE bytes.
enum { FUEL_PER_TEXT = 2500, MAX_LINE_SPACE = 32 };

static struct {
	struct buffer joined[3], merged;
	struct scope *array;
	bool has_overlap;
} strings;

static inline enum text_rule text_rule_of(enum action action) { return action == TEXT ? BY_WORDS : action == PROSE ? AS_PROSE : BY_LINES; }

// merge_strings leaves the result in strings.merged.
static inline bool merge_strings(const struct scope *s, const struct span in[3], void (*on_overlap)(uint32_t line)) {
	strings.merged.len = 0;
	if (!spend(FUEL_PER_TEXT + FUEL_PER_BYTE * ((uint64_t)in[OLDER].len + in[NEWER].len + in[BASE].len))) return false;
	merge_text(in, text_rule_of(action_of(s)), &strings.merged, on_overlap);
	return !call.error;
}

static void note_string_overlap(uint32_t line) { (void)line, strings.has_overlap = true; }

// merge_string writes the merge of two strings.
static inline void merge_string(const struct scope *s, const uint32_t v[3], struct buffer *out) {
	struct span in[3];
	for (enum side side = OLDER; side <= BASE; side++) in[side] = has_kind(v[side], STRING) ? bytes_of(node(v[side])->class) : (struct span){0};
	strings.has_overlap = false;
	if (!merge_strings(s, in, note_string_overlap)) return;
	append_string(out, contents(&strings.merged));
	if (strings.has_overlap) overlap(s);
}

// join_lines reports whether the elements of an array are the lines of a text, and if so leaves that in a buffer. Only the last may lack its end.
static inline bool join_lines(uint32_t array, struct buffer *text) {
	text->len = 0;
	for (uint32_t n = array + 1; n < node(array)->next; n++) {
		struct span line = bytes_of(node(n)->class);
		uint32_t end = has_kind(n, STRING) ? kv_index(line.at, line.len, '\n') : NONE;
		if (end + 1 != line.len && (end != line.len || line.len == 0 || n + 1 < node(array)->next)) return false;
		append(text, line);
	}
	return reserve(text, 0);
}

static inline bool begins_with_line(uint32_t array) {
	return has_kind(array, ARRAY) && node(array)->next > array + 1 && is_line(node(array + 1)->class);
}

static void note_line_overlap(uint32_t line) { overlap(enter(strings.array, 0, line - 1)); }

// merge_line_arrays writes the merge of two arrays of lines, or reports false. Merged as elements, two lines that were appended to a last line
// without an end would run together.
static __attribute__((noinline)) bool merge_line_arrays(struct scope *s, uint32_t older, uint32_t newer, uint32_t base, struct buffer *out) {
	const uint32_t v[3] = {older, newer, has_kind(base, ARRAY) ? base : 0};
	enum action action = action_of(s);
	bool has_other_rule = s->has_built_in || !(action == BY_DEFAULT || action == MANUAL || action == LIST || is_text_action(action));
	if (has_other_rule || !(is_text_action(action) || begins_with_line(older) || begins_with_line(newer) || begins_with_line(base))) return false;
	struct span in[3] = {[BASE] = {0}};
	for (enum side side = OLDER; side <= BASE && v[side]; side++) {
		if (!join_lines(v[side], &strings.joined[side])) return false;
		in[side] = contents(&strings.joined[side]);
	}
	strings.array = s;
	if (!merge_strings(s, in, note_line_overlap)) return true;
	if (strings.merged.len == 0) return append(out, SPAN("[]")), true;
	uint32_t layout = node(newer)->next - newer >= node(older)->next - older ? newer : older; // the one with more lines
	struct span whole = node(layout)->text, rest = contents(&strings.merged);
	struct span first_space = space_before(node(layout + 1)->text.at), space = space_before(node(node(layout)->next - 1)->text.at);
	if (space.len > MAX_LINE_SPACE) space.len = 0;
	append_byte(out, '[');
	for (uint32_t len; rest.len > 0 && !call.error; rest.at += len, rest.len -= len) {
		bool is_first = rest.len == strings.merged.len;
		if (!is_first) append_byte(out, ',');
		append(out, is_first ? first_space : space);
		len = min(kv_index(rest.at, rest.len, '\n') + 1, rest.len);
		append_string(out, (struct span){rest.at, len});
		if (len == rest.len) append(out, space_before(whole.at + whole.len - 1));
	}
	return append_byte(out, ']'), true;
}

#endif
