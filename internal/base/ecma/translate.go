package ecma

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
)

// These are the insides of character classes. Each ends with a range, so that a '-' after it is a literal.
const (
	spaces    = `\x20\xa0\x{1680}\x{2000}-\x{200a}\x{2028}\x{2029}\x{202f}\x{205f}\x{3000}\x{feff}\t-\r`
	nonSpaces = `\x00-\x08\x0e-\x1f!-\x9f\xa1-\x{167f}\x{1681}-\x{1fff}\x{200b}-\x{2027}\x{202a}-\x{202e}` +
		`\x{2030}-\x{205e}\x{2060}-\x{2fff}\x{3001}-\x{fefe}\x{ff00}-\x{10ffff}`
	everything = `\x00-\x{10ffff}`
)

// A lookaround is translated to a group with one of these names. All other groups lose their names.
const ahead, notAhead, behind, notBehind = "ahead", "notAhead", "behind", "notBehind"

var (
	errBackreference = errors.New("backreferences cannot be checked in bounded time, so list the alternatives")

	groupName     = regexp.MustCompile(`^\(\?P?<[^>=!()]+>`)
	dotFlag       = regexp.MustCompile(`^\(\?[imU-]*s`)
	posixClass    = regexp.MustCompile(`^\[:\^?[a-z]+:\]`)
	quotation     = regexp.MustCompile(`^(?s)\\Q.*?(?:\\E|$)`)
	unicodeEscape = regexp.MustCompile(`^\\u(?:[[:xdigit:]]{4}|\{[[:xdigit:]]{1,6}\})`)
	controlEscape = regexp.MustCompile(`^\\c[A-Za-z]`)
	propertyKind  = regexp.MustCompile(`^\\[pP]\{(?:Script|sc|General_Category|gc)=`)
	backreference = regexp.MustCompile(`^\\(?:k<|[1-9])`)
	scriptEscape  = regexp.MustCompile(`^\\[pP]\{(?:Script|sc)=\w+\}`)
	// pairedBrackets matches a pattern that has no stray bracket if each class ends at its first ']', as in ECMA-262.
	pairedBrackets = regexp.MustCompile(`^(?s)(?:\\.|\[(?:\\.|[^\]\\])*\]|[^\[\]\\])*$`)
	// bracketClass is how RE2 begins a class with both brackets. In ECMA-262 it could never match.
	bracketClass = regexp.MustCompile(`(?:^|[^\\])\[(?:\]\[|\^\]\[\])`)
)

// dialect says how to read what ECMA-262 and RE2 read differently.
type dialect struct {
	// hasEmptyClasses lets [^] and [] be whole classes even where RE2 could read on, as in [^]*[.!?].
	hasEmptyClasses bool
}

// translator rewrites a pattern in the syntax of RE2. It copies what it does not know, for the parser to refuse.
type translator struct {
	dialect dialect
	// rest is what has not been read yet, and taken is what takeMatch has read last.
	rest, taken string
	// isRE2 is set if the pattern is also valid in RE2.
	isRE2     bool
	isInClass bool
	// hasDotFlag is set after RE2's flag s, which then decides what a dot matches.
	hasDotFlag bool
}

func translate(text string, d dialect) (string, error) {
	t := translator{dialect: d, rest: text, isRE2: isRE2(text)}
	var out strings.Builder
	for t.rest != "" {
		switch {
		case !t.isRE2 && !t.isInClass && backreference.MatchString(t.rest): // in RE2, \12 is an octal escape
			return "", errBackreference
		case t.rest[0] == '\\':
			out.WriteString(t.escape())
		case t.isInClass:
			out.WriteString(t.classItem())
		case t.rest[0] == '(':
			out.WriteString(t.openGroup())
		case t.take("["):
			out.WriteString(t.openClass())
		case !t.hasDotFlag && t.take("."):
			out.WriteString(`[^\n\r\x{2028}\x{2029}]`)
		default:
			out.WriteString(t.takeBytes(1))
		}
	}
	return out.String(), nil
}

func (t *translator) take(prefix string) (found bool) {
	t.rest, found = strings.CutPrefix(t.rest, prefix)
	return found
}

func (t *translator) takeMatch(form *regexp.Regexp) (found bool) {
	t.taken = t.takeBytes(len(form.FindString(t.rest)))
	return t.taken != ""
}

func (t *translator) takeBytes(n int) string {
	taken := t.rest[:min(n, len(t.rest))]
	t.rest = t.rest[len(taken):]
	return taken
}

func (t *translator) escape() string {
	switch {
	case t.take(`\s`):
		return t.class(spaces)
	case t.take(`\S`):
		return t.class(nonSpaces)
	case t.isInClass && t.take(`\b`):
		return literal('\b')
	case t.takeMatch(unicodeEscape):
		return literal(t.joinSurrogates(runeOf(t.taken)))
	case t.takeMatch(controlEscape):
		return literal(rune(t.taken[2] % 32))
	case t.takeMatch(scriptEscape):
		return t.script(t.taken)
	case t.takeMatch(propertyKind):
		return t.taken[:len(`\p{`)]
	case t.takeMatch(quotation):
		return t.taken
	}
	return t.takeBytes(2)
}

// joinSurrogates also reads the next escape if the two are a surrogate pair.
func (t *translator) joinSurrogates(first rune) rune {
	next := unicodeEscape.FindString(t.rest)
	if joined := utf16.DecodeRune(first, runeOf(next)); joined != unicode.ReplacementChar {
		t.take(next)
		return joined
	}
	return first
}

// runeOf decodes a match of unicodeEscape. It returns 0 for "".
func runeOf(escape string) rune {
	n, _ := strconv.ParseInt(strings.Trim(escape, `\u{}`), 16, 32)
	return rune(n)
}

func literal(r rune) string { return fmt.Sprintf(`\x{%x}`, r) }

func (t *translator) class(inside string) string {
	if t.isInClass {
		return inside
	}
	return "[" + inside + "]"
}

// openClass continues after a '['.
func (t *translator) openClass() string {
	opening, opposite := "[", "[^"
	if t.take("^") {
		opening, opposite = opposite, opening
	}
	if t.take("]") {
		// In ECMA-262 this ends an empty class, as in [^]. In RE2 and Python it is a literal, as in [^]].
		beforeNextClass, _, _ := strings.Cut(t.rest, "[")
		mayBeLiteral := t.isRE2 || strings.Contains(strings.ReplaceAll(beforeNextClass, `\]`, ""), "]")
		if t.dialect.hasEmptyClasses || !mayBeLiteral {
			return opposite + everything + "]"
		}
		opening += "]"
	}
	t.isInClass = true
	return opening
}

func (t *translator) classItem() string {
	if t.takeMatch(posixClass) {
		return t.taken
	}
	t.isInClass = t.rest[0] != ']'
	return t.takeBytes(1)
}

func (t *translator) openGroup() string {
	for opening, name := range map[string]string{"(?=": ahead, "(?!": notAhead, "(?<=": behind, "(?<!": notBehind} {
		if t.take(opening) {
			return "(?P<" + name + ">"
		}
	}
	if t.takeMatch(groupName) {
		return "("
	}
	t.hasDotFlag = t.hasDotFlag || dotFlag.MatchString(t.rest)
	return t.takeBytes(1)
}
