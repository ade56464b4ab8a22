// json-merge merges JSON documents against their base. docs/guides/documents.md has its rules.
//
// It parses the three documents (parse.h), finds the objects that have been moved (moves.h), and walks down where both sides have changed something.
// There it matches the children of objects and arrays (elements.h), and applies the table's rules (rules.h). Whatever only one side has changed is
// copied as that side wrote it.
//
// Most calls have a few small edits of a document. A shortcut merges those without parsing the rest (shortcut.h).
//
// A string that people type in may have runs beside it, which give each character an ID (runs.h, typed.h).
//
// Where the newest change wins, field stamps say which that is (stamps.h). A node makes them from the changes that the
// handler lists for each edit (changes.h).
//
// A copy of this module is linked into each plugin that has rules of its own. It then also lists the places that those
// decide (own.h), and keeps derived fields up to date (derived.h).
//
// The walk calls itself for 100 levels on a stack of 16 KiB, so whatever needs arrays or spans on the stack is in functions that are not inlined.
#include "changes.h"
#include "derived.h"
#include "move_stamps.h"
#include "moves.h"
#include "own.h"
#include "removals.h"
#include "shortcut.h"
#include "stamps.h"
#include "strings.h"
#include "sum.h"
#include "typed.h"

KV_THREE_WAY

enum { FUEL_PER_SUM = 1000 };

static struct {
	struct buffer out, digits[3];
	bool is_base_damaged;             // it has bytes, but they are not JSON
	const struct typed_result *typed; // the merge of the string that is being written, if it has runs
} merger;

static __attribute__((noinline)) void write_node(uint32_t n) { append(&merger.out, node(n)->text); }

static inline bool is_null(uint32_t n) { return *node(n)->text.at == 'n'; }

// read_numbers reads the values of the sides up to last. An absent one counts as 0, and for a sum so does null.
static inline bool read_numbers(const uint32_t v[3], struct number n[3], enum side last) {
	for (enum side side = OLDER; side <= last; side++) {
		if (!v[side] || (last == BASE && is_null(v[side])))
			n[side] = (struct number){0};
		else if (node(v[side])->text.len == 1)
			n[side] = (struct number){.digits = {node(v[side])->text.at, *node(v[side])->text.at != '0'}};
		else if (!has_kind(v[side], NUMBER) || !read_number(node(v[side])->text, &merger.digits[side], &n[side]))
			return false;
	}
	return true;
}

// write_sum reports an overlap if it adds up two copies of an object. A card with 5 votes is removed and put back,
// while a sixth vote keeps it alive, which gives 11. That looks just like two people adding the same item to a cart.
static inline bool write_sum(const struct scope *s, const struct number n[3], uint32_t base) {
	if (!append_sum(&merger.out, n)) return false;
	bool are_copies = !base && (s == scopes || s[-1].is_new);
	if (are_copies && n[OLDER].digits.len > 0 && n[NEWER].digits.len > 0) report(s);
	return true;
}

// merge_sum writes a sum. It reports false if the values are not amounts, or if it is not known what they were before.
static __attribute__((noinline)) bool merge_sum(const struct scope *s, uint32_t older, uint32_t newer, uint32_t base) {
	struct number n[3];
	if (merger.is_base_damaged || !spend(FUEL_PER_SUM) || !read_numbers((const uint32_t[]){older, newer, base}, n, BASE)) return false;
	bool has_amount = has_kind(older, NUMBER) || has_kind(newer, NUMBER) || n[BASE].digits.len > 0;
	if (has_amount) return write_sum(s, n, base);
	return (older || newer) && (append(&merger.out, SPAN("null")), true);
}

// merge_by_rule applies a rule that produces a whole value. It reports false if there is none, or the values do not suit it.
static __attribute__((noinline)) bool merge_by_rule(const struct scope *s, uint32_t older, uint32_t newer, uint32_t base) {
	const uint32_t v[3] = {older, newer, base};
	enum action action = action_of(s);
	struct number n[3];
	if (action == SUM) return merge_sum(s, older, newer, base);
	bool are_strings = has_kind(older, STRING) && has_kind(newer, STRING);
	if (is_text_action(action) && are_strings) return merge_string(s, v, &merger.out), true;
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

// These functions write a value, or report that the result has none there.
static bool merge_changes(struct scope *s, uint32_t older, uint32_t newer, uint32_t base);
static uint32_t merge_containers(struct scope *s, uint32_t older, uint32_t newer, uint32_t base);

// copy writes a value as one side has it, apart from the moved objects in it.
static bool copy(struct scope *s, uint32_t n) {
	uint32_t start = merger.out.len;
	if (n && moves.is_any && has_objects(n)) {
		merge_containers(s, n, n, n);
		if (s->own) note_rewritten(s, n, &merger.out, start);
	} else if (n) {
		write_node(n);
		if (own.agreed) note_copied(n, start);
	}
	return n != 0;
}

// merge_moved writes a moved object at its target. are_together says that both sides have put it just there.
static inline bool merge_moved(struct scope *s, struct object *o, bool are_together) {
	uint32_t older = o->node[OLDER], newer = o->node[NEWER], base = o->node[BASE];
	o->times_written++;
	for (enum side side = OLDER; side <= BASE; side++)
		if (o->node[side]) node(o->node[side])->class = o->content[side];
	uint32_t only = older && newer ? only_change(older, newer, base) : NONE;
	if (older && newer && (o->is_undone || (o->is_contested && !are_together)))
		overlap(s);
	else if (o->is_moved_back) // as for a field that is changed back, the rule manual does not stop here
		report(s);
	if (only != NONE) note_agreed_moves(older, newer);
	return only == NONE ? merge_changes(s, older, newer, base) : copy(s, only);
}

// have_same_predecessor reports whether both sides have a child at the same place. The order of members does not count.
static inline bool have_same_predecessor(const struct children *c, const struct step *step, bool is_member) {
	uint32_t older = step->index[OLDER], newer = step->index[NEWER];
	if (older == NONE || newer == NONE || is_member) return older != NONE && newer != NONE;
	return older == 0 || newer == 0 ? older == newer : c->keys[OLDER][older - 1] == c->keys[NEWER][newer - 1];
}

// choose_at_move returns the node that a place gets where a side has a moved object. It is NONE if neither has one.
static inline uint32_t choose_at_move(const struct scope *s, uint32_t older, uint32_t newer, uint32_t base) {
	if (!moved_at(older) && !moved_at(newer)) return NONE;
	if (is_elsewhere(older) || !older) return is_elsewhere(newer) ? 0 : newer;
	if (is_elsewhere(newer) || !newer) return older;
	uint32_t only = only_change(older, newer, base);
	if (only != NONE) return only;
	overlap(s);
	return moved_at(older) && moved_at(older)->is_undone ? older : newer; // it has no other place left
}

// merge_child is merge_changes for a member or element, which may have been moved.
static __attribute__((noinline)) bool merge_child(struct scope *s, const struct children *c, const struct step *step) {
	uint32_t older = child_of(c, step, OLDER), newer = child_of(c, step, NEWER), base = child_of(c, step, BASE);
	bool is_contested_move = c->is_keyed && !s->name && step->index[BASE] & STEP_MOVED;
	uint32_t only = moves.is_any ? choose_at_move(s, older, newer, base) : NONE;
	if (only != NONE && moved_at(only)) {
		bool are_together = older != newer && moved_at(older) == moved_at(newer) && have_same_predecessor(c, step, s->name);
		return merge_moved(s, moved_at(only), are_together);
	}
	if (only == NONE) {
		if (moves.is_any && moved_at(base)) base = 0; // whatever the sides have here is new
		if (is_contested_move && older && newer) c->is_set ? report(s) : overlap(s);
		bool is_move_against_removal = is_contested_move && !c->is_set && !(older && newer);
		only = c->is_set && older && newer ? newer : is_move_against_removal ? NONE : only_change(older, newer, base);
	}
	struct object *o = moves.is_any ? object_at(only != NONE ? only : newer ? newer : older) : 0;
	if (o && o->times_written < 2) o->times_written++;
	if (moves.is_any && only != NONE) note_agreed_moves(older, newer);
	return only == NONE ? merge_changes(s, older, newer, base) : copy(s, only);
}

static __attribute__((noinline)) void write_space_before(const uint8_t *end) {
	struct span space = space_before(end);
	if (spend(20ull * space.len)) append(&merger.out, space); // it is written again after each first child that is dropped
}

// write_child writes what precedes a value in its container, and also the value if is_whole. The first child gets the white space that the one of the
// container layout has, and any other keeps its own.
static inline void write_child(uint32_t value, enum kind kind, uint32_t layout, bool is_first, bool is_whole) {
	const uint8_t *start = node(value - (kind == OBJECT))->text.at, *end = node(value)->text.at + (is_whole ? node(value)->text.len : 0);
	if (!is_first)
		append_byte(&merger.out, ','), start = space_before(start).at;
	else if (is_space(node(layout + 1)->text.at[-1]))
		write_space_before(node(layout + 1)->text.at);
	uint8_t *to = end > start ? reserve(&merger.out, (uint32_t)(end - start)) : 0;
	if (to) __builtin_memcpy(to, start, (uint32_t)(end - start)), merger.out.len += (uint32_t)(end - start);
}

static inline void write_closing_bracket(uint32_t layout, bool is_empty) {
	const uint8_t *bracket = node(layout)->text.at + node(layout)->text.len - 1;
	if (!is_empty && is_space(bracket[-1])) write_space_before(bracket);
	append_byte(&merger.out, *bracket);
}

// enter_step returns the scope of a child. value is one of its nodes, and i its index in the result.
static struct scope *enter_step(struct scope *s, const struct children *c, enum kind kind, uint32_t value, uint32_t i) {
	struct scope *inner = enter(s, kind == OBJECT ? node(value - 1)->class : 0, i);
	if (c->is_keyed) inner->element = value;
	return inner;
}

// write_typed_step writes a string that has been merged by its runs, or those runs, and reports whether there are any.
static __attribute__((noinline)) bool write_typed_step(struct scope *s, const struct children *c, const struct step *step,
                                                       const struct typed_step *typed) {
	if (typed->part == TYPED_RUNS) {
		if (typed->result.runs.at) append_string(&merger.out, typed->result.runs);
		return typed->result.runs.at;
	}
	merger.typed = &typed->result;
	merge_changes(s, child_of(c, step, OLDER), child_of(c, step, NEWER), child_of(c, step, BASE));
	merger.typed = 0;
	return true;
}

// merge_children writes a merged container. It returns the flags of its steps.
static inline uint32_t merge_children(struct scope *s, const struct children *c, enum kind kind, uint32_t layout) {
	uint32_t count = 0, flags = 0;
	append_byte(&merger.out, *node(layout)->text.at);
	const struct step *end = c->steps.at + c->steps.len;
	const struct typed_step *all_typed = kind == OBJECT && s->has_prose ? find_typed_steps(s, c) : 0;
	for (const struct step *step = c->steps.at; step < end && !call.error; step++) {
		uint32_t older = child_of(c, step, OLDER), newer = child_of(c, step, NEWER), base = child_of(c, step, BASE);
		bool is_plain = !moves.is_any && !(c->is_keyed && step->index[BASE] & STEP_MOVED);
		const struct typed_step *typed = all_typed ? &all_typed[step - c->steps.at] : 0;
		bool is_typed = typed && typed->part != UNTYPED;
		uint32_t only = is_plain && !is_typed ? only_change(older, newer, base) : NONE, value = only != NONE ? only
		                                                                                        : newer      ? newer
		                                                                                        : older      ? older
		                                                                                                     : base;
		flags |= step->index[BASE] & ~NONE;
		if (!value) continue;
		uint32_t before = merger.out.len;
		write_child(value, kind, layout, count == 0, only != NONE);
		struct scope *place = only == NONE ? enter_step(s, c, kind, value, count) : 0;
		bool is_written = !place     ? true
		                  : is_typed ? write_typed_step(place, c, step, typed)
		                  : is_plain ? merge_changes(place, older, newer, base)
		                             : merge_child(place, c, step);
		if (is_written)
			count++;
		else
			merger.out.len = before;
	}
	write_closing_bracket(layout, count == 0);
	return flags;
}

// What merge_containers has found. A doubtful result has dropped no change, but may not be what the sides meant.
enum { SUITS_RULE = 1, HAS_DROPPED = 2, HAS_AGREED = 4, IS_DOUBTFUL = 8 };

static inline bool has_children(uint32_t n) { return node(n)->next > n + 1; }

static uint32_t merge_containers(struct scope *s, uint32_t older, uint32_t newer, uint32_t base) {
	enum kind kind = kind_of(node(newer)->class);
	if (s->depth == MAX_DEPTH) fail("the moves of both sides together nest more than 100 levels: choose a version, or write the merged document");
	struct children *c = match_children(s, kind, older, newer, base);
	if (!c) return 0;
	if (s->has_sum) s->is_new = !has_kind(base, kind);
	if (moves.is_any) prefer_newer_insertions(c);
	uint32_t start = merger.out.len;
	uint32_t flags = merge_children(s, c, kind, has_children(newer) ? newer : has_children(older) || !has_kind(base, kind) ? older : base);
	if (s->derives && kind == OBJECT) note_deriving(s, older, newer, &merger.out, start);
	if (c->is_keyed) return c->suits_rule * SUITS_RULE | (flags & STEP_REPLACED ? IS_DOUBTFUL : 0);
	uint32_t found = flags & STEP_CHOSEN ? HAS_DROPPED : is_miscounted(c) * IS_DOUBTFUL;
	return found | c->suits_rule * SUITS_RULE | (flags & STEP_AGREED ? HAS_AGREED : 0);
}

// merge_removal writes a value that at least one side has removed, and the other has not left as it was.
static inline bool merge_removal(struct scope *s, uint32_t older, uint32_t newer, uint32_t base) {
	bool is_edited = older || newer;
	bool is_removed = removal_wins(s, newer ? newer : older, base);
	if (action_of(s) == SUM && s->name && !is_removed && merge_sum(s, older, newer, base)) return true;
	bool is_element = s != scopes && !s->name;
	if (is_edited && is_removed && is_element && !s->is_manual)
		report(s - 1); // its index belongs to the next element
	else if (is_edited)
		overlap(s);
	return !is_removed && copy(s, newer ? newer : older);
}

// wraps_array reports whether a value is an array of one array. Those take only two bytes a level, too few to pay for matching their elements.
static inline bool wraps_array(uint32_t n) {
	return n && node(n)->text.len > 2 && node(n)->text.at[0] == '[' && node(n)->text.at[1] == '[' && node(n + 1)->next == node(n)->next;
}

// merge_agreed writes a value that both sides have changed alike.
static inline bool merge_agreed(struct scope *s, uint32_t older, uint32_t newer, uint32_t base) {
	if (moves.is_any) note_agreed_moves(older, newer);
	if (s->has_own) note_agreed(s, older, newer, base);
	return copy(s, newer);
}

// merge_as_offer is merge_changes for a value that the plugin's own rule will decide.
static __attribute__((noinline)) bool merge_as_offer(struct scope *s, uint32_t older, uint32_t newer, uint32_t base) {
	uint32_t start = merger.out.len;
	offers[s->depth] = (struct offer){.is_open = true};
	merge_changes(s, older, newer, base);
	offers[s->depth].is_open = false;
	note_merged(s, older, newer, base, start, merger.out.len);
	return true;
}

// merge_changes writes a value that both sides have changed. If it has to drop a container, the rule manual applies also from below.
static bool merge_changes(struct scope *s, uint32_t older, uint32_t newer, uint32_t base) {
	if (!older || !newer) return merge_removal(s, older, newer, base);
	if (s->own && !offers[s->depth].is_open) return merge_as_offer(s, older, newer, base);
	bool are_equal = node(older)->class == node(newer)->class;
	if (s->rule) {
		if (merger.typed) return write_typed(s, merger.typed, &merger.out);
		if (s->rule->action == NEWEST) return copy(s, latest_of(s, older, newer, base));
	}
	bool may_outdate_field = s->has_own && s->has_derived; // its rule can make an input that neither side has
	if (are_equal && !s->has_sum && !may_outdate_field) return merge_agreed(s, older, newer, base);
	if (s->rule && merge_by_rule(s, older, newer, base)) return true;
	if (!s->rule && !moves.is_any && wraps_array(older) && wraps_array(newer) && wraps_array(base)) {
		append_byte(&merger.out, '['), merge_changes(enter(s, 0, 0), older + 1, newer + 1, base + 1);
		return append_byte(&merger.out, ']'), true;
	}
	enum kind kind = kind_of(node(newer)->class);
	if (kind < ARRAY || !has_kind(older, kind)) {
		uint32_t winner = latest_of(s, older, newer, base), loser = winner == newer ? older : newer;
		copy(s, winner);
		s->is_manual |= s->has_manual && kind_of(node(loser)->class) >= ARRAY;
		if (!are_equal || action_of(s) == SUM) overlap(s);
		return true;
	}
	bool may_be_lines = kind == ARRAY && (!has_children(newer) || *node(newer + 1)->text.at == '"');
	if (may_be_lines && merge_line_arrays(s, older, newer, base, &merger.out)) return true;
	uint32_t found = merge_containers(s, older, newer, base);
	bool is_unsuited = action_of(s) != BY_DEFAULT && action_of(s) != MANUAL && !(found & SUITS_RULE);
	// One side may have replaced a record, such as an owner, by another. The other side's edit was then meant for the first.
	bool may_be_replaced = kind == OBJECT && s != scopes && has_kind(base, OBJECT) && has_other_id(older, newer);
	s->is_manual |= s->has_manual && found & HAS_DROPPED;
	// What both sides have inserted or replaced alike is kept once, so a sum in it would miss one side's change.
	if (is_unsuited || may_be_replaced || found & HAS_DROPPED || (found & HAS_AGREED && s->has_sum))
		overlap(s);
	else if (found & IS_DOUBTFUL)
		report(s);
	return true;
}

// merge_document writes the merge of two changed documents, or reports that the result is a delete.
static inline bool merge_document(const uint32_t roots[3]) {
	find_dated_moves(roots);
	struct reported before = reported_so_far();
	uint32_t start = merger.out.len;
	for (uint32_t attempt = 1; moves.is_any && !call.error; attempt++) {
		begin_attempt(roots);
		if (!call.error) merge_changes(scopes, roots[OLDER], roots[NEWER], roots[BASE]);
		bool is_lost;
		if (!correct_targets(&is_lost)) {
			if (is_lost) overlap(scopes);
			return true;
		}
		if (attempt == MAX_ATTEMPTS) fail("the moves of both sides contradict each other: choose a version, or write the merged document");
		withdraw_overlaps(before), merger.out.len = start;
		forget_places();
	}
	return !call.error && merge_changes(scopes, roots[OLDER], roots[NEWER], roots[BASE]);
}

static inline uint32_t parse_version(struct span text, uint32_t number, uint32_t base) {
	uint32_t root = parse(text, base);
	if (root || !json.error_at) return root;
	struct buffer subject = {0};
	append(&subject, SPAN("version ")), append_number(&subject, number);
	if (!call.error) fail_to_parse(contents(&subject), text);
	return 0;
}

static inline struct span parse_and_merge(const struct span in[3], uint32_t first) {
	begin_classes(size_of(in));
	begin_nodes(size_of(in));
	uint32_t base = parse(in[BASE], 0);
	merger.is_base_damaged = !base && in[BASE].len > 0;
	if (json.is_too_deep) fail_to_parse(SPAN("the base"), in[BASE]);
	uint32_t older = parse_version(in[OLDER], first, base), newer = parse_version(in[NEWER], first + 1, base);
	if (call.error) return in[NEWER];
	bool are_equal = node(older)->class == node(newer)->class;
	if (!older && !newer) return in[NEWER];
	if (!is_base_known() && (!are_equal || scopes->has_sum || has_own_rules())) return fail(UNKNOWN_BASE), in[NEWER];
	if (in[BASE].at && !base && (!older || !newer)) return overlap(scopes), is_delete_wins(scopes) ? (struct span){0} : in[newer ? NEWER : OLDER];
	uint32_t only = only_change(older, newer, base);
	const uint32_t roots[3] = {older, newer, base};
	if (only != NONE) {
		enum side changed = only == newer ? NEWER : OLDER;
		bool has_moved_back = may_have_moved_back(!changed) && find_dated_moves(roots);
		if (!has_moved_back) return keep_changes_back(in, in[changed]);
	}
	// Keep what surrounds the newest document, such as its last line end.
	struct span whole = in[newer ? NEWER : OLDER], value = node(newer ? newer : older)->text;
	merger.out = (struct buffer){0};
	reserve(&merger.out, (uint64_t)in[OLDER].len + in[NEWER].len);
	append(&merger.out, (struct span){whole.at, (uint32_t)(value.at - whole.at)});
	// Whatever one side has removed from a base that cannot be read looks like an addition of the other.
	if (merger.is_base_damaged && !are_equal) overlap(scopes);
	if (!merge_document(roots)) return (struct span){0};
	append(&merger.out, (struct span){value.at + value.len, (uint32_t)(whole.at + whole.len - value.at) - value.len});
	return keep_changes_back(in, contents(&merger.out));
}

static struct span merge_pair(const struct span in[3], uint32_t first) {
	if (has_own_rules() && call.frame->n > 2) fail("the rule own merges two versions at a time");
	struct span merged = take_shortcut(in, &merger.out);
	if (!merged.at)
		merged = parse_and_merge(in, first);
	else if (may_have_changed_back())
		merged = keep_changes_back(in, merged);
	if (scopes->has_derived && count_places() > 0 && !call.error) merged = with_derived_fields(merged);
	return count_places() > 0 && !call.error ? with_places(merged) : merged;
}

// update_derived_fields is the call with one version (derived.h). It leaves a value that is not JSON as it is.
static __attribute__((noinline)) int32_t update_derived_fields(struct kv_frame *f) {
	struct span base = value_of(kv_base(f)), value = value_of(&f->version[0]);
	differ.workspace = (struct buffer){0};
	begin_round();
	begin_classes((uint64_t)base.len + value.len);
	begin_nodes((uint64_t)base.len + value.len);
	uint32_t before = parse(base, 0), after = parse(value, before);
	find_moves((const uint32_t[3]){0}); // it finds none, and only resets its state
	if (after && !call.error) find_changed_objects(scopes, before, after);
	if (count_places() > 0 && !call.error) value = with_derived_fields(value);
	if (count_places() > 0 && !call.error) value = with_places(value);
	return call.error ? kv_fail(f, call.error) : kv_set(f, value.at, value.len);
}

static void begin(struct kv_frame *f) {
	begin_call(f);
	__builtin_memset(&merger, 0, sizeof merger);
	__builtin_memset(&strings, 0, sizeof strings);
	json.scratch = place_text = moves.objects = (struct buffer){0};
	begin_texts();
	begin_places();
	read_rules((struct span){f->arg, f->arg_len});
}

static int32_t check_config(struct kv_frame *f) {
	begin(f);
	if (!call.error && has_own_rules())
		fail("the rule own needs your code: create a plugin with `kvnode plugin new NAME --rules`, and put the rules there");
	return call.error ? kv_fail(f, call.error) : 0;
}

KV_CHECK_CONFIG(check_config)

static int32_t list_changes(struct kv_frame *f) {
	begin(f);
	if (f->arg_len == 0) { // otherwise those of the rules are continued
		begin_classes(0);
		begin_nodes(0);
	}
	if (!call.error) find_changes(value_of(kv_base(f)), value_of(&f->version[0]));
	return call.error ? kv_fail(f, call.error) : kv_changes(f, changes.all, changes.count);
}

KV_LIST_CHANGES(list_changes)

int32_t kv_handle(struct kv_frame *f) {
	begin(f);
	return f->n == 1 && !call.error && scopes->has_derived ? update_derived_fields(f) : merge_versions(f);
}
