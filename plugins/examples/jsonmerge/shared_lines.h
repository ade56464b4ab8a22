// merge_shared_prose merges a string with the rule prose for the shortcut. It decodes and hashes the lines of the base
// once, and copies those that a side repeats. merge_prose would have found the same lines, and continues from there.
#ifndef SHARED_LINES_H
#define SHARED_LINES_H

#include "shared_runs.h"
#include "sides.h"
#include "strings.h"

enum { FUEL_PER_REPEATED_LINE = 250 };

// A decoded string, as its lines.
struct decoded {
	uint8_t *text, *end;
	struct tokens lines;
	const uint8_t **source; // where each line of the base begins in the document
	uint32_t capacity;
};

static struct {
	// Classes point into the decoded strings, so each follows the previous one.
	uint8_t *free[3];
	const uint8_t **next_escape; // of the base
} shared_lines;

static inline void begin_shared_lines(void) {
	__builtin_memset(&shared_lines, 0, sizeof shared_lines);
	shared_lines.next_escape = outline.escapes;
}

static bool reserve_lines(struct decoded *d, uint32_t more) {
	uint32_t count = d->lines.count;
	if (count + more < d->capacity) return true;
	d->capacity = 2 * count + more + 16;
	d->lines.class = enlarged(d->lines.class, 4ull * count, 4ull * d->capacity);
	d->lines.start = enlarged(d->lines.start, count ? 4ull * count + 4 : 0, 4ull * d->capacity);
	if (!call.error) d->lines.start[0] = 0;
	return !call.error;
}

// begin_decoded makes room for a string that is a part of so many bytes.
static inline bool begin_decoded(struct decoded *d, enum side side, uint32_t bytes, uint32_t lines) {
	if (!shared_lines.free[side]) shared_lines.free[side] = allocate(bytes);
	*d = (struct decoded){.text = shared_lines.free[side], .end = shared_lines.free[side]};
	return reserve_lines(d, lines);
}

static inline __attribute__((always_inline)) void decode_plain(struct decoded *d, const uint8_t *from,
                                                               const uint8_t *to) {
	__builtin_memcpy(d->end, from, (size_t)(to - from));
	d->end += to - from;
}

// end_line adds the line that has been decoded since the last one, and returns its class.
static inline __attribute__((always_inline)) uint32_t end_line(struct decoded *d) {
	uint32_t i = d->lines.count++, start = d->lines.start[i], end = (uint32_t)(d->end - d->text);
	d->lines.start[i + 1] = end;
	return d->lines.class[i] = classify(STRING, d->text + start, end - start, false);
}

// decode_base decodes what is between two quotes.
static __attribute__((noinline)) void decode_base(struct decoded *result, const uint8_t *p, const uint8_t *end) {
	const uint8_t **escape = shared_lines.next_escape, **after;
	while (*escape < p) escape++;
	for (after = escape; *after < end;) after++;
	shared_lines.next_escape = after;
	uint32_t most = (uint32_t)(after - escape) + 1;
	const uint8_t **source = temporary((most + 1ull) * sizeof *source);
	if (!begin_decoded(result, BASE, outline.text.len, most)) return;
	struct decoded d = *result;
	for (source[0] = p; escape < after; escape++) {
		if (*escape < p) continue; // the second half of a surrogate pair
		decode_plain(&d, p, *escape);
		p = decode_escape(*escape, end, &d.end);
		if (d.end[-1] != '\n') continue;
		if (!end_line(&d)) return;
		source[d.lines.count] = p;
	}
	decode_plain(&d, p, end);
	if (source[d.lines.count] < end) end_line(&d);
	source[d.lines.count] = end;
	d.source = source;
	shared_lines.free[BASE] = d.end;
	*result = d;
}

// copy_lines adds the lines with which a side continues as the base does from its line first on, and returns the line
// after them. The base's last line is left out, since it may lack its end.
static uint32_t copy_lines(struct decoded *d, enum side side, const struct decoded *base, uint32_t first) {
	if (first + 1 >= base->lines.count) return first;
	const uint8_t *limit = equal_until(side, base->source[first]);
	uint32_t last = first;
	for (uint32_t high = base->lines.count - 1; last < high;) {
		uint32_t middle = (last + high + 1) / 2;
		if (base->source[middle] <= limit)
			last = middle;
		else
			high = middle - 1;
	}
	uint32_t count = last - first;
	if (!spend(FUEL_PER_ELEMENT + (uint64_t)FUEL_PER_REPEATED_LINE * count) || !reserve_lines(d, count + 1))
		return first;
	call.kept_fuel += (int64_t)FUEL_PER_ELEMENT * count; // what the full merge spends on them
	const uint32_t *start = base->lines.start + first;
	uint32_t *own_start = d->lines.start + d->lines.count, shift = *own_start - *start;
#pragma clang loop unroll_count(4)
	for (uint32_t i = 1; i <= count; i++) own_start[i] = start[i] + shift;
	__builtin_memcpy(d->lines.class + d->lines.count, base->lines.class + first, 4 * count);
	decode_plain(d, base->text + start[0], base->text + start[count]);
	d->lines.count += count;
	sides[side].rest.at += base->source[last] - base->source[first];
	return last;
}

// decode_line decodes up to a line end, or up to the closing quote. It declines what is not JSON.
static void decode_line(struct decoded *d, struct cursor *c) {
	json.end = c->end;
	do {
		const uint8_t *special = skip_plain_text(c->at);
		if (!spend(FUEL_PER_ESCAPE + 10 * (uint64_t)(special - c->at))) return;
		decode_plain(d, c->at, special);
		c->at = special;
		if (peek(c) == '"') return;
		const uint8_t *next = bytes_left(c) > 1 && *special == '\\' ? decode_escape(special, c->end, &d->end) : 0;
		if (!next) return (void)decline();
		c->at = next;
	} while (d->end[-1] != '\n');
}

// decode_side moves past a string. It needs the notes of number_lines.
static void decode_side(struct decoded *d, enum side side, const struct decoded *base) {
	struct cursor *c = &sides[side].rest;
	if (!begin_decoded(d, side, bytes_left(c), base->lines.count + 16)) return;
	c->at++;
	for (uint32_t next = 0; !call.error;) {
		next = copy_lines(d, side, base, next);
		if (peek(c) == '"' || !reserve_lines(d, 1)) break;
		decode_line(d, c);
		uint32_t number = call.error ? 0 : *note_of(end_line(d), BASE);
		next = number ? number : next + 1; // a line that the base lacks is most likely an edit of the next one
	}
	c->at += !call.error;
	shared_lines.free[side] = d->end;
}

// may_have_converted reports whether the lines that a side has changed look like a conversion. If the whole text does,
// so do they, and they are far fewer.
static bool may_have_converted(const struct span in[3], enum side side, const struct edits *list) {
	struct buffer removed = {0}, inserted = {0};
	for (const struct edit *e = list->at; e < list->at + list->len; e++) {
		append(&removed, removed_text(in, e->range));
		append(&inserted, inserted_text(in[side], e->range));
	}
	struct span changed[3] = {[NEWER] = contents(&inserted), [BASE] = contents(&removed)};
	changed[OLDER] = changed[BASE];
	if (!spend(FUEL_PER_BYTE * ((uint64_t)removed.len + inserted.len))) return false;
	if (removed.len == 0 || inserted.len == 0) return false;
	// Whether line ends were converted also depends on the lines around them.
	uint32_t had = features_of(changed[BASE], LINE_END_FEATURES) & LINE_END_FEATURES;
	uint32_t has = features_of(changed[NEWER], LINE_END_FEATURES) & LINE_END_FEATURES;
	return (has && had & ~has) || apply_conversions(changed, ALL_FEATURES & ~LINE_END_FEATURES, 1);
}

// merge_decoded leaves the result in strings.merged. It reports false if merge_text would not begin with these lines.
static bool merge_decoded(const struct span in[3], const struct decoded d[3]) {
	if (d[BASE].lines.count < 2 || convert_last_end((struct span[]){in[OLDER], in[NEWER], in[BASE]}, false))
		return false;
	for (enum side side = OLDER; side <= BASE; side++)
		if (in[side].len == 0 || begins_with(in[side], UTF8_MARK)) return false;
	struct edits list[2] = {{0}, {0}};
	for (enum side side = OLDER; side <= NEWER; side++) {
		describe_tokens(&list[side], (struct edit){0}, d[BASE].lines, d[side].lines, LINE);
		if (may_have_converted(in, side, &list[side])) return (bool)decline();
	}
	strings.merged.len = 0;
	merge_edits(in, list, &strings.merged, note_string_overlap);
	return true;
}

// merge_shared_prose moves past the strings, and returns who has changed them. It writes the result if both have.
static __attribute__((noinline)) uint32_t merge_shared_prose(const struct scope *s, struct span base,
                                                             struct buffer *out) {
	struct decoded d[3];
	decode_base(&d[BASE], base.at + 1, base.at + base.len - 1);
	if (!spend(FUEL_PER_TEXT)) return 0;
	number_lines(&(struct text){.class = d[BASE].lines.class, .lines = d[BASE].lines.count});
	for (enum side side = OLDER; side <= NEWER; side++) decode_side(&d[side], side, &d[BASE]);
	if (call.error) return 0;
	clear_notes((struct sequence){d[BASE].lines.class, d[BASE].lines.count});
	struct span in[3];
	for (enum side side = OLDER; side <= BASE; side++)
		in[side] = (struct span){d[side].text, (uint32_t)(d[side].end - d[side].text)};
	uint32_t changed = (is_same(in[OLDER], in[BASE]) ? 0 : BY_OLDER) | (is_same(in[NEWER], in[BASE]) ? 0 : BY_NEWER);
	uint32_t typists = find_shared_runs(s, base.at + base.len);
	if (typists && (typists | changed) == BY_BOTH) return merge_shared_typed(s, in, out);
	if (changed != BY_BOTH) return changed;
	if (s->own || is_same(in[OLDER], in[NEWER])) return decline();
	strings.has_overlap = false;
	if (!merge_decoded(in, d)) merge_strings(s, in, note_string_overlap);
	if (call.error) return 0;
	append_string(out, contents(&strings.merged));
	if (strings.has_overlap) overlap(s);
	return BY_BOTH;
}

#endif
