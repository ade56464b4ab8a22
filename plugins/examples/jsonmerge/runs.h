// The runs of a string that people type in. They are in a member beside it, whose name ends in a tilde:
//
//	{"note":"Buy milkCall", "note~":"5f0c91d2.0.8.CHECK 07be44a1.0.4.CHECK"}
//
// A run has an author, a first counter, a length and a hash of its text. So each byte of the string has an ID, which is
// its author and counter. Nothing is kept of removed text, because a merge has the base.
//
// A program that knows no runs changes only the string. The runs that still fit at its two ends keep their IDs, and the
// text between them is anonymous. Its author is a hash of the string and the member, so all readers agree on it.
//
// testdata/FORMATS.md defines the format. It is also in package textruns, and in the JavaScript client's runs.js.
#ifndef RUNS_H
#define RUNS_H

#include "rules.h"

enum { MAX_RUNS = 1024, HEX_DIGITS = 8, MAX_DECIMAL_DIGITS = 7, COUNTER_LIMIT = 10000000, COUNTER_BITS = 24 };
enum { FUEL_PER_RUN = 1500, FUEL_PER_RUNS_BYTE = 40, FUEL_PER_RULE = 200 };

// ANONYMOUS is a bit of an author.
#define ANONYMOUS (1ull << 32)
#define HASH_SEED 0x811c9dc5u

struct run {
	uint64_t id;     // of the first byte: the author, and then the counter
	uint64_t typist; // the author, or the former one of text that has become anonymous during this merge
	struct span text;
	uint32_t check; // as it was read
	uint32_t slot;  // see split_into_slots in weave.h
};

struct runs {
	struct run *at;
	uint32_t len, capacity;
};

// An empty list may have a null pointer, to which C does not allow adding even zero.
static inline struct run *run_at(struct runs list, uint32_t index) { return index ? list.at + index : list.at; }
static inline struct run *end_of_runs(struct runs list) { return run_at(list, list.len); }

static inline uint64_t author_of(const struct run *r) { return r->id >> COUNTER_BITS; }
static inline uint32_t counter_of(const struct run *r) { return r->id & ((1u << COUNTER_BITS) - 1); }
static inline bool is_anonymous(const struct run *r) { return author_of(r) & ANONYMOUS; }

static void add_run(struct runs *list, struct run r) {
	if (!spend(FUEL_PER_RUN)) return;
	if (list->len == list->capacity) {
		uint32_t capacity = 2 * list->len + 8;
		struct run *at = enlarged(list->at, (uint64_t)list->len * sizeof r, (uint64_t)capacity * sizeof r);
		if (!at) return;
		list->at = at;
		list->capacity = capacity;
	}
	list->at[list->len++] = r;
}

// slice_run returns len bytes of a run, from an offset on.
static inline struct run slice_run(struct run r, uint32_t offset, uint32_t len) {
	r.id += offset;
	r.text = (struct span){r.text.at + offset, len};
	return r;
}

static inline uint32_t hash_step(uint32_t hash, uint32_t word) {
	hash = (hash ^ word) * 0x9e3779b1u;
	return hash ^ hash >> 15;
}

static uint32_t hash_text(uint32_t hash, struct span text) {
	if (text.len == 0) return hash;
	const uint8_t *p = text.at, *end = p + text.len;
	spend(7ull * text.len);
#pragma clang loop unroll_count(4)
	for (uint32_t word; end - p >= 4; p += 4) {
		__builtin_memcpy(&word, p, 4);
		hash = hash_step(hash, word);
	}
	while (p < end) hash = hash_step(hash, *p++);
	return hash;
}

// take_byte moves past a byte, and reports whether the text has it next.
static inline bool take_byte(struct span *rest, uint8_t byte) {
	if (rest->len == 0 || *rest->at != byte) return false;
	rest->at++;
	rest->len--;
	return true;
}

static bool take_hex(struct span *rest, uint32_t *number) {
	if (rest->len < HEX_DIGITS) return false;
	for (uint32_t i = 0; i < HEX_DIGITS; i++) {
		uint8_t digit = (uint8_t)(rest->at[i] - '0'), letter = (uint8_t)(rest->at[i] - 'a');
		if (digit > 9 && letter > 5) return false;
		*number = *number << 4 | (digit > 9 ? 10u + letter : digit);
	}
	*rest = (struct span){rest->at + HEX_DIGITS, rest->len - HEX_DIGITS};
	return true;
}

// take_decimal reads a number between two points. The first point has been read.
static bool take_decimal(struct span *rest, uint32_t *number) {
	uint32_t len = 0;
	for (*number = 0; len < min(rest->len, MAX_DECIMAL_DIGITS) && is_digit(rest->at[len]); len++)
		*number = 10 * *number + rest->at[len] - '0';
	if (len == 0 || (len > 1 && *rest->at == '0')) return false;
	*rest = (struct span){rest->at + len, rest->len - len};
	return take_byte(rest, '.');
}

static bool take_run(struct span *rest, struct run *r) {
	uint32_t name = 0, first;
	uint64_t flag = take_byte(rest, '~') ? ANONYMOUS : 0;
	*r = (struct run){0};
	if (!take_hex(rest, &name) || !take_byte(rest, '.') || !take_decimal(rest, &first)) return false;
	r->typist = flag | name;
	r->id = r->typist << COUNTER_BITS | first;
	return take_decimal(rest, &r->text.len) && r->text.len > 0 && take_hex(rest, &r->check);
}

// parse_runs reports whether a member's text has the form of runs, and adds them to a list unless that is null.
static __attribute__((noinline)) bool parse_runs(struct span member, struct runs *list) {
	for (uint32_t count = 0; count < MAX_RUNS; count++) {
		struct run r;
		uint32_t len = member.len;
		if (!take_run(&member, &r) || !spend(FUEL_PER_RUNS_BYTE * (len - member.len))) return false;
		if (list) add_run(list, r);
		if (!take_byte(&member, ' ')) return member.len == 0;
	}
	return false;
}

// fits reports whether a run is that of the bytes from start on, and gives it those.
static inline bool fits(struct run *r, const uint8_t *start) {
	r->text.at = start;
	return counter_of(r) + r->text.len < COUNTER_LIMIT && hash_text(HASH_SEED, r->text) == r->check;
}

// read_runs returns the runs of a string, whose member may be absent. If that does not fit, stale becomes the author of
// the text between those that do.
static struct runs read_runs(struct span text, struct span member, uint64_t *stale) {
	struct runs listed = {0}, found = {0};
	if (member.at) parse_runs(member, &listed);
	uint32_t front = 0, back = listed.len, from = 0, to = text.len;
	for (; front < back && listed.at[front].text.len <= to - from; from += listed.at[front++].text.len)
		if (!fits(&listed.at[front], text.at + from)) break;
	for (; front < back && listed.at[back - 1].text.len <= to - from; to -= listed.at[--back].text.len)
		if (!fits(&listed.at[back - 1], text.at + to - listed.at[back - 1].text.len)) break;
	if (front == listed.len && from == to) return listed;
	for (uint32_t i = 0; i < front; i++) add_run(&found, listed.at[i]);
	if (from < to) {
		uint64_t author = ANONYMOUS | hash_text(hash_text(HASH_SEED, member), text);
		struct run whole = {.id = author << COUNTER_BITS, .typist = author, .text = text};
		add_run(&found, slice_run(whole, from, to - from));
		if (member.at) *stale = author;
	}
	for (uint32_t i = back; i < listed.len; i++) add_run(&found, listed.at[i]);
	return found;
}

static void append_hex(struct buffer *out, uint32_t number) {
	uint8_t *to = reserve(out, HEX_DIGITS);
	if (!to) return;
	for (int i = HEX_DIGITS - 1; i >= 0; i--, number >>= 4) to[i] = (uint8_t) "0123456789abcdef"[number & 15];
	out->len += HEX_DIGITS;
}

// write_runs returns the member for the runs of a text. It is absent if there are none, or too many.
static struct span write_runs(struct runs list, struct span text) {
	struct buffer out = {0};
	const uint8_t *start = text.at;
	for (uint32_t i = 0, count = 0; i < list.len && spend(2 * FUEL_PER_RUN); count++) {
		if (count == MAX_RUNS) return (struct span){0};
		const struct run *first = &list.at[i];
		uint32_t len = 0;
		for (; i < list.len && list.at[i].id == first->id + len; i++) len += list.at[i].text.len;
		if (count > 0) append_byte(&out, ' ');
		if (is_anonymous(first)) append_byte(&out, '~');
		append_hex(&out, (uint32_t)author_of(first));
		append_byte(&out, '.');
		append_number(&out, counter_of(first));
		append_byte(&out, '.');
		append_number(&out, len);
		append_byte(&out, '.');
		append_hex(&out, hash_text(HASH_SEED, (struct span){start, len}));
		start += len;
	}
	return contents(&out);
}

static inline bool ends_in_tilde(struct span name) { return name.len > 0 && name.at[name.len - 1] == '~'; }

// is_name_of_runs reports whether an object's member is named after one with the rule prose.
static __attribute__((noinline)) bool is_name_of_runs(const struct scope *object, struct span name) {
	if (!ends_in_tilde(name)) return false;
	name.len--;
	const struct rule *best = 0;
	for (uint32_t i = 0; i < object->num_deeper && spend(FUEL_PER_RULE + 20 * min(name.len, 1000)); i++) {
		const struct rule *rule = object->deeper[i];
		if (rule->depth != object->depth + 1 || rule->action == BY_DEFAULT) continue;
		struct span token = rule->tokens[object->depth];
		if ((is_wildcard(token) || is_same(token, name)) && (!best || is_more_specific(rule, best))) best = rule;
	}
	return best && best->action == PROSE && !ends_in_tilde(name);
}

// may_be_runs is is_name_of_runs for a place.
static inline bool may_be_runs(const struct scope *s) {
	return s->name && s[-1].has_prose && is_name_of_runs(s - 1, bytes_of(s->name));
}

// quoted_runs returns what is between the quotes, if a text begins with a string of runs. Otherwise that is absent.
static __attribute__((noinline)) struct span quoted_runs(const uint8_t *at, const uint8_t *end) {
	if (end - at < 2 || *at != '"') return (struct span){0};
	uint32_t left = (uint32_t)(end - at) - 1;
	struct span member = {at + 1, kv_index(at + 1, left, '"')};
	return member.len < left && parse_runs(member, 0) ? member : (struct span){0};
}

// is_runs reports whether the value with which a text begins is runs, as far as its place and form tell.
static inline bool is_runs(const struct scope *s, struct span value) {
	return may_be_runs(s) && quoted_runs(value.at, value.at + value.len).at;
}

#endif
