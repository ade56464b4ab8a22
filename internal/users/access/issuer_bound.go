package access

import (
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
)

// A node of release 0.2.0 refuses a users file with an unknown field, and all nodes need the same file. So an issuer's
// entry can also refuse bound tokens with this comment. That release ignores it, and its command line preserves it. It
// is not part of the fingerprint, which both releases must agree on.
const (
	boundTokensDirective = "kvnode:refuse_bound_tokens"
	directivePath        = ".audience" // every entry has this field
)

// RefusesBoundTokens reports whether the entry has RefuseBoundTokens, or the comment of SetBoundTokensDirective.
func (i *Issuer) RefusesBoundTokens() bool {
	for _, comments := range i.comments {
		if slices.ContainsFunc(comments, func(c *yaml.Comment) bool { return slices.ContainsFunc(c.Texts, isDirective) }) {
			return true
		}
	}
	return i.RefuseBoundTokens
}

// SetBoundTokensDirective adds or removes the comment "# kvnode:refuse_bound_tokens". It has the effect of
// RefuseBoundTokens, but nodes of release 0.2.0 ignore it instead of refusing the file.
func (i *Issuer) SetBoundTokensDirective(isSet bool) {
	for path, comments := range i.comments {
		for _, c := range comments {
			c.Texts = slices.DeleteFunc(c.Texts, isDirective)
		}
		i.comments[path] = slices.DeleteFunc(comments, func(c *yaml.Comment) bool { return len(c.Texts) == 0 })
	}
	if !isSet {
		return
	}
	if i.comments == nil {
		i.comments = yaml.CommentMap{}
	}
	i.comments[directivePath] = append(i.comments[directivePath], yaml.HeadComment(" "+boundTokensDirective))
}

func isDirective(comment string) bool { return strings.TrimSpace(comment) == boundTokensDirective }
