// refine_steps finds the lines that both sides have changed, and merges them again by words.
//
// Lines may have been paired wrongly: a side that has split or inserted a paragraph is often aligned by the wrong blank line. So the first attempt
// takes everything between the nearest lines with words that nobody has changed. If that fails, each choice is refined by itself.
#ifndef REFINE_H
#define REFINE_H

#include "split.h"
#include "words.h"

enum { MAX_PAIRED = 8 };

// A refinement is the text that replaces some steps, as a range of refined.text.
struct refinement {
	uint32_t first_step, last_step, start, end;
};

static struct { struct buffer choices, list, text; } refined;

static inline struct refinement *refinements(void) { return (struct refinement *)refined.list.at; }
static inline uint32_t count_refinements(void) { return refined.list.len / sizeof(struct refinement); }

// is_contested reports whether both sides have changed a line, differently. One of them may have removed it.
static inline bool is_contested(const struct text t[3], const struct step *s) {
	uint32_t base = class_at(&t[BASE], s->index[BASE] & NONE), older = class_at(&t[OLDER], s->index[OLDER]),
	         newer = class_at(&t[NEWER], s->index[NEWER]);
	return older != base && newer != base && older != newer;
}

// count_unchanged returns the number of steps from first on that are consecutive lines of the base, which both sides
// have kept.
static inline uint32_t count_unchanged(const struct text t[3], const struct step *first, const struct step *end) {
	const uint32_t *older = t[OLDER].class, *newer = t[NEWER].class, *base = t[BASE].class;
	uint32_t i = first->index[BASE];
	if (i >= NONE) return 0;
	for (const struct step *s = first; s < end && s->index[BASE] == i; s++, i++) {
		if ((s->index[OLDER] | s->index[NEWER]) == NONE) break;
		if (older[s->index[OLDER]] != base[i] || newer[s->index[NEWER]] != base[i]) break;
	}
	return i - first->index[BASE];
}

// pair_lines pairs the lines of a small change that has removed some with those that they resemble most. Otherwise the other side's edit of a removed
// line would be merged into a similar line that has stayed.
static void pair_lines(struct part p) {
	uint32_t width = p.base_end - p.base, height = p.side_end - p.side;
	if (height >= width || width > MAX_PAIRED || !can_spend(4000ull * width * height)) return;
	for (uint32_t k = p.side, next = p.base; k < p.side_end; k++) {
		uint32_t best = NONE, most = 0, len = bytes_of(differ.side.at[k]).len;
		for (uint32_t i = next; i < p.base_end; i++) {
			uint32_t shared = shared_ends(differ.base.at[i], differ.side.at[k]), own_len = bytes_of(differ.base.at[i]).len;
			bool is_similar = 2 * shared >= min(own_len, MAX_COMPARED) && 2 * len < 3 * own_len; // a much longer line may be two that were joined
			if (is_similar && shared > most) best = i, most = shared;
		}
		if (best != NONE) differ.match[best] = k, next = best + 1;
	}
}

static inline bool is_anchor(const struct text t[3], const struct step *s) {
	uint32_t base = class_at(&t[BASE], s->index[BASE] & NONE);
	return base && base == class_at(&t[OLDER], s->index[OLDER]) && base == class_at(&t[NEWER], s->index[NEWER]) && has_words(base);
}

// widened returns a choice that reaches from one anchor to the next, without them.
static inline struct choice widened(const struct text t[3], struct steps steps, struct choice c) {
	while (c.first_step > 0 && !is_anchor(t, &steps.at[c.first_step - 1])) c.first_step--;
	while (c.last_step + 1 < steps.len && !is_anchor(t, &steps.at[c.last_step + 1])) c.last_step++;
	for (enum side side = OLDER; side <= BASE; side++) {
		c.from[side] = c.first_step > 0 ? (steps.at[c.first_step - 1].index[side] & NONE) + 1 : 0;
		c.to[side] = c.last_step + 1 < steps.len ? steps.at[c.last_step + 1].index[side] & NONE : t[side].lines;
	}
	return c;
}

// lines_of returns the lines of a choice on one side, without the end of the last.
static inline struct span lines_of(const struct text *t, uint32_t from, uint32_t to) {
	uint32_t start = from ? t->end[from - 1] : 0, end = (to > 1 ? t->end[to - 2] : 0) + bytes_of(t->class[to - 1]).len;
	return (struct span){t->bytes.at + start, end - start};
}

// has_blanks reports whether any of three texts has a line with several words. Otherwise there is nothing to refine.
static bool has_blanks(const struct span in[3]) {
	for (enum side side = OLDER; side <= BASE; side++)
		if (kv_index(in[side].at, in[side].len, ' ') < in[side].len || kv_index(in[side].at, in[side].len, '\t') < in[side].len) return true;
	return false;
}

// refine adds the refinement of a choice, and reports whether there is one.
static bool refine(const struct text t[3], const struct choice *c, struct span separator) {
	struct span in[3];
	for (enum side side = OLDER; side <= BASE; side++) in[side] = lines_of(&t[side], c->from[side], c->to[side]);
	struct refinement r = {c->first_step, c->last_step, refined.text.len, 0};
	if (!has_blanks(in) || !merge_words(in, separator, &refined.text)) return false;
	r.end = refined.text.len;
	append(&refined.list, (struct span){(const uint8_t *)&r, sizeof r});
	return true;
}

static inline uint32_t count_lines_with_words(const struct text t[3], const struct choice *c, enum side side) {
	uint32_t count = 0;
	for (uint32_t i = c->from[side]; i < c->to[side]; i++) count += has_words(t[side].class[i]);
	return count;
}

// may_be_misaligned reports whether a side has changed the number of lines in a choice, and the base has a line without words there. It is false if
// one side has edited a line that the other has really removed, since merging by words would keep only the edited words of that line.
static inline bool may_be_misaligned(const struct text t[3], struct steps steps, const struct choice *c) {
	uint32_t width = c->to[BASE] - c->from[BASE], with_words = count_lines_with_words(t, c, BASE);
	for (enum side side = OLDER; side <= NEWER; side++) {
		bool has_removed_edit = false;
		for (uint32_t i = c->first_step; i <= c->last_step; i++) has_removed_edit |= steps.at[i].index[side] == NONE && is_contested(t, &steps.at[i]);
		if (c->from[side] == c->to[side] || (has_removed_edit && count_lines_with_words(t, c, side) < with_words)) return false;
	}
	return with_words < width && (c->to[OLDER] - c->from[OLDER] != width || c->to[NEWER] - c->from[NEWER] != width);
}

// refine_steps fills refined.list. separator is the line end within a refinement.
static __attribute__((noinline)) void refine_steps(const struct text t[3], struct steps steps, struct span separator) {
	const struct choice *blocks = (const struct choice *)refined.choices.at;
	uint32_t num_blocks = refined.choices.len / sizeof *blocks, next_block = 0, widened_to = 0;
	bool skips_runs = is_worth_comparing(t[BASE].lines, t[BASE].bytes.len);
	for (uint32_t i = 0; i < steps.len && !call.error; i++) {
		if (skips_runs) i += count_unchanged(t, steps.at + i, steps.at + steps.len - 1);
		const struct step *s = &steps.at[i];
		while (next_block < num_blocks && blocks[next_block].first_step < i) next_block++;
		uint32_t older = s->index[OLDER], newer = s->index[NEWER], base = s->index[BASE] & NONE;
		bool is_block = next_block < num_blocks && blocks[next_block].first_step == i;
		if (!is_block && !is_contested(t, s)) continue;
		struct choice c = is_block ? blocks[next_block] : (struct choice){{older, newer, base}, {older + 1, newer + 1, base + 1}, i, i};
		bool is_refined = false;
		if (i >= widened_to) {
			struct choice wide = widened(t, steps, c);
			widened_to = wide.last_step + 1;
			if ((is_refined = may_be_misaligned(t, steps, &wide) && refine(t, &wide, separator))) c = wide;
		}
		bool has_both_sides = is_block || (older != NONE && newer != NONE);
		if (!is_refined && has_both_sides) refine(t, &c, separator);
		i = c.last_step;
	}
}

#endif
