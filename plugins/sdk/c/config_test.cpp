// Handler configuration and overlaps in C++: test.sh config_test.cpp
#include "kvnode.hpp"
#include "kvnode_test.h"

static kvnode::Bytes check_config(kvnode::Bytes config) { return config == "why?" ? "no questions" : ""; }

// merge reports every version as an overlap. The configuration is the value, or says which other verdict to give.
static kvnode::Verdict merge(const kvnode::Conflict &c) {
	for (uint32_t i = 0; i < c.size(); i++) c.overlap(c[i].value());
	if (c.config() == "pick") return kvnode::pick(0);
	return c.config() == "fail" ? kvnode::error("refused") : kvnode::set(c.config());
}

KVNODE_HANDLER(merge)
KVNODE_CHECK_CONFIG(check_config)

int main() {
	kv_expect_config("ok", "fine");
	kv_expect_config("error no questions", "why?");
	kv_expect("set c; overlap /a; overlap /b", kv_with_config(kv_conflict("k", "/a", "/b"), "c"));
	kv_expect("pick 0", kv_with_config(kv_conflict("k", "/a", "/b"), "pick"));
	kv_expect("error refused", kv_with_config(kv_conflict("k", "/a", "/b"), "fail"));
}
