// merge_prose merges two changed copies of a text, and keeps everything that either side has typed.
//
// It describes each side as a list of edits of the base (edits.h), at first by lines. An edit that touches one of the other side is described again
// by words. If it still intersects one, it is described by characters. The result has the insertions of both lists, each in one piece, and lacks
// whatever either has removed. insertions.h orders the insertions that meet.
#ifndef PROSE_H
#define PROSE_H

#include "insertions.h"

// MAX_GAP is the most bytes of blank lines between two edits that are joined. MIN_REPEAT is the length from which the same text counts once even if
// the sides have put it in place of different words.
enum { MAX_GAP = 16, MIN_REPEAT = 12 };
enum { MAX_AMOUNT = 4 };

static inline struct span removed_text(const struct span in[3], struct part p) { return (struct span){in[BASE].at + p.base, removed_bytes(p)}; }
static inline bool intersects(struct part p, struct part q) { return p.base < q.base_end && q.base < p.base_end; }
static inline bool has_same_range(struct part p, struct part q) { return p.base == q.base && p.base_end == q.base_end; }

static bool is_between_words(struct span s, uint32_t offset) {
	uint32_t at = 0;
	while (at < offset && spend(200)) at = end_of_token(s, at, WORD);
	return at == offset && spend(80ull * offset);
}

// repeats reports whether an insertion begins or ends with all of another. Both sides have then typed the same, and one has added to it. That takes
// whole words: "a" is not repeated by "and".
static bool repeats(struct span whole, struct span part) {
	if (part.len >= whole.len || !has_letters(part)) return is_same(whole, part);
	uint32_t rest = whole.len - part.len;
	if (begins_with(whole, part) && is_between_words(whole, part.len)) return true;
	// One side continues with "notes", and the other's new line "\nsend notes" happens to end in that word.
	if (is_line_end(*whole.at) && is_one_line(part)) return false;
	return is_same((struct span){whole.at + rest, part.len}, part) && is_between_words(whole, rest);
}

// for_pairs calls a function with the edits of both sides that touch each other, the older one first.
static void for_pairs(const struct span in[3], const struct edits list[2], void (*visit)(const struct span in[3], struct edit *a, struct edit *b)) {
	for (uint32_t i = 0, k = 0; i < list[OLDER].len && k < list[NEWER].len && !call.error;) {
		struct edit *a = &list[OLDER].at[i], *b = &list[NEWER].at[k];
		if (a->range.base <= b->range.base_end && b->range.base <= a->range.base_end) visit(in, a, b);
		if (a->range.base_end <= b->range.base_end)
			i++;
		else
			k++;
	}
}

// is_rest_of_paragraph reports whether inserted lines repeat the end of the paragraph before them. If both sides split "A B" after typing different
// things behind A, a diff of lines says that both have replaced B and inserted it again. They would then share one paragraph break, and lose the
// other.
static inline bool is_rest_of_paragraph(struct span base, struct part p, struct span inserted) {
	if (removed_bytes(p) > 0 || inserted.len >= p.base) return false;
	uint32_t start = p.base - inserted.len;
	bool starts_within_line = base.at[start - 1] != '\n';
	return starts_within_line && is_same((struct span){base.at + start, inserted.len}, inserted) && has_letters(inserted);
}

static inline bool is_shared(const struct span in[3], struct part p, struct part q) {
	return has_same_range(p, q) && is_same(inserted_text(in[OLDER], p), inserted_text(in[NEWER], q));
}

static void mark_shared_lines(const struct span in[3], struct edit *a, struct edit *b) {
	if (!is_shared(in, a->range, b->range)) return;
	struct span text = inserted_text(in[OLDER], a->range);
	if (!is_rest_of_paragraph(in[BASE], a->range, text)) a->is_final = b->is_final = true;
}

// join_across_gaps joins edits between which there are only blank lines, since those may have been matched with the wrong ones.
static inline void join_across_gaps(struct span base, struct edits *list) {
	uint32_t count = 0;
	for (uint32_t i = 0; i < list->len; i++) {
		struct edit *e = &list->at[i], *last = count ? &list->at[count - 1] : 0;
		struct span gap = last ? (struct span){base.at + last->range.base_end, e->range.base - last->range.base_end} : base;
		if (last && !last->is_final && !e->is_final && gap.len <= MAX_GAP && !has_letters(gap))
			last->range.base_end = e->range.base_end, last->range.side_end = e->range.side_end;
		else
			list->at[count++] = *e;
	}
	list->len = count;
}

// insertion_of returns the edit that has inserted exactly the text that a side has removed elsewhere, or null.
static inline struct edit *insertion_of(struct span text, struct span side, const struct edits *list) {
	for (struct edit *e = list->at; e < list->at + list->len; e++) {
		if (removed_bytes(e->range) > 0 || e->is_final || inserted_bytes(e->range) != text.len) continue;
		if (spend(4ull * text.len) && is_same(inserted_text(side, e->range), text)) return e;
	}
	return 0;
}

// keep_edited_lines deals with lines that a side has removed, and the other has edited. If the first has moved them, they are edited at their new
// place. Otherwise the edited lines stay whole, rather than only the new words in them.
static inline void keep_edited_lines(const struct span in[3], const struct edits list[2], enum side side) {
	struct edit *other = list[!side].at;
	for (uint32_t i = 0, first = 0; i < list[side].len; i++) {
		struct part r = list[side].at[i].range;
		while (first < list[!side].len && other[first].range.base_end <= r.base) first++;
		uint32_t end = first;
		bool is_edited = false;
		for (; inserted_bytes(r) == 0 && end < list[!side].len && other[end].range.base >= r.base && intersects(other[end].range, r); end++) {
			if (other[end].range.base_end > r.base_end || other[end].is_final) break;
			is_edited |= inserted_bytes(other[end].range) > 0;
		}
		if (!is_edited || !has_letters(removed_text(in, r))) continue;
		bool is_alone = end == list[!side].len || !intersects(other[end].range, r);
		bool may_search = is_alone && can_spend(60ull * list[side].len) && spend(60ull * list[side].len);
		struct edit *moved = may_search ? insertion_of(removed_text(in, r), in[side], &list[side]) : 0;
		if (moved) {
			moved->range.side = other[first].range.side - (other[first].range.base - r.base);
			moved->range.side_end = other[end - 1].range.side_end + (r.base_end - other[end - 1].range.base_end);
			moved->is_final = moved->is_from_other = true;
		}
		for (; first < end; first++) {
			other[first].is_final = true, other[first].is_overlap = !moved;
			if (moved) other[first].range.side_end = other[first].range.side;
		}
	}
}

static void mark_touching_lines(const struct span in[3], struct edit *a, struct edit *b) {
	(void)in;
	a->is_touched |= !a->is_final, b->is_touched |= !b->is_final;
}

// is_split_number reports whether a text is a number into which an earlier merge has put someone else's digits and a
// space, as "08 3" is for "03".
static bool is_split_number(struct span text, struct span number) {
	if (!is_digit_at(text, 0) || !spend(2ull * FUEL_PER_COMPARED_BYTE * text.len)) return false;
	uint32_t found = 0;
	bool is_split = false;
	for (uint32_t i = 0; i < text.len && found < number.len; i++) {
		is_split |= text.at[i] == ' ' && is_digit_at(text, i - 1);
		found += text.at[i] == number.at[found];
	}
	return is_split && found == number.len;
}

// is_amount reports whether a number is more likely a price or a count than one that people are still typing. 10,
// changed to 100 and 105, must not give "100 5". The bound limits what merges can repeat if that guess is wrong.
static inline bool is_amount(struct span number) { return number.len <= MAX_AMOUNT && *number.at != '0'; }

// is_continued_number reports whether both sides have typed further digits after a number. If "03" and "08" each
// replaced "0", every merge of two typists would repeat all that they have typed so far.
static bool is_continued_number(const struct span in[3], struct part p, struct part q) {
	if (p.base != q.base || !is_digit_at(removed_text(in, p), 0)) return false;
	struct span older = inserted_text(in[OLDER], p), newer = inserted_text(in[NEWER], q);
	bool by_older = begins_with(older, removed_text(in, p)), by_newer = begins_with(newer, removed_text(in, q));
	if (by_older && by_newer) return !is_amount(removed_text(in, p));
	if (by_older) return is_split_number(newer, removed_text(in, q));
	return by_newer && is_split_number(older, removed_text(in, p));
}

// mark_overlapping_words marks edits of one word or at one place, unless both only remove something, or one repeats the other.
static void mark_overlapping_words(const struct span in[3], struct edit *a, struct edit *b) {
	struct part p = a->range, q = b->range;
	if (a->is_final || b->is_final || (!intersects(p, q) && !has_same_range(p, q)) || inserted_bytes(p) + inserted_bytes(q) == 0) return;
	struct span older = inserted_text(in[OLDER], p), newer = inserted_text(in[NEWER], q);
	if (has_same_range(p, q) && (repeats(older, newer) || repeats(newer, older))) return;
	a->is_touched = b->is_touched = a->is_overlap = b->is_overlap = true;
	a->is_continued = b->is_continued = is_continued_number(in, p, q);
}

// keep_words_whole undoes the description of a correction if the other side has removed the letters that it keeps.
static void keep_words_whole(const struct span in[3], struct edit *a, struct edit *b) {
	(void)in;
	if (!intersects(a->range, b->range)) return;
	if (a->is_correction && b->num_parts == 0 && removed_bytes(b->range) > 0) a->num_parts = 0;
	if (b->is_correction && a->num_parts == 0 && removed_bytes(a->range) > 0) b->num_parts = 0;
}

static inline void adjust_lines(const struct span in[3], struct edits list[2]) {
	if (call.error || kv_index(in[BASE].at, in[BASE].len, '\n') == in[BASE].len) return;
	for_pairs(in, list, mark_shared_lines);
	for (enum side side = OLDER; side <= NEWER; side++) join_across_gaps(in[BASE], &list[side]);
	for (enum side side = OLDER; side <= NEWER; side++) keep_edited_lines(in, list, side);
}

static inline void describe_words(const struct span in[3], struct edits list[2]) {
	for_pairs(in, list, mark_touching_lines);
	for (enum side side = OLDER; side <= NEWER; side++) {
		struct edits finer = {0};
		for (uint32_t i = 0; i < list[side].len && !call.error; i++) {
			const struct edit *e = &list[side].at[i];
			e->is_touched ? describe(&finer, e, in[BASE], in[side], WORD) : add_edit(&finer, e);
		}
		list[side] = finer;
	}
}

static inline void describe_corrections(const struct span in[3], struct edits list[2]) {
	struct edits parts[2] = {{0}, {0}};
	for_pairs(in, list, mark_overlapping_words);
	for (enum side side = OLDER; side <= NEWER; side++)
		for (uint32_t i = 0; i < list[side].len && !call.error; i++)
			if (list[side].at[i].is_touched) describe_characters(&parts[side], &list[side].at[i], in[BASE], in[side]);
	for_pairs(in, list, keep_words_whole);
	for (enum side side = OLDER; side <= NEWER; side++) {
		if (parts[side].len == 0) continue;
		struct edits finer = {0};
		for (const struct edit *e = list[side].at; e < list[side].at + list[side].len && !call.error; e++) {
			if (e->num_parts == 0) add_edit(&finer, e);
			for (uint32_t i = 0; i < e->num_parts; i++) add_edit(&finer, &parts[side].at[e->first_part + i]);
		}
		list[side] = finer;
	}
}

// next_side returns the side whose edit comes next, after the offset done of the base.
static enum side next_side(const struct span in[3], const struct edits list[2], const uint32_t next[2], uint32_t done) {
	if (next[OLDER] == list[OLDER].len || next[NEWER] == list[NEWER].len) return next[OLDER] == list[OLDER].len;
	place_insertions(in, list, next, done);
	return first_side(in, &list[OLDER].at[next[OLDER]], &list[NEWER].at[next[NEWER]]);
}

// without_shared_lines returns an insertion without the first lines of the one before it.
static inline struct span without_shared_lines(struct span text, struct span before) {
	uint32_t shared = 0;
	for (uint32_t i = 0; i < min(text.len, before.len) && text.at[i] == before.at[i]; i++) shared = text.at[i] == '\n' ? i + 1 : shared;
	if (!has_letters((struct span){text.at, shared})) return text;
	shared -= before.at[before.len - 1] != '\n';
	return (struct span){text.at + shared, text.len - shared};
}

// would_run_together reports whether two words that replace one need a space between them. Two numbers always do.
static inline bool would_run_together(struct span before, struct span text, bool are_replacements) {
	if (before.len == 0 || text.len == 0) return false;
	if (is_digit_at(before, before.len - 1) && is_digit_at(text, 0)) return true;
	uint32_t start = before.len - 1, at = 0;
	while (start > 0 && before.len - start < 4 && before.at[start] >> 6 == 2) start--;
	return are_replacements && is_letter(read_code(before, &start)) && is_letter(read_code(text, &at));
}

static void apply_edits(const struct span in[3], const struct edits list[2], struct buffer *out, void (*on_overlap)(uint32_t line)) {
	uint32_t next[2] = {0, 0}, done = 0, counted = out->len, line = 1, reported = 0;
	struct span last = {0}; // the insertion that the result ends with, if any
	const struct edit *last_edit = &(struct edit){0};
	enum side last_side = OLDER;
	while (next[OLDER] + next[NEWER] < list[OLDER].len + list[NEWER].len && !call.error) {
		enum side side = next_side(in, list, next, done);
		const struct edit *e = &list[side].at[next[side]++];
		struct span text = inserted_text(in[side ^ e->is_from_other], e->range);
		if (e->range.base > done) append(out, (struct span){in[BASE].at + done, e->range.base - done}), last.at = 0;
		done = max(done, e->range.base_end);
		bool is_at_last = e->range.base == last_edit->range.base || intersects(e->range, last_edit->range);
		bool meets_last = last.at && side != last_side && (is_at_last || min(text.len, last.len) >= MIN_REPEAT);
		if (meets_last) {
			bool are_replacements = removed_bytes(e->range) > 0 && removed_bytes(last_edit->range) > 0;
			if (repeats(last, text))
				text.len = 0, last.at = 0;
			else if (repeats(text, last))
				out->len -= last.len;
			else if (is_at_last && would_run_together(last, text, are_replacements))
				append_byte(out, ' ');
			else
				text = without_shared_lines(text, last);
		}
		if (e->is_overlap) {
			if (counted < out->len) line += count_line_ends((struct span){out->at + counted, out->len - counted});
			counted = max(counted, out->len);
			if (line != reported) on_overlap(reported = line);
		}
		append(out, text);
		if (text.len > 0) last = text, last_edit = e, last_side = side;
	}
	append(out, (struct span){in[BASE].at + done, in[BASE].len - done});
}

// merge_edits is merge_prose for sides that have been described by lines.
static void merge_edits(const struct span in[3], struct edits list[2], struct buffer *out, void (*on_overlap)(uint32_t line)) {
	adjust_lines(in, list);
	describe_words(in, list);
	describe_corrections(in, list);
	if (reserve(out, (uint64_t)in[OLDER].len + in[NEWER].len)) apply_edits(in, list, out, on_overlap);
}

// merge_prose appends the result to out. It calls on_overlap for each line of the result in which both sides have changed one word, or typed at one
// place.
static __attribute__((noinline)) void merge_prose(const struct span in[3], struct buffer *out, void (*on_overlap)(uint32_t line)) {
	struct edits list[2] = {{0}, {0}};
	if (!spend(40 * ((uint64_t)in[OLDER].len + in[NEWER].len))) return;
	for (enum side side = OLDER; side <= NEWER; side++)
		describe(&list[side], &(struct edit){.range = {0, in[BASE].len, 0, in[side].len}}, in[BASE], in[side], LINE);
	merge_edits(in, list, out, on_overlap);
}

#endif
