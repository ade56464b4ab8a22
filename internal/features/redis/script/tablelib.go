package script

import (
	"sort"

	lua "github.com/yuin/gopher-lua"
)

func (s *state) tableFunctions() functions {
	return functions{
		"concat": s.tableConcat,
		"getn":   func(l *lua.LState) int { return push(l, lua.LNumber(s.budget.length(l.CheckTable(1)))) },
		"insert": s.tableInsert,
		"maxn":   s.tableMaxN,
		"remove": s.tableRemove,
		"sort":   s.tableSort,
	}
}

func (s *state) newArray(l *lua.LState, capacity int) *lua.LTable {
	if capacity > maxArrayLength {
		panic(abort{errArray})
	}
	s.budget.charge(2 * valueBytes * capacity)
	t := l.CreateTable(capacity, 0)
	t.Metatable = s.tableMeta
	return t
}

// adoptTable charges the result of a table constructor, and routes its growth through newIndex.
func (s *state) adoptTable(l *lua.LState) int {
	t := l.CheckTable(1)
	s.budget.charge(tableBytes + valueBytes*s.budget.length(t))
	t.Metatable = s.tableMeta
	return 1
}

// chargeKey charges a key in a table constructor, as if the table were empty.
func (s *state) chargeKey(l *lua.LState) int {
	s.budget.charge(valueBytes * arrayIndex(l.Get(1)))
	return 1
}

func (s *state) newIndex(l *lua.LState) int {
	if value := l.Get(3); value != lua.LNil {
		s.store(l, l.CheckTable(1), l.Get(2), value)
	}
	return 0
}

// store charges the gap before a new index, which gopher-lua fills with nil.
func (s *state) store(l *lua.LState, t *lua.LTable, key, value lua.LValue) {
	if i := arrayIndex(key); i > 0 {
		s.budget.charge(valueBytes * max(i-s.budget.length(t), 0))
	}
	if key == lua.LNumber(maxArrayLength+1) && s.budget.length(t) == maxArrayLength {
		panic(abort{errArray}) // the length would not grow, so the next append would overwrite this one
	}
	s.budget.spend(2 * hashWork(key)) // a new key goes into two maps
	l.RawSet(t, key, value)
}

// arrayIndex returns a key's position in the array part of a table, or 0 if it has none.
func arrayIndex(key lua.LValue) int {
	if n, ok := key.(lua.LNumber); ok && n >= 1 && n <= maxArrayLength && n == lua.LNumber(int(n)) {
		return int(n)
	}
	return 0
}

// element returns t[i]. RawGetInt alone would miss the indexes outside the array part.
func element(t *lua.LTable, i int) lua.LValue {
	if i < 1 || i > maxArrayLength {
		return t.RawGetH(lua.LNumber(i))
	}
	return t.RawGetInt(i)
}

func (s *state) checkWritable(l *lua.LState) *lua.LTable {
	t := l.CheckTable(1)
	if t.Metatable != s.tableMeta {
		l.Error(lua.LString(readOnlyText), 0)
	}
	return t
}

func (s *state) tableInsert(l *lua.LState) int {
	t := s.checkWritable(l)
	length := s.budget.length(t)
	if length >= maxArrayLength {
		panic(abort{errArray})
	}
	i := length + 1
	if l.GetTop() == 3 {
		i = checkInt(l, 2)
	} else if l.GetTop() != 2 {
		l.RaiseError("wrong number of arguments to 'insert'")
	}
	if i >= 1 && i <= length {
		s.budget.spend((length - i) / movesPerWork)
		t.Insert(i, l.Get(-1))
	} else {
		s.store(l, t, lua.LNumber(i), l.Get(-1))
	}
	return 0
}

func (s *state) tableRemove(l *lua.LState) int {
	t := s.checkWritable(l)
	length := s.budget.length(t)
	if i := optionalInt(l, 2, length); i >= 1 && i <= length {
		s.budget.spend((length - i) / movesPerWork)
		removed := t.RawGetInt(i)
		t.RawSetInt(i, lua.LNil) // gopher-lua would keep the last element alive beyond the array's end
		t.Remove(i)
		return push(l, removed)
	}
	return 0
}

func (s *state) tableMaxN(l *lua.LState) int {
	t := l.CheckTable(1)
	s.budget.spend(s.budget.length(t) + len(*s.internals.keys.of(t)))
	var largest lua.LNumber
	t.ForEach(func(key, _ lua.LValue) {
		s.budget.spend(elementWork)
		if n, ok := key.(lua.LNumber); ok {
			largest = max(largest, n)
		}
	})
	return push(l, largest)
}

func (s *state) tableConcat(l *lua.LState) int {
	t, separator := l.CheckTable(1), ""
	if l.Get(2) != lua.LNil {
		separator = checkString(l, 2)
	}
	var parts []string
	for i, last := optionalInt(l, 3, 1), optionalInt(l, 4, s.budget.length(t)); i <= last; i++ {
		part, ok := toString(element(t, i))
		if !ok {
			l.RaiseError("invalid value (%s) at index %d in table for 'concat'", element(t, i).Type(), i)
		}
		s.budget.spend(elementWork)
		if element(t, i).Type() == lua.LTNumber {
			s.budget.spend(numberWork)
		}
		parts = append(parts, part)
	}
	return push(l, s.join(parts, separator))
}

// tableSort sorts a copy, because the comparison function may change the table.
func (s *state) tableSort(l *lua.LState) int {
	t, less := s.checkWritable(l), l.OptFunction(2, nil)
	s.budget.charge(valueBytes * s.budget.length(t))
	values := make([]lua.LValue, s.budget.length(t))
	for i := range values {
		values[i] = t.RawGetInt(i + 1)
	}
	sort.Slice(values, func(i, j int) bool {
		s.budget.spend(elementWork)
		if less == nil {
			s.budget.spendOnOrder(values[i], values[j])
			return l.LessThan(values[i], values[j])
		}
		push(l, less, values[i], values[j])
		l.Call(2, 1)
		isLess := l.ToBool(-1)
		l.Pop(1)
		return isLess
	})
	for i, v := range values {
		t.RawSetInt(i+1, v)
	}
	return 0
}
