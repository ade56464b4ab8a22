// A handler that keeps the names of its functions, and traps in the one that the key's first letter selects.
#include "kvnode.h"

#define LONG_NAME \
	long_long_long_long_long_long_long_long_long_long_long_long_long_long_long_long_long_long_long_long_name

static volatile uint32_t zero;

static uint32_t average(uint32_t sum) { return sum / zero; }

static void spin(void) {
	while (!zero) continue;
}

static void descend(void) {
	if (!zero) descend();
	zero = 0;
}

static void LONG_NAME(void) { __builtin_trap(); }

int32_t kv_handle(struct kv_frame *f) {
	uint8_t letter = f->key_len > 0 ? f->key[0] : 0;
	if (letter == 'd') return kv_pick(f, average(f->n));
	if (letter == 'l') spin();
	if (letter == 'r') descend();
	if (letter == 't') LONG_NAME();
	return kv_pick(f, 0);
}
