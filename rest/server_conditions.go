package rest

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// condition is what the headers of a write ask for.
type condition struct {
	// context is the token of Kvnode-Context.
	context string
	// tags are the opaque parts of If-Match, the weak ones left out.
	tags []string
	// isMatch says that there is an If-Match with tags.
	isMatch bool
	// exists is what a star asks for: that the key is there, or is not; nil without a star.
	exists *bool
}

func conditionOf(r *http.Request) (c condition, err error) {
	contexts, match, noneMatch := r.Header[headerContext], headerLines(r, "If-Match"), headerLines(r, "If-None-Match")
	if moreThanOne(contexts, match, noneMatch) {
		return c, fmt.Errorf("%w: give one of %s, If-Match and If-None-Match", ErrBadRequest, headerContext)
	}
	switch {
	case len(contexts) > 0:
		if c.context = strings.Trim(strings.TrimSpace(contexts[0]), `"`); c.context == "" {
			c.exists = new(false) // a client that has seen nothing may replace nothing
		}
	case isStar(match), isStar(noneMatch):
		c.exists = new(isStar(match))
	case len(noneMatch) > 0:
		return c, fmt.Errorf("%w: If-None-Match of a write is *, meaning that the key must be absent, not %q", ErrBadRequest, noneMatch)
	case len(match) > 0:
		c.isMatch = true
		c.tags, err = strongTags(match)
	}
	return c, err
}

// headerLines returns what a header says, in however many lines. The name is in canonical form.
func headerLines(r *http.Request, header string) []string {
	return slices.DeleteFunc(slices.Clone(r.Header[header]), func(line string) bool { return strings.TrimSpace(line) == "" })
}

func moreThanOne(headers ...[]string) bool {
	return len(slices.DeleteFunc(headers, func(lines []string) bool { return len(lines) == 0 })) > 1
}

func isStar(lines []string) bool { return len(lines) == 1 && strings.TrimSpace(lines[0]) == "*" }

// writeIf writes if the condition holds.
func writeIf(r *http.Request, c condition, write writeFunc) (kv.Written, error) {
	switch {
	case c.context != "":
		return write(r.Context(), []kv.WriteOption{kv.WithContext(c.context)})
	case c.isMatch:
		return writeIfMatch(r, c.tags, write)
	case c.exists == nil:
		return write(r.Context(), nil)
	case *c.exists:
		return write(r.Context(), []kv.WriteOption{kv.IfPresent()})
	default:
		return write(r.Context(), []kv.WriteOption{kv.IfAbsent()})
	}
}

// unmatchedTagError is a kv.ErrBadContext of If-Match: a tag that nobody here has given is one that does not match (RFC 9110, section 13.1.1).
type unmatchedTagError struct{ error }

func (u unmatchedTagError) Unwrap() error { return u.error }

func writeIfMatch(r *http.Request, tags []string, write writeFunc) (kv.Written, error) {
	if len(tags) == 0 {
		return kv.Written{}, unmatchedTagError{fmt.Errorf("%w: a weak tag (W/) never matches; send the ETag as it was received", kv.ErrBadContext)}
	}
	written, err := write(r.Context(), []kv.WriteOption{kv.IfUnchanged(strings.Join(tags, " "))})
	if errors.Is(err, kv.ErrBadContext) {
		err = unmatchedTagError{err}
	}
	return written, err
}

// strongTags returns what the strong ones of some entity tags hold, as the store knows it: without the name of a view.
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

// checkReadMatches honours the If-Match of a read.
func checkReadMatches(r *http.Request, tag string) error {
	if lines := headerLines(r, "If-Match"); len(lines) > 0 && !isTagged(lines, tag) {
		return fmt.Errorf("%w: the key's ETag is not one of those in If-Match", kv.ErrConflict)
	}
	return nil
}

// isTagged compares weakly (RFC 9110, section 13.1.2): a proxy that compresses turns tags into weak ones. What is no tag matches nothing.
func isTagged(lines []string, tag string) bool {
	tags, err := parseTags(lines)
	return isStar(lines) || err == nil && slices.ContainsFunc(tags, func(one string) bool { return strings.TrimPrefix(one, "W/") == tag })
}

// parseTags reads a list of entity tags, which may take several lines (RFC 9110, sections 5.6.1 and 8.8.3). They keep their quotes, and W/ if they are weak.
func parseTags(lines []string) (tags []string, err error) {
	const space = " \t,"
	header := strings.Join(lines, ",")
	for rest := strings.TrimLeft(header, space); rest != ""; rest = strings.TrimLeft(rest, space) {
		opaque, opened := strings.CutPrefix(strings.TrimPrefix(rest, "W/"), `"`)
		end := strings.IndexByte(opaque, '"')
		if !opened || end < 0 || strings.ContainsAny(opaque[:end], " \t") {
			return nil, fmt.Errorf("%w: %q is no list of ETags as they were received, in double quotes", ErrBadRequest, header)
		}
		size := len(rest) - len(opaque) + end + 1
		tags, rest = append(tags, rest[:size]), rest[size:]
	}
	return tags, nil
}
