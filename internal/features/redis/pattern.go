package redis

import (
	"fmt"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// maxPatternBytes allows the longest key with every byte escaped.
const maxPatternBytes = 2 * kv.MaxKeyBytes

// maxMatchSteps take about a quarter of a second. No single key or channel needs as many.
const maxMatchSteps = 50_000_000

// Pattern is a glob over bytes, with the syntax of Redis: *, ?, [a-z], [^a] and \ to escape.
type Pattern string

// ParsePattern refuses only a pattern that is too long.
func ParsePattern(arg []byte) (Pattern, Error) {
	if len(arg) > maxPatternBytes {
		return "", Error(fmt.Sprintf("ERR a pattern has at most %d bytes", maxPatternBytes))
	}
	return Pattern(arg), ""
}

// Matches reports whether the pattern matches all of a text. Only the latest star is ever retried, so
// the time is at most the product of the two lengths.
func (p Pattern) Matches(text string) bool { return p.match(text, new(int)) }

// match adds the bytes of the pattern that it examines to steps, and gives up beyond maxMatchSteps.
func (p Pattern) match(text string, steps *int) bool {
	if text == "" {
		return p == "" || p == "*" // as in HSCAN of Redis, where even ** needs a byte
	}
	var afterStar Pattern
	retry := -1
	for i := 0; i < len(text); {
		if p != "" && p[0] == '*' {
			rest := Pattern(strings.TrimLeft(string(p), "*"))
			*steps += len(p) - len(rest)
			p, afterStar, retry = rest, rest, i
			if p == "" {
				return true
			}
			continue
		}
		rest, isMatch := p.cut(text[i])
		*steps += len(p) - len(rest)
		switch {
		case *steps > maxMatchSteps:
			return false
		case isMatch:
			p, i = rest, i+1
		case retry < 0:
			return false
		default:
			retry++
			p, i = afterStar, retry
		}
	}
	*steps += len(p)
	return strings.TrimLeft(string(p), "*") == ""
}

// cut matches the first element, which is not a star, against one byte.
func (p Pattern) cut(c byte) (rest Pattern, isMatch bool) {
	switch {
	case p == "":
		return p, false
	case p[0] == '[' && len(p) > 1 && p[1] == '^':
		rest, isMatch = p[2:].cutClass(c)
		return rest, !isMatch
	case p[0] == '[':
		return p[1:].cutClass(c)
	case p[0] == '\\' && len(p) > 1:
		return p[2:], p[1] == c
	}
	return p[1:], p[0] == '?' || p[0] == c
}

// cutClass is cut after an opening bracket. The closing one may be missing.
func (p Pattern) cutClass(c byte) (rest Pattern, isMatch bool) {
	for p != "" {
		switch {
		case p[0] == '\\' && len(p) > 1:
			p, isMatch = p[2:], isMatch || p[1] == c
		case p[0] == ']':
			return p[1:], isMatch
		case len(p) > 2 && p[1] == '-':
			p, isMatch = p[3:], isMatch || min(p[0], p[2]) <= c && c <= max(p[0], p[2])
		default:
			p, isMatch = p[1:], isMatch || p[0] == c
		}
	}
	return p, isMatch
}
