// The shortcut's part in merging runs. It knows only the layout that pages write, in which the runs directly follow
// their string in all three versions. It declines any other change of a member that may be runs.
#ifndef SHARED_RUNS_H
#define SHARED_RUNS_H

#include "sides.h"
#include "weave.h"

// The runs that follow the last string.
static struct {
	struct span members[3];
	struct span merged; // if both sides have changed the string or its runs
} shared_runs;

static inline void forget_shared_runs(void) { __builtin_memset(&shared_runs, 0, sizeof shared_runs); }

// runs_after returns the runs that follow a string at a cursor. They are absent if the next member is anything else.
static struct span runs_after(struct cursor c, struct span name) {
	pass_separators(&c);
	struct span rest = {c.at, bytes_left(&c)};
	if (!take_byte(&rest, '"') || !begins_with(rest, name)) return (struct span){0};
	rest = (struct span){rest.at + name.len, rest.len - name.len};
	if (!take_byte(&rest, '~') || !take_byte(&rest, '"')) return (struct span){0};
	c.at = rest.at;
	pass_separators(&c);
	return quoted_runs(c.at, c.end);
}

static inline uint32_t who_has_typed(void) {
	return has_typed(shared_runs.members, OLDER) * BY_OLDER | has_typed(shared_runs.members, NEWER) * BY_NEWER;
}

// find_shared_runs looks behind the strings that have just been passed, and returns who has changed their runs.
static __attribute__((noinline)) uint32_t find_shared_runs(const struct scope *s, const uint8_t *end_in_base) {
	forget_shared_runs();
	if (!s->name || outline.has_escaped_name || ends_in_tilde(bytes_of(s->name))) return 0;
	struct cursor in_base = {end_in_base, outline.text.at + outline.text.len};
	struct span members[3];
	for (int side = BASE; side >= OLDER; side--) {
		members[side] = runs_after(side == BASE ? in_base : sides[side].rest, bytes_of(s->name));
		if (!members[side].at) return 0;
	}
	__builtin_memcpy(shared_runs.members, members, sizeof members);
	return who_has_typed();
}

// merge_shared_typed writes the merge of two decoded strings, of which both sides have changed the text or the runs.
static __attribute__((noinline)) uint32_t merge_shared_typed(const struct scope *s, const struct span texts[3],
                                                             struct buffer *out) {
	if (s->own || is_same(shared_runs.members[OLDER], shared_runs.members[NEWER])) return decline();
	struct typed_result result = merge_typed(texts, shared_runs.members);
	if (call.error || !result.runs.at) return decline();
	shared_runs.merged = result.runs;
	write_typed(s, &result, out);
	return BY_BOTH;
}

// merge_shared_runs is merge_value for a member that may be runs.
static __attribute__((noinline)) uint32_t merge_shared_runs(const uint8_t *in_base, struct buffer *out) {
	if (in_base + 1 != shared_runs.members[BASE].at) return decline();
	for (enum side side = OLDER; side <= NEWER; side++) {
		struct span member = shared_runs.members[side];
		if (sides[side].rest.at + 1 != member.at) return decline();
		sides[side].rest.at = member.at + member.len + 1;
	}
	if (!shared_runs.merged.at) return who_has_typed();
	append_string(out, shared_runs.merged);
	return BY_BOTH;
}

#endif
