package script

import (
	lua "github.com/yuin/gopher-lua"
)

const readOnlyText = "Attempt to modify a readonly table"

// functions are the members of a library.
type functions = map[string]lua.LGFunction

// openLibraries builds the globals and the metatables.
func (s *state) openLibraries() {
	l := newThread()
	table := func(members functions) *lua.LTable { return l.SetFuncs(l.NewTable(), members) }
	s.globals = table(s.baseFunctions(l))
	l.SetFuncs(s.globals, functions{
		concatName: s.concat, tableName: s.adoptTable, keyName: s.chargeKey,
		numberName: baseToNumber, valuesName: (*lua.LState).GetTop,
	})
	s.globals.Metatable = table(functions{"__index": undefinedGlobal})
	s.env = readOnly(l, s.globals)

	stringLibrary := table(withMissing(s.stringFunctions(), "string", "find", "match", "gmatch", "gsub", "rep"))
	s.globals.RawSetString("string", readOnly(l, stringLibrary))
	s.globals.RawSetString("table", readOnly(l, table(s.tableFunctions())))
	s.globals.RawSetString("redis", readOnly(l, table(s.redisFunctions())))
	s.globals.RawSetString("math", readOnly(l, s.mathLibrary(l)))

	s.tableMeta = table(functions{"__newindex": s.newIndex})
	s.stringMeta = table(stringArithmetic())
	s.stringMeta.RawSetString("__index", stringLibrary)
}

// withMissing adds functions that fail with their name, which a call of nil would not give.
func withMissing(members functions, library string, names ...string) functions {
	for _, name := range names {
		members[name] = func(l *lua.LState) int {
			l.RaiseError("%s.%s is not available in kvnode", library, name)
			return 0
		}
	}
	return members
}

// readOnly returns an empty table that forwards reads to t and rejects writes.
func readOnly(l *lua.LState, t *lua.LTable) *lua.LTable {
	meta, proxy := l.CreateTable(0, 2), l.CreateTable(0, 0)
	meta.RawSetString("__index", t)
	meta.RawSetString("__newindex", l.NewFunction(func(l *lua.LState) int {
		l.RaiseError(readOnlyText)
		return 0
	}))
	proxy.Metatable = meta
	return proxy
}

func undefinedGlobal(l *lua.LState) int {
	l.RaiseError("Script attempted to access nonexistent global variable '%s'", checkString(l, 2))
	return 0
}

// push returns values from a library function.
func push(l *lua.LState, values ...lua.LValue) int {
	for _, v := range values {
		l.Push(v)
	}
	return len(values)
}
