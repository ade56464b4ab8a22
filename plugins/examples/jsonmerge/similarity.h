// Recognizes the changed elements of an array without IDs by their contents, so that an edit is not applied to the wrong one.
#ifndef SIMILARITY_H
#define SIMILARITY_H

#include "../textmerge/diff.h"
#include "runs.h"

// MAX_SIMILAR is the longest change, in elements, within which they are compared. count_common looks SEARCHED_LEVELS deep.
enum { MAX_SIMILAR = 12, SEARCHED_LEVELS = 3, FUEL_PER_COMPARISON = 160 };

// is_moved reports whether a container that seems to be replaced is in fact elsewhere in the side. Merging it with what is now in its place would
// apply the other side's edit to the wrong element.
static bool is_moved(uint32_t class) { return kind_of(class) >= ARRAY && *note_of(class, NEWER) >= *note_of(class, BASE); }

static inline uint32_t size_of_member(uint64_t member) { return bytes_of((uint32_t)member).len + 1; }

// looks_like_runs goes by a member's name alone. Runs change whenever their string does, so that would count twice.
static inline bool looks_like_runs(uint64_t member) {
	bool has_name = member >> 32 < classes.count; // the placeholder of a moved object has none
	return has_name && ends_in_tilde(bytes_of(member >> 32));
}

// similarity returns the size of the values that two objects share, or 0 if that is less than half of the first one's. Long values count more,
// because records that merely share a flag are not the same record.
static uint32_t similarity(uint32_t base, uint32_t side) {
	if (kind_of(base) != OBJECT || kind_of(side) != OBJECT) return 0;
	struct span a = bytes_of(base), b = bytes_of(side);
	uint32_t shared = 0, total = 0;
	for (uint32_t i = 0, k = 0; i < a.len; i += 8) {
		uint64_t member = kv_word(a.at + i);
		if (looks_like_runs(member)) continue;
		while (k < b.len && kv_word(b.at + k) < member) k += 8;
		total += size_of_member(member), shared += k < b.len && kv_word(b.at + k) == member ? size_of_member(member) : 0;
	}
	return 2 * shared >= total ? shared : 0;
}

// most_similar returns the index of the one element of a range that is most similar to an element of the other input, or NONE.
static uint32_t most_similar(uint32_t class, enum side of, struct part p) {
	uint32_t best = NONE, best_score = 0;
	for (uint32_t i = of == BASE ? p.side : p.base; i < (of == BASE ? p.side_end : p.base_end); i++) {
		uint32_t score = of == BASE ? similarity(class, differ.side.at[i]) : similarity(differ.base.at[i], class);
		if (score >= best_score) best = score > best_score ? i : NONE, best_score = score;
	}
	return best;
}

// pair_similar pairs objects that resemble each other more than any other, in a small change. So a side can edit a
// record and insert one next to it, and another side's edit of that record still applies.
static void pair_similar(struct part p) {
	uint32_t width = p.base_end - p.base, height = p.side_end - p.side;
	if (width * height < 2 || width > MAX_SIMILAR || height > MAX_SIMILAR) return;
	uint64_t members = 0; // each element is compared with those of the other input, twice at most
	for (uint32_t i = p.base; i < p.base_end; i++) members += (uint64_t)height * (bytes_of(differ.base.at[i]).len / 8 + 1);
	for (uint32_t i = p.side; i < p.side_end; i++) members += (uint64_t)width * (bytes_of(differ.side.at[i]).len / 8 + 1);
	bool is_too_costly = FUEL_PER_COMPARISON * (int64_t)members > call.fuel / 2;
	call.was_short |= is_too_costly;
	if (is_too_costly || !spend(FUEL_PER_COMPARISON * members)) return;
	for (uint32_t i = p.base, next = p.side; i < p.base_end; i++) {
		uint32_t k = is_moved(differ.base.at[i]) ? NONE : most_similar(differ.base.at[i], BASE, p);
		if (k != NONE && k >= next && most_similar(differ.side.at[k], NEWER, p) == i) differ.match[i] = k, next = k + 1;
	}
}

static inline uint32_t element_at(struct span array, uint32_t i) {
	uint32_t class;
	__builtin_memcpy(&class, array.at + 4 * i, sizeof class);
	return class;
}

// may_compare charges one comparison, unless the call has used up its share. Elements are then paired by position.
static inline bool may_compare(void) {
	if (call.spare_comparisons == 0) return false;
	call.spare_comparisons--;
	return spend(FUEL_PER_COMPARISON);
}

// count_common counts the strings and numbers that two values have in common under the same names. Two arrays count as one if any of their first
// MAX_SIMILAR elements have something in common, at whatever positions.
static uint32_t count_common(uint32_t base, uint32_t side, uint32_t levels) {
	enum kind kind = kind_of(base);
	if (!may_compare() || kind != kind_of(side) || kind == LITERAL) return 0;
	if (kind < ARRAY || levels == 0) return base == side;
	struct span a = bytes_of(base), b = bytes_of(side);
	if (kind == ARRAY) {
		for (uint32_t i = 0; i < min(a.len / 4, MAX_SIMILAR); i++)
			for (uint32_t k = 0; k < min(b.len / 4, MAX_SIMILAR) && call.spare_comparisons > 0; k++)
				if (count_common(element_at(a, i), element_at(b, k), levels - 1)) return 1;
		return 0;
	}
	uint32_t count = 0;
	for (uint32_t i = 0, k = 0; i < a.len && k < b.len && may_compare();) {
		uint64_t ours = kv_word(a.at + i), theirs = kv_word(b.at + k);
		uint32_t our_name = ours >> 32, their_name = theirs >> 32;
		if (our_name == their_name) count += count_common((uint32_t)ours, (uint32_t)theirs, levels - 1);
		if (our_name <= their_name) i += 8;
		if (their_name <= our_name) k += 8;
	}
	return count;
}

// is_shifted reports whether two elements at different positions have more in common than either has with the one at its own. A side has turned
// [Ann, Bob] into [Cy, Ann], and changed too much of Ann's record for pair_similar. By position, Cy would get the other side's edit of Ann.
static bool is_shifted(struct part p) {
	uint32_t width = p.base_end - p.base, in_place[MAX_SIMILAR];
	if (width < 2 || width > MAX_SIMILAR || call.spare_comparisons == 0) return false;
	const uint32_t *base = differ.base.at + p.base, *side = differ.side.at + p.side;
	for (uint32_t i = 0; i < width; i++) in_place[i] = count_common(base[i], side[i], SEARCHED_LEVELS);
	for (uint32_t i = 0; i < width; i++)
		for (uint32_t k = 0; k < width; k++)
			if (k != i && count_common(base[i], side[k], SEARCHED_LEVELS) > max(in_place[i], in_place[k])) return true;
	return false;
}

#endif
