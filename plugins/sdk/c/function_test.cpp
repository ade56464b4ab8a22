// Tests that functions in C++ run under kvnode_function_test.h. Run it with test.sh.
#include "kvnode_function.hpp"
#include "kvnode_function_test.h"

static kvnode::Answer swap(kvnode::Call &c) {
	if (c[0].absent()) return kvnode::refuse("absent");
	kvnode::Bytes old = c[0].value();
	c[0].set(c.arg());
	return kvnode::reply(old);
}

static kvnode::Answer ttl(const kvnode::Call &c) { return kvnode::reply((kvnode::Buffer(20) << c[0].ttl_ms()).bytes()); }

KVNODE_COMMAND(swap)
KVNODE_QUERY(ttl)

int main() {
	kv_expect_command("reply old; set key new", kv_with_key(kv_new_call("new"), "key", "old"));
	kv_expect_command("refuse absent", kv_with_key(kv_new_call("new"), "key", nullptr));
	kv_expect_query("reply 500", kv_with_ttl(kv_with_key(kv_new_call(""), "key", "old"), 500));
}
