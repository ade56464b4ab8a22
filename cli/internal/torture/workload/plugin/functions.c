// The plugin of the workload. testdata/modules/build.sh builds functions.wasm from it.
//
// Without an argument, the command adds 1 to the first key and replies with the sum. Otherwise it
// is a compare-and-swap: the argument has two lines for each key, the expected and the new value.
// An empty line stands for an absent key, and "*" for any value or for no change.
//
// The query replies with one line for each key.
#include "kvnode_function.h"

struct line {
	const uint8_t *at;
	uint32_t len;
};

// next_line removes the first line from the argument.
static struct line next_line(struct kv_call *c) {
	struct line l = {c->arg, kv_index(c->arg, c->arg_len, '\n')};
	if (l.len == c->arg_len) __builtin_trap();
	c->arg += l.len + 1, c->arg_len -= l.len + 1;
	return l;
}

static int is_wildcard(struct line l) { return l.len == 1 && l.at[0] == '*'; }

static int32_t increment(struct kv_call *c) {
	static char sum[20];
	struct kv_record *r = &c->record[0];
	uint64_t n = 0;
	if (!r->absent && !kv_parse_numbers(r->value, r->value_len, &n, 1)) __builtin_trap();
	kv_record_set(r, sum, kv_format_number(sum, n + 1) - sum);
	return kv_reply(c, r->value, r->value_len);
}

// change changes each key before it checks the next, so a refusal has writes to discard.
static int32_t change(struct kv_call *c) {
	if (c->arg_len == 0) return increment(c);
	for (struct kv_record *r = c->record; r < c->record + c->n; r++) {
		struct line expected = next_line(c), next = next_line(c);
		if (!is_wildcard(expected) && kv_compare(expected.at, expected.len, r->value, r->value_len)) return kv_refuse(c, "changed");
		if (next.len == 0) kv_record_delete(r);
		else if (!is_wildcard(next)) kv_record_set(r, next.at, next.len);
	}
	return 0;
}

static int32_t list(struct kv_call *c) {
	uint8_t *out = kv_scratch(c->size);
	uint32_t len = 0;
	if (!out) __builtin_trap();
	for (struct kv_record *r = c->record; r < c->record + c->n; r++) {
		__builtin_memcpy(out + len, r->value, r->value_len);
		len += r->value_len;
		out[len++] = '\n';
	}
	return kv_reply(c, out, len);
}

KVNODE_COMMAND(change)
KVNODE_QUERY(list)
