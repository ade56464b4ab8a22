// merge_lines merges two changed copies of a text. Lines are compared without their ends, so a last line is the same with or without one, and a side
// that converts "\n" to "\r\n" does not overlap with every edit.
#ifndef LINES_H
#define LINES_H

#include "positions.h"

struct text {
	struct span bytes;
	uint32_t *class, *end; // of each line; end is the offset after its line end
	uint32_t lines;
	uint32_t ends; // a bit for each kind of line end that it has
};

static inline uint32_t count_lines(struct span s) {
	const uint64_t ones = 0x0101010101010101u, low = ones * 0x7f;
	uint32_t count = s.len > 0 && s.at[s.len - 1] != '\n', i = 0;
	for (; i + 8 <= s.len; i += 8) {
		uint64_t w = kv_word(s.at + i) ^ ones * '\n';
		count += (uint32_t)__builtin_popcountll(~(((w & low) + low) | w | low));
	}
	for (; i < s.len; i++) count += s.at[i] == '\n';
	return count;
}

static void split_lines(struct text *t, struct span s) {
	uint32_t lines = count_lines(s);
	*t = (struct text){s, temporary(4ull * lines), temporary(4ull * lines), lines, 0};
	for (uint32_t i = 0, at = 0; i < lines && !call.error; i++) {
		uint32_t len = kv_index(s.at + at, s.len - at, '\n');
		bool has_end = at + len<s.len, has_cr = len> 0 && s.at[at + len - 1] == '\r';
		t->class[i] = classify(STRING, s.at + at, len - has_cr, false);
		t->ends |= (uint32_t)has_end << has_cr;
		t->end[i] = at += len + has_end;
	}
}

// The parts of a line end. Only a last line can lack LF.
enum { LF = 1, CR = 2 };

static inline uint32_t end_of(const struct text *t, uint32_t i) {
	uint32_t size = t->end[i] - (i ? t->end[i - 1] : 0) - bytes_of(t->class[i]).len;
	return size == 2 ? CR | LF : size == 0 ? 0 : t->bytes.at[t->end[i] - 1] == '\n' ? LF : CR;
}

static inline uint32_t class_at(const struct text *t, uint32_t i) { return i == NONE ? 0 : t->class[i]; }

// has_last_end returns whether the merged text ends with a line end. That is merged like a line of its own.
static inline bool has_last_end(const struct text t[3]) {
	bool has[3];
	for (int side = BASE; side >= OLDER; side--) has[side] = t[side].lines ? end_of(&t[side], t[side].lines - 1) & LF : side == BASE || has[BASE];
	if (t[BASE].lines == 0) return has[t[NEWER].lines ? NEWER : OLDER];
	return has[has[NEWER] != has[BASE] ? NEWER : OLDER];
}

// merged_end returns the end of a step's line, or 0 if no side has one. A conversion by one side applies to the other's edit too.
static inline uint32_t merged_end(const struct text t[3], uint32_t base, uint32_t older, uint32_t newer) {
	uint32_t of_older = older == NONE ? 0 : end_of(&t[OLDER], older), of_newer = newer == NONE ? 0 : end_of(&t[NEWER], newer);
	return !of_newer || (of_older && base != NONE && of_newer == end_of(&t[BASE], base)) ? of_older : of_newer;
}

// converted_end returns the line end to which one side has converted the whole text, or 0.
static inline uint32_t converted_end(const struct text t[3]) {
	for (int side = NEWER; side >= OLDER; side--)
		if ((t[side].ends ^ t[BASE].ends) == 3 && t[side].ends && t[BASE].ends) return t[side].ends == 1 ? LF : CR | LF;
	return 0;
}

// merge_lines appends the result to out. It calls on_overlap with the number of the line of the result at which each overlap begins.
static void merge_lines(const struct span in[3], struct buffer *out, void (*on_overlap)(uint32_t line)) {
	static const struct element_rules of_lines = {0};
	struct text t[3];
	struct sequence lines[3];
	for (enum side side = OLDER; side <= BASE; side++) split_lines(&t[side], in[side]), lines[side] = (struct sequence){t[side].class, t[side].lines};
	if (call.error) return;
	struct steps steps = merge_positions(lines, &of_lines);
	// Each side can lack one line end, and a conversion lengthens the other's lines.
	uint32_t converted = converted_end(t);
	uint8_t *to = reserve(out, (uint64_t)in[OLDER].len + in[NEWER].len + 4 + (converted ? steps.len : 0));
	if (call.error) return;
	uint32_t number = 0, end = t[NEWER].lines ? end_of(&t[NEWER], 0) | LF : LF, last_len = 0;
	bool was_overlap = false;
	for (const struct step *s = steps.at; s < steps.at + steps.len; s++) {
		uint32_t base_index = s->index[BASE] & NONE, base = class_at(&t[BASE], base_index);
		uint32_t older = class_at(&t[OLDER], s->index[OLDER]), newer = class_at(&t[NEWER], s->index[NEWER]);
		bool is_overlap = (older != base && newer != base && older != newer) || s->index[BASE] & (STEP_CHOSEN | STEP_BOTH_INSERTED);
		uint32_t line = newer == base || (!newer && older != base) ? older : newer;
		if (!line) continue;
		number++;
		if (is_overlap && (!was_overlap || base_index == NONE)) on_overlap(number);
		was_overlap = is_overlap && base_index != NONE;
		uint32_t own_end = converted ? converted : merged_end(t, base_index, s->index[OLDER], s->index[NEWER]);
		end = own_end ? own_end : end | LF, last_len = bytes_of(line).len;
		if (last_len) __builtin_memcpy(to, bytes_of(line).at, last_len), to += last_len;
		if (end & CR) *to++ = '\r';
		*to++ = '\n';
	}
	// An empty last line needs its end, or it would not be there.
	if ((last_len > 0 || end == CR) && !has_last_end(t)) to -= end == (CR | LF) ? 2 : 1;
	out->len = (uint32_t)(to - out->at);
}

#endif
