package access

import (
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
)

// boundTokensDirective is a comment with which the users files of releases 0.3.0 and 0.4.0 refuse bound tokens. Unlike
// the field, it is not part of the fingerprint, on which the nodes must agree during an upgrade.
const boundTokensDirective = "kvnode:refuse_bound_tokens"

// RefusesBoundTokens reports whether the entry has RefuseBoundTokens, or the comment with the same effect.
func (i *Issuer) RefusesBoundTokens() bool {
	for _, comments := range i.comments {
		if slices.ContainsFunc(comments, func(c *yaml.Comment) bool { return slices.ContainsFunc(c.Texts, isDirective) }) {
			return true
		}
	}
	return i.RefuseBoundTokens
}

// RemoveBoundTokensDirective removes the comment "# kvnode:refuse_bound_tokens", so that RefuseBoundTokens decides.
func (i *Issuer) RemoveBoundTokensDirective() {
	for path, comments := range i.comments {
		for _, c := range comments {
			c.Texts = slices.DeleteFunc(c.Texts, isDirective)
		}
		i.comments[path] = slices.DeleteFunc(comments, func(c *yaml.Comment) bool { return len(c.Texts) == 0 })
	}
}

func isDirective(comment string) bool { return strings.TrimSpace(comment) == boundTokensDirective }
