#include "../textmerge/fuzz.h"

#include "jsonmerge.c"

// The result is JSON.
static void check_result(const uint8_t *value, uint32_t len) {
	begin_call(call.frame), begin_classes(len), begin_nodes(len);
	parse((struct span){value, len}, 0);
	assert(!json.error_at);
}
