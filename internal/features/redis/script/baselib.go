package script

import (
	"fmt"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/kvnode/kvnode/internal/features/redis"
)

// maxResults is Lua's limit on the values that a library function returns.
const maxResults = 8000

func (s *state) baseFunctions(l *lua.LState) functions {
	next, nextIndex := l.NewFunction(baseNext), l.NewFunction(ipairsNext)
	return functions{
		"assert":   baseAssert,
		"error":    baseError,
		"ipairs":   func(l *lua.LState) int { return push(l, nextIndex, l.CheckTable(1), lua.LNumber(0)) },
		"next":     baseNext,
		"pairs":    func(l *lua.LState) int { return push(l, next, l.CheckTable(1), lua.LNil) },
		"pcall":    s.pcall,
		"select":   baseSelect,
		"tonumber": baseToNumber,
		"tostring": func(l *lua.LState) int { return push(l, lua.LString(display(l.CheckAny(1)))) },
		"type":     func(l *lua.LState) int { return push(l, lua.LString(l.CheckAny(1).Type().String())) },
		"unpack":   baseUnpack,
	}
}

func baseAssert(l *lua.LState) int {
	if lua.LVIsFalse(l.CheckAny(1)) {
		if l.Get(2) == lua.LNil {
			l.RaiseError("assertion failed!")
		}
		l.RaiseError("%s", checkString(l, 2))
	}
	return l.GetTop()
}

func baseError(l *lua.LState) int {
	value, level := l.Get(1), optionalInt(l, 2, 1)
	if text, ok := toString(value); ok && level > 0 {
		if line := currentLine(l, level); line > 0 {
			budgetOf(l).spend(2 * len(text) / redis.BytesPerWork)
			value = lua.LString(fmt.Sprintf("%s:%d: %s", chunkName, line, text))
		}
	}
	l.Error(value, 0)
	return 0
}

func baseNext(l *lua.LState) int {
	t := l.CheckTable(1)
	if library, ok := l.GetMetaField(t, "__index").(*lua.LTable); ok {
		t = library
	}
	if key, value := budgetOf(l).next(t, withinArray(l, t, l.Get(2))); key != lua.LNil {
		return push(l, key, value)
	}
	return push(l, lua.LNil)
}

// withinArray replaces an index beyond the last element with that element's, or with nil if there is
// none. After table.remove has shortened the array, gopher-lua would otherwise skip the first field.
func withinArray(l *lua.LState, t *lua.LTable, key lua.LValue) lua.LValue {
	i := arrayIndex(key)
	if i == 0 || t.RawGetInt(i) != lua.LNil {
		return key
	}
	if length := budgetOf(l).length(t); length > 0 {
		return lua.LNumber(min(i, length))
	}
	return lua.LNil
}

func ipairsNext(l *lua.LState) int {
	i := checkInt(l, 2) + 1
	if value := l.CheckTable(1).RawGetInt(i); value != lua.LNil {
		return push(l, lua.LNumber(i), value)
	}
	return 0
}

// pcall returns the text of an error reply instead of its table, as in Redis.
func (s *state) pcall(l *lua.LState) int {
	l.CheckAny(1)
	inner := s.thread()
	l.XMoveTo(inner, l.GetTop())
	if thrown := s.protect(inner); thrown != nil {
		clear(s.internals.stackOf(inner)) // a closure that has escaped keeps the abandoned stack alive
		if text, ok := stringField(thrown, "err"); ok {
			thrown = lua.LString(text)
		}
		return push(l, lua.LFalse, thrown)
	}
	l.Push(lua.LTrue)
	inner.XMoveTo(l, inner.GetTop())
	return l.GetTop()
}

func baseSelect(l *lua.LState) int {
	top := l.GetTop()
	if l.Get(1) == lua.LString("#") {
		return push(l, lua.LNumber(top-1))
	}
	i := checkInt(l, 1)
	if i < 0 {
		i += top
	}
	if i < 1 {
		l.ArgError(1, "index out of range")
	}
	return max(top-i, 0)
}

func baseToNumber(l *lua.LState) int {
	base := optionalInt(l, 2, 10)
	if base == 10 {
		if n, ok := toNumber(l, l.CheckAny(1)); ok {
			return push(l, lua.LNumber(n))
		}
		return push(l, lua.LNil)
	}
	if base < 2 || base > 36 {
		l.ArgError(2, "base out of range")
	}
	text := checkString(l, 1)
	budgetOf(l).spendOnParsing(text)
	text = strings.Trim(text, spaces)
	if base == 16 {
		budgetOf(l).spend(len(text) / 2)
		text = strings.TrimPrefix(strings.ToLower(text), "0x")
	}
	if n, err := strconv.ParseUint(text, base, 64); err == nil {
		return push(l, lua.LNumber(n))
	}
	return push(l, lua.LNil)
}

func baseUnpack(l *lua.LState) int {
	t := l.CheckTable(1)
	first, last := optionalInt(l, 2, 1), optionalInt(l, 3, budgetOf(l).length(t))
	if last-first >= maxResults {
		l.RaiseError("too many results to unpack")
	}
	budgetOf(l).spend(pushWork * max(last-first, 0))
	for i := first; i <= last; i++ {
		l.Push(element(t, i))
	}
	return max(last-first+1, 0)
}
