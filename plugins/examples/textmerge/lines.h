// merge_lines merges two changed copies of a text. Lines are compared without their ends, so a last line is the same with or without one, and a side
// that converts "\n" to "\r\n" does not overlap with every edit.
#ifndef LINES_H
#define LINES_H

#include "moved.h"
#include "refine.h"

// Both sides may have moved lines. And once a moved paragraph has grown, a diff may say that its neighbor was moved.
enum { MAX_CARRIES = 4 };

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

// has_cr_end reports whether any line ends with a carriage return. The last one may have it without a line feed.
static inline bool has_cr_end(const struct text *t) { return t->ends > 1 || (t->lines > 0 && end_of(t, t->lines - 1) == CR); }

// write_unchanged copies so many lines of the base from line first on, with their ends. It returns where they end.
static inline uint8_t *write_unchanged(uint8_t *to, const struct text *base, uint32_t first, uint32_t count) {
	uint32_t start = first ? base->end[first - 1] : 0, len = base->end[first + count - 1] - start;
	__builtin_memcpy(to, base->bytes.at + start, len);
	return to + len;
}

// start_of_refinement returns the first step of refinement i, or the end if there is none.
static inline uint32_t start_of_refinement(uint32_t i, struct steps steps) {
	return i < count_refinements() ? refinements()[i].first_step : steps.len;
}

// write_lines appends the result of the steps and their refinements to out.
static inline void write_lines(const struct text t[3], struct steps steps, uint32_t end, struct buffer *out, void (*on_overlap)(uint32_t line)) {
	// Each side can lack one line end, and a conversion lengthens the other's lines.
	uint32_t converted = converted_end(t), number = 0, last_len = 0, next = 0;
	uint8_t *to =
	    reserve(out, (uint64_t)t[OLDER].bytes.len + t[NEWER].bytes.len + 4 + (converted ? steps.len : 0) + refined.text.len + refined.list.len);
	if (call.error) return;
	bool was_overlap = false, is_plain = !has_cr_end(&t[OLDER]) && !has_cr_end(&t[NEWER]) && !has_cr_end(&t[BASE]);
	bool copies_runs = is_plain && is_worth_comparing(t[BASE].lines, t[BASE].bytes.len);
	for (const struct step *s = steps.at; s < steps.at + steps.len; s++) {
		uint32_t run = copies_runs ? count_unchanged(t, s, steps.at + start_of_refinement(next, steps)) : 0;
		if (run > 1) { // the last line of the run may lack its end, so it is written like any other
			to = write_unchanged(to, &t[BASE], s->index[BASE], run - 1);
			s += run - 1;
			number += run - 1;
		}
		uint32_t base = s->index[BASE] & NONE, line = winning_class(s, (const uint32_t *[]){t[OLDER].class, t[NEWER].class, t[BASE].class});
		bool is_refined = next < count_refinements() && s == steps.at + refinements()[next].first_step;
		if (!line && !is_refined) continue;
		bool is_overlap = is_refined || is_contested(t, s) || s->index[BASE] & (STEP_CHOSEN | STEP_BOTH_INSERTED);
		number++;
		if (is_overlap && (!was_overlap || base == NONE)) on_overlap(number);
		was_overlap = is_overlap && base != NONE;
		uint32_t own_end = is_plain ? LF : converted ? converted : merged_end(t, base, s->index[OLDER], s->index[NEWER]);
		end = own_end ? own_end : end | LF;
		struct span text = bytes_of(line);
		if (is_refined) {
			struct refinement r = refinements()[next++];
			text = (struct span){refined.text.at + r.start, r.end - r.start}, s = steps.at + r.last_step;
			number += count_lines(text) - (text.len > 0 && text.at[text.len - 1] != '\n');
		}
		if ((last_len = text.len)) __builtin_memcpy(to, text.at, last_len), to += last_len;
		if (end & CR) *to++ = '\r';
		*to++ = '\n';
	}
	// An empty last line needs its end, or it would not be there.
	if ((last_len > 0 || end == CR) && !has_last_end(t)) to -= end == (CR | LF) ? 2 : 1;
	out->len = (uint32_t)(to - out->at);
}

static inline struct steps find_steps(const struct text t[3], const struct element_rules *rules) {
	struct sequence lines[3];
	for (enum side side = OLDER; side <= BASE; side++) lines[side] = (struct sequence){t[side].class, t[side].lines};
	refined.choices.len = refined.list.len = refined.text.len = 0;
	return t[BASE].lines ? merge_positions(lines, rules) : merge_without_base(lines, rules);
}

// merge_lines appends the result to out. It calls on_overlap with the number of the line of the result at which each overlap begins. by_words makes
// it merge the lines that both sides have changed again by words, which is still an overlap.
static __attribute__((noinline)) void merge_lines(const struct span in[3], bool by_words, struct buffer *out, void (*on_overlap)(uint32_t line)) {
	const struct element_rules of_lines = {.pair = by_words ? pair_lines : 0, .choices = by_words ? &refined.choices : 0};
	struct text t[3];
	split_texts(t, in);
	if (call.error) return;
	struct steps steps = find_steps(t, &of_lines);
	for (uint32_t i = 0; by_words && i < MAX_CARRIES && carry_edits(t); i++) steps = find_steps(t, &of_lines);
	if (call.error) return;
	uint32_t converted = converted_end(t), end = converted ? converted : t[NEWER].lines ? end_of(&t[NEWER], 0) | LF : LF;
	if (by_words && has_blanks(in)) refine_steps(t, steps, end & CR ? SPAN("\r\n") : SPAN("\n"));
	write_lines(t, steps, end, out, on_overlap);
}

#endif
