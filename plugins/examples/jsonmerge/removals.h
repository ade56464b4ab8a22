// Whether a removal wins against a concurrent edit of what it has removed.
//
// The edit has only its author's copy of the value. A card has 3 votes, one side votes it to 8 and removes it, and the
// other adds a vote. If that edit won, the card would return with 4 votes. So in a table whose removals win, the
// removal of anything with parts does. A value that was set again has nothing old in it, and stays.
#ifndef REMOVALS_H
#define REMOVALS_H

#include "rules.h"

// The export tells a node that the module knows the flag below.
#ifdef __wasm__
__attribute__((export_name("merge_removals"))) void merge_removals(void) {}
#endif

enum { FLAG_REMOVALS_WIN = 4 }; // bit 5 of the frame's flags

// is_edited_inside reports whether an edit has changed a part of an object, array or text.
static inline bool is_edited_inside(const struct scope *s, uint32_t edited, uint32_t base) {
	if (!edited) return false;
	enum kind kind = kind_of(node(edited)->class);
	bool is_text = kind == STRING && is_text_action(action_of(s));
	return has_kind(base, kind) && (kind >= ARRAY || is_text);
}

static inline bool removal_wins(const struct scope *s, uint32_t edited, uint32_t base) {
	if (s->removal) return s->removal->is_delete_wins;
	return call.frame->reserved_flags & FLAG_REMOVALS_WIN && is_edited_inside(s, edited, base);
}

#endif
