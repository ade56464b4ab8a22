// Tests kvnode_function.h and kvnode_function_test.h. Run it with test.sh.
#include <assert.h>

#include "kvnode_function_test.h"

// move gives the first key's value and time to live to the second, and stores the argument in the third.
static int32_t move(struct kv_call *c) {
	struct kv_record from = c->record[0];
	kv_record_delete(&c->record[0]);
	if (from.absent) return kv_refuse(c, "nothing to move");
	kv_record_set_with_ttl(&c->record[1], from.value, from.value_len, from.ttl_ms);
	if (c->n > 2) kv_record_set(&c->record[2], c->arg, c->arg_len);
	return 0;
}

static int32_t now(struct kv_call *c) {
	static char text[20];
	return kv_reply(c, text, (uint32_t)(kv_format_number(text, c->now) - text));
}

KVNODE_COMMAND(move)
KVNODE_QUERY(now)

static uint32_t parse(const char *text, uint64_t *numbers) { return kv_parse_numbers(kv_test_copy(text), (uint32_t)strlen(text), numbers, 2); }

int main(void) {
	struct kv_call *two = kv_with_key(kv_with_ttl(kv_with_key(kv_new_call("moved"), "a", "1"), 500), "b", 0);
	kv_expect_command("reply; delete a; set b 1 ttl 500; set c moved", kv_with_key(kv_with_key(two, "c", 0), "d", "kept"));
	kv_expect_command("reply; delete a; set b  ttl 0", kv_with_key(kv_with_key(kv_new_call(""), "a", ""), "b", "2"));
	kv_expect_command("refuse nothing to move", kv_with_key(kv_with_key(kv_new_call(""), "a", 0), "b", "2"));
	kv_expect_query("reply 0", kv_new_call(""));
	kv_expect_query("reply 10", kv_at(kv_new_call(""), 10));
	kv_expect_query("reply 18446744073709551615", kv_at(kv_new_call(""), UINT64_MAX));

	uint64_t n[2];
	assert(parse("7", n) == 1 && n[0] == 7);
	assert(parse("0 18446744073709551615", n) == 2 && n[0] == 0 && n[1] == UINT64_MAX);
	const char *invalid[] = {"", " ", "1 ", " 1", "1  2", "1 2 3", "-1", "1x", "1\n", "18446744073709551616"};
	for (unsigned i = 0; i < sizeof invalid / sizeof *invalid; i++) assert(parse(invalid[i], n) == 0);
}
