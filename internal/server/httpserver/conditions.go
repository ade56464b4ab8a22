package httpserver

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// condition is the precondition in the headers of a write.
type condition struct {
	// context is the value of Kvnode-Context.
	context string
	// tags holds the strong entity tags of If-Match, without quotes.
	tags []string
	// isMatch is set if If-Match lists tags, even if all of them are weak.
	isMatch bool
	// exists is true for If-Match: *, false for If-None-Match: *, and nil otherwise.
	exists *bool
}

func conditionOf(r *http.Request) (c condition, err error) {
	contexts, match, noneMatch := r.Header[httpwire.HeaderContext], headerLines(r, "If-Match"), headerLines(r, "If-None-Match")
	if moreThanOne(contexts, match, noneMatch) {
		return c, fmt.Errorf("%w: give one of %s, If-Match and If-None-Match", rest.ErrBadRequest, httpwire.HeaderContext)
	}
	switch {
	case len(contexts) > 0:
		if c.context = strings.Trim(strings.TrimSpace(contexts[0]), `"`); c.context == "" {
			c.exists = new(false) // an empty context has seen no version, so it may replace none
		}
	case isStar(match), isStar(noneMatch):
		c.exists = new(isStar(match))
	case len(noneMatch) > 0:
		return c, fmt.Errorf("%w: If-None-Match of a write is *, meaning that the key must be absent, not %q", rest.ErrBadRequest, noneMatch)
	case len(match) > 0:
		c.isMatch = true
		c.tags, err = strongTags(match)
	}
	return c, err
}

// headerLines returns the non-blank lines of a header, whose name must be in canonical form.
func headerLines(r *http.Request, header string) []string {
	return slices.DeleteFunc(slices.Clone(r.Header[header]), func(line string) bool { return strings.TrimSpace(line) == "" })
}

func moreThanOne(headers ...[]string) bool {
	return len(slices.DeleteFunc(headers, func(lines []string) bool { return len(lines) == 0 })) > 1
}

func isStar(lines []string) bool { return len(lines) == 1 && strings.TrimSpace(lines[0]) == "*" }

// applyTo returns options with the condition.
func (c condition) applyTo(o kv.WriteOptions) kv.WriteOptions {
	o.Context, o.Exists = c.context, c.exists
	if c.isMatch {
		o.Context, o.Unchanged = strings.Join(c.tags, " "), true
	}
	return o
}

// writeIf calls write with options that include the condition.
func writeIf(r *http.Request, c condition, o kv.WriteOptions, write writeFunc) (kv.Written, error) {
	if c.isMatch && len(c.tags) == 0 {
		return kv.Written{}, unmatchedTagError{fmt.Errorf("%w: a weak tag (W/) never matches; send the ETag as it was received or, "+
			"if it was weak then, resolve the key's conflict", kv.ErrBadContext)}
	}
	written, err := write(r.Context(), c.applyTo(o))
	if c.isMatch && errors.Is(err, kv.ErrBadContext) {
		err = unmatchedTagError{err}
	}
	return written, err
}

// unmatchedTagError wraps a kv.ErrBadContext caused by If-Match. A tag that this store never issued
// simply does not match, so the status is 412 and not 400 (RFC 9110, section 13.1.1).
type unmatchedTagError struct{ error }

func (u unmatchedTagError) Unwrap() error { return u.error }

// strongTags returns the strong entity tags in the form that the store knows: without quotes and
// without the "~view" suffix.
func strongTags(lines []string) ([]string, error) {
	tags, err := parseTags(lines)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, tag := range tags {
		if opaque, isStrong := strings.CutPrefix(tag, `"`); isStrong {
			token, _, _ := strings.Cut(strings.TrimSuffix(opaque, `"`), "~")
			out = append(out, token)
		}
	}
	return out, nil
}

// checkReadMatches evaluates the If-Match header of a read.
func checkReadMatches(r *http.Request, tag string) error {
	if lines := headerLines(r, "If-Match"); len(lines) > 0 && !isTagged(lines, tag) {
		return fmt.Errorf("%w: the key's ETag is not one of those in If-Match", kv.ErrConflict)
	}
	return nil
}

// isTagged reports whether the header lines match the tag. It uses weak comparison (RFC 9110,
// section 13.1.2), because a compressing proxy makes tags weak. A malformed header matches nothing.
func isTagged(lines []string, tag string) bool {
	if len(lines) == 0 {
		return false
	}
	tags, err := parseTags(lines)
	return isStar(lines) || err == nil && slices.ContainsFunc(tags, func(one string) bool { return strings.TrimPrefix(one, "W/") == tag })
}

// parseTags parses a list of entity tags, which may span several lines (RFC 9110, sections 5.6.1
// and 8.8.3). The tags keep their quotes and any W/ prefix.
func parseTags(lines []string) (tags []string, err error) {
	const space = " \t,"
	header := strings.Join(lines, ",")
	for left := strings.TrimLeft(header, space); left != ""; left = strings.TrimLeft(left, space) {
		opaque, opened := strings.CutPrefix(strings.TrimPrefix(left, "W/"), `"`)
		end := strings.IndexByte(opaque, '"')
		if !opened || end < 0 || strings.ContainsAny(opaque[:end], " \t") {
			return nil, fmt.Errorf("%w: %q is not a list of ETags as they were received, in double quotes", rest.ErrBadRequest, header)
		}
		size := len(left) - len(opaque) + end + 1
		tags, left = append(tags, left[:size]), left[size:]
	}
	return tags, nil
}
