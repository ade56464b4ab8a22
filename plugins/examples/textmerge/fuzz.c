#include "fuzz.h"

#include "textmerge.c"

// The result has no bytes but those of its versions, and the line ends that they lacked or that were converted.
static void check_result(const uint8_t *value, uint32_t len) {
	(void)value;
	uint32_t most = 0;
	for (uint32_t i = 0; i < call.frame->n; i++) most += 2 * call.frame->version[i].value_len + 2;
	assert(len <= most);
}
