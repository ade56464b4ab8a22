package backend

import (
	"fmt"
	"unicode/utf8"

	"github.com/kvnode/kvnode/kv"
)

// glob is a compiled glob: '*' matches any text, '?' one character, '[a-z]' and '[^a-z]' a class,
// and '\' escapes the next character.
type glob struct {
	tokens []globToken
	// isBinary is set if the pattern is not valid UTF-8. Each byte of the pattern and the text is
	// then a character, so that a prefix may end in the middle of a multi-byte sequence.
	isBinary bool
}

type globToken struct {
	kind globKind
	char rune
	// ranges holds the ranges of a class as pairs of low and high.
	ranges []rune
}

type globKind byte

const (
	globChar globKind = iota
	globOne
	globStar
	globClass
	globNotClass
)

// parseGlob compiles a glob. The error wraps kv.ErrBadPattern.
func parseGlob(s string) (glob, error) {
	g := glob{isBinary: !utf8.ValidString(s)}
	for rest := s; rest != ""; {
		t, n, err := g.nextToken(rest)
		if err != nil {
			return glob{}, fmt.Errorf("%w %q: %w", kv.ErrBadPattern, s, err)
		}
		g.tokens = append(g.tokens, t)
		rest = rest[n:]
	}
	return g, nil
}

func (g glob) nextToken(s string) (globToken, int, error) {
	switch s[0] {
	case '*':
		return globToken{kind: globStar}, 1, nil
	case '?':
		return globToken{kind: globOne}, 1, nil
	case '[':
		return g.classToken(s)
	case '\\':
		if len(s) == 1 {
			return globToken{}, 0, errGlobBackslash
		}
		r, n := g.decodeChar(s[1:])
		return globToken{char: r}, n + 1, nil
	}
	r, n := g.decodeChar(s)
	return globToken{char: r}, n, nil
}

// classToken compiles the bracket expression at the start of s.
func (g glob) classToken(s string) (globToken, int, error) {
	t, i := globToken{kind: globClass}, 1
	if i < len(s) && (s[i] == '^' || s[i] == '!') {
		t.kind = globNotClass
		i++
	}
	for i < len(s) && (s[i] != ']' || len(t.ranges) == 0) {
		low, high, n, err := g.classRange(s[i:])
		if err != nil {
			return t, 0, err
		}
		t.ranges = append(t.ranges, low, high)
		i += n
	}
	if i >= len(s) {
		return t, 0, errGlobBracket
	}
	return t, i + 1, nil
}

// classRange reads one character or one range of a class.
func (g glob) classRange(s string) (low, high rune, n int, err error) {
	low, n, err = g.classChar(s)
	if err != nil || n+1 >= len(s) || s[n] != '-' || s[n+1] == ']' {
		return low, low, n, err
	}
	high, m, err := g.classChar(s[n+1:])
	if err == nil && high < low {
		err = errGlobRange
	}
	return low, high, n + 1 + m, err
}

func (g glob) classChar(s string) (rune, int, error) {
	if s[0] != '\\' {
		r, n := g.decodeChar(s)
		return r, n, nil
	}
	if len(s) == 1 {
		return 0, 0, errGlobBackslash
	}
	r, n := g.decodeChar(s[1:])
	return r, n + 1, nil
}

// invalidByte is added to a byte that is not valid UTF-8, to make it a rune distinct from all
// characters.
const invalidByte = utf8.MaxRune + 1

func (g glob) decodeChar(s string) (rune, int) {
	r, n := utf8.DecodeRuneInString(s)
	if r == utf8.RuneError && n == 1 || g.isBinary && n > 1 {
		return invalidByte + rune(s[0]), 1
	}
	return r, n
}

// match reports whether the whole text matches. It backtracks only to the last star, so it takes at
// most len(g.tokens) * len(text) steps.
func (g glob) match(text string) bool {
	at, pos := 0, 0
	star, starPos := -1, 0
	for pos < len(text) {
		r, n := g.decodeChar(text[pos:])
		switch {
		case at < len(g.tokens) && g.tokens[at].kind == globStar:
			star, starPos = at, pos
			at++
		case at < len(g.tokens) && g.tokens[at].matches(r):
			at++
			pos += n
		case star >= 0:
			_, n = g.decodeChar(text[starPos:])
			starPos += n
			at, pos = star+1, starPos
		default:
			return false
		}
	}
	for at < len(g.tokens) && g.tokens[at].kind == globStar {
		at++
	}
	return at == len(g.tokens)
}

func (t globToken) matches(r rune) bool {
	switch t.kind {
	case globChar:
		return t.char == r
	case globOne:
		return true
	case globClass:
		return t.inClass(r)
	case globNotClass:
		return !t.inClass(r)
	case globStar:
		return false
	}
	return false
}

func (t globToken) inClass(r rune) bool {
	for i := 0; i < len(t.ranges); i += 2 {
		if t.ranges[i] <= r && r <= t.ranges[i+1] {
			return true
		}
	}
	return false
}

// prefix returns the literal prefix with which every match starts.
func (g glob) prefix() string {
	var b []byte
	for _, t := range g.tokens {
		if t.kind != globChar {
			break
		}
		if t.char > utf8.MaxRune {
			b = append(b, byte(t.char-invalidByte))
			continue
		}
		b = utf8.AppendRune(b, t.char)
	}
	return string(b)
}
