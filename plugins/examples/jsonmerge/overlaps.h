// The reports of json-merge's overlaps.
#ifndef OVERLAPS_H
#define OVERLAPS_H

#include "../textmerge/versions.h"
#include "rules.h"

enum { MAX_PLACE = 1024 };

static struct buffer place_text;

// An offer is open while a value with the rule own is being merged. The plugin may withdraw the overlaps at that place,
// so the rule manual does not stop at them here. There is one for each depth.
static struct offer {
	uint32_t num_overlaps;
	bool is_open, needs_decision;
} offers[MAX_DEPTH + 2];

// place_of returns the JSON Pointer of a place. Below a name that is too long or has a line end, it is that of the enclosing object.
static struct span place_of(const struct scope *last) {
	place_text.len = 0;
	uint8_t *start = reserve(&place_text, 2 * MAX_PLACE + 2), *to = start;
	if (!start) return SPAN("");
	for (const struct scope *s = scopes + 1; s <= last; s++) {
		struct span token = token_of(s);
		if (to - start + token.len > MAX_PLACE || kv_index(token.at, token.len, '\n') < token.len) break;
		*to++ = '/';
		for (const uint8_t *c = token.at; c < token.at + token.len; c++) {
			if (*c == '~' || *c == '/')
				*to++ = '~', *to++ = *c == '~' ? '0' : '1';
			else
				*to++ = *c;
		}
	}
	spend(300 * last->depth + 50 * (uint64_t)(to - start));
	return (struct span){start, (uint32_t)(to - start)};
}

// report reports an overlap that the rule manual does not stop at.
static __attribute__((noinline)) void report(const struct scope *s) {
	if (s->own) offers[s->depth].num_overlaps++;
	if (!count_unlisted_overlap()) report_overlap(place_of(s));
}

static __attribute__((noinline)) void overlap(const struct scope *s) {
	if (s->is_manual) {
		if (!offers[s->depth].is_open)
			return fail_about(SPAN("the changes overlap at \""), place_of(s), SPAN("\": choose a version, or write the merged document"));
		offers[s->depth].needs_decision = true;
	}
	report(s);
}

#endif
