// The distinct lines of all versions, sorted by bytes. Empty lines are dropped, and a delete has none.
//
// The sort of kvnode_lines.h gives up at what a fixed amount of fuel pays for. This one has to sort millions of lines within a few hundred units
// for each byte, so it compares most lines as one number, and drops repeated lines as soon as they meet.
#include "kvnode.h"

enum { MAX_BYTES = 32 << 20 };

struct line {
	uint64_t head; // the first 8 bytes, the first one as the highest, padded with zeros
	const uint8_t *at;
	uint32_t len;
};

static struct line line_at(const uint8_t *at, uint32_t len) {
	if (len >= 8) return (struct line){__builtin_bswap64(kv_word(at)), at, len};
	uint64_t head = 0;
	for (uint32_t i = 0; i < len; i++) head |= (uint64_t)at[i] << (56 - 8 * i);
	return (struct line){head, at, len};
}

static inline int compare(const struct line *a, const struct line *b) {
	if (a->head != b->head) return a->head < b->head ? -1 : 1;
	if (a->len <= 8 || b->len <= 8) return (int)a->len - (int)b->len;
	return kv_compare(a->at + 8, a->len - 8, b->at + 8, b->len - 8);
}

// sort is a merge sort that keeps one of equal lines, and returns how many are left. spare has room for n / 2 lines. Lines that are in order
// already, as in every earlier result, take one comparison each.
static uint32_t sort(struct line *lines, uint32_t n, struct line *spare) {
	if (n < 2) return n;
	struct line *right = lines + n / 2, *to = lines + sort(lines, n / 2, spare);
	const struct line *right_end = right + sort(right, n - n / 2, spare);
	if (compare(to - 1, right) >= 0) {
		const struct line *left = spare, *left_end = spare + (to - lines);
		__builtin_memcpy(spare, lines, (size_t)(to - lines) * sizeof *lines);
		for (to = lines; left < left_end && right < right_end;) {
			int order = compare(left, right);
			*to++ = order <= 0 ? *left++ : *right;
			right += order >= 0;
		}
		while (left < left_end) *to++ = *left++;
	}
	if (to != right) __builtin_memmove(to, right, (size_t)(right_end - right) * sizeof *lines);
	return (uint32_t)((to - lines) + (right_end - right));
}

// split counts the lines of all versions, and stores them unless lines is null.
static uint32_t split(const struct kv_frame *f, struct line *lines) {
	uint32_t n = 0;
	for (const struct kv_version *v = f->version; v < f->version + f->n; v++) {
		for (uint32_t from = 0, len; from < v->value_len; from += len + 1) {
			len = kv_index(v->value + from, v->value_len - from, '\n');
			if (len > 0 && lines) lines[n] = line_at(v->value + from, len);
			n += len > 0;
		}
	}
	return n;
}

int32_t kv_handle(struct kv_frame *f) {
	if (kv_size(f) > MAX_BYTES) return kv_fail(f, "the values have more than 32 MiB in all: resolve the conflict by hand");
	uint32_t n = split(f, 0), len = 0;
	struct line *lines = kv_scratch((n + n / 2) * sizeof *lines);
	uint8_t *out = kv_scratch(f->size);
	if (!lines || !out) return kv_fail(f, "the lines do not fit in memory");
	split(f, lines);
	n = sort(lines, n, lines + n);
	for (uint32_t i = 0; i < n; i++) {
		if (i > 0) out[len++] = '\n';
		__builtin_memcpy(out + len, lines[i].at, lines[i].len);
		len += lines[i].len;
	}
	return kv_set(f, out, len);
}
