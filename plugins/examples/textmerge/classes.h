// A class is a number that equal things share, and that different things never do. Lines and JSON values get one as they are parsed, so that a merge
// compares numbers rather than bytes. The hash only finds candidates, which are then compared byte by byte.
#ifndef CLASSES_H
#define CLASSES_H

#include "resources.h"

// Things of different kinds have different classes, even if their bytes are the same. A line is a STRING.
enum kind { LITERAL, STRING, NUMBER, ARRAY, OBJECT, KIND_MASK = 7 };

// The three inputs of a round.
enum side { OLDER, NEWER, BASE };

struct class {
	const uint8_t *at;
	uint32_t len;
	uint32_t hash; // with the kind in its lowest bits
	// Notes for whichever algorithm is running, one for each side. They are 0 between algorithms.
	uint32_t note[3];
};

// Class 0 stands for what is absent. slots is a hash table of classes with linear probing, at most half full.
static struct {
	struct class *all;
	uint32_t *slots;
	uint32_t count, capacity, shift;
	uint64_t seed;
	uint32_t tiny[NUMBER + 1][257]; // the classes of single bytes and of the empty string, which cost the most for their size
} classes;

// What a line or value costs in all, from parsing to output.
enum { FUEL_PER_ELEMENT = 1000, FUEL_PER_TINY_ELEMENT = 540, FUEL_PER_PROBE = 50 };

// resize_classes sets the capacity, which is a power of two.
static void resize_classes(uint32_t capacity) {
	struct class *all = enlarged(classes.all, classes.count * sizeof *all, (uint64_t)capacity * sizeof *all);
	uint32_t *slots = temporary(8ull * capacity), mask = 2 * capacity - 1;
	if (!all || !slots) return;
	__builtin_memset(slots, 0, 8 * capacity);
	classes.all = all, classes.slots = slots, classes.capacity = capacity, classes.shift = (uint32_t)__builtin_clz(mask);
	for (uint32_t c = 1; c < classes.count; c++) {
		uint32_t slot = all[c].hash >> classes.shift;
		while (slots[slot]) slot = (slot + 1) & mask;
		slots[slot] = c;
	}
}

// begin_classes empties the table, for a round with so many bytes of input.
static inline void begin_classes(uint64_t input) {
	uint32_t capacity = 16;
	while (capacity < input / 64) capacity *= 2;
	// The seed depends on the values, so nobody can prepare values that collide. The result does not depend on it.
	classes.count = 0, classes.seed = call.frame->seed;
	__builtin_memset(classes.tiny, 0, sizeof classes.tiny);
	resize_classes(capacity);
	if (!call.error) classes.all[classes.count++] = (struct class){0};
}

// last_word returns up to 8 bytes that, together with the length and the whole words before them, determine a string.
static inline uint64_t last_word(const uint8_t *s, uint32_t len) {
	if (len >= 8) return kv_word(s + len - 8);
	if (len < 4) return len ? s[0] | (uint32_t)s[len / 2] << 8 | (uint32_t)s[len - 1] << 16 : 0;
	uint32_t first, last;
	__builtin_memcpy(&first, s, 4), __builtin_memcpy(&last, s + len - 4, 4);
	return (uint64_t)last << 32 | first;
}

static inline uint64_t mix(uint64_t hash, uint64_t word) {
	hash = (hash ^ word) * 0x9e3779b97f4a7c15u;
	return hash ^ hash >> 29;
}

static uint32_t find_class(enum kind kind, const uint8_t *s, uint32_t len, bool needs_copy) {
	if (classes.count == classes.capacity) resize_classes(2 * classes.capacity);
	if (!spend(FUEL_PER_ELEMENT)) return 0;
	uint64_t last = last_word(s, len), wide = classes.seed + len * 0x100000001b3u;
	for (uint32_t i = 0; i + 8 < len; i += 8) wide = mix(wide, kv_word(s + i));
	uint32_t hash = ((uint32_t)(mix(mix(wide, last), 0) >> 32) & ~(uint32_t)KIND_MASK) | kind, slot = hash >> classes.shift;
	for (uint32_t c; (c = classes.slots[slot]); slot = (slot + 1) & (2 * classes.capacity - 1)) {
		const struct class *candidate = &classes.all[c];
		if (candidate->hash == hash && candidate->len == len) {
			uint32_t i = 0;
			while (i + 8 < len && kv_word(s + i) == kv_word(candidate->at + i)) i += 8;
			if (i + 8 >= len && last_word(candidate->at, len) == last) return c;
			spend(4ull * len);
		}
		if (!spend(FUEL_PER_PROBE)) return 0;
	}
	if (needs_copy && !(s = enlarged(s, len, len))) return 0;
	classes.all[classes.count] = (struct class){s, len, hash, {0}};
	return classes.slots[slot] = classes.count++;
}

// classify returns the class of some bytes, or 0 after an error. If they are about to be overwritten, the class gets its own copy.
static inline uint32_t classify(enum kind kind, const uint8_t *s, uint32_t len, bool needs_copy) {
	if (len > 1 || kind > NUMBER) return find_class(kind, s, len, needs_copy);
	uint32_t *class = &classes.tiny[kind][len ? *s : 256];
	if (!spend(FUEL_PER_TINY_ELEMENT)) return 0;
	return *class ? *class : (*class = find_class(kind, s, len, needs_copy));
}

static inline enum kind kind_of(uint32_t c) { return classes.all[c].hash & KIND_MASK; }
static inline struct span bytes_of(uint32_t c) { return (struct span){classes.all[c].at, classes.all[c].len}; }
static inline uint32_t *note_of(uint32_t c, enum side side) { return &classes.all[c].note[side]; }

// A sequence is the lines of a text or the elements of an array, as classes.
struct sequence {
	const uint32_t *at;
	uint32_t len;
};

static inline struct sequence slice(struct sequence s, uint32_t from, uint32_t to) { return (struct sequence){s.at + from, to - from}; }

static inline void clear_notes(struct sequence s) {
	for (uint32_t i = 0; i < s.len; i++) {
		uint32_t *note = note_of(s.at[i], 0);
		note[OLDER] = note[NEWER] = note[BASE] = 0;
	}
}

#endif
