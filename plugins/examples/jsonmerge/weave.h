// merge_typed merges a string by the IDs of its bytes (runs.h). It takes the older side, and leaves out what the newer
// has removed. Then it puts each of the newer side's insertions, in one piece, behind its left neighbour.
//
// Text that a side has made anonymous has other IDs there than in the base. So it is first compared with the base as
// prose, and what it has kept gets its new IDs in the base and in the other side too. Nothing else is guessed. If
// anonymous insertions of both sides meet, or the runs contradict each other, the strings are merged as prose.
#ifndef WEAVE_H
#define WEAVE_H

#include "runs.h"
#include "strings.h"

// A slot is a range of IDs of which each version has all or none. Slot 0 stands for the start of the text.
struct slot {
	uint32_t run[3];                    // its index in each version, or NONE
	uint32_t first_rename, num_renames; // of a run of the base
	bool is_before_shared_removal;
};

// A rename gives a new ID to a part of a run.
struct rename {
	uint32_t offset;
	struct run renamed;
};

struct typed_result {
	struct span text, runs; // runs may be absent
	bool has_overlap;
	bool shares_place; // both sides have typed at one place, at which only the rule manual stops
};

static struct {
	struct runs version[3];
	uint64_t stale[3]; // see read_runs
	struct slot *slots;
	struct buffer renames;
	struct runs merged;
	struct typed_result result;
} weaver;

static inline struct slot *slot_of(const struct run *r) { return &weaver.slots[r->slot]; }
static inline bool is_in(enum side side, const struct run *r) { return slot_of(r)->run[side] != NONE; }
static inline uint32_t count_renames(void) { return weaver.renames.len / sizeof(struct rename); }

// list_cuts returns the IDs at which a run of any version starts or ends, in order.
static uint64_t *list_cuts(uint32_t *count) {
	uint32_t most = 2 * (weaver.version[OLDER].len + weaver.version[NEWER].len + weaver.version[BASE].len), len = 0;
	uint64_t *cuts = temporary(16ull * most);
	if (!cuts || !spend((uint64_t)FUEL_PER_RUN * most / 2)) return 0;
	for (const struct runs *v = weaver.version; v <= &weaver.version[BASE]; v++) {
		for (const struct run *r = v->at; r < end_of_runs(*v); r++) {
			cuts[len++] = r->id;
			cuts[len++] = r->id + r->text.len;
		}
	}
	if (len > 0) cuts = sort(cuts, cuts + most, len);
	*count = 0;
	for (uint32_t i = 0; i < len; i++)
		if (i == 0 || cuts[i] != cuts[i - 1]) cuts[(*count)++] = cuts[i];
	return cuts;
}

static inline uint32_t index_of_cut(const uint64_t *cuts, uint32_t count, uint64_t id) {
	uint32_t low = 0;
	while (low < count) {
		uint32_t middle = (low + count) / 2;
		if (cuts[middle] < id)
			low = middle + 1;
		else
			count = middle;
	}
	return low;
}

// occupy notes that a version has a run. It reports false if the version repeats its IDs, if an earlier version has
// another text under them, or if it begins within a character.
static bool occupy(enum side side, const struct run *r, uint32_t index) {
	if (is_in(side, r) || *r->text.at >> 6 == 2 || !spend(2ull * r->text.len)) return false;
	slot_of(r)->run[side] = index;
	for (enum side earlier = OLDER; earlier < side; earlier++)
		if (is_in(earlier, r)) return is_same(weaver.version[earlier].at[slot_of(r)->run[earlier]].text, r->text);
	return true;
}

// split_into_slots splits the runs of all versions so that each is one slot. It reports false if they contradict each
// other.
static __attribute__((noinline)) bool split_into_slots(void) {
	uint32_t count = 0;
	const uint64_t *cuts = list_cuts(&count);
	weaver.slots = temporary((count + 1ull) * sizeof(struct slot));
	if (call.error) return false;
	for (uint32_t i = 0; i <= count; i++) weaver.slots[i] = (struct slot){.run = {NONE, NONE, NONE}};
	for (enum side side = OLDER; side <= BASE; side++) {
		struct runs whole = weaver.version[side], split = {0};
		for (const struct run *r = whole.at; r < end_of_runs(whole); r++) {
			for (uint32_t k = index_of_cut(cuts, count, r->id); cuts[k] < r->id + r->text.len; k++) {
				struct run part = slice_run(*r, (uint32_t)(cuts[k] - r->id), (uint32_t)(cuts[k + 1] - cuts[k]));
				part.slot = k + 1;
				if (!occupy(side, &part, split.len)) return false;
				add_run(&split, part);
			}
		}
		weaver.version[side] = split;
	}
	return !call.error;
}

// A stretch is some runs of one version and their joined text, with a position in both.
struct stretch {
	struct runs runs;
	struct span text;
	uint32_t index, start; // of the current run
};

static void join_texts(struct stretch *s) {
	for (uint32_t i = 0; i < s->runs.len; i++) s->text.len += s->runs.at[i].text.len;
	uint8_t *to = temporary(s->text.len + 1ull);
	s->text.at = to;
	for (const struct run *r = s->runs.at; to && r < end_of_runs(s->runs); to += r++->text.len)
		__builtin_memcpy(to, r->text.at, r->text.len);
}

// rest_at returns the run at an offset from that offset on. The offsets must ascend.
static struct run rest_at(struct stretch *s, uint32_t offset) {
	while (offset >= s->start + s->runs.at[s->index].text.len) s->start += s->runs.at[s->index++].text.len;
	struct run r = s->runs.at[s->index];
	return slice_run(r, offset - s->start, r.text.len - (offset - s->start));
}

// note_kept notes that the base's text from one edit up to an offset is also the side's.
static void note_kept(struct stretch *missing, struct stretch *unknown, struct part after, uint32_t end) {
	for (uint32_t at = after.base_end, len; at < end && spend(FUEL_PER_RUN); at += len) {
		struct run old = rest_at(missing, at), renamed = rest_at(unknown, after.side_end + at - after.base_end);
		len = min(min(old.text.len, renamed.text.len), end - at);
		struct rename rename = {at - missing->start, slice_run(renamed, 0, len)};
		if (slot_of(&old)->num_renames++ == 0) slot_of(&old)->first_rename = count_renames();
		append(&weaver.renames, (struct span){(const uint8_t *)&rename, sizeof rename});
	}
}

// describe_finely lists the edits between two texts, as merge_prose does where they meet the other side's.
static struct edits describe_finely(struct span old, struct span text) {
	struct edits lines = {0}, words = {0}, finest = {0};
	describe(&lines, &(struct edit){.range = {0, old.len, 0, text.len}}, old, text, LINE);
	for (uint32_t i = 0; i < lines.len && !call.error; i++) describe(&words, &lines.at[i], old, text, WORD);
	for (uint32_t i = 0; i < words.len && !call.error; i++) {
		struct edit *e = &words.at[i];
		struct span removed = {old.at + e->range.base, removed_bytes(e->range)};
		e->is_continued = begins_with(inserted_text(text, e->range), removed);
		uint32_t len = finest.len;
		describe_characters(&finest, e, old, text);
		if (e->num_parts > 0) continue;
		finest.len = len;
		add_edit(&finest, e);
	}
	return finest;
}

static __attribute__((noinline)) void compare_stretches(struct stretch *missing, struct stretch *unknown) {
	join_texts(missing);
	join_texts(unknown);
	if (!spend(FUEL_PER_TEXT + FUEL_PER_BYTE * ((uint64_t)missing->text.len + unknown->text.len))) return;
	struct edits edits = describe_finely(missing->text, unknown->text);
	struct part last = {0};
	for (uint32_t i = 0; i < edits.len && !call.error; last = edits.at[i++].range)
		note_kept(missing, unknown, last, edits.at[i].range.base);
	note_kept(missing, unknown, last, missing->text.len);
}

// What find_renames compares. A page that knows no runs may have edited the result of its own merge, which no node has
// stored. The text that is anonymous in that base still has its authors in the other side.
enum renaming { TO_ANONYMOUS, FROM_STALE };

// gap_after returns the runs of a version, from an index on, up to the next one that another version has too.
static struct runs gap_after(enum side side, uint32_t index, enum side other, enum renaming renaming) {
	struct runs all = weaver.version[side], gap = {0};
	for (const struct run *r = run_at(all, index); r < end_of_runs(all) && !is_in(other, r); r++) {
		bool is_wanted = side == BASE ? renaming == TO_ANONYMOUS || author_of(r) == weaver.stale[BASE]
		                              : renaming == FROM_STALE || is_anonymous(r);
		if (is_wanted) add_run(&gap, *r);
	}
	return gap;
}

static inline bool has_author(enum side side, uint64_t author) {
	for (uint32_t i = 0; i < weaver.version[side].len; i++)
		if (author_of(&weaver.version[side].at[i]) == author) return true;
	return false;
}

// find_renames compares what a side lacks of the base with what it has in its place.
static void find_renames(enum side side, enum renaming renaming) {
	const struct runs *base = &weaver.version[BASE];
	for (uint32_t i = 0; i < base->len && !call.error; i++) {
		bool starts_gap = !is_in(side, &base->at[i]) && (i == 0 || is_in(side, &base->at[i - 1]));
		if (!starts_gap) continue;
		uint32_t in_side = i == 0 ? 0 : slot_of(&base->at[i - 1])->run[side] + 1;
		struct stretch missing = {.runs = gap_after(BASE, i, side, renaming)};
		struct stretch unknown = {.runs = gap_after(side, in_side, BASE, renaming)};
		if (missing.runs.len > 0 && unknown.runs.len > 0) compare_stretches(&missing, &unknown);
	}
}

static void apply_renames(struct runs *version) {
	struct runs out = {0};
	for (const struct run *r = version->at; r < end_of_runs(*version) && !call.error; r++) {
		const struct rename *rename = (const struct rename *)weaver.renames.at + slot_of(r)->first_rename;
		uint32_t done = 0;
		for (const struct rename *end = rename + slot_of(r)->num_renames; rename < end; rename++) {
			if (done < rename->offset) add_run(&out, slice_run(*r, done, rename->offset - done));
			struct run renamed = rename->renamed;
			if (!(r->typist & ANONYMOUS)) renamed.typist = r->typist;
			add_run(&out, renamed);
			done = rename->offset + renamed.text.len;
		}
		if (done < r->text.len) add_run(&out, slice_run(*r, done, r->text.len - done));
	}
	*version = out;
}

// adopt_ids gives the base and the other side the IDs that a side has for their text. Its result is that of
// split_into_slots.
static __attribute__((noinline)) bool adopt_ids(enum side side, enum renaming renaming) {
	weaver.renames.len = 0;
	find_renames(side, renaming);
	if (call.error || count_renames() == 0) return !call.error;
	apply_renames(&weaver.version[BASE]);
	apply_renames(&weaver.version[!side]);
	return split_into_slots();
}

// A gap is what a side has between two runs that both sides have: its new runs, and those that the other has removed.
struct gap {
	const struct run *first, *from, *to; // first is that of the whole side
	const struct run *first_new, *first_removed, *last_removed;
	bool has_anonymous; // among the new runs
};

static struct gap gap_of(enum side side, uint32_t index) {
	const struct runs *all = &weaver.version[side];
	struct gap g = {.first = all->at, .from = run_at(*all, index)};
	for (g.to = g.from; g.to < end_of_runs(*all) && !is_in(!side, g.to); g.to++) {
		if (is_in(BASE, g.to)) {
			if (!g.first_removed) g.first_removed = g.to;
			g.last_removed = g.to;
		} else {
			if (!g.first_new) g.first_new = g.to;
			g.has_anonymous |= is_anonymous(g.to);
		}
	}
	return g;
}

static inline bool follows_removed(const struct gap *g, const struct run *r) {
	return g->first_removed && g->first_removed < r;
}

static inline bool precedes_removed(const struct gap *g, const struct run *r) {
	return g->last_removed && r < g->last_removed;
}

// continues reports whether a new run belongs to the one before it.
static inline bool continues(const struct gap *g, const struct run *r) {
	if (r == g->first) return false;
	return is_anonymous(r) ? r > g->first_new && is_anonymous(r - 1) : r[-1].typist == author_of(r);
}

// comes_first reports whether the newer side's insertion goes before a new run of the older side.
static bool comes_first(const struct gap *newer, const struct gap *older, const struct run *other) {
	const struct run *own = newer->first_new;
	// One side replaces "Monday" by "Friday", and the other types " at 5" behind it, or "on " before it.
	if (follows_removed(newer, own) != follows_removed(older, other)) return follows_removed(older, other);
	if (continues(newer, own) || continues(older, other)) return continues(newer, own);
	if (precedes_removed(newer, own) != precedes_removed(older, other)) return precedes_removed(newer, own);
	// A program adds a line, and a person ends the word before it.
	enum start of_own = start_at(own->text, 0), of_other = start_at(other->text, 0);
	if ((is_anonymous(own) || is_anonymous(other)) && of_own != of_other) return of_own < of_other;
	return author_of(own) < author_of(other); // so that two lines rarely swap places on the screen
}

static inline void add_insertion(const struct gap *g) {
	for (const struct run *r = g->first_new; r < g->to; r++)
		if (!is_in(BASE, r)) add_run(&weaver.merged, *r);
}

static inline bool is_within_removal(const struct gap *g) {
	for (const struct run *r = g->from; r < g->to; r++)
		if (!is_in(BASE, r) && follows_removed(g, r) && precedes_removed(g, r)) return true;
	return false;
}

// merge_gaps adds the new runs of two gaps. It reports false if only a merge of prose can tell what those share.
static bool merge_gaps(const struct gap *older, const struct gap *newer, const struct slot *left) {
	if (older->has_anonymous && newer->has_anonymous) return false;
	bool shares_place = older->first_new && newer->first_new, is_waiting = newer->first_new;
	weaver.result.shares_place |= shares_place;
	weaver.result.has_overlap |= shares_place && left->is_before_shared_removal;
	weaver.result.has_overlap |= is_within_removal(older) || is_within_removal(newer);
	for (const struct run *r = older->from; r < older->to; r++) {
		if (is_in(BASE, r)) continue;
		if (is_waiting && comes_first(newer, older, r)) {
			add_insertion(newer);
			is_waiting = false;
		}
		add_run(&weaver.merged, *r);
	}
	if (is_waiting) add_insertion(newer);
	return true;
}

static inline void note_shared_removals(void) {
	struct slot *left = weaver.slots;
	for (uint32_t i = 0; i < weaver.version[BASE].len; i++) {
		const struct run *r = &weaver.version[BASE].at[i];
		if (is_in(OLDER, r) && is_in(NEWER, r)) left = slot_of(r);
		left->is_before_shared_removal |= !is_in(OLDER, r) && !is_in(NEWER, r);
	}
}

static __attribute__((noinline)) bool weave(void) {
	const struct runs *all = &weaver.version[OLDER];
	note_shared_removals();
	for (const struct slot *left = weaver.slots; !call.error;) {
		bool is_start = left == weaver.slots;
		struct gap older = gap_of(OLDER, is_start ? 0 : left->run[OLDER] + 1);
		struct gap newer = gap_of(NEWER, is_start ? 0 : left->run[NEWER] + 1);
		if (!merge_gaps(&older, &newer, left)) return false;
		if (older.to == end_of_runs(*all)) return true;
		add_run(&weaver.merged, *older.to);
		left = slot_of(older.to);
	}
	return false;
}

static bool merge_by_ids(const struct span texts[3], const struct span members[3]) {
	for (enum side side = OLDER; side <= BASE; side++) {
		if (texts[side].len >= COUNTER_LIMIT) return false;
		weaver.version[side] = read_runs(texts[side], members[side], &weaver.stale[side]);
	}
	bool lacks_stale[2];
	for (enum side side = OLDER; side <= NEWER; side++)
		lacks_stale[side] = weaver.stale[BASE] && !has_author(side, weaver.stale[BASE]);
	if (!split_into_slots()) return false;
	for (enum side side = OLDER; side <= NEWER; side++) {
		if (!adopt_ids(side, TO_ANONYMOUS)) return false;
		if (lacks_stale[side] && !adopt_ids(side, FROM_STALE)) return false;
	}
	return weave();
}

// has_typed reports whether a side has written other runs than those of the base.
static inline bool has_typed(const struct span members[3], enum side side) {
	return members[side].at && !is_same(members[side], members[BASE]);
}

// merge_typed merges two strings with their runs. The base's string, and any member, may be absent.
static __attribute__((noinline)) struct typed_result merge_typed(const struct span texts[3],
                                                                 const struct span members[3]) {
	__builtin_memset(&weaver, 0, sizeof weaver);
	uint64_t size = (uint64_t)texts[OLDER].len + texts[NEWER].len + texts[BASE].len;
	if (!spend(FUEL_PER_TEXT + size)) return weaver.result;
	if (merge_by_ids(texts, members)) {
		struct stretch merged = {.runs = weaver.merged};
		join_texts(&merged);
		weaver.result.text = merged.text;
		if (!call.error) weaver.result.runs = write_runs(merged.runs, merged.text);
		return weaver.result;
	}
	struct buffer out = {0};
	strings.has_overlap = false;
	if (reserve(&out, 0) && spend(FUEL_PER_BYTE * size)) merge_text(texts, AS_PROSE, &out, note_string_overlap);
	// The runs at both ends may still fit.
	return (struct typed_result){contents(&out), members[has_typed(members, NEWER)], strings.has_overlap, false};
}

// write_typed writes a merged string, and so always reports true.
static __attribute__((noinline)) bool write_typed(const struct scope *s, const struct typed_result *r,
                                                  struct buffer *out) {
	append_string(out, r->text);
	if (r->has_overlap || (r->shares_place && s->is_manual)) overlap(s);
	return true;
}

#endif
