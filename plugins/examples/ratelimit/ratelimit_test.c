// Run it with plugins/sdk/c/test.sh ratelimit_test.c. fixtures.json has single calls; these are sequences.
#include "ratelimit.c"

#include <assert.h>

#include "kvnode_function_test.h"

// The key between calls, and when it expires.
static char stored[64];
static uint64_t expires;

// ask calls the limiter at a time, and returns its retry_after_ms, which is 0 if the request was allowed.
static uint64_t ask(const char *arg, uint64_t now) {
	struct kv_call *c = kv_at(kv_with_key(kv_new_call(arg), "k", now < expires ? stored : 0), now);
	assert(kv_command(c) == 0);
	const struct kv_record *r = &c->record[0];
	if (r->action == KV_ACTION_SET_WITH_TTL) {
		snprintf(stored, sizeof stored, "%.*s", (int)r->value_len, (const char *)r->value);
		expires = now + r->ttl_ms;
	}
	return strtoull(strrchr(kv_test_outcome(c, 0), ':') + 1, 0, 10);
}

// count_allowed asks every millisecond for ten seconds, with every other call skew_ms in the past.
static int count_allowed(const char *arg, uint64_t skew_ms) {
	int allowed = 0;
	expires = 0;
	for (uint64_t t = 0; t <= 10000; t++) allowed += ask(arg, 1000000 + t - t % 2 * skew_ms) == 0;
	return allowed;
}

int main(void) {
	kv_expect_command("reply {\"allowed\":true,\"remaining\":9,\"retry_after_ms\":0}; set k 1 0 5000 ttl 100",
	                  kv_at(kv_with_key(kv_new_call("10 1000"), "k", 0), 5000));

	// A burst of 7 and then 7 a second: no fraction of a token is lost, and an unsteady clock adds none.
	assert(count_allowed("7 1000", 0) == 77);
	assert(count_allowed("7 1000", 5000) == 77);

	// A retry succeeds exactly when the reply said.
	expires = 0;
	uint64_t now = 1000000;
	for (int i = 0; i < 100; i++) {
		uint64_t wait = ask("7 1000 3", now);
		if (!wait) continue;
		now += wait;
		assert(ask("7 1000 3", now - 1) == 1);
		assert(ask("7 1000 3", now) == 0);
	}
	assert(now > 1000000);
}
