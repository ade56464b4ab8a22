// The plugin of rulesplugin.Checking: rules.c with a check of writes.
#include "kvnode_write.h"
#include "rules.c"

static int is_text(struct text a, struct text b) {
  return kv_compare(a.at, a.len, b.at, b.len) == 0;
}

static struct text before(const struct kv_frame *f, const char *pointer) {
  const struct kv_field *member = kv_member(f, pointer);
  return member ? (struct text){kv_field_before(f, member), member->before_len}
                : TEXT("");
}

static struct text after(const struct kv_frame *f, const char *pointer) {
  const struct kv_field *member = kv_member(f, pointer);
  return member ? (struct text){kv_field_after(f, member), member->after_len}
                : TEXT("");
}

static int32_t describe(struct kv_frame *f) {
  const struct kv_write *w = kv_write_of(f);
  const struct text parts[] = {
      w->is_end_user ? TEXT("end user ") : TEXT("user "),
      {w->user, w->user_len},
      TEXT(", role "),
      {w->role, w->role_len},
      kv_expires(&f->version[0]) ? TEXT(", new expiry, claims ")
                                 : TEXT(", claims "),
      {w->claims, w->claims_len},
      {(const uint8_t *)"", 1},
  };
  static char message[2048];
  for (uint32_t i = 0, len = 0; i < sizeof parts / sizeof *parts;
       len += parts[i++].len)
    __builtin_memcpy(message + len, parts[i].at, parts[i].len);
  return kv_fail(f, message);
}

static int32_t check(struct kv_frame *f) {
  const struct kv_write *w = kv_write_of(f);
  if (after(f, "/trap").len > 0)
    __builtin_trap();
  if (after(f, "/describe").len > 0)
    return describe(f);
  if (kv_before(f) && f->key[0] == '!')
    return kv_fail(f, "the key is locked");
  if (before(f, "/shipped").len > 0 && kv_changed(f, "/n"))
    return kv_fail(f, "the order has been shipped");
  if (after(f, "/max").len > 0 &&
      number_of(after(f, "/n")) > number_of(after(f, "/max")))
    return kv_fail(f, "too many");
  int is_staff = !w->is_end_user ||
                 is_text((struct text){w->role, w->role_len}, TEXT("owner"));
  int creates_unpaid =
      !kv_before(f) && is_text(after(f, "/paid"), TEXT("false"));
  if (!is_staff && !creates_unpaid && kv_changed(f, "/paid"))
    return kv_fail(f, "only staff can change the payment");
  return 0;
}

KV_CHECK_WRITE(check)
