// The plugin of rulesplugin.Greedy. `make modules` builds it.
#include "kvnode.h"

static const char rules[] = "{\"/task\":\"own\",\"/n\":\"sum\"}";

__attribute__((export_name("merge_rules"))) int32_t merge_rules(struct kv_frame *f) {
  kv_set(f, (const uint8_t *)rules, sizeof rules - 1);
  return 0;
}

#define ASKS(version, task)                                                                                            \
  (kv_compare((version)->value, (version)->value_len, (const uint8_t *)"\"" task "\"", sizeof(task) + 1) == 0)

static volatile uint32_t steps;

static uint32_t recurse(uint32_t depth) { return depth == UINT32_MAX ? 0 : recurse(depth + 1) ^ steps; }

static uint32_t take_all_memory(void) {
  while (__builtin_wasm_memory_grow(0, 1) != (size_t)-1)
    steps++;
  return __builtin_wasm_memory_size(0);
}

static int32_t set_number(struct kv_frame *f, uint32_t n) {
  static uint8_t digits[10];
  uint32_t at = sizeof digits;
  for (; n > 0; n /= 10)
    digits[--at] = '0' + n % 10;
  return kv_set(f, digits + at, sizeof digits - at);
}

int32_t kv_handle(struct kv_frame *f) {
  const struct kv_version *newer = &f->version[1];
  while (ASKS(newer, "loop"))
    steps++;
  if (ASKS(newer, "recurse"))
    return set_number(f, recurse(0));
  if (ASKS(newer, "measure"))
    return set_number(f, take_all_memory());
  if (ASKS(newer, "allocate")) {
    take_all_memory();
    __builtin_trap();
  }
  if (ASKS(newer, "work")) {
    while (steps < 10000000)
      steps++;
  }
  return kv_pick(f, 0);
}
