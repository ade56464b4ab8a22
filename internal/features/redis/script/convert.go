package script

import (
	"errors"
	"math"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

const (
	spaces = " \t\r\n\v\f"

	// Lua prints numbers with 14 significant digits. Redis passes them to commands with 17.
	luaDigits   = 14
	redisDigits = 17
)

// appendNumber formats n as C's %.*g does, for at least luaDigits digits.
func appendNumber(to []byte, n float64, digits int) []byte {
	switch {
	case math.IsNaN(n):
		return append(to, "nan"...)
	case math.IsInf(n, 1):
		return append(to, "inf"...)
	case math.IsInf(n, -1):
		return append(to, "-inf"...)
	case n == math.Trunc(n) && n != 0 && math.Abs(n) < 1e14:
		return strconv.AppendInt(to, int64(n), 10)
	}
	return strconv.AppendFloat(to, n, 'g', digits, 64)
}

// parseNumber accepts what C's strtod does, with spaces around it.
func parseNumber(text string) (float64, bool) {
	text = strings.Trim(text, spaces)
	if strings.Contains(text, "_") {
		return 0, false
	}
	n, err := strconv.ParseFloat(text, 64)
	if errors.Is(err, strconv.ErrSyntax) {
		// Go requires an exponent in a hexadecimal number.
		n, err = strconv.ParseFloat(text+"p0", 64)
	}
	return n, !errors.Is(err, strconv.ErrSyntax)
}

// truncate converts as x86 does. Go leaves the result for numbers out of range to the platform.
func truncate(n float64) int64 {
	if math.Abs(n) < 1<<63 {
		return int64(n)
	}
	return math.MinInt64
}

func toNumber(l *lua.LState, value lua.LValue) (float64, bool) {
	switch v := value.(type) {
	case lua.LNumber:
		return float64(v), true
	case lua.LString:
		budgetOf(l).spendOnParsing(string(v))
		return parseNumber(string(v))
	}
	return 0, false
}

func toString(value lua.LValue) (string, bool) {
	switch v := value.(type) {
	case lua.LString:
		return string(v), true
	case lua.LNumber:
		return string(appendNumber(make([]byte, 0, 32), float64(v), luaDigits)), true
	}
	return "", false
}

// display is Lua's tostring.
func display(v lua.LValue) string {
	if text, ok := toString(v); ok {
		return text
	}
	return v.String()
}

func stringField(v lua.LValue, name string) (string, bool) {
	t, ok := v.(*lua.LTable)
	if !ok {
		return "", false
	}
	text, ok := t.RawGetString(name).(lua.LString)
	return string(text), ok
}

func checkString(l *lua.LState, position int) string {
	text, ok := toString(l.Get(position))
	if !ok {
		l.TypeError(position, lua.LTString)
	}
	return text
}

func checkNumber(l *lua.LState, position int) float64 {
	n, ok := toNumber(l, l.Get(position))
	if !ok {
		l.TypeError(position, lua.LTNumber)
	}
	return n
}

// checkInt clamps the argument, so that the difference of two results fits an int on all platforms.
func checkInt(l *lua.LState, position int) int {
	const bound = 1<<30 - 1
	return int(min(max(truncate(checkNumber(l, position)), -bound), bound))
}

func optionalInt(l *lua.LState, position, fallback int) int {
	if l.Get(position) == lua.LNil {
		return fallback
	}
	return checkInt(l, position)
}
