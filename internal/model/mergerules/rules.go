// Package mergerules reads the configuration of json-merge, in order to advise people about it.
//
// A configuration maps paths to a rule, or to a list of rules. A path is a JSON Pointer in which "*" matches
// any member or element. The handler alone decides whether a configuration is valid, and what it does. But
// it accepts every well-formed path, so a misspelled one silently has no effect. Check finds such paths, by
// their form (syntax.go) and by comparing them with a sample of the table (sample.go). A node refuses the
// clear cases (mistakes.go).
package mergerules

import (
	"encoding/json"
	"slices"
	"strings"
)

// Handler is the name of the plugin whose configuration this package reads.
const Handler = "json-merge"

const wildcard = "*"

// Rules is a configuration, in the order in which it was written.
type Rules []Rule

// Rule is one path with its rules.
type Rule struct {
	Path  string
	Names []string
}

// Parse returns the rules of a configuration, or none if it has another form.
func Parse(config string) (rules Rules) {
	d := json.NewDecoder(strings.NewReader(config))
	if opening, _ := d.Token(); opening != json.Delim('{') {
		return nil
	}
	for d.More() {
		token, _ := d.Token()
		path, isPath := token.(string)
		var raw json.RawMessage
		if !isPath || d.Decode(&raw) != nil {
			return nil
		}
		if raw[0] != '[' {
			raw = slices.Concat([]byte("["), raw, []byte("]"))
		}
		rule := Rule{Path: path}
		if json.Unmarshal(raw, &rule.Names) != nil {
			return nil
		}
		rules = append(rules, rule)
	}
	return rules
}

// At returns the rules that apply to the value with these tokens. Of two paths that match, the one whose
// first wildcard comes later applies.
func (r Rules) At(tokens []string) (names []string) {
	var best []int
	for _, rule := range r {
		pattern := Tokens(rule.Path)
		if !slices.EqualFunc(pattern, tokens, func(p, token string) bool { return p == wildcard || p == token }) {
			continue
		}
		rank := make([]int, len(pattern)+1) // never empty, so that it beats nil
		for i, p := range pattern {
			if p != wildcard {
				rank[i] = 1
			}
		}
		if slices.Compare(rank, best) > 0 {
			names, best = rule.Names, rank
		}
	}
	return names
}

// With returns a copy in which a path has the given rules.
func (r Rules) With(path string, names ...string) Rules {
	out := slices.Clone(r)
	if i := slices.IndexFunc(out, func(rule Rule) bool { return rule.Path == path }); i >= 0 {
		out[i].Names = names
		return out
	}
	return append(out, Rule{Path: path, Names: names})
}

// String returns the configuration on one line.
func (r Rules) String() string {
	members := make([]string, len(r))
	for i, rule := range r {
		if len(rule.Names) == 1 {
			members[i] = encode(rule.Path) + ":" + encode(rule.Names[0])
		} else {
			members[i] = encode(rule.Path) + ":" + encode(rule.Names)
		}
	}
	return "{" + strings.Join(members, ",") + "}"
}

func encode[T string | []string](v T) string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) //nolint:errchkjson // strings can always be encoded
	return strings.TrimSuffix(b.String(), "\n")
}

// IDMember returns NAME if one of the rules is id:NAME.
func IDMember(names []string) (member string, ok bool) {
	for _, name := range names {
		if member, ok := strings.CutPrefix(name, "id:"); ok {
			return member, true
		}
	}
	return "", false
}

// Tokens splits a JSON Pointer (RFC 6901).
func Tokens(pointer string) []string {
	all := strings.Split(pointer, "/")[1:]
	for i, token := range all {
		all[i] = strings.ReplaceAll(strings.ReplaceAll(token, "~1", "/"), "~0", "~")
	}
	return all
}

// Pointer is the inverse of Tokens.
func Pointer(tokens ...string) string {
	var b strings.Builder
	for _, token := range tokens {
		b.WriteString("/" + strings.ReplaceAll(strings.ReplaceAll(token, "~", "~0"), "/", "~1"))
	}
	return b.String()
}
