// One side of a text as a list of edits of its base, by lines, words or characters.
//
// A diff also matches what a new text happens to share with the one that it replaces: a space, a letter. If the other side removed that, it would be
// missing from the new text. So a short match between two edits counts as a part of them.
#ifndef EDITS_H
#define EDITS_H

#include "characters.h"
#include "diff.h"
#include "split.h"

enum unit { LINE, WORD, CHARACTER };

// FUEL_PER_PROSE_BYTE is the most that describing a byte again can cost.
enum { FUEL_PER_PROSE_BYTE = 900, FUEL_PER_REFINEMENT = 2000, FUEL_PER_EDIT = 400 };

// An edit replaces a range of the base by a range of a side, both in bytes.
struct edit {
	struct part range;
	bool is_touched, is_overlap;
	bool is_final;      // it is not described again
	bool is_from_other; // the inserted range is one of the other side
	bool is_continued;  // both sides are still typing the number that it starts with
	// After it has been described by characters: those edits, and whether they have removed as well as inserted.
	uint32_t first_part, num_parts;
	bool is_correction;
};

struct edits {
	struct edit *at;
	uint32_t len, capacity;
};

struct tokens {
	uint32_t *class, *start; // start has one more entry, for the end
	uint32_t count;
};

static inline uint32_t removed_bytes(struct part p) { return p.base_end - p.base; }
static inline uint32_t inserted_bytes(struct part p) { return p.side_end - p.side; }
static inline struct span inserted_text(struct span side, struct part p) { return (struct span){side.at + p.side, inserted_bytes(p)}; }

static inline void add_edit(struct edits *list, const struct edit *e) {
	if (list->len == list->capacity) {
		struct edit *at = enlarged(list->at, (uint64_t)list->len * sizeof *e, (2ull * list->len + 2) * sizeof *e);
		if (!at) return;
		list->at = at, list->capacity = 2 * list->len + 2;
	}
	list->at[list->len++] = *e;
}

static inline bool is_digit_at(struct span s, uint32_t at) { return at < s.len && is_between(s.at[at], '0', '9'); }

// end_of_token returns the end of the token that begins at an offset. A character that is not a letter is a word of its own, except within a number,
// time or date.
static uint32_t end_of_token(struct span s, uint32_t at, enum unit unit) {
	if (unit == LINE) return min(at + kv_index(s.at + at, s.len - at, '\n') + 1, s.len);
	uint32_t code, end = end_of_character(s, at, &code);
	while (unit == WORD && is_letter(code) && end < s.len) {
		uint32_t next = end_of_character(s, end, &code);
		bool joins_digits = code > ' ' && code < 0x80 && is_digit_at(s, end - 1) && is_digit_at(s, next);
		if (joins_digits) code = '0';
		if (is_letter(code)) end = next;
	}
	return end;
}

static inline bool is_one_token(struct span s, uint32_t from, uint32_t to, enum unit unit) {
	return end_of_token((struct span){s.at, to}, from, unit) == to;
}

static struct tokens split_tokens(struct span s, uint32_t from, uint32_t to, enum unit unit) {
	s.len = to;
	uint32_t most = unit == LINE ? count_lines((struct span){s.at + from, to - from}) : to - from;
	struct tokens t = {temporary(4ull * most), temporary(4ull * most + 4), 0};
	for (uint32_t at = from, end; at < to && !call.error; at = end) {
		end = end_of_token(s, at, unit);
		t.start[t.count] = at, t.class[t.count++] = classify(STRING, s.at + at, end - at, false);
	}
	if (!call.error) t.start[t.count] = to;
	return t;
}

// split_lines_like is split_tokens for the lines of a side, of which it copies those that repeat the base's.
static __attribute__((noinline)) struct tokens split_lines_like(struct span s, uint32_t from, uint32_t to, struct span base, struct tokens of_base) {
	bool is_compared = !call.error && is_worth_comparing(of_base.count, base.len);
	if (!is_compared) return split_tokens(s, from, to, LINE);
	s.len = to;
	uint32_t most = count_lines((struct span){s.at + from, to - from});
	struct tokens t = {temporary(4ull * most), temporary(4ull * most + 4), most};
	if (call.error) return (struct tokens){0};
	const struct text model = {base, of_base.class, of_base.start + 1, of_base.count, 0};
	struct text side = {s, t.class, t.start + 1, 0, 0};
	number_lines(&model);
	for (t.start[0] = from; side.lines < most && !call.error;) {
		uint32_t at = t.start[side.lines], end = end_of_token(s, at, LINE);
		side.end[side.lines] = end;
		side.class[side.lines] = classify(STRING, s.at + at, end - at, false);
		uint32_t number = *note_of(side.class[side.lines++], BASE);
		if (number && end - at >= MIN_REPEATED_LINE) repeat_lines(&side, &model, number - 1, most - side.lines);
	}
	clear_notes((struct sequence){model.class, model.lines});
	return t;
}

// is_coincidence reports whether the match between two edits of words or characters is short, and no longer than either. Between two insertions it
// never is a coincidence, since nothing has been replaced.
static inline bool is_coincidence(struct part first, struct part second, enum unit unit) {
	uint32_t len = second.base - first.base_end;
	bool has_replaced = removed_bytes(first) + removed_bytes(second) > 0 && inserted_bytes(first) + inserted_bytes(second) > 0;
	if (unit == LINE || !has_replaced || len > (unit == WORD ? 5 : 3)) return false;
	return len <= min(max(removed_bytes(first), inserted_bytes(first)), max(removed_bytes(second), inserted_bytes(second)));
}

// describe_tokens adds an edit like e for each difference between the tokens of the base and of a side.
static void describe_tokens(struct edits *list, struct edit e, struct tokens b, struct tokens s, enum unit unit) {
	if (call.error || !diff((struct sequence){b.class, b.count}, (struct sequence){s.class, s.count}, AS_TEXT)) return;
	uint32_t first = list->len;
	for (struct part p = next_change((struct part){0}); !is_empty(p) && spend(FUEL_PER_EDIT); p = next_change(p)) {
		e.range = (struct part){b.start[p.base], b.start[p.base_end], s.start[p.side], s.start[p.side_end]};
		while (list->len > first && is_coincidence(list->at[list->len - 1].range, e.range, unit)) {
			struct part before = list->at[--list->len].range;
			e.range.base = before.base, e.range.side = before.side;
		}
		add_edit(list, &e);
	}
}

// describe adds the edits, in smaller units, that make up an edit.
static void describe(struct edits *list, const struct edit *whole, struct span base, struct span side, enum unit unit) {
	struct part w = whole->range;
	struct edit e = {.range = w, .is_overlap = whole->is_overlap};
	uint64_t size = (uint64_t)removed_bytes(w) + inserted_bytes(w);
	bool is_replacement = removed_bytes(w) > 0 && inserted_bytes(w) > 0;
	if (!is_replacement || (unit != LINE && !can_spend(FUEL_PER_REFINEMENT + FUEL_PER_PROSE_BYTE * size))) return add_edit(list, &e);
	spend(unit == LINE ? 0 : 200 * size);
	if (is_one_token(base, w.base, w.base_end, unit) && is_one_token(side, w.side, w.side_end, unit)) return add_edit(list, &e);
	spend(FUEL_PER_REFINEMENT);
	struct tokens b = split_tokens(base, w.base, w.base_end, unit);
	struct tokens s = unit == LINE ? split_lines_like(side, w.side, w.side_end, base, b) : split_tokens(side, w.side, w.side_end, unit);
	describe_tokens(list, e, b, s, unit);
}

// describe_characters adds the parts of an edit of words to a list. It has none if it has replaced the words rather than corrected them, as
// "Tuesday" replaces "Monday". Text that was typed after the last match does not count. A number is replaced, or 100 could become 250,
// unless both sides are still typing it.
static inline void describe_characters(struct edits *parts, struct edit *e, struct span base, struct span side) {
	if (is_digit_at(base, e->range.base) && !e->is_continued) return;
	e->first_part = parts->len;
	describe(parts, e, base, side, CHARACTER);
	uint32_t removed = 0, inserted = 0;
	for (uint32_t i = e->first_part; i < parts->len; i++) {
		struct span text = inserted_text(side, parts->at[i].range);
		removed += removed_bytes(parts->at[i].range), inserted += kv_index(text.at, text.len, ' ');
	}
	uint32_t kept = removed_bytes(e->range) - removed;
	e->is_correction = removed > 0 && inserted > 0;
	e->num_parts = kept > (e->is_correction ? max(removed, inserted) : 0) ? parts->len - e->first_part : 0;
}

#endif
