// A text as lines, each with its class and its line end.
#ifndef SPLIT_H
#define SPLIT_H

#include "characters.h"
#include "classes.h"

// A line with fewer bytes says little about where in the base a side continues.
enum { MIN_REPEATED_LINE = 8 };

struct text {
	struct span bytes;
	uint32_t *class, *end; // of each line; end is the offset after its line end
	uint32_t lines;
	uint32_t ends; // a bit for each kind of line end that it has
};

// read_line fills line i, which begins at an offset, and returns its end.
static inline __attribute__((always_inline)) uint32_t read_line(struct text *t, struct span s, uint32_t i,
                                                                uint32_t at) {
	uint32_t len = kv_index(s.at + at, s.len - at, '\n');
	bool has_end = at + len < s.len;
	bool has_cr = len > 0 && s.at[at + len - 1] == '\r';
	t->class[i] = classify(STRING, s.at + at, len - has_cr, false);
	t->ends |= (uint32_t)has_end << has_cr;
	return t->end[i] = at + len + has_end;
}

static void split_lines(struct text *t, struct span s) {
	uint32_t lines = count_lines(s);
	*t = (struct text){s, temporary(4ull * lines), temporary(4ull * lines), lines, 0};
	for (uint32_t i = 0, at = 0; i < lines && !call.error; i++) at = read_line(t, s, i, at);
}

static inline bool is_worth_comparing(uint32_t lines, uint32_t bytes) {
	return lines > 2 && lines <= bytes / MIN_REPEATED_LINE;
}

// number_lines notes with each line where the base first has it, counted from 1.
static inline void number_lines(const struct text *base) {
	for (uint32_t i = base->lines; i > 0; i--) *note_of(base->class[i - 1], BASE) = i;
}

// repeat_lines adds up to room lines with which a side continues as the base does after its line previous. The base's
// last line is left out, since it may lack its end. In the budget they cost the same as lines that are read.
static void repeat_lines(struct text *t, const struct text *base, uint32_t previous, uint32_t room) {
	uint32_t at = t->end[t->lines - 1], from = base->end[previous];
	uint32_t to = base->end[min(previous + room, base->lines - 2)];
	if (to <= from) return;
	to = from + equal_bytes(t->bytes.at + at, base->bytes.at + from, min(t->bytes.len - at, to - from));
	const uint32_t *class = base->class + previous + 1, *end = base->end + previous + 1;
	uint32_t *own_end = t->end + t->lines, count = 0, tiny = 0;
	for (; end[count] <= to; count++) {
		own_end[count] = end[count] + (at - from);
		tiny += bytes_of(class[count]).len <= 1;
	}
	if (count == 0) return;
	__builtin_memcpy(t->class + t->lines, class, 4 * count);
	t->lines += count;
	t->ends |= base->ends;
	spend((uint64_t)FUEL_PER_ELEMENT * (count - tiny) + (uint64_t)FUEL_PER_TINY_ELEMENT * tiny);
}

// split_like is split_lines for a side. Most of it is usually unchanged, and comparing that with the base is much
// cheaper than hashing its lines. It needs the notes of number_lines.
static void split_like(struct text *t, struct span s, const struct text *base) {
	uint32_t capacity = base->lines + base->lines / 8;
	*t = (struct text){s, temporary(4ull * capacity), temporary(4ull * capacity), 0, 0};
	for (uint32_t at = 0; at < s.len && !call.error; at = t->end[t->lines - 1]) {
		if (t->lines == capacity) {
			capacity += count_lines((struct span){s.at + at, s.len - at});
			t->class = enlarged(t->class, 4ull * t->lines, 4ull * capacity);
			t->end = enlarged(t->end, 4ull * t->lines, 4ull * capacity);
			if (call.error) return;
		}
		uint32_t len = read_line(t, s, t->lines, at) - at;
		uint32_t number = *note_of(t->class[t->lines++], BASE);
		if (number && len >= MIN_REPEATED_LINE) repeat_lines(t, base, number - 1, capacity - t->lines);
	}
}

// split_texts splits the three inputs of a round.
static inline void split_texts(struct text t[3], const struct span in[3]) {
	const struct text *base = &t[BASE];
	split_lines(&t[BASE], in[BASE]);
	bool has_mixed_ends = base->ends == 3;
	if (call.error) return;
	if (has_mixed_ends || !is_worth_comparing(base->lines, in[BASE].len)) {
		for (enum side side = OLDER; side <= NEWER; side++) split_lines(&t[side], in[side]);
		return;
	}
	number_lines(base);
	for (enum side side = OLDER; side <= NEWER; side++) split_like(&t[side], in[side], base);
	clear_notes((struct sequence){base->class, base->lines});
}

// The parts of a line end. Only a last line can lack LF.
enum { LF = 1, CR = 2 };

static inline uint32_t end_of(const struct text *t, uint32_t i) {
	uint32_t size = t->end[i] - (i ? t->end[i - 1] : 0) - bytes_of(t->class[i]).len;
	return size == 2 ? CR | LF : size == 0 ? 0 : t->bytes.at[t->end[i] - 1] == '\n' ? LF : CR;
}

static inline uint32_t class_at(const struct text *t, uint32_t i) { return i == NONE ? 0 : t->class[i]; }

static bool has_words(uint32_t line) { return has_letters(bytes_of(line)); }

#endif
