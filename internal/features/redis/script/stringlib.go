package script

import (
	"math"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

func (s *state) stringFunctions() functions {
	return functions{
		"byte":    stringByte,
		"char":    s.stringChar,
		"format":  s.stringFormat,
		"len":     func(l *lua.LState) int { return push(l, lua.LNumber(len(checkString(l, 1)))) },
		"lower":   s.mapBytes(toLower),
		"reverse": s.stringReverse,
		"sub":     s.stringSub,
		"upper":   s.mapBytes(toUpper),
	}
}

// concat implements the concatenation operator.
func (s *state) concat(l *lua.LState) int {
	parts := make([]string, 0, 8)
	for i := 1; i <= l.GetTop(); i++ {
		part, ok := toString(l.Get(i))
		if !ok {
			l.RaiseError("attempt to concatenate a %s value", l.Get(i).Type())
		}
		parts = append(parts, part)
	}
	return push(l, s.join(parts, ""))
}

func (s *state) join(parts []string, separator string) lua.LString {
	if len(parts) == 1 {
		return lua.LString(parts[0]) // nothing is copied
	}
	for _, part := range parts {
		s.budget.charge(len(part) + len(separator))
	}
	return lua.LString(strings.Join(parts, separator))
}

// stringSub returns a copy, because a short result would otherwise keep a long argument alive.
func (s *state) stringSub(l *lua.LState) int {
	text := substring(checkString(l, 1), checkInt(l, 2), optionalInt(l, 3, -1))
	s.budget.charge(len(text))
	return push(l, lua.LString(strings.Clone(text)))
}

// substring takes inclusive positions, which count from 1, or from the end if negative.
func substring(text string, first, last int) string {
	if first < 0 {
		first += len(text) + 1
	}
	if last < 0 {
		last += len(text) + 1
	}
	if first, last = max(first, 1), min(last, len(text)); first > last {
		return ""
	}
	return text[first-1 : last]
}

func stringByte(l *lua.LState) int {
	first := optionalInt(l, 2, 1)
	text := substring(checkString(l, 1), first, optionalInt(l, 3, first))
	if len(text) > maxResults {
		l.RaiseError("stack overflow (string slice too long)")
	}
	budgetOf(l).spend(pushWork * len(text))
	for i := range len(text) {
		l.Push(lua.LNumber(text[i]))
	}
	return len(text)
}

func (s *state) stringChar(l *lua.LState) int {
	s.budget.charge(l.GetTop())
	s.budget.spend(2 * l.GetTop())
	text := make([]byte, l.GetTop())
	for i := range text {
		c := checkInt(l, i+1)
		if c < 0 || c > math.MaxUint8 {
			l.ArgError(i+1, "invalid value")
		}
		text[i] = byte(c)
	}
	return push(l, lua.LString(text))
}

func (s *state) stringReverse(l *lua.LState) int {
	text := s.copyArgument(l)
	s.budget.spend(len(text) / 4)
	slices.Reverse(text)
	return push(l, lua.LString(text))
}

func (s *state) mapBytes(change func(byte) byte) lua.LGFunction {
	return func(l *lua.LState) int {
		text := s.copyArgument(l)
		s.budget.spend(len(text))
		for i, c := range text {
			text[i] = change(c)
		}
		return push(l, lua.LString(text))
	}
}

func (s *state) copyArgument(l *lua.LState) []byte {
	text := checkString(l, 1)
	s.budget.charge(len(text))
	return []byte(text)
}

func toLower(c byte) byte {
	if c >= 'A' && c <= 'Z' {
		return c - 'A' + 'a'
	}
	return c
}

func toUpper(c byte) byte {
	if c >= 'a' && c <= 'z' {
		return c - 'a' + 'A'
	}
	return c
}
