package script

import (
	lua "github.com/yuin/gopher-lua"

	"github.com/kvnode/kvnode/internal/base/format/resp"
)

// encoder writes the result of a script as a reply.
type encoder struct {
	out    *resp.Writer
	budget *budget
	// end is the length that out may reach, and capacity what it could hold at the start.
	end, capacity int
}

func (e *encoder) reserve(bytes int) {
	if len(e.out.Bytes)+bytes > e.end {
		panic(abort{errReplyBytes})
	}
	e.budget.replyBytes = max(len(e.out.Bytes)+bytes-e.capacity, 0)
	e.budget.reserve()
}

// value checks the limits each time, because shared subtables can make a reply exponentially large.
func (e *encoder) value(value lua.LValue, depth int) {
	e.reserve(0)
	e.budget.spend(elementWork)
	switch v := value.(type) {
	case lua.LString:
		e.reserve(len(v))
		e.out.Strings(string(v))
	case lua.LNumber:
		e.out.Int(truncate(float64(v)))
	case *lua.LTable:
		if depth == maxReplyDepth {
			panic(abort{errReplyDepth})
		}
		e.table(v, depth+1)
	default:
		// Redis writes RESP3's booleans only after redis.setresp(3), which is not offered.
		if value == lua.LTrue {
			e.out.Int(1)
		} else {
			e.out.Null()
		}
	}
}

func (e *encoder) table(t *lua.LTable, depth int) {
	if text, ok := stringField(t, "err"); ok {
		e.reserve(len(text))
		e.out.Error(text)
		return
	}
	if text, ok := stringField(t, "ok"); ok {
		e.reserve(len(text))
		e.out.Status(text)
		return
	}
	if n, ok := t.RawGetString("double").(lua.LNumber); ok {
		e.double(float64(n))
		return
	}
	if fields, ok := t.RawGetString("map").(*lua.LTable); ok {
		e.out.Map(e.countKeys(fields))
		for k, v := e.budget.next(fields, lua.LNil); k != lua.LNil; k, v = e.budget.next(fields, k) {
			e.value(k, depth)
			e.value(v, depth)
		}
		return
	}
	if members, ok := t.RawGetString("set").(*lua.LTable); ok {
		e.out.Set(e.countKeys(members))
		for k, _ := e.budget.next(members, lua.LNil); k != lua.LNil; k, _ = e.budget.next(members, k) {
			e.value(k, depth)
		}
		return
	}
	e.array(t, depth)
}

// array writes the elements before the first nil.
func (e *encoder) array(t *lua.LTable, depth int) {
	length := 0
	for element(t, length+1) != lua.LNil {
		length++
	}
	e.out.Array(length)
	for i := range length {
		e.value(element(t, i+1), depth)
	}
}

func (e *encoder) double(n float64) {
	if e.out.IsRESP3 {
		e.out.Bytes = append(appendNumber(append(e.out.Bytes, ','), n, redisDigits), "\r\n"...)
	} else {
		e.out.Bulk(appendNumber(nil, n, redisDigits))
	}
}

func (e *encoder) countKeys(t *lua.LTable) (n int) {
	for k, _ := e.budget.next(t, lua.LNil); k != lua.LNil; k, _ = e.budget.next(t, k) {
		n++
	}
	return n
}
