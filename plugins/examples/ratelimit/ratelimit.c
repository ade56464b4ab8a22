// A rate limiter: each key is a token bucket. README.md has the formats.
#include "kvnode_function.h"

// MAX_NUMBER bounds the limit and the period, so that their product fits in 64 bits.
#define MAX_NUMBER UINT32_MAX
// MAX_TTL_MS is ten years. Only a stored time far in the future could need more.
#define MAX_TTL_MS (10 * 365 * 86400000ull)

// A request takes cost tokens from a bucket that has room for limit tokens and regains them all in period_ms.
struct request {
	uint64_t limit, period_ms, cost;
};

// A bucket lacked `used` tokens at `time`, and had regained fraction / period_ms of the next one. Counting what is missing makes an absent key a
// full bucket, so the key can expire when the bucket is full again.
struct bucket {
	uint64_t used, fraction, time;
};

static int parse_request(const struct kv_call *c, struct request *q) {
	uint64_t n[3] = {0, 0, 1};
	if (kv_parse_numbers(c->arg, c->arg_len, n, 3) < 2) return 0;
	*q = (struct request){n[0], n[1], n[2]};
	return q->limit >= 1 && q->limit <= MAX_NUMBER && q->period_ms >= 1 && q->period_ms <= MAX_NUMBER;
}

static int parse_bucket(const struct kv_record *r, struct bucket *b) {
	uint64_t n[3] = {0, 0, 0};
	if (!r->absent && kv_parse_numbers(r->value, r->value_len, n, 3) != 3) return 0;
	*b = (struct bucket){n[0], n[1], n[2]};
	return b->time <= INT64_MAX;
}

// refill adds the tokens that the bucket has regained by now. Its time never moves back, or a clock that steps back and forth would be credited
// with the same interval twice.
static void refill(struct bucket *b, const struct request *q, uint64_t now) {
	// An earlier call may have had another limit or period.
	if (b->used > q->limit) b->used = q->limit;
	if (b->fraction >= q->period_ms) b->fraction = 0;

	uint64_t elapsed = now > b->time ? now - b->time : 0;
	b->time += elapsed;
	uint64_t gained = b->fraction + (elapsed < q->period_ms ? elapsed : q->period_ms) * q->limit;
	if (gained / q->period_ms >= b->used)
		b->used = b->fraction = 0;
	else
		b->used -= gained / q->period_ms, b->fraction = gained % q->period_ms;
}

// wait_ms returns how long after now the bucket will have regained n tokens, where n is from 1 to the limit.
static uint64_t wait_ms(const struct bucket *b, const struct request *q, uint64_t n, uint64_t now) {
	return b->time - now + (n * q->period_ms - b->fraction + q->limit - 1) / q->limit;
}

static void store(struct kv_record *r, const struct bucket *b, uint64_t ttl_ms) {
	static char value[64];
	char *at = kv_format_text(kv_format_number(value, b->used), " ");
	at = kv_format_text(kv_format_number(at, b->fraction), " ");
	at = kv_format_number(at, b->time);
	kv_record_set_with_ttl(r, value, (uint32_t)(at - value), ttl_ms < MAX_TTL_MS ? ttl_ms : MAX_TTL_MS);
}

static int32_t answer(struct kv_call *c, uint64_t remaining, uint64_t retry_after_ms) {
	static char reply[128];
	char *at = kv_format_text(reply, retry_after_ms ? "{\"allowed\":false" : "{\"allowed\":true");
	at = kv_format_number(kv_format_text(at, ",\"remaining\":"), remaining);
	at = kv_format_number(kv_format_text(at, ",\"retry_after_ms\":"), retry_after_ms);
	at = kv_format_text(at, "}");
	return kv_reply(c, reply, (uint32_t)(at - reply));
}

static int32_t take(struct kv_call *c) {
	struct request q;
	struct bucket b;
	if (c->n != 1) return kv_refuse(c, "name exactly one key");
	if (!parse_request(c, &q)) return kv_refuse(c, "the argument must be LIMIT PERIOD_MS [COST], with a limit and a period from 1 to 4294967295");
	if (q.cost < 1 || q.cost > q.limit) return kv_refuse(c, "the cost must be from 1 to the limit");
	if (!parse_bucket(&c->record[0], &b)) return kv_refuse(c, "the key's value is not a token bucket: use another key");

	refill(&b, &q, c->now);
	uint64_t remaining = q.limit - b.used;
	// A denied request writes nothing, so a client that floods the limiter causes no commits.
	if (q.cost > remaining) return answer(c, remaining, wait_ms(&b, &q, q.cost - remaining, c->now));
	b.used += q.cost;
	store(&c->record[0], &b, wait_ms(&b, &q, b.used, c->now));
	return answer(c, remaining - q.cost, 0);
}

KVNODE_COMMAND(take)
