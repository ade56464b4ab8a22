package script

// The memory that a script keeps alive.
//
// The budget adds up allocations, and whenever that sum has doubled it replaces it with what the
// script can still reach. This is the mark phase of a garbage collector. It is independent of Go's,
// so a script that is refused once is refused every time.
//
// It follows what gopher-lua really retains, which is more than Lua can see: a table keeps the keys of
// its removed fields. Those are not exported, and neither are the stacks.

import (
	"unsafe"

	lua "github.com/yuin/gopher-lua"
)

// These are rough sizes in gopher-lua.
const (
	objectBytes = 96
	fieldBytes  = 96
	// minSharedBytes is the length from which a string counts once, however many references it has.
	minSharedBytes = 64
)

// marker adds up the sizes of values and of all that they refer to.
type marker struct {
	internals   *internals
	bytes, work int
	// seen has the tables, functions, upvalues and strings that have been counted.
	seen map[any]bool
	// unvisited has the tables and functions among them whose contents have not.
	unvisited []lua.LValue
}

// stringID identifies the memory of a string. Equal strings may each have their own.
type stringID struct {
	data   *byte
	length int
}

// liveBytes returns the size of all that the running script can reach.
func (s *state) liveBytes() int {
	m := marker{internals: &s.internals, seen: map[any]bool{}}
	m.mark(s.globals.RawGetString("KEYS"))
	m.mark(s.globals.RawGetString("ARGV"))
	for _, l := range s.threads[:s.depth] {
		for _, v := range s.internals.stackOf(l) {
			m.mark(v)
		}
	}
	for len(m.unvisited) > 0 {
		last := len(m.unvisited) - 1
		next := m.unvisited[last]
		m.unvisited = m.unvisited[:last]
		switch v := next.(type) {
		case *lua.LTable:
			m.visitTable(v)
		case *lua.LFunction:
			m.visitFunction(v)
		}
	}
	s.budget.spend(m.work + markWork*len(m.seen))
	return m.bytes
}

func (m *marker) mark(value lua.LValue) {
	m.work++
	switch v := value.(type) {
	case lua.LString:
		if len(v) < minSharedBytes || m.isNew(stringID{unsafe.StringData(string(v)), len(v)}) {
			m.bytes += len(v)
		}
	case *lua.LTable, *lua.LFunction:
		if m.isNew(v) {
			m.bytes, m.unvisited = m.bytes+objectBytes, append(m.unvisited, v)
		}
	}
}

func (m *marker) isNew(id any) bool {
	m.work += elementWork
	before := len(m.seen)
	m.seen[id] = true
	return len(m.seen) > before
}

func (m *marker) visitTable(t *lua.LTable) {
	array, keys := *m.internals.array.of(t), *m.internals.keys.of(t)
	if m.bytes += valueBytes * cap(array); len(keys) > 0 {
		m.bytes += tableBytes + fieldBytes*len(keys)
	}
	for _, v := range array {
		m.mark(v)
	}
	for _, key := range keys {
		m.work += elementWork + hashWork(key)
		m.mark(key)
		m.mark(t.RawGetH(key))
	}
}

func (m *marker) visitFunction(f *lua.LFunction) {
	for _, u := range f.Upvalues {
		if u != nil && m.isNew(u) {
			m.bytes += objectBytes
			m.mark(u.Value())
		}
	}
}
