// Run it with plugins/sdk/c/test.sh pncounter_test.cpp.
#include "pncounter.cpp"

#include "kvnode_test.h"

int main() {
	// The larger number of each name counts, names ascend, and empty lines are none.
	kv_expect("set ada 3 2\nbob 0 1\neve 5 5\n", kv_conflict("k", "bob 0 1\nada 3 0", "ada 1 2\n\neve 5 5\n"));
	kv_expect("set ada 3 2\n", kv_conflict("k", "ada 3 2\n", "ada 3 2\n", "ada 3 2\n"));
	kv_expect("set ", kv_conflict("k", "", "\n"));
	kv_expect("set a 1 4\nb 2 5\nc 3 6\n", kv_conflict("k", "c 3 4\nb 2 5\na 1 0\n", "c 0 6\nb 1 1", "a 0 4"));
	kv_expect("set a 18446744073709551615 0\n", kv_conflict("k", "a 18446744073709551615 0", "a 0 0"));
	// The later of two plain numbers wins.
	kv_expect("set @set.0000000000000002 0 3\n", kv_conflict("k", "7", " -3\n"));
	// A plain number sets aside what was counted on an earlier one.
	kv_expect("set @set.0000000000000002 0 0\n", kv_conflict("k", "@0000000000000002.000000000000000a 3 0\n@set.0000000000000001 100 0\n", "0"));
	// Counting from nothing after a plain number adds to it.
	kv_expect("set @0000000000000002.000000000000000a 3 0\n@set.0000000000000001 100 0\n",
	          kv_conflict("k", "100", "@0000000000000002.000000000000000a 3 0\n"));
	// A folded line is not counted again.
	kv_expect("set @0000000000000002.000000000000000b 5 0\n@old.0000000000000001 3 0\n",
	          kv_conflict("k", "@0000000000000001.000000000000000a 3 0\n@0000000000000002.000000000000000b 5 0\n",
	                      "@0000000000000002.000000000000000b 4 0\n@old.0000000000000001 3 0\n"));
	// Too much is refused before it is read.
	kv_frame *large = kv_conflict("k", "", "a 1 1");
	large->version[0].value_len = max_bytes - 4;
	kv_expect("error the values have more than 32 MiB in all: resolve the conflict by hand", large);
	// A delete has counted nothing.
	kv_expect("set ada 3 2\n", kv_deleted(kv_conflict("k", "ada 3 2", ""), 1));
	const char *const bad[] = {" ",    "-",        "9223372036854775808",       "ada", "ada 1", "ada 1 ", "ada 1 2 3",
	                           " 1 2", "ada -1 2", "ada 1 18446744073709551616"};
	for (const char *line : bad) kv_expect("error a line is not a name and two numbers", kv_conflict("k", "ada 1 1", line));
}
