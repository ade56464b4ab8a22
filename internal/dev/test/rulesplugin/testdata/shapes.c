// The plugin of rulesplugin.Shaped: checks.c with an upgrade, which replaces texts. `make modules` builds it.
#include "kvnode.h"
#define kv_handle handle_rule
#include "checks.c"
#undef kv_handle

// Tests write their shape over the digit in the module.
static volatile const char shape[] = "shape=2";

__attribute__((export_name("document_shape"))) int32_t document_shape(void) { return shape[6] - '0'; }

static inline int starts_with(struct text t, uint32_t at, struct text start) {
  return at + start.len <= t.len && t.at[at] == *start.at && is_text((struct text){t.at + at, start.len}, start);
}

static int contains(struct text t, struct text part) {
  for (uint32_t at = 0; at < t.len; at++)
    if (starts_with(t, at, part))
      return 1;
  return 0;
}

static int32_t convert(struct kv_frame *f, struct text document) {
  const struct text replacements[][2] = {
      {TEXT("\"parts\""), TEXT("\"quantity\"")}, {TEXT("\"notes\""), TEXT("\"report\"")},
      {TEXT("\"settled\""), TEXT("\"paid\"")},   {TEXT("\"low\""), TEXT("1")},
      {TEXT("\"high\""), TEXT("3")},
  };
  uint8_t *out = kv_scratch(2 * document.len);
  uint32_t len = 0, has_changed = 0;
  if (!out)
    return kv_fail(f, "no memory");
  for (uint32_t at = 0; at < document.len;) {
    struct text from = {document.at + at, 1}, to = from;
    for (uint32_t i = 0; *from.at == '"' && i < sizeof replacements / sizeof *replacements; i++) {
      if (starts_with(document, at, replacements[i][0])) {
        from = replacements[i][0];
        to = replacements[i][1];
        has_changed = 1;
      }
    }
    __builtin_memcpy(out + len, to.at, to.len);
    len += to.len;
    at += from.len;
  }
  return has_changed ? kv_set(f, out, len) : kv_keep(f);
}

static int32_t upgrade(struct kv_frame *f, struct text document) {
  static volatile uint32_t steps;
  if (contains(document, TEXT("!fail")))
    return kv_fail(f, "cannot convert");
  if (contains(document, TEXT("!trap")))
    __builtin_trap();
  if (contains(document, TEXT("!array")))
    return kv_set(f, (const uint8_t *)"[]", 2);
  if (contains(document, TEXT("!nothing")))
    return kv_set(f, document.at, 0);
  for (int is_slow = contains(document, TEXT("!slow")); is_slow && steps < 1000000;)
    steps++;
  return convert(f, document);
}

int32_t kv_handle(struct kv_frame *f) {
  const struct place *p = (const struct place *)&f->version[f->n + f->has_base];
  int is_upgrade = f->reserved_flags & 1 && is_text(p->rule, TEXT("upgrade"));
  return is_upgrade ? upgrade(f, p->merged) : handle_rule(f);
}
