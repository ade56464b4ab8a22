// text-merge merges texts line by line against their base. README.md has its rules.
#include "lines.h"
#include "versions.h"

KV_THREE_WAY

static bool is_manual;
static struct buffer line_number;

// skip removes white space and a token from the start of a configuration, and reports whether the token was there.
static bool skip(struct span *config, struct span token) {
	while (config->len > 0 && kv_index((const uint8_t *)" \t\r\n", 4, *config->at) < 4) config->at++, config->len--;
	if (config->len < token.len || !is_same((struct span){config->at, token.len}, token)) return false;
	config->at += token.len, config->len -= token.len;
	return true;
}

static void read_config(struct kv_frame *f) {
	struct span config = {f->arg, f->arg_len};
	is_manual = false;
	if (config.len == 0) return;
	bool is_valid = skip(&config, SPAN("{"));
	if (skip(&config, SPAN("\"\""))) is_valid = is_manual = is_valid && skip(&config, SPAN(":")) && skip(&config, SPAN("\"manual\""));
	if (!is_valid || !skip(&config, SPAN("}")) || !skip(&config, SPAN("")) || config.len > 0)
		fail("the only rule of text-merge is {\"\":\"manual\"}, which leaves overlaps to a person");
}

static int32_t check_config(struct kv_frame *f) {
	begin_call(f);
	read_config(f);
	return call.error ? kv_fail(f, call.error) : 0;
}

KV_CHECK_CONFIG(check_config)

static void overlap_at(uint32_t line) {
	if (count_unlisted_overlap()) return;
	line_number.len = 0;
	append_number(&line_number, line);
	if (call.error) return;
	if (is_manual)
		fail_about(SPAN("the changes overlap at line "), contents(&line_number), SPAN(": choose a version, or write the merged text"));
	else
		report_overlap(contents(&line_number));
}

static struct span merge_pair(const struct span in[3], uint32_t first) {
	(void)first;
	if (is_same(in[OLDER], in[NEWER])) return in[NEWER];
	if (!is_base_known()) return fail(UNKNOWN_BASE), in[NEWER];
	if (is_same(in[OLDER], in[BASE])) return in[NEWER];
	if (is_same(in[NEWER], in[BASE])) return in[OLDER];
	if (!in[OLDER].at || !in[NEWER].at) return overlap_at(1), in[in[NEWER].at ? NEWER : OLDER];
	struct buffer out = {0};
	merge_lines(in, &out, overlap_at);
	return contents(&out);
}

int32_t kv_handle(struct kv_frame *f) {
	begin_call(f);
	line_number = (struct buffer){0};
	read_config(f);
	return merge_versions(f);
}
