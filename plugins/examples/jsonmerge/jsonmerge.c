// json-merge merges JSON documents against their base. docs/guides/documents.md has its rules.
//
// It parses the three documents (parse.h), and walks down where both sides have changed something. There it matches the children of objects and
// arrays (elements.h), and applies the table's rules (rules.h). Whatever only one side has changed is copied as that side wrote it.
#include "../textmerge/lines.h"
#include "../textmerge/versions.h"
#include "elements.h"

KV_THREE_WAY

enum { MAX_PLACE = 1024, FUEL_PER_CONTAINER = 2500, FUEL_PER_SUM = 1500 };

static struct {
	struct buffer out, digits[3], text, place;
	bool has_text_overlap;
} merger;

// place_of returns the JSON Pointer of a place. Below a name that is too long or has a line end, it is that of the enclosing object.
static struct span place_of(const struct scope *last) {
	merger.place.len = 0;
	uint8_t *start = reserve(&merger.place, 2 * MAX_PLACE + 2), *to = start;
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

static void overlap(const struct scope *s) {
	if (s->is_manual)
		fail_about(SPAN("the changes overlap at \""), place_of(s), SPAN("\": choose a version, or write the merged document"));
	else if (!count_unlisted_overlap())
		report_overlap(place_of(s));
}

// space_before returns the white space before a child of a container, or before its closing bracket.
static inline struct span space_before(const uint8_t *end) {
	const uint8_t *start = end;
	while (is_space(start[-1])) start--;
	return (struct span){start, (uint32_t)(end - start)};
}

static inline bool read_numbers(const uint32_t v[3], struct number n[3], enum side last) {
	for (enum side side = OLDER; side <= last; side++) {
		if (!v[side])
			n[side] = (struct number){0};
		else if (node(v[side])->text.len == 1)
			n[side] = (struct number){.digits = {node(v[side])->text.at, *node(v[side])->text.at != '0'}};
		else if (!has_kind(v[side], NUMBER) || !read_number(node(v[side])->text, &merger.digits[side], &n[side]))
			return false;
	}
	return true;
}

static void note_text_overlap(uint32_t line) { (void)line, merger.has_text_overlap = true; }

static inline void merge_text(const struct scope *s, const uint32_t v[3]) {
	struct span in[3];
	for (enum side side = OLDER; side <= BASE; side++) in[side] = has_kind(v[side], STRING) ? bytes_of(node(v[side])->class) : SPAN("");
	merger.text.len = 0, merger.has_text_overlap = false;
	if (!spend(FUEL_PER_CONTAINER + FUEL_PER_BYTE * ((uint64_t)in[OLDER].len + in[NEWER].len + in[BASE].len))) return;
	merge_lines(in, &merger.text, note_text_overlap);
	if (call.error) return;
	append_string(&merger.out, contents(&merger.text));
	if (merger.has_text_overlap) overlap(s);
}

// merge_by_rule applies a rule that produces a whole value. It reports false if there is none, or the values do not suit it.
static __attribute__((noinline)) bool merge_by_rule(const struct scope *s, uint32_t older, uint32_t newer, uint32_t base) {
	const uint32_t v[3] = {older, newer, base};
	enum action action = action_of(s);
	struct number n[3];
	if (action == SUM) return spend(FUEL_PER_SUM) && read_numbers(v, n, BASE) && append_sum(&merger.out, n);
	bool are_strings = has_kind(older, STRING) && has_kind(newer, STRING);
	if (action == TEXT && are_strings) return merge_text(s, v), true;
	if (action == NEWEST) return append(&merger.out, node(newer)->text), true;
	if ((action != MAXIMUM && action != MINIMUM) || (!are_strings && !read_numbers(v, n, NEWER))) return false;
	struct span a = bytes_of(node(older)->class), b = bytes_of(node(newer)->class);
	int order = are_strings ? kv_compare(a.at, a.len, b.at, b.len) : compare_numbers(&n[OLDER], &n[NEWER]);
	append(&merger.out, node((order > 0) == (action == MAXIMUM) ? older : newer)->text);
	return true;
}

// only_change returns the node that a merge gives if at most one side has changed a value, which is 0 after a removal. Otherwise it returns NONE.
static inline uint32_t only_change(uint32_t older, uint32_t newer, uint32_t base) {
	if (node(older)->class == node(base)->class) return newer;
	return node(newer)->class == node(base)->class ? older : NONE;
}

static void merge_changes(struct scope *s, uint32_t older, uint32_t newer, uint32_t base);

// merge_children writes a merged container. Each child keeps the white space before it, and the brackets have that of the container layout. It
// returns the flags of its steps.
static inline uint32_t merge_children(struct scope *s, const struct children *c, enum kind kind, uint32_t layout) {
	struct span whole = node(layout)->text;
	uint32_t count = 0, flags = 0;
	append_byte(&merger.out, whole.at[0]);
	for (const struct step *step = c->steps.at; step < c->steps.at + c->steps.len && !call.error; step++) {
		uint32_t base = (step->index[BASE] & NONE) == NONE ? 0 : c->nodes[BASE][step->index[BASE] & NONE];
		uint32_t older = step->index[OLDER] == NONE ? 0 : c->nodes[OLDER][step->index[OLDER]];
		uint32_t newer = step->index[NEWER] == NONE ? 0 : c->nodes[NEWER][step->index[NEWER]];
		uint32_t only = c->is_set && older && newer ? newer : only_change(older, newer, base), value = only != NONE ? only : newer ? newer : older;
		flags |= step->index[BASE] & ~NONE;
		if (!value) continue;
		const uint8_t *start = node(value - (kind == OBJECT))->text.at;
		if (count == 0)
			append(&merger.out, space_before(node(layout + 1)->text.at));
		else
			append_byte(&merger.out, ','), start = space_before(start).at;
		const uint8_t *end = node(value)->text.at + (only != NONE ? node(value)->text.len : 0);
		if (end > start) append(&merger.out, (struct span){start, (uint32_t)(end - start)});
		if (only == NONE) merge_changes(enter(s, kind == OBJECT ? node(value - 1)->class : 0, count), older, newer, base);
		count++;
	}
	if (count > 0) append(&merger.out, space_before(whole.at + whole.len - 1));
	append_byte(&merger.out, whole.at[whole.len - 1]);
	return flags;
}

static __attribute__((noinline)) struct children *match_children(enum kind kind, uint32_t older, uint32_t newer, uint32_t base) {
	struct children *c = spend(FUEL_PER_CONTAINER) ? list_children((const uint32_t[]){older, newer, base}, kind) : 0;
	if (c && kind == OBJECT) c->steps = merge_keys(c->sequence);
	return call.error ? 0 : c;
}

// wraps_array reports whether a value is an array of one array. Those take only two bytes a level, too few to pay for matching their elements.
static inline bool wraps_array(uint32_t n) {
	return n && node(n)->text.len > 2 && node(n)->text.at[0] == '[' && node(n)->text.at[1] == '[' && node(n + 1)->next == node(n)->next;
}

// merge_changes writes a value that both sides have changed, and at most one has removed. If it has to drop a container, the rule manual applies also
// from below. It calls itself for 100 levels on a stack of 16 KiB, so whatever needs arrays on the stack is in functions that are not inlined.
static void merge_changes(struct scope *s, uint32_t older, uint32_t newer, uint32_t base) {
	bool are_equal = node(older)->class == node(newer)->class;
	if (are_equal && !s->has_sum) return append(&merger.out, node(newer)->text);
	if (!older || !newer) return append(&merger.out, node(newer ? newer : older)->text), overlap(s);
	if (s->rule && merge_by_rule(s, older, newer, base)) return;
	if (!s->rule && wraps_array(older) && wraps_array(newer) && wraps_array(base)) {
		append_byte(&merger.out, '['), merge_changes(enter(s, 0, 0), older + 1, newer + 1, base + 1);
		return append_byte(&merger.out, ']');
	}
	enum kind kind = kind_of(node(newer)->class);
	bool is_overlap = action_of(s) != BY_DEFAULT && action_of(s) != MANUAL; // unless an array suits its rule
	if (kind < ARRAY || !has_kind(older, kind)) {
		append(&merger.out, node(newer)->text);
		is_overlap = !are_equal || action_of(s) == SUM;
		s->is_manual |= s->has_manual && kind_of(node(older)->class) >= ARRAY;
	} else {
		struct children *c = match_children(kind, older, newer, base);
		if (c && kind == ARRAY && match_elements(c, s)) is_overlap = false;
		if (call.error) return;
		uint32_t flags = merge_children(s, c, kind, node(newer)->next > newer + 1 ? newer : older);
		s->is_manual |= s->has_manual && flags & STEP_CHOSEN;
		// What both sides have inserted or replaced alike is kept once, so a sum in it would miss one side's change.
		is_overlap = is_overlap || flags & STEP_CHOSEN || (flags & STEP_AGREED && s->has_sum);
	}
	if (is_overlap) overlap(s);
}

static inline uint32_t parse_version(struct span text, uint32_t number, uint32_t base) {
	uint32_t root = parse(text, base);
	if (root || !json.error_at) return root;
	struct buffer subject = {0};
	append(&subject, SPAN("version ")), append_number(&subject, number);
	if (!call.error) fail_to_parse(contents(&subject), text);
	return 0;
}

static struct span merge_pair(const struct span in[3], uint32_t first) {
	begin_nodes((uint64_t)in[OLDER].len + in[NEWER].len + in[BASE].len);
	uint32_t base = parse(in[BASE], 0); // a base that is not JSON has nothing that a side could have removed
	if (json.is_too_deep) fail_to_parse(SPAN("the base"), in[BASE]);
	uint32_t older = parse_version(in[OLDER], first, base), newer = parse_version(in[NEWER], first + 1, base);
	if (call.error) return in[NEWER];
	bool are_equal = node(older)->class == node(newer)->class;
	if (!older && !newer) return in[NEWER];
	if (!is_base_known() && (!are_equal || scopes->has_sum)) return fail(UNKNOWN_BASE), in[NEWER];
	if (in[BASE].at && !base && (!older || !newer)) return overlap(scopes), in[newer ? NEWER : OLDER];
	uint32_t only = only_change(older, newer, base);
	if (only != NONE) return in[only == newer ? NEWER : OLDER];
	// Keep what surrounds the newest document, such as its last line end.
	struct span whole = in[newer ? NEWER : OLDER], value = node(newer ? newer : older)->text;
	merger.out = (struct buffer){0};
	reserve(&merger.out, (uint64_t)in[OLDER].len + in[NEWER].len);
	append(&merger.out, (struct span){whole.at, (uint32_t)(value.at - whole.at)});
	merge_changes(scopes, older, newer, base);
	append(&merger.out, (struct span){value.at + value.len, (uint32_t)(whole.at + whole.len - value.at) - value.len});
	return contents(&merger.out);
}

static void begin(struct kv_frame *f) {
	begin_call(f);
	__builtin_memset(&merger, 0, sizeof merger);
	json.scratch = (struct buffer){0};
	read_rules((struct span){f->arg, f->arg_len});
}

static int32_t check_config(struct kv_frame *f) { return begin(f), call.error ? kv_fail(f, call.error) : 0; }

KV_CHECK_CONFIG(check_config)

int32_t kv_handle(struct kv_frame *f) { return begin(f), merge_versions(f); }
