// Where an insertion into prose was typed, and which of two comes first.
//
// Two texts do not always say where something was inserted: "a\n" becomes "a\nb\n" through "b\n" at its end, or through
// "\nb" after the "a". That matters if the other side has typed nearby. People begin a new line with a line break and a
// new word with a space, so an insertion is taken to start with one of those. Whoever continues a line then stays in
// it, ahead of the lines that others have added.
#ifndef INSERTIONS_H
#define INSERTIONS_H

#include "edits.h"

enum { FUEL_PER_SLID_BYTE = 120, FUEL_PER_COMPARED_BYTE = 25 };

// What a text has at an offset. Insertions at one place are ordered by what they start with.
enum start { CONTINUATION, SPACE, LINE_BREAK };

// start_at counts the end of the text as a line break, and "\r\n" as one.
static enum start start_at(struct span s, uint32_t at) {
	if (at == s.len || s.at[at] == '\r') return LINE_BREAK;
	if (s.at[at] == '\n') return at > 0 && s.at[at - 1] == '\r' ? CONTINUATION : LINE_BREAK;
	return s.at[at] == ' ' ? SPACE : CONTINUATION;
}

static inline bool is_line_start(struct span s, uint32_t at) { return at == 0 || s.at[at - 1] == '\n'; }

static inline struct part shifted(struct part p, int32_t by) {
	return (struct part){p.base + (uint32_t)by, p.base_end + (uint32_t)by, p.side + (uint32_t)by,
	                     p.side_end + (uint32_t)by};
}

// slide returns an insertion at the last position from from to to at which it starts with a line break, or else with a
// space. It splits no line or word to get there: "call\n" before "call Bob" is not "\ncall" after the "call".
static struct part slide(struct span base, struct span side, struct part p, uint32_t from, uint32_t to) {
	struct part best = p;
	enum start best_start = SPACE;
	while (p.base > from && side.at[p.side - 1] == side.at[p.side_end - 1]) p = shifted(p, -1);
	for (; spend(FUEL_PER_SLID_BYTE); p = shifted(p, 1)) {
		enum start start = start_at(side, p.side);
		if (start >= best_start && start_at(base, p.base) >= start) {
			best = p;
			best_start = start;
		}
		if (p.base == to || side.at[p.side] != base.at[p.base]) break;
	}
	return best;
}

// rank_of orders the insertions at one place.
static uint32_t rank_of(struct span base, struct span side, struct part p) {
	// One side puts "Title\n" above "cat", and the other "The " before it. That belongs to the line that follows.
	bool is_before_line = is_line_start(base, p.base) && start_at(base, p.base) != LINE_BREAK;
	return is_before_line ? side.at[p.side_end - 1] != '\n' : start_at(side, p.side);
}

static inline bool is_insertion(struct part p) { return removed_bytes(p) == 0 && inserted_bytes(p) > 0; }

// first_side returns the side whose edit comes first. Text that was inserted before a replaced range stays before its
// replacement.
static enum side first_side(const struct span in[3], const struct edit *older, const struct edit *newer) {
	struct part p = older->range, q = newer->range;
	if (p.base != q.base) return q.base < p.base;
	if (!is_insertion(p) || !is_insertion(q)) return removed_bytes(q) == 0 && removed_bytes(p) > 0;
	return rank_of(in[BASE], in[NEWER ^ newer->is_from_other], q) <
	       rank_of(in[BASE], in[OLDER ^ older->is_from_other], p);
}

static inline bool is_line_end(uint8_t c) { return c == '\n' || c == '\r'; }
static inline bool is_one_line(struct span text) { return kv_index(text.at, text.len, '\n') == text.len; }

static inline bool can_slide(const struct edit *e, uint32_t from, uint32_t to) {
	bool is_within = from <= e->range.base && e->range.base <= to;
	return is_within && !e->is_from_other && is_insertion(e->range);
}

// place_insertions decides where the next edits of both sides go, if they are insertions. The result so far ends at the
// offset from of the base. They pass no other edit: "b\n" must not become "\nb" after a line that is removed.
static void place_insertions(const struct span in[3], const struct edits list[2], const uint32_t next[2],
                             uint32_t from) {
	struct edit *older = &list[OLDER].at[next[OLDER]], *newer = &list[NEWER].at[next[NEWER]];
	if (removed_bytes(older->range) + removed_bytes(newer->range) > 0) return;
	uint32_t to = in[BASE].len;
	for (enum side side = OLDER; side <= NEWER; side++)
		if (next[side] + 1 < list[side].len) to = min(to, list[side].at[next[side] + 1].range.base);
	if (!can_slide(older, from, to) || !can_slide(newer, from, to)) return;
	if (!can_spend(2ull * FUEL_PER_SLID_BYTE * (to - from + 1))) return;
	struct edit a = *older, b = *newer;
	a.range = slide(in[BASE], in[OLDER], a.range, from, to);
	b.range = slide(in[BASE], in[NEWER], b.range, from, to);
	// Only their order matters. If "milk\n" and "milk powder\n" were slid, the second would repeat the first.
	if (first_side(in, &a, &b) == first_side(in, older, newer)) return;
	*older = a;
	*newer = b;
}

#endif
