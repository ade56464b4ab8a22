// text-merge merges texts against their base. docs/guides/documents.md has its rules.
#include "text.h"
#include "versions.h"

KV_THREE_WAY

// A file is binary if it has a control character among its first SNIFFED_BYTES, or a zero byte among its first SEARCHED_BYTES, as in git.
enum { SNIFFED_BYTES = 256, SEARCHED_BYTES = 8000 };

static struct {
	enum text_rule text;
	bool has_text_rule, is_manual, is_delete_wins;
} rules;

static struct buffer line_number;

// skip removes white space and a token from the start of a configuration, and reports whether the token was there.
static bool skip(struct span *config, struct span token) {
	while (config->len > 0 && kv_index((const uint8_t *)" \t\r\n", 4, *config->at) < 4) config->at++, config->len--;
	if (!begins_with(*config, token)) return false;
	config->at += token.len, config->len -= token.len;
	return true;
}

static bool read_rule(struct span *config) {
	const struct span names[] = {[BY_LINES] = SPAN("\"lines\""), [BY_WORDS] = SPAN("\"text\""), [AS_PROSE] = SPAN("\"prose\"")};
	if (skip(config, SPAN("\"manual\""))) return rules.is_manual = true;
	if (skip(config, SPAN("\"delete-wins\""))) return rules.is_delete_wins = true;
	for (enum text_rule rule = BY_LINES; rule <= AS_PROSE && !rules.has_text_rule; rule++)
		if (skip(config, names[rule])) return rules.text = rule, rules.has_text_rule = true;
	return false;
}

// read_rules reads one rule, or a list of them.
static bool read_rules(struct span *config) {
	if (!skip(config, SPAN("["))) return read_rule(config);
	do {
		if (!read_rule(config)) return false;
	} while (skip(config, SPAN(",")));
	return skip(config, SPAN("]"));
}

static void read_config(struct kv_frame *f) {
	struct span config = {f->arg, f->arg_len};
	rules.text = BY_WORDS, rules.has_text_rule = rules.is_manual = rules.is_delete_wins = false;
	if (config.len == 0) return;
	bool is_valid = skip(&config, SPAN("{"));
	if (is_valid && skip(&config, SPAN("\"\""))) is_valid = skip(&config, SPAN(":")) && read_rules(&config);
	if (!is_valid || !skip(&config, SPAN("}")) || !skip(&config, SPAN("")) || config.len > 0)
		fail("text-merge has rules only for the whole text: one of lines, text and prose, and also manual and delete-wins. "
		     "Write them as {\"\":\"prose\"} or {\"\":[\"prose\",\"delete-wins\"]}");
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
	if (rules.is_manual)
		fail_about(SPAN("the changes overlap at line "), contents(&line_number), SPAN(": choose a version, or write the merged text"));
	else
		report_overlap(contents(&line_number));
}

// is_binary is false for UTF-16, in which most characters have a zero byte. Logs have the controls from backspace to carriage return, and escape.
static bool is_binary(struct span file) {
	if (is_utf16(file)) return false;
	for (uint32_t i = 0; i < min(file.len, SNIFFED_BYTES); i++)
		if (file.at[i] < ' ' && !is_between(file.at[i], '\b', '\r') && file.at[i] != 0x1b) return true;
	uint32_t searched = min(file.len, SEARCHED_BYTES);
	return kv_index(file.at, searched, 0) < searched || begins_with(file, SPAN("%PDF-"));
}

static struct span merge_texts(const struct span in[3]) {
	struct buffer out = {0};
	begin_classes(size_of(in));
	if (!reserve(&out, 0)) return in[NEWER]; // an empty result is not a delete
	merge_text(in, is_utf16(in[NEWER]) ? BY_LINES : rules.text, &out, overlap_at);
	return contents(&out);
}

static struct span merge_pair(const struct span in[3], uint32_t first) {
	(void)first;
	if (is_same(in[OLDER], in[NEWER])) return in[NEWER];
	if (!is_base_known()) return fail(UNKNOWN_BASE), in[NEWER];
	if (is_same(in[OLDER], in[BASE])) return in[NEWER];
	if (is_same(in[NEWER], in[BASE])) return in[OLDER];
	if (!in[OLDER].at || !in[NEWER].at) {
		struct span edited = in[in[NEWER].at ? NEWER : OLDER];
		if (is_same(without_last_end(edited), without_last_end(in[BASE]))) return (struct span){0};
		return overlap_at(1), rules.is_delete_wins ? (struct span){0} : edited;
	}
	// A mixture of their lines would be valid in neither encoding.
	if (is_utf16(in[OLDER]) != is_utf16(in[NEWER])) return overlap_at(1), in[NEWER];
	if (is_binary(in[OLDER]) || is_binary(in[NEWER])) return overlap_at(1), in[NEWER];
	return merge_texts(in);
}

int32_t kv_handle(struct kv_frame *f) {
	begin_call(f);
	begin_texts();
	line_number = (struct buffer){0};
	read_config(f);
	return merge_versions(f);
}
