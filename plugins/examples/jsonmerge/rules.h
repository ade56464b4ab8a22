// The configuration of json-merge: an object that maps JSON Pointers (RFC 6901), in which "*" matches any member or element, to rules.
#ifndef RULES_H
#define RULES_H

#include "parse.h"

enum action { BY_DEFAULT, SUM, MAXIMUM, MINIMUM, SET, LIST, LINES, TEXT, PROSE, NEWEST, MANUAL, BY_ID };

static inline bool is_text_action(enum action action) { return action >= LINES && action <= PROSE; }

enum { MAX_INPUTS = 32 };

// A rule is all that the configuration says about one path. One that has only delete-wins, edit-wins or own has no action.
struct rule {
	enum action action;
	bool is_manual, is_delete_wins, is_edit_wins, is_own;
	struct span path; // if is_own, or if it has inputs
	struct span id;   // the member that BY_ID matches elements by
	struct span *tokens;
	uint32_t depth;
	// A derived field has the names of its inputs. Its rank is higher than theirs, if they are derived too.
	struct span *inputs;
	uint32_t num_inputs, rank;
};

// A scope is one place in the result, with what the configuration says about it.
struct scope {
	const struct rule *rule;    // or null
	const struct rule *own;     // the plugin's own rule, or null
	const struct rule *removal; // the rule delete-wins or edit-wins, or null
	const struct rule **deeper; // the rules whose paths lead through this place
	uint32_t num_deeper, depth;
	uint32_t name, index;       // the class of a member's name, or 0 and the index of an element
	bool is_manual, has_manual; // an overlap here is an error; one somewhere below is
	bool has_sum, has_cells;    // a sum applies here or below; the children are summed or compared
	bool has_prose;             // the rule prose applies below
	bool has_own;               // the rule own applies below
	bool has_derived;           // a field below is derived
	bool derives;               // one of its own members is
	bool has_built_in;          // a built-in rule applies below
	bool is_new;                // it has sums below it, and is not in the base
	// For field stamps.
	bool is_located;    // its place has been hashed
	bool has_unique_id; // no other object has the ID of the nearest element around it
	uint32_t element;   // a node of this element, if it is matched by its ID
};

// The scope of each level down to the current place, which share the memory for their lists.
static struct scope *scopes;
static struct buffer index_text;
static bool has_id_rule;
static uint32_t highest_rank;

static inline bool is_wildcard(struct span token) { return token.len == 1 && *token.at == '*'; }

// is_more_specific reports whether, at the first token where only one of two paths has a wildcard, that is the other one.
static inline bool is_more_specific(const struct rule *rule, const struct rule *other) {
	for (uint32_t i = 0; i < rule->depth; i++)
		if (is_wildcard(rule->tokens[i]) != is_wildcard(other->tokens[i])) return is_wildcard(other->tokens[i]);
	return false;
}

static inline struct span field_of(const struct rule *rule) { return rule->tokens[rule->depth - 1]; }

static inline bool derives_in(const struct scope *object, const struct rule *rule) {
	return rule->num_inputs > 0 && rule->depth == object->depth + 1;
}

static uint32_t index_of_input(const struct rule *rule, struct span name) {
	spend(rule->num_inputs * (40ull + min(name.len, 1000)));
	for (uint32_t i = 0; i < rule->num_inputs; i++)
		if (is_same(rule->inputs[i], name)) return i;
	return NONE;
}

// is_derived_or_input reports whether a member of an object is a derived field, or an input of one.
static __attribute__((noinline)) bool is_derived_or_input(const struct scope *object, struct span name) {
	for (uint32_t i = 0; i < object->num_deeper && spend(40); i++) {
		const struct rule *rule = object->deeper[i];
		if (!derives_in(object, rule)) continue;
		if (is_same(field_of(rule), name) || index_of_input(rule, name) != NONE) return true;
	}
	return false;
}

static inline void add_to_scope(struct scope *s, const struct rule *rule) {
	if (rule->depth == s->depth) {
		bool decides_removal = rule->is_delete_wins || rule->is_edit_wins;
		if (decides_removal && (!s->removal || is_more_specific(rule, s->removal))) s->removal = rule;
		if (rule->action != BY_DEFAULT && (!s->rule || is_more_specific(rule, s->rule))) s->rule = rule;
		if (rule->is_own && (!s->own || is_more_specific(rule, s->own))) s->own = rule;
		return;
	}
	s->deeper[s->num_deeper++] = rule;
	s->has_sum |= rule->action == SUM, s->has_manual |= rule->is_manual;
	s->has_own |= rule->is_own;
	s->has_derived |= rule->num_inputs > 0;
	s->derives |= derives_in(s, rule);
	s->has_built_in |= rule->action != BY_DEFAULT || rule->is_delete_wins;
	s->has_prose |= rule->action == PROSE;
	s->has_cells |= rule->depth == s->depth + 1 && rule->action >= SUM && rule->action <= MINIMUM;
}

static inline enum action action_of(const struct scope *s) { return s->rule ? s->rule->action : BY_DEFAULT; }

static inline bool is_delete_wins(const struct scope *s) { return s->removal && s->removal->is_delete_wins; }

static inline void finish_scope(struct scope *s) {
	s->is_manual = s->is_manual || (s->rule && s->rule->is_manual);
	s->has_sum = s->has_sum || action_of(s) == SUM;
	// {"/*":"own","/notes":"prose"} leaves the notes to prose.
	if (s->own && s->rule && is_more_specific(s->rule, s->own)) s->own = 0;
}

// token_of returns the last token of a place's path, which is valid until the next call.
static struct span token_of(const struct scope *s) {
	if (s->name) return bytes_of(s->name);
	index_text.len = 0;
	append_number(&index_text, s->index);
	return call.error ? SPAN("") : contents(&index_text);
}

static __attribute__((noinline)) void apply_rules(const struct scope *parent, struct scope *s) {
	struct span token = {0};
	for (uint32_t i = 0; i < parent->num_deeper; i++) {
		const struct rule *rule = parent->deeper[i];
		struct span expected = rule->tokens[parent->depth];
		if (!token.at && !is_wildcard(expected)) token = token_of(s);
		if (is_wildcard(expected) || is_same(expected, token)) add_to_scope(s, rule), call.fuel -= 160 + 40 * s->depth;
		call.fuel -= 120 + 20 * min(expected.len, token.len);
	}
	finish_scope(s);
}

// enter returns the scope of a member or element. It replaces that of the previous one.
static inline struct scope *enter(struct scope *parent, uint32_t name, uint32_t index) {
	struct scope *s = parent + 1;
	*s = (struct scope){
	    .deeper = parent->deeper + parent->num_deeper, .depth = parent->depth + 1, .name = name, .index = index, .is_manual = parent->is_manual};
	if (parent->num_deeper > 0) apply_rules(parent, s), spend(0);
	return s;
}

// read_path splits a pointer into tokens, and decodes them.
static inline bool read_path(struct rule *rule, struct span path) {
	if (path.len > 0 && *path.at != '/') return false;
	uint32_t slashes = 0;
	for (uint32_t i = 0; i < path.len; i++) slashes += path.at[i] == '/';
	uint8_t *to = allocate(path.len);
	if (!(rule->tokens = allocate(slashes * sizeof(struct span)))) return false;
	for (uint32_t i = 0; i < path.len; i++) {
		uint8_t c = path.at[i];
		if (c == '/') {
			rule->tokens[rule->depth++] = (struct span){to, 0};
			continue;
		}
		if (c == '~' && (++i == path.len || (path.at[i] != '0' && path.at[i] != '1'))) return false;
		*to++ = c == '~' && path.at[i] == '1' ? '/' : c, rule->tokens[rule->depth - 1].len++;
	}
	return true;
}

// action_named returns an action, or BY_DEFAULT if there is none of this name.
static inline enum action action_named(struct rule *rule, struct span name) {
	const struct span names[] = {SPAN("sum"),   SPAN("max"),  SPAN("min"),   SPAN("set"),    SPAN("list"),
	                             SPAN("lines"), SPAN("text"), SPAN("prose"), SPAN("newest"), SPAN("manual")};
	for (enum action action = SUM; action < BY_ID; action++)
		if (is_same(name, names[action - SUM])) return action;
	uint8_t *id = name.len > 3 && begins_with(name, SPAN("id:")) && name.at[3] != ' ' ? allocate(name.len) : 0;
	if (id) rule->id = (struct span){__builtin_memcpy(id, name.at + 3, name.len - 3), name.len - 3};
	return id ? BY_ID : BY_DEFAULT;
}

static inline void read_own(struct rule *rule, uint32_t path) {
	struct buffer copy = {0}; // the classes last only until the documents are parsed
	append(&copy, bytes_of(node(path)->class));
	rule->path = contents(&copy);
	rule->is_own = true;
}

// read_input adds the NAME of from:NAME to a rule.
static void read_input(struct rule *rule, uint32_t path, struct span name) {
	struct span quoted = node(path)->text;
	struct buffer copy = {0};
	append(&copy, name);
	read_own(rule, path);
	if (!rule->inputs) rule->inputs = allocate(MAX_INPUTS * sizeof *rule->inputs);
	if (rule->depth == 0 || is_wildcard(field_of(rule)))
		fail_about(SPAN("the derived field "), quoted, SPAN(" has no name: end its path with one, as in \"/total\""));
	else if (begins_with(name, SPAN("/")) || is_wildcard(name))
		fail_about(SPAN("the inputs of "), quoted, SPAN(" are members of the same object: name them, as in \"lines\""));
	else if (rule->num_inputs == MAX_INPUTS)
		fail_about(SPAN("the derived field "), quoted, SPAN(" has more than 32 inputs: put them into one object"));
	if (!call.error && index_of_input(rule, name) == NONE) rule->inputs[rule->num_inputs++] = contents(&copy);
}

// read_removal reports whether a name is delete-wins or edit-wins, and adds it to a rule.
static inline bool read_removal(struct rule *rule, uint32_t path, struct span name) {
	if (is_same(name, SPAN("delete-wins")))
		rule->is_delete_wins = true;
	else if (is_same(name, SPAN("edit-wins")))
		rule->is_edit_wins = true;
	else
		return false;
	if (rule->is_delete_wins && rule->is_edit_wins)
		fail_about(SPAN("the path "), node(path)->text, SPAN(" has both delete-wins and edit-wins: remove one"));
	return true;
}

// read_action adds what one name says to a rule. Only manual, delete-wins, edit-wins, own and from:NAME go with
// others.
static void read_action(struct rule *rule, uint32_t path, uint32_t name) {
	struct span text = has_kind(name, STRING) ? bytes_of(node(name)->class) : SPAN("");
	if (is_same(text, SPAN("own"))) return read_own(rule, path);
	if (begins_with(text, SPAN("from:"))) return read_input(rule, path, (struct span){text.at + 5, text.len - 5});
	if (read_removal(rule, path, text)) return;
	bool has_action = rule->action != BY_DEFAULT && rule->action != MANUAL;
	enum action action = action_named(rule, text);
	rule->is_manual |= action == MANUAL;
	if (action == BY_DEFAULT)
		fail_about(SPAN("there is no rule "), node(name)->text,
		           SPAN(": use sum, max, min, set, list, id:NAME, lines, text, prose, newest, delete-wins, edit-wins or manual"));
	else if (action != MANUAL && has_action)
		fail_about(SPAN("the rules of the path "), node(path)->text,
		           SPAN(" exclude each other: only manual, delete-wins and edit-wins go with another rule"));
	else if (!has_action)
		rule->action = action;
}

static inline void read_rule(struct rule *rule, uint32_t name) {
	struct span path = node(name)->text;
	uint32_t value = name + 1;
	*rule = (struct rule){0};
	if (!node(name)->class) return fail_about(SPAN("the path "), path, SPAN(" has two rules: remove one, or write both as a list"));
	if (!read_path(rule, bytes_of(node(name)->class)))
		return fail_about(SPAN("the path "), path, SPAN(" is not a JSON Pointer: begin with /, as in \"/items/*/price\", and write ~ as ~0"));
	bool is_list = has_kind(value, ARRAY) && node(value)->next > value + 1;
	for (uint32_t n = value + is_list; n < node(value)->next; n = node(n)->next) read_action(rule, name, n);
	if (rule->num_inputs == 0) return;
	// Two values of a derived field are no overlap, and no reason to call the plugin. Only its inputs are (derived.h).
	rule->is_own = false;
	if (rule->action == BY_DEFAULT || rule->action == MANUAL) rule->action = NEWEST;
}

// is_input_of reports whether one derived field can be an input of another.
static bool is_input_of(const struct rule *input, const struct rule *rule) {
	if (input->num_inputs == 0 || input->depth != rule->depth || !spend(100 * rule->depth)) return false;
	for (uint32_t i = 0; i + 1 < rule->depth; i++) {
		struct span a = input->tokens[i], b = rule->tokens[i];
		if (!is_wildcard(a) && !is_wildcard(b) && !is_same(a, b)) return false;
	}
	return index_of_input(rule, field_of(input)) != NONE;
}

// rank_derived_fields raises ranks until each is above those of its inputs. Only in a cycle do they keep rising.
static __attribute__((noinline)) void rank_derived_fields(struct rule *rules, uint32_t count) {
	for (bool has_risen = true; has_risen && !call.error;) {
		has_risen = false;
		for (struct rule *rule = rules; rule < rules + count; rule++) {
			if (rule->num_inputs == 0 || !spend(40ull * count)) continue;
			for (const struct rule *input = rules; input < rules + count; input++) {
				if (input->rank < rule->rank || !is_input_of(input, rule)) continue;
				rule->rank = input->rank + 1;
				has_risen = true;
			}
			highest_rank = max(highest_rank, rule->rank);
			if (rule->rank < count) continue;
			return fail_about(SPAN("the inputs of \""), rule->path, SPAN("\" lead to a field that is derived from itself"));
		}
	}
}

static inline bool has_own_rules(void) { return scopes->own || scopes->has_own || scopes->has_derived; }

// read_rules reads the call's configuration, and sets the scope of the whole document.
static void read_rules(struct span config) {
	uint32_t root = 0, num_rules = 0;
	index_text = (struct buffer){0}, has_id_rule = false;
	highest_rank = 0;

	if (config.len > 0) {
		begin_classes(config.len), begin_nodes(config.len);
		if (!(root = parse(config, 0))) return fail_to_parse(SPAN("the configuration"), config);
		if (!has_kind(root, OBJECT)) return fail("the configuration must be an object of paths and rules, such as {\"/count\":\"sum\"}");
		for (uint32_t name = root + 1; name < node(root)->next; name = node(name + 1)->next) num_rules++;
	}
	struct rule *rules = allocate(num_rules * sizeof *rules);
	if (!(scopes = allocate((MAX_DEPTH + 2) * sizeof *scopes))) return;
	// A rule is in the list of each level above its last token, and each token takes a byte.
	*scopes = (struct scope){.deeper = allocate(config.len * sizeof(struct rule *))};
	for (uint32_t i = 0, name = root + 1; i < num_rules && !call.error; i++, name = node(name + 1)->next) {
		read_rule(&rules[i], name);
		has_id_rule |= rules[i].action == BY_ID;
		if (!call.error) add_to_scope(scopes, &rules[i]);
	}
	finish_scope(scopes);
	if (scopes->has_derived) rank_derived_fields(rules, num_rules);
}

#endif
