package quota

import (
	"path"
	"slices"
	"strings"
)

// Template is a grant whose prefix may contain claims. Package issuer implements it.
type Template interface {
	// String returns the grant as TABLES or TABLES:PREFIX.
	String() string
	// PrefixOf returns the prefix by which some token could be granted a key.
	PrefixOf(key string) (prefix string, ok bool)
}

// Grant is a write grant of an issuer, with that issuer's stored_bytes.
type Grant struct {
	Template

	Limit int64
}

func (g Grant) covers(table string) bool {
	pattern, _, _ := strings.Cut(g.String(), ":")
	matches, _ := path.Match(pattern, table) // the users file has no bad pattern
	return matches
}

// Rules has the write grants of one version of the users file. It is immutable, and nil has none.
type Rules struct{ Grants []Grant }

// Of returns the grants that cover a table.
func (r *Rules) Of(table string) []Grant {
	if r == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.Grants), func(g Grant) bool { return !g.covers(table) })
}

// Owner returns the longest prefix to which a key belongs, or "", and the highest limit on it.
func (r *Rules) Owner(table, key string) (owner string, limit int64) {
	for _, g := range r.Of(table) {
		if prefix, _ := g.PrefixOf(key); prefix != "" {
			owner = max(owner, prefix)
			limit = max(limit, g.Limit)
		}
	}
	return owner, limit
}
