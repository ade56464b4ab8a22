// diff finds which elements of a base a side has kept. It is patience diff (Bram Cohen): elements that occur once in both are matched first, and the
// parts between them are compared in turn. Parts without such elements go to Myers' algorithm ("An O(ND) Difference Algorithm and Its Variations",
// 1986). Both draw on an allowance that is proportional to the input. When it is used up, the rest counts as changed, which can only cause overlaps.
#ifndef DIFF_H
#define DIFF_H

#include "classes.h"

enum { MAX_PATIENCE_DEPTH = 6, MAX_EDITS = 1000, STEPS_PER_ELEMENT = 4, FUEL_PER_STEP = 40, MAX_COMPARED = 64 };

// A part is a range of the base and a range of the side.
struct part {
	uint32_t base, base_end, side, side_end;
};

static struct {
	struct sequence base, side;
	uint32_t *match; // for each element of the base, its index in the side, or NONE
	int64_t steps;   // what is left of the allowance
	struct buffer workspace;
} differ;

static inline uint32_t *workspace(uint64_t words) { return (uint32_t *)reserve(&differ.workspace, 4 * words); }

// Row d of Myers' trace has, for each diagonal x - y = 2i - d, the furthest x that d edits reach. This returns the x from which that path continues
// along the diagonal, or -1 if it would leave the part, and says whether its last edit is an insertion.
static inline int32_t after_edit(const int32_t *previous_row, int32_t d, int32_t i, int32_t width, int32_t height, bool *is_insertion) {
	int32_t by_insertion = i < d && previous_row[i] - (2 * i - d) <= height ? previous_row[i] : -1;
	int32_t by_removal = i > 0 && previous_row[i - 1] >= 0 && previous_row[i - 1] < width ? previous_row[i - 1] + 1 : -1;
	*is_insertion = by_insertion >= by_removal;
	return *is_insertion ? by_insertion : by_removal;
}

// match_path follows the trace back from the end of the part, which is entry i of row d.
static inline void match_path(struct part p, const int32_t *row, int32_t d, int32_t i) {
	for (bool is_insertion = false; d >= 0; row -= d--, i -= !is_insertion) {
		int32_t x = d ? after_edit(row - d, d, i, (int32_t)(p.base_end - p.base), (int32_t)(p.side_end - p.side), &is_insertion) : 0;
		for (; x < row[i]; x++) differ.match[p.base + (uint32_t)x] = p.side + (uint32_t)(x - (2 * i - d));
	}
}

static void match_by_myers(struct part p) {
	const uint32_t *base = differ.base.at + p.base, *side = differ.side.at + p.side;
	int32_t width = (int32_t)(p.base_end - p.base), height = (int32_t)(p.side_end - p.side);
	int32_t limit = (int32_t)min((uint32_t)(width + height), MAX_EDITS);
	int32_t *row = (int32_t *)workspace((uint64_t)(limit + 1) * (uint64_t)(limit + 2) / 2);
	for (int32_t d = 0; row && d <= limit; row += ++d) {
		for (int32_t i = 0; i <= d; i++) {
			bool is_insertion;
			int32_t start = d ? after_edit(row - d, d, i, width, height, &is_insertion) : 0, x = start, y = x - (2 * i - d);
			while (x >= 0 && x < width && y < height && base[x] == side[y]) x++, y++;
			row[i] = x;
			if (x == width && y == height) return match_path(p, row, d, i);
			if ((differ.steps -= 2 + x - start) < 0) return;
		}
	}
}

// match_unique matches the longest ascending run of the elements that occur once in each range, and reports whether there was any.
static bool match_unique(struct part p) {
	uint32_t width = p.base_end - p.base, runs = 0;
	uint32_t longest = min(min(width, p.side_end - p.side), classes.count);
	uint32_t *previous = workspace(width + 2ull * longest);
	if (!previous) return false;
	uint32_t *tail = previous + width; // tail[n] is the element of the base that ends the best run of length n + 1
	uint32_t *tail_in_side = tail + longest;
	const uint32_t *base = differ.base.at, *side = differ.side.at;
	for (uint32_t i = p.base; i < p.base_end; i++) ++*note_of(base[i], BASE);
	for (uint32_t i = p.side; i < p.side_end; i++) ++*note_of(side[i], OLDER), *note_of(side[i], NEWER) = i;
	for (uint32_t i = p.base; i < p.base_end; i++) {
		const uint32_t *note = note_of(base[i], 0);
		if (note[BASE] != 1 || note[OLDER] != 1) continue;
		uint32_t low = runs && tail_in_side[runs - 1] < note[NEWER] ? runs : 0;
		for (uint32_t high = runs; low < high; differ.steps--) {
			uint32_t middle = (low + high) / 2;
			if (tail_in_side[middle] < note[NEWER])
				low = middle + 1;
			else
				high = middle;
		}
		previous[i - p.base] = low ? tail[low - 1] : NONE;
		tail_in_side[low] = note[NEWER];
		tail[low] = i, runs += low == runs;
	}
	for (uint32_t i = runs ? tail[runs - 1] : NONE; i != NONE; i = previous[i - p.base]) differ.match[i] = *note_of(base[i], NEWER);
	clear_notes(slice(differ.base, p.base, p.base_end));
	clear_notes(slice(differ.side, p.side, p.side_end));
	return runs > 0;
}

static void match_part(uint32_t base, uint32_t base_end, uint32_t side, uint32_t side_end, uint32_t depth) {
	while (base < base_end && side < side_end && differ.base.at[base] == differ.side.at[side]) differ.match[base++] = side++;
	while (base < base_end && side < side_end && differ.base.at[base_end - 1] == differ.side.at[side_end - 1]) differ.match[--base_end] = --side_end;
	if (base == base_end || side == side_end || differ.steps < 0) return;
	if (base_end - base == 1 && side_end - side == 1) return;
	struct part p = {base, base_end, side, side_end};
	differ.steps -= base_end - base + side_end - side;
	if (side_end - side == 1) {
		while (base < base_end && differ.base.at[base] != differ.side.at[side]) base++;
		if (base < base_end) differ.match[base] = side;
		return;
	}
	if (depth == MAX_PATIENCE_DEPTH || !match_unique(p)) return match_by_myers(p);
	for (uint32_t i = base; i <= base_end; i++) {
		uint32_t anchor = i < base_end ? differ.match[i] : side_end;
		if (anchor == NONE) continue;
		if (base < i && side < anchor) match_part(base, i, side, anchor, depth + 1);
		base = i + 1, side = anchor + 1;
	}
}

// next_change returns the first part without matches that begins at or after the end of another. It is empty if there is none.
static inline struct part next_change(struct part after) {
	struct part p = {after.base_end, 0, after.side_end, 0};
	while (p.base < differ.base.len && differ.match[p.base] == p.side) p.base++, p.side++;
	for (p.base_end = p.base; p.base_end < differ.base.len && differ.match[p.base_end] == NONE;) p.base_end++;
	p.side_end = p.base_end < differ.base.len ? differ.match[p.base_end] : differ.side.len;
	return p;
}

static inline bool is_empty(struct part p) { return p.base == p.base_end && p.side == p.side_end; }

// shared_ends returns how many bytes two lines or words have in common at their starts and ends. It looks at no more than MAX_COMPARED of each.
static uint32_t shared_ends(uint32_t first, uint32_t second) {
	struct span a = bytes_of(first), b = bytes_of(second);
	uint32_t len = min(a.len, b.len), head = 0, tail = 0;
	while (head < min(len, MAX_COMPARED) && a.at[head] == b.at[head]) head++;
	while (tail < min(len - head, MAX_COMPARED) && a.at[a.len - 1 - tail] == b.at[b.len - 1 - tail]) tail++;
	return spend(100 + 25 * (head + tail)), head + tail;
}

// ends_in_edit reports whether the last line of a change is an edit of the base's, and so must not be taken for an insertion.
static inline bool ends_in_edit(struct part p) {
	const uint32_t *base = differ.base.at, *side = differ.side.at;
	return shared_ends(base[p.base_end - 1], side[p.side_end - 1]) > shared_ends(base[p.base], side[p.side]);
}

// slide_changes moves what each change inserts or removes as far towards the end as it can go among repeated elements. If both sides have made the
// same change, it is then at the same place, and applies once.
static inline void slide_changes(bool are_texts) {
	const uint32_t *base = differ.base.at, *side = differ.side.at;
	for (struct part p = next_change((struct part){0}), next; !is_empty(p); p = next) {
		next = next_change(p);
		uint32_t replaced = min(p.base_end - p.base, p.side_end - p.side);
		bool is_uneven = replaced > 0 && p.base_end - p.base != p.side_end - p.side;
		if (are_texts && is_uneven && ends_in_edit(p)) continue;
		p.base += replaced, p.side += replaced;
		uint32_t end = next.base - !is_empty(next); // an unchanged element keeps two changes apart
		if (is_empty(p)) continue;
		while (p.base == p.base_end && p.base_end < end && side[p.side] == base[p.base])
			differ.match[p.base++] = p.side++, p.base_end++, p.side_end++;
		while (p.side == p.side_end && p.base_end < end && base[p.base] == base[p.base_end]) {
			differ.match[p.base++] = p.side++;
			differ.match[p.base_end++] = NONE, p.side_end++;
		}
	}
}

// prefer_positions matches each element with the one at its own index, if that explains the side as well as the matches found. In a row of cells,
// many of them equal, changed cells then do not look like insertions and removals.
static inline void prefer_positions(bool are_scalars) {
	uint32_t len = differ.base.len, changed = 0, edits = 0;
	for (uint32_t i = 0; i < len; i++) changed += differ.base.at[i] != differ.side.at[i];
	for (struct part p = next_change((struct part){0}); !is_empty(p); p = next_change(p))
		edits += are_scalars ? max(p.base_end - p.base, p.side_end - p.side) : p.base_end - p.base;
	if (changed > edits) return;
	for (uint32_t i = 0; i < len; i++) differ.match[i] = differ.base.at[i] == differ.side.at[i] ? i : NONE;
}

// What a diff compares. For all but AS_TEXT, it prefers to match elements at equal indexes.
enum preference { AS_RECORDS, AS_CELLS, AS_LINES, AS_TEXT };

// diff fills differ.match, which has one spare entry at its end.
static bool diff(struct sequence base, struct sequence side, enum preference preference) {
	differ.base = base, differ.side = side;
	if (!(differ.match = temporary(4ull * (base.len + 1)))) return false;
	for (uint32_t i = 0; i < base.len; i++) differ.match[i] = NONE;
	int64_t allowance = differ.steps = STEPS_PER_ELEMENT * ((int64_t)base.len + side.len) + call.spare_steps;
	match_part(0, base.len, 0, side.len, 0);
	spend(FUEL_PER_STEP * (uint64_t)(allowance - differ.steps));
	if (differ.steps < call.spare_steps) call.spare_steps = differ.steps < 0 ? 0 : (uint32_t)differ.steps;
	if (min(base.len, side.len) > 1) slide_changes(preference >= AS_LINES);
	if (base.len == side.len && preference != AS_TEXT) prefer_positions(preference == AS_CELLS);
	return !call.error;
}

#endif
